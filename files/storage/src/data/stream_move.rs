//! The storage's part of a rename from or to the unnamed stream (MS-FSA 2.1.5.15.12.1).
//!
//! The unnamed stream is the file itself, so its data has to be copied. The copy of a named stream is a draft, which no client sees
//! until it is complete.

use lease::FileKey;

use crate::base::error::{Error, Result};
use crate::base::name::Name;
use crate::base::sys::{Mode, OFlags, openat, renameat};
use crate::handle::Handle;
use crate::mount::hidden_folder;
use crate::mount::open_entry::OpenEntry;
use crate::volume::locks::Guarded;
use crate::volume::streams::{draft_name, find_stream};

impl Handle {
    /// Opens a stream of this handle's file; without a name, the unnamed one. The new handle keeps the times that this one keeps.
    pub fn open_sibling(&self, name: Option<&Name>) -> Result<Handle> {
        if !self.path().is_root() {
            // Another client may have renamed the file.
            self.locate()?;
        }
        let mut file = self.volume.open_known(&self.path().base(), &FileKey { stream: None, ..self.key() })?;
        file.forget_above();
        file.keep_times_like(self);
        match name {
            Some(name) => file.open_stream(name),
            None => Ok(file),
        }
    }

    /// Makes an empty stream that gets this name from [`publish_draft`](Handle::publish_draft).
    pub fn draft_stream(&self, name: &Name) -> Result<Handle> {
        let file = self.open_sibling(None)?;
        hidden_folder::directory(self.volume.streams(), &self.id.to_string())?;
        self.volume.remove_draft(self.id)?;
        let flags = OFlags::RDWR | OFlags::CREATE | OFlags::EXCL | OFlags::NOFOLLOW | OFlags::CLOEXEC;
        let fd = openat(self.volume.streams(), draft_name(self.id), flags, Mode::from_raw_mode(0o666))?;
        crate::mount::former_user::hand_over(&fd, self.volume.streams())?;
        file.with_stream(OpenEntry::new(fd, true)?, name.clone())
    }

    /// Gives the draft its name. With `replace`, the stream that has the name is deleted.
    pub fn publish_draft(&self, replace: bool) -> Result<()> {
        let name = self.stream_name().ok_or(Error::InvalidParameter)?;
        let directory = self.volume.stream_directory(self.id)?.ok_or(Error::NotFound)?;
        let lock = self.volume.exclusive(&directory, self.id, Guarded::Streams)?;
        let occupant = find_stream(self.volume.mount(), &directory, &name)?;
        let place = |name: &Name| renameat(self.volume.streams(), draft_name(self.id), &directory, name.on_host());
        let Some((other, _)) = occupant else {
            self.volume.check_room_for_stream(&directory, &name)?;
            lock.confirm()?;
            return Ok(place(&name)?);
        };
        if !replace {
            return Err(Error::Exists);
        }
        lock.confirm()?;
        // One call replaces the stream. It keeps the case of its name.
        self.volume.remove_stream(&directory, &other, || place(&other))?;
        self.stream.iter().for_each(|stream| *stream.name.lock() = other.clone());
        Ok(())
    }

    /// Removes the file's draft, if it has one.
    pub fn discard_draft(&self) -> Result<()> {
        self.volume.remove_draft(self.id)
    }

    /// Refuses changes of data through this handle, or allows them again. Waits for the changes that are under way.
    pub fn set_moving(&self, moving: bool) {
        *self.is_moving.write() = moving;
    }
}
