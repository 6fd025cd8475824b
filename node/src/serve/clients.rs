//! The clients of a node's SMB server and of its NFS server, as one list for operators.

use std::collections::BTreeMap;

use lease::OpenId;
use rpc::proto::v1 as pb;

#[derive(Debug)]
pub(super) struct Clients {
    pub(super) smb: smb::Clients,
    pub(super) nfs: nfs::Clients,
}

impl Clients {
    /// The number of SMB sessions and NFS clients.
    pub(super) fn count(&self) -> usize {
        self.smb.count() + self.nfs.count()
    }

    /// At most `most` sessions with an id above `after`, by id.
    pub(super) fn sessions(&self, after: u64, most: usize) -> Vec<pb::SessionEntry> {
        let mut sessions = self.smb.sessions(after, most);
        sessions.extend(self.nfs.sessions().into_iter().filter(|session| session.id > after));
        sessions.sort_unstable_by_key(|session| session.id);
        sessions.truncate(most);
        sessions
    }

    /// The recent traffic of the same sessions.
    pub(super) fn traffic(&self, after: u64, most: usize) -> Vec<pb::SessionTraffic> {
        let mut sessions = self.smb.traffic(after, most);
        sessions.extend(self.nfs.traffic().into_iter().filter(|session| session.id > after));
        sessions.sort_unstable_by_key(|session| session.id);
        sessions.truncate(most);
        sessions
    }

    /// The number of tree connects and NFS clients of each share, by its id.
    pub(super) fn connections(&self) -> BTreeMap<u64, u64> {
        let mut counts = self.smb.connections();
        self.nfs.count_by_share(&mut counts);
        counts
    }

    /// Takes from clients what the present users, shares and settings would refuse.
    pub(super) async fn apply_changes(&self) {
        self.smb.apply_changes().await;
        self.nfs.apply_changes().await;
    }

    /// Closes an open. Returns its file, or none if no client of this node has it.
    pub(super) async fn close(&self, open: OpenId) -> Option<String> {
        match self.smb.close(open).await {
            None => self.nfs.close(open).await,
            closed => closed,
        }
    }
}
