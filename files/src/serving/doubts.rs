//! Finds out from the storage which changes of names, sizes and attributes a lost node has made,
//! and tells the table. Every node does so, and the first answer counts.

use std::collections::BTreeMap;
use std::sync::{Arc, Weak};
use std::time::Duration;

use lease::{FailoverCommand, Intent, IntentCommand, IntentCounts, NameChange, VolumeId};
use storage::Error::{AccessDenied, Exists, InvalidName, NotDirectory, NotFound, PathNotFound};
use storage::{Case, Extra, Volume};
use tokio::sync::watch;
use tokio::task::JoinHandle;

use super::Shares;
use crate::base::{Cost, Error, Result, SmbPath};
use crate::share::Share;
use crate::table::{Service, open_at};

/// How often the service looks again at doubts that remain, because their share is not served or has failed.
const DOUBT_RETRY: Duration = Duration::from_millis(500);

/// An intent that a lost node has left in doubt.
struct Doubt {
    number: u64,
    intent: Arc<Intent>,
    /// Another request has changed the name first. The storage therefore shows the change of that
    /// request, and not of this intent.
    has_lost_race: bool,
}

/// The doubts that one task resolves.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
struct DoubtGroup {
    volume: VolumeId,
    /// The task has to read whole folders, which can take minutes.
    needs_listing: bool,
}

/// Tells the table that this server supports intents and stranded opens. It also resolves the
/// intents of lost servers, until the incarnation ends.
pub(super) async fn follow_intents(shares: Arc<Shares>, service: Weak<Service>, mut counts: watch::Receiver<IntentCounts>) {
    let (mut has_accepted, mut resolving) = (false, BTreeMap::new());
    let mut strands_opens = false;
    loop {
        let now = *counts.borrow_and_update();
        let Some(alive) = service.upgrade().filter(|service| service.allows()) else { return };
        if !has_accepted {
            has_accepted = alive.tell_table(&IntentCommand::Accept).await;
        }
        if !strands_opens {
            strands_opens = alive.table.call_failover(FailoverCommand::Accept).await.is_ok();
        }
        if now.in_doubt > 0 {
            alive.begin_resolving(&shares, &mut resolving).await;
        }
        drop(alive);
        if now.in_doubt > 0 || !has_accepted || !strands_opens {
            tokio::time::sleep(DOUBT_RETRY).await;
        } else if counts.changed().await.is_err() {
            return;
        }
    }
}

impl Service {
    async fn tell_table(&self, command: &IntentCommand) -> bool {
        let told = async { self.table.begin_intent_command(command)?.finish().await };
        told.await
            .inspect_err(|error| tracing::debug!(%error, ?command, "the table has not answered; the service asks again"))
            .is_ok()
    }

    /// Starts a task for each group of doubts, so that a slow group delays no other.
    async fn begin_resolving(self: &Arc<Self>, shares: &Shares, resolving: &mut BTreeMap<DoubtGroup, JoinHandle<()>>) {
        resolving.retain(|_, task| !task.is_finished());
        let by_group = |state: &lease::State| {
            let mut doubts: BTreeMap<DoubtGroup, Vec<Doubt>> = BTreeMap::new();
            for (number, intent) in state.doubts() {
                let doubt = Doubt { number, intent: Arc::clone(intent), has_lost_race: state.has_lost_race(intent) };
                let group = DoubtGroup { volume: intent.file.volume, needs_listing: intent.change == NameChange::Create };
                doubts.entry(group).or_default().push(doubt);
            }
            doubts
        };
        for (group, doubts) in self.near.read(by_group).await.map(|(_, doubts)| doubts).unwrap_or_default() {
            if let Some(share) = shares.of_volume(group.volume).and_then(|slot| slot.served_now()) {
                let service = Arc::clone(self);
                let resolve = async move {
                    let work = service.resolve(Arc::clone(&share), doubts);
                    if share.registration.contain("the check of a lost node's changes of names", work).await.is_none() {
                        // Keep this task alive, so that no new task starts and panics too.
                        drop(share);
                        std::future::pending::<()>().await;
                    }
                };
                resolving.entry(group).or_insert_with(|| tokio::spawn(resolve));
            }
        }
    }

