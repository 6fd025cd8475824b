//! Users and groups that a cluster keeps beside the file of users, or in its place.

use std::fmt;
use std::panic::{RefUnwindSafe, UnwindSafe};

use crate::domain::{Domain, Query};
use crate::unix::UnixId;
use crate::{Sid, Token};

/// The accounts of a cluster at one moment. Each lookup takes the same time however many there are.
pub trait Directory: fmt::Debug + Send + Sync + UnwindSafe + RefUnwindSafe {
    /// The user of this name, in any case. None for a user without a password.
    fn user(&self, name: &str) -> Option<DirectoryUser>;

    /// The identity of the user of this name, with or without a password.
    fn identity(&self, name: &str) -> Option<Token> {
        self.user(name).map(|user| Token::of_user(user.sid, &user.groups))
    }

    /// The name and the SID of a user or a group, and true for a group.
    fn account(&self, query: &Query) -> Option<(String, Sid, bool)>;

    /// The Unix ids of the account with this SID: a user's uid and groups, or a group's gid.
    fn unix_ids(&self, _sid: &Sid) -> Vec<UnixId> {
        Vec::new()
    }

    /// True if an operator has disabled the user of this name.
    fn is_disabled(&self, name: &str) -> bool;

    /// True if a user had this uid when an operator removed that user.
    fn has_removed_user_with(&self, uid: u32) -> bool;

    /// True if the file of users no longer counts.
    fn replaces_file(&self) -> bool;

    /// True if a client that names an unknown user logs on as a guest.
    fn admits_guests(&self) -> bool;

    /// The domain that replaces the one in the node's configuration.
    fn domain(&self) -> Option<Domain>;
}

/// A user who can log on with a password.
#[derive(Clone)]
pub struct DirectoryUser {
    /// The name as it is written.
    pub name: String,
    /// The NT hash of the password.
    pub hash: [u8; 16],
    /// The user's SID.
    pub sid: Sid,
    /// The SIDs of the user's groups.
    pub groups: Vec<Sid>,
}

impl DirectoryUser {
    /// A user with these facts.
    pub fn new(name: String, hash: [u8; 16], sid: Sid, groups: Vec<Sid>) -> DirectoryUser {
        DirectoryUser { name, hash, sid, groups }
    }
}

impl fmt::Debug for DirectoryUser {
    /// Leaves the hash out.
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("DirectoryUser").field("name", &self.name).finish_non_exhaustive()
    }
}
