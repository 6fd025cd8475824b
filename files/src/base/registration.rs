//! The settings, counters and warnings of one share. `tenure doctor`, `tenure status` and the log
//! show the warnings.

use std::collections::BTreeMap;
use std::net::IpAddr;
use std::sync::Arc;
use std::sync::atomic::AtomicU64;

use parking_lot::{Mutex, RwLock};
use policy::ShareSpec;
use storage::{Quota, Storage};
use tokio_util::sync::CancellationToken;

use super::event_queue::EventQueue;
use super::rate::Limiter;
use super::traffic::Traffic;

/// The settings and counters of a share. The node keeps them while it lists the share, served or not.
#[derive(Debug, Default)]
pub(crate) struct Registration {
    pub(crate) spec: RwLock<Arc<ShareSpec>>,
    /// Cancelled when the share has left the list, or needs to be opened anew.
    pub(crate) removed: CancellationToken,
    pub(crate) traffic: Traffic,
    pub(crate) limiter: Limiter,
    pub(crate) warnings: Mutex<BTreeMap<Concern, String>>,
    /// The quota that binds all users of the share, as of the last review.
    pub(crate) quota: Mutex<Option<Quota>>,
    /// The used percentage of the fullest quota inside the share. Only one node measures it.
    pub(crate) fullest_quota: AtomicU64,
    pub(crate) events: EventQueue,
    /// The storage on which the node has last served the share. None if it never has, and for a
    /// share inside another.
    pub(crate) storage: Mutex<Option<Storage>>,
}

/// The subject of a warning. A share has at most one warning for each.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) enum Concern {
    Mount,
    ReadOnly,
    Size,
    QuotaUsage,
    Quotas,
    QuotaFull,
    Snapshots,
    Recycling,
    Audit,
    AuditExpiry,
    Nfs,
    /// This client has asked for a version of NFS that it cannot get.
    NfsVersion(IpAddr),
    /// A panic has ended the background work that this text describes.
    Fault(&'static str),
}

impl Registration {
    pub(crate) fn new(spec: ShareSpec) -> Registration {
        Registration { spec: Arc::new(spec).into(), ..Registration::default() }
    }

    /// The share's settings at this moment.
    pub(crate) fn config(&self) -> Arc<ShareSpec> {
        Arc::clone(&self.spec.read())
    }

    /// Runs background work of the share. A panic ends only that work, and leaves a warning until
    /// the node restarts.
    pub(crate) async fn contain<T>(&self, what: &'static str, work: impl Future<Output = T>) -> Option<T> {
        let done = storage::contain_panics(work).await;
        if done.is_none() {
            let warning = format!("a fault in the program has stopped {what}; the node's log has the place. Please report it");
            self.warn(Concern::Fault(what), Some(warning));
        }
        done
    }

    pub(crate) fn warn(&self, concern: Concern, warning: Option<String>) {
        let mut all = self.warnings.lock();
        let Some(warning) = warning else { return drop(all.remove(&concern)) };
        if all.insert(concern, warning.clone()).as_ref() != Some(&warning) {
            tracing::warn!(share = self.spec.read().name, "the share is served with a warning: {warning}");
        }
    }
}
