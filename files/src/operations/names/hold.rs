//! Changes the storage while the table, or the custody of a folder, holds the files.

use std::sync::Arc;
use std::sync::atomic::Ordering;
use std::time::{Duration, Instant};

use lease::{FileKey, Intent, NameChange, OpenId, Rejection, Settlement, State};
use storage::{ChangedFolders, Permit};
use tenure_sdk::StandingIntent;

use super::{By, DELETION_POLL};
use crate::base::{Cost, Error, Result};
use crate::operations::Caller;
use crate::operations::once::settlement_of;
use crate::share::Share;
use crate::table::Service;

/// A program may keep a delete-on-close open for as long as it runs. So a rename goes ahead after
/// this time, as it does on Windows.
const CLOSE_AWAITED: Duration = Duration::from_secs(2);

/// Changes the storage and tells the watchers. It runs on a thread of the share.
pub(super) type Change = Box<dyn FnOnce(&Share, Permit<'_>) -> storage::Result<ChangedFolders> + Send>;

/// The reason for which no other client gets at the files of a change.
enum Hold {
    Intent(StandingIntent),
    Early(EarlyChange),
}

/// A change that the server has answered itself, in folders of which it has custody. It is not done unless the server says so.
struct EarlyChange {
    service: Arc<Service>,
    open: OpenId,
    done: bool,
}

impl Drop for EarlyChange {
    fn drop(&mut self) {
        self.service.early_name_changes.fetch_add(1, Ordering::SeqCst);
        self.service.table.with_custodian(|custodian, _| custodian.end_change(self.open, self.done));
    }
}

impl Hold {
    fn end(self, changed: &storage::Result<ChangedFolders>) {
        let settlement = settlement_of(changed.as_ref().err().copied().map(Error::from));
        match self {
            Hold::Intent(intent) => intent.settle(settlement),
            Hold::Early(mut early) => early.done = settlement == Settlement::Done,
        }
    }
}

impl Share {
    /// Waits until the files of an intent are held, and makes the change.
    pub(super) async fn change_names(
        self: &Arc<Self>,
        caller: &mut Caller<'_>,
        by: By,
        intent: Intent,
        change: Change,
    ) -> Result<()> {
        let intent = if let By::Open(open) | By::OnlyOpen(open) = by { intent.through(caller.session, open) } else { intent };
        let intent = intent.asked_by(caller.request.of_nfs);
        // A late first try would make the change once more, after its repeat.
        caller.check_client_stays()?;
        let path = Arc::clone(&intent.path);
        let syncs = matches!(by, By::Nfs) || self.config().continuously_available;
        // A replaced file loses its blocks in the rename, since nobody has it open.
        let is_short =
            intent.new_name().map_or_else(|| !caller.service.settings.recycles(self.volume.id()), |name| name.replaces.is_none());
        let cost = Cost::short_if(!syncs && !intent.is_folder && is_short);
        let service = Arc::clone(&caller.service);
        let key = caller.request.key;
        let hold = if let (By::Open(open), None) = (by, key)
            && service.table.with_custodian(|custodian, now| custodian.begin_change(&intent, now)) == Some(true)
        {
            Hold::Early(EarlyChange { service, open, done: false })
        } else {
            let file = intent.file.clone();
            let renamed = Box::pin(RenamedFile::after_rivals(caller, by, &intent)).await;
            let (request, intent) = caller.intend(intent.with_key(key)).await?;
            // Without an open, the table cannot refuse the change of an SMB session that has ended.
            if matches!(by, By::Unopened | By::Smb) && caller.waiter.has_gone() {
                return Err(Error::Rejected(Rejection::Cancelled));
            }
            if let Some(renamed) = renamed {
                Box::pin(renamed.check_is_not_deleted(&service)).await?;
            }
            let is_in_use = match by {
                By::Unopened => !service.holds_unopened(request).await,
                By::OnlyOpen(open) => Box::pin(service.read_table(move |state| state.has_other_opens(&file, open))).await?,
                By::Open(_) | By::Smb | By::Nfs => false,
            };
            if is_in_use {
                return Err(Error::Rejected(Rejection::SharingViolation));
            }
            Hold::Intent(intent)
        };

        // The thread owns the hold and ends it, so the change is settled even if its client has
        // gone.
        let service = Arc::clone(&caller.service);
        let share = Arc::clone(self);
        let underway = service.changes.token();
        let work = move || {
            let calls = &service.fencing.calls;
            let name_change = calls.begin_name_change(&share.volume, || Arc::clone(&path));
            let permit = || service.allows();
            let begun = Instant::now();
            let changed = if permit() { change(&share, &permit) } else { Err(storage::Error::Unavailable) };
            if changed.is_ok() && name_change.is_some() && calls.is_late(share.volume.id(), begun) {
                calls.report_late(&share.config(), &path, None, begun.elapsed());
            }
            hold.end(&changed);
            drop(underway);
            changed.and_then(|folders| if syncs { folders.sync() } else { Ok(()) })
        };
        match caller.run(self, cost, work).await {
            Err(storage::Error::Unavailable) => Err(Error::Unavailable),
            changed => Ok(changed?),
        }
    }
}

/// The file of a rename that has to yield to a deletion.
///
/// A rename must not overtake another client's deletion of the same file (docs/intents.md). A
/// delete-on-close open deletes its file even under a new name. So `rm a` and `mv a b` could both
/// succeed, and leave neither name.
pub(super) struct RenamedFile {
    file: FileKey,
    own_open: Option<OpenId>,
}

impl RenamedFile {
    /// Waits until no other client has the file open for its deletion. None if the change does not
    /// yield to a deletion, or if that open lasts.
    pub(super) async fn after_rivals(caller: &Caller<'_>, by: By, intent: &Intent) -> Option<RenamedFile> {
        // Over SMB only Linux and Macs have request keys. Like NFS clients, they rename a name and
        // not an open file.
        let acts_on_name = matches!(by, By::Nfs) || caller.request.key.is_some();
        if !acts_on_name || !matches!(intent.change, NameChange::Rename(_)) {
            return None;
        }
        let own_open = intent.through.map(|(_, open)| open);
        let begun = Instant::now();
        while begun.elapsed() < CLOSE_AWAITED {
            let file = intent.file.clone();
            let (_, has_rival) = caller.service.near.read(move |state| state.is_open_for_deletion(&file, own_open)).await?;
            if !has_rival {
                return Some(RenamedFile { file: intent.file.clone(), own_open });
            }
            tokio::time::sleep(DELETION_POLL).await;
        }
        None
    }

    /// Fails if a deletion has begun before the table granted the rename's intent. The rename then
    /// starts again, and the table refuses it once the file is marked.
    pub(super) async fn check_is_not_deleted(self, service: &Service) -> Result<()> {
        let read = move |state: &State| state.deletes(&self.file) || state.is_open_for_deletion(&self.file, self.own_open);
        let (_, will_be_deleted) = service.near.read(read).await.ok_or(Error::Unavailable)?;
        if will_be_deleted { Err(Error::Rejected(Rejection::BeingDeleted)) } else { Ok(()) }
    }
}
