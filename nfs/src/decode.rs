//! The arguments of each operation (RFC 8881, 18). Decoding has no effect and does no I/O.

mod minor_2;

use bytes::Bytes;
use files::posix::SpecialKind;

pub(crate) use self::minor_2::{OnRange, OnXattr};
use crate::attributes::Fattr;
use crate::callback::Program;
use crate::op::Op;
use crate::session::{Channel, SessionId};
use crate::state::StateId;
use crate::status::{Result, Status};
use crate::xdr::Reader;

/// NFS4_OPAQUE_LIMIT.
const OPAQUE_MAX: usize = 1024;
/// The server checks the length of a name later, so that the client gets NAMETOOLONG.
const ANY: usize = usize::MAX;

/// The start of a COMPOUND.
#[derive(Debug)]
pub(crate) struct Head {
    pub(crate) tag: Bytes,
    pub(crate) minor_version: u32,
    pub(crate) count: u32,
}

impl Head {
    pub(crate) fn decode(reader: &mut Reader) -> Result<Head> {
        Ok(Head { tag: reader.bytes(OPAQUE_MAX)?, minor_version: reader.u32()?, count: reader.u32()? })
    }
}

#[derive(Debug)]
pub(crate) enum Operation {
    Sequence(Sequence),
    /// These may also come without SEQUENCE.
    Setup(Setup),
    Place(Place),
    File(OnFile),
    FreeStateId(StateId),
    TestStateIds(Vec<StateId>),
    ReclaimComplete {
        one_file_system: bool,
    },
    BackChannelControl(Program),
    Unsupported,
}

#[derive(Debug, Clone, Copy)]
pub(crate) struct Sequence {
    pub(crate) session: SessionId,
    pub(crate) number: u32,
    pub(crate) slot: u32,
    pub(crate) cache: bool,
}

#[derive(Debug)]
pub(crate) enum Setup {
    ExchangeId { verifier: u64, owner: Bytes, flags: u32, protection: Option<StateProtection> },
    CreateSession { client: u64, number: u32, flags: u32, fore: Channel, back: Channel, program: Program },
    BindConnection { session: SessionId, direction: u32 },
    DestroySession(SessionId),
    DestroyClient(u64),
}

/// The operations of SP4_MACH_CRED, as bits: those that need the machine's credential, and those
/// for which that credential may replace a user's.
#[derive(Debug, Clone, Copy)]
pub(crate) struct StateProtection {
    pub(crate) enforced: u128,
    pub(crate) allowed: u128,
}

/// The operations that also work on the folder of all shares.
#[derive(Debug)]
pub(crate) enum Place {
    PutRoot,
    Put(Bytes),
    Get,
    Save,
    Restore,
    Lookup(Bytes),
    LookupParent,
    SecurityInfo(Bytes),
    SecurityInfoNoName { parent: bool },
    Access(u32),
    GetAttributes(u128),
    Verify { attributes: Fattr, same: bool },
    ReadDir { cookie: u64, bytes_max: u32, wanted: u128 },
}

/// The operations on a file of a share.
#[derive(Debug)]
pub(crate) enum OnFile {
    /// Without a `kind` it makes a folder.
    Create {
        kind: Option<SpecialKind>,
        target: Bytes,
        name: Bytes,
        attributes: Fattr,
    },
    Link(Bytes),
    ReadLink,
    Remove(Bytes),
    Rename(Bytes, Bytes),
    SetAttributes(StateId, Fattr),
    Open(Open),
    Downgrade {
        state: StateId,
        access: u32,
        deny: u32,
    },
    Close(StateId),
    ReturnDelegation(StateId),
    Read {
        state: StateId,
        offset: u64,
        count: u32,
    },
    Write {
        state: StateId,
        offset: u64,
        stable: u32,
        data: Bytes,
    },
    Commit {
        offset: u64,
        count: u32,
    },
    Lock {
        range: Range,
        reclaim: bool,
        /// The program waits if the lock is taken.
        waits: bool,
        state: StateId,
        new_owner: Option<Bytes>,
    },
    TestLock {
        range: Range,
        owner: Bytes,
    },
    Unlock {
        range: Range,
        state: StateId,
    },
    Range(OnRange),
    Xattr(OnXattr),
}

