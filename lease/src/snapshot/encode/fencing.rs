//! Mounts, fences and the quarantine, to and from records.

use prost::{Message, Oneof};

use crate::fencing::FencePhase;
use crate::id::{FileId, Incarnation, VolumeId};
use crate::promise::Subject;
use crate::snapshot::wire::VERSION;
use crate::state::{FenceRecord, FenceSlot, Scope};
use crate::time::LogTime;

#[derive(Clone, PartialEq, Eq, Message)]
pub(super) struct Stored {
    #[prost(uint32, tag = "1")]
    version: u32,
    #[prost(oneof = "Kind", tags = "2, 3, 4, 5, 6, 7, 8")]
    kind: Option<Kind>,
    /// When the quarantine began.
    #[prost(uint64, tag = "9")]
    since: u64,
    /// The volume of a file or folder.
    #[prost(uint64, tag = "10")]
    volume: u64,
}

/// Each phase has the number of fences.
#[derive(Clone, PartialEq, Eq, Oneof)]
enum Kind {
    #[prost(uint64, tag = "2")]
    Armed(u64),
    #[prost(uint64, tag = "3")]
    UnderWay(u64),
    #[prost(uint64, tag = "4")]
    Fenced(u64),
    #[prost(bytes, tag = "5")]
    Mount(Vec<u8>),
    #[prost(uint64, tag = "6")]
    Incarnation(u64),
    #[prost(bytes, tag = "7")]
    File(Vec<u8>),
    #[prost(bytes, tag = "8")]
    Entries(Vec<u8>),
}

pub(super) fn encode(record: &FenceRecord) -> Stored {
    let stored = |kind| Stored { version: VERSION, kind: Some(kind), since: 0, volume: 0 };
    let about =
        |kind: fn(Vec<u8>) -> Kind, Subject { volume, id }| Stored { volume: volume.get(), ..stored(kind(id.to_bytes().to_vec())) };
    match record {
        FenceRecord::Phase(FencePhase::Armed, fences) => stored(Kind::Armed(*fences)),
        FenceRecord::Phase(FencePhase::UnderWay, fences) => stored(Kind::UnderWay(*fences)),
        FenceRecord::Phase(FencePhase::Fenced, fences) => stored(Kind::Fenced(*fences)),
        FenceRecord::Mount(mount) => stored(Kind::Mount(mount.to_vec())),
        FenceRecord::Quarantined(scope, since) => {
            let scope = match *scope {
                Scope::Incarnation(incarnation) => stored(Kind::Incarnation(incarnation.get())),
                Scope::File(subject) => about(Kind::File, subject),
                Scope::Entries(subject) => about(Kind::Entries, subject),
            };
            Stored { since: since.as_millis(), ..scope }
        }
    }
}

/// None if the value is unreadable, or of another kind than its key.
pub(in crate::snapshot) fn decode(slot: FenceSlot, value: &[u8]) -> Option<FenceRecord> {
    let Stored { version, kind, since, volume } = Stored::decode(value).ok()?;
    let subject = |id: Vec<u8>| Some(Subject { volume: VolumeId::new(volume), id: FileId::from_bytes(id.try_into().ok()?) });
    let quarantined = |scope| FenceRecord::Quarantined(scope, LogTime::from_millis(since));
    Some(match (slot, kind.filter(|_| version == VERSION)?) {
        (FenceSlot::Phase, Kind::Armed(fences)) => FenceRecord::Phase(FencePhase::Armed, fences),
        (FenceSlot::Phase, Kind::UnderWay(fences)) => FenceRecord::Phase(FencePhase::UnderWay, fences),
        (FenceSlot::Phase, Kind::Fenced(fences)) => FenceRecord::Phase(FencePhase::Fenced, fences),
        (FenceSlot::Mount(_), Kind::Mount(mount)) => FenceRecord::Mount(mount.into()),
        (FenceSlot::Quarantined(_), Kind::Incarnation(number)) => quarantined(Scope::Incarnation(Incarnation::new(number))),
        (FenceSlot::Quarantined(_), Kind::File(id)) => quarantined(Scope::File(subject(id)?)),
        (FenceSlot::Quarantined(_), Kind::Entries(id)) => quarantined(Scope::Entries(subject(id)?)),
        _ => return None,
    })
}
