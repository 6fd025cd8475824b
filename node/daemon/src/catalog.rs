//! The catalog in a running node: changes through the log, and the SMB server that follows them.

mod activity;
mod backup;
mod barred_users;
mod budget;
mod change;
mod console;
mod domain;
mod files;
mod follow;
mod members;
mod new_share;
mod plans;
mod rates;
mod rivals;
pub(super) mod service;
mod storage_slips;
pub(super) mod traffic_history;

use std::collections::BTreeMap;
use std::fmt;
use std::path::PathBuf;
use std::sync::{Arc, OnceLock, Weak};

use ::files::Shares;
use identity::auth::{ServerNames, Users};
use identity::domain::Domain;
use lease::Catalog;
use parking_lot::Mutex;
use pool::{Pool, PoolAddress};
use raft::Coordinator;
use rpc::ServeOptions;
use tenure_sdk::Admin;

use super::clients::Clients;
use tokio::sync::watch;

pub(super) use self::activity::SAMPLE_EVERY;
pub(super) use self::change::{ChangeOptions, Premise};
pub(super) use self::follow::file_specs;
use tenure_common::config::Config;
use tenure_common::exit::Failure;

/// The catalog's view of this node.
pub(super) struct CatalogNode {
    pub(super) config: Config,
    /// The file that the configuration came from. No share may contain it.
    config_file: Option<PathBuf>,
    pub(super) coordinator: Coordinator,
    /// Asks other nodes.
    pub(super) others: Admin,
    pub(super) options: ServeOptions,
    /// The catalog as this node has applied it. Only a linearizable read shows that it is the newest.
    pub(super) applied: watch::Receiver<Catalog>,
    pub(super) front: Option<Front>,
    /// The catalog that the SMB server follows. None until the node has caught up once.
    followed: tokio::sync::Mutex<Option<Catalog>>,
    /// Set once the node has followed the newest catalog since its start.
    caught_up: OnceLock<()>,
    /// The addresses that the last followed change has added or altered.
    new_addresses: Mutex<Vec<PoolAddress>>,
    /// Held during a change, so that the changes through one node do not refute each other.
    changing: tokio::sync::Mutex<()>,
    /// The folders of the shares without symbolic links, by id.
    pub(super) real_paths: Mutex<BTreeMap<u64, PathBuf>>,
    activity: Mutex<activity::Activity>,
    /// The catalog by which the node judges certificates.
    pub(super) restricted: Mutex<Catalog>,
    /// This node's use of the shares' rate limits in the last second.
    rates: Mutex<Vec<rpc::proto::v1::ShareRates>>,
    /// For each share by its id, a lock that is held while this node takes a snapshot of it.
    pub(super) snapshotting: Mutex<BTreeMap<u64, Arc<tokio::sync::Mutex<()>>>>,
    /// For each share by its id, a lock that is held while this node lists a snapshot's attributes.
    pub(super) listing_attributes: Mutex<BTreeMap<u64, Arc<tokio::sync::Mutex<()>>>>,
    /// The backups of the catalog, as this node has last found them.
    catalog_backups: Mutex<Vec<rpc::proto::v1::CatalogBackup>>,
    pub(super) web_admin: super::web_admin::Listening,
    pub(super) guesses: super::guesses::Guesses,
    member: domain::Member,
    /// For the domain, which calls back into the node, and for tasks that outlast a call.
    pub(super) itself: Weak<CatalogNode>,
}

/// The parts of the node's SMB server.
pub(super) struct Front {
    pub(super) shares: Arc<Shares>,
    pub(super) pool: Arc<Pool>,
    pub(super) users: Users,
    pub(super) names: ServerNames,
    /// The domain in the node's configuration.
    pub(super) domain: Option<Domain>,
    /// Set when the server has started.
    pub(super) clients: OnceLock<Clients>,
}

impl Front {
    pub(super) fn accounts(&self) -> identity::Accounts<'_> {
        identity::Accounts { names: &self.names, users: &self.users, domain: self.domain.as_ref() }
    }
}

impl fmt::Debug for CatalogNode {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("CatalogNode").field("node", &self.config.node).finish_non_exhaustive()
    }
}

impl CatalogNode {
    /// Starts the tasks, which run until the process ends.
    pub(super) async fn start(
        (config, config_file): (Config, Option<PathBuf>),
        coordinator: Coordinator,
        (options, others): (ServeOptions, Admin),
        front: Option<Front>,
    ) -> Result<Arc<CatalogNode>, Failure> {
        let applied =
            coordinator.catalog().await.map_err(|error| Failure::Refused(format!("the node stopped during startup: {error}")))?;
        let (followed, changing, real_paths, activity, restricted, rates, snapshotting) = Default::default();
        let node = Arc::new_cyclic(|itself| CatalogNode {
            config,
            config_file,
            coordinator,
            others,
            options,
            applied,
            front,
            followed,
            caught_up: OnceLock::new(),
            new_addresses: Mutex::default(),
            changing,
            real_paths,
            activity,
            restricted,
            rates,
            snapshotting,
            listing_attributes: Mutex::default(),
            catalog_backups: Mutex::default(),
            web_admin: super::web_admin::Listening::default(),
            guesses: super::guesses::Guesses::default(),
            member: domain::Member::default(),
            itself: Weak::clone(itself),
        });
        if let Some(front) = &node.front {
            front.shares.set_console(Arc::new(console::ForAdministrators(Arc::clone(&node))));
        }
        node.keep_membership();
        if let Some(front) = &node.front {
            front.shares.set_source(Arc::new(follow::Source(Arc::clone(&node))));
        }
        if let Some(tls) = &node.options.tls {
            let node = Arc::clone(&node);
            tls.receive_newcomers(Arc::new(move |request| Box::pin(Arc::clone(&node).receive(request))));
        }
        node.restrict();
        tokio::spawn(Arc::clone(&node).follow_restrictions());
        tokio::spawn(Arc::clone(&node).follow());
        if node.front.is_some() {
            tokio::spawn(Arc::clone(&node).follow_barred_users());
        }
        tokio::spawn(Arc::clone(&node).share_rates());
        tokio::spawn(Arc::clone(&node).keep_up());
        tokio::spawn(Arc::clone(&node).keep_schedules());
        tokio::spawn(Arc::clone(&node).keep_catalog_backups());
        tokio::spawn(Arc::clone(&node).sample());
        Ok(node)
    }

    pub(super) fn front(&self) -> Option<&Front> {
        self.front.as_ref()
    }

    pub(super) fn cluster_name(&self) -> &str {
        &self.config.cluster
    }

    pub(super) fn clients(&self) -> Option<&Clients> {
        self.front.as_ref()?.clients.get()
    }

    /// The catalog as this node has applied it.
    pub(super) fn applied(&self) -> Catalog {
        self.applied.borrow().clone()
    }
}

/// Runs work on a thread that serves no client. It must not wait for a share.
pub(super) async fn aside<T: Send + 'static>(work: impl FnOnce() -> T + Send + 'static) -> Result<T, tonic::Status> {
    tokio::task::spawn_blocking(work).await.map_err(|_| tonic::Status::unavailable("the node is stopping"))
}
