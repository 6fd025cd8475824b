//! The arguments of the operations that NFS 4.2 adds (RFC 7862, 15; RFC 8276, 8.4).

use bytes::Bytes;

use super::{ANY, OnFile};
use crate::op::Op;
use crate::state::StateId;
use crate::status::{Result, Status};
use crate::xdr::Reader;

#[derive(Debug)]
pub(crate) enum OnRange {
    Seek {
        state: StateId,
        offset: u64,
        for_hole: bool,
    },
    /// With `frees` it is DEALLOCATE.
    Allocate {
        state: StateId,
        offset: u64,
        length: u64,
        frees: bool,
    },
    /// Each pair has the source first.
    Copy {
        states: (StateId, StateId),
        offsets: (u64, u64),
        length: u64,
    },
}

#[derive(Debug)]
pub(crate) enum OnXattr {
    Get(Bytes),
    List {
        cookie: u64,
        bytes_max: u32,
    },
    /// Without a value it is REMOVEXATTR.
    Set {
        name: Bytes,
        value: Option<Bytes>,
        must_exist: Option<bool>,
    },
}

#[expect(clippy::wildcard_enum_match_arm, reason = "the other operations are of another kind")]
pub(super) fn decode(op: Op, from: &mut Reader) -> Result<Option<OnFile>> {
    Ok(Some(match op {
        Op::Allocate | Op::Deallocate => OnFile::Range(OnRange::Allocate {
            state: StateId::decode(from)?,
            offset: from.u64()?,
            length: from.u64()?,
            frees: op == Op::Deallocate,
        }),
        Op::Copy => {
            let (states, offsets) = ((StateId::decode(from)?, StateId::decode(from)?), (from.u64()?, from.u64()?));
            let (length, _consecutive, _synchronous, servers) = (from.u64()?, from.flag()?, from.flag()?, from.u32()?);
            // The source is on another server.
            Status::NOTSUPP.when(servers != 0)?;
            OnFile::Range(OnRange::Copy { states, offsets, length })
        }
        Op::Seek => {
            let (state, offset, content) = (StateId::decode(from)?, from.u64()?, from.u32()?);
            Status::UNION_NOTSUPP.when(content > 1)?;
            OnFile::Range(OnRange::Seek { state, offset, for_hole: content == 1 })
        }
        Op::GetXattr => OnFile::Xattr(OnXattr::Get(from.bytes(ANY)?)),
        Op::SetXattr => {
            let must_exist = *[None, Some(false), Some(true)].get(from.u32()? as usize).ok_or(Status::INVAL)?;
            OnFile::Xattr(OnXattr::Set { name: from.bytes(ANY)?, value: Some(from.bytes(ANY)?), must_exist })
        }
        Op::ListXattrs => OnFile::Xattr(OnXattr::List { cookie: from.u64()?, bytes_max: from.u32()? }),
        Op::RemoveXattr => OnFile::Xattr(OnXattr::Set { name: from.bytes(ANY)?, value: None, must_exist: Some(true) }),
        _ => return Ok(None),
    }))
}
