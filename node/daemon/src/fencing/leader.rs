//! The leader ends each quarantine: it asks the node for its calls, and fences the machine if that does not help.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::Duration;

use futures::future::join_all;
use lease::{FenceOrder, FencePhase, Fencing, Incarnation, Order, Quarantine, ServerId};
use raft::types::NodeId;
use raft::{Consistency, Role};
use rpc::proto::v1 as pb;
use tenure_common::output::count;
use tenure_sdk::convert;
use tokio::task::JoinHandle;
use tokio::time::{Instant, sleep};

use super::decision::{Answer, Facts, Fences, HANG_MAX, Step, decide};
use super::mounts::Mounts;
use super::{FenceNode, millis};
use crate::program;

/// How long a node may take to answer.
const ANSWER_WITHIN: Duration = Duration::from_secs(3);
/// How long a node may take to answer if Raft cannot reach it. A node whose fence would cut its
/// power gets [`ANSWER_WITHIN`] instead.
const UNREACHED_ANSWER_WITHIN: Duration = Duration::from_millis(200);
/// In a test, the node has this time to close its files, so that its mounts write their data back.
const WRITE_BACK_WITHIN: Duration = Duration::from_secs(2);
const ASK_EVERY: Duration = Duration::from_millis(100);
const RETRY_AFTER: Duration = Duration::from_secs(2);
/// How often a leader that cannot run a fence offers its office to another node.
const HAND_OVER_EVERY: Duration = Duration::from_secs(10);

/// The leader's work on one server.
struct Case {
    node: Arc<FenceNode>,
    server: ServerId,
    /// The last attempt to fence has failed, so the node's own word counts again.
    has_failed: bool,
    hand_over_at: Instant,
}

fn is_pending(fencing: &Fencing) -> bool {
    fencing.quarantine.is_some() || fencing.phase == FencePhase::UnderWay
}

fn answer_of(calls: Option<&pb::AwaitCallsResponse>) -> Answer {
    match calls {
        None => Answer::Silent,
        Some(calls) if !calls.any_file && calls.files.is_empty() => Answer::NoCalls,
        Some(calls) => Answer::Calls { longest: Duration::from_millis(calls.longest_ms), hangs_alone: calls.works_elsewhere },
    }
}

impl FenceNode {
    /// Runs until the process ends.
    pub(super) async fn lead(self: Arc<Self>) {
        let (Ok(mut changes), mut leaders) = (self.coordinator.fencing_changes().await, self.coordinator.leader()) else { return };
        let mut cases: BTreeMap<ServerId, JoinHandle<()>> = BTreeMap::new();
        loop {
            cases.retain(|_, case| !case.is_finished());
            if self.leads() {
                let Ok(table) = self.table(Consistency::Stale).await else { return };
                for (&server, _) in table.servers.iter().filter(|(_, fencing)| is_pending(fencing)) {
                    let case = Case { node: Arc::clone(&self), server, has_failed: false, hand_over_at: Instant::now() };
                    cases.entry(server).or_insert_with(|| tokio::spawn(case.run()));
                }
            }
            tokio::select! {
                woken = changes.changed() => if woken.is_err() { return },
                woken = leaders.changed() => if woken.is_err() { return },
                // A case may have been about to end when its next record came.
                () = sleep(ASK_EVERY), if !cases.is_empty() => {}
            }
        }
    }

    /// Returns once an operator has confirmed this fence, or this node no longer leads.
    async fn until_relieved_of(&self, server: ServerId, number: u64) {
        let goes_on = |fencing: &Fencing| (fencing.phase, fencing.fences) == (FencePhase::UnderWay, number);
        while self.leads()
            && self.table(Consistency::Stale).await.is_ok_and(|table| table.servers.get(&server).is_some_and(goes_on))
        {
            sleep(ASK_EVERY).await;
        }
    }

    /// Asks a server's node for its calls to the storage. None if the node does not answer.
    async fn ask(&self, server: ServerId, mounts: &Mounts, lost: Option<Incarnation>) -> Option<pb::AwaitCallsResponse> {
        let (node, may_lose_power) = (mounts.node, mounts.has_command && !mounts.are_evictable());
        let request = pb::AwaitCallsRequest { server: server.get(), lost_incarnation: lost.map(Incarnation::get) };
        if node == self.coordinator.node() {
            return Some(self.await_calls(request).await);
        }
        let member = self.coordinator.status().await.ok()?.members.into_iter().find(|member| member.node == node)?;
        let within = if member.reachable == Some(false) && !may_lose_power { UNREACHED_ANSWER_WITHIN } else { ANSWER_WITHIN };
        // This call has its own connection, because a broken one of other calls would cause a
        // fence.
        self.others.clone().keeping_connections().within(within).await_calls(&member.member.address, request).await.ok()
    }

