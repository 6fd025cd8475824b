//! The list of a node's shares. No other part of the server keeps one.

use std::collections::{BTreeMap, BTreeSet};
use std::path::PathBuf;
use std::sync::atomic::AtomicBool;
use std::sync::{Arc, OnceLock};

use lease::{ShareId, VolumeId};
use parking_lot::Mutex;
use policy::{ServerRules, ShareConfig, ShareSpec};
use rpc::NearTable;
use tenure_sdk::Admin;
use tokio::sync::{Notify, watch};
use tokio::time::Instant;

use super::console::Console;
use super::list::List;
use super::members::{Member, Members};
use super::slot::{Slot, State};
use crate::base::budget::TableBudget;
use crate::base::notify::Signals;
use crate::base::settings::Settings;
use crate::share::Share;
use crate::share::security::Ids;
use crate::table::fencing::Fencing;

/// The shares of a node: those in its configuration, and those in the cluster's catalog.
#[derive(Debug, Default)]
pub struct Shares {
    pub(super) list: watch::Sender<Arc<List>>,
    /// The volumes of the shares that have left the list.
    pub(super) removed: Mutex<BTreeSet<VolumeId>>,
    /// See [`Shares::set_former_folders`].
    pub(super) former_folders: Mutex<BTreeSet<PathBuf>>,
    pub(super) server_rules: watch::Sender<ServerRules>,
    pub(super) settings: Arc<Settings>,
    pub(super) console: OnceLock<Arc<dyn Console>>,
    /// True if all shares in the node's configuration have early answers. It never changes, since
    /// clients drop a server whose capabilities do.
    pub no_folder_leases: bool,
    pub(super) members: watch::Sender<Members>,
    /// Notified when the other members are to be asked now.
    pub(super) members_wanted: Notify,
    /// Changes whenever a share is withdrawn.
    pub(super) withdrawals: watch::Sender<()>,
    pub(super) running: OnceLock<Running>,
    pub(super) signals: Arc<Signals>,
    pub(super) fencing: Arc<Fencing>,
    pub(super) table_budget: Arc<TableBudget>,
    /// See [`Shares::note_ceph_daemon_away`].
    pub(super) is_ceph_daemon_away: AtomicBool,
    /// For each file system's device, the time at which the node last had a share on it checked.
    pub(super) device_checks: Mutex<BTreeMap<u64, Instant>>,
    /// Held during a regular scan, so that the node scans one share at a time.
    pub(super) scan_turn: tokio::sync::Mutex<()>,
    /// See [`Shares::with_audit_spool`].
    pub(super) audit_spool: Option<PathBuf>,
}

/// What the shares know once their node runs.
#[derive(Debug)]
pub(super) struct Running {
    pub(super) node: String,
    pub(super) near: NearTable,
    pub(super) others: Admin,
    pub(super) ids: Ids,
}

impl Shares {
    /// None of them is served yet.
    pub fn new(configs: &[ShareConfig]) -> Shares {
        let no_folder_leases = !configs.is_empty() && configs.iter().all(|config| config.early_answers);
        let shares = Shares { no_folder_leases, ..Shares::default() };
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
}
