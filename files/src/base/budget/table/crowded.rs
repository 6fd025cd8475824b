//! Each client's part of the opens and locks that one file can have (docs/budgets.md).
//!
//! A node reads from its replica how full the file is, and what its own clients have there. The
//! nodes exchange nothing: a client that goes on through a further node finds a fuller file, and so
//! gets a smaller part.

use std::collections::BTreeMap;
use std::time::Duration;

use lease::{FileKey, FileLimit, SessionId, State};
use tokio::time::Instant;

use super::{Owners, TableBudget};
use crate::base::budget::kept::{OverBudget, note_refusal};
use crate::base::budget::{Part, Parts, is_fair};

/// A count holds up the table, so the node reuses it for this time.
const COUNT_LASTS: Duration = Duration::from_secs(1);
/// The node counts sooner if the file's use has changed by the limit divided by this number.
const DRIFT_DIVISOR: u64 = 512;

/// The opens or locks that a request would add to a file.
#[derive(Debug, Clone)]
pub(crate) struct Growth {
    pub(crate) file: FileKey,
    pub(crate) limit: FileLimit,
    pub(crate) amount: u64,
}

impl Growth {
    pub(crate) fn open(file: FileKey) -> Growth {
        Growth { file, limit: FileLimit::Opens, amount: 1 }
    }

    pub(crate) fn locks(file: FileKey, amount: u64) -> Growth {
        Growth { file, limit: FileLimit::Locks, amount }
    }
}

/// Recent counts by client, for the files that are so full that a client could exceed its part.
#[derive(Debug, Default)]
pub(super) struct CrowdedFiles(BTreeMap<(FileKey, FileLimit), Count>);

#[derive(Debug)]
struct Count {
    at: Instant,
    used: u64,
    parts: Parts,
}

impl Count {
    fn new(state: &State, owners: &Owners, growth: &Growth) -> Count {
        let mut parts = Parts::default();
        for (client, amount) in growth.limit.used_by_clients(state, &growth.file) {
            for host in owners.hosts_of(client) {
                parts.add(host, amount);
            }
        }
        Count { at: Instant::now(), used: growth.limit.used(state, &growth.file), parts }
    }
}

/// True if a client may have `part` through this node, while the file has `used` of `total`.
fn fits(total: u64, used: u64, part: Part) -> bool {
    // A network can take a part through each node. Near the limit those parts shrink with the room
    // that is left, so that their sum never reaches it.
    let free = total.saturating_sub(used);
    part.is_fair(total, used) && (free >= total / 16 || part.of_network <= free / 8)
}

impl TableBudget {
    /// Fails if the machine of this session would exceed its part of a file's limit.
    pub(crate) fn check_file(&self, state: &State, session: SessionId, growth: &Growth) -> Result<(), OverBudget> {
        let total = growth.limit.total(state);
        let used = growth.limit.used(state, &growth.file);
        let after = used + growth.amount;
        // Skip the count if the request would be fair even with all present use belonging to this
        // client.
        if is_fair(total, after, after) {
            return Ok(());
        }
        let Some(client) = state.client_of_session(session) else { return Ok(()) };
        let owners = self.owners.lock();
        let counts = &mut self.crowded.lock().0;
        counts.retain(|_, count| count.at.elapsed() < COUNT_LASTS);
        let count = counts.entry((growth.file.clone(), growth.limit)).or_insert_with(|| Count::new(state, &owners, growth));
        if count.used.abs_diff(used) > total / DRIFT_DIVISOR {
            *count = Count::new(state, &owners, growth);
        }
        for host in owners.hosts_of(client) {
            if !fits(total, after, count.parts.of(host).plus(growth.amount)) {
                return Err(note_refusal(&host, &format_args!("{:?} of one file", growth.limit)));
            }
        }
        Ok(())
    }
}

#[cfg(test)]
mod tests {
    use super::{Part, fits};

    const TOTAL: u64 = 262_144;

    #[test]
    fn a_machine_that_uses_sixteen_nodes_leaves_room_with_any_number_of_addresses() {
        for per_address in [1, TOTAL] {
            let mut used = 0;
            for _node in 0..16 {
                let mut taken = 1;
                while fits(TOTAL, used + taken, Part { own: taken.min(per_address), of_network: taken }) {
                    taken += 1;
                }
                used += taken - 1;
            }
            assert!(fits(TOTAL, used + 100, Part::default().plus(100)), "{used}");
        }
    }
}
