//! Evicts the mounts of a machine that has lost its power after its node had stopped or was
//! reported dead.
//!
//! No file is in quarantine then, so the leader fences nobody. But Ceph keeps the capabilities of
//! the lost mounts for a minute, and other mounts wait for them.

use std::collections::BTreeSet;
use std::io::ErrorKind;
use std::sync::atomic::AtomicBool;
use std::time::Duration;

use files::Shares;
use lease::{FenceOrder, FencePhase, OPENS_PER_ORDER_MAX, ServerId, State, VolumeId, Writes, WrittenOpen};
use raft::Consistency;
use storage::Storage;
use tokio::net::{TcpStream, lookup_host};
use tokio::time::timeout;

use super::FenceNode;
use super::mounts::Mounts;

/// A running machine refuses a connection within this time, even if one SYN has to be resent.
const REFUSES_WITHIN: Duration = Duration::from_millis(1500);

impl FenceNode {
    /// Evicts the mounts of each machine that is off and has no file in quarantine.
    ///
    /// The node calls this when it has a slow call although all daemons of Ceph answer. `evicted`
    /// has the client ids that this node has already evicted.
    ///
    /// The node never runs the fence command here, because an operator may be working on the
    /// machine.
    pub(super) async fn evict_absent(&self, own: ServerId, shares: &Shares, evicted: &mut BTreeSet<u64>) {
        let Ok(table) = self.table(Consistency::Linearizable).await else { return };
        let absent = table.servers.iter().filter(|(server, fencing)| {
            **server != own && !table.alive.contains(server) && fencing.phase == FencePhase::Armed && fencing.quarantine.is_none()
        });
        for mounts in absent.filter_map(|(_, fencing)| Mounts::decode(&fencing.mounts)) {
            let sessions = mounts.ceph.iter().filter_map(|(mount, session)| Some((mount, session.as_ref()?)));
            let sessions: Vec<_> = sessions.filter(|(mount, _)| !evicted.contains(&mount.client)).collect();
            if sessions.is_empty() || !self.is_off(&mounts).await || !self.lose_waiting_writes(own, shares).await {
                continue;
            }
            for (mount, session) in sessions {
                let (node, client) = (mounts.node, mount.client);
                self.tell(match self.ceph.evict(mount, session, &AtomicBool::new(false)).await {
                    Ok(()) => {
                        evicted.insert(client);
                        format!("the machine of {node} is silent, and calls wait: this node has evicted its mount client.{client}")
                    }
                    Err(why) => {
                        format!("the machine of {node} is silent, and this node cannot evict its mount client.{client}: {why}")
                    }
                });
            }
        }
    }

    /// True if the machine does not even refuse a connection to its node's port.
    async fn is_off(&self, mounts: &Mounts) -> bool {
        let members = self.coordinator.status().await.map(|status| status.members).unwrap_or_default();
        let Some(member) = members.into_iter().find(|member| member.node == mounts.node) else { return false };
        // A slow name server says nothing about the machine.
        let Ok(Ok(addresses)) = timeout(REFUSES_WITHIN, lookup_host(&member.member.address)).await else { return false };
        let connected = timeout(REFUSES_WITHIN, TcpStream::connect(addresses.collect::<Vec<_>>().as_slice())).await;
        connected.map_or(true, |connected| connected.is_err_and(|error| error.kind() == ErrorKind::HostUnreachable))
    }

    /// Marks each open on CephFS as damaged that has unstored writes and still waits for its
    /// client. False if the report may not have reached the table.
    ///
    /// A reconnect waits for the old mount to write the file back. So a reconnected open has its
    /// earlier writes stored.
    async fn lose_waiting_writes(&self, own: ServerId, shares: &Shares) -> bool {
        let on_ceph = shares.iter().filter(|slot| matches!(slot.storage(), Some(Storage::Ceph(_))));
        let volumes: Vec<VolumeId> = on_ceph.map(|slot| slot.config().volume).collect();
        let waiting = move |state: &State| -> Vec<WrittenOpen> {
            let unstored = volumes.into_iter().flat_map(|volume| state.unstored_opens(volume));
            let waits = |written: &WrittenOpen| {
                state.file_of_kept(written.open).is_some() || state.may_have_orphans_in(written.file.clone().into())
            };
            unstored.filter(waits).collect()
        };
        let Ok(opens) = self.coordinator.read(Consistency::Stale, waiting).await else { return false };
        for part in opens.chunks(OPENS_PER_ORDER_MAX) {
            if self.order(own, FenceOrder::NoteWrites(Writes::Lost, part.to_vec())).await.is_err() {
                return false;
            }
        }
        true
    }
}
