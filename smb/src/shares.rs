//! The shares in a node's configuration, each served or not.
//!
//! A node of a cluster serves a share only while its folder is the one that the other nodes have. `members` asks the other nodes what they serve,
//! `supervisor` probes one folder with them, and `verdict` decides.

mod answer;
mod describe;
mod folder;
mod ids;
mod members;
mod supervisor;
mod table;
mod users;
mod verdict;

use std::panic::AssertUnwindSafe;
use std::sync::{Arc, OnceLock};
use std::time::Duration;

use futures::future::{BoxFuture, join_all};
use lease::{ShareId, VolumeId};
use parking_lot::Mutex;
use rpc::client::Admin;
use rpc::proto::v1 as pb;
use rpc::{NearShares, NearTable};
use tokio::sync::{Semaphore, watch};

use crate::config::ShareConfig;
use crate::life::Life;
use crate::share::Share;

/// How long a client that connects waits for a node that is still comparing its folder.
const COMPARISON_WAIT_MAX: Duration = Duration::from_secs(5);
/// How long another node may take to compare its users. `tenure doctor` waits three seconds for the result.
const USERS_WITHIN: Duration = Duration::from_secs(2);
/// Probes of one share that a node answers at a time. On a file system that hangs each keeps a thread.
const PROBES_MAX: usize = 8;

/// The shares in a node's configuration.
#[derive(Debug)]
pub struct Shares {
    slots: Vec<Slot>,
    members: watch::Sender<members::Members>,
    life: OnceLock<watch::Receiver<Option<Arc<Life>>>>,
    /// The name of this node, and its client of the other members. Programs may rely on `Shares` being unwind safe, and each call of the client stands alone.
    cluster: OnceLock<(String, AssertUnwindSafe<Admin>)>,
}

/// One of them.
#[derive(Debug)]
pub(crate) struct Slot {
    pub(crate) config: ShareConfig,
    state: watch::Sender<State>,
    probes: Arc<Semaphore>,
    findings: Arc<Mutex<answer::Findings>>,
    /// See [`Shares::with_settings`].
    further_settings: Vec<(&'static str, String)>,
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
        let state =
            State { undecided: true, problems: vec!["the node has not looked at its folder yet".to_owned()], ..State::default() };
        let slot = |config: &ShareConfig| Slot {
            config: config.clone(),
            state: watch::Sender::new(state.clone()),
            probes: Arc::new(Semaphore::new(PROBES_MAX)),
            findings: Arc::default(),
            further_settings: Vec::new(),
        };
        Shares {
            slots: configs.iter().map(slot).collect(),
            members: watch::Sender::default(),
            life: OnceLock::new(),
            cluster: OnceLock::new(),
        }
    }

    /// Adds keys and values of each share's configuration that the SMB server does not use, so that `tenure doctor` compares them too.
    #[must_use]
    pub fn with_settings(mut self, settings: impl Fn(ShareId) -> Vec<(&'static str, String)>) -> Shares {
        for slot in &mut self.slots {
            slot.further_settings = settings(slot.config.share);
        }
        self
    }

    fn slot(&self, id: u64) -> Result<&Slot, &'static str> {
        self.iter().find(|slot| slot.config.share.get() == id).ok_or("the node has no such share")
    }

    pub(crate) fn iter(&self) -> impl Iterator<Item = &Slot> {
        self.slots.iter()
    }

    /// The other members, with their last answers.
    pub(crate) fn members(&self) -> members::Members {
        self.members.borrow().clone()
    }

    /// True if another node has lately said that it serves this volume. A node numbers a volume as its share.
    pub(crate) fn is_served_elsewhere(&self, volume: VolumeId) -> bool {
        let serves =
            |member: &members::Member| member.share(ShareId::new(volume.get())).is_some_and(|share| share.served && !share.hangs);
        self.members.borrow().as_ref().is_some_and(|members| members.iter().any(serves))
    }

    /// Serves each share while its folder is the right one. It never returns.
    pub(crate) async fn supervise(&self, near: NearTable, others: Admin, life: watch::Receiver<Option<Arc<Life>>>) {
        let members = self.members.subscribe();
        self.life.get_or_init(|| life.clone());
        self.cluster.get_or_init(|| (near.node().to_string(), AssertUnwindSafe(others.clone().within(USERS_WITHIN))));
        let own_ids = self.iter().map(|slot| slot.config.share.get()).collect();
        let table = Arc::new(table::Table::new(near.clone(), members.clone(), life));
        let supervisors = self.iter().map(|slot| supervisor::run(slot, &own_ids, &table, &others, members.clone()));
        tokio::join!(members::follow(self, &near, &others), join_all(supervisors));
    }
}

impl Slot {
    /// Serves the share without asking any other node.
    pub(crate) fn serve_alone(&self, share: Share) {
        self.state.send_replace(State { served: Some(Arc::new(share)), established: true, ..State::default() });
    }

    /// The share, if it is served. It waits for a moment if the node has not decided yet.
    pub(crate) async fn served(&self) -> Option<Arc<Share>> {
        let mut state = self.state.subscribe();
        tokio::time::timeout(COMPARISON_WAIT_MAX, state.wait_for(|state| !state.undecided)).await.ok()?.ok()?.served.clone()
    }

    /// True if the share is served and its file system answers.
    pub(crate) fn is_working(&self) -> bool {
        let state = self.state.borrow();
        state.served.is_some() && !state.hangs
    }

    /// The share, if it is served at this moment.
    pub(crate) fn served_now(&self) -> Option<Arc<Share>> {
        self.state.borrow().served.clone()
    }
}

impl NearShares for Shares {
    fn statuses(&self) -> Vec<pb::ShareStatus> {
        let status = |slot: &Slot| {
            let State { served, undecided: _, hangs, confirmed, established, problems, file_system, space: _ } =
                slot.state.borrow().clone();
            let (id, name) = (slot.config.share.get(), slot.config.name.clone());
            pb::ShareStatus { id, name, served: served.is_some(), hangs, confirmed, established, problems, file_system }
        };
        self.iter().map(status).collect()
    }

    fn custody(&self) -> lease::CustodyCounts {
        let life = self.life.get().and_then(|life| life.borrow().clone());
        life.and_then(|life| life.table.with_custodian(|custodian, _| custodian.counts())).unwrap_or_default()
    }

    fn find(&self, request: pb::FindFileRequest) -> BoxFuture<'_, pb::FindFileResponse> {
        Box::pin(crate::find::find(self, request))
    }

    fn all_work(&self) -> bool {
        self.iter().all(Slot::is_working)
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
