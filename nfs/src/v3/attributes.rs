//! The attributes and handles of NFS 3 on the wire (RFC 1813, 2.5 and 2.6).

use std::time::{Duration, SystemTime, UNIX_EPOCH};

use files::index_number;
use files::posix::{FileType, InodeAttributes, NewAttributes, NewTime, SpecialKind};

use crate::handle::FileHandle;
use crate::status::{Result, Status};
use crate::xdr::{Reader, Writer};

pub(super) const HANDLE_BYTES_MAX: usize = 64;

/// The handle of a file in a share. Any other bytes give a handle without a share, which each
/// procedure refuses with its own error.
pub(super) fn decode_handle(from: &mut Reader) -> Result<FileHandle> {
    Ok(FileHandle::decode(&from.bytes(HANDLE_BYTES_MAX)?).unwrap_or(FileHandle::Root))
}

/// Fails for a file that lies too deep in a `.snapshot`, because its handle has a hint for each name.
pub(super) fn encoded_handle(handle: FileHandle) -> Result<Vec<u8>> {
    let bytes = handle.encode();
    Status::NAMETOOLONG.when(bytes.len() > HANDLE_BYTES_MAX)?;
    Ok(bytes)
}

/// An nfstime3, which reaches from 1970 to 2106. Other times get the nearest value.
pub(super) fn time_of(time: SystemTime) -> [u32; 2] {
    let since = time.duration_since(UNIX_EPOCH).unwrap_or_default();
    [u32::try_from(since.as_secs()).unwrap_or(u32::MAX), since.subsec_nanos()]
}

/// Appends an fattr3.
pub(super) fn encode(out: &mut Vec<u8>, share: u64, file: &InodeAttributes) {
    let InodeAttributes { id, file_type, uid, gid, mode, stat } = *file;
    let (kind, major, minor) = match file_type {
        FileType::File => (1, 0, 0),
        FileType::Folder => (2, 0, 0),
        FileType::Special(SpecialKind::Block(major, minor)) => (3, major, minor),
        FileType::Special(SpecialKind::Character(major, minor)) => (4, major, minor),
        FileType::Special(SpecialKind::Symlink) => (5, 0, 0),
        FileType::Special(SpecialKind::Socket) => (6, 0, 0),
        FileType::Special(SpecialKind::Pipe) => (7, 0, 0),
    };
    out.u32(kind).u32(mode).u32(stat.links).u32(uid).u32(gid);
    out.u64(if file_type == FileType::Folder { 4096 } else { stat.size }).u64(stat.allocated);
    out.u32(major).u32(minor).u64(share).u64(index_number(id));
    for [seconds, nanos] in [stat.accessed, stat.written, stat.changed].map(time_of) {
        out.u32(seconds).u32(nanos);
    }
}

/// Appends a post_op_attr.
pub(super) fn encode_optional(out: &mut Vec<u8>, share: u64, file: Option<&InodeAttributes>) {
    out.flag(file.is_some());
    if let Some(file) = file {
        encode(out, share, file);
    }
}

/// An sattr3.
#[derive(Debug, Clone, Copy, Default)]
pub(super) struct Settings {
    pub(super) size: Option<u64>,
    pub(super) others: NewAttributes,
}

pub(super) fn optional<T>(from: &mut Reader, value: impl FnOnce(&mut Reader) -> Result<T>) -> Result<Option<T>> {
    if from.flag()? { value(from).map(Some) } else { Ok(None) }
}

impl Settings {
    pub(super) fn decode(from: &mut Reader) -> Result<Settings> {
        // Some clients send the bits of the file's type too.
        let mode = optional(from, Reader::u32)?.map(|mode| mode & 0o7777);
        // chown(2) takes the highest id for "no change".
        let uid = optional(from, Reader::u32)?.filter(|uid| *uid != u32::MAX);
        let gid = optional(from, Reader::u32)?.filter(|gid| *gid != u32::MAX);
        let size = optional(from, Reader::u64)?;
        let accessed = new_time(from)?;
        let written = new_time(from)?;
        Ok(Settings { size, others: NewAttributes { uid, gid, mode, accessed, written } })
    }
}

fn new_time(from: &mut Reader) -> Result<Option<NewTime>> {
    match from.u32()? {
        0 => Ok(None),
        1 => Ok(Some(NewTime::Now)),
        2 => Ok(Some(NewTime::At(UNIX_EPOCH + Duration::new(from.u32()?.into(), from.u32()?)))),
        _ => Err(Status::BADXDR),
    }
}
