//! Floor 2: the link to the lease table. A [`Service`] is one incarnation of a node's file service
//! there, with its registration, its fence and its sessions. It knows files by their keys and
//! handles, and knows no share and no client's open.
//!
//! When the incarnation ends, all of its sessions and opens end. The next one begins with nothing.

mod calls;
mod creating;
mod deletion;
pub(crate) mod fencing;
mod intents;
mod locks;
mod own_node;
mod promises;
mod sessions;
mod stranded;
mod unrecorded;
pub(crate) mod unstored;

use std::collections::BTreeSet;
use std::num::NonZeroU64;
use std::sync::atomic::{AtomicBool, AtomicU64, Ordering};
use std::sync::{Arc, OnceLock};
use std::time::{Duration, Instant};

use lease::{AddressOffer, Command, Custodian, FileKey, Incarnation, IntentCounts, ServerId, State};
use parking_lot::Mutex;
use rpc::NearTable;
use tenure_boxed::boxed;
use tenure_sdk::{Attached, ClientError, Fence, Server, ServerOptions};
use tokio::sync::{Semaphore, watch};
use tokio_util::task::TaskTracker;

pub use self::calls::LateChange;
pub(crate) use self::creating::{EarlierLookup, Maker};
use self::fencing::Fencing;
pub(crate) use self::intents::{NamesMark, open_at};
pub(crate) use self::locks::Lock;
pub use self::own_node::OwnNode;
pub use self::sessions::{NfsListener, NfsNotice};
pub(crate) use self::unrecorded::{NeedsNoGrant, Unrecorded};
pub use self::unstored::FenceOrders;
use crate::base::budget::TableBudget;
use crate::base::settings::Settings;
use crate::base::version_paths::VersionPaths;
use crate::base::{Error, Result};

/// How long the server leaves a folder alone that other servers keep asking for.
pub const CONTENDED_PAUSE: Duration = Duration::from_secs(60);

/// Deletions that the table is being told of at most. For one more, the client waits.
const REPORTS_MAX: usize = 256;

/// One incarnation of a node's file service.
#[derive(Debug)]
pub struct Service {
    /// This field and the next two belong to the node, and outlast the incarnation.
    pub(crate) settings: Arc<Settings>,
    pub(crate) fencing: Arc<Fencing>,
    pub(crate) table_budget: Arc<TableBudget>,
    pub(crate) table: Server,
    /// The copy of the table in this process.
    pub(crate) near: NearTable,
    /// Changes of files that are under way, each until the table has heard that it is made.
    pub(crate) changes: TaskTracker,
    pub(crate) nfs_listener: OnceLock<Box<dyn NfsListener>>,
    pub(crate) version_paths: VersionPaths,
    /// When the table had registered it.
    pub(crate) begun: Instant,
    seed: Option<NonZeroU64>,
    /// The counts of that copy's intents.
    pub(crate) intent_counts: watch::Receiver<IntentCounts>,
    /// Counts this node's early renames, early links and moves to a recycle bin. The table does not
    /// count them, and an open that overlaps one has to check its file's name again.
    pub(crate) early_name_changes: AtomicU64,
    creating: creating::Creating,
    runtime: tokio::runtime::Handle,
    looks: unrecorded::Looks,
    locks: locks::Locks,
    closes: promises::Closes,
    /// Which node the service is attached to.
    attachment: watch::Receiver<Option<Attached>>,
    reports: Arc<Semaphore>,
    /// The deleted files whose `Command::Deleted` the table has not answered yet.
    pub(crate) unconfirmed_deletions: Arc<Mutex<BTreeSet<FileKey>>>,
    connection_last: AtomicU64,
    /// Nothing is changed any more.
    stops: AtomicBool,
}

