//! Starting a node: puts the parts together.

use std::sync::Arc;
use std::sync::atomic::AtomicU64;
use std::time::Duration;

use openraft::SnapshotPolicy;
use openraft::async_runtime::WatchReceiver;
use openraft::storage::RaftLogStorage;
use parking_lot::Mutex;
use tokio::sync::watch;
use tokio_util::sync::CancellationToken;
use tokio_util::task::TaskTracker;

use super::Inner;
use crate::config::Config;
use crate::error::StartError;
use crate::fatal::FatalSignal;
use crate::host::{Host, Monotonic};
use crate::leadership::{Heard, Leadership, watch_leadership};
use crate::machine::{Logged, Machine, MachineConfig, MachineHandle, Opened, Raft, SharedMachine};
use crate::membership::finish_changes;
use crate::network::Links;
use crate::peer::PeerEndpoint;
use crate::proposer::{Proposer, Terms, proposer};
use crate::read::{Asker, Reader, reader};
use crate::router::{Router, Routing, router};
use crate::rules::Rules;
use crate::storage::Store;
use crate::store::LogStore;
use crate::times::Times;
use crate::transport::Transport;
use crate::types::{Member, NodeId};
use crate::watchdog::Watchdog;

/// The shortest time that an append may go unanswered: a follower may have to wait for its disk.
const APPEND_TIMEOUT_MIN: Duration = Duration::from_secs(1);
/// The shortest time after which a request that reached the leader is brought to it again.
const REPEAT_AFTER_MIN: Duration = Duration::from_secs(1);

pub(super) async fn start(host: Host, config: Config, store: Store, transport: Arc<dyn Transport>) -> Result<Inner, StartError> {
    config.check()?;
    let Store { mut log, snapshots, checkpoint, fatal, dir } = store;
    let state = log.get_log_state().await?;
    let logged = Logged { purged: state.last_purged_log_id.map(|id| id.index), last: state.last_log_id.map(|id| id.index) };
    let opened = Machine::open(machine_config(&config), checkpoint, snapshots.clone(), logged).await?;
    let Opened { machine, keeper, refills, waiters, progress } = opened;
    let pace = machine.pace.clone();
    pace.watch_own_disk(log.gauge());
    let (machine, weak_machine) = SharedMachine::new(machine.observed(host.observer));
    let mut links = Links::new(
        config.node,
        Arc::clone(&transport),
        APPEND_TIMEOUT_MIN.max(config.election_timeout_max * 2),
        config.snapshot_timeout,
        keeper.left_behind(),
        pace.clone(),
    );
    links.learner_heartbeat = config.learner_heartbeat();
    let members = Arc::clone(&links.members);
    let raft = Raft::new(config.node, Arc::new(raft_config(&config)?), links, log.clone(), machine)
        .await
        .map_err(|error| StartError::Consensus(error.to_string()))?;
    members.get_or_init(|| raft.server_metrics());

    let stop = CancellationToken::new();
    let heard = Heard::new();
    let tasks = TaskTracker::new();
    let machine = MachineHandle::new(raft.clone(), weak_machine, waiters, progress);
    tasks.spawn(keeper.run(machine.clone(), stop.clone()));
    tasks.spawn(stop.clone().run_until_cancelled_owned(machine.clone().refill(refills)));
    let (leadership, watching) = watch_leadership(raft.server_metrics(), heard.clone(), silence_max(&config), stop.clone());
    tasks.spawn(watching);
    let (leader, watching) = watch_leader(leadership.clone());
    tasks.spawn(watching);
    let parts = Parts { clock: host.clock, config: &config, raft: &raft, machine: &machine, leadership: &leadership, stop: &stop };
    let commits = Arc::new(Times::default());
    let (proposer, proposing) = parts.proposer(Arc::clone(&commits));
    tasks.spawn(proposing);
    let (router, routing) = parts.router(Arc::clone(&transport), proposer.clone());
    tasks.spawn(routing);
    let (reader, asking) = parts.reader(Arc::clone(&transport));
    tasks.spawn(stop.clone().run_until_cancelled_owned(asking));
    tasks.spawn(parts.watchdog(&log, &fatal).run(stop.clone()));
    tasks.spawn(watch_end(raft.clone(), fatal.clone(), stop.clone()));
    tasks.spawn(stop.clone().run_until_cancelled_owned(finish_changes(raft.clone(), leadership.clone())));
    tasks.spawn(stop.clone().run_until_cancelled_owned(pace.clone().follow(config.node, raft.clone())));
    let rules = parts.rules(Arc::clone(&transport));
    tasks.spawn(rules.clone().keep(proposer.clone(), config.request_timeout, stop.clone()));
    let peer = {
        let (raft, proposer, leadership) = (raft.clone(), proposer.clone(), leadership.clone());
        PeerEndpoint { raft, proposer, leadership, snapshots, heard, pace, rule_level: rules.level }
    };
    Ok(Inner {
        config,
        raft,
        machine,
        router,
        proposer,
        reader,
        commits,
        leadership,
        leader,
        transport,
        rules,
        peer,
        attachments: AtomicU64::new(1),
        may_lead: true.into(),
        ordering: tokio::sync::Mutex::default(),
        fatal,
        stop,
        tasks,
        log,
        dir: Mutex::new(dir),
    })
}

