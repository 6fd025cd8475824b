//! Answers an exclusive creation that Linux or a Mac repeats after a failover, without a CreateGuid
//! that the cluster knows (docs/repeats.md).
//!
//! Each file and folder that such a request makes gets a mark of its client and session. The client
//! refuses a second creation itself while it knows the name. So a request for an entry with the
//! mark of an earlier session is a repeat.

use std::sync::Arc;

use storage::Error::Exists;
use storage::{Extra, Handle, Kind};
use tenure_boxed::boxed;
use xxhash_rust::xxh3::xxh3_128;

use crate::caller::Caller;
use crate::create::wanted::{MAY_BE_REPEATED, OF_LINUX};
use crate::create::{Created, Wanted};
use crate::error::Result;
use crate::open::Open;
use crate::service::{Maker, Service};
use crate::share::{Cost, Share};
use crate::special::SpecialFile;
use crate::terms::{AccessMask, CreateAction, CreateDisposition, CreateOptions};

/// The first bytes of a mark identify the client and the user. The rest identify the session.
const CLIENT_BYTES: usize = 8;

fn is_of_same_client(mark: &[u8; 16], found: &[u8]) -> bool {
    found.starts_with(&mark[..CLIENT_BYTES])
}

impl Wanted {
    /// True if the entry that this request makes gets the mark of its client.
    pub(in crate::create) fn gets_mark(&self) -> bool {
        let is_exclusive = self.disposition == CreateDisposition::Create && self.path.stream().is_none();
        is_exclusive && self.options.intersects(OF_LINUX | MAY_BE_REPEATED)
    }
}

impl Caller<'_> {
    /// The value that this request's new entry gets as its `Extra::Maker`, if it gets a mark.
    pub(in crate::create) fn mark_for(&self, wanted: &Wanted) -> Option<[u8; 16]> {
        if !wanted.gets_mark() {
            return None;
        }
        let client = self.waiter.repeating_client()?;
        let mut mark = xxh3_128(&[&client.guid.to_bytes(), self.token.user().as_bytes()].concat()).to_le_bytes();
        mark[CLIENT_BYTES..].copy_from_slice(&self.session.get().to_le_bytes());
        Some(mark)
    }
}

impl Share {
    /// Opens the file or folder that an earlier try of this request has made.
    ///
    /// # Errors
    /// [`Exists`] if the entry is not that request's.
    #[boxed]
    pub async fn open_as_repeat(self: &Arc<Self>, caller: &mut Caller<'_>, wanted: Wanted) -> Result<Created> {
        let mark = caller.mark_for(&wanted).ok_or(Exists)?;
        let asked = Wanted { path: self.spelled(caller, wanted.path.clone()).await?, ..wanted.clone() };
        let share = Arc::clone(self);
        let token = Arc::clone(&caller.token);
        let adopt = move || {
            let kind = if asked.options.contains(CreateOptions::DIRECTORY_FILE) { Kind::Directory } else { Kind::File };
            let entry = share.volume.open_for_request(&asked.path, asked.case())?.into_handle();
            let found = entry.extra(Extra::Maker)?;
            let is_of_earlier_session = is_of_same_client(&mark, &found) && found != mark;
            if !is_of_earlier_session || !is_untouched(&entry, kind)? {
                return Err(Exists);
            }
            // A creator gets all rights, so the entry must not have gone to another user meanwhile.
            let may_change_acl = share.allowed(&token, &entry, entry.above())?.contains(AccessMask::WRITE_DAC);
            if !may_change_acl || share.is_read_only_for(&token) || !share.reaches(&entry.path()) {
                return Err(Exists);
            }
            Ok(entry.id())
        };
        let maker = Maker::new(&caller.service, self, None);
        match caller.run(self, Cost::Long, adopt).await {
            Ok(id) => {
                maker.adopted.get_or_init(|| id);
            }
            // The entry has gone, so the request can make its own.
            Err(storage::Error::NotFound) => {}
            Err(error) => return Err(error.into()),
        }
        let created = self.open_with(caller, Wanted { replay: true, ..wanted }, Some(maker)).await?;
        // With this session's mark, no further request of the session gets the entry. The mark
        // comes last, because the client tries again if the table has refused the open for now.
        match created.open.run(caller, Cost::Long, move |entry| entry.set_extra(Extra::Maker, &mark)).await {
            Ok(()) => Ok(created),
            Err(error) => created.open.release(caller).await.and(Err(error.into())),
        }
    }

