//! Gives the SMB server the shares, users, addresses and domain of the catalog, and keeps it from serving while the node may lack a change.

use std::collections::BTreeSet;
use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::time::Duration;

use files::{ShareSource, ShareSpec, Unanswered};
use futures::TryFutureExt as _;
use futures::future::{BoxFuture, join_all};
use lease::{Catalog, VolumeId, case};
use pool::{Pool, PoolAddress, interface_for};
use raft::Consistency;
use rpc::Ready;
use rpc::proto::v1 as pb;
use storage::Reach;
use tenure_catalog::{Accounts, Kind, Record, address_of, history, key, quoted, server_rules, share_spec};
use tenure_common::catalog_files;
use tenure_common::config::{Config, share_record};
use tokio::time::{sleep, timeout};
use tonic::Status;

use super::CatalogNode;

/// A node that has not followed the log for so long stops serving. It is the life of an SMB server without a renewal.
const BEHIND_MAX: Duration = Duration::from_secs(5);
/// How often the node looks again for the interfaces of addresses that name none.
const LOOK_EVERY: Duration = Duration::from_secs(5);
/// How long a change waits for a removed address to leave the machine, and for the probe of a new
/// one.
const ADDRESSES_WITHIN: Duration = Duration::from_secs(2);
/// The name of the interface, for operators, if the machine has none in an address's network.
const NO_INTERFACE: &str = "in that network";

/// The shares of a node's file.
pub(crate) fn file_specs(config: &Config) -> Vec<ShareSpec> {
    config.shares.iter().filter_map(|(id, share)| share_spec(&share_record(*id, share), &Catalog::default())).collect()
}

/// The node as its file service sees it.
#[derive(Debug)]
pub(super) struct Source(pub(super) Arc<CatalogNode>);

#[expect(clippy::needless_pass_by_value, reason = "it is an argument of map_err")]
fn unanswered(status: Status) -> Unanswered {
    Unanswered(status.message().to_owned())
}

impl ShareSource for Source {
    fn has_caught_up(&self) -> bool {
        self.0.caught_up.get().is_some()
    }

    fn catch_up(&self) -> BoxFuture<'_, ()> {
        Box::pin(self.0.catch_up())
    }

    fn fall_behind(&self) -> BoxFuture<'_, ()> {
        Box::pin(async move {
            let mut ready = self.0.options.readiness.watch();
            let follows = |ready: &Ready| matches!(ready, Ready::Yes | Ready::Drained);
            while ready.wait_for(|ready| !follows(ready)).await.is_ok() {
                // A cluster that does not use the catalog goes on serving through a node that is behind, as older versions do.
                if timeout(BEHIND_MAX, ready.wait_for(follows)).await.is_err() && self.0.applied().version() > 0 {
                    return;
                }
            }
            std::future::pending::<()>().await;
        })
    }

    fn check_folder(&self, share: &ShareSpec) -> Result<(), String> {
        let real = self.0.allowed_folder(&share.path)?;
        self.0.real_paths.lock().insert(share.share.get(), real);
        Ok(())
    }

    fn announce(&self, volume: VolumeId, reach: Arc<Reach>) -> BoxFuture<'_, Result<(), Unanswered>> {
        Box::pin(self.0.note_rivals(volume.get(), reach).map_err(unanswered))
    }

    fn follow_newest(&self) -> BoxFuture<'_, Result<(), Unanswered>> {
        Box::pin(self.0.follow_newest().map_err(unanswered))
    }

    fn busy_volumes(&self) -> BoxFuture<'_, Result<BTreeSet<u64>, Unanswered>> {
        Box::pin(self.0.busy_volumes().map_err(unanswered))
    }

    fn renumber(&self, volume: VolumeId) -> BoxFuture<'_, Result<(), Unanswered>> {
        Box::pin(self.0.renumber(volume.get()).map_err(unanswered))
    }

    fn cluster(&self) -> Option<String> {
        let config = &self.0.config;
        let name: String = config.cluster.chars().filter(|c| c.is_ascii_alphanumeric() || *c == '-').take(32).collect();
        Some(format!("{name}-{}", tenure_common::cluster_id::cluster_id(&config.cluster, config.restore_id)))
    }

    fn snapshot_folder(&self, path: &Path) -> Result<PathBuf, String> {
        self.0.allowed_snapshots(path)
    }
}

