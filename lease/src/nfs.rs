//! The requests of an NFS server that came with rule level 18 and later.

use std::fmt;

use prost::Message;

use crate::command::{Delegation, NfsOwner};
use crate::id::{CreateGuid, FileId, FileKey, NfsClient, NfsOwnerId, SessionId, VolumeId};
use crate::nlm::{NlmKey, NlmStep};

/// A request of an NFS client that changes a name. The client may repeat it at another server.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
#[non_exhaustive]
pub struct NfsRequest {
    /// The client.
    pub client: NfsClient,
    /// A hash of the operation and its arguments, which all servers compute alike. NFS gives a repeated request no number.
    pub hash: u64,
}

impl NfsRequest {
    /// A request with these fields.
    pub fn new(client: NfsClient, hash: u64) -> NfsRequest {
        NfsRequest { client, hash }
    }
}

/// A request of an NFS server. The table never parks one.
#[derive(Debug, Clone, PartialEq, Eq)]
#[non_exhaustive]
pub enum NfsCommand {
    /// Asks for a delegation beside a [lasting open](crate::Open::lasting). The answer is `Opened`, or `NoSuchDelegation` if the table grants none.
    ///
    /// The delegation gets a lasting open of its own, with the same rights, because it outlives the client's CLOSE. `Close` of that open returns it.
    Delegate {
        /// The session of the open.
        session: SessionId,
        /// The name of the open. A server need not wait for its id, so both requests can share a log entry.
        beside: CreateGuid,
        /// The name for the open of the delegation.
        name: CreateGuid,
        /// The kind that the client wants.
        delegation: Delegation,
    },
    /// Gives the locks of one owner to another owner of the same client, with no waiting lock in between. The answer is `Locked`.
    PassLocks {
        /// The file.
        file: FileKey,
        /// The owner that has them. The table answers `LockNotGranted` if it has none.
        from: NfsOwner,
        /// The owner that gets them.
        to: NfsOwnerId,
    },
    /// The server has made the entry of a [`NameChange::Make`](crate::NameChange::Make). It sends this before it reports the entry otherwise.
    Made {
        /// The request of the intent.
        request: NfsRequest,
        /// The new entry.
        file: FileId,
    },
    /// The client has the reply to this request, so it will not repeat it.
    Forget(NfsRequest),
    /// Changes the record of a waiting lock or of a deny mode of NLM (rule level 28).
    #[doc(hidden)]
    Nlm { key: NlmKey, step: NlmStep },
}

/// The form of a command in the log. A field keeps its number and its meaning for ever.
#[derive(Clone, PartialEq, Eq, Message)]
struct Record {
    /// 1 delegate for reading, 2 delegate for writing, 3 pass locks, 4 made, 5 forget.
    /// For NLM: 6 begin, 7 offer, 8 end, 9 undo.
    #[prost(uint32, tag = "1")]
    kind: u32,
    /// The session, the volume or the request's hash.
    #[prost(uint64, tag = "2")]
    number: u64,
    /// The ids of 16 bytes, in the order of the command's fields. For NLM, the key and the call.
    #[prost(bytes = "vec", tag = "3")]
    ids: Vec<u8>,
    #[prost(string, optional, tag = "4")]
    stream: Option<String>,
}

impl NfsCommand {
    /// The command as the log stores it.
    pub fn to_bytes(&self) -> Vec<u8> {
        let record = |kind, number, ids: &[[u8; 16]]| Record { kind, number, ids: ids.concat(), stream: None };
        match self {
            NfsCommand::Delegate { session, beside, name, delegation } => {
                record(if *delegation == Delegation::Read { 1 } else { 2 }, session.get(), &[beside.to_bytes(), name.to_bytes()])
            }
            NfsCommand::PassLocks { file: FileKey { volume, file, stream }, from, to } => {
                let ids = [file.to_bytes(), from.client.to_bytes(), from.owner.to_bytes(), to.to_bytes()];
                Record { stream: stream.as_deref().map(str::to_owned), ..record(3, volume.get(), &ids) }
            }
            NfsCommand::Made { request, file } => record(4, request.hash, &[request.client.to_bytes(), file.to_bytes()]),
            NfsCommand::Forget(request) => record(5, request.hash, &[request.client.to_bytes()]),
            NfsCommand::Nlm { key, step } => {
                let (kind, call) = match step {
                    NlmStep::Begin(call) => (6, &call[..]),
                    NlmStep::Offer => (7, &[][..]),
                    NlmStep::End => (8, &[][..]),
                    NlmStep::Undo => (9, &[][..]),
                };
                Record { ids: [&key.to_bytes(), call].concat(), ..record(kind, 0, &[]) }
            }
        }
        .encode_to_vec()
    }

    /// None if this version does not know the command.
    pub fn from_bytes(bytes: &[u8]) -> Option<NfsCommand> {
        let Record { kind, number, ids, stream } = Record::decode(bytes).ok()?;
        let request = |client| NfsRequest::new(NfsClient::from_bytes(client), number);
        Some(match (kind, ids.as_chunks()) {
            (1 | 2, (&[beside, name], [])) => NfsCommand::Delegate {
                session: SessionId::new(number),
                beside: CreateGuid::from_bytes(beside),
                name: CreateGuid::from_bytes(name),
                delegation: if kind == 1 { Delegation::Read } else { Delegation::Write },
            },
            (3, (&[file, client, owner, to], [])) => NfsCommand::PassLocks {
                file: FileKey { volume: VolumeId::new(number), file: FileId::from_bytes(file), stream: stream.map(Into::into) },
                from: NfsOwner { client: NfsClient::from_bytes(client), owner: NfsOwnerId::from_bytes(owner) },
                to: NfsOwnerId::from_bytes(to),
            },
            (4, (&[client, file], [])) => NfsCommand::Made { request: request(client), file: FileId::from_bytes(file) },
            (5, (&[client], [])) => NfsCommand::Forget(request(client)),
            (6..=9, _) => {
                let (key, call) = ids.split_at_checked(NlmKey::BYTES)?;
                let step = match kind {
                    6 => NlmStep::Begin(call.into()),
                    7 => NlmStep::Offer,
                    8 => NlmStep::End,
                    _ => NlmStep::Undo,
                };
                NfsCommand::Nlm { key: NlmKey::from_bytes(key)?, step }
            }
            _ => return None,
        })
    }
}

impl fmt::Display for NfsCommand {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            NfsCommand::Delegate { session, beside, delegation, .. } => {
                write!(f, "delegate {delegation:?} beside {beside} in {session}")
            }
            NfsCommand::PassLocks { file, from, to } => write!(f, "pass the locks of {} on {file} to {to}", from.owner),
            NfsCommand::Made { request, file } => write!(f, "made {file} for request {:x} of {}", request.hash, request.client),
            NfsCommand::Forget(request) => write!(f, "forget request {:x} of {}", request.hash, request.client),
            NfsCommand::Nlm { key, step: NlmStep::Begin(_) } => write!(f, "Begin {key}"),
            NfsCommand::Nlm { key, step } => write!(f, "{step:?} {key}"),
        }
    }
}
