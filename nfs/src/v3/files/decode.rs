//! The arguments of the procedures of NFS 3.

use bytes::Bytes;
use files::Kind;
use files::posix::{PosixAcls, SpecialKind};

use crate::handle::FileHandle;
use crate::session::DATA_BYTES_MAX;
use crate::status::{Result, Status};
use crate::v3::attributes::{Settings, decode_handle, optional};
use crate::v3::{Undecodable, acl};
use crate::xdr::Reader;

const LAST_PROCEDURE: u32 = 21;

#[derive(Debug)]
pub(crate) struct Request {
    /// The first argument of each procedure.
    pub(super) file: FileHandle,
    pub(super) action: Action,
}

#[derive(Debug)]
pub(super) enum Action {
    GetAttributes,
    /// With a `guard`, the file has to have this ctime.
    SetAttributes {
        settings: Settings,
        guard: Option<[u32; 2]>,
    },
    Lookup(Bytes),
    Access(u32),
    ReadLink,
    Read {
        offset: u64,
        count: u32,
    },
    Write {
        offset: u64,
        is_stable: bool,
        data: Bytes,
    },
    Create {
        name: Bytes,
        how: Creation,
    },
    /// MKDIR, SYMLINK and MKNOD. A folder has no `kind`.
    Make {
        name: Bytes,
        kind: Option<SpecialKind>,
        target: Bytes,
        settings: Settings,
    },
    /// MKNOD of a type that has another procedure.
    MakeBadType,
    /// REMOVE and RMDIR.
    Remove {
        name: Bytes,
        kind: Kind,
    },
    Rename {
        old: Bytes,
        to: FileHandle,
        new: Bytes,
    },
    Link {
        to: FileHandle,
        new: Bytes,
    },
    /// READDIR and READDIRPLUS.
    List {
        cookie: u64,
        bytes_max: u32,
        is_plus: bool,
    },
    /// FSSTAT.
    Space,
    /// FSINFO.
    Limits,
    /// PATHCONF.
    PathLimits,
    Commit,
    /// GETACL of NFSACL, with the bits of the wanted parts.
    GetAcls(u32),
    SetAcls(PosixAcls),
}

/// A createhow3.
#[derive(Debug, Clone, Copy)]
pub(super) enum Creation {
    Unchecked(Settings),
    Guarded(Settings),
    /// With the client's verifier.
    Exclusive(u64),
}

/// A name or a link's text of any length. The procedure has an error for one that is too long.
fn text(from: &mut Reader) -> Result<Bytes> {
    from.bytes(usize::MAX)
}

impl Request {
    pub(in crate::v3) fn decode(procedure: u32, from: &mut Reader) -> std::result::Result<Request, Undecodable> {
        if procedure > LAST_PROCEDURE {
            return Err(Undecodable::Procedure);
        }
        Ok(Request { file: decode_handle(from)?, action: Action::decode(procedure, from)? })
    }

    /// A procedure of the program NFSACL.
    pub(in crate::v3) fn decode_acl(procedure: u32, from: &mut Reader) -> std::result::Result<Request, Undecodable> {
        match procedure {
            1 => Ok(Request { file: decode_handle(from)?, action: Action::GetAcls(from.u32()?) }),
            2 => Ok(Request { file: decode_handle(from)?, action: Action::SetAcls(acl::decode(from)?) }),
            _ => Err(Undecodable::Procedure),
        }
    }
}

impl Action {
    fn decode(procedure: u32, from: &mut Reader) -> Result<Action> {
        Ok(match procedure {
            1 => Action::GetAttributes,
            2 => Action::SetAttributes {
                settings: Settings::decode(from)?,
                guard: optional(from, |from| Ok([from.u32()?, from.u32()?]))?,
            },
            3 => Action::Lookup(text(from)?),
            4 => Action::Access(from.u32()?),
            5 => Action::ReadLink,
            6 => Action::Read { offset: from.u64()?, count: from.u32()? },
            7 => Action::decode_write(from)?,
            8 => Action::Create { name: text(from)?, how: Creation::decode(from)? },
            9 => Action::Make { name: text(from)?, kind: None, settings: Settings::decode(from)?, target: Bytes::new() },
            10 => {
                let kind = Some(SpecialKind::Symlink);
                Action::Make { name: text(from)?, kind, settings: Settings::decode(from)?, target: text(from)? }
            }
            11 => Action::decode_node(from)?,
            12 => Action::Remove { name: text(from)?, kind: Kind::File },
            13 => Action::Remove { name: text(from)?, kind: Kind::Directory },
            14 => Action::Rename { old: text(from)?, to: decode_handle(from)?, new: text(from)? },
            15 => Action::Link { to: decode_handle(from)?, new: text(from)? },
            16 | 17 => Action::decode_list(from, procedure == 17)?,
            18 => Action::Space,
            19 => Action::Limits,
            20 => Action::PathLimits,
            // The node syncs the whole file, so it needs no range.
            _ => from.fixed::<12>().map(|_| Action::Commit)?,
        })
    }

