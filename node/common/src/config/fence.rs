//! The table `[fence]`: the programs with which this node, as the leader, ends another machine's access to the storage.

use std::collections::BTreeMap;
use std::time::Duration;

use raft::types::NodeId;
use serde::{Deserialize, Serialize};

use super::check::Faults;
use super::{Config, Id, Period, filled};

const TIMEOUT: Period = Period(Duration::from_secs(60));
const TIMEOUT_MAX: Duration = Duration::from_secs(3600);
/// They stand for the id of the node that is fenced, and for its entry in `targets`.
const PLACEHOLDERS: [&str; 2] = ["{node}", "{target}"];

#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default, deny_unknown_fields)]
pub struct FenceCommands {
    /// Ceph's own program, with the arguments that name its key. Empty if the node is to evict no mount.
    pub ceph: Vec<String>,
    /// A program and its arguments that turn a machine off, or restart it.
    pub command: Vec<String>,
    /// How long each program may run.
    pub timeout: Period,
    /// The names under which the command knows the machines.
    targets: BTreeMap<Id, String>,
}

impl Default for FenceCommands {
    fn default() -> FenceCommands {
        let ceph = ["ceph", "--id", "tenure-fence"].map(str::to_owned).into();
        FenceCommands { ceph, command: Vec::new(), timeout: TIMEOUT, targets: BTreeMap::new() }
    }
}

impl FenceCommands {
    /// Temporary reasons for a missing fence. `share add` waits for their end.
    pub const UNDECLARED: &str = "the node has not told the cluster of its mount yet";
    pub const SEARCHING: &str = "the node has not found its mount's session in Ceph yet";

    /// The commands as the documents show them.
    pub(super) fn example() -> FenceCommands {
        let command = ["/usr/sbin/fence_ipmilan", "--ip={target}", "--action=reboot"].map(str::to_owned).into();
        let targets = (1..=3).map(|number| (Id(NodeId::new(number)), format!("10.0.1.{number}"))).collect();
        FenceCommands { command, targets, ..FenceCommands::default() }
    }

    /// The command for one node, or why there is none.
    pub fn command_for(&self, node: NodeId) -> Result<Vec<String>, String> {
        let target = self.targets.get(&Id(node));
        if self.command.is_empty() {
            return Err("fence.command is not set".to_owned());
        } else if target.is_none() && self.command.iter().any(|word| word.contains(PLACEHOLDERS[1])) {
            return Err(format!("fence.targets has no {node}"));
        }
        let (node, target) = (node.to_string(), target.map_or("", String::as_str));
        Ok(self.command.iter().map(|word| filled(word, &[(PLACEHOLDERS[0], &node), (PLACEHOLDERS[1], target)])).collect())
    }
}

pub(super) fn check(config: &Config, faults: &mut Faults) {
    let FenceCommands { command, timeout, .. } = &config.fence;
    if let Some((program, arguments)) = command.split_first() {
        let names_node = arguments.iter().any(|word| PLACEHOLDERS.iter().any(|placeholder| word.contains(placeholder)));
        faults.unless(program.starts_with('/') && !program.contains('{') && names_node, || {
            "fence.command needs the absolute path of a program, and {node} or {target} in an argument: write it as in \
             [\"/usr/sbin/fence_ipmilan\", \"--ip={target}\", \"--action=reboot\"]"
                .to_owned()
        });
        for why in config.members.keys().filter_map(|member| config.fence.command_for(*member).err()) {
            faults.unless(false, || format!("{why}: write it as in {{ n1 = \"10.0.1.1\", n2 = \"10.0.1.2\" }}"));
        }
    }
    faults.unless((Duration::from_secs(1)..=TIMEOUT_MAX).contains(&timeout.0), || {
        format!("fence.timeout ({timeout}) must be from 1s to 1h, such as \"60s\"")
    });
}

#[cfg(test)]
mod tests {
    use super::{FenceCommands, NodeId};

    #[test]
    fn a_node_without_a_target_gets_no_command() {
        let commands = FenceCommands::example();
        assert_eq!(commands.command_for(NodeId::new(2)).expect("it has a target")[1], "--ip=10.0.1.2");
        assert_eq!(commands.command_for(NodeId::new(4)), Err("fence.targets has no n4".to_owned()));
    }
}
