//! Compares the folder of one share with the other nodes, begins to serve it, and stops when it is not the right one any more.

mod claim;
mod compare;
mod copies;
mod other_volumes;
mod serve;

use std::collections::BTreeSet;
use std::path::Path;
use std::sync::{Arc, LazyLock};
use std::time::{Duration, Instant};

use futures::StreamExt as _;
use futures::stream::FuturesUnordered;
use rpc::proto::v1 as pb;
use storage::{Abilities, Caches, History, Reach, Setting, Threads, Volume};
use tenure_sdk::Admin;
use tokio::sync::Semaphore;
use tokio::time::timeout;

use super::folder::{Folder, Probes};
use super::members::{Member, Members};
use super::slot::State;
use super::verdict::{self, Relation, Verdict};
use super::volume_hooks::NodeCluster;
use super::{Shares, Slot, inner, overlaps, permissions};
use crate::share::Share;

/// How often the node looks whether the share's path still leads to its folder.
const LOOK_EVERY: Duration = Duration::from_secs(1);
/// How long another node may take for a probe. Two mounts of CephFS can wait five seconds for each other.
const PROBE_WITHIN: Duration = Duration::from_secs(12);
/// A node that waits for others says so in its log only after this time, since each start has such a moment.
const QUIET_FOR: Duration = Duration::from_secs(10);

/// So soon after a change of the catalog, the members' last answers may be from before it. A refusal is not final then.
const SETTLES_WITHIN: Duration = Duration::from_secs(4);

/// Shares that the node looks at at a time. Each look takes a thread, so that all of them at once would take one for each share.
const LOOKS_AT_ONCE: usize = 4;
/// A look that takes longer lets the next share have its turn, so that a share that hangs delays no other.
const TURN_MAX: Duration = Duration::from_millis(100);
/// New shares that a serving node starts at a time, and how long each may keep its turn. A start
/// makes and syncs files. On a busy machine each takes longer than [`TURN_MAX`], and hundreds at
/// once would starve the log and the clients.
const STARTS_AT_ONCE: usize = 2;
const START_MAX: Duration = Duration::from_secs(2);
/// Removals of a share's probes that run at a time.
const REMOVERS_MAX: usize = 4;

/// How much the node checks of a share that it serves.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum CheckScope {
    /// The node checks only the other members' answers. That takes no call to the storage, unless a
    /// probe is due.
    MembersOnly,
    /// The node also checks the share's path, mount and free space.
    Full,
}

struct Supervisor<'a> {
    shares: &'a Shares,
    slot: &'a Slot,
    cluster: &'a NodeCluster,
    others: Admin,
    /// They remove the files of probes.
    removers: Threads,
    /// The problems that the log has last named.
    logged: Vec<String>,
    begun: Instant,
    migrated: bool,
    copy_watch: copies::CopyWatch,
    /// Set once the node has tried to claim the folder.
    claimant: Option<claim::Claimant>,
    rival: Option<claim::Rival>,
}

/// Supervises each share for as long as it is in the list. It runs until it is dropped.
pub(super) async fn run_all(shares: &Shares, cluster: &NodeCluster, others: &Admin) {
    let (turns, mut list) = (&Semaphore::new(LOOKS_AT_ONCE), shares.list.subscribe());
    let starts = &Semaphore::new(STARTS_AT_ONCE);
    let (mut running, mut known) = (FuturesUnordered::new(), Vec::<Arc<Slot>>::new());
    loop {
        let slots = list.borrow_and_update().slots.clone();
        let supervised: BTreeSet<usize> = known.iter().map(|slot| Arc::as_ptr(slot).addr()).collect();
        let starts = known.iter().any(|slot| slot.served_now().is_some()).then_some(starts);
        for slot in slots.iter().filter(|slot| !supervised.contains(&Arc::as_ptr(slot).addr())).cloned() {
            shares.members_wanted.notify_one();
            running.push(async move {
                let work = futures::future::join(run(shares, &slot, cluster, others, turns, starts), shares.keep_up(&slot));
                slot.registration.removed.run_until_cancelled(work).await
            });
        }
        known = slots;
        tokio::select! {
            _ = list.changed() => {}
            () = async { while running.next().await.is_some() {} std::future::pending().await } => {}
        }
    }
}

