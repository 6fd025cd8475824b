//! The list of a node's shares, each served or not. No other part of the server keeps one.
//!
//! A node of a cluster serves a share only while its folder is the one that the other nodes have. `members` asks the other nodes what they serve,
//! `supervisor` probes one folder with them, and `verdict` decides.

mod answer;
mod calls;
mod cluster;
mod console;
mod describe;
mod fencing;
mod find;
mod folder;
mod ids;
mod inner;
mod list;
mod members;
mod outage;
mod overlaps;
mod pace;
mod permissions;
mod snapshots;
mod supervisor;
mod upkeep;
mod users;
mod verdict;

use std::collections::BTreeSet;
use std::path::PathBuf;
use std::sync::atomic::AtomicBool;
use std::sync::{Arc, OnceLock};
use std::time::Duration;

use futures::future::BoxFuture;
use identity::Token;
use identity::auth::Users;
use lease::{ShareId, VolumeId};
use parking_lot::Mutex;
use rpc::proto::v1 as pb;
use rpc::{NearShares, NearTable};
use storage::Threads;
use tenure_boxed::boxed;
use tenure_sdk::Admin;
use tokio::sync::{Notify, watch};

pub(crate) use self::calls::Calls;
pub use self::calls::LateChange;
pub use self::console::{ClusterOpen, ClusterSession, Console, is_at_or_below, is_wanted, means_user};
pub use self::fencing::{Busy, FenceOrders};
use self::list::List;
pub use self::list::ShareSource;
pub use self::members::Member;
pub use self::outage::{Outage, Round};
pub use self::permissions::may_chown;
pub use self::snapshots::{LateClient, Snapshotting};
use crate::config::ShareConfig;
use crate::notify::Signals;
use crate::rules::{ServerRules, ShareSpec};
use crate::service::Service;
use crate::share::{Registration, Share, Warnings};
use crate::traffic::Traffic;

/// How long a client that connects waits for a node that is still comparing its folder.
const COMPARISON_WAIT_MAX: Duration = Duration::from_secs(5);
/// How long another node may take to compare its users. `tenure doctor` waits three seconds for the result.
const USERS_WITHIN: Duration = Duration::from_secs(2);
/// Probes of one share that a node answers at a time. On a file system that hangs each keeps a thread.
const PROBES_MAX: usize = 8;

/// The shares of a node: those in its configuration, and those in the cluster's catalog.
#[derive(Debug)]
pub struct Shares {
    list: watch::Sender<Arc<List>>,
    /// The volumes of the shares that have left the list.
    removed: Mutex<BTreeSet<VolumeId>>,
    /// See [`Shares::set_former_folders`].
    former_folders: Mutex<BTreeSet<PathBuf>>,
    server_rules: watch::Sender<ServerRules>,
    source: OnceLock<Arc<dyn ShareSource>>,
    console: OnceLock<Arc<dyn Console>>,
    /// See [`Shares::grant_no_folder_leases`].
    no_folder_leases: bool,
    members: watch::Sender<members::Members>,
    /// Notified when the other members are to be asked now.
    members_wanted: Notify,
    /// Changes whenever a share is withdrawn.
    withdrawals: watch::Sender<()>,
    running: OnceLock<Running>,
    signals: Arc<Signals>,
    pub(crate) fencing: fencing::Fencing,
    pub(crate) table_budget: Arc<crate::budget::TableBudget>,
    /// See [`Shares::note_ceph_daemon_away`].
    is_ceph_daemon_away: AtomicBool,
    device_checks: pace::DeviceChecks,
}

/// What the shares know once their node runs.
#[derive(Debug)]
struct Running {
    node: String,
    near: NearTable,
    others: Admin,
    users: Users,
    service: watch::Receiver<Option<Arc<Service>>>,
}

/// One of them.
#[derive(Debug)]
pub struct Slot {
    registration: Arc<Registration>,
    state: watch::Sender<State>,
    probes: Threads,
    findings: Arc<Mutex<answer::Findings>>,
    /// None until the supervisor has compared the folder with those of the other shares.
    reach: Mutex<Option<Arc<storage::Reach>>>,
    storage: Mutex<Option<storage::Storage>>,
    write_cache: Mutex<Option<storage::WriteCache>>,
    /// Runs the supervisor's calls. They do not share the clients' threads, so that a long queue is
    /// not mistaken for a file system that hangs.
    supervisor_thread: Threads,
    try_threads: Threads,
    outage: Mutex<Outage>,
}

/// See [`pb::ShareStatus`].
#[derive(Debug, Clone, Default)]
#[expect(clippy::struct_excessive_bools, reason = "they are the fields of the status")]
struct State {
    served: Option<Arc<Share>>,
    /// The share is not served only because answers of other nodes are missing.
    undecided: bool,
    /// The share is served, but its file system does not answer.
    hangs: bool,
    confirmed: bool,
    established: bool,
    problems: Vec<String>,
    file_system: String,
    space: Option<pb::ShareSpace>,
}

