//! The part of a client that knows no protocol: its name, its node, its dice, and its entries in the history.

use std::net::SocketAddr;
use std::ops::Range;
use std::sync::Arc;
use std::time::Duration;

use backon::{BackoffBuilder as _, ExponentialBackoff, ExponentialBuilder};
use parking_lot::Mutex;
use rand::rngs::StdRng;
use rand::{RngExt as _, SeedableRng as _};
use xxhash_rust::xxh3::xxh3_64;

use super::check::Rule;
use super::event::{Event, Outcome, What};
use super::pace::Pacer;
use super::world::World;
use crate::history::Moment;

/// How long a client waits for an answer before it tries another node.
const ANSWER_WITHIN: Duration = Duration::from_secs(30);
/// Some clients of a cluster with a pool give up so soon that their request can land after they have left.
const HASTY_ANSWER_WITHIN: Duration = Duration::from_secs(8);
/// How long a node may take to admit a client.
pub(super) const ADMIT_WITHIN: Duration = Duration::from_secs(15);
/// The pause before a client first repeats a request or a connection, and the longest pause.
pub(super) const RETRY_AFTER: Duration = Duration::from_millis(50);
const RETRY_AFTER_MAX: Duration = Duration::from_secs(1);
/// A client that pauses for longer between two tries has given up, so its wait has ended.
const PAUSE_IN_WAIT_MAX: Duration = Duration::from_secs(2);
/// The history has no shorter waits.
const RECORDED_WAIT_MIN: Duration = Duration::from_secs(1);
/// The status of a request that has worked, in both protocols.
pub(super) const SUCCESS: &str = "SUCCESS";

/// Statuses that a workload can cause. Those of NFS lack their prefix `NFS4ERR_`, and those of SMB their `STATUS_`.
pub(super) type Expected = &'static [&'static str];

/// How a client finds a node.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Route {
    /// The client goes to the next node's address when its node fails.
    Roams,
    /// The client waits for its node, so that this node's caches are read.
    Stays,
    /// The client keeps an address of the pool, which the cluster moves.
    Pool,
}

/// Why a request has not worked.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(super) enum Failed {
    /// No answer came, or one that asks the client to try again.
    Unanswered,
    /// The server has changed nothing, and has answered with this expected status.
    Refused(String),
    /// The server has refused a repeated request with this expected status. The first try may have worked.
    RefusedRepeat(String),
    /// The answer is final, but does not say what the server has changed.
    Unclear,
}

pub(super) type Answer<T = ()> = Result<T, Failed>;

/// What an answer says about the change that the request has asked for.
pub(super) fn outcome<T>(answer: &Answer<T>) -> Outcome {
    match answer {
        Ok(_) => Outcome::Done,
        Err(Failed::Refused(_)) => Outcome::Refused,
        Err(Failed::Unanswered | Failed::RefusedRepeat(_) | Failed::Unclear) => Outcome::Unknown,
    }
}

/// True if the server has refused the request with one of these statuses.
pub(super) fn is_refused<T>(answer: &Answer<T>, statuses: Expected) -> bool {
    matches!(answer, Err(Failed::Refused(status) | Failed::RefusedRepeat(status)) if statuses.contains(&status.as_str()))
}

/// True if the server has said that the name does not exist.
pub(super) fn is_missing<T>(answer: &Answer<T>) -> bool {
    is_refused(answer, &["NOENT", "OBJECT_NAME_NOT_FOUND"])
}

/// True if the server has said that the name exists already.
pub(super) fn is_taken<T>(answer: &Answer<T>) -> bool {
    is_refused(answer, &["EXIST", "OBJECT_NAME_COLLISION"])
}

/// Pauses and returns true if a step has had no answer. A busy node can drop its clients without any fault.
pub(super) async fn again(answer: Answer) -> bool {
    let is_unanswered = answer == Err(Failed::Unanswered);
    if is_unanswered {
        tokio::time::sleep(RETRY_AFTER * 4).await;
    }
    is_unanswered
}

/// Pauses that double, so that the clients do not swamp a cluster that is trying to recover.
pub(super) struct Backoff(ExponentialBackoff);

impl Backoff {
    pub(super) fn new() -> Backoff {
        Backoff(ExponentialBuilder::new().with_min_delay(RETRY_AFTER).with_max_delay(RETRY_AFTER_MAX).without_max_times().build())
    }

    pub(super) async fn wait(&mut self) {
        let pause = self.0.next().unwrap_or(RETRY_AFTER_MAX);
        tokio::time::sleep(pause.mul_f64(0.5 + rand::random::<f64>())).await;
    }
}

/// A run of requests and connections of which none has had a final answer.
#[derive(Debug)]
struct Wait {
    begun: Moment,
    /// The end of the latest try.
    ended: Moment,
    /// The node of the first try, as in [`Event::node`].
    node: u64,
    path: String,
}

/// One client machine.
#[derive(Debug)]
pub(super) struct Actor {
    pub(super) world: Arc<World>,
    pub(super) name: String,
    pub(super) dice: StdRng,
    pub(super) expected: Expected,
    pub(super) route: Route,
    /// The client logs on to SMB as the user who owns no files.
    pub(super) is_stranger: bool,
    /// The client's last change took more than one try.
    pub(super) has_repeated: bool,
    /// How long the client waits for an answer.
    pub(super) patience: Duration,
    /// The index of the address that it prefers, and of the one that it uses.
    home: usize,
    place: usize,
    wait: Mutex<Option<Wait>>,
}

