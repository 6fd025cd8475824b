//! A node's remote mounts, as the table stores them for the leader.

use std::collections::BTreeSet;
use std::ffi::OsString;
use std::os::unix::ffi::OsStringExt as _;
use std::sync::Arc;

use prost::Message;
use raft::types::NodeId;
use storage::{CephMount, WriteCache};

/// The most caches that fit into a node's first record. After a crash, a node with more mounts
/// syncs only the caches in the record.
const CACHES_MAX: usize = 200;

/// The mounts of one node.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub(super) struct Mounts {
    pub(super) node: NodeId,
    /// The node has a remote mount that no eviction can fence.
    pub(super) has_other: bool,
    /// The node's file has a command that fences it. A leader without one must not take the node for unprotected.
    pub(super) has_command: bool,
    pub(super) ceph: Vec<(CephMount, Option<CephSession>)>,
    /// The write caches of all the node's remote mounts. A node of rule level 18 declares none.
    pub(super) caches: BTreeSet<WriteCache>,
}

/// A mount's session as the metadata server has listed it. That proves that the node's key works.
#[derive(Clone, PartialEq, Eq, Message)]
pub(super) struct CephSession {
    #[prost(string, tag = "1")]
    pub(super) file_system: String,
    /// As in the blocklist: `10.0.0.1:0/1234`.
    #[prost(string, tag = "2")]
    pub(super) address: String,
    /// A rank of the metadata servers that has the session. The kernel's client need not have a
    /// session with rank 0.
    #[prost(uint32, tag = "3")]
    pub(super) rank: u32,
}

/// The first record of a node.
#[derive(Clone, PartialEq, Eq, Message)]
struct NodeRecord {
    #[prost(uint64, tag = "1")]
    node: u64,
    #[prost(bool, tag = "2")]
    has_other: bool,
    #[prost(bool, tag = "3")]
    has_command: bool,
    #[prost(fixed64, repeated, tag = "4")]
    caches: Vec<u64>,
}

/// Each further record.
#[derive(Clone, PartialEq, Eq, Message)]
struct CephRecord {
    #[prost(string, tag = "1")]
    fsid: String,
    #[prost(uint64, tag = "2")]
    client: u64,
    #[prost(bool, tag = "3")]
    is_fuse: bool,
    #[prost(bool, tag = "4")]
    recovers: bool,
    #[prost(bytes = "vec", tag = "5")]
    point: Vec<u8>,
    #[prost(string, tag = "6")]
    device: String,
    #[prost(message, optional, tag = "7")]
    session: Option<CephSession>,
}

impl Mounts {
    /// None for a server that has declared no mount.
    pub(super) fn decode(records: &[Arc<[u8]>]) -> Option<Mounts> {
        let (first, further) = records.split_first()?;
        let NodeRecord { node, has_other, has_command, caches } = NodeRecord::decode(&**first).ok()?;
        let mount = |record: &Arc<[u8]>| {
            let CephRecord { fsid, client, is_fuse, recovers, point, device, session } = CephRecord::decode(&**record).ok()?;
            Some((CephMount { fsid, client, is_fuse, recovers, point: OsString::from_vec(point).into(), device }, session))
        };
        Some(Mounts {
            node: NodeId::new(node),
            has_other,
            has_command,
            ceph: further.iter().map(mount).collect::<Option<_>>()?,
            caches: caches.into_iter().map(WriteCache).collect(),
        })
    }

    /// A mount of CephFS beyond the table's limits counts as one that no eviction can fence.
    pub(super) fn encode(&self) -> Vec<Arc<[u8]>> {
        if !self.has_other && self.ceph.is_empty() {
            return Vec::new();
        }
        let record = |(CephMount { fsid, client, is_fuse, recovers, point, device }, session)| {
            CephRecord { fsid, client, is_fuse, recovers, point: point.into_os_string().into_vec(), device, session }
                .encode_to_vec()
        };
        let fitting = self.ceph.iter().cloned().map(record).filter(|bytes| bytes.len() <= lease::MOUNT_BYTES_MAX);
        let further: Vec<Vec<u8>> = fitting.take(lease::MOUNTS_MAX - 1).collect();
        let has_other = self.has_other || further.len() < self.ceph.len();
        let caches = self.caches.iter().map(|cache| cache.0).take(CACHES_MAX).collect();
        let first = NodeRecord { node: self.node.get(), has_other, has_command: self.has_command, caches }.encode_to_vec();
        std::iter::once(first).chain(further).map(Arc::from).collect()
    }

    /// The session of a mount, if the node has found it.
    pub(super) fn session_of(&self, mount: &CephMount) -> Option<&CephSession> {
        self.ceph.iter().find(|(known, _)| known == mount)?.1.as_ref()
    }

    /// True if evictions alone end the node's access to all its storage.
    pub(super) fn are_evictable(&self) -> bool {
        !self.has_other && self.ceph.iter().all(|(_, session)| session.is_some())
    }

    /// True if a fence can end the node's access to all its storage.
    pub(super) fn are_all_fenced(&self) -> bool {
        self.has_command || self.are_evictable()
    }

    /// True if a fence protects at least one mount.
    pub(super) fn have_fence(&self) -> bool {
        self.has_command || self.ceph.iter().any(|(_, session)| session.is_some())
    }
}

#[cfg(test)]
mod tests {
    use super::{CephMount, CephSession, Mounts, NodeId};

    #[test]
    fn the_stored_form_stays_readable_and_a_mount_beyond_the_limits_is_not_forgotten() {
        let mount =
            CephMount { fsid: "f".into(), client: 7, is_fuse: true, recovers: false, point: "/m".into(), device: "0:5".into() };
        let session = Some(CephSession { file_system: "fs".into(), address: "a".into(), rank: 0 });
        let mut mounts =
            Mounts { node: NodeId::new(2), has_other: false, has_command: true, ceph: vec![(mount, session)], caches: [].into() };
        let stored = [&b"\x08\x02\x18\x01"[..], b"\x0a\x01f\x10\x07\x18\x01\x2a\x02/m\x32\x030:5\x3a\x07\x0a\x02fs\x12\x01a"]
            .map(Into::into);
        assert_eq!((mounts.encode(), Mounts::decode(&stored)), (stored.to_vec(), Some(mounts.clone())));
        mounts.ceph[0].0.point = "m".repeat(lease::MOUNT_BYTES_MAX).into();
        assert!(!Mounts::decode(&mounts.encode()).expect("it has a mount").are_evictable());
    }
}
