//! Delays the reads and writes of an open for its share's rate limits (docs/limits.md).

use lease::Rejection;
use tenure_boxed::boxed;
use tokio::time::{Instant, sleep};

use super::Open;
use crate::base::budget::Memory;
use crate::base::rate::LOOK_EVERY;
use crate::base::{Error, Result};
use crate::operations::{Caller, Progress};
use crate::share::Share;

fn is_limited(share: &Share) -> bool {
    let config = share.config();
    config.max_iops.or(config.max_bandwidth).is_some()
}

impl Open {
    /// Waits until the share's limits let a read or a write of so many bytes pass.
    pub(crate) async fn await_rate(&self, caller: &mut Caller<'_>, bytes: u64, is_write: bool) -> Result<()> {
        if !is_limited(&self.share) {
            return Ok(());
        }
        Box::pin(async {
            // Otherwise the reads that wait here would keep the memory from those of other shares.
            let released = caller.waiter.unused_response_memory().and_then(Memory::release);
            self.await_turn(caller, bytes, is_write).await?;
            if let (Some(released), Some(memory)) = (released, caller.waiter.unused_response_memory()) {
                *memory = released.take_again().await;
            }
            Ok(())
        })
        .await
    }

    #[boxed]
    async fn await_turn(&self, caller: &mut Caller<'_>, bytes: u64, is_write: bool) -> Result<()> {
        let limiter = &self.share.registration.limiter;
        let cancel = caller.request.cancellation.clone();
        let mut slow_at = Some(Instant::now() + Share::SLOW_AFTER);
        let mut passing = std::pin::pin!(limiter.pass(|| self.share.config(), caller.session, bytes));
        // A client writes its cache back before it answers a break. A delay would cost it the lease.
        while !(is_write && caller.waiter.is_breaking(self)) {
            tokio::select! {
                biased;
                () = &mut passing => return Ok(()),
                () = cancel.cancelled() => return Err(Error::Rejected(Rejection::Cancelled)),
                () = sleep(LOOK_EVERY) => {}
            }
            if slow_at.take_if(|time| *time <= Instant::now()).is_some() {
                caller.waiter.note(Progress::SlowStorage);
            }
        }
        limiter.spend(bytes);
        Ok(())
    }

    /// Gives back the bytes that a read has asked for and has not got.
    pub(crate) fn refund_rate(&self, bytes: usize) {
        if bytes > 0 && is_limited(&self.share) {
            self.share.registration.limiter.refund(bytes as u64);
        }
    }
}