    /// Tells the table which of a lost node's changes the storage has. That node may not have told the watchers, so they all list again.
    async fn resolve(self: Arc<Self>, share: Arc<Share>, doubts: Vec<Doubt>) {
        share.changes.tell_lost();
        let mut told = Vec::new();
        for doubt in doubts {
            let Doubt { number, intent, .. } = &doubt;
            let number = *number;
            let found = if let NameChange::Alter(alteration) = intent.change {
                self.resolve_alteration(&share, number, intent, alteration).await
            } else {
                self.look_at_storage(&share, &doubt).await.map(|done| IntentCommand::Resolve { number, done })
            };
            match found {
                Ok(command) => told.extend(self.table.begin_intent_command(&command)),
                Err(error) => {
                    tracing::warn!(%intent, %error, "cannot find out whether a lost node has changed a name; trying again");
                }
            }
        }
        // A doubt that the table still has comes up again.
        futures::future::join_all(told.into_iter().map(tenure_sdk::PendingRequest::finish)).await;
    }

    /// True if the storage has the change. It removes the lost node's unfinished files and
    /// folders, and finishes its special files.
    async fn look_at_storage(self: &Arc<Self>, share: &Arc<Share>, doubt: &Doubt) -> Result<bool> {
        let intent = Arc::clone(&doubt.intent);
        if intent.change == NameChange::Create {
            match self.open_known(&share.volume, &intent.file, vec![Arc::clone(&intent.path)]).await {
                Err(NotFound) => {
                    let number = doubt.number;
                    // The doubt comes up again, with the folder's new path.
                    if self.read_table(move |state| state.may_have_moved(number, &intent)).await? {
                        return Err(Error::Unavailable);
                    }
                }
                folder => self.remove_unfinished_in(share, folder?).await?,
            }
            return Ok(false);
        }
        let of_share = Arc::clone(share);
        let look = move || match intent.special {
            Some(plan) => of_share.finish_special(&intent.path, plan),
            None => is_done(&of_share, &intent),
        };
        Ok(!doubt.has_lost_race && share.run(Cost::Long, look).await?)
    }
}

/// True if the storage has the change. The table keeps nothing of a removal or a link, unless its
/// client may repeat it.
fn is_done(share: &Share, intent: &Intent) -> storage::Result<bool> {
    let leads_to_it = |path: &str| match SmbPath::parse(path).and_then(|path| share.volume.open_exact(&path)) {
        Ok(found) => Ok(found.id() == intent.file.file),
        // The path has a short name for one that SMB cannot say.
        Err(NotFound) if path.contains('~') => Ok(open_at(&share.volume, path, &intent.file)?.is_some()),
        Err(NotFound | PathNotFound | NotDirectory | InvalidName | AccessDenied) => Ok(false),
        Err(error) => Err(error),
    };
    match &intent.change {
        _ if !intent.may_be_repeated() => is_renamed(share, intent),
        NameChange::Remove => Ok(!leads_to_it(&intent.path)?),
        NameChange::MakeMarked(mark) => has_mark(&share.volume, &intent.path, *mark),
        NameChange::Link(name) => leads_to_it(&name.path),
        // The second test finds a special file.
        NameChange::Rename(name) => Ok(is_renamed(share, intent)? || leads_to_it(&name.path)? && !leads_to_it(&intent.path)?),
        NameChange::Create | NameChange::Make | _ => Ok(false),
    }
}

/// True if the path leads to a file or folder with this mark, which the nodes will not remove as
/// unfinished.
fn has_mark(volume: &Volume, path: &str, mark: [u8; 16]) -> storage::Result<bool> {
    // The path has a short name for one that SMB cannot say, and only SMB's lookup finds that.
    let case = if path.contains('~') { Case::Ignored } else { Case::Exact };
    match SmbPath::parse(path).and_then(|path| volume.open_for_request(&path, case)) {
        Ok(entry) => Ok(!entry.is_unfinished_without_acl()? && entry.extra(Extra::Maker)? == mark),
        Err(NotFound | PathNotFound | NotDirectory | InvalidName | AccessDenied | Exists) => Ok(false),
        Err(error) => Err(error),
    }
}

/// True if the storage has the file under its new name.
fn is_renamed(share: &Share, intent: &Intent) -> storage::Result<bool> {
    let NameChange::Rename(name) = &intent.change else { return Ok(false) };
    // After a change of case both paths lead to the file.
    let Some(handle) = open_at(&share.volume, &name.path, &intent.file)?.filter(|handle| handle.table_path() != intent.path) else {
        return Ok(false);
    };
    if intent.is_folder {
        share.changes.moved(SmbPath::parse(&intent.path)?, handle.path());
    }
    Ok(true)
}
