//! Scans each share from time to time, and warns before a quota inside it is full (docs/quotas.md).
//!
//! One node does both for a share, because each would find the same.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::sync::atomic::Ordering;
use std::time::Duration;

use identity::unix::UnixId;
use rpc::proto::v1 as pb;
use storage::{Quota, SmbPath};
use tenure_boxed::boxed;
use tokio::time::{Instant, sleep, timeout};

use super::{Shares, Slot};
use crate::base::Cost;
use crate::base::registration::Concern;
use crate::share::Share;
use crate::share::scan::nameless;

/// The node looks so often whether a scan is due. The first look spares a node that has just
/// started.
const LOOK_EVERY: Duration = Duration::from_secs(600);
/// The next scan is due after this time. After a slow scan, the node waits longer: the factor times
/// the time that the scan took.
const SCAN_SERVES_SECONDS: u64 = 3600;
const SCAN_SERVES_FACTOR: u64 = 20;
/// The pause between two looks at the quotas, and its least multiple of the time that a look took.
const QUOTAS_EVERY: Duration = Duration::from_secs(30);
const QUOTAS_PAUSE_FACTOR: u32 = 20;
const WARNS_AT_PERCENT: u64 = 90;
/// The most quotas that a warning names.
const NAMED_MAX: usize = 5;

fn percent(used: u64, size: u64) -> u64 {
    (u128::from(used) * 100).checked_div(size.into()).map_or(0, |percent| u64::try_from(percent).unwrap_or(u64::MAX))
}

fn percent_of(quota: Quota) -> u64 {
    percent(quota.size_bytes.saturating_sub(quota.free_bytes), quota.size_bytes)
}

fn warning_of(quotas: &BTreeMap<String, u64>) -> Option<String> {
    let mut full: Vec<_> = quotas.iter().filter(|(_, percent)| **percent >= WARNS_AT_PERCENT).collect();
    full.sort_by_key(|(_, percent)| std::cmp::Reverse(**percent));
    let mut named: Vec<String> = full.iter().take(NAMED_MAX).map(|(name, percent)| format!("{name} at {percent} %")).collect();
    if full.len() > NAMED_MAX {
        named.push(format!("and {} more", full.len() - NAMED_MAX));
    }
    let advice = "Raise the quota, or have files deleted; recycle bins count too";
    (!full.is_empty()).then(|| format!("a quota is full or nearly so: {}. {advice}", named.join(", ")))
}

impl Shares {
    /// The last scan of a share. It starts one on request, and if there has been none.
    #[boxed]
    pub async fn space_use(&self, slot: &Slot, share: &Share, scans: bool) -> storage::Result<pb::ReadSpaceUseResponse> {
        // The scan may end during the read, and the caller must not take the former one for its
        // result.
        let was_scanning = *slot.scanning.is_wanted.borrow();
        let problem = *slot.scanning.problem.lock();
        let scan = share.last_scan().await?;
        let starts = !was_scanning && (scans || scan.is_none() && problem.is_none());
        if starts {
            slot.scanning.is_wanted.send_replace(true);
        }
        let problem = match problem {
            Some(error) if !starts => error.to_string(),
            Some(_) | None => String::new(),
        };
        Ok(pb::ReadSpaceUseResponse { scan, is_scanning: was_scanning || starts, problem })
    }

    /// Scans the share when an operator asks or the last scan is old, until it is dropped.
    pub(super) async fn scan_regularly(&self, slot: &Slot) {
        let mut wishes = slot.scanning.is_wanted.subscribe();
        loop {
            let is_asked = timeout(LOOK_EVERY, wishes.wait_for(|is_wanted| *is_wanted)).await.is_ok();
            let mut turn = None;
            if !is_asked {
                if !self.is_scan_due(&slot.await_working().await).await {
                    continue;
                }
                // An operator does not wait for the scans of other shares.
                tokio::select! {
                    own = self.scan_turn.lock() => turn = Some(own),
                    _ = wishes.wait_for(|is_wanted| *is_wanted) => {}
                }
            }
            let Some(running) = self.running.get() else { return };
            slot.scanning.is_wanted.send_replace(true);
            let failure = slot.await_working().await.scan(&running.ids).await.err();
            failure.inspect(|error| tracing::warn!(share = slot.config().name, %error, "cannot count the files of a share"));
            *slot.scanning.problem.lock() = failure;
            slot.scanning.is_wanted.send_replace(false);
            drop(turn);
        }
    }

