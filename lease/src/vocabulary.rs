//! Decodes and encodes the features that came after [`Command`], [`Effect`] and [`Group`] were frozen.
//!
//! Rule levels 6 to 11 put these features into existing variants, and logs and snapshots keep them so. Only this module knows how. The rules see
//! [`Decoded`]. Newer commands have types of their own.
//!
//! | feature | travels as |
//! | --- | --- |
//! | the request for a promise | a `ForeignAccess` to the stream `:promise` |
//! | its grant and its recall | `FreeUse` and `FreeUseEnds` of that stream, with session 0 |
//! | the recall of all lent folders | a flush of file 0 that names no folder |
//! | a change of a special file in a folder | `SetAttributes` on file 1 |
//! | a lasting open | a request for a read delegation, with bit 31 of CreateOptions |
//! | a long timeout; a POSIX rename | bits 30 and 29 of CreateOptions |
//! | an SMB open that follows POSIX; one that its client may abandon | bits 28 and 27 of CreateOptions |
//! | an open that its client repeats by its path after a failover | bit 26 of CreateOptions |
//! | an open whose path has a symbolic link on the way; at its end | bits 25 and 24 of CreateOptions |
//! | a bucket of the catalog | the group of a share with an id from 2^63 |

use std::ops::Deref;
use std::sync::Arc;

use crate::catalog::BucketId;
use crate::command::{Command, Delegation, DurableRequest, ForeignAccess, Open, Operation};
use crate::custody::{EarlyCommand, Folder};
use crate::effect::{Effect, Route};
use crate::failover::FailoverCommand;
use crate::free::FreeUse;
use crate::id::{ConnectionId, CreateGuid, FileId, FileKey, Incarnation, OpenId, ServerId, SessionId, ShareId, VolumeId};
use crate::intent::IntentCommand;
use crate::levels::{ABANDONED_OPENS_SINCE, LASTING_SINCE, MACS_SINCE, PROMISES_SINCE, UNIX_FILES_SINCE};
use crate::nfs::NfsCommand;
use crate::promise::Subject;
use crate::snapshot::Group;

/// No stream has a colon in its name.
const PROMISE_STREAM: &str = ":promise";
/// SMB reserves these bits of CreateOptions.
const LASTING: u32 = 1 << 31;
const LONG_TIMEOUT: u32 = 1 << 30;
const POSIX_RENAME: u32 = 1 << 29;
/// Marks an SMB open that follows POSIX. Among such opens and those of NFS, locks are advisory and
/// an open blocks no rename.
#[doc(hidden)]
pub const OPTION_POSIX: u32 = 1 << 28;
/// Marks an open of a client that may drop even a persistent handle without a CLOSE, as Linux does.
#[doc(hidden)]
pub const OPTION_MAY_BE_ABANDONED: u32 = 1 << 27;
/// Marks an open for which the server has followed a symbolic link to a folder on its path. No rule
/// of the table reads this bit.
#[doc(hidden)]
pub const OPTION_BEHIND_LINK: u32 = 1 << 25;
/// Like [`OPTION_BEHIND_LINK`], for a link that is the last name of the path.
#[doc(hidden)]
pub const OPTION_NAMED_BY_LINK: u32 = 1 << 24;
/// The bits that only a node's own file service sets. A node clears them in each open that does not
/// come on `AttachWithActions`. On that stream, [`Open::with_options_of_client`] has cleared them.
#[doc(hidden)]
pub const INTERNAL_OPTIONS: u32 = OPTION_POSIX | OPTION_MAY_BE_ABANDONED | OPTION_BEHIND_LINK | OPTION_NAMED_BY_LINK;
/// The bits of CreateOptions that a client may set. SMB reserves the top byte (MS-SMB2 2.2.13).
const CLIENT_OPTIONS: u32 = 0x00FF_FFFF;
const _: () = assert!(CLIENT_OPTIONS & (INTERNAL_OPTIONS | LASTING | LONG_TIMEOUT | POSIX_RENAME) == 0);
const FIRST_BUCKET: u64 = 1 << 63;