    fn decode_write(from: &mut Reader) -> Result<Action> {
        let offset = from.u64()?;
        let count = from.u32()?;
        let stable = from.u32()?;
        let data = from.bytes(DATA_BYTES_MAX as usize)?;
        Status::BADXDR.when(stable > 2 || count as usize != data.len())?;
        Ok(Action::Write { offset, is_stable: stable != 0, data })
    }

    fn decode_node(from: &mut Reader) -> Result<Action> {
        let name = text(from)?;
        let file_type = from.u32()?;
        if ![3, 4, 6, 7].contains(&file_type) {
            return Ok(Action::MakeBadType);
        }
        let settings = Settings::decode(from)?;
        let kind = match file_type {
            3 => SpecialKind::Block(from.u32()?, from.u32()?),
            4 => SpecialKind::Character(from.u32()?, from.u32()?),
            6 => SpecialKind::Socket,
            _ => SpecialKind::Pipe,
        };
        Ok(Action::Make { name, kind: Some(kind), target: Bytes::new(), settings })
    }

    fn decode_list(from: &mut Reader, is_plus: bool) -> Result<Action> {
        let cookie = from.u64()?;
        // A cookie never expires, so it needs no verifier.
        from.u64()?;
        if is_plus {
            // The limit for the names alone is only advice.
            from.u32()?;
        }
        Ok(Action::List { cookie, bytes_max: from.u32()?, is_plus })
    }

    /// The action in the audit log.
    pub(super) fn name(&self) -> &'static str {
        match self {
            Action::Create { .. } | Action::Make { .. } | Action::MakeBadType => "create",
            Action::Link { .. } => "link",
            Action::Remove { .. } => "delete",
            Action::Rename { .. } => "rename",
            Action::Write { .. } | Action::Commit => "write",
            Action::SetAttributes { .. } | Action::SetAcls(_) => "set",
            Action::Read { .. } | Action::ReadLink => "read",
            Action::Lookup(_) => "lookup",
            Action::List { .. } => "list",
            Action::GetAttributes
            | Action::GetAcls(_)
            | Action::Access(_)
            | Action::Space
            | Action::Limits
            | Action::PathLimits => "query",
        }
    }

    /// The entry of the first argument that the request is about.
    pub(super) fn entry(&self) -> Option<&[u8]> {
        let (Action::Lookup(name)
        | Action::Create { name, .. }
        | Action::Make { name, .. }
        | Action::Remove { name, .. }
        | Action::Rename { old: name, .. }) = self
        else {
            return None;
        };
        Some(name)
    }

    /// True if a second try could undo what a client has done after the first.
    pub(super) fn changes(&self) -> bool {
        matches!(
            self,
            Action::SetAttributes { .. }
                | Action::SetAcls(_)
                | Action::Write { .. }
                | Action::Create { .. }
                | Action::Make { .. }
                | Action::Remove { .. }
                | Action::Rename { .. }
                | Action::Link { .. }
        )
    }

    /// The number of optional attributes in the reply to a failure. The node sends none of them.
    pub(super) fn absent_attributes(&self) -> usize {
        match self {
            Action::GetAttributes => 0,
            Action::Lookup(_)
            | Action::Access(_)
            | Action::ReadLink
            | Action::Read { .. }
            | Action::List { .. }
            | Action::Space
            | Action::Limits
            | Action::GetAcls(_)
            | Action::SetAcls(_)
            | Action::PathLimits => 1,
            Action::SetAttributes { .. }
            | Action::Write { .. }
            | Action::Create { .. }
            | Action::Make { .. }
            | Action::MakeBadType
            | Action::Remove { .. }
            | Action::Commit => 2,
            Action::Link { .. } => 3,
            Action::Rename { .. } => 4,
        }
    }
}

impl Creation {
    fn decode(from: &mut Reader) -> Result<Creation> {
        match from.u32()? {
            0 => Settings::decode(from).map(Creation::Unchecked),
            1 => Settings::decode(from).map(Creation::Guarded),
            2 => from.u64().map(Creation::Exclusive),
            _ => Err(Status::BADXDR),
        }
    }
}