    /// Opens the special file that an earlier try of this request has made. None if its name is
    /// free again, or has another entry.
    #[boxed]
    pub async fn open_special_as_repeat(
        self: &Arc<Self>,
        caller: &mut Caller<'_>,
        wanted: Wanted,
        file: SpecialFile,
    ) -> Result<Option<Created>> {
        let wanted = wanted.checked(&self.config(), &caller.token)?;
        let path = self.spelled(caller, wanted.path.clone()).await?;
        let share = Arc::clone(self);
        let token = Arc::clone(&caller.token);
        let case = wanted.case();
        let find = move || {
            // The user must still be allowed to make the file, because its creator gets all rights.
            share.plan_special(&token, &path, file.clone())?;
            Ok(share.special_at(&path, case)?.filter(|special| SpecialFile::of(special) == file))
        };
        let Some(special) = caller.run(self, Cost::Long, find).await? else { return Ok(None) };
        let opened = self.grant_special(caller, &wanted, special, AccessMask::FILE_ALL).await?;
        Ok(Some(Created { action: CreateAction::Created, ..opened }))
    }

    /// Voids the client's mark on an entry whose second creation the node has refused. That
    /// client polls for a lock file, and must not get it after a failover either.
    #[boxed]
    pub async fn void_mark(self: &Arc<Self>, caller: &mut Caller<'_>, wanted: Wanted) -> Result<()> {
        let Some(mark) = caller.mark_for(&wanted) else { return Ok(()) };
        let (volume, case, path) = (self.volume.clone(), wanted.case(), self.spelled(caller, wanted.path).await?);
        let remove = move || {
            let entry = volume.open_for_request(&path, case)?.into_handle();
            if is_of_same_client(&mark, &entry.extra(Extra::Maker)?) { overwrite_mark(&entry) } else { Ok(()) }
        };
        match caller.run(self, Cost::Long, remove).await {
            // The entry has gone, or is a special file.
            Err(storage::Error::NotFound | storage::Error::PathNotFound | storage::Error::AccessDenied | Exists) => Ok(()),
            removed => Ok(removed?),
        }
    }
}

/// True if the entry is of this kind, and has one name. A file also has to be empty, because a
/// written one keeps its mark. A folder may have entries: both clients look its name up before
/// they send a mkdir, so only a repeat asks for one that exists.
fn is_untouched(entry: &Handle, kind: Kind) -> storage::Result<bool> {
    let stat = entry.stat()?;
    Ok(stat.kind == kind && (kind == Kind::Directory || stat.size == 0) && stat.links == 1 && !entry.is_through_symlink())
}

impl Open {
    /// The task that voids the mark on this new folder. The front end runs it once the client has
    /// its reply. A close proves nothing here, because it comes in the compound of the CREATE.
    pub fn voiding_of_mark(&self, service: &Arc<Service>) -> Option<impl Future<Output = ()> + use<>> {
        if self.kind() != Kind::Directory || !self.options.intersects(OF_LINUX | MAY_BE_REPEATED) {
            return None;
        }
        let service = Arc::clone(service);
        let share = Arc::clone(&self.share);
        let key = self.key.clone();
        let path = self.handle.path();
        Some(async move {
            // A folder with entries can keep its mark, so the copy of a tree costs no further call.
            if service.makes_files_in(key.clone().into()) {
                return;
            }
            let volume = share.volume.clone();
            let file = key.clone();
            let void = move || if service.allows() { overwrite_mark(&volume.open_known(&path, &file)?) } else { Ok(()) };
            match share.run(Cost::Long, void).await {
                Ok(()) | Err(storage::Error::NotFound | storage::Error::PathNotFound) => {}
                Err(error) => {
                    tracing::warn!(file = %key, %error, "cannot remove the client's mark from a new folder; after a failover that client could create it a second time");
                }
            }
        })
    }

    /// Voids the mark on a new file at its close, which proves that the client has had its
    /// answer. A file with data can keep the mark, because only an empty one counts.
    pub(crate) async fn void_own_mark(&self, caller: &mut Caller<'_>) {
        if !self.handle.has_written()
            && let Err(error) = self.run(caller, Cost::Long, overwrite_mark).await
            && error != storage::Error::NotFound
        {
            tracing::warn!(file = %self.key, %error, "cannot remove the client's mark from a new file; after a failover that client could create it a second time");
        }
    }
}

/// Replaces a mark by one of no client, so that no request takes the entry for its own.
fn overwrite_mark(entry: &Handle) -> storage::Result<()> {
    entry.set_extra(Extra::Maker, &[u8::MAX; 16])
}
