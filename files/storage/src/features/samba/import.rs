//! Copies Samba's streams, extended attributes, Finder info and resource forks to where the nodes look for them. Samba's stay.

use std::ffi::OsString;
use std::io::{Read, Seek as _, SeekFrom};
use std::os::unix::ffi::OsStrExt as _;

use super::apple::{self, ForkFile};
use super::walk::Visited;
use super::{CONVERTED_XATTR, ClientAttribute, Formats, STREAM_XATTR};
use crate::base::error::{Error, Result};
use crate::base::name::Name;
use crate::base::{spelling, sys};
use crate::handle::Handle;
use crate::mount::{self, xattr};

/// A stream has this name until it is whole, so that a run which is interrupted leaves no half stream.
const UNFINISHED: &str = "tenure-converting";

impl Visited<'_> {
    /// Converts this file. `add` stores extended attributes. Returns false if there was nothing to do.
    ///
    /// A stream that a client has made in the meantime stays as it is.
    pub fn convert(&self, formats: Formats, add: fn(&Handle, Vec<ClientAttribute>) -> Result<()>) -> Result<bool> {
        // The file of a fork keeps its name, by which a later run finds it.
        if let Some((folder, name)) =
            self.entry().filter(|(_, name)| formats.fork_file && name.on_host().as_bytes().starts_with(b"._"))
            && matches!(ForkFile::at(folder, name.on_host())?, ForkFile::AppleDouble { .. })
        {
            return Ok(false);
        }
        let names = self.attribute_names()?;
        let has_data = |name: OsString| {
            let name = name.as_bytes();
            name.starts_with(STREAM_XATTR.0.as_bytes())
                || name == apple::NETATALK_XATTR.as_bytes()
                || self.volume.client_attribute(name).is_some()
        };
        let converts = !names.has(CONVERTED_XATTR) && names.iter().any(has_data);
        if converts {
            self.convert_attributes(&names, add)?;
        }
        let has_fork = formats.fork_file && self.convert_fork()?;
        let is_renamed = formats.native_names && self.rename(spelling::for_clients)?;
        Ok(converts || has_fork || is_renamed)
    }

    fn convert_attributes(&self, names: &xattr::Names, add: fn(&Handle, Vec<ClientAttribute>) -> Result<()>) -> Result<()> {
        let (handle, mut attributes) = (self.open()?, Vec::new());
        for name in names.iter() {
            let value = || Ok::<_, Error>(xattr::get(&handle.file, &name)?.unwrap_or_default());
            if let Some(own) = self.volume.client_attribute(name.as_bytes()) {
                attributes.push((own.to_vec(), value()?));
            } else if name == apple::NETATALK_XATTR {
                apple::info_stream(&value()?).map_or(Ok(()), |info| self.add_stream(apple::INFO_STREAM, &info[..]))?;
            } else if name.as_bytes().starts_with(STREAM_XATTR.0.as_bytes()) {
                let stream = name.to_str().and_then(|name| name.strip_prefix(STREAM_XATTR.0)).ok_or(Error::InvalidName)?;
                let mut data = value()?;
                // The last byte is no data. Since Samba 4.25 it counts further pieces.
                for piece in 1..=data.pop().unwrap_or_default() {
                    data.extend(
                        xattr::get(&handle.file, &format!("user.DosStreamExt.{piece}.{stream}"))?.ok_or(Error::Unsupported)?,
                    );
                }
                self.add_stream(stream.strip_suffix(STREAM_XATTR.1).unwrap_or(stream), &data[..])?;
            }
        }
        if !attributes.is_empty() {
            add(&handle, attributes)?;
        }
        xattr::set(&handle.file, CONVERTED_XATTR, &[])
    }

    fn convert_fork(&self) -> Result<bool> {
        let Some((folder, name)) = self.entry() else { return Ok(false) };
        let mut fork_name = OsString::from("._");
        fork_name.push(name.on_host());
        let ForkFile::AppleDouble { mut file, fork, is_converted: false } = ForkFile::at(folder, &fork_name)? else {
            return Ok(false);
        };
        if fork.is_empty() {
            return Ok(false);
        }
        file.seek(SeekFrom::Start(fork.start))?;
        self.add_stream(apple::FORK_STREAM, (&file).take(fork.end - fork.start))?;
        xattr::set(&file, CONVERTED_XATTR, &[]).map(|()| true)
    }

    fn add_stream(&self, name: &str, data: impl Read) -> Result<()> {
        let mapped = if Name::stream(name).is_ok() { name.to_owned() } else { spelling::for_clients(name) };
        self.write_stream(&Name::stream(&mapped)?, data, false)
    }

    /// Writes past the handle, so that the file keeps its time of last write.
    pub(super) fn write_stream(&self, name: &Name, mut data: impl Read, replaces: bool) -> Result<()> {
        let unfinished = Name::stream(UNFINISHED)?;
        let stream = match self.open()?.create_stream(&unfinished) {
            Err(Error::Exists) => self.open()?.open_stream(&unfinished),
            created => created,
        }?;
        let mut file = stream.data()?.try_clone()?;
        sys::set_len(&file, 0)?;
        sys::copy(&mut data, &mut file)?;
        if replaces {
            // A power cut must not leave an empty stream in place of the old one.
            sys::sync_data(&file)?;
        }
        mount::close(file)?;
        match stream.rename_stream(name, replaces) {
            Err(Error::Exists) => stream.unlink(),
            renamed => renamed,
        }
    }
}