    async fn is_scan_due(&self, share: &Arc<Share>) -> bool {
        if share.volume.is_read_only() || !self.is_first_to_serve(share.config().share) {
            return false;
        }
        let serves = |scan: &pb::SpaceScan| {
            identity::domain::now().abs_diff(scan.begun) < SCAN_SERVES_SECONDS.max(scan.seconds.saturating_mul(SCAN_SERVES_FACTOR))
        };
        // The scan reports storage that fails.
        !share.last_scan().await.is_ok_and(|scan| scan.as_ref().is_some_and(serves))
    }

    /// Keeps the warning and the metric for the quotas inside the share, until it is dropped.
    pub(super) async fn watch_quotas(&self, slot: &Slot) {
        let mut pause = QUOTAS_EVERY;
        let mut checked = Instant::now();
        loop {
            sleep(pause).await;
            let share = slot.await_working().await;
            let begun = Instant::now();
            let measured = if !self.is_first_to_serve(share.config().share) {
                Ok(BTreeMap::new())
            } else if self.is_check_due(&share.volume, checked) {
                self.quotas_inside(&share).await
            } else {
                continue;
            };
            match measured {
                Ok(quotas) => {
                    slot.registration.fullest_quota.store(quotas.values().copied().max().unwrap_or(0), Ordering::Relaxed);
                    share.warn(Concern::QuotaFull, warning_of(&quotas));
                }
                Err(error) => share.warn(Concern::QuotaFull, Some(format!("the node cannot read the quotas inside it: {error}"))),
            }
            checked = Instant::now();
            pause = QUOTAS_EVERY.max(begun.elapsed() * QUOTAS_PAUSE_FACTOR);
        }
    }

    /// The used percentage of each home, limited folder and user. The share's own space has another
    /// check, unless only a scan knows how much of its `size` is used.
    async fn quotas_inside(&self, share: &Share) -> storage::Result<BTreeMap<String, u64>> {
        let config = share.config();
        let mut quotas = BTreeMap::new();
        let mut request = pb::ListShareUsageRequest::default();
        let mut more = config.is_personal() || config.size.is_some() && !share.volume.mount().is_of_ceph();
        while more {
            let page = share.usage(&self.settings, &request).await?;
            more = page.more;
            for folder in page.folders {
                let name = if folder.home.is_empty() { "its size".to_owned() } else { format!("'{}'", folder.home) };
                quotas.extend(folder.used_bytes.zip(folder.quota_bytes).map(|(used, size)| (name, percent(used, size))));
                request.after = folder.home;
            }
        }

        let scan = share.last_scan().await?.unwrap_or_default();
        for path in &scan.limited_folders {
            let name = format!("'{}'", path.split('\\').skip(config.fixed_top().len()).collect::<Vec<_>>().join("/"));
            if quotas.contains_key(&name) {
                continue;
            }
            let volume = share.volume.clone();
            let path = SmbPath::parse(path)?;
            match share.run(Cost::Long, move || volume.open_existing(&path)?.quotas()).await {
                Err(storage::Error::NotFound | storage::Error::PathNotFound | storage::Error::AccessDenied) => {}
                nearest_first => quotas.extend(nearest_first?.first().map(|quota| (name, percent_of(*quota)))),
            }
        }

        let sids = scan.limited_uids.iter().map(|uid| UnixId::User(*uid).sid()).collect();
        let names = if let Some(running) = self.running.get() { running.ids.names_of(sids).await } else { BTreeMap::new() };
        for uid in scan.limited_uids {
            let sid = UnixId::User(uid).sid();
            let name = names.get(&sid).map_or_else(|| nameless(&sid), |name| format!("user '{name}'"));
            quotas.extend(share.quota_of_uid(uid).await?.map(|quota| (name, percent_of(quota))));
        }
        Ok(quotas)
    }
}
