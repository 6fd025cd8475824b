//! Intents make a change of names one transaction (rule level 12, docs/intents.md).
//!
//! A server names the change before it makes it. The table breaks the caching that is in the way, and then holds the files and folders until the server
//! settles the intent. An intent whose incarnation ends is in doubt, until another server has looked at the storage.

mod alteration;
mod key;
mod record;
mod special;

use std::fmt;
use std::sync::Arc;

pub use alteration::{Alteration, Aspect};
pub use key::{EarlierTry, RepeatCommand, RequestKey};
pub(crate) use record::IntentRecord;
pub use special::PlannedSpecial;

use crate::command::{Command, ForeignAccess, Operation};
use crate::custody::Folder;
use crate::id::{FileId, FileKey, OpenId, Sequence, SessionId};
use crate::levels::{ALL_CHANGES_KEYED_SINCE, DELEGATIONS_SINCE, INTENTS_SINCE, REQUEST_KEYS_SINCE};
use crate::nfs::NfsRequest;

/// A server's request about a change of names.
#[derive(Debug, Clone, PartialEq, Eq)]
#[non_exhaustive]
pub enum IntentCommand {
    /// The server uses intents. From here on the table also holds the folder of each file that this server has to delete.
    Accept,
    /// The server is about to change a name. The answer is `Clear`, at once or after the request was parked. The intent then stands.
    Intend(Arc<Intent>),
    /// The server ends one of its intents.
    Settle {
        /// The sequence of the `Intend`.
        intent: Sequence,
        /// The result of the change.
        settlement: Settlement,
    },
    /// A server has looked at the storage for an intent that is [in doubt](crate::State::doubts).
    Resolve {
        /// The table's number of the intent.
        number: u64,
        /// True if the storage has the change.
        done: bool,
    },
    /// The server takes FILE_DELETE_ON_CLOSE back from an open that it will not give to its client, so that closing it deletes nothing.
    KeepAtClose {
        /// The session that owns the open.
        session: SessionId,
        /// The open.
        open: OpenId,
    },
    /// A request about a change that its client may repeat, from rule level 27.
    #[doc(hidden)]
    Repeat(RepeatCommand),
}

/// A change of one name of one file or folder.
#[derive(Debug, Clone, PartialEq, Eq)]
#[non_exhaustive]
pub struct Intent {
    /// The file or folder. For [`NameChange::Create`] and [`NameChange::Make`] it is the folder, since a new file has no id yet.
    /// A special file or a marked entry has a stand-in for its name.
    pub file: FileKey,
    /// True for a folder. Its rename changes the paths of all files below it.
    pub is_folder: bool,
    /// The path that it has now. For [`NameChange::Make`] it is the path of the new entry.
    pub path: Arc<str>,
    /// The folder of the same volume in which that path ends. For [`NameChange::Create`] it is the folder itself.
    pub folder: FileId,
    /// The open through which an SMB client asks. An NFS client has none.
    pub through: Option<(SessionId, OpenId)>,
    /// The change.
    pub change: NameChange,
    /// The NFS request that asks, from rule level 18. The table remembers the change for it, and spares its client's delegation.
    pub asked_by: Option<NfsRequest>,
    /// The key under which the table keeps the outcome for a repeat, from rule level 27.
    #[doc(hidden)]
    pub key: Option<RequestKey>,
    /// Set if the intent [makes a special file](Intent::make_special), from rule level 27.
    #[doc(hidden)]
    pub special: Option<PlannedSpecial>,
}

/// The kinds of changes of names.
#[derive(Debug, Clone, PartialEq, Eq)]
#[non_exhaustive]
pub enum NameChange {
    /// The server makes any number of files in the folder, and reports each with its `Open`. The intent holds nothing. It only tells the table
    /// which folder is in doubt if the server is lost.
    Create,
    /// The file gives up its name for another.
    Rename(NewName),
    /// The file gets one more name.
    Link(NewName),
    /// The file loses this name. Its opens keep the file.
    Remove,
    /// The server makes one entry for an [NFS request](Intent::asked_by) that fails if the name is taken (rule level 18). The intent holds nothing.
    /// Nodes sent it up to rule level 27.
    Make,
    /// The server makes a file or folder that carries this mark (rule level 28). The intent needs a
    /// key, and holds the name.
    MakeMarked([u8; 16]),
    /// The file keeps its names, and gets another size or other attributes (rule level 28). The
    /// intent needs a key.
    #[doc(hidden)]
    Alter(Alteration),
}

/// The name that a rename or a link gives to a file.
#[derive(Debug, Clone, PartialEq, Eq)]
#[non_exhaustive]
pub struct NewName {
    /// The path.
    pub path: Arc<str>,
    /// The folder of the same volume in which the path ends.
    pub folder: FileId,
    /// The file that has this name now, and loses it.
    pub replaces: Option<FileId>,
}

/// The result of a change, as its server knows it.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
#[non_exhaustive]
pub enum Settlement {
    /// The storage has the change.
    Done,
    /// The storage is unchanged.
    NotDone,
    /// The storage has failed in a way that leaves it open. The intent is in doubt from here on.
    Unknown,
}

impl NewName {
    /// A name with these fields.
    pub fn new(path: Arc<str>, folder: FileId, replaces: Option<FileId>) -> NewName {
        NewName { path, folder, replaces }
    }
}

impl Intent {
    /// The record of a finished change. A repeat finds it by its key, and the paths would be most of
    /// its memory.
    pub(crate) fn without_paths(&self) -> Intent {
        let mut kept = Intent { path: Arc::default(), ..self.clone() };
        if let NameChange::Rename(name) | NameChange::Link(name) = &mut kept.change {
            name.path = Arc::default();
        }
        kept
    }

