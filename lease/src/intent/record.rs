//! Intents as the log and snapshots store them. A field keeps its number and its meaning for ever.

use std::sync::Arc;

use prost::Message;

use super::{
    Alteration, Aspect, Intent, IntentCommand, NameChange, NewName, PlannedSpecial, RepeatCommand, RequestKey, Settlement,
};
use crate::id::{ClientGuid, FileId, FileKey, NfsClient, OpenId, Sequence, SessionId, VolumeId};
use crate::nfs::NfsRequest;

#[derive(Clone, PartialEq, Eq, Message)]
pub(crate) struct IntentRecord {
    /// 1 create, 2 rename, 3 link, 4 remove, 5 make, 6 make with a mark, 7 alter.
    #[prost(uint32, tag = "1")]
    change: u32,
    #[prost(uint64, tag = "2")]
    volume: u64,
    #[prost(bytes = "vec", tag = "3")]
    file: Vec<u8>,
    #[prost(string, optional, tag = "4")]
    stream: Option<String>,
    #[prost(string, tag = "5")]
    path: String,
    #[prost(bytes = "vec", tag = "6")]
    folder: Vec<u8>,
    #[prost(message, optional, tag = "7")]
    through: Option<OpenRecord>,
    #[prost(message, optional, tag = "8")]
    new_name: Option<NewNameRecord>,
    #[prost(bool, tag = "9")]
    is_folder: bool,
    #[prost(message, optional, tag = "10")]
    asked_by: Option<RequestRecord>,
    #[prost(message, optional, tag = "11")]
    key: Option<KeyRecord>,
    #[prost(message, optional, tag = "12")]
    special: Option<SpecialRecord>,
    #[prost(bytes = "vec", tag = "13")]
    mark: Vec<u8>,
    #[prost(message, optional, tag = "14")]
    alteration: Option<AlterationRecord>,
}

#[derive(Clone, Copy, PartialEq, Eq, Message)]
struct AlterationRecord {
    /// 1 size, 2 permissions, 3 attributes, 4 write time, 5 extended attributes.
    #[prost(uint32, tag = "1")]
    aspect: u32,
    #[prost(fixed64, tag = "2")]
    value: u64,
    #[prost(bool, tag = "3")]
    is_uncertain: bool,
    #[prost(uint64, tag = "4")]
    size: u64,
}

#[derive(Clone, Copy, PartialEq, Eq, Message)]
struct SpecialRecord {
    #[prost(fixed64, tag = "1")]
    fingerprint: u64,
    #[prost(uint32, optional, tag = "2")]
    uid: Option<u32>,
    #[prost(uint32, optional, tag = "3")]
    gid: Option<u32>,
    #[prost(uint32, optional, tag = "4")]
    mode: Option<u32>,
    #[prost(uint64, tag = "5")]
    name_changes: u64,
}

#[derive(Clone, PartialEq, Eq, Message)]
struct KeyRecord {
    #[prost(bytes = "vec", tag = "1")]
    client: Vec<u8>,
    #[prost(fixed64, tag = "2")]
    hash: u64,
    #[prost(fixed64, tag = "3")]
    slot: u64,
    #[prost(uint64, optional, tag = "4")]
    session: Option<u64>,
}

#[derive(Clone, PartialEq, Eq, Message)]
struct RequestRecord {
    #[prost(bytes = "vec", tag = "1")]
    client: Vec<u8>,
    #[prost(fixed64, tag = "2")]
    hash: u64,
}

#[derive(Clone, Copy, PartialEq, Eq, Message)]
struct OpenRecord {
    #[prost(uint64, tag = "1")]
    session: u64,
    #[prost(uint64, tag = "2")]
    open: u64,
}

#[derive(Clone, PartialEq, Eq, Message)]
struct NewNameRecord {
    #[prost(string, tag = "1")]
    path: String,
    #[prost(bytes = "vec", tag = "2")]
    folder: Vec<u8>,
    #[prost(bytes = "vec", optional, tag = "3")]
    replaces: Option<Vec<u8>>,
}

#[derive(Clone, PartialEq, Eq, Message)]
struct CommandRecord {
    /// 1 accept, 2 intend, 3 settle, 4 resolve, 5 keep at close, 6 note a deletion, 7 claim, 8
    /// take, 9 forget, 10 note as done, 11 resolve as uncertain.
    #[prost(uint32, tag = "1")]
    kind: u32,
    #[prost(message, optional, tag = "2")]
    intent: Option<IntentRecord>,
    /// The sequence that is settled, the number that is resolved, or a slot.
    #[prost(uint64, tag = "3")]
    of: u64,
    /// Absent if the server does not know.
    #[prost(bool, optional, tag = "4")]
    done: Option<bool>,
    #[prost(message, optional, tag = "5")]
    open: Option<OpenRecord>,
    #[prost(message, optional, tag = "6")]
    key: Option<KeyRecord>,
    #[prost(fixed64, tag = "7")]
    value: u64,
}