/// Supervises one share until it is dropped. A share that is added beside served ones takes turns
/// at `starts` until it is first served.
async fn run(
    shares: &Shares,
    slot: &Slot,
    cluster: &NodeCluster,
    others: &Admin,
    turns: &Semaphore,
    mut starts: Option<&Semaphore>,
) {
    if let Some(outer) = slot.config().inside {
        return inner::follow(shares, slot, outer).await;
    }
    let (others, mut members) = (others.clone().within(PROBE_WITHIN), shares.members.subscribe());
    let mut supervisor = Supervisor {
        shares,
        slot,
        cluster,
        others,
        removers: Threads::new(REMOVERS_MAX),
        logged: Vec::new(),
        begun: Instant::now(),
        migrated: false,
        copy_watch: copies::CopyWatch::new(),
        claimant: None,
        rival: None,
    };
    loop {
        let suspensions = supervisor.await_end_of_fence().await;
        let (queue, turn_max) = starts.map_or((turns, TURN_MAX), |starts| (starts, START_MAX));
        match in_turn_of(queue, turn_max, || supervisor.begin(members.borrow_and_update().clone())).await {
            Ok(Some((folder, share))) => {
                starts = None;
                supervisor.serve(folder, &share, suspensions, turns).await;
            }
            Ok(None) => {}
            Err(error) => {
                let path = &slot.config().path;
                let mut problem =
                    format!("its folder {} cannot be used: {}", path.display(), Abilities::explain_error(path, error));
                if error == storage::Error::AccessDenied
                    && let Ok(Some(cause)) = supervisor.on_path(|path| Ok(permissions::other_uid(path))).await
                {
                    problem = format!("{problem}; {cause}");
                }
                supervisor.report(State { problems: vec![problem], ..State::default() });
            }
        }
        timeout(LOOK_EVERY, members.changed()).await.ok();
    }
}

/// Begins a look once it is this share's turn. The look is boxed, so that an idle share does not keep its memory.
async fn in_turn<F: Future>(turns: &Semaphore, look: impl FnOnce() -> F) -> F::Output {
    in_turn_of(turns, TURN_MAX, look).await
}

async fn in_turn_of<F: Future>(turns: &Semaphore, turn_max: Duration, look: impl FnOnce() -> F) -> F::Output {
    let turn = turns.acquire().await;
    let mut look = Box::pin(look());
    if let Ok(done) = timeout(turn_max, &mut look).await {
        return done;
    }
    drop(turn);
    look.await
}

