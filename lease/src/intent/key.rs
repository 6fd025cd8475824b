//! The keys by which the table knows a request that its client repeats (docs/inside-failover.md).

use std::fmt;
use std::sync::Arc;

use super::Intent;
use crate::id::{ClientGuid, SessionId};

/// Identifies one request whose change must happen only once.
#[doc(hidden)]
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct RequestKey {
    /// The client.
    pub client: ClientGuid,
    /// A hash of the user, the operation and its arguments. A repeat has the same.
    pub hash: u64,
    /// For NFS, a hash of the session, the slot and the sequence number. For SMB, a hash of the
    /// user and the folder or file that Linux locks for the change.
    pub slot: u64,
    /// The SMB session. Its client can repeat the request once this session has ended. NFS has none
    /// here, because its client has to [claim](RepeatCommand::Claim) the request.
    pub session: Option<SessionId>,
}

impl RequestKey {
    /// The key of the request's changes of size and attributes. A creation can have those too.
    #[must_use]
    pub fn of_alterations(self) -> RequestKey {
        RequestKey { hash: !self.hash, ..self }
    }
}

/// The table's knowledge of the first try of a repeated request.
#[doc(hidden)]
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum EarlierTry {
    /// The change is under way, or a node has yet to look at the storage for it.
    Undecided,
    /// The storage has the change.
    Done,
}

/// A server's request about the record of a client's request. The answer is `Noted`.
#[doc(hidden)]
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum RepeatCommand {
    /// Records a removal that goes through a mark for deletion, and so has no intent of its own.
    /// It counts as done once an open of the marked file is closed.
    NoteDeletion(Arc<Intent>),
    /// Records a change that a node of rule level 27 has made without the table.
    NoteDone(Arc<Intent>),
    /// An NFS client has sent the request in this slot again, so it has got no reply.
    Claim {
        /// See [`RequestKey::slot`].
        slot: u64,
    },
    /// A repeat takes the outcome of its first try. The record gets the repeat's key, so that only
    /// a repeat of the repeat can take it again. `InvalidParameter` if there is no such outcome.
    Take(RequestKey),
    /// A server has looked at the storage for an alteration in doubt, and finds it
    /// [uncertain](crate::Alteration::is_uncertain). The repeat has to decide.
    ResolveAsUncertain {
        /// The table's number of the intent.
        number: u64,
        /// The new [value](crate::Alteration::value) of the alteration.
        value: u64,
    },
    /// The client will not repeat the request in this slot.
    Forget {
        /// See [`RequestKey::slot`].
        slot: u64,
    },
}

impl fmt::Display for RepeatCommand {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            RepeatCommand::NoteDeletion(intent) => write!(f, "note the request to {intent}"),
            RepeatCommand::NoteDone(intent) => write!(f, "note as done: {intent}"),
            RepeatCommand::Claim { slot } => write!(f, "claim the request in slot {slot:x}"),
            RepeatCommand::Take(key) => write!(f, "take the outcome of request {:x} of {}", key.hash, key.client),
            RepeatCommand::ResolveAsUncertain { number, .. } => write!(f, "resolve intent {number} as uncertain"),
            RepeatCommand::Forget { slot } => write!(f, "forget the request in slot {slot:x}"),
        }
    }
}