    /// Returns if a lost node reports no calls before its eviction has reached Ceph, as when the
    /// monitors are away. Otherwise the future never ends.
    async fn until_node_has_no_calls(
        &self,
        server: ServerId,
        mounts: &Mounts,
        lost: Option<Incarnation>,
        may_have_begun: &AtomicBool,
    ) {
        while lost.is_some() && !may_have_begun.load(Ordering::SeqCst) {
            sleep(RETRY_AFTER).await;
            if answer_of(self.ask(server, mounts, lost).await.as_ref()) == Answer::NoCalls && !may_have_begun.load(Ordering::SeqCst)
            {
                return;
            }
        }
        std::future::pending::<()>().await;
    }

    pub(super) fn leads(&self) -> bool {
        self.coordinator.leader().borrow().as_ref().is_some_and(|(leader, _)| *leader == self.coordinator.node())
    }
}

impl Case {
    async fn run(mut self) {
        while self.node.leads() {
            let Ok(mut table) = self.node.table(Consistency::Stale).await else { return };
            let Some(fencing) = table.servers.remove(&self.server).filter(is_pending) else { return };
            let waited = fencing.quarantine.as_ref().map_or(Duration::ZERO, |quarantine| table.now.since(quarantine.since));
            if let Err(why) = self.step(&fencing, waited, table.alive.contains(&self.server)).await {
                tracing::debug!(%why, server = %self.server, "an order of a fence may not be in the log; the leader tries again");
                sleep(ASK_EVERY).await;
            }
        }
    }

    /// Only the leader itself enters its orders. A node that has lost its office must not go on.
    async fn enter(&self, order: FenceOrder) -> Result<(), raft::Unavailable> {
        self.node.coordinator.enter_orders(vec![Order::Fence(self.server, order)]).await
    }

    async fn step(&mut self, fencing: &Fencing, waited: Duration, is_alive: bool) -> Result<(), raft::Unavailable> {
        let Quarantine { newest: through, lost, .. } = fencing.quarantine.clone().unwrap_or_default();
        let (mounts, is_under_way) = (Mounts::decode(&fencing.mounts).unwrap_or_default(), fencing.phase == FencePhase::UnderWay);
        // An operator tests the fence, or an earlier leader's fence may be half done.
        if is_under_way && !self.has_failed {
            if fencing.quarantine.is_none() {
                sleep(WRITE_BACK_WITHIN).await;
            }
            return self.fence(&mounts, fencing).await;
        }
        let calls = self.node.ask(self.server, &mounts, lost).await;
        let answer = answer_of(calls.as_ref());
        if let Some(calls) = calls.as_ref().filter(|calls| answer != Answer::NoCalls && !calls.any_file && !is_under_way) {
            let except = calls.files.iter().filter_map(|file| convert::file_key(Some(file)).ok()).collect();
            self.enter(FenceOrder::Release { through, except }).await?;
            // The calls may be those of other clients, for files that are in no quarantine.
            if self.is_released(through).await? {
                return Ok(());
            }
        }
        let ends_calls = mounts.has_command || mounts.are_evictable() && calls.is_some_and(|calls| calls.only_ceph);
        let fences = Fences { has_any: mounts.have_fence(), ends_calls };
        match decide(Facts { fences, is_lost: lost.is_some() && !is_alive, waited, answer }) {
            Step::Release => {
                self.has_failed = false;
                self.enter(FenceOrder::Release { through, except: Vec::new() }).await
            }
            Step::Wait if !is_under_way => {
                // A quarantine can last for days, and each round can cost a log entry.
                let is_long = self.has_failed || waited >= 2 * HANG_MAX;
                sleep(if is_long { RETRY_AFTER } else { ASK_EVERY }).await;
                Ok(())
            }
            // The leader retries a fence that has begun, until it works or the node has no calls.
            Step::Fence | Step::Wait => {
                // The table may have changed while the leader waited for the answer. The node may
                // have stopped in order or begun a new incarnation. An operator may have confirmed
                // the fence.
                let mut table = self.node.table(Consistency::Stale).await?;
                let is_same = |now: Fencing| is_pending(&now) && (now.phase, now.fences) == (fencing.phase, fencing.fences);
                if !table.servers.remove(&self.server).is_some_and(is_same) || table.alive.contains(&self.server) != is_alive {
                    return Ok(());
                }
                self.fence(&mounts, fencing).await
            }
        }
    }

    async fn is_released(&self, through: u64) -> Result<bool, raft::Unavailable> {
        let left = self.node.table(Consistency::Stale).await?.servers.remove(&self.server).and_then(|fencing| fencing.quarantine);
        Ok(left.is_none_or(|quarantine| quarantine.oldest > through))
    }

