//! Writes a file's access list, attributes and streams to where smbd looks for them.

use std::collections::BTreeMap;
use std::ffi::OsString;
use std::fs::File;
use std::os::unix::ffi::{OsStrExt as _, OsStringExt as _};

use super::apple::{self, ForkFile};
use super::walk::{Visited, keeping_time};
use super::{CONVERTED_XATTR, ClientAttribute, Formats, STREAM_XATTR};
use crate::base::error::{Error, Result};
use crate::base::formats::record::RECORD_XATTR;
use crate::base::formats::{dosattrib, ntacl};
use crate::base::name::Name;
use crate::base::sys::{self, AtFlags, Gid, Mode, OFlags, Uid, fchmod, fchown, openat, renameat, unlinkat};
use crate::base::{identity, spelling};
use crate::handle::Handle;
use crate::mount::{self, hidden_folder, xattr};
use crate::volume::cache::item::Bundled;

/// The most bytes that an attribute has on Linux.
const STREAM_BYTES_MAX: u64 = 64 << 10;

/// The metadata of a file that the file service has to decode.
#[derive(Debug, Default)]
pub struct ForSamba {
    /// The security descriptor. An empty one leaves Samba's alone.
    pub descriptor: Vec<u8>,
    /// The extended attributes.
    pub attributes: Vec<ClientAttribute>,
}

impl Visited<'_> {
    /// Exports this file, which is open as `handle`. With `clean` it then removes the attributes of the nodes, which smbd would show to clients.
    pub fn export(&self, handle: &Handle, formats: Formats, metadata: ForSamba, clean: bool) -> Result<()> {
        let (file, before) = (&handle.file, xattr::Names::of(&handle.file)?);
        if !metadata.descriptor.is_empty() {
            let rights = self.volume.is_unix().then(|| self.volume.unix_rights(file, handle.id, false)).transpose()?;
            let name = self.volume.acl_attribute().or_else(|| self.volume.acl_attribute_among(&before)).unwrap_or(ntacl::XATTRS[0]);
            xattr::set(file, name, &ntacl::encode(&metadata.descriptor, rights.as_ref()))?;
        }
        let has_bundle = self.volume.bundle(file, handle.id, Bundled::RecordAndMaker)?.is_some();
        if has_bundle || before.has(RECORD_XATTR) || !self.volume.is_unix() {
            let stat = handle.stat()?;
            xattr::set(file, dosattrib::XATTR, &dosattrib::encode(stat.attributes, stat.created))?;
        }
        let named = |(name, value): ClientAttribute| (OsString::from_vec([b"user.", &name[..]].concat()), value);
        let mut wanted: BTreeMap<OsString, Vec<u8>> = metadata.attributes.into_iter().map(named).collect();
        // A client could name an extended attribute as one of Samba's.
        wanted.retain(|name, _| self.volume.client_attribute(name.as_bytes()).is_some());
        let mut fork = None;
        for name in handle.streams()?.into_iter().filter_map(|stream| stream.name) {
            let stream = self.open()?.open_stream(&name)?;
            if formats.fork_file && name.same(apple::FORK_STREAM) {
                fork = Some(stream);
            } else {
                wanted.extend(stream_attribute(&stream, &name, formats)?);
            }
        }
        for (name, value) in &wanted {
            // ext4 says NOSPC when the one block for a file's attributes is full.
            xattr::set(file, name, value)
                .map_err(|error| if error == Error::DiskFull { Error::AttributesTooLarge } else { error })?;
        }
        let is_converted = |name: &OsString| {
            name.as_bytes().starts_with(STREAM_XATTR.0.as_bytes())
                || name == apple::NETATALK_XATTR
                || self.volume.client_attribute(name.as_bytes()).is_some()
        };
        // A client has deleted these since the move.
        for name in before.iter().filter(|name| before.has(CONVERTED_XATTR) && is_converted(name) && !wanted.contains_key(name)) {
            xattr::remove(file, &name)?;
        }
        if formats.fork_file {
            self.export_fork(handle, fork.as_ref(), formats, clean)?;
        }
        if clean {
            self.volume.remove_acl_mark(file)?;
            let own = xattr::Names::of(file)?;
            own.iter()
                .filter(|name| name.as_bytes().starts_with(b"user.tenure."))
                .try_for_each(|name| xattr::remove(file, &name))?;
        }
        if formats.native_names { self.rename(spelling::for_host).map(drop) } else { Ok(()) }
    }

    /// Writes the file `._NAME`, or deletes a converted one whose stream a client has deleted.
    fn export_fork(&self, base: &Handle, fork: Option<&Handle>, formats: Formats, clean: bool) -> Result<()> {
        let Some((folder, name)) = self.entry() else { return Ok(()) };
        let name = format!("._{}", if formats.native_names { spelling::for_host(name.as_str()) } else { name.to_string() });
        let present = ForkFile::at(folder, name.as_ref())?;
        let Some(fork) = fork else {
            let is_stale = matches!(present, ForkFile::AppleDouble { is_converted: true, .. });
            return if is_stale { keeping_time(folder, || Ok(unlinkat(folder, &name, AtFlags::empty())?)) } else { Ok(()) };
        };
        if matches!(present, ForkFile::Ordinary) {
            return Err(Error::Exists);
        }
        let (facts, temporary) = (identity::facts(&base.file)?, hidden_folder::unused_name());
        keeping_time(folder, || {
            let flags = OFlags::WRONLY | OFlags::CREATE | OFlags::EXCL | OFlags::CLOEXEC;
            let mut file = File::from(openat(folder, &temporary, flags, Mode::RUSR | Mode::WUSR)?);
            let write = || -> Result<()> {
                sys::write_all(
                    &file,
                    &apple::fork_header(u32::try_from(fork.stat()?.size).map_err(|_| Error::AttributesTooLarge)?),
                )?;
                sys::copy(&mut fork.data()?, &mut file)?;
                fchown(&file, Some(Uid::from_raw(facts.stx_uid)), Some(Gid::from_raw(facts.stx_gid)))?;
                fchmod(&file, Mode::from_raw_mode(u32::from(facts.stx_mode) & 0o777))?;
                if !clean {
                    xattr::set(&file, CONVERTED_XATTR, &[])?;
                }
                if matches!(present, ForkFile::AppleDouble { .. }) {
                    // The rename replaces a file. Without a sync, a power cut could leave it empty.
                    sys::sync_all(&file)?;
                }
                mount::close(file)?;
                Ok(renameat(folder, &temporary, folder, &name)?)
            };
            write().or_else(|error| unlinkat(folder, &temporary, AtFlags::empty()).map_err(Error::from).and(Err(error)))
        })
    }
}

/// The attribute in which Samba keeps a stream. None for Finder info that is cut short.
fn stream_attribute(stream: &Handle, name: &Name, formats: Formats) -> Result<Option<(OsString, Vec<u8>)>> {
    let mut data = Vec::new();
    if sys::read_up_to(stream.data()?, STREAM_BYTES_MAX, &mut data)? as u64 == STREAM_BYTES_MAX {
        return Err(Error::AttributesTooLarge);
    }
    if formats.netatalk && name.same(apple::INFO_STREAM) {
        return Ok(apple::netatalk_attribute(&data).map(|value| (apple::NETATALK_XATTR.into(), value)));
    }
    data.push(0);
    let name = if formats.native_names { spelling::for_host(name.as_str()) } else { name.to_string() };
    Ok(Some((format!("{}{name}{}", STREAM_XATTR.0, STREAM_XATTR.1).into(), data)))
}
