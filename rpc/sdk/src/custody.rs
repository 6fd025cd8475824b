//! The custodian of one life of a server, which its handles and its task share.

use std::sync::{Arc, OnceLock};
use std::time::{Duration, Instant};

use lease::Custodian;
use parking_lot::Mutex;
use tokio::sync::Notify;

/// Empty, and free of cost, for a server that borrows no folders.
#[derive(Debug, Clone, Default)]
pub(crate) struct SharedCustodian {
    custodian: Arc<OnceLock<(Instant, Mutex<Custodian>)>>,
    /// Wakes its waiters after the custodian has seen an answer of the table.
    pub(crate) answers: Arc<Notify>,
}

impl SharedCustodian {
    pub(crate) fn set(&self, custodian: Custodian) {
        self.custodian.get_or_init(|| (Instant::now(), Mutex::new(custodian)));
    }

    /// Calls `act` with the custodian and the time of its clock.
    pub(crate) fn with<T>(&self, act: impl FnOnce(&mut Custodian, Duration) -> T) -> Option<T> {
        let (origin, custodian) = self.custodian.get()?;
        Some(act(&mut custodian.lock(), origin.elapsed()))
    }
}