impl CatalogNode {
    /// Follows each change, from when the node has first caught up. An older catalog could name shares that are gone.
    pub(super) async fn follow(self: Arc<Self>) {
        let mut applied = self.applied.clone();
        self.catch_up().await;
        while !matches!(timeout(LOOK_EVERY, applied.changed()).await, Ok(Err(_))) {
            self.follow_applied().await;
        }
    }

    pub(super) async fn catch_up(&self) {
        while self.newest().await.is_err() {
            // A node that stops fails at once.
            sleep(Duration::from_millis(10)).await;
        }
        self.follow_applied().await;
        self.caught_up.get_or_init(|| ());
    }

    /// Waits until the file service follows every change that any node has answered.
    pub(crate) async fn follow_newest(&self) -> Result<(), Status> {
        self.newest().await?;
        let node = self.itself.upgrade().ok_or_else(|| Status::unavailable("the node is stopping"))?;
        // A caller that leaves must not stop the node between two steps of a change.
        rpc::for_caller(Box::pin(async move {
            node.follow_applied().await;
            Ok(())
        }))
        .await
    }

    /// Carries out `AwaitCatalog`.
    pub(super) async fn await_catalog(&self, request: pb::AwaitCatalogRequest) -> Result<pb::AwaitCatalogResponse, Status> {
        if self.applied().version() < request.version {
            // That also has the leader send a learner its entries at once.
            self.newest().await?;
        }
        self.restrict();
        self.follow_applied().await;
        let Some(front) = &self.front else { return Ok(pb::AwaitCatalogResponse::default()) };
        let problem = request.shares.iter().filter_map(|id| front.shares.with_id(*id)).map(|slot| async move {
            let name = quoted(&slot.config().name);
            if let Err(why) = slot.decided().await {
                return Some(format!("does not serve share {name} yet: {why}"));
            }
            let warnings = front.shares.review(&slot).await;
            (!warnings.is_empty()).then(|| format!("serves share {name}, but {}", warnings.join("; ")))
        });
        let problems = join_all(problem).await.into_iter().flatten();
        Ok(pb::AwaitCatalogResponse { problems: problems.chain(self.address_problems(&front.pool).await).collect() })
    }

    /// One sentence for each address that the newest change has written, and that the node cannot
    /// take.
    async fn address_problems(&self, pool: &Pool) -> Vec<String> {
        let mut new = self.new_addresses.lock().clone();
        if new.is_empty() {
            return Vec::new();
        }
        // A slower probe shows its result in the status.
        timeout(ADDRESSES_WITHIN, pool.probed()).await.ok();
        // The probe may have heard the node that has just taken the address.
        let lent = self.coordinator.read(Consistency::Stale, |state| state.loans().map(|(ip, ..)| ip).collect::<Vec<_>>()).await;
        new.retain(|address| !lent.as_ref().is_ok_and(|lent| lent.contains(&address.ip)));
        let problem =
            |address: &PoolAddress| Some(format!("does not take the address {}: {}", address.ip, pool.obstacle_to(address)?));
        tokio::task::block_in_place(|| new.iter().filter_map(problem).collect())
    }

