//! The same server on the client SDK, over gRPC: that finds a node, renews the life, repeats what has no answer, and says when the life is over.

use std::sync::Arc;

use futures::StreamExt;
use futures::stream::FuturesUnordered;
use lease::RequestId;
use raft::NodeId;
use tenure_sdk::{CallError, Notice, PendingCall, ServerOptions};

use super::{LOOK, Server};
use crate::sim::dice::Dice;
use crate::sim::node::Node;
use crate::sim::options::JOINING_MAX;

/// In the network SMB servers are known by their ids behind this number, and nodes by theirs.
const SERVERS: u64 = 1000;

/// An answer with its place in the log.
type Answered = Result<(u64, lease::Outcome), CallError>;

impl Server {
    fn options(&self, endpoints: Vec<String>) -> ServerOptions {
        let world = &self.world;
        let dialer = world.net.dialer((NodeId::new(SERVERS + self.id.get()), 1));
        let ttl = world.options.ttl;
        ServerOptions { ttl, renew_every: ttl / 5, dialer: Some(dialer), ..ServerOptions::new(self.id, endpoints) }
    }

    /// Lives once.
    pub(super) async fn live_on_sdk(self: &Arc<Server>, dice: &mut Dice) {
        let nodes = (1..=self.world.options.nodes + JOINING_MAX).map(NodeId::new);
        let mut endpoints: Vec<String> = nodes.map(|node| Node::member(node).address).collect();
        let first = endpoints.iter().position(|endpoint| *endpoint == dice.pick(&endpoints));
        endpoints.rotate_left(first.unwrap_or_default());
        let Ok((sdk, mut notices)) = tenure_sdk::Server::start(self.options(endpoints.clone())).await else { return };
        self.begin(Some(&sdk), dice);
        let (mut calls, mut moves) = (FuturesUnordered::new(), FuturesUnordered::new());
        let mut look = tokio::time::interval(LOOK);
        while !self.is_over() {
            calls.extend(std::mem::take(&mut self.life.lock().calls).into_iter().map(|call| self.follow(call)));
            if std::mem::take(&mut self.life.lock().moving) {
                let (sdk, node) = (sdk.clone(), dice.pick(&endpoints));
                // A node that is down takes nobody; then it stays where it is, or goes to another.
                moves.push(async move { sdk.move_to(&node).await.is_ok() });
            }
            tokio::select! {
                biased;
                // Before the answers: a break that the log has before an answer is known when that comes.
                notice = notices.recv() => self.noticed(notice),
                Some((to, answer)) = calls.next() => self.heard(to, answer),
                Some(_) = moves.next() => {}
                () = self.ready.notified() => {}
                _ = look.tick() => {
                    self.use_caches(dice);
                    self.release_held();
                    self.repeat_some(dice);
                }
            }
        }
        self.life.lock().leave_sdk();
    }

    async fn follow(&self, mut call: PendingCall) -> (RequestId, Answered) {
        let id = call.request();
        if call.parked().await {
            self.parked(id);
        }
        (id, call.finish().await)
    }

    fn heard(&self, to: RequestId, answer: Answered) {
        match answer {
            Ok((index, outcome)) => self.answered(to, Some(index), Ok(outcome)),
            Err(CallError::Rejected(rejection)) => self.answered(to, None, Err(rejection)),
            Err(CallError::Invalid(why)) => self.world.tell(|judge| judge.rule(Err(format!("rpc: {to} is refused: {why}")))),
            // The life is over, and a notice says so.
            Err(CallError::Fenced | CallError::Unavailable(_)) => {}
        }
    }

    fn noticed(&self, notice: Option<Notice>) {
        match notice {
            Some(Notice::Break { notice, .. }) => self.broken(notice),
            None | Some(Notice::Fenced) => {
                self.world.mark("server lives fenced");
                self.life.lock().over = true;
            }
            Some(Notice::Attached(node)) => self.world.trace(self.id, || format!("attached to {}", node.node)),
            Some(Notice::Detached { why }) => self.world.trace(self.id, || format!("attached to no node: {why}")),
            // The clients here have neither oplocks nor delegations, delete nothing, and nobody evicts them.
            Some(_) => {}
        }
    }
}
