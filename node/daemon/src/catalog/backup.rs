//! Keeps an encrypted backup of the catalog in each share with `catalog_backup` (docs/backup.md).
//!
//! Each node compares the backup's header with its catalog, and the first node that serves the
//! share mends a difference. So a deleted backup comes back, and so does one that a late write has
//! replaced.

use std::sync::Arc;
use std::time::{Duration, Instant};

use files::Snapshotting;
use futures::future::join_all;
use lease::{Catalog, ShareId};
use raft::Consistency;
use rpc::proto::v1 as pb;
use tenure_catalog::{Draft, Kind, Record, key};
use tenure_common::catalog_backup::{self, BackupKey, Fingerprint, HEADER_BYTES, Header, Source};
use tenure_common::cluster_id::cluster_id;
use tokio::time::{sleep, timeout};
use tonic::Status;

use super::{CatalogNode, aside};

const LOOK_EVERY: Duration = Duration::from_secs(10);
/// How often the writing node reads the whole backup, whose header does not show damage behind it.
const VERIFY_EVERY: Duration = Duration::from_secs(3600);
/// After a change the node waits so long, so that one write covers the changes that follow at once.
const GATHER_FOR: Duration = Duration::from_secs(1);
/// How long the cluster may take to confirm that this node has the newest catalog.
const TABLE_WITHIN: Duration = Duration::from_secs(10);
const NO_KEY: &str = "the cluster has no backup key: run tenure backup key FILE";

/// What one version of the catalog asks for.
struct Wanted {
    catalog: Catalog,
    shares: Vec<Record>,
    /// None without a key, or without a share that needs it.
    fingerprint: Option<Fingerprint>,
}

impl Wanted {
    fn of(catalog: Catalog) -> Wanted {
        let mut shares = Draft::new(catalog.clone()).all_with(Kind::Share, key::CATALOG_BACKUP);
        shares.retain(|share| share.flag(key::CATALOG_BACKUP));
        let is_needed = !shares.is_empty() && BackupKey::of(&catalog).is_some();
        Wanted { fingerprint: is_needed.then(|| Fingerprint::of(&catalog)), catalog, shares }
    }
}

impl CatalogNode {
    /// Carries out `GetBackupKey`.
    pub(super) async fn backup_key(&self, replace: bool) -> Result<pb::GetBackupKeyResponse, Status> {
        self.require_privacy().await?;
        let new = BackupKey::random();
        let prepare = |mut draft: Draft| {
            if replace || BackupKey::of(draft.base()).is_none() {
                draft.put(new.clone().into_record());
            }
            std::future::ready(Ok((draft, ())))
        };
        let (catalog, _) = self.transact(rand::random(), prepare).await?;
        let key = BackupKey::of(&catalog).ok_or_else(|| Status::internal("the catalog has not taken the key"))?;
        Ok(pb::GetBackupKeyResponse { key: key.text() })
    }

    /// Runs until the process ends.
    pub(super) async fn keep_catalog_backups(self: Arc<Self>) {
        let mut applied = self.applied.clone();
        let mut wanted = Wanted::of(Catalog::default());
        let mut verified_at: Option<Instant> = None;
        loop {
            let catalog = applied.borrow_and_update().clone();
            if Fingerprint::may_differ(&catalog, &wanted.catalog) {
                let Ok(new) = aside(move || Wanted::of(catalog)).await else { return };
                if new.fingerprint != wanted.fingerprint {
                    // A write that hangs must not leave the report at "current".
                    self.catalog_backups.lock().iter_mut().for_each(|backup| backup.is_current = false);
                }
                wanted = new;
            }
            let is_due = verified_at.is_none_or(|time| time.elapsed() > VERIFY_EVERY);
            let key = if is_due { BackupKey::of(&wanted.catalog) } else { None };
            let found =
                join_all(wanted.shares.iter().map(|share| self.keep_catalog_backup(share, wanted.fingerprint, key.as_ref()))).await;
            if key.is_some() && found.iter().all(|backup| backup.is_current) {
                verified_at = Some(Instant::now());
            }
            *self.catalog_backups.lock() = found;
            match timeout(LOOK_EVERY, applied.changed()).await {
                Ok(Ok(())) => sleep(GATHER_FOR).await,
                Ok(Err(_)) => return,
                Err(_) => {}
            }
        }
    }

    /// With a `key`, the node also checks that the whole file can be decrypted.
    async fn keep_catalog_backup(
        &self,
        share: &Record,
        fingerprint: Option<Fingerprint>,
        key: Option<&BackupKey>,
    ) -> pb::CatalogBackup {
        let mut found = pb::CatalogBackup { share: share.name.clone(), ..Default::default() };
        let id = share.parsed(key::ID).unwrap_or_default();
        let keep = async {
            let fingerprint = fingerprint.ok_or(NO_KEY)?;
            let Some(front) = &self.front else { return Ok(()) };
            let Some(served) = front.shares.snapshotting(id) else { return Ok(()) };
            let header = served.start_of_catalog_backup(HEADER_BYTES as u64).await?.and_then(|bytes| Header::read(&bytes));
            found.unix_seconds = header.map(|header| header.written);
            found.is_current = header.is_some_and(|header| header.fingerprint == fingerprint);
            let is_writer = front.shares.is_first_to_serve(ShareId::new(id));
            if found.is_current
                && is_writer
                && let Some(key) = key.cloned()
            {
                let bytes = served.start_of_catalog_backup(u64::MAX).await?.unwrap_or_default();
                let opens = aside(move || catalog_backup::open(bytes, &key).is_ok()).await;
                found.is_current = opens.map_err(|status| status.message().to_owned())?;
            }
            if !found.is_current && is_writer {
                found.unix_seconds = Some(self.write_catalog_backup(&served).await?);
                found.is_current = true;
            }
            Ok::<(), String>(())
        };
        let problem = keep.await.err().unwrap_or_default();
        pb::CatalogBackup { problem, ..found }
    }

    /// Returns the backup's time. A node that is cut off writes none, because its catalog may be
    /// old.
    async fn write_catalog_backup(&self, served: &Snapshotting) -> Result<u64, String> {
        let coordinator = self.coordinator.clone();
        // In a task of its own, because openraft logs an error for a question that is given up.
        let read = tokio::spawn(async move {
            coordinator.read(Consistency::Linearizable, |state| (state.view(), state.catalog().clone())).await
        });
        let Ok(Ok(Ok((table, catalog)))) = timeout(TABLE_WITHIN, read).await else {
            return Err("the node has no contact with a majority of its cluster".to_owned());
        };
        let members = self.members().await.map_err(|status| status.message().to_owned())?;
        let members = members.into_iter().map(|status| (status.node, status.member)).collect();
        let source = Source { cluster: cluster_id(&self.config.cluster, self.config.restore_id), members, table, catalog };
        let now = identity::domain::now();
        let sealed = aside(move || catalog_backup::seal(source, now)).await.map_err(|status| status.message().to_owned())?;
        served.store_catalog_backup(sealed.ok_or(NO_KEY)?).await?;
        Ok(now)
    }
}