    pub(crate) async fn follow_applied(&self) {
        let mut followed = self.followed.lock().await;
        let catalog = self.applied();
        let Some(front) = self.front.as_ref().filter(|_| catalog.version() > 0) else { return };
        let imported = Record::single(&catalog, Kind::Cluster).flag(key::FILES_IMPORTED);
        let unprobed = Record::all(&catalog, Kind::Address).filter(|record| !record.flag(key::PROBE));
        front.pool.set_unprobed(unprobed.filter_map(|record| Some(address_of(&record)?.ip)).collect());
        front.pool.set_addresses(self.addresses(&catalog, imported));
        if followed.as_ref().is_some_and(|followed| followed.version() == catalog.version()) {
            return;
        }
        let record_of = |catalog: &Catalog, address: &PoolAddress| Record::find(catalog, Kind::Address, &address.ip.to_string());
        let is_written =
            |address: &&PoolAddress| followed.as_ref().is_none_or(|old| record_of(old, address) != record_of(&catalog, address));
        *self.new_addresses.lock() = front.pool.addresses().iter().filter(is_written).cloned().collect();
        let is_new = |kind: Kind| followed.as_ref().is_none_or(|followed| catalog.may_differ(followed, kind as u8));
        let domain = tokio::task::block_in_place(|| {
            if imported && let Err(error) = catalog_files::note_files_imported(&self.config.data) {
                tracing::warn!(%error, "cannot note in the data folder that the node's files no longer count; tenure user may go on editing them");
            }
            if let Some(uid) = Record::single(&catalog, Kind::Server).parsed(key::NODE_UID) {
                storage::set_node_uid(uid);
            }
            if is_new(Kind::Share) {
                match history::former_folders(&catalog) {
                    Ok(folders) => front.shares.set_former_folders(folders),
                    Err(problem) => tracing::warn!(problem, "files from a removed share may lack their streams"),
                }
            }
            if [Kind::Domain, Kind::Computer, Kind::Idmap, Kind::DirectoryIds].into_iter().any(is_new) {
                self.follow_domain(front, &catalog)
            } else {
                front.users.domain()
            }
        });
        front.users.set_directory(Arc::new(Accounts::new(catalog.clone(), domain)));
        front.shares.set_server_rules(server_rules(&catalog));
        front.shares.replace(self.shares(&catalog, imported));
        *followed = Some(catalog);
        if let Some(clients) = front.clients.get() {
            clients.apply_changes().await;
        }
        if timeout(ADDRESSES_WITHIN, front.pool.settled()).await.is_err() {
            tracing::warn!("an address that has left the pool is still on this machine; it expires within seconds");
        }
    }

    /// The shares of the catalog, and those of the node's file that still count.
    fn shares(&self, catalog: &Catalog, imported: bool) -> Vec<ShareSpec> {
        let mut shares: Vec<ShareSpec> =
            Record::all(catalog, Kind::Share).filter_map(|share| share_spec(&share, catalog)).collect();
        shares.sort_by_cached_key(|share| case::fold(&share.name));
        for share in &mut shares {
            share.of_catalog = true;
        }
        let ids: BTreeSet<u64> = shares.iter().map(|share| share.share.get()).collect();
        self.real_paths.lock().retain(|id, _| ids.contains(id));
        let mut of_file = if imported { Vec::new() } else { file_specs(&self.config) };
        of_file.retain(|own| {
            let is_rival = |other: &ShareSpec| {
                other.share == own.share
                    || case::same(&other.name, &own.name)
                    || other.path.starts_with(&own.path)
                    || own.path.starts_with(&other.path)
            };
            let rival = shares.iter().find(|other| is_rival(other));
            rival
                .inspect(|rival| {
                    tracing::warn!(
                        share = own.name,
                        of_catalog = rival.name,
                        "a share of the node's file is ignored: one of the catalog has its name, id or folder"
                    );
                })
                .is_none()
        });
        let mut all: Vec<ShareSpec> = of_file.into_iter().chain(shares).collect();
        let names = |share: &ShareSpec| {
            [share.name.clone(), share.path.file_name().unwrap_or_default().to_string_lossy().into_owned()]
                .map(|name| (name, share.volume))
        };
        let names: Vec<_> = all.iter().flat_map(names).collect();
        for share in &mut all {
            let own = share.volume;
            share.snapshots =
                share.snapshots.take().map(|folder| folder.among(names.iter().map(|(name, of)| (&**name, *of == own))));
        }
        all
    }

    /// The addresses of the catalog, and those of the node's file that still count.
    fn addresses(&self, catalog: &Catalog, imported: bool) -> Vec<PoolAddress> {
        let of_file = self.config.smb.as_ref().map_or(&[][..], |smb| &smb.addresses);
        let mut addresses: Vec<PoolAddress> =
            Record::all(catalog, Kind::Address).filter_map(|record| address_of(&record)).collect();
        for address in addresses.iter_mut().filter(|address| address.interface.is_empty()) {
            // An imported address stays on its interface.
            let own = of_file.iter().find(|own| own.ip == address.ip).map(|own| own.interface.clone());
            address.interface = own.or_else(|| interface_for(address)).unwrap_or_else(|| NO_INTERFACE.to_owned());
        }
        let others = of_file.iter().filter(|own| !imported && addresses.iter().all(|address| address.ip != own.ip));
        addresses.extend(others.cloned().collect::<Vec<_>>());
        addresses.sort_by_key(|address| address.ip);
        addresses
    }
}
