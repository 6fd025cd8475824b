//! How long a server waits for the answer to an open.

use lease::{Action, Command, Effect, Request, Sequence};
use parking_lot::Mutex;
use raft::Delivery;
use tokio::time::Instant;

use crate::server::Activity;

/// Opens of one server that are timed at once: a sample is enough, and costs next to nothing.
const TIMED_MAX: usize = 16;

/// Times some of the opens of one server, those left out that had to wait for a break.
#[derive(Debug)]
pub(super) struct Stopwatch {
    activity: Activity,
    running: Mutex<Vec<(Sequence, Instant)>>,
}

impl Stopwatch {
    pub(super) fn new(activity: Activity) -> Stopwatch {
        Stopwatch { activity, running: Mutex::default() }
    }

    /// These were asked for now.
    pub(super) fn start(&self, requests: &[(Request, Action)]) {
        let mut running = self.running.lock();
        let room = TIMED_MAX.saturating_sub(running.len());
        let opens = requests.iter().filter(|(_, action)| matches!(action, Action::Command(Command::Open(_))));
        running.extend(opens.take(room).map(|(request, _)| (request.id.sequence, Instant::now())));
    }

    /// This one was not taken.
    pub(super) fn forget(&self, sequence: Sequence) {
        self.running.lock().retain(|(running, _)| *running != sequence);
    }

    /// This is what the server is told.
    pub(super) fn stop(&self, deliveries: &[Delivery]) {
        let mut running = self.running.lock();
        for delivery in deliveries {
            if running.is_empty() {
                return;
            }
            let (to, answered) = match delivery {
                Delivery::Effect { effect: Effect::Reply { to, .. }, .. } => (to, true),
                Delivery::Effect { effect: Effect::Parked { to }, .. } | Delivery::Unavailable { to, .. } => (to, false),
                Delivery::Effect { .. } => continue,
            };
            if let Some(place) = running.iter().position(|(sequence, _)| *sequence == to.sequence) {
                let (_, begun) = running.swap_remove(place);
                if answered {
                    self.activity.grants().record(begun.elapsed());
                }
            }
        }
    }
}
