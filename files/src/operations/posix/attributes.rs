//! Reads and sets the attributes that POSIX has.

use std::sync::Arc;
use std::time::SystemTime;

use identity::Token;
use lease::{Aspect, FileId};
use policy::OwnerChange;
use storage::{Handle, Named, Stat, Times};
use tenure_boxed::boxed;

use super::Inode;
use crate::base::{AccessMask, Cost, Error, FileError, FileType, Result};
use crate::operations::names::Entry;
use crate::operations::{Caller, Open};

/// The attributes that an NFS client shows in stat(2).
#[derive(Debug, Clone, Copy)]
pub struct InodeAttributes {
    /// The id of the file.
    pub id: FileId,
    /// Its kind.
    pub file_type: FileType,
    /// The owner.
    pub uid: u32,
    /// The group.
    pub gid: u32,
    /// The mode, without the bits of the type.
    pub mode: u32,
    /// Sizes and times.
    pub stat: Stat,
}

/// A time to set.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum NewTime {
    /// The node's present time. A user who may write the file may set it.
    Now,
    /// A time that the client has chosen.
    At(SystemTime),
}

/// Attributes to set. Each that is none stays.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub struct NewAttributes {
    /// The owner.
    pub uid: Option<u32>,
    /// The group.
    pub gid: Option<u32>,
    /// The mode.
    pub mode: Option<u32>,
    /// The time of the last read.
    pub accessed: Option<NewTime>,
    /// The time of the last write.
    pub written: Option<NewTime>,
}

impl NewAttributes {
    fn owners(self) -> OwnerChange {
        OwnerChange { uid: self.uid, gid: self.gid, mode: self.mode }
    }

    fn times(self) -> Times {
        let now = SystemTime::now();
        let time = |time| if let NewTime::At(time) = time { time } else { now };
        Times { accessed: self.accessed.map(time), written: self.written.map(time), ..Times::default() }
    }
}

impl Inode {
    /// Its attributes, with all changes through other nodes.
    #[boxed]
    pub async fn attributes(&self, caller: &mut Caller<'_>) -> Result<InodeAttributes> {
        // Root mounts a share for all users of its machine, even if `allow` lacks root.
        if self.share.is_top(&self.path()) { caller.enter_as_machine(&self.share) } else { caller.enter(&self.share) }?;
        let (inode, token) = (self.clone(), Arc::clone(&caller.token));
        // For a client that has not opened it, a file that another user has deleted is gone.
        let read = move || {
            if !inode.is_of_open && inode.is_hidden_in_bin(&token)? { Err(FileError::NotFound) } else { inode.attributes_now() }
        };
        Ok(caller.run(&self.share, Cost::Short, read).await?)
    }

    pub(crate) fn attributes_now(&self) -> storage::Result<InodeAttributes> {
        let is_unix = self.share.volume.is_unix();
        let (stat, (uid, gid, mode)) = match self.named_for_checks() {
            Named::File(handle) => {
                let (stat, on_host) = handle.stat_as_on_host()?;
                (stat, if is_unix { on_host } else { self.share.owners_and_mode(handle, &self.above()?)? })
            }
            Named::Special(link) => (link.stat, self.share.owners_and_mode_of_special(link)),
        };
        // One link tells `find` that the number of subfolders is unknown.
        let (mode, stat) = if self.is_snapshot_list() { (mode & 0o555, Stat { links: 1, ..stat }) } else { (mode, stat) };
        Ok(InodeAttributes { id: self.id(), file_type: self.file_type(), uid, gid, mode, stat })
    }

    /// Sets the owners, the mode and the times. It checks all of them before it changes any.
    #[boxed]
    pub async fn set(&self, caller: &mut Caller<'_>, new: NewAttributes) -> Result<()> {
        if new == NewAttributes::default() {
            return Ok(());
        }
        if new.owners() != OwnerChange::default() {
            caller.audit(&self.share, "permissions", || self.path_in_share(), None);
        }
        self.check_writable(&caller.token)?;
        self.run(caller, Cost::Short, move |inode, token| inode.check_setting(token, new)).await?;
        if let Entry::Special(link) = &self.entry {
            let (volume, changed) = (self.share.volume.clone(), Arc::clone(link));
            let change = self.share.change_on_host(&caller.token, link, new.owners());
            let set = move || volume.change_special(&changed, &change, new.times()).and_then(|()| volume.sync_special(&changed));
            let aspect = if new.owners() == OwnerChange::default() { Aspect::WriteTime } else { Aspect::Permissions };
            return self.alter_special(caller, link, aspect, set).await;
        }
        let open = self.foreign(caller, AccessMask::WRITE_ATTRIBUTES)?;
        if new.owners() == OwnerChange::default() {
            return open.set_times_once(caller, new.times()).await;
        }
        // Linux sends the mode and the present time after each exclusive creation of NFS 3. Setting
        // the present time twice is harmless, so it needs no intent and no sync of its own.
        let is_now = |time| time == Some(NewTime::Now);
        let sets_times_to_now = is_now(new.accessed) && is_now(new.written);
        let share = Arc::clone(&self.share);
        let token = Arc::clone(&caller.token);
        let set = move |handle: &Handle| {
            share.change_owners(&token, handle, new.owners())?;
            if sets_times_to_now {
                handle.set_times(new.times())?;
                handle.keep_written(false);
            }
            Ok(())
        };
        open.change_permissions(caller, set).await?;
        if sets_times_to_now { open.report_new_times(caller).await } else { open.set_times_once(caller, new.times()).await }
    }

    fn check_setting(&self, token: &Token, new: NewAttributes) -> Result<()> {
        let allowed = self.allowed(token)?;
        let entry = self.named_for_checks();
        let is_owner = match entry {
            Named::File(handle) => self.share.acts_as_owner_of(token, handle, allowed)?,
            Named::Special(link) => self.share.acts_as_owner_of_special(token, link)?,
        };
        match entry {
            // The user may not traverse the folders above the share, or the file is in another user's recycle bin.
            Named::File(_) if allowed.is_empty() && self.share.volume.is_unix() => return Err(FileError::AccessDenied.into()),
            Named::File(handle) => self.share.check_owner_change(token, handle, allowed, new.owners())?,
            Named::Special(link) if is_owner.is_some() => self.share.check_special_change(token, link, new.owners())?,
            Named::Special(_) => return self.check_removable(token),
        }
        let times = || [new.accessed, new.written].into_iter().flatten();
        match is_owner {
            _ if times().next().is_none() => Ok(()),
            Some(true) => Ok(()),
            Some(false) if times().any(|time| time != NewTime::Now) => Err(Error::NotPrivileged),
            Some(false) | None if allowed.contains(AccessMask::WRITE_ATTRIBUTES) => Ok(()),
            Some(false) | None => Err(FileError::AccessDenied.into()),
        }
    }
}

impl Open {
    /// Sets times. Later writes through the file's handle change them again, as in POSIX.
    async fn set_times_once(&self, caller: &mut Caller<'_>, times: Times) -> Result<()> {
        let set = self.set_attributes(caller, None, times, None).await;
        self.handle.keep_written(false);
        set
    }
}