impl Shares {
    /// None of them is served yet.
    pub fn new(configs: &[ShareConfig]) -> Shares {
        let (list, removed, server_rules, source, members, members_wanted, withdrawals, running, signals, fencing) =
            Default::default();
        let no_folder_leases = !configs.is_empty() && configs.iter().all(|config| config.early_answers);
        let shares = Shares {
            list,
            removed,
            former_folders: Mutex::default(),
            server_rules,
            source,
            console: OnceLock::new(),
            no_folder_leases,
            members,
            members_wanted,
            withdrawals,
            running,
            signals,
            fencing,
            table_budget: Arc::default(),
            is_ceph_daemon_away: false.into(),
            device_checks: pace::DeviceChecks::default(),
        };
        shares.replace(configs.iter().cloned().map(ShareSpec::from).collect());
        shares
    }

    /// Serves all shares without asking any other node. The error has the name of the share that cannot be opened.
    pub fn serve_alone(&self) -> Result<(), (String, storage::Error)> {
        for slot in self.iter() {
            let share = Share::open_alone(Arc::clone(&slot.registration)).map_err(|error| (slot.config().name.clone(), error))?;
            slot.state.send_replace(State { served: Some(Arc::new(share)), established: true, ..State::default() });
        }
        Ok(())
    }

    /// True if all shares in the node's configuration have early answers. It never changes, since clients drop a server whose capabilities do.
    pub fn grant_no_folder_leases(&self) -> bool {
        self.no_folder_leases
    }

    pub(crate) fn withdrawals(&self) -> watch::Receiver<()> {
        self.withdrawals.subscribe()
    }

    /// The other members, with their last answers. None while this node belongs to no cluster.
    pub fn members(&self) -> Option<Arc<[Member]>> {
        self.members.borrow().clone()
    }

    /// The number of shares that work on another node and not on this one.
    pub fn lacking(&self) -> usize {
        let lacks = |slot: &Arc<Slot>| match (slot.served_now(), slot.config().volume) {
            (Some(_), volume) => self.hangs_alone(volume),
            (None, volume) => self.is_served_elsewhere(volume),
        };
        self.iter().filter(lacks).count()
    }

    /// True if another node has lately said that it serves this volume. A node numbers a volume as its share.
    pub(crate) fn is_served_elsewhere(&self, volume: VolumeId) -> bool {
        let serves = |member: &Member| member.share(ShareId::new(volume.get())).is_some_and(|share| share.served && !share.hangs);
        self.members.borrow().as_ref().is_some_and(|members| members.iter().any(serves))
    }

    /// Serves each share while its folder is the right one. `service` has the node's present incarnation. It never returns.
    pub fn supervise(
        &self,
        near: NearTable,
        others: Admin,
        users: Users,
        service: watch::Receiver<Option<Arc<Service>>>,
    ) -> BoxFuture<'_, ()> {
        let cluster = cluster::NodeCluster::new(service.clone());
        self.running.get_or_init(|| Running {
            node: near.node().to_string(),
            near: near.clone(),
            others: others.clone().within(USERS_WITHIN),
            users,
            service,
        });
        Box::pin(async move {
            // Until the cluster reaches the serving level, an older node may serve these folders. It
            // could not read what this node writes there.
            near.await_serving_level().await;
            let signals = self.signals.follow(&near, &others);
            let (members, sweep) = (members::follow(self, &near, &others), self.fencing.unstored.sweep(&self.fencing.calls));
            let budget = self.table_budget.follow(self, &near, &others);
            tokio::join!(members, supervisor::run_all(self, &cluster, &others), signals, sweep, self.watch_for_outages(), budget);
        })
    }
}

impl Slot {
    fn new(spec: ShareSpec) -> Slot {
        let problems = vec!["the node has not looked at its folder yet".to_owned()];
        let (spec, removed, traffic) = (Arc::new(spec).into(), tokio_util::sync::CancellationToken::new(), Traffic::default());
        Slot {
            registration: Arc::new(Registration {
                spec,
                removed,
                traffic,
                limiter: crate::rate::Limiter::default(),
                warnings: Warnings::default(),
                quota: Mutex::default(),
            }),
            state: watch::Sender::new(State { undecided: true, problems, ..State::default() }),
            probes: Threads::new(PROBES_MAX),
            findings: Arc::default(),
            reach: Mutex::default(),
            storage: Mutex::default(),
            write_cache: Mutex::default(),
            supervisor_thread: Threads::new(1),
            try_threads: Threads::new(outage::TRIES_MAX),
            outage: Mutex::default(),
        }
    }

    /// Its settings at this moment.
    pub fn config(&self) -> Arc<ShareSpec> {
        Arc::clone(&self.registration.spec.read())
    }

    /// The counters of its requests.
    pub fn traffic(&self) -> &Traffic {
        &self.registration.traffic
    }

