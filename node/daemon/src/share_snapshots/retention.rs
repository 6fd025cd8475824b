//! Chooses the snapshots that a schedule removes. It goes by their names and not by the clock, so
//! a pause of the schedule costs no snapshot.

use std::collections::{BTreeMap, BTreeSet};

use chrono::NaiveDateTime;
use tenure_catalog::{Record, TIERS, TierCounts, key, snapshots_to_keep, tiers_to_keep};

use super::{CARRIER, SCHEDULED, STAMP, given_name};

/// The scheduled snapshots that stay.
#[derive(Debug, Clone, Copy)]
pub(super) struct Keep {
    newest: usize,
    tiers: TierCounts,
    /// True if the schedule leaves the `mirror-` snapshots alone. On a mirrored share, the listing
    /// of attributes replaces them. On any other share they are left over, and go.
    carriers: bool,
}

impl Keep {
    /// None without a schedule.
    pub(super) fn of(share: &Record, now: u64) -> Option<Keep> {
        Some(Keep { newest: snapshots_to_keep(share, now)?, tiers: tiers_to_keep(share, now), carriers: share.flag(key::MIRRORED) })
    }
}

/// The given names of a share's own snapshots that begin with `start`, oldest first.
pub(super) fn own_names<'a>(entries: &'a [String], start: &str, share: u64) -> Vec<&'a str> {
    let own = entries.iter().filter(|entry| !entry.starts_with('_')).filter_map(|entry| given_name(entry, start, share));
    let mut own: Vec<&str> = own.collect();
    own.sort_unstable();
    own
}

/// The given names of the snapshots that a share's schedule no longer keeps.
pub(super) fn outdated(entries: &[String], share: u64, keep: Keep) -> Vec<&str> {
    let mut own = own_names(entries, SCHEDULED, share);
    let mut kept: BTreeSet<&str> = own.iter().rev().take(keep.newest).copied().collect();
    for (tier, count) in TIERS.iter().zip(keep.tiers) {
        // A tier keeps the first snapshot of each period. That choice is final at once, whereas the
        // last one of the running period would change with each new snapshot.
        let mut firsts = BTreeMap::new();
        for name in &own {
            if let Ok((time, _)) = NaiveDateTime::parse_and_remainder(&name[SCHEDULED.len()..], STAMP.0) {
                firsts.entry(time.format(tier.period).to_string()).or_insert(*name);
            }
        }
        kept.extend(firsts.into_values().rev().take(count));
    }
    own.retain(|name| !kept.contains(name));
    if !keep.carriers {
        own.extend(own_names(entries, CARRIER, share));
    }
    own
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_a_shares_own_scheduled_snapshots_are_outdated() {
        let entries = [
            "scheduled-20260103T000000Z-7",
            "home.scheduled-20260101T000000Z-7_GMT-2026.01.01-00.00.00",
            "scheduled-20260102T000000Z-7",
            "scheduled-20250101T000000Z-71",
            "_scheduled-20250101T000000Z-7_1099511627776",
            "scheduled-by the operator-7",
            "manual-20250101T000000Z-7",
        ];
        let entries = entries.map(str::to_owned);
        let newest = |newest| Keep { newest, tiers: [0; 4], carriers: true };
        assert_eq!(outdated(&entries, 7, newest(1)), ["scheduled-20260101T000000Z-7", "scheduled-20260102T000000Z-7"]);
        assert!(outdated(&entries, 7, newest(3)).is_empty());
    }

    #[test]
    fn a_year_of_hourly_snapshots_leaves_each_tier_full() {
        let keep = Keep { newest: 48, tiers: [0, 30, 0, 12], carriers: true };
        let first = NaiveDateTime::parse_from_str("20250101T000000Z", STAMP.0).unwrap();
        let mut entries = Vec::new();
        for hour in 0..(365 + 74) * 24 {
            entries.push(format!("{SCHEDULED}{}-7", (first + chrono::Duration::hours(hour)).format(STAMP.0)));
            if hour % 24 == 23 {
                let gone: Vec<String> = outdated(&entries, 7, keep).into_iter().map(str::to_owned).collect();
                entries.retain(|entry| !gone.contains(entry));
            }
        }
        // The last one is of 15 March 2026. Two days are among the hours, and 1 March among the
        // days.
        assert_eq!(entries.len(), 48 + 28 + 11);
        assert_eq!(entries[0], "scheduled-20250401T000000Z-7");
        assert_eq!(entries[11], "scheduled-20260214T000000Z-7");
    }
}
