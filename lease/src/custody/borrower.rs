//! Lets a server foresee whether the table would lend it a folder.
//!
//! The table lends no folder in which a name is being changed. A server sends the end of a change
//! with its next request, so its copy of the table still shows that change. The server ignores it,
//! or it would never ask for the folder while a client changes one name after another.

use std::fmt;

use crate::id::{FileKey, RequestId, ServerId};

/// A change of a name that the table shows as under way.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum StandingChange<'a> {
    /// The intent that the table has granted to this request. `IntentCommand::Settle` ends it.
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
    /// A borrower that knows only what the table shows. The table itself decides with this one.
    pub fn new(server: ServerId) -> Borrower<'a> {
        Borrower { server, has_ended: &|_| false }
    }

    /// `has_ended` tells which changes the server has finished. Their reports usually reach the log
    /// before its request for the folder. Otherwise the table refuses that request.
    pub fn with_ended_changes(server: ServerId, has_ended: &'a dyn Fn(StandingChange<'_>) -> bool) -> Borrower<'a> {
        Borrower { server, has_ended }
    }
}

impl fmt::Debug for Borrower<'_> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("Borrower").field("server", &self.server).finish_non_exhaustive()
    }
}
