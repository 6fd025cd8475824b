//! A new file or folder has its name before its owner and ACL. Until then it is *unfinished*: it
//! has the sticky bit, and its owner cannot execute it. Users hardly ever choose that mode
//! (docs/intents.md).

use std::os::fd::AsFd;

use super::directory::Directory;
use super::named::{Named, Permit};
use crate::base::error::{Error, Result, if_found};
use crate::base::formats::unix_rights::looks_unfinished;
use crate::base::identity;
use crate::base::name::Case;
use crate::base::path::SmbPath;
use crate::base::stat::Kind;
use crate::base::sys::{Statx, list_owned};
use crate::base::threads::Threads;
use crate::handle::Handle;
use crate::mount::folder::lists_nothing;
use crate::volume::Volume;
use crate::volume::metadata::host_owned::has_acl;
use crate::volume::metadata::records::Extra;

/// The state of a file that [looked unfinished](Handle::looked_unfinished).
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum CreationState {
    /// The file is finished, or has lost its name.
    Ended,
    /// A node still has the folder's lock, and may be making the file.
    UnderWay,
    /// No living node makes the file. Its node is lost, or a user has set the bit.
    NoMaker,
}

/// Lists the folder through a copy of its descriptor. A node that is not root could not open an
/// unfinished folder a second time.
fn has_no_entries(folder: impl AsFd) -> Result<bool> {
    let mut entries = list_owned(folder.as_fd().try_clone_to_owned()?)?;
    entries.rewind();
    lists_nothing(entries)
}

impl Directory {
    /// True if this folder is still unfinished, although the mount may have cached its `facts`.
    pub(super) fn is_unfinished(&self, facts: &Statx) -> Result<bool> {
        Ok(looks_unfinished(facts) && looks_unfinished(&identity::synced_facts(self)?) && has_no_entries(self)?)
    }
}

impl Handle {
    /// True if the entry was a folder or an empty file, and had the mode of an unfinished one when
    /// this handle opened it.
    pub fn looked_unfinished(&self) -> bool {
        self.looked_unfinished
    }

    /// Waits a moment for the folder's lock, which a node keeps until its new file is finished.
    pub fn await_creation(&self) -> Result<CreationState> {
        let link = Named::File(self).link();
        let folder = match self.volume.folder_of(&link) {
            Err(Error::PathNotFound) => return Ok(CreationState::Ended),
            found => found?.parent,
        };
        let lock = folder.changing()?;
        let is_unfinished = self.looks_unfinished_now()?;
        let is_contended = lock.is_contended();
        lock.finish();
        Ok(match (is_unfinished, is_contended) {
            (false, _) => CreationState::Ended,
            (true, true) => CreationState::UnderWay,
            (true, false) => CreationState::NoMaker,
        })
    }

    /// True if the entry [looked unfinished](Handle::looked_unfinished), and is no file that has
    /// its Windows ACL.
    pub fn is_unfinished_without_acl(&self) -> Result<bool> {
        Ok(self.looked_unfinished && self.windows_acl_of_file()?.is_none())
    }

    /// Removes the file, unless it has been finished or written meanwhile, or has its Windows ACL.
    /// Returns true if this call has removed the file.
    pub fn remove_unfinished(&self, permit: Permit<'_>) -> Result<bool> {
        if let Some(descriptor) = self.windows_acl_of_file()? {
            // This file lacks only its mode. It may also be a user's old file, because
            // `chmod a-x` on the host turns the mark of an ACL into the unfinished mode.
            if_found(self.volume.add_acl_mark(&self.file, &descriptor))?;
            self.volume.forget_attributes(self.id);
            return Ok(false);
        }
        let entry = Named::File(self);
        // The permit runs under the folder's lock, right before the unlink.
        let is_still_unfinished = || permit() && self.looks_unfinished_now() == Ok(true);
        match self.volume.remove_exactly(entry, &entry.link(), &is_still_unfinished) {
            Err(Error::NotFound | Error::PathNotFound | Error::NotEmpty) => Ok(false),
            Err(Error::Unavailable) if !self.looks_unfinished_now()? => Ok(false),
            removed => removed?.sync().map(|()| true),
        }
    }

    /// Returns the file's stored security descriptor, if that has an ACL. Returns None for a
    /// folder, and on a share with Unix permissions.
    fn windows_acl_of_file(&self) -> Result<Option<Vec<u8>>> {
        // `synced_facts` asks the storage's server, which also refreshes the mount's cache.
        if self.kind != Kind::File || self.volume.is_unix() || if_found(identity::synced_facts(&self.file))?.is_none() {
            return Ok(None);
        }
        match self.volume.extra(&self.file, self.id, Extra::SecurityDescriptor) {
            Err(error) if self.volume.means_deleted(error) => Ok(None),
            descriptor => Ok(Some(descriptor?).filter(|descriptor| has_acl(descriptor))),
        }
    }

    fn looks_unfinished_now(&self) -> Result<bool> {
        let Some(facts) = if_found(identity::synced_facts(&self.file))? else { return Ok(false) };
        Ok(looks_unfinished(&facts) && (self.kind == Kind::File || has_no_entries(&self.file)?))
    }
}

impl Volume {
    /// Opens the entries of a folder that look unfinished. It reads the attributes of every entry.
    pub fn unfinished_in(&self, folder: &SmbPath) -> Result<Vec<Handle>> {
        let directory = self.directory(folder.names())?.folder;
        let mut files = Vec::new();
        for name in directory.names()? {
            Threads::refuse_superseded_job()?;
            let name = name?;
            let opened = match identity::facts_at(&directory, &name) {
                Ok(facts) if looks_unfinished(&facts) => self.open_for_request(&folder.join(&name), Case::Exact),
                Ok(_) => continue,
                Err(error) => Err(error),
            };
            match opened {
                // The entry has gone since the listing, or is a special file by now.
                Err(Error::NotFound | Error::Exists) => {}
                opened => files.push(opened?.into_handle()),
            }
        }
        Ok(files)
    }
}
