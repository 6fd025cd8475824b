//! Delays the deletions of a shorter retention, so that an operator can take a slip back
//! (docs/changes.md).
//!
//! The share's record keeps the former retention under a key that operators do not see.

use std::path::Path;
use std::time::{Duration, UNIX_EPOCH};

use super::snapshots::tier_counts;
use super::{Draft, Kind, Period, Record, Schedule, TIERS, TierCounts, key, values};

const GRACE: Duration = Duration::from_secs(24 * 3600);
/// The keys of the former retentions.
pub(super) const FORMER_RETENTIONS: [&str; 3] =
    [Retained::Bins.former_key(), Retained::Snapshots.former_key(), Retained::Events.former_key()];
/// The `audit_keep` of a new share, and of one that has only `audit=true`.
pub(super) const DEFAULT_AUDIT_KEEP: &str = "90d";
/// The rule level from which a share may have the key `audit_keep`.
pub const AUDIT_KEEP_SINCE: u32 = 28;

/// The things that a share keeps for a time.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Retained {
    Bins,
    Snapshots,
    Events,
}

#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub(super) struct Retention {
    /// The age of the oldest thing that stays. The highest number means no limit.
    seconds: u64,
    /// The number of snapshots that stay. Bins and events have no such limit, and 0 here.
    count: u64,
    /// The periods of which one snapshot stays besides.
    tiers: TierCounts,
}

/// A retention from before a change.
struct Former {
    retention: Retention,
    /// The end of the grace in seconds since 1970. None while the share deletes nothing of this
    /// kind, because the grace begins only with the next retention.
    until: Option<u64>,
}

impl Retention {
    fn is_shorter_than(self, other: Retention) -> bool {
        self.max(other) != self
    }

    fn max(self, other: Retention) -> Retention {
        let tiers = std::array::from_fn(|tier| self.tiers[tier].max(other.tiers[tier]));
        Retention { seconds: self.seconds.max(other.seconds), count: self.count.max(other.count), tiers }
    }

    /// The values of a former retention's key. `changed` is the start of the grace.
    fn stored(self, changed: Option<u64>) -> Vec<String> {
        let numbers = [self.seconds, self.count].into_iter().chain(changed).map(|number| number.to_string());
        let tiers = TIERS.iter().zip(self.tiers).filter(|(_, count)| *count > 0);
        numbers.chain(tiers.map(|(tier, count)| format!("{}={count}", tier.key))).collect()
    }
}

pub(super) fn grace_of(share: &Record) -> Duration {
    share.parsed(key::RETENTION_GRACE).map_or(GRACE, |Period(time)| time)
}

impl Retained {
    const fn former_key(self) -> &'static str {
        match self {
            Retained::Bins => "former_recycle",
            Retained::Snapshots => "former_schedule",
            Retained::Events => "former_audit_keep",
        }
    }

    /// The value of the key that has the age. None if the share keeps nothing of this kind.
    pub(super) fn age(self, share: &Record) -> Option<&str> {
        match self {
            Retained::Bins => share.text(key::RECYCLE),
            Retained::Snapshots => None,
            Retained::Events => {
                share.text(key::AUDIT_KEEP).or(share.flag(key::AUDIT).then_some(DEFAULT_AUDIT_KEEP)).filter(|age| *age != "false")
            }
        }
    }

    /// Shares with one folder have the same bins. Nested shares also have the same audit log.
    fn is_common_to(self, one: &Record, other: &Record) -> bool {
        let [Some(one), Some(other)] = [one, other].map(|share| share.text(key::PATH).map(Path::new)) else { return false };
        one == other || self == Retained::Events && (one.starts_with(other) || other.starts_with(one))
    }

    /// That age for the file service, with a longer one that still counts.
    pub(super) fn for_files(self, share: &Record) -> Option<files::Retention> {
        let former = || {
            let Former { retention, until } = self.former(share)?;
            let age = (retention.seconds < u64::MAX).then(|| Duration::from_secs(retention.seconds));
            Some((age, UNIX_EPOCH.checked_add(Duration::from_secs(until?))?))
        };
        Some(files::Retention { age: values::age_of(self.age(share)?), former: former() })
    }

    /// The retention that the share's keys give. None if the share keeps nothing of this kind.
    pub(super) fn retention(self, share: &Record) -> Option<Retention> {
        match self {
            Retained::Bins | Retained::Events => {
                let age = values::age_of(self.age(share)?);
                Some(Retention { seconds: age.map_or(u64::MAX, |age| age.as_secs()), ..Retention::default() })
            }
            Retained::Snapshots => {
                let Schedule { every, keep } = Schedule::of(share)?;
                Some(Retention { seconds: every.as_secs() * keep as u64, count: keep as u64, tiers: tier_counts(share) })
            }
        }
    }

    fn former(self, share: &Record) -> Option<Former> {
        let values = share.list(self.former_key());
        let mut numbers = values.iter().filter_map(|number| number.parse::<u64>().ok());
        let count_of = |key: &str| values.iter().find_map(|value| value.strip_prefix(key)?.strip_prefix('=')?.parse().ok());
        let tiers = TIERS.map(|tier| count_of(tier.key).unwrap_or(0));
        let retention = Retention { seconds: numbers.next()?, count: numbers.next()?, tiers };
        Some(Former { retention, until: numbers.next().map(|changed| changed.saturating_add(grace_of(share).as_secs())) })
    }

    /// The former retention, unless its grace is over.
    fn still_held(self, share: &Record, now: u64) -> Option<Retention> {
        self.former(share).filter(|former| former.until.is_none_or(|until| now < until)).map(|former| former.retention)
    }

    fn has_grace(self, share: &Record) -> bool {
        self.former(share).is_some_and(|former| former.until.is_some())
    }

    /// True if a change has begun a grace, or has cut a running one short.
    pub(super) fn deletes_sooner(self, before: &Record, after: &Record) -> bool {
        let key = self.former_key();
        let differs = self.retention(before) != self.retention(after) || before.list(key) != after.list(key);
        self.has_grace(after) && (differs || grace_of(after) < grace_of(before))
    }

    /// Stores the longest retention under which `earlier` shares have kept the bins or snapshots.
    fn note_former(self, earlier: &[&Record], after: &mut Record, now: u64) {
        let new = self.retention(after);
        let of_earlier = earlier.iter().flat_map(|share| [self.retention(share), self.still_held(share, now)]);
        let held = of_earlier.flatten().reduce(Retention::max);
        let values = match (held, new) {
            // Older nodes do not know the key for the events.
            _ if self == Retained::Events
                && earlier.iter().chain([&&*after]).all(|share| share.text(key::AUDIT_KEEP).is_none()) =>
            {
                Vec::new()
            }
            (Some(held), None) => held.stored(None),
            (Some(held), Some(new)) if new.is_shorter_than(held) => held.stored(Some(now)),
            (Some(_) | None, _) => Vec::new(),
        };
        after.set_list(self.former_key(), values);
    }
}

