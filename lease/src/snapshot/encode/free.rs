//! Free use, to and from records.

use std::sync::Arc;

use super::guid;
use crate::free::FreeUse;
use crate::id::{FileKey, Incarnation, VolumeId};
use crate::snapshot::restore::file_id_of;
use crate::snapshot::wire;
use crate::state::{Promise, Returning};
use crate::time::LogTime;

pub(super) fn number(free: Option<FreeUse>) -> u32 {
    match free {
        None => 0,
        Some(FreeUse::Read) => 1,
        Some(FreeUse::Write) => 2,
    }
}

/// What a number stands for; the number itself if it stands for nothing.
pub(in crate::snapshot) fn from_number(number: u32) -> Result<Option<FreeUse>, u32> {
    match number {
        0 => Ok(None),
        1 => Ok(Some(FreeUse::Read)),
        2 => Ok(Some(FreeUse::Write)),
        unknown => Err(unknown),
    }
}

pub(super) fn returning(part: &Returning) -> wire::Returning {
    let Returning { incarnation, file: FileKey { volume, file, stream }, until, ordinal } = part;
    wire::Returning {
        version: wire::VERSION,
        incarnation: incarnation.get(),
        volume: volume.get(),
        file: Some(guid(file.to_bytes())),
        stream: stream.as_deref().map(str::to_owned),
        until: until.as_millis(),
        ordinal: *ordinal,
    }
}

pub(in crate::snapshot) fn returning_from(message: wire::Returning) -> Option<Returning> {
    let wire::Returning { version: _, incarnation, volume, file, stream, until, ordinal } = message;
    Some(Returning {
        incarnation: Incarnation::new(incarnation),
        file: FileKey { volume: VolumeId::new(volume), file: file_id_of(file?), stream: stream.map(Arc::from) },
        until: LogTime::from_millis(until),
        ordinal,
    })
}

pub(super) fn promise(Promise { until, recalled }: Promise) -> wire::Promise {
    wire::Promise { version: wire::VERSION, until: until.as_millis(), recalled }
}
