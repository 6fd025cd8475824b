//! When a node belongs to a cluster that exists, as pure decisions: one with an empty log may speak Raft there when that cluster does not
//! know it yet, and one that it does not know any more was removed.
//!
//! A node that is a member already, and has an empty log, has lost its disk, and could vote against what it promised. So a node that is
//! to be added asks the nodes of the running cluster who their members are, before it speaks Raft for the first time.

use raft::types::{ClusterId, NodeId};
use tenure_common::exit::Failure;

use super::forming::Said;

/// Who wants to be added to what.
#[derive(Debug, Clone)]
pub(super) struct Joining {
    pub(super) node: NodeId,
    pub(super) cluster: ClusterId,
    pub(super) cluster_name: String,
}

impl Joining {
    /// Whether what the node at this address says lets this node in. An answer of a node that knows no leader says nothing: the
    /// membership may have changed without it.
    ///
    /// # Errors
    ///
    /// Refused if the cluster is another one, or if this node is a member of it.
    pub(super) fn may_join(&self, address: &str, said: &Said) -> Result<bool, Failure> {
        let Joining { node, cluster, cluster_name } = self;
        if said.cluster != cluster.to_string() {
            return Err(Failure::Refused(format!(
                "{} at {address} belongs to another cluster than '{cluster_name}': compare join and cluster in the configuration",
                said.node
            )));
        }
        if said.members.contains(node) {
            return Err(Failure::Refused(format!(
                "{node} must not serve: its log is empty, but {node} is a member of cluster '{cluster_name}' already ({} at {address} \
                 says so). If it has lost its disk, remove it (tenure member remove {node}) and have it join under an id that was never used",
                said.node
            )));
        }
        Ok(said.formed && said.led)
    }

    /// Whether the cluster goes on without this node, which has carried out the log up to `applied`, by what the node at this address says: it
    /// knows its leader, has come as far, and does not have this node among the members. One that has not come as far may not know yet that this
    /// node was added.
    ///
    /// # Errors
    ///
    /// Usage if the node was removed: with this id it never serves again.
    pub(super) fn is_member(&self, address: &str, said: &Said, applied: u64) -> Result<(), Failure> {
        let Joining { node, cluster, cluster_name } = self;
        let knows = said.cluster == cluster.to_string() && said.formed && said.led && said.applied >= applied;
        if !knows || said.members.contains(node) {
            return Ok(());
        }
        Err(Failure::Usage(format!(
            "{node} is no longer a member of cluster '{cluster_name}' ({} at {address} says so): it was removed, and its id is \
             never used again",
            said.node
        )))
    }
}

#[cfg(test)]
#[path = "joining_tests.rs"]
mod tests;