fn id_from(bytes: Vec<u8>) -> Option<FileId> {
    bytes.try_into().ok().map(FileId::from_bytes)
}

impl OpenRecord {
    fn new((session, open): (SessionId, OpenId)) -> OpenRecord {
        OpenRecord { session: session.get(), open: open.get() }
    }

    fn ids(self) -> (SessionId, OpenId) {
        (SessionId::new(self.session), OpenId::new(self.open))
    }
}

impl SpecialRecord {
    fn new(PlannedSpecial { fingerprint, owners, mode, name_changes }: PlannedSpecial) -> SpecialRecord {
        let (uid, gid) = owners.unzip();
        SpecialRecord { fingerprint, uid, gid, mode, name_changes }
    }

    fn into_plan(self) -> PlannedSpecial {
        let SpecialRecord { fingerprint, uid, gid, mode, name_changes } = self;
        PlannedSpecial { fingerprint, owners: uid.zip(gid), mode, name_changes }
    }
}

impl AlterationRecord {
    fn new(Alteration { aspect, value, is_uncertain }: Alteration) -> AlterationRecord {
        let (aspect, size) = match aspect {
            Aspect::Size(size) => (1, size),
            Aspect::Permissions => (2, 0),
            Aspect::Attributes => (3, 0),
            Aspect::WriteTime => (4, 0),
            Aspect::Extended => (5, 0),
        };
        AlterationRecord { aspect, value, is_uncertain, size }
    }

    fn into_alteration(self) -> Option<Alteration> {
        let AlterationRecord { aspect, value, is_uncertain, size } = self;
        let aspect = match aspect {
            1 => Aspect::Size(size),
            2 => Aspect::Permissions,
            3 => Aspect::Attributes,
            4 => Aspect::WriteTime,
            5 => Aspect::Extended,
            _ => return None,
        };
        Some(Alteration { aspect, value, is_uncertain })
    }
}

impl KeyRecord {
    fn new(RequestKey { client, hash, slot, session }: RequestKey) -> KeyRecord {
        KeyRecord { client: client.to_bytes().to_vec(), hash, slot, session: session.map(SessionId::get) }
    }

    fn into_key(self) -> Option<RequestKey> {
        let KeyRecord { client, hash, slot, session } = self;
        Some(RequestKey {
            client: ClientGuid::from_bytes(client.try_into().ok()?),
            hash,
            slot,
            session: session.map(SessionId::new),
        })
    }
}

impl IntentRecord {
    pub(crate) fn new(intent: &Intent) -> IntentRecord {
        let Intent { file: FileKey { volume, file, stream }, is_folder, path, folder, through, change, asked_by, key, special } =
            intent;
        let bytes = |id: &FileId| id.to_bytes().to_vec();
        IntentRecord {
            change: match change {
                NameChange::Create => 1,
                NameChange::Rename(_) => 2,
                NameChange::Link(_) => 3,
                NameChange::Remove => 4,
                NameChange::Make => 5,
                NameChange::MakeMarked(_) => 6,
                NameChange::Alter(_) => 7,
            },
            mark: if let NameChange::MakeMarked(mark) = change { mark.to_vec() } else { Vec::new() },
            alteration: if let NameChange::Alter(alteration) = change { Some(AlterationRecord::new(*alteration)) } else { None },
            volume: volume.get(),
            file: bytes(file),
            stream: stream.as_deref().map(str::to_owned),
            is_folder: *is_folder,
            path: path.to_string(),
            folder: bytes(folder),
            through: through.map(OpenRecord::new),
            key: key.map(KeyRecord::new),
            special: special.map(SpecialRecord::new),
            asked_by: asked_by.map(|NfsRequest { client, hash }| RequestRecord { client: client.to_bytes().to_vec(), hash }),
            new_name: intent.new_name().map(|NewName { path, folder, replaces }| NewNameRecord {
                path: path.to_string(),
                folder: bytes(folder),
                replaces: replaces.as_ref().map(bytes),
            }),
        }
    }

