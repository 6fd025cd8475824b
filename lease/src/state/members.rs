//! The SMB servers of nodes that have left the cluster.

use crate::id::{NodeId, ServerId};
use crate::levels::REMOVALS_SINCE;
use crate::state::{ServerInfo, State};

impl State {
    /// Notes that a node has become a member, or has been removed. Every replica has to call this at the same position of the log.
    ///
    /// The node's own SMB server is the one with the node's number. The table keeps its record, in order to refuse what its last life may still send.
    pub fn set_member(&mut self, node: NodeId, is_member: bool) {
        let server = ServerId::new(node.get());
        if self.rule_level() >= REMOVALS_SINCE && self.server(server).is_some() {
            self.edit_server(server, |server| server.node_removed = !is_member);
        }
    }

    /// The servers that operators see: all but the ended ones of removed nodes, which will not come back.
    pub fn listed_servers(&self) -> impl Iterator<Item = ServerInfo> + '_ {
        self.servers().filter(|info| info.until.is_some() || self.server(info.id).is_some_and(|server| !server.node_removed))
    }
}
