//! The table `[snapshots]`: the programs that make and remove the snapshots of shares. The catalog cannot name a program.

use std::time::Duration;

use serde::{Deserialize, Serialize};

use super::check::Faults;
use super::{Config, Period};

const TIMEOUT: Period = Period(Duration::from_secs(60));
const TIMEOUT_MAX: Duration = Duration::from_secs(3600);
/// They stand for the name of the snapshot, the name of the share, and its folder.
const PLACEHOLDERS: [&str; 3] = ["{name}", "{share}", "{path}"];

#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct SnapshotCommands {
    /// A program and its arguments.
    pub create: Vec<String>,
    /// Empty if the node is to remove no snapshots.
    #[serde(default)]
    pub remove: Vec<String>,
    #[serde(default = "timeout")]
    pub timeout: Period,
}

fn timeout() -> Period {
    TIMEOUT
}

impl SnapshotCommands {
    /// The commands as the documents show them.
    pub(super) fn example() -> SnapshotCommands {
        let zfs = |verb: &str| ["/usr/sbin/zfs", verb, "tank/{share}@{name}"].map(str::to_owned).into();
        SnapshotCommands { create: zfs("snapshot"), remove: zfs("destroy"), timeout: TIMEOUT }
    }

    /// An argument with these values for the placeholders.
    pub fn filled(argument: &str, values: [&str; 3]) -> String {
        super::filled(argument, &PLACEHOLDERS.into_iter().zip(values).collect::<Vec<_>>())
    }
}

pub(super) fn check(config: &Config, faults: &mut Faults) {
    let Some(commands) = &config.snapshots else { return };
    let remove = Some(("remove", &commands.remove)).filter(|(_, words)| !words.is_empty());
    for (key, words) in [("create", &commands.create)].into_iter().chain(remove) {
        let has_program = words.first().is_some_and(|program| program.starts_with('/') && !program.contains('{'));
        faults.unless(has_program && words.iter().any(|word| word.contains(PLACEHOLDERS[0])), || {
            format!(
                "snapshots.{key} needs the absolute path of a program, and {{name}} in an argument: write it as in \
                 [\"/usr/sbin/zfs\", \"snapshot\", \"tank/{{share}}@{{name}}\"]"
            )
        });
    }
    faults.unless((Duration::from_secs(1)..=TIMEOUT_MAX).contains(&commands.timeout.0), || {
        format!("snapshots.timeout ({}) must be from 1s to 1h, such as \"60s\"", commands.timeout)
    });
}

#[cfg(test)]
mod tests {
    #[test]
    fn a_value_is_not_filled_in_again() {
        let filled = super::SnapshotCommands::filled("{share}@{name} {other} {{path}}", ["n", "{name}", "/p"]);
        assert_eq!(filled, "{name}@n {other} {/p}");
    }
}