    /// None if no version has written this record.
    pub(crate) fn into_intent(self) -> Option<Intent> {
        let IntentRecord {
            change,
            volume,
            file,
            stream,
            path,
            folder,
            through,
            new_name,
            is_folder,
            asked_by,
            key,
            special,
            mark,
            alteration,
        } = self;
        let name = |NewNameRecord { path, folder, replaces }| {
            let replaces = replaces.map_or(Some(None), |id| id_from(id).map(Some))?;
            Some(NewName { path: path.into(), folder: id_from(folder)?, replaces })
        };
        let change = match (change, new_name) {
            (1, None) => NameChange::Create,
            (2, Some(new)) => NameChange::Rename(name(new)?),
            (3, Some(new)) => NameChange::Link(name(new)?),
            (4, None) => NameChange::Remove,
            (5, None) => NameChange::Make,
            (6, None) => NameChange::MakeMarked(mark.try_into().ok()?),
            (7, None) => NameChange::Alter(alteration?.into_alteration()?),
            _ => return None,
        };
        let file = FileKey { volume: VolumeId::new(volume), file: id_from(file)?, stream: stream.map(Arc::from) };
        let asked_by = match asked_by {
            Some(RequestRecord { client, hash }) => Some(NfsRequest::new(NfsClient::from_bytes(client.try_into().ok()?), hash)),
            None => None,
        };
        let key = match key {
            Some(key) => Some(key.into_key()?),
            None => None,
        };
        let through = through.map(OpenRecord::ids);
        let special = special.map(SpecialRecord::into_plan);
        Some(Intent { file, is_folder, path: path.into(), folder: id_from(folder)?, through, change, asked_by, key, special })
    }
}

impl IntentCommand {
    /// The command as the log stores it.
    pub fn to_bytes(&self) -> Vec<u8> {
        let empty = CommandRecord::default();
        let record = match self {
            IntentCommand::Accept => CommandRecord { kind: 1, ..empty },
            IntentCommand::Intend(intent) => CommandRecord { kind: 2, intent: Some(IntentRecord::new(intent)), ..empty },
            IntentCommand::Settle { intent, settlement } => {
                let done = (*settlement != Settlement::Unknown).then_some(*settlement == Settlement::Done);
                CommandRecord { kind: 3, of: intent.get(), done, ..empty }
            }
            IntentCommand::Resolve { number, done } => CommandRecord { kind: 4, of: *number, done: Some(*done), ..empty },
            IntentCommand::KeepAtClose { session, open } => {
                CommandRecord { kind: 5, open: Some(OpenRecord::new((*session, *open))), ..empty }
            }
            IntentCommand::Repeat(RepeatCommand::NoteDeletion(intent)) => {
                CommandRecord { kind: 6, intent: Some(IntentRecord::new(intent)), ..empty }
            }
            IntentCommand::Repeat(RepeatCommand::NoteDone(intent)) => {
                CommandRecord { kind: 10, intent: Some(IntentRecord::new(intent)), ..empty }
            }
            IntentCommand::Repeat(RepeatCommand::Claim { slot }) => CommandRecord { kind: 7, of: *slot, ..empty },
            IntentCommand::Repeat(RepeatCommand::Take(key)) => CommandRecord { kind: 8, key: Some(KeyRecord::new(*key)), ..empty },
            IntentCommand::Repeat(RepeatCommand::ResolveAsUncertain { number, value }) => {
                CommandRecord { kind: 11, of: *number, value: *value, ..empty }
            }
            IntentCommand::Repeat(RepeatCommand::Forget { slot }) => CommandRecord { kind: 9, of: *slot, ..empty },
        };
        record.encode_to_vec()
    }

    /// None if this version does not know the command.
    pub fn from_bytes(bytes: &[u8]) -> Option<IntentCommand> {
        let CommandRecord { kind, intent, of, done, open, key, value } = CommandRecord::decode(bytes).ok()?;
        Some(match kind {
            1 => IntentCommand::Accept,
            2 => IntentCommand::Intend(Arc::new(intent?.into_intent()?)),
            3 => {
                let settlement = done.map_or(Settlement::Unknown, |done| if done { Settlement::Done } else { Settlement::NotDone });
                IntentCommand::Settle { intent: Sequence::new(of), settlement }
            }
            4 => IntentCommand::Resolve { number: of, done: done? },
            5 => open.map(OpenRecord::ids).map(|(session, open)| IntentCommand::KeepAtClose { session, open })?,
            6 => IntentCommand::Repeat(RepeatCommand::NoteDeletion(Arc::new(intent?.into_intent()?))),
            7 => IntentCommand::Repeat(RepeatCommand::Claim { slot: of }),
            8 => IntentCommand::Repeat(RepeatCommand::Take(key?.into_key()?)),
            9 => IntentCommand::Repeat(RepeatCommand::Forget { slot: of }),
            10 => IntentCommand::Repeat(RepeatCommand::NoteDone(Arc::new(intent?.into_intent()?))),
            11 => IntentCommand::Repeat(RepeatCommand::ResolveAsUncertain { number: of, value }),
            _ => return None,
        })
    }
}
