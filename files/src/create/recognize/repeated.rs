//! Answers an exclusive creation that Linux' SMB client repeats after a failover (docs/repeats.md).
//!
//! Each file and folder that such a request makes gets a mark of its client. Linux refuses a second
//! creation itself while it knows the name, so a request for a marked entry is a repeat.

use std::sync::Arc;
use std::time::Duration;

use lease::Operation;
use storage::Error::Exists;
use storage::{Extra, Handle, Kind, Stat, Times, UnixChange};
use tenure_boxed::boxed;

use crate::caller::Caller;
use crate::create::wanted::OF_LINUX;
use crate::create::{Created, Wanted, authorize};
use crate::error::Result;
use crate::open::Open;
use crate::repeats::{Changer, NameEvent};
use crate::service::Maker;
use crate::share::{Cost, Share};
use crate::special::SpecialFile;
use crate::terms::{AccessMask, CreateAction, CreateDisposition, CreateOptions};

/// An older entry was not made by the request that a failover has interrupted.
const MARKED_WITHIN: Duration = Duration::from_secs(300);
/// An entry without a mark may be another program's, so it has to be younger.
const UNMARKED_WITHIN: Duration = Duration::from_secs(30);

fn age(stat: &Stat) -> Duration {
    stat.created.elapsed().unwrap_or_else(|ahead| ahead.duration())
}

impl Wanted {
    /// True if the entry that this request makes gets the mark of its client.
    pub(in crate::create) fn gets_mark(&self) -> bool {
        self.options.contains(OF_LINUX) && self.disposition == CreateDisposition::Create && self.path.stream().is_none()
    }
}

impl Share {
    /// Opens the file or folder that an earlier try of this request has made.
    ///
    /// # Errors
    /// [`Exists`] if the entry is not that request's.
    #[doc(hidden)]
    #[boxed]
    pub async fn open_as_repeat(self: &Arc<Self>, caller: &mut Caller<'_>, wanted: Wanted) -> Result<Created> {
        let mark = caller.waiter.linux_client().filter(|_| wanted.gets_mark()).ok_or(Exists)?.mark(&caller.token);
        let asked = Wanted { path: self.spelled(caller, wanted.path.clone()).await?, ..wanted.clone() };
        self.await_living_maker(caller, &asked.path, asked.case()).await?;
        let changer = caller.last_changer(self, NameEvent::Given, &asked.path).await;
        let (share, token, service) = (Arc::clone(self), Arc::clone(&caller.token), Arc::clone(&caller.service));
        let adopt = move || {
            let kind = if asked.options.contains(CreateOptions::DIRECTORY_FILE) { Kind::Directory } else { Kind::File };
            let entry = share.volume.open_for_request(&asked.path, asked.case())?.into_handle();
            let (stat, found) = (entry.stat()?, entry.extra(Extra::Maker)?);
            let is_marked = found == mark && changer != Changer::ThisSession && age(&stat) < MARKED_WITHIN;
            let may_be_unfinished = found.is_empty() && changer == Changer::Unknown && age(&stat) < UNMARKED_WITHIN;
            let is_unfinished = may_be_unfinished && entry.is_bare()?;
            let is_empty = if stat.kind == Kind::File { stat.size == 0 } else { !entry.has_entries()? };
            let is_alike = stat.kind == kind && is_empty && stat.links == 1 && !entry.is_through_symlink();
            if !is_alike || !(is_marked || is_unfinished) || share.is_read_only_for(&token) || !share.reaches(&entry.path()) {
                return Err(Exists);
            }
            let permissions = authorize::permissions_of_new(&share, &token, &asked, (entry.above(), kind))?;
            service.allows().then_some(()).ok_or(storage::Error::Unavailable)?;
            // Of two clients that repeat the same creation, only one gets an unfinished entry.
            entry.change_extra(Extra::Maker, |now| if now == found { Ok(mark.to_vec()) } else { Err(Exists) })?;
            entry.finish_creation(&permissions)?;
            // A creator gets all rights, so the entry must not have gone to another user meanwhile.
            share.allowed(&token, &entry, entry.above())?.contains(AccessMask::WRITE_DAC).then(|| entry.id()).ok_or(Exists)
        };
        let (adopted, maker) = (caller.run(self, Cost::Long, adopt).await, Maker::new(&caller.service, self, None));
        match adopted {
            Ok(id) => {
                maker.adopted.get_or_init(|| id);
            }
            // The entry has gone, so the request can make its own.
            Err(storage::Error::NotFound) => {}
            Err(error) => return Err(error.into()),
        }
        let created = self.open_with(caller, Wanted { replay: true, ..wanted }, Some(maker)).await?;
        // Other nodes may have cached the entry without its permissions.
        match created.open.report_foreign(caller, &Operation::SetAttributes).await {
            Ok(()) => Ok(created),
            Err(error) => created.open.release(caller).await.and(Err(error)),
        }
    }

