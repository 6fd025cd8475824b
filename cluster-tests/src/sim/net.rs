//! The network between the nodes: messages take their time, get lost, arrive twice, and links are cut in one direction or both.

mod wire;

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;
use std::time::Duration;

use bytes::Bytes;
use futures::future::BoxFuture;
use futures::stream::BoxStream;
use futures::{FutureExt, StreamExt};
use parking_lot::Mutex;
use raft::{Member, NodeId, PeerEndpoint, PeerError, Transport, TransportError, Verb};
use tokio::sync::watch;

use super::dice::Dice;
use super::options::Options;
use wire::Listener;

/// One life of a node.
pub type Life = (NodeId, u64);

/// The network. Clones are handles to the same one.
#[derive(Debug, Clone)]
pub struct Net {
    shared: Arc<Shared>,
}

#[derive(Debug)]
struct Shared {
    state: Mutex<State>,
    /// Counts the changes of links and nodes.
    changes: watch::Sender<u64>,
}

#[derive(Debug)]
struct State {
    nodes: BTreeMap<NodeId, (u64, PeerEndpoint)>,
    /// The last life of each node that is over.
    ended: BTreeMap<NodeId, u64>,
    /// Where nodes take connections, by address.
    listeners: BTreeMap<String, Listener>,
    cut: BTreeSet<(NodeId, NodeId)>,
    frozen: BTreeSet<NodeId>,
    delay: (Duration, Duration),
    loss: f64,
    duplicates: f64,
    dice: Dice,
    messages: u64,
}

impl Net {
    /// A network as the options say.
    pub fn new(options: &Options) -> Net {
        let state = State {
            nodes: BTreeMap::new(),
            ended: BTreeMap::new(),
            listeners: BTreeMap::new(),
            cut: BTreeSet::new(),
            frozen: BTreeSet::new(),
            delay: options.delay,
            loss: options.loss,
            duplicates: options.duplicates,
            dice: Dice::new(options.seed, 1),
            messages: 0,
        };
        Net { shared: Arc::new(Shared { state: Mutex::new(state), changes: watch::Sender::new(0) }) }
    }

    fn change(&self, change: impl FnOnce(&mut State)) {
        change(&mut self.shared.state.lock());
        self.shared.changes.send_modify(|changes| *changes += 1);
    }

    /// What one life of a node sends through.
    pub fn transport(&self, life: Life) -> Arc<dyn Transport> {
        Arc::new(Port { net: self.clone(), life })
    }

    /// A node answers from now on.
    pub fn connect(&self, (node, life): Life, endpoint: PeerEndpoint) {
        self.change(|state| drop(state.nodes.insert(node, (life, endpoint))));
    }

    /// This life of a node is over.
    pub fn disconnect(&self, (node, life): Life) {
        self.change(|state| {
            state.nodes.remove(&node);
            state.ended.insert(node, life);
            state.listeners.retain(|_, listener| listener.life.0 != node);
        });
    }

    /// Whether this life of a node goes on.
    pub fn lives(&self, (node, life): Life) -> bool {
        self.shared.state.lock().nodes.get(&node).is_some_and(|(now, _)| *now == life)
    }

    /// Whether a node can be talked to from outside.
    pub fn is_frozen(&self, node: NodeId) -> bool {
        self.shared.state.lock().frozen.contains(&node)
    }

    /// Nothing passes in these directions.
    pub fn cut(&self, links: impl IntoIterator<Item = (NodeId, NodeId)>) {
        self.change(|state| state.cut.extend(links));
    }

    /// Nothing goes in or out of a node, or it does again.
    pub fn freeze(&self, node: NodeId, frozen: bool) {
        self.change(|state| {
            state.frozen.retain(|other| *other != node);
            state.frozen.extend(frozen.then_some(node));
        });
    }

    /// All links are whole.
    pub fn mend(&self) {
        self.change(|state| state.cut.clear());
    }

    /// Nothing is lost any more, and nothing is cut.
    pub fn heal(&self) {
        self.change(|state| {
            state.cut.clear();
            state.frozen.clear();
            state.loss = 0.0;
            state.duplicates = 0.0;
            state.delay.1 = state.delay.1.min(Duration::from_millis(5));
        });
    }

    /// How many messages there were.
    pub fn messages(&self) -> u64 {
        self.shared.state.lock().messages
    }

    fn endpoint(&self, from: Life, to: NodeId) -> Result<PeerEndpoint, TransportError> {
        let state = self.shared.state.lock();
        if state.nodes.get(&from.0).is_some_and(|(life, _)| *life != from.1) {
            return Err(TransportError::Unreachable(format!("{} is dead", from.0)));
        }
        let found = state.nodes.get(&to).map(|(_, endpoint)| endpoint.clone());
        found.ok_or_else(|| TransportError::Unreachable(format!("{to} is not there")))
    }

    /// Passes when the link does, after a while.
    async fn pass(&self, from: NodeId, to: NodeId) {
        let mut changes = self.shared.changes.subscribe();
        let wait = {
            let mut state = self.shared.state.lock();
            state.messages += 1;
            let (low, high) = state.delay;
            state.dice.time(low, high)
        };
        tokio::time::sleep(wait).await;
        loop {
            changes.mark_unchanged();
            let open = {
                let state = self.shared.state.lock();
                !state.cut.contains(&(from, to)) && !state.frozen.contains(&from) && !state.frozen.contains(&to)
            };
            if open || changes.changed().await.is_err() {
                return;
            }
        }
    }

