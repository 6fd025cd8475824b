//! The watcher's process: it waits for the node's end, removes the node's addresses, and tells the cluster.
//!
//! It has a descriptor of each connection to a pool address. Otherwise the kernel would close them with the node, before the next node has the address.

use std::collections::BTreeMap;
use std::io::{self, IoSliceMut};
use std::mem::MaybeUninit;
use std::os::fd::OwnedFd;
use std::time::Duration;

use futures::FutureExt as _;
use futures::future::{join_all, select_ok};
use pool::{self, PoolAddress};
use rpc::proto::v1 as pb;
use rustix::io::retry_on_intr;
use rustix::net::{RecvAncillaryBuffer, RecvAncillaryMessage, RecvFlags, recvmsg};
use storage::Threads;
use tenure_common::credentials::load_tls;
use tenure_common::exit::Failure;
use tenure_sdk::Admin;
use tokio::signal::unix::{SignalKind, signal};
use tokio::time::{sleep, timeout};
use tokio_util::sync::CancellationToken;

use super::{Facts, Message};
use crate::fencing::sync_mount;

/// How long a report may take. Soon after that the life ends by itself.
const REPORT_WITHIN: Duration = Duration::from_secs(3);
/// How long the report waits for the sync of the node's mounts.
const SYNC_WITHIN: Duration = Duration::from_millis(1500);
/// Room for the longest message, in bytes.
const PACKET_BYTES_MAX: usize = 64 << 10;

/// `tenure watch-parent`.
pub async fn watch_parent(parent: u32) -> Result<(), Failure> {
    // The node is known by its name and its PID. `pkill -x tenure` must not find the watcher.
    rustix::thread::set_name(c"node-watcher").ok();
    // systemd sends SIGTERM to all processes of a service whose main process has died.
    let _ignored = [SignalKind::terminate(), SignalKind::interrupt(), SignalKind::hangup()].map(signal);
    let (mut facts, sockets) =
        listen().map_err(|error| Failure::Refused(format!("the watcher cannot read from its node: {error}")))?;
    // A closed socket is no proof. The kernel gives the watcher another parent when the node's last thread has ended.
    while std::os::unix::process::parent_id() == parent {
        sleep(Duration::from_millis(1)).await;
    }
    let addresses = facts.addresses.iter().filter_map(|address| address.parse::<PoolAddress>().ok());
    let removed = addresses.filter(|address| pool::remove(address).is_ok()).map(|address| address.ip.to_string()).collect();
    if has_lost_writes(&facts.mounts).await {
        // A report without an incarnation lets that incarnation expire. The cluster then fences the
        // machine, and marks the opens with unstored writes as damaged.
        facts.incarnation = None;
    }
    let told = CancellationToken::new();
    let reset = async {
        if !sockets.is_empty() {
            timeout(pool::RESET_WITHIN, told.cancelled().then(|()| sleep(pool::RESET_AFTER))).await.ok();
        }
        sockets.into_values().for_each(pool::reset);
    };
    let (reported, ()) = tokio::join!(report(&facts, removed).inspect(|_| told.cancel()), reset);
    reported.map_err(|why| Failure::Refused(format!("the node has died, and its watcher could not tell the cluster: {why}")))
}

/// Syncs the mounts. True if a mount reports an error, or does not answer at all.
///
/// A mount that is only slow to sync counts as intact, because an eviction would discard the writes
/// that it is storing.
async fn has_lost_writes(folders: &[String]) -> bool {
    let threads = &Threads::new(4 * folders.len().max(1));
    let is_broken = async |folder: &String| {
        let (synced, looked) = (folder.clone(), folder.clone());
        let sync = timeout(SYNC_WITHIN, threads.run(move || sync_mount(synced.as_ref())));
        let answers = timeout(SYNC_WITHIN, threads.run(move || rustix::fs::statvfs(looked).is_ok()));
        let (sync, answers) = tokio::join!(sync, answers);
        matches!(sync, Ok(Err(_))) || answers != Ok(true)
    };
    join_all(folders.iter().map(is_broken)).await.contains(&true)
}

/// Reads the node's messages until it closes the socket.
fn listen() -> io::Result<(Facts, BTreeMap<u64, OwnedFd>)> {
    let (mut facts, mut sockets, mut packet) = (Facts::default(), BTreeMap::new(), vec![0; PACKET_BYTES_MAX]);
    loop {
        let mut space = [MaybeUninit::uninit(); rustix::cmsg_space!(ScmRights(1))];
        let mut control = RecvAncillaryBuffer::new(&mut space);
        let length =
            retry_on_intr(|| recvmsg(io::stdin(), &mut [IoSliceMut::new(&mut packet)], &mut control, RecvFlags::empty()))?.bytes;
        if length == 0 {
            return Ok((facts, sockets));
        }
        match serde_json::from_slice(&packet[..length])? {
            Message::Node(newer) => facts = newer,
            Message::Connected(number) => {
                if let Some(RecvAncillaryMessage::ScmRights(received)) = control.drain().next() {
                    sockets.extend(received.map(|socket| (number, socket)));
                }
            }
            Message::Disconnected(number) => drop(sockets.remove(&number)),
        }
    }
}

/// Tells all other nodes at once. Each forwards it to the leader, or to the next leader if the dead node led.
async fn report(facts: &Facts, removed: Vec<String>) -> Result<(), Failure> {
    if facts.others.is_empty() {
        return Ok(());
    }
    let incarnation = facts.incarnation.unwrap_or_default();
    let request = pb::ReportDeathRequest { node: facts.node, server: facts.server, incarnation, removed };
    let cluster = Admin::new(&facts.others, REPORT_WITHIN).through(load_tls(facts.tls.as_deref())?.map(|tls| tls.dialer()));
    let reports = facts.others.iter().map(|other| cluster.report_death(other, request.clone()));
    if incarnation == 0 {
        // The report only hastens an election. Each node answers it at once, and each may be the one that has to stand.
        join_all(reports).await;
    } else {
        select_ok(reports).await?;
    }
    Ok(())
}
