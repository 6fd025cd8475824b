//! The warnings about a share that a node serves. `tenure doctor`, `tenure status` and the log show them.

use std::collections::BTreeMap;
use std::net::IpAddr;

use parking_lot::Mutex;

use super::{Registration, Share};
use crate::shares::{Shares, Slot};

/// The subject of a warning. A share has at most one warning for each.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) enum Concern {
    Mount,
    ReadOnly,
    Size,
    QuotaUsage,
    Quotas,
    Snapshots,
    Recycling,
    Nfs,
    /// This client has asked for a version of NFS that it cannot get.
    NfsVersion(IpAddr),
    /// A panic has ended the background work that this text describes.
    Fault(&'static str),
}

#[derive(Debug, Default)]
pub(crate) struct Warnings(Mutex<BTreeMap<Concern, String>>);

impl Warnings {
    pub(crate) fn all(&self) -> Vec<String> {
        self.0.lock().values().cloned().collect()
    }
}

impl Shares {
    /// The warning about a mount that has turned read-only, as ext4 does after an error.
    pub const TURNED_READ_ONLY: &str = "its mount has turned read-only, so clients cannot write";
}

impl Slot {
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

impl Share {
    /// Sets or ends a warning, and logs one that is new.
    pub(crate) fn warn(&self, concern: Concern, warning: Option<String>) {
        self.registration.warn(concern, warning);
    }
}

impl Registration {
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

    fn warn(&self, concern: Concern, warning: Option<String>) {
        let mut all = self.warnings.0.lock();
        let Some(warning) = warning else { return drop(all.remove(&concern)) };
        if all.insert(concern, warning.clone()).as_ref() != Some(&warning) {
            tracing::warn!(share = self.spec.read().name, "the share is served with a warning: {warning}");
        }
    }
}
