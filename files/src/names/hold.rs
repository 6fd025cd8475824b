//! Changes the storage while the table, or the custody of a folder, holds the files.

use std::sync::Arc;
use std::sync::atomic::Ordering;
use std::time::Instant;

use lease::{Intent, NameChange, OpenId, Rejection, Settlement};
use storage::{ChangedFolders, Permit};
use tenure_sdk::StandingIntent;

use super::By;
use super::rival_deletion::RenamedFile;
use crate::budget::ParkingBackoff;
use crate::caller::Caller;
use crate::error::{Error, Result};
use crate::service::Service;
use crate::share::{Cost, Share};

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
    /// The change with its request's key, if that has one.
    intent: Option<Box<Intent>>,
    done: bool,
}

impl Drop for EarlyChange {
    fn drop(&mut self) {
        self.service.early_name_changes.fetch_add(1, Ordering::SeqCst);
        self.service.table.with_custodian(|custodian, _| {
            if self.done
                && let Some(intent) = self.intent.take()
            {
                custodian.note_unconfirmed(*intent);
            }
            custodian.end_change(self.open, self.done);
        });
    }
}

impl Hold {
    fn end(self, changed: &storage::Result<ChangedFolders>) {
        let settlement = match changed {
            Ok(_) => Settlement::Done,
            // A network file system may have made the change, or a part of it, before it failed.
            Err(storage::Error::Io(_) | storage::Error::Busy | storage::Error::DiskFull | storage::Error::Exhausted) => {
                Settlement::Unknown
            }
            Err(_) => Settlement::NotDone,
        };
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
        let intent = intent.asked_by(caller.waiter.nfs_request());
        // The table reports a request's newest intent, so a late one would hide the repeat's result.
        caller.check_client_stays()?;
        let path = Arc::clone(&intent.path);
        let removes_path = !matches!(intent.change, NameChange::Link(_));
        let syncs = matches!(by, By::Nfs) || self.config().continuously_available;
        // A replaced file loses its blocks in the rename, since nobody has it open.
        let is_short =
            intent.new_name().map_or_else(|| !caller.service.shares.recycles(self.volume.id()), |name| name.replaces.is_none());
        let cost = Cost::short_if(!syncs && !intent.is_folder && is_short);
        let service = Arc::clone(&caller.service);
        if let Some(name) = intent.new_name() {
            service.record_changes_at(&name.path).await;
        }
        let hold = if let By::Open(open) = by
            && service.table.with_custodian(|custodian, now| custodian.begin_change(&intent, now)) == Some(true)
        {
            let intent = caller.waiter.request_key().map(|key| Box::new(intent.with_key(Some(key))));
            caller.waiter.note_key_sent();
            Hold::Early(EarlyChange { service, open, intent, done: false })
        } else {
            let file = intent.file.clone();
            let renamed = Box::pin(RenamedFile::after_rivals(caller, by, &intent)).await;
            let intent = Arc::new(intent.with_key(caller.waiter.request_key()));
            caller.waiter.note_key_sent();
            let mut line = ParkingBackoff::default();
            let request = loop {
                let pending = service.table.begin_intent(Arc::clone(&intent))?;
                let request = pending.request();
                match caller.answer_to(pending).await {
                    Err(error) if ParkingBackoff::is_cause_of(&error) => line.wait(caller).await?,
                    answer => break answer.and(Ok(request))?,
                }
            };
            let intent = service.table.standing_intent(request.sequence);
            // The table knows the intent now, so a client that moves after this check waits for it.
            caller.check_client_stays()?;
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
        self.change_under(caller, hold, Arc::clone(&path), (change, syncs), cost).await?;
        if removes_path {
            caller.note_removal(self, &path);
        }
        Ok(())
    }

    /// The thread owns the hold and ends it, so the change is settled even if its client has gone.
    async fn change_under(
        self: &Arc<Self>,
        caller: &mut Caller<'_>,
        hold: Hold,
        path: Arc<str>,
        (change, syncs): (Change, bool),
        cost: Cost,
    ) -> Result<()> {
        let (service, share, underway) = (Arc::clone(&caller.service), Arc::clone(self), caller.service.changes.token());
        let work = move || {
            let calls = &service.shares.fencing.calls;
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