    fn loses(&self) -> bool {
        let mut state = self.shared.state.lock();
        let loss = state.loss;
        state.dice.chance(loss)
    }

    fn doubles(&self) -> bool {
        let mut state = self.shared.state.lock();
        let duplicates = state.duplicates;
        state.dice.chance(duplicates)
    }

    /// Sends a request; the answer comes back over the same link.
    async fn ask<F>(
        self,
        from: Life,
        to: NodeId,
        timeout: Duration,
        answer: impl FnOnce(PeerEndpoint) -> F,
    ) -> Result<Bytes, TransportError>
    where
        F: Future<Output = Result<Bytes, PeerError>>,
    {
        let exchange = async {
            self.endpoint(from, to)?;
            self.pass(from.0, to).await;
            let answer = answer(self.endpoint(from, to)?).await.map_err(TransportError::Remote)?;
            self.endpoint(from, to)?;
            self.pass(to, from.0).await;
            if self.loses() {
                std::future::pending::<()>().await;
            }
            Ok(answer)
        };
        tokio::time::timeout(timeout, exchange).await.unwrap_or(Err(TransportError::Timeout))
    }
}

/// The access of one life of a node to the network.
struct Port {
    net: Net,
    life: Life,
}

impl Transport for Port {
    fn call(
        &self,
        to: NodeId,
        _member: &Member,
        verb: Verb,
        message: Bytes,
        timeout: Duration,
    ) -> BoxFuture<'static, Result<Bytes, TransportError>> {
        let (net, from) = (self.net.clone(), self.life);
        if net.doubles() {
            let again = message.clone();
            tokio::spawn(net.clone().ask(from, to, timeout, move |peer| async move { peer.call(verb, again).await }));
        }
        async move {
            if net.loses() {
                tokio::time::sleep(timeout).await;
                return Err(TransportError::Timeout);
            }
            net.ask(from, to, timeout, |peer| async move { peer.call(verb, message).await }).await
        }
        .boxed()
    }

    fn append(
        &self,
        to: NodeId,
        _member: &Member,
        requests: BoxStream<'static, Bytes>,
    ) -> BoxFuture<'static, Result<BoxStream<'static, Result<Bytes, TransportError>>, TransportError>> {
        let (net, from) = (self.net.clone(), self.life);
        async move {
            let endpoint = net.endpoint(from, to)?;
            let requests = carried(&net, from, to, requests);
            let responses = endpoint.append(from.0, requests).then(move |response| {
                let net = net.clone();
                async move {
                    net.endpoint(from, to)?;
                    net.pass(to, from.0).await;
                    net.endpoint(from, to)?;
                    response.map_err(TransportError::Remote)
                }
            });
            Ok(responses.boxed())
        }
        .boxed()
    }

    fn forward(&self, to: NodeId, _member: &Member, batches: BoxStream<'static, Bytes>) -> BoxFuture<'static, TransportError> {
        let (net, from) = (self.net.clone(), self.life);
        async move {
            let endpoint = match net.endpoint(from, to) {
                Ok(endpoint) => endpoint,
                Err(gone) => return gone,
            };
            let ended = endpoint.forward(from.0, carried(&net, from, to, batches)).await;
            net.pass(to, from.0).await;
            match ended {
                Ok(()) => TransportError::Unreachable("the stream ended".to_owned()),
                Err(error) => TransportError::Remote(error),
            }
        }
        .boxed()
    }

    fn snapshot(
        &self,
        to: NodeId,
        _member: &Member,
        chunks: BoxStream<'static, Bytes>,
        timeout: Duration,
    ) -> BoxFuture<'static, Result<Bytes, TransportError>> {
        let (net, from) = (self.net.clone(), self.life);
        let chunks = carried(&net, from, to, chunks).map(Ok).boxed();
        net.ask(from, to, timeout, move |peer| async move { peer.snapshot(from.0, chunks).await }).boxed()
    }
}

/// What is sent on a stream arrives in order, until one of the two ends is dead or the connection breaks.
fn carried(net: &Net, from: Life, to: NodeId, sent: BoxStream<'static, Bytes>) -> BoxStream<'static, Bytes> {
    let there = net.shared.state.lock().nodes.get(&to).map(|(life, _)| (to, *life));
    let net = net.clone();
    let arrives = move |message: Bytes| {
        let net = net.clone();
        async move {
            net.pass(from.0, to).await;
            let whole = net.lives(from) && there.is_some_and(|there| net.lives(there)) && !net.breaks();
            whole.then_some(message)
        }
    };
    sent.then(arrives).take_while(|message| std::future::ready(message.is_some())).filter_map(std::future::ready).boxed()
}

impl Net {
    /// Whether a connection breaks with this message. Rarer than the loss of a call, which costs a connection nothing.
    fn breaks(&self) -> bool {
        let mut state = self.shared.state.lock();
        let loss = state.loss / 10.0;
        state.dice.chance(loss)
    }
}