    /// Opens the special file that an earlier try of this request has made. A special file can have
    /// no mark, so the other nodes are asked.
    #[doc(hidden)]
    #[boxed]
    pub async fn open_special_as_repeat(
        self: &Arc<Self>,
        caller: &mut Caller<'_>,
        wanted: Wanted,
        file: SpecialFile,
    ) -> Result<Created> {
        let wanted = wanted.checked(&self.config(), &caller.token)?;
        let (path, case) = (self.spelled(caller, wanted.path.clone()).await?, wanted.case());
        let age_max = match caller.last_changer(self, NameEvent::Given, &path).await {
            Changer::Itself => MARKED_WITHIN,
            Changer::Unknown => UNMARKED_WITHIN,
            Changer::ThisSession | Changer::Another => return Err(Exists.into()),
        };
        let (share, token, text) = (Arc::clone(self), Arc::clone(&caller.token), path.to_string());
        let adopt = move || {
            let (mut special, behind) = share.volume.first_special(&path, case)?.ok_or(Exists)?;
            if behind > 0 || SpecialFile::of(&special) != file || age(&special.stat) > age_max {
                return Err(Exists);
            }
            let (_, new) = share.plan_special(&token, &path, file)?;
            if let Some(owners) = new.owners.filter(|owners| *owners != special.owners) {
                // Only a file that still belongs to the node is an unfinished one.
                (special.owners.0 == rustix::process::geteuid().as_raw()).then_some(()).ok_or(Exists)?;
                let change = UnixChange { uid: Some(owners.0), gid: Some(owners.1), mode: new.mode, ..UnixChange::default() };
                share.volume.change_special(&special, &change, Times::default())?;
                special.owners = owners;
            }
            Ok(special)
        };
        let special = caller.run(self, Cost::Long, adopt).await?;
        caller.note_name(self, NameEvent::Given, &text);
        Ok(Created { action: CreateAction::Created, ..self.grant_special(caller, &wanted, special, AccessMask::FILE_ALL).await? })
    }

    /// Voids the client's mark on an entry whose second creation the node has refused. That
    /// client polls for a lock file, and must not get it after a failover either.
    #[doc(hidden)]
    #[boxed]
    pub async fn void_mark(self: &Arc<Self>, caller: &mut Caller<'_>, wanted: Wanted) -> Result<()> {
        let Some(linux) = caller.waiter.linux_client().filter(|_| wanted.gets_mark()) else { return Ok(()) };
        let (volume, case, path) = (self.volume.clone(), wanted.case(), self.spelled(caller, wanted.path).await?);
        let mark = linux.mark(&caller.token);
        let remove = move || {
            let entry = volume.open_for_request(&path, case)?.into_handle();
            if entry.extra(Extra::Maker)? == mark { overwrite_mark(&entry) } else { Ok(()) }
        };
        match caller.run(self, Cost::Long, remove).await {
            // The entry has gone, or is a special file.
            Err(storage::Error::NotFound | storage::Error::PathNotFound | storage::Error::AccessDenied | Exists) => Ok(()),
            removed => Ok(removed?),
        }
    }
}

impl Open {
    /// Voids the mark on a new file at its close, which proves that the client has had its
    /// answer. A file with data can keep the mark, because only an empty one counts.
    pub(crate) async fn void_own_mark(&self, caller: &mut Caller<'_>) {
        if !self.handle.has_written()
            && let Err(error) = self.run(caller, Cost::Long, overwrite_mark).await
            && error != storage::Error::NotFound
        {
            tracing::warn!(target: "smb_service::create::repeated", file = %self.key, %error, "cannot remove the client's mark from a new file; after a failover that client could create it a second time");
        }
    }
}

/// Replaces a mark by one of no client. An entry without any could be taken for an unfinished one.
fn overwrite_mark(entry: &Handle) -> storage::Result<()> {
    entry.set_extra(Extra::Maker, &[u8::MAX; 16])
}
