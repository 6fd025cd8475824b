//! Measures how much of its quota a share or a home has used, for administrators.

use std::collections::BTreeMap;
use std::time::{Duration, Instant};

use policy::{ShareSpec, is_variable};
use rpc::proto::v1 as pb;
use storage::{Handle, Kind, Name, Quota, SmbPath, Volume};

use super::quota::Sizes;
use super::{Share, possible_tops, top};
use crate::base::Cost;
use crate::base::registration::Concern;
use crate::base::settings::Settings;

/// A page ends after so many homes, or after this time. Each page lists all homes, so pages are
/// large.
const HOMES_PER_PAGE: u32 = 20_000;
const PAGE_WITHIN: Duration = Duration::from_secs(30);

/// The quota that the key `size` stands for, if the folder's bytes are counted.
fn by_key(config: &ShareSpec, counted: Option<u64>) -> Option<Quota> {
    config.size.zip(counted).map(|(size_bytes, used)| Quota { size_bytes, free_bytes: size_bytes.saturating_sub(used) })
}

/// The names and paths of the top folders after a home, sorted by name. The call blocks.
fn homes_after(volume: &Volume, top: &[String], after: &str) -> storage::Result<Vec<(String, SmbPath)>> {
    let fixed = top.iter().take_while(|name| !is_variable(name)).count();
    let home_of = |path: &SmbPath| path.names()[fixed..].iter().map(Name::as_str).collect::<Vec<_>>().join("/");
    let mut homes: Vec<_> = possible_tops(volume, top)?.into_iter().map(|path| (home_of(&path), path)).collect();
    homes.retain(|(home, _)| after.is_empty() || home.as_str() > after);
    homes.sort_unstable_by(|one, other| one.0.cmp(&other.0));
    Ok(homes)
}

/// One quota with the least size and the least free space of all that bind a folder.
fn tightest(quotas: impl IntoIterator<Item = Quota>) -> Option<Quota> {
    let tighter = |one: Quota, other: Quota| Quota {
        size_bytes: one.size_bytes.min(other.size_bytes),
        free_bytes: one.free_bytes.min(other.free_bytes),
    };
    quotas.into_iter().reduce(tighter)
}

/// Measures a top folder. The call blocks.
fn measure(folder: &Handle, config: &ShareSpec, sizes: &Sizes) -> storage::Result<pb::FolderUsage> {
    // A home's stored quota may be out of date, because it changes only when its user connects.
    let mut quotas = if config.is_personal() { folder.quotas_with_size(sizes.effective())? } else { folder.quotas()? };
    let volume = folder.volume();
    if config.is_personal() && volume.is_unix() && !volume.mount().is_remote() {
        quotas.extend(folder.quota_of_owner()?);
    }
    let counted = match folder.bytes_below()? {
        None if config.time_machine => Some(folder.bundle_bytes()?),
        counted => counted,
    };
    let smallest = quotas.iter().min_by_key(|quota| quota.size_bytes);
    let used_bytes = counted.or(smallest.map(|quota| quota.size_bytes.saturating_sub(quota.free_bytes)));
    let (quota, space) = (tightest(quotas.into_iter().chain(by_key(config, counted))), folder.space()?);
    let free_bytes = space.available_units.saturating_mul(space.unit_bytes).min(quota.map_or(u64::MAX, |quota| quota.free_bytes));
    Ok(pb::FolderUsage { used_bytes, quota_bytes: quota.map(|quota| quota.size_bytes), free_bytes, ..Default::default() })
}

impl Share {
    /// Notes the quota that binds all users of the share, for the share's health and metrics.
    pub(crate) async fn refresh_quota(&self) {
        let (config, volume) = (self.config(), self.volume.clone());
        // Outside CephFS, statfs(2) of the volume's root already has that folder's quota.
        if !volume.mount().is_of_ceph() && (config.top.is_empty() || volume.mount().is_remote()) {
            return;
        }
        let Some(above_homes) = top(config.fixed_top(), None) else {
            return;
        };
        let read = move || {
            let folder = volume.open_existing(&SmbPath::default().below(&above_homes))?;
            // Clients see the key `size` even if the node may not set the quota.
            let counted = if config.size.is_some() && !config.is_personal() { folder.bytes_below()? } else { None };
            Ok(folder.quotas()?.into_iter().chain(by_key(&config, counted)))
        };
        let failure = match self.run(Cost::Long, read).await {
            Ok(quotas) => {
                *self.registration.quota.lock() = tightest(quotas);
                None
            }
            // The first user's connect may make the folder.
            Err(storage::Error::NotFound | storage::Error::PathNotFound) => None,
            Err(error) => Some(format!("the node cannot read how much of its quota is used: {error}")),
        };
        self.warn(Concern::QuotaUsage, failure);
    }

    /// The use of the share's folder. For a share with `%U`, one page of the homes.
    pub(crate) async fn usage(
        &self,
        settings: &Settings,
        request: &pb::ListShareUsageRequest,
    ) -> storage::Result<pb::ListShareUsageResponse> {
        let (config, volume, after) = (self.config(), self.volume.clone(), request.after.clone());
        let most = if request.page_size == 0 { HOMES_PER_PAGE } else { request.page_size.min(HOMES_PER_PAGE) } as usize;

        let homes = self.run(Cost::Long, move || homes_after(&volume, &config.top, &after)).await?;
        let scan = self.last_scan().await?.unwrap_or_default();
        let mut scanned: BTreeMap<&str, u64> = scan.folders.iter().map(|folder| (folder.name.as_str(), folder.bytes)).collect();
        if scan.begun > 0 {
            scanned.insert("", scan.folders.iter().map(|folder| folder.bytes).fold(0, u64::saturating_add));
        }
        let (mut folders, begun) = (Vec::new(), Instant::now());
        for (home, path) in homes {
            if folders.len() == most || !folders.is_empty() && begun.elapsed() > PAGE_WITHIN {
                return Ok(pb::ListShareUsageResponse { folders, more: true });
            }
            let Some(mut usage) = self.usage_of(settings, path).await else { continue };
            if usage.used_bytes.is_none() && usage.problem.is_empty() {
                usage.used_bytes = scanned.get(home.as_str()).copied();
                usage.scanned = usage.used_bytes.map(|_| scan.begun);
                usage.quota_bytes = self.config().size;
            }
            folders.push(pb::FolderUsage { home, ..usage });
        }
        Ok(pb::ListShareUsageResponse { folders, more: false })
    }

    /// None if the path leads to no folder.
    async fn usage_of(&self, settings: &Settings, path: SmbPath) -> Option<pb::FolderUsage> {
        let (config, volume) = (self.config(), self.volume.clone());
        let sizes = Sizes::of(&settings.with_top(volume.id(), path.names()));
        let look = move || {
            let folder = volume.open_existing(&path)?;
            (folder.kind() == Kind::Directory).then(|| measure(&folder, &config, &sizes)).transpose()
        };
        match self.run(Cost::Long, look).await {
            Ok(usage) => usage,
            Err(storage::Error::NotFound | storage::Error::PathNotFound) => None,
            Err(error) => Some(pb::FolderUsage { problem: error.to_string(), ..Default::default() }),
        }
    }
}
