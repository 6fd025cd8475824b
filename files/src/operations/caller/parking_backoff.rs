//! Keeps a request waiting in its node while the table has no room to park it on its file.
//!
//! Thousands of clients may open one file during one break, and one client can fill a file's line
//! on purpose. Neither is a reason to refuse the next request.

use std::time::Duration;

use backon::{BackoffBuilder as _, ExponentialBackoff, ExponentialBuilder};
use lease::{Limit, Rejection};
use tokio::time::sleep;

use super::waiter::Progress;
use crate::base::{Error, Result};
use crate::operations::Caller;

const PAUSES: ExponentialBuilder =
    ExponentialBuilder::new().with_min_delay(Duration::from_millis(100)).with_max_delay(PAUSE_MAX).without_max_times();
const PAUSE_MAX: Duration = Duration::from_secs(2);
/// The least time between two retries of one client, because each retry costs a log entry.
const RETRY_GAP: Duration = Duration::from_millis(4);

/// The backoff of one request.
#[derive(Debug)]
pub(crate) struct ParkingBackoff(ExponentialBackoff);

impl ParkingBackoff {
    pub(crate) fn new() -> ParkingBackoff {
        ParkingBackoff(PAUSES.build())
    }

    pub(crate) fn is_cause_of(error: &Error) -> bool {
        matches!(error, Error::Rejected(Rejection::LimitReached(Limit::ParkedOpensPerFile)))
    }

    /// Waits until the request may ask the table again. The client can cancel the wait.
    #[tenure_boxed::boxed]
    pub(crate) async fn wait(&mut self, caller: &mut Caller<'_>) -> Result<()> {
        caller.waiter.note(Progress::Parked);
        caller.waiter.allow_long_wait().map_err(|_| Error::Rejected(Rejection::LimitReached(Limit::ParkedPerClient)))?;
        let client = caller.client().cloned();
        let cancel = caller.request.cancellation.clone();
        let pause = async {
            sleep(self.0.next().unwrap_or(PAUSE_MAX)).await;
            if let Some(client) = client {
                let _turn = client.retry_turn.lock().await;
                sleep(RETRY_GAP).await;
            }
        };
        cancel.run_until_cancelled(pause).await.ok_or(Error::Rejected(Rejection::Cancelled))?;
        caller.check_client_stays()
    }
}
