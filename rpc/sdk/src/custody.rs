//! The custodian of one life of a server, which its handles and its task share.

use std::sync::{Arc, OnceLock};
use std::time::{Duration, Instant};

use lease::Custodian;
use parking_lot::Mutex;

/// Empty, and free of cost, for a server that borrows no folders.
#[derive(Debug, Clone, Default)]
pub(crate) struct SharedCustodian(Arc<OnceLock<(Instant, Mutex<Custodian>)>>);

impl SharedCustodian {
    pub(crate) fn set(&self, custodian: Custodian) {
        self.0.get_or_init(|| (Instant::now(), Mutex::new(custodian)));
    }

    /// Calls `act` with the custodian and the time of its clock.
    pub(crate) fn with<T>(&self, act: impl FnOnce(&mut Custodian, Duration) -> T) -> Option<T> {
        let (origin, custodian) = self.0.get()?;
        Some(act(&mut custodian.lock(), origin.elapsed()))
    }
}
