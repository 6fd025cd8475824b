//! Lets a server foresee whether the table would lend it a folder.
//!
//! The table lends no folder in which a name is being changed. A server reports the end of such a
//! change together with its next request, so its copy of the table still shows the last change when
//! the next one begins. If that counted, a client that changes one name after another would never
//! return from the log to early answers.

use std::fmt;

use crate::id::{FileKey, RequestId, ServerId};

/// A change of a name that the table shows as under way.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum StandingChange<'a> {
    /// The intent that this request has asked for. It ends with a settlement.
    Intent(RequestId),
    /// The deletion of this file, which the table has ordered. It ends with `Command::Deleted`.
    Deletion(&'a FileKey),
}

/// A server that wants a folder, with what it knows beyond its copy of the table.
pub struct Borrower<'a> {
    pub(crate) server: ServerId,
    pub(crate) has_ended: &'a dyn Fn(StandingChange<'_>) -> bool,
}

impl<'a> Borrower<'a> {
    /// A server for which each change in the table is still under way.
    pub fn new(server: ServerId) -> Borrower<'a> {
        Borrower { server, has_ended: &|_| false }
    }

    /// A server that has ended some of those changes. Its reports of them reach the log before its
    /// request for the folder.
    pub fn after_changes(server: ServerId, has_ended: &'a dyn Fn(StandingChange<'_>) -> bool) -> Borrower<'a> {
        Borrower { server, has_ended }
    }
}

impl fmt::Debug for Borrower<'_> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("Borrower").field("server", &self.server).finish_non_exhaustive()
    }
}