impl Draft {
    /// Begins the grace of each share whose retention gets shorter. `now` is in seconds since 1970.
    pub fn delay_deletions(&mut self, now: u64) {
        for mut share in self.written(Kind::Share).cloned().collect::<Vec<_>>() {
            let before = Record::find(&self.base, Kind::Share, &share.name);
            let predecessor = self.predecessor(&share);
            // A schedule removes only the snapshots with its own share's id.
            let with_same_id = match share.text(key::ID) {
                Some(id) => predecessor.clone().filter(|former| former.text(key::ID) == Some(id)),
                None => self.former_self(&share),
            };
            for retained in [Retained::Bins, Retained::Snapshots, Retained::Events] {
                let predecessor = if retained == Retained::Snapshots { with_same_id.as_ref() } else { predecessor.as_ref() };
                let is_changed = before.as_ref().is_some_and(|before| retained.retention(before) != retained.retention(&share));
                if is_changed || predecessor.is_some() {
                    retained.note_former(&before.iter().chain(predecessor).collect::<Vec<_>>(), &mut share, now);
                }
            }
            self.put(share);
        }
        self.delay_in_other_shares(Retained::Bins, now);
        self.delay_in_other_shares(Retained::Events, now);
    }

    /// Of several shares with the same bins or audit log, the longest age counts. So the others get
    /// a shorter one if a share gives those up.
    fn delay_in_other_shares(&mut self, retained: Retained, now: u64) {
        let gives_up = |(before, after): (Option<Record>, Option<&Record>)| {
            let before = before.filter(|before| before.kind == Kind::Share && retained.age(before).is_some())?;
            let goes_on =
                after.is_some_and(|after| retained.age(after).is_some() && after.text(key::PATH) == before.text(key::PATH));
            if goes_on { None } else { Some(before) }
        };
        let leaving: Vec<Record> = self.changed().filter_map(gives_up).collect();
        if leaving.is_empty() {
            return;
        }
        for mut other in self.all(Kind::Share) {
            let present = other.clone();
            let mut earlier: Vec<&Record> = leaving.iter().filter(|share| retained.is_common_to(share, &present)).collect();
            if !earlier.is_empty() && retained.age(&present).is_some() {
                earlier.push(&present);
                retained.note_former(&earlier, &mut other, now);
                self.put(other);
            }
        }
    }
}

/// The number of a share's scheduled snapshots that stay at this time. None without a schedule.
pub fn snapshots_to_keep(share: &Record, now: u64) -> Option<usize> {
    let Schedule { every, keep } = Schedule::of(share)?;
    let former = Retained::Snapshots.still_held(share, now).unwrap_or_default();
    // With a shorter interval, it takes more snapshots to reach as far back as before.
    let held = former.count.max(former.seconds.div_ceil(every.as_secs().max(1)));
    Some(keep.max(usize::try_from(held).unwrap_or(usize::MAX)))
}

/// The periods of each tier of which a scheduled snapshot stays at this time.
pub fn tiers_to_keep(share: &Record, now: u64) -> TierCounts {
    let both = [Retained::Snapshots.retention(share), Retained::Snapshots.still_held(share, now)];
    both.into_iter().flatten().fold(Retention::default(), Retention::max).tiers
}