/// A server's request under its real name.
#[derive(Debug, Clone, Copy)]
pub(crate) enum Decoded<'a> {
    Open(Opening<'a>),
    /// The server asks for a promise, or renews it. It names the folder if the subject is that folder's names or leases.
    RequestPromise(Subject, Option<Folder>),
    /// The server waits until no folder of a volume is lent.
    RecallFolders(VolumeId),
    Intent(&'a IntentCommand),
    Nfs(&'a NfsCommand),
    Early(&'a EarlyCommand),
    Failover(FailoverCommand),
    /// A command that means what its variant says.
    Plain(&'a Command),
}

impl<'a> Decoded<'a> {
    /// Decodes a command as the rules of this level understand it.
    pub(crate) fn new(command: &'a Command, rule_level: u32) -> Decoded<'a> {
        if let Command::Open(open) = command {
            return Decoded::Open(Opening::new(open, rule_level));
        }
        let Command::ForeignAccess(access) = command else { return Decoded::Plain(command) };
        match (Subject::of_key(&access.file), &access.operation) {
            (Some(subject), Operation::Use { .. }) if rule_level >= PROMISES_SINCE => {
                Decoded::RequestPromise(subject, access.parent.map(|id| Folder::beside(&access.file, id)))
            }
            _ if *access == ForeignAccess::recalling_folders(access.file.volume) => Decoded::RecallFolders(access.file.volume),
            _ => Decoded::Plain(command),
        }
    }
}

/// The features that an open has asked for through reserved bits.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
#[expect(clippy::struct_excessive_bools, reason = "an open asks for each by itself")]
pub(crate) struct Features {
    /// See [`Open::lasting`].
    pub(crate) lasting: bool,
    /// See [`Open::with_long_timeout`].
    pub(crate) long_timeout: bool,
    /// See [`Open::renaming_as_posix`].
    pub(crate) posix_rename: bool,
    /// See [`OPTION_POSIX`].
    pub(crate) posix: bool,
    /// See [`OPTION_MAY_BE_ABANDONED`].
    pub(crate) may_be_abandoned: bool,
}

impl Features {
    pub(crate) fn of_options(options: u32) -> Features {
        let has = |bit| options & bit != 0;
        Features {
            lasting: has(LASTING),
            long_timeout: has(LONG_TIMEOUT),
            posix_rename: has(POSIX_RENAME),
            posix: has(OPTION_POSIX),
            may_be_abandoned: has(OPTION_MAY_BE_ABANDONED),
        }
    }

    /// Leaves out the features that the rules of this level do not know.
    pub(crate) fn at_level(self, rule_level: u32) -> Features {
        Features {
            lasting: self.lasting && rule_level >= LASTING_SINCE,
            long_timeout: self.long_timeout && rule_level >= MACS_SINCE,
            posix_rename: self.posix_rename && rule_level >= MACS_SINCE,
            posix: self.posix && rule_level >= UNIX_FILES_SINCE,
            may_be_abandoned: self.may_be_abandoned && rule_level >= ABANDONED_OPENS_SINCE,
        }
    }
}

/// An [`Open`] with its features decoded.
#[derive(Debug, Clone, Copy)]
pub(crate) struct Opening<'a> {
    pub(crate) open: &'a Open,
    pub(crate) features: Features,
    /// The delegation that the client really asks for.
    pub(crate) delegation: Option<Delegation>,
}

impl Opening<'_> {
    pub(crate) fn new(open: &Open, rule_level: u32) -> Opening<'_> {
        let mut features = Features::of_options(open.options).at_level(rule_level);
        features.lasting &= open.is_nfs() && open.create_guid().is_some();
        Opening { open, features, delegation: open.delegation.filter(|_| !features.lasting) }
    }
}

impl Deref for Opening<'_> {
    type Target = Open;

    fn deref(&self) -> &Open {
        self.open
    }
}

impl Open {
    /// Takes the CreateOptions of an SMB client, without the bits that SMB reserves and that the table uses for itself.
    ///
    /// ```
    /// let open = lease::Open::default().with_options_of_client(0xff00_0040);
    /// assert_eq!(open.options, 0x40);
    /// ```
    #[must_use]
    pub fn with_options_of_client(self, options: u32) -> Open {
        Open { options: options & CLIENT_OPTIONS, ..self }
    }

    /// Makes this the request for a lasting open of an NFSv4 client.
    ///
    /// Such an open caches nothing itself, and blocks no rename by a [`ForeignAccess`](crate::ForeignAccess). It outlives its session for the
    /// `lease_time`, and a [`Reconnect`](crate::Reconnect) with its `name` takes it back. The client's NFS locks on a file end with its
    /// last lasting open of that file.
    #[must_use]
    pub fn lasting(self, name: CreateGuid, lease_time: std::time::Duration) -> Open {
        let durable = Some(DurableRequest::V2 { create_guid: name, timeout: lease_time, persistent: false });
        Open { delegation: Some(Delegation::Read), options: self.options | LASTING, durable, ..self }
    }

    /// Lets a durable open have a timeout of up to [`LONG_TIMEOUT_MAX`](crate::limits::LONG_TIMEOUT_MAX), which Time Machine needs.
    #[must_use]
    pub fn with_long_timeout(self) -> Open {
        Open { options: self.options | LONG_TIMEOUT, ..self }
    }

    /// Lets this open rename its directory while the same client has files below it open, as Macs expect.
    #[must_use]
    pub fn renaming_as_posix(self) -> Open {
        Open { options: self.options | POSIX_RENAME, ..self }
    }
}

impl ForeignAccess {
    /// The request that waits until all early answers on a volume are in the log, or their clients are dropped.
    #[doc(hidden)]
    pub fn recalling_folders(volume: VolumeId) -> ForeignAccess {
        ForeignAccess { file: FileKey { volume, ..FileKey::default() }, parent: None, operation: Operation::Read { range: None } }
    }

    /// The report that an entry of a folder has changed which the table does not know, such as a symbolic link. It breaks the folder's leases.
    #[doc(hidden)]
    pub fn changing_folder(folder: Folder) -> ForeignAccess {
        let file = FileKey { file: FileId::from_u128(1), ..folder.key() };
        ForeignAccess { file, parent: Some(folder.id), operation: Operation::SetAttributes }
    }
}

impl Subject {
    /// The subject that an effect or a request names. None for the key of a file or stream.
    pub fn of_key(key: &FileKey) -> Option<Subject> {
        (key.stream.as_deref() == Some(PROMISE_STREAM)).then(|| Subject::file(key))
    }

    /// The key under which effects and requests name it.
    pub fn key(self) -> FileKey {
        FileKey { stream: Some(Arc::from(PROMISE_STREAM)), ..self.file_key() }
    }

    /// Asks for a promise, or renews it. The table grants it with [`Effect::FreeUse`], or answers `FileNotAvailable`.
    pub fn request(self) -> Command {
        Command::ForeignAccess(ForeignAccess { file: self.key(), parent: None, operation: Operation::Use { position: None } })
    }

    /// Asks for the promise of a folder's names or leases. The table needs the folder to grant it while other folders are lent.
    #[doc(hidden)]
    pub fn request_of(self, folder: Folder) -> Command {
        let operation = Operation::Use { position: None };
        Command::ForeignAccess(ForeignAccess { file: self.key(), parent: Some(folder.id), operation })
    }

    /// The effect that grants the promise to a server.
    pub(crate) fn granted(self, server: ServerId, incarnation: Incarnation) -> Effect {
        let to = Route { server, incarnation, connection: ConnectionId::new(0) };
        Effect::FreeUse { to, session: SessionId::new(0), open: OpenId::new(0), file: self.key(), free: FreeUse::Read }
    }
}

impl BucketId {
    /// The group that stores the bucket's records.
    pub(crate) fn group(self) -> Group {
        Group::Share(ShareId::new(FIRST_BUCKET | self.0))
    }

    /// The bucket that a group stores, if any.
    pub(crate) fn of_group(group: &Group) -> Option<BucketId> {
        let Group::Share(id) = group else { return None };
        id.get().checked_sub(FIRST_BUCKET).map(BucketId)
    }
}
