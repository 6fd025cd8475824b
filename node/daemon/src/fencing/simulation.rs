//! A seeded simulation of the leader's decisions, with a mount that buffers, hangs and resends its
//! calls.
//!
//! The simulation runs the real [`decide`] and [`Outage`]. The rest of the node is a model. Each
//! [`Flaw`] adds one bug to the model, which the simulation has to find.

use std::time::{Duration, Instant};

use files::{Outage, Round};
use rand::rngs::StdRng;
use rand::{RngExt as _, SeedableRng as _};

use super::decision::{Answer, Facts, Fences, Step, decide};
use super::reach::CUT_MAX;

/// Times of the model, in seconds.
const SILENCE: u64 = 5;
const ROUND: u64 = 3;
const EVICTION: u64 = 2;
/// Ceph ends the session of a dead mount by itself after this time.
const SESSION_TIMEOUT: u64 = 60;
/// How long clients may wait while the storage works for the other nodes.
const WAIT_MAX: u64 = 20;
const SEEDS: u64 = 2000;

/// The fault of one run. The fault begins at time 0, when the node has a call under way.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum Fault {
    /// The storage hangs for all nodes, and a client moves to another node.
    StorageAway,
    /// The storage hangs for this node alone, and a client moves to another node.
    MountHangs,
    /// The machine has no network.
    Cable,
    /// The machine has no power, and comes back with a new mount.
    Power,
    /// The node is paused, and Ceph's monitors are away for the whole run.
    PauseWithoutMonitors,
    /// The node leads, and has lost only its network to Ceph.
    LeaderWithoutStorage,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum Flaw {
    /// Another node without a slow call counts as proof that the storage works.
    TrustsIdleNodes,
    /// The node lets its calls wait in a mount that resends them after an eviction.
    KeepsCallsInKernel,
    /// A node that is back with a new mount does not evict the old mount's session.
    KeepsOldSession,
    /// The leader stops asking a node once its fence has begun.
    StopsAsking,
    /// A leader that cannot reach Ceph keeps its leadership.
    KeepsLeadership,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum Violation {
    LandsLate,
    EvictsHealthyMount,
    WaitsTooLong,
}

#[expect(clippy::struct_excessive_bools, reason = "each is a fact of its own")]
struct Run {
    fault: Fault,
    ends_at: u64,
    /// The mount is the kernel's client with `recover_session=clean`.
    resends: bool,
    flaw: Option<Flaw>,
    start: Instant,
    outage: Outage,
    has_call: bool,
    fence_began: Option<u64>,
    evicted: bool,
    released: bool,
}

impl Run {
    fn new(dice: &mut StdRng, flaw: Option<Flaw>) -> Run {
        use Fault::{Cable, LeaderWithoutStorage, MountHangs, PauseWithoutMonitors, Power, StorageAway};
        let fault = [StorageAway, MountHangs, Cable, Power, PauseWithoutMonitors, LeaderWithoutStorage][dice.random_range(0..6)];
        let longest = if fault == PauseWithoutMonitors { 15 } else { 90 };
        let (ends_at, resends, start, outage) = (dice.random_range(1..longest), dice.random(), Instant::now(), Outage::default());
        Run {
            fault,
            ends_at,
            resends,
            flaw,
            start,
            outage,
            has_call: fault != Power,
            fence_began: None,
            evicted: false,
            released: false,
        }
    }

    fn at(&self, second: u64) -> Instant {
        self.start + Duration::from_secs(second)
    }

    fn is_silent(&self, now: u64) -> bool {
        now < self.ends_at && !matches!(self.fault, Fault::StorageAway | Fault::MountHangs | Fault::LeaderWithoutStorage)
    }

    /// One second of the node and its mount.
    fn step_node(&mut self, now: u64, dice: &mut StdRng) -> Result<(), Violation> {
        let may_be_fenced = self.fence_began.is_some() || self.fault == Fault::Cable && now >= SILENCE;
        if now >= self.ends_at && self.has_call {
            self.has_call = false;
            if self.released && (!self.evicted || self.resends) {
                return Err(Violation::LandsLate);
            }
        } else if self.resends && may_be_fenced && self.flaw != Some(Flaw::KeepsCallsInKernel) {
            // The kernel drops the request of a thread that has ended. The copy that was already
            // sent is harmless once the mount is evicted.
            self.resends = false;
        }
        if self.fault == Fault::Power && now == self.ends_at + EVICTION && self.flaw != Some(Flaw::KeepsOldSession) {
            self.evicted = true;
        }
        if now.is_multiple_of(ROUND) && now > 0 {
            // At the start and the end of an outage, another node's try can succeed by chance.
            let is_lucky = (now <= ROUND || now + ROUND >= self.ends_at) && dice.random();
            let works_elsewhere = self.fault != Fault::StorageAway || is_lucky || self.flaw == Some(Flaw::TrustsIdleNodes);
            let round = match (self.has_call, works_elsewhere) {
                (false, _) => Round::Answers,
                (true, true) => Round::HangsAlone,
                (true, false) => Round::HangsForAll,
            };
            self.outage.note(round, self.start, self.at(now));
        }
        Ok(())
    }

    fn answer(&self, now: u64) -> Answer {
        let awaits_eviction = self.fault == Fault::Power && !self.evicted && self.flaw != Some(Flaw::KeepsOldSession);
        if self.is_silent(now) {
            Answer::Silent
        } else if self.has_call || awaits_eviction {
            Answer::Calls { longest: self.at(now) - self.outage.blamed_since(self.start), hangs_alone: self.outage.hangs_alone() }
        } else {
            Answer::NoCalls
        }
    }

    /// One second of the leader.
    fn step_leader(&mut self, now: u64) -> Result<(), Violation> {
        let is_lost = self.is_silent(now) && now >= SILENCE;
        if self.released || self.is_silent(now) && !is_lost {
            return Ok(());
        }
        let fences = Fences { has_any: true, ends_calls: true };
        let step = decide(Facts { fences, is_lost, waited: Duration::from_secs(now), answer: self.answer(now) });
        let has_handed_over = now >= CUT_MAX.as_secs() && self.flaw != Some(Flaw::KeepsLeadership);
        let is_cut_off = self.fault == Fault::LeaderWithoutStorage && now < self.ends_at && !has_handed_over;
        let reaches_ceph = self.fault != Fault::PauseWithoutMonitors && !is_cut_off;
        match (self.fence_began, step) {
            (Some(began), _) if reaches_ceph && now >= began + EVICTION => (self.evicted, self.released) = (true, true),
            (Some(_), Step::Release) => self.released = !reaches_ceph && self.flaw != Some(Flaw::StopsAsking),
            (None, Step::Release) => self.released = true,
            (None, Step::Fence) => self.fence_began = Some(now),
            (Some(_), Step::Wait | Step::Fence) | (None, Step::Wait) => {}
        }
        if self.evicted && self.fault == Fault::StorageAway { Err(Violation::EvictsHealthyMount) } else { Ok(()) }
    }

    fn run(mut self, dice: &mut StdRng) -> Result<(), Violation> {
        for now in 0..120 {
            self.step_node(now, dice)?;
            self.step_leader(now)?;
            let waits = !self.released || self.fault == Fault::Power && !self.evicted && now < SESSION_TIMEOUT;
            let storage_is_back_at = if self.fault == Fault::StorageAway { self.ends_at } else { 0 };
            if waits && now > storage_is_back_at + WAIT_MAX {
                return Err(Violation::WaitsTooLong);
            }
        }
        Ok(())
    }
}

/// The first seed that breaks a property.
fn first_violation(flaw: Option<Flaw>) -> Option<(u64, Violation)> {
    (0..SEEDS).find_map(|seed| {
        let dice = &mut StdRng::seed_from_u64(seed);
        Run::new(dice, flaw).run(dice).err().map(|violation| (seed, violation))
    })
}

#[test]
fn no_call_lands_late_and_no_healthy_mount_is_evicted_and_no_client_waits_long() {
    assert_eq!(first_violation(None), None);
}

#[test]
fn each_mended_fault_is_found_when_it_is_put_back() {
    for (flaw, violation) in [
        (Flaw::TrustsIdleNodes, Violation::EvictsHealthyMount),
        (Flaw::KeepsCallsInKernel, Violation::LandsLate),
        (Flaw::KeepsOldSession, Violation::WaitsTooLong),
        (Flaw::StopsAsking, Violation::WaitsTooLong),
        (Flaw::KeepsLeadership, Violation::WaitsTooLong),
    ] {
        assert_eq!(first_violation(Some(flaw)).map(|(_, found)| found), Some(violation), "{flaw:?}");
    }
}
