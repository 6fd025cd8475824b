//! Holds a batch back for a moment, so that more proposals share its sync.

use std::time::Duration;

use lease::{Action, Command};
use tokio::time::{Instant, timeout_at};

use super::{Desk, WORTH_A_BATCH};

/// How often the node's other tasks run before a batch is entered, at most.
const COMPANY_ROUNDS_MAX: usize = 8;
/// A renewal can confirm a recall for which a client waits. After this long without an entry, no
/// recall is pending.
const IDLE_AFTER: Duration = Duration::from_millis(700);
/// How long the leader waits for further renewals. Idle servers renew at the same time of their
/// clocks, which NTP keeps closer than this.
const RENEWALS_ARRIVE_WITHIN: Duration = Duration::from_millis(10);

impl Desk {
    /// Gathers the renewals of an idle cluster in one batch. Any other proposal ends the wait.
    pub(super) async fn wait_for_renewals(&mut self, quiet_for: Duration) {
        if quiet_for < IDLE_AFTER {
            return;
        }
        let deadline = Instant::now() + RENEWALS_ARRIVE_WITHIN;
        while self.backlog.len() < WORTH_A_BATCH
            && self.backlog.iter().all(|proposal| matches!(proposal.action, Action::Command(Command::RenewServer)))
            && let Ok(Some(offer)) = timeout_at(deadline, self.offers.recv()).await
        {
            self.backlog.extend(offer);
        }
    }

    /// Yields to the node's other tasks for as long as they add proposals to the batch. That takes
    /// no time unless those tasks are busy.
    pub(super) async fn wait_for_company(&mut self) {
        for _ in 0..COMPANY_ROUNDS_MAX {
            let before = self.backlog.len();
            tokio::task::yield_now().await;
            self.take_offers();
            if self.backlog.len() == before || before >= WORTH_A_BATCH {
                return;
            }
        }
    }
}
