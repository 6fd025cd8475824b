//! The formats of Samba's modules `fruit` and `catia`: AppleDouble and Finder info.

use std::ffi::OsStr;
use std::fs::File;
use std::ops::Range;

use rustix::io::Errno;

use super::CONVERTED_XATTR;
use crate::base::error::Result;
use crate::base::identity;
use crate::base::sys::{self, FileType, Mode, OFlags, openat};
use crate::mount::xattr;
use crate::names::directory::Directory;

pub(super) const FORK_STREAM: &str = "AFP_Resource";
pub(super) const INFO_STREAM: &str = "AFP_AfpInfo";
pub(super) const NETATALK_XATTR: &str = "user.org.netatalk.Metadata";
/// The ids of the entries for the resource fork and for Finder info.
pub(super) const FORK: u32 = 2;
const FINDER_INFO: u32 = 9;
const MAGIC: [u8; 8] = [0, 5, 0x16, 7, 0, 2, 0, 0];

/// Where an entry of AppleDouble is. `header` has the start of the file.
pub(crate) fn entry(header: &[u8], id: u32) -> Option<Range<u64>> {
    let (count, entries) = header.strip_prefix(&MAGIC)?.get(16..)?.split_first_chunk::<2>()?;
    entries.as_chunks::<12>().0.iter().take(u16::from_be_bytes(*count).into()).find_map(|entry| {
        let [own, offset, length] = entry.as_chunks::<4>().0 else { return None };
        let [offset, length] = [offset, length].map(|number| u64::from(u32::from_be_bytes(*number)));
        (*own == id.to_be_bytes()).then_some(offset..offset + length)
    })
}

fn header(entries: &[[u32; 3]], filler: [u8; 16], bytes: usize) -> Vec<u8> {
    let mut header = [&MAGIC[..], &filler, &u16::try_from(entries.len()).unwrap_or_default().to_be_bytes()].concat();
    header.extend(entries.as_flattened().iter().flat_map(|number| number.to_be_bytes()));
    header.resize(bytes, 0);
    header
}

/// The start of the file `._NAME` for a resource fork of this length.
pub(super) fn fork_header(length: u32) -> Vec<u8> {
    header(&[[FORK, 82, length], [FINDER_INFO, 50, 32]], *b"Netatalk        ", 82)
}

/// The stream `AFP_AfpInfo` for Netatalk's attribute. None if that has no Finder info.
pub(super) fn info_stream(attribute: &[u8]) -> Option<Vec<u8>> {
    let start = usize::try_from(entry(attribute, FINDER_INFO)?.start).ok()?;
    let info = attribute.get(start..)?.first_chunk::<32>().filter(|info| **info != [0; 32])?;
    Some([&b"AFP\0\0\0\x01\0\0\0\0\0\x80\0\0\0"[..], info, &[0; 12]].concat())
}

/// Netatalk's attribute for the stream `AFP_AfpInfo`. smbd wants all eight entries.
pub(super) fn netatalk_attribute(stream: &[u8]) -> Option<Vec<u8>> {
    let private = [[0x8044_4556, 374, 0], [0x8049_4e4f, 382, 0], [0x8053_594e, 390, 0], [0x8053_567e, 398, 0]];
    let mut bytes = header(&[[[4, 154, 0], [8, 354, 16], [FINDER_INFO, 122, 32], [14, 370, 4]], private].concat(), [0; 16], 402);
    bytes.get_mut(122..154)?.copy_from_slice(stream.get(16..48)?);
    Some(bytes)
}

/// The entry that has the name `._NAME`.
pub(super) enum ForkFile {
    Missing,
    /// A user's own entry, which no conversion may replace or delete.
    Ordinary,
    AppleDouble {
        file: File,
        fork: Range<u64>,
        is_converted: bool,
    },
}

impl ForkFile {
    pub(crate) fn at(folder: &Directory, name: &OsStr) -> Result<ForkFile> {
        let flags = OFlags::RDONLY | OFlags::NOFOLLOW | OFlags::NONBLOCK | OFlags::CLOEXEC;
        let file = match openat(folder, name, flags, Mode::empty()) {
            Err(Errno::NOENT | Errno::NAMETOOLONG) => return Ok(ForkFile::Missing),
            Err(Errno::LOOP | Errno::NXIO) => return Ok(ForkFile::Ordinary),
            opened => File::from(opened?),
        };
        let mut header = Vec::new();
        if identity::file_type(&identity::facts(&file)?) == FileType::RegularFile {
            sys::read_up_to(&file, 1024, &mut header)?;
        }
        let Some(fork) = entry(&header, FORK) else { return Ok(ForkFile::Ordinary) };
        Ok(ForkFile::AppleDouble { is_converted: xattr::Names::of(&file)?.has(CONVERTED_XATTR), file, fork })
    }
}
