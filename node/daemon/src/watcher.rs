//! Starts the watcher and keeps it informed. The watcher is a child process that outlives the node and reports its death.

mod child;

use std::collections::{BTreeMap, BTreeSet};
use std::io::{self, IoSlice};
use std::mem::MaybeUninit;
use std::os::fd::{AsFd, BorrowedFd};
use std::path::PathBuf;
use std::process::Stdio;
use std::sync::Arc;
use std::time::Duration;

use files::Shares;
use lease::Incarnation;
use pool::{Holdings, Pool};
use rpc::NearTable;
use rustix::net::{
    AddressFamily, SendAncillaryBuffer, SendAncillaryMessage, SendFlags, SocketFlags, SocketType, sendmsg, socketpair,
};
use serde::{Deserialize, Serialize};
use storage::Storage;
use tokio::io::Interest;
use tokio::net::UnixDatagram;
use tokio::process::{Child, Command};
use tokio::sync::watch;
use tokio::task::JoinHandle;
use tokio::time::{sleep, timeout};
use tokio_util::sync::CancellationToken;

pub use self::child::watch_parent;
use tenure_common::config::Config;

/// How often the node looks whether the members have changed, and how soon it starts a watcher that has ended.
const LOOK_EVERY: Duration = Duration::from_secs(1);
/// The most mounts that the watcher syncs. Their paths have to fit into one packet.
const MOUNTS_MAX: usize = 64;

/// One packet from the node to its watcher, as JSON. Both run the same program.
#[derive(Debug, Serialize, Deserialize)]
enum Message {
    Node(Facts),
    /// A client has connected to a pool address. Its socket comes with the packet.
    Connected(u64),
    Disconnected(u64),
}

/// All that the watcher needs for its report.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
struct Facts {
    node: u64,
    server: u64,
    /// None while there is no life, or the cluster would not take a report.
    incarnation: Option<u64>,
    addresses: Vec<String>,
    others: Vec<String>,
    tls: Option<PathBuf>,
    /// One folder on each remote mount. The watcher syncs these mounts, because they can still hold
    /// unstored writes after the node's death.
    mounts: Vec<String>,
}

/// The parts of the node that supply the [`Facts`].
struct Node {
    holdings: watch::Receiver<Holdings>,
    shares: Option<Arc<Shares>>,
    near: NearTable,
}

/// If this is dropped, the watcher stays and reports the end of the process.
pub(super) struct Watcher {
    stop: CancellationToken,
    task: JoinHandle<()>,
}

impl Watcher {
    /// A node without an SMB server has no shares and no pool. The report of its death still saves
    /// an election timeout.
    pub(super) fn start(config: &Config, front: Option<&(Arc<Shares>, Arc<Pool>)>, near: NearTable) -> Watcher {
        let server = config.smb.as_ref().map_or(0, |smb| smb.server.get());
        let holdings = front.map_or_else(|| watch::channel(Holdings::default()).1, |(_, pool)| pool.holdings());
        let node = Node { holdings, shares: front.map(|(shares, _)| Arc::clone(shares)), near };
        let facts = Facts { node: config.node.get(), server, tls: config.tls.clone(), ..Facts::default() };
        let stop = CancellationToken::new();
        Watcher { stop: stop.clone(), task: tokio::spawn(supervise(facts, node, stop)) }
    }

    /// Ends the watcher of a node that has stopped in order.
    pub(super) async fn stop(self) {
        self.stop.cancel();
        self.task.await.ok();
    }
}

async fn supervise(facts: Facts, node: Node, stop: CancellationToken) {
    while !stop.is_cancelled() {
        let (mut child, socket) = match spawn() {
            Ok(spawned) => spawned,
            Err(error) => {
                return tracing::warn!(%error, "cannot start the watcher process: if this node crashes, the cluster will take seconds to notice");
            }
        };
        tokio::select! {
            () = stop.cancelled() => {}
            ended = child.wait() => tracing::warn!(?ended, "the watcher process exited; starting a new one"),
            Err(error) = inform(&socket, facts.clone(), &node) => tracing::warn!(%error, "cannot send to the watcher process; starting a new one"),
        }
        child.kill().await.ok();
        stop.run_until_cancelled(sleep(LOOK_EVERY)).await;
    }
}

