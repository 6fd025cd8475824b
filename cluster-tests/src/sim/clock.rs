//! The clock of a machine: it has a rate of its own, jumps, and stands still.

use std::sync::Arc;
use std::time::Duration;

use parking_lot::Mutex;
use tokio::time::Instant;

/// The clock of a machine. Clones show the same.
#[derive(Debug, Clone)]
pub struct Clock {
    hands: Arc<Mutex<Hands>>,
}

#[derive(Debug)]
struct Hands {
    /// What it showed at `since`.
    shown: Duration,
    since: Instant,
    /// How much of it passes in a second.
    rate: f64,
    frozen: bool,
}

impl Hands {
    fn now(&self) -> Duration {
        if self.frozen { self.shown } else { self.shown + self.since.elapsed().mul_f64(self.rate) }
    }

    fn set(&mut self) {
        self.shown = self.now();
        self.since = Instant::now();
    }
}

impl Clock {
    /// A clock that begins with this time, and runs so fast.
    pub fn new(shown: Duration, rate: f64) -> Clock {
        let hands = Hands { shown, since: Instant::now(), rate, frozen: false };
        Clock { hands: Arc::new(Mutex::new(hands)) }
    }

    fn change(&self, change: impl FnOnce(&mut Hands)) {
        let mut hands = self.hands.lock();
        hands.set();
        change(&mut hands);
    }

    /// What it shows.
    pub fn now(&self) -> Duration {
        self.hands.lock().now()
    }

    /// It jumps forward.
    pub fn jump(&self, by: Duration) {
        self.change(|hands| hands.shown += by);
    }

    /// It stands still, or goes on.
    pub fn freeze(&self, frozen: bool) {
        self.change(|hands| hands.frozen = frozen);
    }
}