    /// A change of a file by a client without an open.
    pub fn new(file: FileKey, path: Arc<str>, folder: FileId, change: NameChange) -> Intent {
        Intent { file, is_folder: false, path, folder, through: None, change, asked_by: None, key: None, special: None }
    }

    /// The intent to make files in a folder.
    pub fn create_in(folder: Folder, path: Arc<str>) -> Intent {
        Intent::new(folder.key(), path, folder.id, NameChange::Create).of_folder(true)
    }

    /// The intent to make a file or folder with a mark. Like a special file, it has a stand-in.
    pub fn make_marked(folder: Folder, path: Arc<str>, mark: [u8; 16]) -> Intent {
        let stand_in = FileKey { file: Intent::id_of_name(folder.id, &path), ..folder.key() };
        Intent::new(stand_in, path, folder.id, NameChange::MakeMarked(mark))
    }

    /// Says whether it is about a folder.
    #[must_use]
    pub fn of_folder(self, is_folder: bool) -> Intent {
        Intent { is_folder, ..self }
    }

    /// Makes it a change through an open of the file.
    #[must_use]
    pub fn through(self, session: SessionId, open: OpenId) -> Intent {
        Intent { through: Some((session, open)), ..self }
    }

    /// Names the NFS request that asks for it, if one does.
    #[must_use]
    pub fn asked_by(self, asked_by: Option<NfsRequest>) -> Intent {
        Intent { asked_by, ..self }
    }

    /// Gives it the key of its request, if that has one.
    #[doc(hidden)]
    #[must_use]
    pub fn with_key(self, key: Option<RequestKey>) -> Intent {
        Intent { key, ..self }
    }

    /// True if the table keeps the outcome for a client that repeats its request.
    #[doc(hidden)]
    pub fn may_be_repeated(&self) -> bool {
        self.asked_by.is_some() || self.key.is_some()
    }

    /// True if the intent still holds its files while it is in doubt. A look at the storage then
    /// proves the outcome, because no other request can have changed those names.
    #[doc(hidden)]
    pub fn holds_until_decided(&self) -> bool {
        self.key.is_some() || self.special.is_some()
    }

    pub(crate) fn rule_level(&self) -> u32 {
        if self.only_holds() {
            ALL_CHANGES_KEYED_SINCE
        } else if self.holds_until_decided() {
            REQUEST_KEYS_SINCE
        } else if self.asked_by.is_some() || self.change == NameChange::Make {
            DELEGATIONS_SINCE
        } else {
            INTENTS_SINCE
        }
    }

    /// True if it announces new entries, and so holds nothing.
    pub(crate) fn only_announces(&self) -> bool {
        matches!(self.change, NameChange::Create | NameChange::Make)
    }

    /// True if it holds its file or name, and breaks no caching. The server's other requests for
    /// the same change do that.
    pub(crate) fn only_holds(&self) -> bool {
        matches!(self.change, NameChange::MakeMarked(_) | NameChange::Alter(_))
    }

    /// The name that a rename or a link makes.
    pub fn new_name(&self) -> Option<&NewName> {
        if let NameChange::Rename(name) | NameChange::Link(name) = &self.change { Some(name) } else { None }
    }

    /// The file that loses its name to this one.
    pub(crate) fn replaced(&self) -> Option<FileKey> {
        self.new_name()?.replaces.map(|id| Folder::beside(&self.file, id).key())
    }

    /// The folders whose entries change.
    pub(crate) fn folders(&self) -> impl Iterator<Item = FileId> + use<> {
        let left = (!matches!(self.change, NameChange::Link(_))).then_some(self.folder);
        left.into_iter().chain(self.new_name().map(|name| name.folder).filter(|entered| Some(*entered) != left))
    }

    /// The operation that takes the same caching from other clients.
    pub(crate) fn operation(&self) -> Operation {
        match &self.change {
            NameChange::Rename(NewName { path, folder, replaces }) => {
                Operation::Rename { name: Arc::clone(path), parent: Some(*folder), replaces: *replaces }
            }
            NameChange::Link(name) => Operation::Link { parent: Some(name.folder) },
            NameChange::Remove if self.through.is_none() => Operation::Dispose { delete: true },
            // An open has broken the handle caching of other clients when it marked the file.
            NameChange::Remove | NameChange::Create | NameChange::Make | NameChange::MakeMarked(_) | NameChange::Alter(_) => {
                Operation::SetAttributes
            }
        }
    }

    /// That operation for a client without an open.
    pub(crate) fn access(&self) -> ForeignAccess {
        ForeignAccess { file: self.file.clone(), parent: Some(self.folder), operation: self.operation() }
    }

    /// The command that breaks the same caching, and holds nothing.
    pub(crate) fn without_hold(&self) -> Command {
        match self.through {
            Some((session, open)) => Command::Operate { session, open, operation: self.operation() },
            None => Command::ForeignAccess(self.access()),
        }
    }
}

impl fmt::Display for Intent {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match &self.change {
            NameChange::Create => write!(f, "create in {:?}", self.path),
            NameChange::Rename(name) => write!(f, "rename {:?} to {:?}", self.path, name.path),
            NameChange::Link(name) => write!(f, "link {:?} as {:?}", self.path, name.path),
            NameChange::Remove => write!(f, "remove {:?}", self.path),
            NameChange::Make | NameChange::MakeMarked(_) => write!(f, "make {:?}", self.path),
            NameChange::Alter(Alteration { aspect, .. }) => write!(f, "alter {aspect:?} of {:?}", self.path),
        }
    }
}