    async fn fence(&mut self, mounts: &Mounts, fencing: &Fencing) -> Result<(), raft::Unavailable> {
        let (node, begun, number) =
            (mounts.node, Instant::now(), fencing.fences + u64::from(fencing.phase != FencePhase::UnderWay));
        let Quarantine { newest: through, lost, .. } = fencing.quarantine.clone().unwrap_or_default();
        // The entry shows that a majority follows this leader. So two halves of a cluster never fence each other.
        self.enter(FenceOrder::Begin).await?;
        // An earlier attempt, or an earlier leader, may have reached Ceph.
        let may_have_begun = AtomicBool::new(fencing.phase == FencePhase::UnderWay);
        let (leader, server) = (Arc::clone(&self.node), self.server);
        let done = tokio::select! {
            biased;
            done = self.run_fence(mounts, &may_have_begun) => Some(done),
            () = leader.until_node_has_no_calls(server, mounts, lost, &may_have_begun) => None,
            // That kills the fence's program, which could otherwise hit a machine that has come back.
            () = leader.until_relieved_of(server, number) => return Ok(()),
        };
        let Some(done) = done else {
            self.node
                .tell(format!("{node} is back before its fence has reached Ceph, and has no calls: the leader releases its files"));
            return self.enter(FenceOrder::Release { through, except: Vec::new() }).await;
        };
        if done.is_err() && !self.node.leads() {
            return Ok(());
        }
        let (succeeded, text, took) = (done.is_ok(), done.unwrap_or_else(|why| why), begun.elapsed());
        if succeeded {
            self.enter(FenceOrder::Fenced).await?;
            self.node.tell(format!("the leader has fenced {node} in {took:.1?}: {text}"));
        } else if !self.has_failed {
            self.node.tell(format!("the leader cannot fence {node}, and tries again: {text}"));
        }
        let outcome = pb::FenceOutcome { node: node.get(), number, succeeded, text, took_ms: millis(took) };
        self.node.outcomes.lock().insert(node, outcome);
        if std::mem::replace(&mut self.has_failed, !succeeded) && !succeeded {
            sleep(RETRY_AFTER).await;
        }
        Ok(())
    }

    /// Evicts the node's mounts of CephFS, and runs the command if that is not enough. Says what it has done.
    ///
    /// `may_have_begun` is set once dropping the future may no longer stop the fence.
    async fn run_fence(&mut self, mounts: &Mounts, may_have_begun: &AtomicBool) -> Result<String, String> {
        let sessions = mounts.ceph.iter().filter_map(|(mount, session)| Some((mount, session.as_ref()?)));
        let evictions = join_all(sessions.map(|(mount, session)| self.node.ceph.evict(mount, session, may_have_begun))).await;
        let evicted = evictions.into_iter().collect::<Result<Vec<()>, String>>().map(|all| all.len() as u64);
        let said = |number| format!("Ceph has evicted {}", count(number, "mount"));
        match (evicted, mounts.has_command) {
            (Ok(number), _) if number > 0 && mounts.are_evictable() => Ok(said(number)),
            (_, true) => {
                may_have_begun.store(true, Ordering::SeqCst);
                self.run_command(mounts.node).await
            }
            (Ok(0), false) => Err("it has no fence".to_owned()),
            (Ok(number), false) => Err(format!("{}, but the machine has another mount that no fence covers", said(number))),
            (Err(why), false) => {
                // A node without a share of its own may lack the program or the key.
                if self.node.front.is_none() {
                    self.hand_over().await;
                }
                Err(why)
            }
        }
    }

    async fn run_command(&mut self, node: NodeId) -> Result<String, String> {
        let own = self.node.coordinator.node();
        let words = self.node.commands.command_for(node).map_err(|why| format!("on the leader {own}, {why}"));
        match words.and_then(|words| if node == own { Err(format!("{own} does not turn itself off")) } else { Ok(words) }) {
            Ok(_) if !self.has_majority_without(node).await => {
                Err(format!("without {node}, no majority of the voters would be left"))
            }
            Ok(words) => {
                let done = format!("{} has succeeded", words[0]);
                program::run_while_awaited(words, (self.node.commands.timeout.0, "fence.timeout")).await.map(|_| done)
            }
            Err(why) => {
                self.hand_over().await;
                Err(why)
            }
        }
    }

    /// On an overloaded cluster, one leader after the other could otherwise turn all machines off.
    async fn has_majority_without(&self, node: NodeId) -> bool {
        let Ok(status) = self.node.coordinator.status().await else { return false };
        let voters = || status.members.iter().filter(|member| member.role != Role::Learner);
        let others = voters().filter(|voter| voter.node != node && (voter.node == status.node || voter.reachable == Some(true)));
        others.count() > voters().count() / 2
    }

    /// Lets another node lead, which may be able to run the fence.
    async fn hand_over(&mut self) {
        if Instant::now() >= self.hand_over_at {
            self.hand_over_at = Instant::now() + HAND_OVER_EVERY;
            if let Err(error) = self.node.coordinator.transfer_leadership(None).await {
                tracing::debug!(%error, "no other node takes over the fence");
            }
        }
    }
}