impl Supervisor<'_> {
    /// Opens the share if the node may serve it. Otherwise it reports why not.
    async fn begin(&mut self, members: Members) -> storage::Result<Option<(Folder, Arc<Share>)>> {
        if let Err(refusal) = self.check_folder().await? {
            self.report(State { problems: vec![refusal], ..State::default() });
            return Ok(None);
        }
        let looked = self.on_path(look_at).await;
        if looked
            .map_or_else(|error| error == storage::Error::NotFound, |(identity, _)| !self.slot.findings.lock().are_of(identity))
        {
            // The file system is unmounted, so the next mount may have other options.
            self.slot.findings.lock().cause = None;
        }
        let (identity, history) = looked?;
        let established = history.is_established();
        self.slot.state.send_modify(|state| state.established = established);
        let reach = Arc::new(self.on_path(Reach::of).await?);
        if let Some(refusal) = self.overlap(&reach).await? {
            self.report(State { established, problems: vec![refusal], ..State::default() });
            return Ok(None);
        }
        let config = self.slot.config();
        if let Some(refusal) = self.on_path(move |_| permissions::refusal(&config, established)).await? {
            self.report(State { established, problems: vec![refusal], ..State::default() });
            return Ok(None);
        }
        let is_settling = self.slot.config().of_catalog && self.begun.elapsed() < SETTLES_WITHIN;
        let unserved =
            |undecided, problems| State { undecided: undecided || is_settling, established, problems, ..State::default() };
        let Some(members) = members else {
            self.report(unserved(true, vec!["the node belongs to no cluster yet".to_owned()]));
            return Ok(None);
        };
        if let Some(conflict) = self.id_conflict(false, &members) {
            self.report(unserved(false, vec![conflict]));
            return Ok(None);
        }
        if self.on_path(Abilities::is_read_only_at).await? {
            return self.begin_read_only(identity, history, reach).await;
        }
        let has_share = |member: &&Member| member.share(self.slot.config().share).is_some_and(|share| share.established);
        let holders: Vec<&str> = members.iter().filter(has_share).map(|member| member.name.as_str()).collect();
        if !established && !holders.is_empty() {
            // No probe is needed. Its files could keep a file system from being mounted here.
            self.report(unserved(false, vec![verdict::differs_from(&holders)]));
            return Ok(None);
        }
        // While another cluster has the folder, the node only looks at its claim, and runs no
        // probes.
        if established && self.rival.is_some() && !self.renew_claim().await? {
            return Ok(None);
        }
        let mut folder = Folder::new(identity, history, self.on_path(Abilities::of).await?);
        self.recall_findings(&mut folder);
        let mut refusals = self.refusals(&folder).await?;
        if established && refusals.is_empty() {
            refusals.extend(self.served_as_other(&members).await?);
        }
        if !refusals.is_empty() {
            self.report(unserved(false, refusals));
            return Ok(None);
        }
        let relations = self.compare(&mut folder, &members, false).await;
        let refusals = self.refusals(&folder).await?;
        // An operator has named a folder of the catalog a moment ago, and the nodes have found it. So it is no forgotten mount point.
        let named = history == History::Empty && self.slot.config().of_catalog;
        let state = match verdict::decide(if named { History::Unserved } else { history }, &relations) {
            Verdict::Wait(why) => unserved(true, vec![why]),
            Verdict::Refuse(why) => unserved(false, vec![why]),
            Verdict::Serve if !refusals.is_empty() => unserved(false, refusals),
            // Something was mounted or unmounted during the probes.
            Verdict::Serve if self.on_path(look_at).await?.0 != identity => return Ok(None),
            Verdict::Serve => return self.begin_serving(folder, &relations, reach).await,
        };
        self.report(state);
        Ok(None)
    }

    /// Opens a share on a read-only mount. No probe can be written there, so the node cannot compare its folder with those of the others.
    async fn begin_read_only(
        &mut self,
        identity: (u64, u64),
        history: History,
        reach: Arc<Reach>,
    ) -> storage::Result<Option<(Folder, Arc<Share>)>> {
        let refusal = match (self.slot.config().read_only, history) {
            (false, _) => "its file system is mounted read-only, or is a snapshot; set read_only = true, or make it writable",
            (true, History::Empty) => "its folder is empty and read-only; is the file system mounted?",
            (true, History::Unserved | History::Unprobed | History::Probed) => {
                if let Err(unanswered) = self.announce(reach).await {
                    self.report_waiting(unanswered.to_string());
                    return Ok(None);
                }
                let folder = Folder::new(identity, history, self.on_path(Abilities::of).await?);
                let share = self.open(&folder).await?;
                self.report(folder.state(&share, &[], self.space(&folder).await));
                return Ok(Some((folder, share)));
            }
        };
        self.report(State { problems: vec![refusal.to_owned()], ..State::default() });
        Ok(None)
    }

    /// The inner error says why the node's configuration forbids the folder of a share in the catalog.
    async fn check_folder(&self) -> storage::Result<Result<(), String>> {
        let spec = self.slot.config();
        let Some(source) = self.shares.settings.source.get().filter(|_| spec.of_catalog).cloned() else { return Ok(Ok(())) };
        self.on_file_system(move || Ok(source.check_folder(&spec))).await
    }

    fn id_conflict(&self, serves: bool, members: &[Member]) -> Option<String> {
        overlaps::conflict(&self.slot.config().name, self.slot.config().share.get(), serves, members)
    }

    /// Adds the defects that earlier probes have found, unless the mount has changed since.
    fn recall_findings(&self, folder: &mut Folder) {
        let (mut findings, cause) = (self.slot.findings.lock(), Some((folder.identity, folder.abilities.declared.clone())));
        if findings.cause != cause {
            findings.cause = cause;
            findings.defects.clear();
        }
        findings.mount = Some(Arc::clone(&folder.mount));
        folder.defects = folder.abilities.defects.iter().chain(&findings.defects).copied().collect();
    }

    /// The defects that keep the node from serving the folder, as sentences for operators.
    async fn refusals(&self, folder: &Folder) -> storage::Result<Vec<String>> {
        let mut refusals = Vec::new();
        for &defect in &folder.defects {
            let (history, abilities) = (folder.history, folder.abilities.clone());
            if !self.on_path(move |path| history.tolerates(path, &abilities, defect)).await? {
                refusals.push(folder.abilities.explain(defect));
            }
        }
        Ok(refusals)
    }

    /// Tries the file system again if it was full before, or if the settings of its mount have changed.
    async fn try_again(&self, folder: &mut Folder) -> storage::Result<()> {
        let changed = folder.abilities.remote && self.on_path(Abilities::declared_at).await? != folder.abilities.declared;
        if changed || !folder.abilities.tried {
            folder.abilities = self.on_path(Abilities::of).await?;
            folder.abilities.apply_to(&folder.mount);
            self.recall_findings(folder);
        }
        if changed {
            folder.mount.set_caches(None);
            folder.caches = Caches::default();
            folder.probes.values_mut().for_each(Probes::start_again);
        }
        Ok(())
    }

    /// None if the file system does not tell.
    async fn space(&self, folder: &Folder) -> Option<pb::ShareSpace> {
        let all = self.on_path(|path| Ok(rustix::fs::statvfs(path)?)).await.ok()?;
        self.slot
            .warn_of_read_only_mount(all.f_flag.contains(rustix::fs::StatVfsMountFlags::RDONLY) && !folder.abilities.read_only);
        let bytes = |units: u64| units.saturating_mul(all.f_frsize);
        // CephFS has no limit of inodes. It reports the number of its files, and none or all as free.
        let inodes = if folder.abilities.declared.lacks_inode_limit { 0 } else { all.f_files };
        Some(pb::ShareSpace { free_bytes: bytes(all.f_bavail), size_bytes: bytes(all.f_blocks), free_inodes: all.f_ffree, inodes })
    }

    async fn open(&self, folder: &Folder) -> storage::Result<Arc<Share>> {
        let (config, established) = (self.slot.config(), folder.history.is_established() || folder.abilities.read_only);
        let (mount, follow_symlinks) = (Arc::clone(&folder.mount), config.follow_symlinks);
        let setting = Setting { mount, cluster: Some(Arc::new(self.cluster.clone())), follow_symlinks };
        let (id, host_view) = (config.volume, config.host_view());
        let opened = self.on_path(move |path| {
            if !established {
                History::note_probed(path)?;
            }
            let volume = Volume::open_as(path, id, setting, host_view)?;
            match Share::journal_of(&volume) {
                // These errors are temporary, so the next look tries again. GlusterFS reports a folder as missing while another node makes it.
                Some(Err(error @ (storage::Error::NotFound | storage::Error::Busy | storage::Error::Exhausted))) => Err(error),
                journal => Ok((journal, volume)),
            }
        });
        let (journal, volume) = opened.await?;
        // A user of the host may have put a symbolic link into the path since the last look.
        let (opened, is_allowed) = (volume.clone(), self.check_folder().await?.is_ok());
        let identity = folder.identity;
        if !is_allowed || !self.on_path(move |path| Ok(opened.is_at(path)? && look_at(path)?.0 == identity)).await? {
            return Err(storage::Error::NotFound);
        }
        self.check_write_cache(folder).await?;
        Ok(Arc::new(Share::new(Arc::clone(&self.slot.registration), volume, journal, Some(Arc::clone(&self.shares.signals)))))
    }

    /// Fails unless the share's path still leads to the folder that the node serves.
    async fn check_path(&self, share: &Share) -> Result<(), Vec<String>> {
        let volume = share.volume.clone();
        // The key may have changed while the node opened the share.
        volume.set_snapshot_folder(share.config().snapshots.as_ref());
        let look = move |path: &Path| {
            volume.expire_cache();
            volume.is_at(path)
        };
        match self.on_path(look).await {
            Ok(true) => Ok(()),
            Ok(false) | Err(storage::Error::NotFound) => Err(vec!["its path leads to another folder than before".to_owned()]),
            Err(error) => Err(unusable(share, error)),
        }
    }

    /// A full check reads the size and the free space anew. Any other check keeps the last figures.
    async fn space_at(&self, folder: &Folder, scope: CheckScope) -> Option<pb::ShareSpace> {
        match scope {
            CheckScope::MembersOnly => self.slot.state.borrow().space,
            CheckScope::Full => self.space(folder).await,
        }
    }

    /// Looks at a share that is served. The error says why it must not be served any longer.
    async fn check(&mut self, folder: &mut Folder, share: &Arc<Share>, scope: CheckScope) -> Result<(), Vec<String>> {
        if scope == CheckScope::Full {
            self.check_path(share).await?;
            self.watch_for_copies(share).await?;
        }
        let reach = self.slot.reach.lock().clone();
        let is_compared = match reach {
            Some(reach) if scope == CheckScope::Full => self.on_file_system(move || reach.is_current()).await == Ok(true),
            reach => reach.is_some(),
        };
        if !is_compared {
            let reach = self.on_path(Reach::of).await.map_err(|error| unusable(share, error))?;
            let reach = Arc::new(reach);
            if let Some(refusal) = self.overlap(&reach).await.map_err(|error| unusable(share, error))? {
                return Err(vec![refusal]);
            }
            self.announce(reach).await.map_err(|unanswered| vec![unanswered.to_string()])?;
            // Reading the claims would write into the mount point of a file system that is gone.
            self.check_path(share).await?;
            // An older share that has made this one compare again may have left the folder already.
            if !folder.abilities.read_only && self.was_displaced().await.map_err(|error| unusable(share, error))? {
                return Err(vec![other_volumes::BYPASSED.to_owned()]);
            }
        }
        let members = self.shares.members().unwrap_or_default();
        if let Some(conflict) = self.id_conflict(true, &members) {
            return Err(vec![conflict]);
        }
        if folder.abilities.read_only {
            if !share.config().read_only {
                return Err(vec!["its file system is mounted read-only".to_owned()]);
            }
            self.report(folder.state(share, &[], self.space_at(folder, scope).await));
            return Ok(());
        }
        if scope == CheckScope::Full
            && let Err(error) = self.try_again(folder).await
        {
            tracing::debug!(share = self.slot.config().name, %error, "cannot try the file system; the node tries again at its next check");
        }
        let relations = self.compare(folder, &members, true).await;
        let refusals = self.refusals(folder).await.map_err(|error| unusable(share, error))?;
        if !refusals.is_empty() {
            return Err(refusals);
        }
        let better = verdict::named(&relations, &[Relation::ServesOther]);
        if folder.probes.is_empty() && !better.is_empty() {
            return Err(vec![verdict::differs_from(&better)]);
        }
        let is_known = |(name, relation): &(&str, Relation)| {
            *relation == Relation::Without || folder.probes.get(*name).is_some_and(Probes::are_conclusive)
        };
        folder.mount.set_caches((!folder.probes.is_empty() && relations.iter().all(is_known)).then_some(folder.caches));
        self.report(folder.state(share, &relations, self.space_at(folder, scope).await));
        if !std::mem::replace(&mut self.migrated, true) {
            // All shares have these few threads, since each needs one at the same moment.
            static MIGRATIONS: LazyLock<Threads> = LazyLock::new(|| Threads::new(LOOKS_AT_ONCE));
            let share = Arc::clone(share);
            MIGRATIONS.run_detached(move || serve::migrate(&share));
        }
        Ok(())
    }

    /// Shows the state to clients and operators, and logs each new problem.
    fn report(&mut self, state: State) {
        if !state.undecided || self.begun.elapsed() > QUIET_FOR {
            let how = if state.served.is_some() { "served with a warning" } else { "not served" };
            for problem in state.problems.iter().filter(|problem| !self.logged.contains(problem)) {
                tracing::warn!(share = self.slot.config().name, "the share is {how}: {problem}");
            }
            self.logged.clone_from(&state.problems);
        }
        self.slot.state.send_replace(state);
    }

    async fn on_path<T: Send + 'static>(
        &self,
        work: impl FnOnce(&Path) -> storage::Result<T> + Send + 'static,
    ) -> storage::Result<T> {
        let path = self.slot.config().path.clone();
        self.on_file_system(move || work(&path)).await
    }

    /// Waits for the file system. If that takes long, operators and the address pool learn that it
    /// hangs.
    async fn on_file_system<T: Send + 'static>(
        &self,
        work: impl FnOnce() -> storage::Result<T> + Send + 'static,
    ) -> storage::Result<T> {
        let mut working = std::pin::pin!(self.slot.supervisor_thread.run(work));
        if let Ok(done) = timeout(Share::HANGS_AFTER, &mut working).await {
            return done;
        }
        tracing::warn!(share = self.slot.config().name, "the share's file system does not answer");
        self.slot.state.send_modify(|state| (state.hangs, state.problems) = (true, vec![rpc::HANGS.to_owned()]));
        let done = working.await;
        // The next report follows the probes, which can take a minute on storage that is busy.
        self.slot.state.send_modify(|state| {
            if state.served.is_some() {
                (state.hangs, state.problems) = (false, Vec::new());
            }
        });
        done
    }
}

fn unusable(share: &Share, error: storage::Error) -> Vec<String> {
    vec![format!("its folder cannot be used: {}", Abilities::explain_error(&share.config().path, error))]
}

/// The device and inode of a folder, and its history.
fn look_at(path: &Path) -> storage::Result<((u64, u64), History)> {
    let facts = rustix::fs::stat(path)?;
    Ok(((facts.st_dev, facts.st_ino), History::of(path)?))
}
