//! The clients of a node's SMB server and of its NFS server, as one list for operators.

use std::collections::BTreeMap;

use lease::OpenId;
use rpc::limits::PAGE_SIZE_MAX;
use rpc::proto::v1 as pb;

#[derive(Debug)]
pub(super) struct Clients {
    pub(super) smb: smb::Clients,
    pub(super) nfs: nfs::Clients,
}

/// Merges the lists of the two servers into one page. A `page_size` of zero asks for the largest page.
fn page<T>((after, page_size): (u64, u32), lists: impl FnOnce(usize) -> [Vec<T>; 2], id: fn(&T) -> u64) -> Vec<T> {
    let most = if page_size == 0 { PAGE_SIZE_MAX } else { page_size.min(PAGE_SIZE_MAX) } as usize;
    let mut sessions: Vec<T> = lists(most).into_iter().flatten().filter(|session| id(session) > after).collect();
    sessions.sort_unstable_by_key(id);
    sessions.truncate(most);
    sessions
}

impl Clients {
    /// The number of SMB sessions and NFS clients.
    pub(super) fn count(&self) -> usize {
        self.smb.count() + self.nfs.count()
    }

    /// One page of the sessions with an id above `after`, by id.
    pub(super) fn sessions(&self, after: u64, page_size: u32) -> Vec<pb::SessionEntry> {
        page((after, page_size), |most| [self.smb.sessions(after, most), self.nfs.sessions()], |session| session.id)
    }

    /// The recent traffic of the sessions in that page.
    pub(super) fn traffic(&self, after: u64, page_size: u32) -> Vec<pb::SessionTraffic> {
        page((after, page_size), |most| [self.smb.traffic(after, most), self.nfs.traffic()], |session| session.id)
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