#[derive(Debug)]
pub(crate) struct Open {
    pub(crate) access: u32,
    pub(crate) deny: u32,
    pub(crate) owner: Bytes,
    pub(crate) create: Option<Creation>,
    /// None opens the current file.
    pub(crate) name: Option<Bytes>,
    pub(crate) claim: Claim,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Claim {
    Plain,
    /// The client has had this open at another node.
    Previous {
        with_delegation: bool,
    },
    /// The client has made the open by itself, under this delegation.
    Delegated(StateId),
}

#[derive(Debug)]
pub(crate) struct Creation {
    pub(crate) guarded: bool,
    pub(crate) verifier: Option<u64>,
    pub(crate) attributes: Fattr,
}

#[derive(Debug, Clone, Copy)]
pub(crate) struct Range {
    pub(crate) exclusive: bool,
    pub(crate) offset: u64,
    /// All ones reaches to the end of any file.
    pub(crate) length: u64,
}

impl Operation {
    #[expect(clippy::wildcard_enum_match_arm, reason = "the server supports no other operation")]
    pub(crate) fn decode(op: Op, from: &mut Reader) -> Result<Operation> {
        if let Some(setup) = Setup::decode(op, from)? {
            return Ok(Operation::Setup(setup));
        }
        if let Some(place) = Place::decode(op, from)? {
            return Ok(Operation::Place(place));
        }
        if let Some(on_file) = OnFile::decode(op, from)? {
            return Ok(Operation::File(on_file));
        }
        Ok(match op {
            Op::BackchannelCtl => Operation::BackChannelControl(Program::decode(from)?),
            Op::FreeStateId => Operation::FreeStateId(StateId::decode(from)?),
            Op::Sequence => {
                let (session, number, slot, _highest, cache) = (from.fixed()?, from.u32()?, from.u32()?, from.u32()?, from.flag()?);
                Operation::Sequence(Sequence { session, number, slot, cache })
            }
            Op::TestStateId => Operation::TestStateIds(from.list(OPAQUE_MAX, StateId::decode)?),
            Op::ReclaimComplete => Operation::ReclaimComplete { one_file_system: from.flag()? },
            Op::Illegal => return Err(Status::OP_ILLEGAL),
            _ => Operation::Unsupported,
        })
    }
}

impl Setup {
    #[expect(clippy::wildcard_enum_match_arm, reason = "the other operations are of another kind")]
    fn decode(op: Op, from: &mut Reader) -> Result<Option<Setup>> {
        Ok(Some(match op {
            Op::BindConnToSession => {
                let (session, direction, _rdma) = (from.fixed()?, from.u32()?, from.flag()?);
                Setup::BindConnection { session, direction }
            }
            Op::ExchangeId => {
                let (verifier, owner, flags) = (from.u64()?, from.bytes(OPAQUE_MAX)?, from.u32()?);
                let protection = match from.u32()? {
                    0 => None,
                    1 => Some(StateProtection { enforced: from.bitmap()?, allowed: from.bitmap()? }),
                    _ => return Err(Status::ENCR_ALG_UNSUPP),
                };
                from.list(1, |from| Ok((from.bytes(OPAQUE_MAX)?, from.bytes(OPAQUE_MAX)?, from.fixed::<12>()?)))?;
                Setup::ExchangeId { verifier, owner, flags, protection }
            }
            Op::CreateSession => {
                let (client, number, flags) = (from.u64()?, from.u32()?, from.u32()?);
                let (fore, back, program) = (Channel::decode(from)?, Channel::decode(from)?, Program::decode(from)?);
                Setup::CreateSession { client, number, flags, fore, back, program }
            }
            Op::DestroySession => Setup::DestroySession(from.fixed()?),
            Op::DestroyClientId => Setup::DestroyClient(from.u64()?),
            _ => return Ok(None),
        }))
    }
}

impl Place {
    #[expect(clippy::wildcard_enum_match_arm, reason = "the other operations are of another kind")]
    fn decode(op: Op, from: &mut Reader) -> Result<Option<Place>> {
        Ok(Some(match op {
            Op::Access => Place::Access(from.u32()?),
            Op::GetAttr => Place::GetAttributes(from.bitmap()?),
            Op::GetFh => Place::Get,
            Op::Lookup => Place::Lookup(from.bytes(ANY)?),
            Op::LookupP => Place::LookupParent,
            Op::NVerify | Op::Verify => Place::Verify { attributes: Fattr::decode(from)?, same: op == Op::Verify },
            Op::PutFh => Place::Put(from.bytes(128)?),
            Op::PutPubFh | Op::PutRootFh => Place::PutRoot,
            Op::ReadDir => {
                let (cookie, _verifier, _names_max, bytes_max) = (from.u64()?, from.u64()?, from.u32()?, from.u32()?);
                Place::ReadDir { cookie, bytes_max, wanted: from.bitmap()? }
            }
            Op::RestoreFh => Place::Restore,
            Op::SaveFh => Place::Save,
            Op::SecInfo => Place::SecurityInfo(from.bytes(ANY)?),
            Op::SecInfoNoName => Place::SecurityInfoNoName { parent: from.flag()? },
            _ => return Ok(None),
        }))
    }
}

/// The bytes of a state_owner4. The session says which client it belongs to.
fn owner(from: &mut Reader) -> Result<Bytes> {
    from.u64().and_then(|_| from.bytes(OPAQUE_MAX))
}

/// A stateid behind a sequence number, which NFSv4.1 ignores.
fn numbered_state(from: &mut Reader) -> Result<StateId> {
    from.u32().and_then(|_| StateId::decode(from))
}

/// Reads an nfs_lock_type4: whether the lock is exclusive, and whether the program waits for it.
fn lock_type(from: &mut Reader) -> Result<(bool, bool)> {
    Some(from.u32()?).filter(|kind| (1..=4).contains(kind)).map(|kind| (kind % 2 == 0, kind > 2)).ok_or(Status::INVAL)
}

impl Range {
    fn decode(exclusive: bool, from: &mut Reader) -> Result<Range> {
        Ok(Range { exclusive, offset: from.u64()?, length: from.u64()? })
    }
}

impl OnFile {
    #[expect(clippy::wildcard_enum_match_arm, reason = "the other operations are of another kind")]
    fn decode(op: Op, from: &mut Reader) -> Result<Option<OnFile>> {
        Ok(Some(match op {
            Op::Close => OnFile::Close(numbered_state(from)?),
            Op::Commit => OnFile::Commit { offset: from.u64()?, count: from.u32()? },
            Op::Create => {
                let kind = match from.u32()? {
                    2 => None,
                    3 => Some(SpecialKind::Block(from.u32()?, from.u32()?)),
                    4 => Some(SpecialKind::Character(from.u32()?, from.u32()?)),
                    5 => Some(SpecialKind::Symlink),
                    6 => Some(SpecialKind::Socket),
                    7 => Some(SpecialKind::Pipe),
                    _ => return Err(Status::BADTYPE),
                };
                let target = if kind == Some(SpecialKind::Symlink) { from.bytes(ANY)? } else { Bytes::new() };
                OnFile::Create { kind, target, name: from.bytes(ANY)?, attributes: Fattr::decode(from)? }
            }
            Op::DelegReturn => OnFile::ReturnDelegation(StateId::decode(from)?),
            Op::Link => OnFile::Link(from.bytes(ANY)?),
            Op::Lock => {
                let ((exclusive, waits), reclaim) = (lock_type(from)?, from.flag()?);
                let (range, is_new) = (Range::decode(exclusive, from)?, from.flag()?);
                let (state, _number) = (if is_new { numbered_state(from) } else { StateId::decode(from) }?, from.u32()?);
                OnFile::Lock { range, reclaim, waits, state, new_owner: is_new.then(|| owner(from)).transpose()? }
            }
            Op::LockT => OnFile::TestLock { range: Range::decode(lock_type(from)?.0, from)?, owner: owner(from)? },
            Op::LockU => {
                let (exclusive, state) = (lock_type(from)?.0, numbered_state(from)?);
                OnFile::Unlock { range: Range::decode(exclusive, from)?, state }
            }
            Op::Open => OnFile::Open(Open::decode(from)?),
            Op::OpenDowngrade => {
                let (state, _number) = (StateId::decode(from)?, from.u32()?);
                OnFile::Downgrade { state, access: from.u32()?, deny: from.u32()? }
            }
            Op::Read => OnFile::Read { state: StateId::decode(from)?, offset: from.u64()?, count: from.u32()? },
            Op::ReadLink => OnFile::ReadLink,
            Op::Remove => OnFile::Remove(from.bytes(ANY)?),
            Op::Rename => OnFile::Rename(from.bytes(ANY)?, from.bytes(ANY)?),
            Op::SetAttr => OnFile::SetAttributes(StateId::decode(from)?, Fattr::decode(from)?),
            Op::Write => {
                OnFile::Write { state: StateId::decode(from)?, offset: from.u64()?, stable: from.u32()?, data: from.bytes(ANY)? }
            }
            _ => return minor_2::decode(op, from),
        }))
    }
}

impl Open {
    fn decode(from: &mut Reader) -> Result<Open> {
        let (_number, access, deny, owner) = (from.u32()?, from.u32()?, from.u32()?, owner(from)?);
        let create = match from.flag()?.then(|| from.u32()).transpose()? {
            None => None,
            Some(how @ (0 | 1)) => Some(Creation { guarded: how == 1, verifier: None, attributes: Fattr::decode(from)? }),
            Some(2) => Some(Creation { guarded: true, verifier: Some(from.u64()?), attributes: Fattr::default() }),
            Some(3) => Some(Creation { guarded: true, verifier: Some(from.u64()?), attributes: Fattr::decode(from)? }),
            Some(_) => return Err(Status::BADXDR),
        };
        let (claim, name) = match from.u32()? {
            0 => (Claim::Plain, Some(from.bytes(ANY)?)),
            1 => (Claim::Previous { with_delegation: matches!(from.u32()?, 1 | 2) }, None),
            2 => (Claim::Delegated(StateId::decode(from)?), Some(from.bytes(ANY)?)),
            4 => (Claim::Plain, None),
            5 => (Claim::Delegated(StateId::decode(from)?), None),
            3 | 6 => return Err(Status::NOTSUPP),
            _ => return Err(Status::BADXDR),
        };
        Ok(Open { access, deny, owner, create, name, claim })
    }
}
