//! Reparse points: their three controls, and the links of the host that stand for them
//! (docs/links.md).

use std::sync::Arc;

use files::posix::SpecialKind;
use files::{FOLDER_MARK, FileError, JUNCTION_MARK, Kind, NT_TARGET, SmbPath, SpecialFile, without_private_characters};

use crate::ntstatus::status;
use crate::open::Open;
use crate::request::Context;
use crate::wire::NtStatus;
use crate::wire::reparse::{self, ReparsePoint, TAG_JUNCTION};

/// The entry that a client turns into a reparse point.
#[derive(Debug, Clone, Copy)]
pub(super) struct Place<'a> {
    pub(super) path: &'a SmbPath,
    pub(super) kind: Kind,
    pub(super) is_posix: bool,
}

/// The special file for a client's reparse buffer.
pub(super) fn to_host(buffer: &[u8], place: Place<'_>) -> Result<SpecialFile, NtStatus> {
    let invalid = if buffer.is_empty() { NtStatus::INVALID_BUFFER_SIZE } else { NtStatus::IO_REPARSE_DATA_INVALID };
    let other = |kind| Ok(SpecialFile { kind, target: Vec::new() });
    let with_slashes = |target: &str| {
        let names = target.split(|c| c == '/' || c == '\\' && !place.is_posix);
        names.map(without_private_characters).collect::<Vec<_>>().join("/")
    };
    let target = match ReparsePoint::decode(buffer).map_err(|_| invalid)?.ok_or(NtStatus::IO_REPARSE_TAG_NOT_HANDLED)? {
        // Linux 7.2.7 overwrites the start of an absolute target with a part of Windows' prefix.
        // The real target is lost, so refuse the link.
        ReparsePoint::Symlink { target, .. } if target.starts_with(r"\??") && !target.starts_with(r"\??\") => return Err(invalid),
        // A target with a leading slash is an absolute path of POSIX, but smbclient marks it as
        // relative.
        ReparsePoint::Symlink { target, is_relative } => {
            link_text(with_slashes(&target), is_relative && !target.starts_with('/'), place)
        }
        ReparsePoint::Junction(_) if place.kind == Kind::File => return Err(NtStatus::NOT_A_DIRECTORY),
        ReparsePoint::Junction(target) => {
            Some(with_slashes(&target)).filter(|text| text.starts_with(NT_TARGET)).ok_or(invalid)? + JUNCTION_MARK
        }
        ReparsePoint::NfsSymlink(target) => target,
        ReparsePoint::Pipe => return other(SpecialKind::Pipe),
        ReparsePoint::Socket => return other(SpecialKind::Socket),
        ReparsePoint::Character(major, minor) => return other(SpecialKind::Character(major, minor)),
        ReparsePoint::Block(major, minor) => return other(SpecialKind::Block(major, minor)),
    };
    if target.is_empty() || target.contains('\0') {
        Err(invalid)
    } else {
        Ok(SpecialFile { kind: SpecialKind::Symlink, target: target.into() })
    }
}

fn link_text(target: String, is_relative: bool, place: Place<'_>) -> String {
    match (target.strip_prefix('/'), is_relative) {
        // Such a target begins at the top of the share.
        (Some(rest), true) => "../".repeat(place.path.names().len().saturating_sub(1)) + if rest.is_empty() { "." } else { rest },
        // Linux 6.12 leaves out the first separator of an absolute target.
        (None, false) => format!("/{target}"),
        (Some(_), false) if target.starts_with(NT_TARGET) && place.kind == Kind::Directory && !place.is_posix => {
            target + FOLDER_MARK
        }
        (Some(_), false) | (None, true) => target,
    }
}

/// The reparse point for a special file. A junction is a symbolic link here.
pub(super) fn of_host(file: &SpecialFile, is_posix: bool) -> ReparsePoint {
    let text = String::from_utf8_lossy(&file.target);
    let target = if is_posix { text.to_string() } else { String::from_utf8_lossy(file.unmarked_target()).replace('/', "\\") };
    match file.kind {
        SpecialKind::Symlink => ReparsePoint::Symlink { target, is_relative: !text.starts_with('/') },
        SpecialKind::Pipe => ReparsePoint::Pipe,
        SpecialKind::Socket => ReparsePoint::Socket,
        SpecialKind::Character(major, minor) => ReparsePoint::Character(major, minor),
        SpecialKind::Block(major, minor) => ReparsePoint::Block(major, minor),
    }
}

async fn tag_of(context: &mut Context, open: &Open) -> Result<Option<u32>, NtStatus> {
    Ok(files::reparse_tag(&open.stat(&mut context.caller()?).await.map_err(status)?))
}

/// FSCTL_GET_REPARSE_POINT (MS-FSA 2.1.5.10.14).
pub(super) async fn get(context: &mut Context, open: &Open) -> Result<Vec<u8>, NtStatus> {
    let point = of_host(&open.special_file().ok_or(NtStatus::NOT_A_REPARSE_POINT)?, context.posix);
    if let ReparsePoint::Symlink { target, .. } = &point
        && tag_of(context, open).await? == Some(TAG_JUNCTION)
    {
        return Ok(ReparsePoint::Junction(target.clone()).encode());
    }
    Ok(point.encode())
}

/// FSCTL_SET_REPARSE_POINT (MS-FSA 2.1.5.10.37).
pub(super) async fn set(context: &mut Context, open: &Open, buffer: &[u8]) -> Result<(), NtStatus> {
    let (session, is_posix) = (Arc::clone(context.session()?), context.posix);
    let caller = &mut context.caller()?;
    open.check_reparse_change(caller).map_err(status)?;
    let stat = open.stat(caller).await.map_err(status)?;
    let file = to_host(buffer, Place { path: &open.path(), kind: stat.kind, is_posix })?;
    if open.special_file().as_ref() == Some(&file) {
        // The CREATE of the same frame has made it.
        return Ok(());
    }
    if files::reparse_tag(&stat).is_some_and(|tag| !buffer.starts_with(&tag.to_le_bytes())) {
        return Err(NtStatus::IO_REPARSE_TAG_MISMATCH);
    }
    match open.turn_into(caller, file).await {
        Err(files::Error::File(FileError::NotEmpty)) if stat.kind == Kind::File => Err(NtStatus::IO_REPARSE_DATA_INVALID),
        special => session.replace_file(open, special.map_err(status)?, caller).await,
    }
}

/// FSCTL_DELETE_REPARSE_POINT (MS-FSA 2.1.5.10.3).
pub(super) async fn delete(context: &mut Context, open: &Open, buffer: &[u8]) -> Result<(), NtStatus> {
    let (session, present) = (Arc::clone(context.session()?), tag_of(context, open).await?);
    let caller = &mut context.caller()?;
    open.check_reparse_change(caller).map_err(status)?;
    match (reparse::split(buffer), present) {
        (Ok((0 | 1, _)), _) => Err(NtStatus::IO_REPARSE_TAG_INVALID),
        (_, None) => Err(NtStatus::NOT_A_REPARSE_POINT),
        (Ok((tag, [])), Some(present)) if tag == present => {
            let plain = open.turn_into_plain(caller).await.map_err(status)?;
            session.replace_file(open, plain, caller).await
        }
        (Ok((_, [])), _) => Err(NtStatus::IO_REPARSE_TAG_MISMATCH),
        (Ok(_) | Err(_), _) => Err(NtStatus::IO_REPARSE_DATA_INVALID),
    }
}
