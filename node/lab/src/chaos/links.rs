//! The network between the nodes: every link from one to another leads through this process, which can close it or make it slow.
//!
//! What is on a closed link is not lost but waits, as TCP repeats it until it arrives; and a new connection is not refused but hears nothing.

use std::collections::BTreeMap;
use std::io;
use std::sync::Arc;
use std::time::Duration;

use raft::types::NodeId;
use tenure_common::exit::Failure;
use tokio::io::{AsyncReadExt as _, AsyncWriteExt as _};
use tokio::net::tcp::{OwnedReadHalf, OwnedWriteHalf};
use tokio::net::{TcpListener, TcpStream};
use tokio::sync::watch;

use crate::testbed::{PeerAddresses, cannot};

/// Bytes that are carried at once.
const CHUNK: usize = 64 * 1024;

/// How a link is.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Passage {
    /// What is sent arrives so much later; what comes while something else waits for that arrives up to twice as late.
    Open(Duration),
    /// Nothing arrives.
    Closed,
}

const CLEAR: Passage = Passage::Open(Duration::ZERO);

/// What one node sends to another.
pub(super) type Link = (NodeId, NodeId);

/// All links between the nodes.
#[derive(Debug)]
pub(super) struct Links {
    passages: Arc<BTreeMap<Link, watch::Sender<Passage>>>,
}

impl Links {
    /// Lays a link from each node to each other, and says where each begins.
    pub(super) async fn lay(addresses: &BTreeMap<NodeId, String>) -> Result<(Links, PeerAddresses), Failure> {
        let pairs = || addresses.keys().flat_map(|from| addresses.keys().map(|to| (*from, *to))).filter(|(from, to)| from != to);
        let passages: Arc<BTreeMap<Link, _>> = Arc::new(pairs().map(|link| (link, watch::channel(CLEAR).0)).collect());
        let mut entrances = PeerAddresses::new();
        for (from, to) in pairs() {
            let laid = async {
                let listener = TcpListener::bind("127.0.0.1:0").await?;
                Ok::<_, io::Error>((listener.local_addr()?.to_string(), listener))
            };
            let (entrance, listener) = laid.await.map_err(|error| cannot("set up a link between nodes", &error))?;
            entrances.entry(from).or_default().insert(to, entrance);
            let there = passages[&(from, to)].subscribe();
            let back = passages[&(to, from)].subscribe();
            tokio::spawn(keep(listener, addresses[&to].clone(), there, back));
        }
        Ok((Links { passages }, entrances))
    }

    /// Changes how these links are.
    pub(super) fn set(&self, links: impl IntoIterator<Item = Link>, passage: Passage) {
        for link in links {
            if let Some(sender) = self.passages.get(&link) {
                sender.send_replace(passage);
            }
        }
    }

    /// Everything arrives at once again.
    pub(super) fn clear(&self) {
        self.set(self.passages.keys().copied(), CLEAR);
    }
}

/// Takes connections for as long as the process runs.
async fn keep(listener: TcpListener, target: String, there: watch::Receiver<Passage>, back: watch::Receiver<Passage>) {
    loop {
        // A connection that broke before it was taken is its caller's business.
        let Ok((caller, _)) = listener.accept().await else { continue };
        let (target, mut there, back) = (target.clone(), there.clone(), back.clone());
        tokio::spawn(async move {
            pass(&mut there).await;
            // Nobody listens there: the caller sees its connection end, as it would without us between.
            let Ok(listener) = TcpStream::connect(target).await else { return };
            // Small messages are not to wait for more; without that it works too.
            caller.set_nodelay(true).and_then(|()| listener.set_nodelay(true)).ok();
            let ((questions, asker), (answers, answerer)) = (caller.into_split(), listener.into_split());
            tokio::select! {
                _ = carry(questions, answerer, there) => {}
                _ = carry(answers, asker, back) => {}
            }
        });
    }
}

/// Waits until something can pass, and for as long as that takes then.
async fn pass(passage: &mut watch::Receiver<Passage>) {
    // The sender lives as long as the process.
    let open = passage.wait_for(|passage| *passage != Passage::Closed).await.map_or(CLEAR, |passage| *passage);
    if let Passage::Open(delay) = open
        && !delay.is_zero()
    {
        tokio::time::sleep(delay).await;
    }
}

async fn carry(mut from: OwnedReadHalf, mut to: OwnedWriteHalf, mut passage: watch::Receiver<Passage>) -> io::Result<()> {
    let mut chunk = vec![0; CHUNK];
    loop {
        let read = from.read(&mut chunk).await?;
        pass(&mut passage).await;
        if read == 0 {
            return Ok(());
        }
        to.write_all(&chunk[..read]).await?;
    }
}