fn spawn() -> io::Result<(Child, UnixDatagram)> {
    let (own, theirs) = socketpair(AddressFamily::UNIX, SocketType::SEQPACKET, SocketFlags::CLOEXEC, None)?;
    rustix::io::ioctl_fionbio(&own, true)?;
    // This path is the running program, also after an upgrade has replaced its file. A signal to the node's process group does not reach the watcher.
    let mut command = Command::new("/proc/self/exe");
    command.arg0("tenure-watcher").args(["watch-parent", &std::process::id().to_string()]).process_group(0);
    Ok((command.stdin(theirs).stdout(Stdio::null()).spawn()?, UnixDatagram::from_std(own.into())?))
}

/// The folder of one share on each remote mount. While any writes are unstored, a share that is no
/// longer served counts too, because its mount may have lost them.
fn remote_mounts(shares: &Shares) -> Vec<String> {
    let remote = shares.iter().filter(|slot| slot.storage().is_some_and(|kind| kind != Storage::Local));
    let (served, others): (Vec<_>, Vec<_>) = remote.partition(|slot| slot.served_now().is_some());
    // The last folder of a mount stays in the map, and that of a served share is sure to exist.
    let slots = others.into_iter().filter(|_| shares.unstored_opens() > 0).chain(served);
    let folders: BTreeMap<_, _> =
        slots.filter_map(|slot| Some((slot.write_cache()?, slot.config().path.to_str()?.to_owned()))).collect();
    folders.into_values().take(MOUNTS_MAX).collect()
}

/// Sends each change, until that fails.
async fn inform(socket: &UnixDatagram, mut facts: Facts, Node { holdings, shares, near }: &Node) -> io::Result<()> {
    let mut holdings = holdings.clone();
    let (mut told, mut connected) = (Facts::default(), BTreeSet::new());
    loop {
        if let Ok(Some(members)) = timeout(LOOK_EVERY, near.other_members()).await {
            facts.others = members.into_iter().map(|(_, address)| address).collect();
        }
        facts.mounts = shares.as_deref().map(remote_mounts).unwrap_or_default();
        let clients = {
            let holdings = holdings.borrow_and_update();
            facts.incarnation = holdings.life.map(Incarnation::get);
            facts.addresses = holdings.addresses().map(ToString::to_string).collect();
            holdings.clients.clone()
        };
        if facts != told {
            send(socket, &Message::Node(facts.clone()), &[]).await?;
            told = facts.clone();
        }
        for number in connected.iter().filter(|number| !clients.contains_key(number)) {
            send(socket, &Message::Disconnected(*number), &[]).await?;
        }
        for (number, client) in clients.iter().filter(|(number, _)| !connected.contains(*number)) {
            send(socket, &Message::Connected(*number), &[client.socket.as_fd()]).await?;
        }
        connected = clients.into_keys().collect();
        if timeout(LOOK_EVERY, holdings.changed()).await.is_ok_and(|changed| changed.is_err()) {
            sleep(LOOK_EVERY).await;
        }
    }
}

async fn send(socket: &UnixDatagram, message: &Message, descriptors: &[BorrowedFd<'_>]) -> io::Result<usize> {
    let packet = serde_json::to_vec(message)?;
    let send = || {
        let mut space = [MaybeUninit::uninit(); rustix::cmsg_space!(ScmRights(1))];
        let mut control = SendAncillaryBuffer::new(&mut space);
        control.push(SendAncillaryMessage::ScmRights(descriptors));
        Ok(sendmsg(socket, &[IoSlice::new(&packet)], &mut control, SendFlags::NOSIGNAL)?)
    };
    socket.async_io(Interest::WRITABLE, send).await
}