    /// The reads and writes that its rate limits have let through on this node.
    pub fn limited(&self) -> crate::Rates {
        self.registration.limiter.passed()
    }

    /// Says what each other node has lately used of its rate limits, in a second.
    pub fn note_rates_elsewhere(&self, others: Vec<crate::Rates>) {
        self.registration.limiter.note_others(others);
    }

    /// The share's space within its quota, if the node knows it.
    pub fn space(&self) -> Option<pb::ShareSpace> {
        let mut space = self.state.borrow().space?;
        if let Some(quota) = *self.registration.quota.lock() {
            (space.size_bytes, space.free_bytes) = (space.size_bytes.min(quota.size_bytes), space.free_bytes.min(quota.free_bytes));
        }
        Some(space)
    }

    /// Waits until the node serves the share or knows why it cannot. The error says why it does not serve it.
    #[boxed]
    pub async fn decided(&self) -> Result<(), String> {
        self.served().await.map(drop).ok_or_else(|| self.state.borrow().problems.join("; "))
    }

    /// True if this user may see the share in a list. That may wait for its file system.
    #[boxed]
    pub async fn is_shown_to(&self, token: &Arc<Token>) -> bool {
        let config = self.config();
        if !config.admits(token) || !config.hide_if_denied {
            return config.admits(token);
        }
        let Some(share) = self.served_now().filter(|_| self.is_working()) else { return false };
        share.may_list(Arc::clone(token)).await
    }

    /// The share, if it is served. It waits for a moment if the node has not decided yet.
    #[boxed]
    pub async fn served(&self) -> Option<Arc<Share>> {
        let mut state = self.state.subscribe();
        tokio::time::timeout(COMPARISON_WAIT_MAX, state.wait_for(|state| !state.undecided)).await.ok()?.ok()?.served.clone()
    }

    /// True if the share is served and its file system answers.
    pub fn is_working(&self) -> bool {
        let state = self.state.borrow();
        state.served.is_some() && !state.hangs
    }

    /// The share, if it is served at this moment.
    pub fn served_now(&self) -> Option<Arc<Share>> {
        self.state.borrow().served.clone()
    }
}

impl NearShares for Shares {
    fn statuses(&self) -> Vec<pb::ShareStatus> {
        let status = |slot: Arc<Slot>| {
            let State { served, undecided: _, hangs, confirmed, established, mut problems, file_system, space: _ } =
                slot.state.borrow().clone();
            if let Some((_, hang)) = self.hang_of(&slot) {
                problems.retain(|problem| problem != rpc::HANGS);
                problems.push(hang);
            }
            if slot.config().inside.is_none() {
                problems.extend(self.fencing.damage.lock().warnings(slot.config().volume));
            }
            if served.is_some() {
                problems.extend(slot.registration.warnings.all());
                problems.extend(slot.config().schedule_problem.iter().map(|why| format!("its schedule of snapshots fails: {why}")));
            }
            let (id, name) = (slot.config().share.get(), slot.config().name.clone());
            pb::ShareStatus { id, name, served: served.is_some(), hangs, confirmed, established, problems, file_system }
        };
        self.iter().map(status).collect()
    }

    fn are_awaited(&self) -> bool {
        self.source.get().is_some_and(|source| !source.has_caught_up())
    }

    fn custody(&self) -> lease::CustodyCounts {
        let service = self.running.get().and_then(|running| running.service.borrow().clone());
        service.and_then(|service| service.table.with_custodian(|custodian, _| custodian.counts())).unwrap_or_default()
    }

    fn await_changes(&self, request: pb::AwaitChangesRequest) -> BoxFuture<'_, pb::AwaitChangesResponse> {
        Box::pin(self.signals.answer(request))
    }

    fn find(&self, request: pb::FindFileRequest) -> BoxFuture<'_, pb::FindFileResponse> {
        Box::pin(find::find(self, request))
    }

    fn all_work(&self) -> bool {
        // Before its first incarnation, the node may not know the catalog's shares yet.
        self.service().is_some() && self.iter().all(|slot| slot.is_working())
    }

    fn probe(&self, request: pb::ProbeShareRequest) -> BoxFuture<'_, Result<pb::ProbeShareResponse, String>> {
        Box::pin(async move { self.slot(request.share)?.answer_probe(request).await })
    }

    fn take_probe_turn(&self, request: pb::TakeProbeTurnRequest) -> BoxFuture<'_, Result<pb::TakeProbeTurnResponse, String>> {
        Box::pin(async move { self.slot(request.share)?.take_turn(request).await })
    }

    fn describe(&self) -> BoxFuture<'_, pb::DescribeSharesResponse> {
        Box::pin(self.description())
    }

    fn compare_users(&self, request: pb::CompareUsersRequest) -> BoxFuture<'_, Result<pb::CompareUsersResponse, String>> {
        Box::pin(async move { Ok(self.user_buckets().await.ok_or("the node's SMB server has not started yet")?.answer(&request)) })
    }
}
