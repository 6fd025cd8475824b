//! Another member of the cluster, with the shares that it has last reported.

use std::collections::BTreeMap;
use std::sync::Arc;

use lease::ShareId;
use rpc::proto::v1 as pb;
use storage::fold;

/// Another member.
#[derive(Debug)]
pub struct Member {
    /// Its node id, as `n2`.
    pub name: String,
    pub(crate) address: String,
    /// None if it has not answered.
    pub status: Option<pb::StatusResponse>,
    /// The positions of its shares in the status.
    by_id: BTreeMap<u64, usize>,
    by_name: BTreeMap<String, usize>,
}

impl Member {
    pub(super) fn new(name: String, address: String, status: Option<pb::StatusResponse>) -> Member {
        let shares = || status.iter().flat_map(|status| &status.shares).enumerate();
        let by_id = shares().map(|(position, share)| (share.id, position)).collect();
        let by_name = shares().map(|(position, share)| (fold(&share.name), position)).collect();
        Member { name, address, status, by_id, by_name }
    }

    /// The state of a share on this member.
    pub(super) fn share(&self, id: ShareId) -> Option<&pb::ShareStatus> {
        self.status.as_ref()?.shares.get(*self.by_id.get(&id.get())?)
    }

    /// The same by its name, in whatever case.
    pub(super) fn share_named(&self, name: &str) -> Option<&pb::ShareStatus> {
        self.status.as_ref()?.shares.get(*self.by_name.get(&fold(name))?)
    }

    /// The states of all its shares.
    pub(super) fn shares(&self) -> impl Iterator<Item = &pb::ShareStatus> {
        self.status.iter().flat_map(|status| &status.shares)
    }
}

/// All other members. None while this node belongs to no cluster.
pub(crate) type Members = Option<Arc<[Member]>>;
