//! The invariants of free use.

use super::{Violation, violated};
use crate::caching::Caching;
use crate::free::FreeUse;
use crate::id::FileKey;
use crate::levels::FREE_USE_BESIDE_NFS_SINCE;
use crate::state::{File, Hold, HoldId, OpenRecord, State};

/// A server writes without asking only where nobody else caches anything, and has no free use of a locked file. The counts mostly settle this.
pub(super) fn free_use_is_in_nobodys_way(key: &FileKey, file: &File) -> Result<(), Violation> {
    let (reads, writes) = file.tally().free_reads_and_writes();
    let locked = file.locks().is_some_and(|locks| !locks.is_empty());
    // Two holds can be the lease and the delegation of one client.
    let wrong =
        reads + writes > 0 && locked || is_written_freely_beside_two_holds(file) && free_use_is_nobody_elses(key, file).is_err();
    if wrong { violated("free_use_is_in_nobodys_way", key) } else { Ok(()) }
}

/// Checks each open: another's write caching rules out free reads, and any caching of another rules out free writes.
pub(super) fn free_use_is_nobody_elses(key: &FileKey, file: &File) -> Result<(), Violation> {
    let wrong = |open: &&OpenRecord| match open.free {
        None => false,
        Some(_) if open.session.is_none() => true,
        Some(FreeUse::Read) => file.others_write(file.own_of(open)),
        Some(FreeUse::Write) => file.others_cache(file.own_of(open)) && !is_left_by_older_rules(file, open),
    };
    match file.opens().iter().find(wrong) {
        Some(open) => violated("free_use_is_nobody_elses", format_args!("{key}, {}", open.id)),
        None => Ok(()),
    }
}

/// Up to rule level 6, an open under a delegation stays free to write when its client gets a lease, and the table breaks that lease at once.
/// Snapshots can hold such a break, and it can outlast the change to level 7.
fn is_left_by_older_rules(file: &File, open: &OpenRecord) -> bool {
    let is_breaking_lease =
        |hold: &Hold| matches!(hold.id, HoldId::Lease(lease) if lease.client == open.client) && hold.breaking().is_some();
    open.hold().is_some_and(HoldId::is_delegation)
        && file.others(file.own_of(open)).all(|hold| hold.current() == Caching::None || is_breaking_lease(hold))
}

fn is_written_freely_beside_two_holds(file: &File) -> bool {
    let ((_, writes), (_, caching)) = (file.tally().free_reads_and_writes(), file.tally().writers_and_all());
    writes > 0 && caching > 1
}

/// True in the two cases beside NFS that count as a violation up to rule level 6. Nodes of older versions then break all caching of the file, so
/// this node has to do that too.
pub(crate) fn older_rules_find_a_violation(state: &State, key: &FileKey) -> bool {
    if state.rule_level() >= FREE_USE_BESIDE_NFS_SINCE {
        return false;
    }
    state.file(key).is_some_and(|file| {
        is_written_freely_beside_two_holds(file)
            || file.parked().iter().any(|parked| state.nfs_lock_awaits_return(file, parked) && !state.blocks(file, parked))
    })
}
