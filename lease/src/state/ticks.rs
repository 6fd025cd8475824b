//! Tells the leader which deadlines need a log entry of their own.

use super::intents::Granted;
use crate::state::{Deadline, State};
use crate::time::LogTime;

/// One entry ends at most so many deadlines for which nobody waits. That bounds the search too.
const UNAWAITED_PER_TICK: usize = 64;

impl State {
    /// The time at which the leader has to append a `Tick`, unless another entry comes first.
    ///
    /// Nobody waits for the end of a promise, or of the record of a finished change. So those share
    /// the entry of a later deadline.
    #[doc(hidden)]
    pub fn next_tick(&self) -> Option<LogTime> {
        let mut last = None;
        for (at, deadline) in self.index.deadlines.iter().take(UNAWAITED_PER_TICK) {
            last = Some(*at);
            let is_kept_record = |number| self.intent(number).is_some_and(Granted::is_done);
            if !matches!(deadline, Deadline::Promise(..))
                && !matches!(*deadline, Deadline::Intent(number) if is_kept_record(number))
            {
                break;
            }
        }
        last
    }
}
