//! How long the host takes for what it is asked about a volume.

use std::sync::atomic::{AtomicU64, Ordering};
use std::time::{Duration, Instant};

/// A thread of the runtime waits for a host that takes less than this on average. The time includes waiting for a processor: with a lower limit, a
/// busy node would hand all its work to other threads, and so become busier.
const SHORT: Duration = Duration::from_millis(1);
/// So many answers make up the average.
const ANSWERS: u64 = 64;

/// The time that answers have taken lately.
#[derive(Debug)]
pub(crate) struct Latency {
    /// In nanoseconds. None if the volume is on another machine: that may answer at once a thousand times, and then not at all.
    average: Option<AtomicU64>,
}

impl Latency {
    pub(crate) fn new(local: bool) -> Latency {
        Latency { average: local.then(AtomicU64::default) }
    }

    /// True if a thread of the runtime may wait for the next answer.
    pub(crate) fn is_short(&self) -> bool {
        self.average.as_ref().is_some_and(|average| u128::from(average.load(Ordering::Relaxed)) < SHORT.as_nanos())
    }

    /// Does something, and notes how long it takes.
    pub(crate) fn time<T>(&self, work: impl FnOnce() -> T) -> T {
        if self.average.is_none() {
            return work();
        }
        let begun = Instant::now();
        let done = work();
        self.note(begun.elapsed());
        done
    }

    /// Notes the time that one answer has taken.
    pub(crate) fn note(&self, taken: Duration) {
        let Some(average) = &self.average else { return };
        let taken = u64::try_from(taken.as_nanos()).unwrap_or(u64::MAX) / ANSWERS;
        // If two threads note theirs at once, one of the two is lost, which does no harm.
        let before = average.load(Ordering::Relaxed);
        average.store((before - before / ANSWERS).saturating_add(taken), Ordering::Relaxed);
    }
}

#[cfg(test)]
mod tests {
    use std::thread::sleep;

    use super::{ANSWERS, Latency, SHORT};

    #[test]
    fn a_slow_disk_is_waited_for_elsewhere_until_it_is_quick_again() {
        let latency = Latency::new(true);
        assert!(latency.is_short());
        latency.time(|| sleep(SHORT * u32::try_from(ANSWERS).unwrap() * 2));
        assert!(!latency.is_short());
        for _ in 0..10 * ANSWERS {
            latency.time(|| ());
        }
        assert!(latency.is_short());
        assert!(!Latency::new(false).is_short(), "another machine can stop answering at any time");
    }
}
