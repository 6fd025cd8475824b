//! The arguments of the operations that several topics send.

use crate::numbers::{Op, attr, kind};
use crate::xdr::{Reader, Xdr, xdr};

pub(crate) type Handle = Vec<u8>;

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) struct StateId {
    pub(crate) seqid: u32,
    pub(crate) other: [u8; 12],
}

/// The special stateids (RFC 8881, 8.2.3).
pub(crate) const ANONYMOUS: StateId = StateId { seqid: 0, other: [0; 12] };
pub(crate) const CURRENT: StateId = StateId { seqid: 1, other: [0; 12] };

impl Xdr {
    pub(crate) fn state(self, state: StateId) -> Xdr {
        self.u32(state.seqid).fixed(&state.other)
    }
}

impl Reader {
    pub(crate) fn state(&mut self) -> StateId {
        StateId { seqid: self.u32(), other: self.fixed() }
    }

    /// Reads a change_info4. True if it shows a change.
    pub(crate) fn has_changed(&mut self) -> bool {
        let (_is_atomic, before, after) = (self.bool(), self.u64(), self.u64());
        before != after
    }
}

/// An operation, which its arguments follow.
pub(crate) fn op(op: Op) -> Xdr {
    xdr().u32(op as u32)
}

pub(crate) fn put(file: &Handle) -> Xdr {
    op(Op::PutFh).opaque(file)
}

pub(crate) fn lookup(name: &str) -> Xdr {
    op(Op::Lookup).opaque(name)
}

/// An fattr4 with one attribute.
pub(crate) fn fattr(attribute: u32, value: Xdr) -> Xdr {
    xdr().bitmap(&[attribute]).opaque(value.0)
}

pub(crate) fn no_attributes() -> Xdr {
    xdr().bitmap(&[]).opaque([])
}

pub(crate) fn mode(bits: u32) -> Xdr {
    fattr(attr::MODE, xdr().u32(bits))
}

pub(crate) fn size(bytes: u64) -> Xdr {
    fattr(attr::SIZE, xdr().u64(bytes))
}

pub(crate) fn set(state: StateId, attributes: &Xdr) -> Xdr {
    op(Op::SetAttr).state(state).then(attributes)
}

pub(crate) fn mkdir(name: &str) -> Xdr {
    op(Op::Create).u32(kind::FOLDER).opaque(name).then(&no_attributes())
}

pub(crate) fn symlink(name: &str, target: &str) -> Xdr {
    op(Op::Create).u32(kind::SYMLINK).opaque(target).opaque(name).then(&no_attributes())
}

pub(crate) fn remove(name: &str) -> Xdr {
    op(Op::Remove).opaque(name)
}

pub(crate) fn rename(old: &str, new: &str) -> Xdr {
    op(Op::Rename).opaque(old).opaque(new)
}

pub(crate) fn link(name: &str) -> Xdr {
    op(Op::Link).opaque(name)
}

pub(crate) fn read(state: StateId, offset: u64, count: u32) -> Xdr {
    op(Op::Read).state(state).u64(offset).u32(count)
}

pub(crate) fn write(state: StateId, offset: u64, stable: u32, data: impl AsRef<[u8]>) -> Xdr {
    op(Op::Write).state(state).u64(offset).u32(stable).opaque(data)
}

pub(crate) fn commit() -> Xdr {
    op(Op::Commit).u64(0).u32(0)
}

pub(crate) fn close(state: StateId) -> Xdr {
    op(Op::Close).u32(0).state(state)
}

pub(crate) fn read_dir(cookie: u64, verifier: u64, bytes_max: u32, attributes: &[u32]) -> Xdr {
    op(Op::ReadDir).u64(cookie).u64(verifier).u32(bytes_max).u32(bytes_max).bitmap(attributes)
}

/// The arguments of OPEN.
#[derive(Debug, Clone)]
pub(crate) struct Open {
    pub(crate) access: u32,
    pub(crate) deny: u32,
    pub(crate) owner: &'static str,
    /// An openflag4.
    pub(crate) how: Xdr,
    /// An open_claim4.
    pub(crate) claim: Xdr,
}

/// Opens an entry of the current folder, with CLAIM_NULL.
pub(crate) fn open(name: &str, access: u32) -> Open {
    Open { access, deny: 0, owner: "owner", how: xdr().u32(0), claim: xdr().u32(0).opaque(name) }
}

impl Open {
    pub(crate) fn denying(self, deny: u32) -> Open {
        Open { deny, ..self }
    }

    pub(crate) fn unchecked(self, attributes: &Xdr) -> Open {
        Open { how: xdr().u32(1).u32(0).then(attributes), ..self }
    }

    pub(crate) fn guarded(self) -> Open {
        Open { how: xdr().u32(1).u32(1).then(&no_attributes()), ..self }
    }

    /// EXCLUSIVE4_1.
    pub(crate) fn exclusive(self, verifier: u64) -> Open {
        Open { how: xdr().u32(1).u32(3).u64(verifier).then(&no_attributes()), ..self }
    }

    pub(crate) fn pack(&self) -> Xdr {
        op(Op::Open).words(&[0, self.access, self.deny]).u64(0).opaque(self.owner).then(&self.how).then(&self.claim)
    }
}

/// A lock's nfs_lock_type4, offset and length.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) struct Range {
    pub(crate) kind: u32,
    pub(crate) offset: u64,
    pub(crate) length: u64,
}

pub(crate) fn shared(offset: u64, length: u64) -> Range {
    Range { kind: 1, offset, length }
}

pub(crate) fn exclusive(offset: u64, length: u64) -> Range {
    Range { kind: 2, offset, length }
}

impl Range {
    /// The first LOCK of an owner.
    pub(crate) fn lock(self, open: StateId, owner: &str) -> Xdr {
        self.start_of_lock().bool(true).u32(0).state(open).u32(0).u64(0).opaque(owner)
    }

    /// A further LOCK of the owner that has this stateid.
    pub(crate) fn lock_too(self, locks: StateId) -> Xdr {
        self.start_of_lock().bool(false).state(locks).u32(0)
    }

    fn start_of_lock(self) -> Xdr {
        op(Op::Lock).u32(self.kind).bool(false).u64(self.offset).u64(self.length)
    }

    pub(crate) fn test(self, owner: &str) -> Xdr {
        op(Op::LockT).u32(self.kind).u64(self.offset).u64(self.length).u64(0).opaque(owner)
    }

    pub(crate) fn unlock(self, locks: StateId) -> Xdr {
        op(Op::LockU).u32(self.kind).u32(0).state(locks).u64(self.offset).u64(self.length)
    }
}
