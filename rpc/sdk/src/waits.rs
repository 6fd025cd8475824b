//! Measures what one request of a client waits for. The sums belong to the task that carries the request out, so no function has to pass them on.

use std::cell::Cell;
use std::time::{Duration, Instant};

tokio::task_local! {
    static WAITS: Cell<Waits>;
}

/// The times that a request has waited.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub struct Waits {
    /// For the file system.
    pub storage: Duration,
    /// For the log.
    pub log: Duration,
    /// For another client, behind which the table has parked it.
    pub lease: Duration,
}

/// One wait. It ends when this is dropped, and counts only within [`measured`].
#[derive(Debug)]
#[must_use]
pub struct Wait {
    begun: Instant,
    sum: fn(&mut Waits) -> &mut Duration,
}

impl Wait {
    /// Begins a wait for the file system.
    pub fn for_storage() -> Wait {
        Wait { begun: Instant::now(), sum: |waits| &mut waits.storage }
    }

    /// Begins a wait for the log.
    pub fn for_log() -> Wait {
        Wait { begun: Instant::now(), sum: |waits| &mut waits.log }
    }

    /// Begins a wait for another client.
    pub fn for_lease() -> Wait {
        Wait { begun: Instant::now(), sum: |waits| &mut waits.lease }
    }
}

impl Drop for Wait {
    fn drop(&mut self) {
        let add = |sums: &Cell<Waits>| {
            let mut waits = sums.get();
            *(self.sum)(&mut waits) += self.begun.elapsed();
            sums.set(waits);
        };
        // The node's own work has no client.
        WAITS.try_with(add).unwrap_or_default();
    }
}

/// Carries a request out, and returns its waits too. It takes a reference, so that the request's future is not held twice.
pub async fn measured<F: Future>(request: std::pin::Pin<&mut F>) -> (F::Output, Waits) {
    WAITS.scope(Cell::default(), async { (request.await, WAITS.with(Cell::get)) }).await
}