/// What the tasks of a node are made of.
struct Parts<'a> {
    clock: Monotonic,
    config: &'a Config,
    raft: &'a Raft,
    machine: &'a MachineHandle,
    leadership: &'a watch::Receiver<Leadership>,
    stop: &'a CancellationToken,
}

impl Parts<'_> {
    fn proposer(&self, commits: Arc<Times>) -> (Proposer, impl Future<Output = ()> + Send + use<>) {
        proposer(Terms {
            raft: self.raft.clone(),
            leadership: self.leadership.clone(),
            progress: self.machine.progress(),
            settings: self.config.settings.clone().in_range(),
            scan_interval: self.config.scan_interval,
            clock: self.clock.clone(),
            batches_in_flight_max: self.config.batches_in_flight_max,
            commits,
            stop: self.stop.clone(),
        })
    }

    fn router(&self, transport: Arc<dyn Transport>, proposer: Proposer) -> (Router, impl Future<Output = ()> + Send + use<>) {
        let routing = Routing {
            request_timeout: self.config.request_timeout,
            repeat_after: REPEAT_AFTER_MIN.max(self.config.election_timeout_max * 2),
        };
        let waiters = self.machine.waiters().clone();
        router(routing, transport, proposer, waiters, self.leadership.clone(), self.stop.clone())
    }

    fn reader(&self, transport: Arc<dyn Transport>) -> (Reader, impl Future<Output = ()> + Send + use<>) {
        // A read has to have time for a second question, if the first is lost.
        let call_timeout = silence_max(self.config).min(self.config.request_timeout / 2);
        reader(Asker { raft: self.raft.clone(), transport, leadership: self.leadership.clone(), call_timeout })
    }

    fn rules(&self, transport: Arc<dyn Transport>) -> Rules {
        Rules {
            node: self.config.node,
            raft: self.raft.clone(),
            transport,
            leadership: self.leadership.clone(),
            progress: self.machine.progress(),
            level: self.config.newest_rules(),
            offered: Arc::default(),
        }
    }

    fn watchdog(&self, log: &LogStore, fatal: &FatalSignal) -> Watchdog {
        Watchdog {
            node: self.config.node,
            raft: self.raft.clone(),
            gauge: log.gauge(),
            leadership: self.leadership.clone(),
            election_timeout: self.config.election_timeout_max,
            limit: self.config.sync_timeout,
            fatal: fatal.clone(),
        }
    }
}

/// Long enough for an election in between, so that a change of leaders is seen as one change.
fn silence_max(config: &Config) -> Duration {
    config.election_timeout_max * 4
}

fn machine_config(config: &Config) -> MachineConfig {
    MachineConfig {
        mailbox_effects_max: config.mailbox_effects_max,
        waiters_max: config.requests_in_flight_max,
        hash_interval_entries: config.hash_interval_entries,
        checkpoint_interval: config.checkpoint_interval,
        snapshot_entries: config.snapshot_entries,
        keep_entries: config.keep_entries,
        ..MachineConfig::default()
    }
}

fn raft_config(config: &Config) -> Result<openraft::Config, StartError> {
    openraft::Config {
        cluster_name: config.cluster.to_string(),
        heartbeat_interval: millis(config.heartbeat),
        heartbeat_min_interval: Some(millis(config.heartbeat_skipped_within())),
        election_timeout_min: millis(config.election_timeout_min),
        election_timeout_max: millis(config.election_timeout_max),
        install_snapshot_timeout: millis(config.snapshot_timeout),
        max_payload_entries: 4096,
        // The keeper decides when a snapshot is taken and up to where the log is purged: never by what consensus alone knows.
        snapshot_policy: SnapshotPolicy::Never,
        max_in_snapshot_log_to_keep: u64::MAX,
        purge_batch_size: 1,
        replication_lag_threshold: u64::MAX / 2,
        enable_pre_vote: Some(true),
        // A leader that restarts asks for votes like any other: what it had applied is not known to be committed before.
        enable_leader_restore: Some(false),
        ..openraft::Config::default()
    }
    .validate()
    .map_err(|error| StartError::Consensus(error.to_string()))
}

fn millis(duration: Duration) -> u64 {
    u64::try_from(duration.as_millis()).unwrap_or(u64::MAX)
}

/// Tells who leads, for those outside.
fn watch_leader(
    mut leadership: watch::Receiver<Leadership>,
) -> (watch::Receiver<Option<(NodeId, Member)>>, impl Future<Output = ()> + Send + 'static) {
    let (tx, rx) = watch::channel(leadership.borrow_and_update().leader.clone());
    let task = async move {
        while leadership.changed().await.is_ok() {
            let leader = leadership.borrow_and_update().leader.clone();
            tx.send_if_modified(|before| {
                let modified = *before != leader;
                *before = leader;
                modified
            });
        }
    };
    (rx, task)
}

/// Reports when consensus has ended by itself.
async fn watch_end(raft: Raft, fatal: FatalSignal, stop: CancellationToken) {
    // The full metrics change several times for each entry, and would wake this task and a second thread each time.
    let mut roles = raft.server_metrics();
    let ended = stop.run_until_cancelled(async { while roles.changed().await.is_ok() {} }).await;
    if ended.is_some() && !stop.is_cancelled() {
        let error = raft.metrics().borrow_watched().running_state.clone().err();
        fatal.report(error.map_or_else(|| "the Raft task has stopped unexpectedly".to_owned(), |error| error.to_string()));
    }
}
