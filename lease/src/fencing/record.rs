//! A [`FenceOrder`] as the log stores it.

use prost::{Message, Oneof};

use super::{FenceOrder, Writes, WrittenOpen};
use crate::id::{ConnectionId, FileId, FileKey, OpenId, ServerId, SessionId, VolumeId};

#[derive(Clone, PartialEq, Eq, Message)]
pub(crate) struct FenceOrderRecord {
    #[prost(uint64, tag = "1")]
    server: u64,
    #[prost(oneof = "Step", tags = "2, 3, 4, 5, 6, 7, 8")]
    step: Option<Step>,
}

#[derive(Clone, PartialEq, Eq, Oneof)]
enum Step {
    #[prost(message, tag = "2")]
    Declare(Mounts),
    #[prost(uint64, tag = "3")]
    Abandon(u64),
    #[prost(message, tag = "4")]
    Begin(()),
    #[prost(message, tag = "5")]
    Release(Release),
    #[prost(message, tag = "6")]
    Fenced(()),
    #[prost(message, tag = "7")]
    NoteWrites(NoteWrites),
    #[prost(message, tag = "8")]
    LoseWrites(()),
}

#[derive(Clone, PartialEq, Eq, Message)]
struct NoteWrites {
    /// See [`Writes::to_numbers`].
    #[prost(uint32, tag = "1")]
    writes: u32,
    #[prost(message, repeated, tag = "2")]
    opens: Vec<Open>,
}

#[derive(Clone, PartialEq, Eq, Message)]
struct Open {
    #[prost(message, optional, tag = "1")]
    file: Option<File>,
    #[prost(string, optional, tag = "2")]
    stream: Option<String>,
    #[prost(uint64, tag = "3")]
    id: u64,
    #[prost(uint64, optional, tag = "4")]
    session: Option<u64>,
}

#[derive(Clone, PartialEq, Eq, Message)]
struct Mounts {
    #[prost(bytes = "vec", repeated, tag = "1")]
    mounts: Vec<Vec<u8>>,
}

#[derive(Clone, PartialEq, Eq, Message)]
struct Release {
    #[prost(uint64, tag = "1")]
    through: u64,
    #[prost(message, repeated, tag = "2")]
    except: Vec<File>,
}

#[derive(Clone, PartialEq, Eq, Message)]
struct File {
    #[prost(uint64, tag = "1")]
    volume: u64,
    #[prost(bytes = "vec", tag = "2")]
    id: Vec<u8>,
}

impl FenceOrderRecord {
    pub(crate) fn new(server: ServerId, order: FenceOrder) -> FenceOrderRecord {
        let file = |key: &FileKey| File { volume: key.volume.get(), id: key.file.to_bytes().to_vec() };
        let step = match order {
            FenceOrder::Declare(mounts) => Step::Declare(Mounts { mounts: mounts.iter().map(|mount| mount.to_vec()).collect() }),
            FenceOrder::Abandon(connection) => Step::Abandon(connection.get()),
            FenceOrder::Begin => Step::Begin(()),
            FenceOrder::Release { through, except } => {
                Step::Release(Release { through, except: except.iter().map(file).collect() })
            }
            FenceOrder::Fenced => Step::Fenced(()),
            FenceOrder::NoteWrites(writes, opens) => {
                let open = |WrittenOpen { file: key, open, session }| Open {
                    file: Some(file(&key)),
                    stream: key.stream.as_deref().map(str::to_owned),
                    id: open.get(),
                    session: session.map(SessionId::get),
                };
                Step::NoteWrites(NoteWrites { writes: writes.to_numbers().0, opens: opens.into_iter().map(open).collect() })
            }
            FenceOrder::LoseWrites => Step::LoseWrites(()),
        };
        FenceOrderRecord { server: server.get(), step: Some(step) }
    }

    pub(crate) fn into_order(self) -> Option<(ServerId, FenceOrder)> {
        let key = |File { volume, id }| {
            Some(FileKey { volume: VolumeId::new(volume), file: FileId::from_bytes(id.try_into().ok()?), stream: None })
        };
        let order = match self.step? {
            Step::Declare(Mounts { mounts }) => FenceOrder::Declare(mounts.into_iter().map(Into::into).collect()),
            Step::Abandon(connection) => FenceOrder::Abandon(ConnectionId::new(connection)),
            Step::Begin(()) => FenceOrder::Begin,
            Step::Release(Release { through, except }) => {
                FenceOrder::Release { through, except: except.into_iter().map(key).collect::<Option<_>>()? }
            }
            Step::Fenced(()) => FenceOrder::Fenced,
            Step::NoteWrites(NoteWrites { writes, opens }) => {
                let open = |Open { file, stream, id, session }| {
                    let file = FileKey { stream: stream.map(Into::into), ..key(file?)? };
                    Some(WrittenOpen { file, open: OpenId::new(id), session: session.map(SessionId::new) })
                };
                FenceOrder::NoteWrites(Writes::from_numbers(writes, 0)?, opens.into_iter().map(open).collect::<Option<_>>()?)
            }
            Step::LoseWrites(()) => FenceOrder::LoseWrites,
        };
        Some((ServerId::new(self.server), order)).filter(|(server, order)| order.fits(*server))
    }
}
