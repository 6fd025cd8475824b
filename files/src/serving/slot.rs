//! One share of a node's list, served or not.

use std::sync::Arc;
use std::sync::atomic::Ordering;
use std::time::Duration;

use identity::Token;
use parking_lot::Mutex;
use policy::ShareSpec;
use rpc::proto::v1 as pb;
use storage::Threads;
use tenure_boxed::boxed;
use tokio::sync::watch;

use super::answer::Findings;
use super::rounds::Outage;
use crate::base::rate::Rates;
use crate::base::registration::Registration;
use crate::base::traffic::Traffic;
use crate::share::Share;

/// How long a client that connects waits for a node that is still comparing its folder.
const COMPARISON_WAIT_MAX: Duration = Duration::from_secs(5);
/// Probes of one share that a node answers at a time. On a file system that hangs each keeps a thread.
pub(super) const PROBES_MAX: usize = 8;
/// The most tries of one share that may hang at a time. Each try blocks a thread.
pub(super) const TRIES_MAX: usize = 4;

/// A share in the node's list.
#[derive(Debug)]
pub struct Slot {
    pub(super) registration: Arc<Registration>,
    pub(super) state: watch::Sender<State>,
    pub(super) probes: Threads,
    pub(super) findings: Arc<Mutex<Findings>>,
    /// None until the supervisor has compared the folder with those of the other shares.
    pub(super) reach: Mutex<Option<Arc<storage::Reach>>>,
    pub(super) write_cache: Mutex<Option<storage::WriteCache>>,
    /// Runs the supervisor's calls. They do not share the clients' threads, so that a long queue is
    /// not mistaken for a file system that hangs.
    pub(super) supervisor_thread: Threads,
    pub(super) try_threads: Threads,
    pub(super) outage: Mutex<Outage>,
    pub(super) scanning: Scanning,
}

/// This node's counts of a share's files.
#[derive(Debug, Default)]
pub(super) struct Scanning {
    /// True from an operator's request, or from the start of a regular scan, to the scan's end.
    pub(super) is_wanted: watch::Sender<bool>,
    /// The reason why the last scan has failed.
    pub(super) problem: Mutex<Option<storage::Error>>,
}

/// See [`pb::ShareStatus`].
#[derive(Debug, Clone, Default)]
#[expect(clippy::struct_excessive_bools, reason = "they are the fields of the status")]
pub(crate) struct State {
    pub(super) served: Option<Arc<Share>>,
    /// The share is not served only because answers of other nodes are missing.
    pub(super) undecided: bool,
    /// The share is served, but its file system does not answer.
    pub(super) hangs: bool,
    pub(super) confirmed: bool,
    pub(super) established: bool,
    pub(super) problems: Vec<String>,
    pub(super) file_system: String,
    pub(super) space: Option<pb::ShareSpace>,
}

impl Slot {
    pub(super) fn new(spec: ShareSpec) -> Slot {
        let problems = vec!["the node has not looked at its folder yet".to_owned()];
        Slot {
            registration: Arc::new(Registration::new(spec)),
            state: watch::Sender::new(State { undecided: true, problems, ..State::default() }),
            probes: Threads::new(PROBES_MAX),
            findings: Arc::default(),
            reach: Mutex::default(),
            write_cache: Mutex::default(),
            supervisor_thread: Threads::new(1),
            try_threads: Threads::new(TRIES_MAX),
            outage: Mutex::default(),
            scanning: Scanning::default(),
        }
    }

    /// Its settings at this moment.
    pub fn config(&self) -> Arc<ShareSpec> {
        self.registration.config()
    }

    /// The counters of its requests.
    pub fn traffic(&self) -> &Traffic {
        &self.registration.traffic
    }

    /// The reads and writes that its rate limits have let through on this node.
    pub fn limited(&self) -> Rates {
        self.registration.limiter.passed()
    }

    /// Says what each other node has lately used of its rate limits, in a second.
    pub fn note_rates_elsewhere(&self, others: Vec<Rates>) {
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

    /// The used percentage of the fullest quota inside the share, such as a home's. It is 0 on all
    /// nodes but one.
    pub fn fullest_quota_percent(&self) -> u64 {
        self.registration.fullest_quota.load(Ordering::Relaxed)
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
