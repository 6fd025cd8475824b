//! Floor 5: runs all shares of a node. It decides which of them are served, starts the service's
//! incarnations, and does the work that no client has asked for.
//!
//! | modules | job |
//! | --- | --- |
//! | `shares`, `list`, `slot`, `inner` | keep the list of shares, also of those inside another |
//! | `folder`, `overlaps`, `permissions` | find what keeps this node from serving a folder |
//! | `volume_hooks` | give each volume the table's locks and promises |
//! | `members`, `polling`, `supervisor`, `answer`, `verdict` | serve a share only while its folder is the one that the other nodes have |
//! | `outage`, `rounds`, `fencing` | notice storage that hangs, and follow a fence |
//! | `notices`, `doubts` | act on the table's orders, and on what a lost node has left |
//! | `upkeep`, `pace`, `snapshots` | the regular work |
//! | `audit`, `past`, `space` | keep and search the clients' changes, restore files, and count the space that they use |
//! | `queries`, `console`, `find`, `readings`, `users` | answer operators and other nodes |

mod answer;
mod audit;
mod console;
mod doubts;
mod fencing;
mod find;
pub(crate) mod folder;
mod inner;
mod list;
mod members;
mod notices;
mod outage;
mod overlaps;
mod pace;
mod past;
mod permissions;
mod polling;
mod queries;
mod readings;
mod rounds;
mod shares;
pub(crate) mod slot;
mod snapshots;
mod space;
mod supervisor;
mod upkeep;
mod users;
mod verdict;
mod volume_hooks;

use std::sync::Arc;
use std::time::Duration;

use futures::future::BoxFuture;
use identity::Accounts;
use rpc::NearTable;
use tenure_sdk::Admin;
use tokio::sync::watch;

pub use self::audit::Author;
pub use self::console::{ClusterOpen, ClusterSession, Console, is_at_or_below, is_wanted, means_user};
pub use self::fencing::Busy;
pub use self::members::Member;
pub use self::notices::{Notice, Notices};
pub use self::permissions::may_chown;
pub use self::readings::after_drive;
pub use self::rounds::{Outage, Round};
use self::shares::Running;
pub use self::shares::Shares;
pub use self::slot::Slot;
pub use self::snapshots::{LateClient, Snapshotting};
use crate::share::security::Ids;
use crate::table::Service;

/// How long another node may take to compare its users. `tenure doctor` waits three seconds for the result.
const USERS_WITHIN: Duration = Duration::from_secs(2);

impl Shares {
    /// Serves each share while its folder is the right one. `service` has the node's present incarnation. It never returns.
    pub fn supervise(
        self: &Arc<Self>,
        near: NearTable,
        others: Admin,
        accounts: Accounts<'_>,
        service: watch::Receiver<Option<Arc<Service>>>,
    ) -> BoxFuture<'_, ()> {
        let cluster = volume_hooks::NodeCluster::new(self, service.clone());
        self.running.get_or_init(|| Running {
            node: near.node().to_string(),
            near: near.clone(),
            others: others.clone().within(USERS_WITHIN),
            ids: Ids::new(accounts),
        });
        self.fencing.service.get_or_init(|| service);
        Box::pin(async move {
            // Until the cluster reaches the serving level, an older node may serve these folders. It
            // could not read what this node writes there.
            near.await_serving_level().await;
            let signals = self.signals.follow(&near, &others);
            let (members, sweep) = (polling::follow(self, &near, &others), self.fencing.unstored.sweep(&self.fencing.calls));
            let budget = self.follow_table_use(&near, &others);
            tokio::join!(members, supervisor::run_all(self, &cluster, &others), signals, sweep, self.watch_for_outages(), budget);
        })
    }
}