impl Service {
    /// Registers a new incarnation with the table.
    pub(crate) async fn register(
        settings: Arc<Settings>,
        fencing: Arc<Fencing>,
        table_budget: Arc<TableBudget>,
        near: NearTable,
        options: ServerOptions,
        contended_pause: Duration,
    ) -> std::result::Result<(Arc<Service>, tenure_sdk::Notices), ClientError> {
        let (table, notices) = Server::start(options).await?;
        // A share with early answers may be added at any time, and the custodian has to have seen every request.
        table.set_custodian(Custodian::new(contended_pause));
        let seed = near.seed().await.map_err(|why| ClientError::Unavailable(why.to_string()))?;
        let intent_counts = near.intent_counts().await.map_err(|why| ClientError::Unavailable(why.to_string()))?;
        let (attachment, reports) = (table.attachment(), Arc::new(Semaphore::new(REPORTS_MAX)));
        let (changes, creating, looks, unlocked, connection_last, stops) = Default::default();
        let service = Arc::new(Service {
            settings,
            fencing,
            table_budget,
            table,
            near,
            changes,
            nfs_listener: OnceLock::new(),
            version_paths: VersionPaths::default(),
            begun: Instant::now(),
            seed,
            intent_counts,
            early_name_changes: AtomicU64::new(0),
            creating,
            runtime: tokio::runtime::Handle::current(),
            looks,
            locks: unlocked,
            closes: promises::Closes::default(),
            attachment,
            reports,
            unconfirmed_deletions: Arc::default(),
            connection_last,
            stops,
        });
        service.fencing.calls.supersede_jobs();
        tokio::spawn(Service::hurry_when_awaited(Arc::downgrade(&service), service.intent_counts.clone()));
        Ok((service, notices))
    }

    /// The id of this node's server in the table.
    pub fn id(&self) -> ServerId {
        self.table.id()
    }

    /// The copy of the table in this process.
    pub fn near(&self) -> &NearTable {
        &self.near
    }

    /// The number of this incarnation.
    pub fn incarnation(&self) -> Incarnation {
        self.table.incarnation()
    }

    /// The [seed](lease::State::seed) of the cluster's table.
    pub fn seed(&self) -> Option<NonZeroU64> {
        self.seed
    }

    /// Until when the cluster counts this incarnation as alive.
    pub fn fence(&self) -> watch::Receiver<Fence> {
        self.table.fence()
    }

    /// True while the service may change files and its clients may cache. Asked right before each step that cannot be undone.
    pub fn allows(&self) -> bool {
        !self.stops.load(Ordering::SeqCst) && !self.is_lost()
    }

    /// True once the cluster may have given this incarnation's files to other nodes.
    pub(crate) fn is_lost(&self) -> bool {
        !self.table.fence().borrow().allows(Instant::now())
    }

    /// Tells the table which addresses of the pool this node can take. Returns the log index of the entry.
    #[boxed]
    pub async fn offer_addresses(&self, offer: AddressOffer) -> Result<u64> {
        Ok(self.table.call(&Command::OfferAddresses(offer)).await?.0)
    }

    pub(crate) fn refuse_changes(&self) {
        self.stops.store(true, Ordering::SeqCst);
    }

    /// Refuses further changes at once. The future ends the incarnation after the changes under way, since others may cache files from then on.
    pub fn stop(&self) -> impl Future<Output = ()> {
        self.refuse_changes();
        self.changes.close();
        async {
            self.changes.wait().await;
            // An orderly stop tells the table that no write is lost. If that is not
            // certain, the node lets its incarnation expire, and the cluster treats the node as
            // lost.
            if self.fencing.unstored.store_all().await {
                self.table.clone().stop().await;
            }
        }
    }

    /// The extra time that [`stop`](Service::stop) may need to sync the writes of durable opens.
    pub fn stores_within(&self) -> Duration {
        if self.fencing.unstored.count() == 0 { Duration::ZERO } else { unstored::STORES_WITHIN }
    }

    /// Reads the table with all entries that any node has answered.
    pub async fn read_table<T: Send + 'static>(&self, read: impl FnOnce(&State) -> T + Send + 'static) -> Result<T> {
        self.near.read_newest(read).await.ok_or(Error::Unavailable)
    }

    /// Reads this node's copy of the table, which may lack the newest entries.
    pub async fn read_own_table<T: Send + 'static>(&self, read: impl FnOnce(&State) -> T + Send + 'static) -> Result<T> {
        let (_, found) = self.near.read(read).await.ok_or(Error::Unavailable)?;
        Ok(found)
    }
}