impl Actor {
    /// The client's name gets a number behind `role`.
    pub(super) fn new(world: &Arc<World>, role: &str, home: usize, expected: Expected) -> Actor {
        let (name, home) = (format!("{role}-{}", world.run.unique()), home % world.nodes());
        let mut dice = StdRng::seed_from_u64(world.run.seed ^ xxh3_64(name.as_bytes()));
        let has_pool = !world.run.cluster.pool.is_empty();
        let route = if has_pool && dice.random() { Route::Pool } else { Route::Roams };
        let patience = if has_pool && route == Route::Roams && dice.random() { HASTY_ANSWER_WITHIN } else { ANSWER_WITHIN };
        let (world, wait) = (Arc::clone(world), Mutex::default());
        Actor { world, name, dice, expected, route, is_stranger: false, has_repeated: false, patience, home, place: home, wait }
    }

    /// Fixes the client's route. Without a pool, a client that was to use one roams.
    pub(super) fn via(mut self, route: Route) -> Actor {
        self.route = if route == Route::Pool && self.world.run.cluster.pool.is_empty() { Route::Roams } else { route };
        if self.route != Route::Roams {
            self.patience = ANSWER_WITHIN;
        }
        self
    }

    pub(super) fn now(&self) -> Moment {
        self.world.run.log.now()
    }

    pub(super) fn pacer(&self) -> &Pacer {
        &self.world.run.pacer
    }

    /// A number that no other client gets, for a version or a name.
    pub(super) fn unique(&self) -> u64 {
        self.world.run.unique()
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
        self.pacer().over.run_until_cancelled(tokio::time::sleep(time)).await.is_some()
    }

    pub(super) fn smb_address(&self) -> SocketAddr {
        let cluster = &self.world.run.cluster;
        let addresses = if self.route == Route::Pool { &cluster.pool } else { &cluster.smb };
        addresses[self.place % addresses.len()]
    }

    pub(super) fn nfs_address(&self) -> SocketAddr {
        let addresses = &self.world.run.cluster.nfs;
        addresses[self.place % addresses.len()]
    }

    pub(super) fn move_on(&mut self) {
        if self.route == Route::Roams {
            self.place = (self.place + 1) % self.world.nodes();
        }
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
        let (client, share) = (self.name.clone(), Some(self.world.share));
        self.world.run.log.add(Event { client, node: self.node(), begun, ended, share, path: path.to_owned(), what });
    }

    fn node(&self) -> u64 {
        if self.route == Route::Pool { 0 } else { self.place as u64 + 1 }
    }

    /// Adds a request or a connection that ends now to the client's wait.
    pub(super) fn note_try(&self, begun: Moment, path: &str) {
        let mut wait = self.wait.lock();
        self.record_wait(wait.take_if(|wait| wait.ended + PAUSE_IN_WAIT_MAX < begun));
        let wait = wait.get_or_insert_with(|| Wait { begun, ended: begun, node: self.node(), path: path.to_owned() });
        wait.ended = self.now();
    }

    fn record_wait(&self, wait: Option<Wait>) {
        if let Some(Wait { begun, ended, node, path }) = wait.filter(|wait| wait.ended.since(wait.begun) >= RECORDED_WAIT_MIN) {
            let (client, share) = (self.name.clone(), Some(self.world.share));
            self.world.run.log.add(Event { client, node, begun, ended, share, path, what: What::Waited });
        }
    }

    /// Records a test of a rule that needs no other client's events. `problem` says how the rule is broken.
    pub(super) fn note_test(&self, rule: Rule, path: &str, problem: Option<String>) {
        self.note(self.now(), path, What::Tested { rule, problem });
    }

    pub(super) fn note_unanswered(&self, begun: Moment, request: &'static str, path: &str) {
        self.note(begun, path, What::Request { request: request.into(), status: None, expected: true });
        self.note_try(begun, path);
    }

    /// Records an answer, and says what it means. `also` has further statuses that this one request can cause.
    pub(super) fn judge(&self, begun: Moment, (request, path): (&'static str, &str), status: &str, also: Expected) -> Answer {
        let expected = status == SUCCESS || self.expected.contains(&status) || also.contains(&status);
        self.note(begun, path, What::Request { request: request.into(), status: Some(status.to_owned()), expected });
        self.note_try(begun, path);
        if super::check::TRY_AGAIN.contains(&status) {
            return Err(Failed::Unanswered);
        }
        self.record_wait(self.wait.lock().take());
        match status {
            SUCCESS => Ok(()),
            _ if expected => Err(Failed::Refused(status.to_owned())),
            _ => Err(Failed::Unclear),
        }
    }

    /// Records an answer that the client cannot decode, or that makes no sense.
    pub(super) fn decoded<T>(&self, path: &str, value: Option<T>) -> Answer<T> {
        value.ok_or_else(|| {
            let status = Some("a malformed answer".to_owned());
            self.note(self.now(), path, What::Request { request: "decode".into(), status, expected: false });
            Failed::Unclear
        })
    }
}
