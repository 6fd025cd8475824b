//! The regular work for a share that is served: its quota, a look at its snapshots and its mount,
//! its recycle bins, and its warnings.

use std::net::IpAddr;
use std::sync::{Arc, Weak};
use std::time::{Duration, Instant};

use lease::ShareId;
use rpc::proto::v1 as pb;
use tenure_boxed::boxed;
use tokio::time::{sleep, timeout};

use super::{Member, Shares, Slot};
use crate::base::Cost;
use crate::base::registration::Concern;
use crate::share::Share;

const REVIEW_EVERY: Duration = Duration::from_secs(10);
/// How long an operator's command waits for a review.
const REVIEW_WITHIN: Duration = Duration::from_secs(3);
/// A node goes through the bins ten times within their age, but at most and at least so often.
const BINS_EVERY: (Duration, Duration) = (Duration::from_secs(1), Duration::from_secs(3600));

impl Shares {
    /// Brings a share in line with its keys at once, after an operator has changed them. Returns its warnings.
    #[boxed]
    pub async fn review(&self, slot: &Slot) -> Vec<String> {
        let Some(share) = slot.served_now().filter(|_| slot.is_working()) else { return Vec::new() };
        let reviewed = timeout(REVIEW_WITHIN, self.review_share(&share, true)).await;
        let late = reviewed.err().map(|_| "its file system is slow, so tenure doctor may show further warnings later".to_owned());
        let mut warnings: Vec<String> = slot.registration.warnings.lock().values().cloned().collect();
        if share.config().size.is_some() || share.config().snapshots.is_some() {
            warnings.extend(late);
        }
        warnings
    }

    /// `is_new` after a start or a change. Later reviews leave out what only an operator can change.
    async fn review_share(&self, share: &Share, is_new: bool) {
        let config = share.config();
        if let Some(service) = self.service().filter(|_| !config.is_personal() && (is_new || config.size.is_some())) {
            share.limit_size(&service).await;
        }
        share.refresh_quota().await;
        if config.inside.is_some() {
            return;
        }
        let of_mount = share.volume.mount().warnings(share.volume.is_unix());
        share.warn(Concern::Mount, (!of_mount.is_empty()).then(|| of_mount.join("; ")));
        let (volume, resolve) = (share.volume.clone(), self.settings.resolver());
        let look = async {
            share
                .run(Cost::Long, move || Ok(volume.snapshot_problem(&resolve)))
                .await
                .unwrap_or_else(|error| Some(error.to_string()))
        };
        share.warn(Concern::Snapshots, if config.snapshots.is_some() { look.await } else { None });
        if is_new {
            share.review_quotas().await;
        }
    }

    /// The use of a share's folder. For a share with `%U`, one page of the homes.
    #[boxed]
    pub async fn usage(&self, share: &Share, request: &pb::ListShareUsageRequest) -> storage::Result<pb::ListShareUsageResponse> {
        share.usage(&self.settings, request).await
    }

    /// Does the regular work for one share, until it is dropped.
    pub(super) async fn keep_up(&self, slot: &Slot) {
        tokio::join!(
            slot.registration.contain("the review of its quotas and snapshots", self.review_regularly(slot)),
            slot.registration.contain("the emptying of its recycle bins", self.empty_bins_regularly(slot)),
            slot.registration.contain("the writing of its audit log", Box::pin(self.store_events(slot))),
            slot.registration.contain("the expiry of its audit log", self.expire_events_regularly(slot)),
            slot.registration.contain("the count of its files", Box::pin(self.scan_regularly(slot))),
            slot.registration.contain("the watch of its quotas", Box::pin(self.watch_quotas(slot))),
        );
    }

    async fn review_regularly(&self, slot: &Slot) {
        let mut last = (Weak::new(), None);
        let mut reviewed = tokio::time::Instant::now();
        loop {
            let share = slot.await_working().await;
            let has_service = self.service().is_some();
            let now = (Arc::downgrade(&share), has_service.then(|| share.config().size));
            let is_new = !Weak::ptr_eq(&last.0, &now.0) || last.1 != now.1;
            if is_new || self.is_check_due(&share.volume, reviewed) {
                Box::pin(self.review_share(&share, is_new)).await;
                reviewed = tokio::time::Instant::now();
            }
            drop(share);
            last = now;
            sleep(REVIEW_EVERY).await;
        }
    }

    async fn empty_bins_regularly(&self, slot: &Slot) {
        let (mut emptied, mut list) = (None::<Instant>, self.list.subscribe());
        loop {
            let share = slot.await_working().await;
            let age = share.config().recycle.as_ref().and_then(|recycling| recycling.retention.age);
            let Some(every) = age.map(|age| (age / 10).clamp(BINS_EVERY.0, BINS_EVERY.1)) else {
                share.warn(Concern::Recycling, None);
                drop(share);
                if list.changed().await.is_err() {
                    return;
                }
                continue;
            };
            if !self.is_first_to_serve(share.config().share) {
                share.warn(Concern::Recycling, None);
            } else if let Some(service) = self.service().filter(|_| emptied.is_none_or(|emptied| emptied.elapsed() >= every)) {
                let failure = Box::pin(share.empty_bins(service)).await.err();
                share.warn(Concern::Recycling, failure.map(|error| format!("old files stay in its recycle bins: {error}")));
                emptied = Some(Instant::now());
            }
            drop(share);
            sleep(BINS_EVERY.0).await;
        }
    }

    /// True if no node with an earlier name serves the share. Two nodes that both think so do no harm.
    pub fn is_first_to_serve(&self, share: ShareId) -> bool {
        let Some((running, members)) = self.running.get().zip(self.members()) else { return false };
        let serves = |member: &Member| member.share(share).is_some_and(|share| share.served && !share.hangs);
        !members.iter().any(|member| member.name < running.node && serves(member))
    }

    /// The warning about a mount that has turned read-only, as ext4 does after an error.
    pub const TURNED_READ_ONLY: &str = "its mount has turned read-only, so clients cannot write";
}

impl Slot {
    pub(super) async fn await_working(&self) -> Arc<Share> {
        let mut states = self.state.subscribe();
        let share =
            states.wait_for(|state| state.served.is_some() && !state.hangs).await.ok().and_then(|state| state.served.clone());
        match share {
            Some(share) => share,
            // The slot has the sender, so this does not happen.
            None => std::future::pending().await,
        }
    }

    pub(crate) fn warn_of_read_only_mount(&self, has_turned: bool) {
        let warning = (has_turned && !self.config().read_only).then(|| Shares::TURNED_READ_ONLY.to_owned());
        self.served_now().inspect(|share| share.warn(Concern::ReadOnly, warning));
    }

    /// Sets or ends the warning that NFS clients cannot reach the share through this node.
    pub fn warn_of_nfs(&self, warning: Option<String>) {
        self.served_now().inspect(|share| share.warn(Concern::Nfs, warning));
    }

    /// Sets or ends the warning that a client asks for a version of NFS that it cannot get.
    pub fn warn_of_nfs_version(&self, client: IpAddr, warning: Option<String>) {
        self.served_now().inspect(|share| share.warn(Concern::NfsVersion(client), warning));
    }
}
