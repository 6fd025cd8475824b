//! The part of a client that knows no protocol: its name, its node, its dice, and its entries in the history.

use std::net::SocketAddr;
use std::ops::Range;
use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};
use std::time::Duration;

use rand::rngs::StdRng;
use rand::{RngExt as _, SeedableRng as _};
use tenure::history::Moment;
use tokio_util::sync::CancellationToken;
use xxhash_rust::xxh3::xxh3_64;

use super::event::{Event, Log, Outcome, What};
use crate::lab::chaos::args::ShareKind;

/// How long a client waits for an answer before it tries another node. No fault lasts as long.
pub(super) const ANSWER_WITHIN: Duration = Duration::from_secs(30);
/// How long a node may take to admit a client.
pub(super) const ADMIT_WITHIN: Duration = Duration::from_secs(15);
/// The pause before a client first repeats a request or a connection, and the longest pause.
pub(super) const RETRY_AFTER: Duration = Duration::from_millis(50);
const RETRY_AFTER_MAX: Duration = Duration::from_secs(2);
/// The share that the clients use.
pub(super) const SHARE: &str = "chaos";
/// The status of a request that has worked, in both protocols.
pub(super) const SUCCESS: &str = "SUCCESS";

/// Statuses that a workload can cause. Those of NFS lack their prefix `NFS4ERR_`, and those of SMB their `STATUS_`.
pub(super) type Expected = &'static [&'static str];

/// What all clients of a run have in common.
#[derive(Debug)]
pub(super) struct World {
    pub(super) log: Log,
    /// Each node's SMB address and NFS address.
    pub(super) servers: Vec<(SocketAddr, SocketAddr)>,
    pub(super) share: ShareKind,
    pub(super) seed: u64,
    /// Cancelled when the cluster is whole after the last fault.
    pub(super) over: CancellationToken,
    pub(super) numbers: AtomicU64,
}

/// Why a request has not worked.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(super) enum Failed {
    /// No answer came, or one that asks the client to try again.
    Unanswered,
    /// The server has changed nothing, and has answered with this expected status.
    Refused(String),
    /// The answer is final, but does not say what the server has changed.
    Unclear,
}

pub(super) type Answer<T = ()> = Result<T, Failed>;

/// What an answer says about the change that the request has asked for.
pub(super) fn outcome<T>(answer: &Answer<T>) -> Outcome {
    match answer {
        Ok(_) => Outcome::Done,
        Err(Failed::Refused(_)) => Outcome::Refused,
        Err(Failed::Unanswered | Failed::Unclear) => Outcome::Unknown,
    }
}

/// True if the server has said that the name does not exist.
pub(super) fn is_missing<T>(answer: &Answer<T>) -> bool {
    matches!(answer, Err(Failed::Refused(status)) if status == "NOENT" || status == "OBJECT_NAME_NOT_FOUND")
}

/// Pauses that double, so that the clients do not swamp a cluster that is trying to recover.
pub(super) struct Backoff(Duration);

impl Backoff {
    pub(super) fn new() -> Backoff {
        Backoff(RETRY_AFTER)
    }

    pub(super) async fn wait(&mut self) {
        tokio::time::sleep(self.0.mul_f64(0.5 + rand::random::<f64>())).await;
        self.0 = RETRY_AFTER_MAX.min(self.0 * 2);
    }
}

/// One client machine.
#[derive(Debug)]
pub(super) struct Actor {
    pub(super) world: Arc<World>,
    pub(super) name: String,
    pub(super) dice: StdRng,
    pub(super) expected: Expected,
    /// The index of the node that it prefers, and of the one that it uses.
    home: usize,
    place: usize,
}

impl Actor {
    pub(super) fn new(world: &Arc<World>, name: String, home: usize, expected: Expected) -> Actor {
        let (dice, home) = (StdRng::seed_from_u64(world.seed ^ xxh3_64(name.as_bytes())), home % world.servers.len());
        Actor { world: Arc::clone(world), name, dice, expected, home, place: home }
    }

    pub(super) fn now(&self) -> Moment {
        self.world.log.now()
    }

    /// A number that no other client gets, for a version or a name.
    pub(super) fn unique(&self) -> u64 {
        self.world.numbers.fetch_add(1, Ordering::Relaxed)
    }

    pub(super) fn one_in(&mut self, times: u32) -> bool {
        self.dice.random_ratio(1, times)
    }

    pub(super) fn draw_millis(&mut self, millis: Range<u64>) -> Duration {
        Duration::from_millis(self.dice.random_range(millis))
    }

    /// Sleeps for some milliseconds. Returns false, at once, when the run is over.
    pub(super) async fn rest(&mut self, millis: Range<u64>) -> bool {
        let time = self.draw_millis(millis);
        self.world.over.run_until_cancelled(tokio::time::sleep(time)).await.is_some()
    }

    /// The SMB address and the NFS address of the node that it uses.
    pub(super) fn server(&self) -> (SocketAddr, SocketAddr) {
        self.world.servers[self.place]
    }

    pub(super) fn move_on(&mut self) {
        self.place = (self.place + 1) % self.world.servers.len();
    }

    /// Returns to its own node now and then, so that the clients stay spread. The caller has to connect anew if this is true.
    pub(super) fn goes_home(&mut self) -> bool {
        let goes = self.place != self.home && self.one_in(6);
        if goes {
            self.place = self.home;
        }
        goes
    }

    /// Records an event that ends now.
    pub(super) fn note(&self, begun: Moment, path: &str, what: What) {
        self.note_between((begun, self.now()), path, what);
    }

    pub(super) fn note_between(&self, (begun, ended): (Moment, Moment), path: &str, what: What) {
        let (client, node) = (self.name.clone(), self.place as u64 + 1);
        self.world.log.add(Event { client, node, begun, ended, path: path.to_owned(), what });
    }

    pub(super) fn note_unanswered(&self, begun: Moment, request: &'static str, path: &str) {
        self.note(begun, path, What::Request { request, status: None, expected: true });
    }

    /// Records an answer, and says what it means. `also` has further statuses that this one request can cause.
    pub(super) fn judge(&self, begun: Moment, (request, path): (&'static str, &str), status: &str, also: Expected) -> Answer {
        let expected = status == SUCCESS || self.expected.contains(&status) || also.contains(&status);
        self.note(begun, path, What::Request { request, status: Some(status.to_owned()), expected });
        match status {
            SUCCESS => Ok(()),
            _ if super::check::TRY_AGAIN.contains(&status) => Err(Failed::Unanswered),
            _ if expected => Err(Failed::Refused(status.to_owned())),
            _ => Err(Failed::Unclear),
        }
    }

    /// Records an answer that the client cannot decode.
    pub(super) fn decoded<T>(&self, path: &str, value: Option<T>) -> Answer<T> {
        value.ok_or_else(|| {
            let status = Some("a malformed answer".to_owned());
            self.note(self.now(), path, What::Request { request: "decode", status, expected: false });
            Failed::Unclear
        })
    }
}
