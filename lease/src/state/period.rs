//! What lasts until a moment in log time, and then ends by itself.

use crate::id::{FileId, FileKey, VolumeId};
use crate::levels::DISPUTES_SINCE;
use crate::limits::{DISPUTE, DISPUTES_MAX};
use crate::snapshot::{Group, RecordOf};
use crate::state::{Deadline, State};
use crate::time::LogTime;

/// What lasts for a while.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub enum Period {
    /// The clients of an NFS server get back what they had on a volume (RFC 8881 8.4.2).
    Grace(VolumeId),
    /// Clients of SMB and of NFS have taken a file from each other: nobody caches writes on it (rule level 2).
    Dispute(VolumeId, FileId),
}

impl State {
    /// When the grace period of a volume ends, if it is in one.
    pub fn grace(&self, volume: VolumeId) -> Option<LogTime> {
        self.period(Period::Grace(volume))
    }

    /// The volumes that are in a grace period, and until when.
    pub fn graces(&self) -> impl Iterator<Item = (VolumeId, LogTime)> + '_ {
        let grace = |period: &Period| if let Period::Grace(volume) = period { Some(*volume) } else { None };
        self.periods().map_while(move |(period, until)| Some((grace(&period)?, until)))
    }

    /// Until when nobody caches writes on a file since clients of SMB and of NFS have taken it from each other.
    pub fn disputed_until(&self, file: &FileKey) -> Option<LogTime> {
        self.period(Period::Dispute(file.volume, file.file))
    }

    /// Notes that clients of SMB and of NFS take a file from each other. Caching writes on it would go on passing back and forth, each time with
    /// a wait.
    pub(crate) fn dispute(&mut self, file: &FileKey) {
        let period = Period::Dispute(file.volume, file.file);
        // On a directory nobody caches writes anyway.
        let writable = self.file(file).is_some_and(|record| !record.directory());
        let room = || self.period(period).is_some() || self.disputes().count() < DISPUTES_MAX;
        if self.rule_level() >= DISPUTES_SINCE && writable && room() {
            self.set_period(period, Some(self.now().after(DISPUTE)));
        }
    }

    fn disputes(&self) -> impl Iterator<Item = Period> + '_ {
        let first = Period::Dispute(VolumeId::default(), FileId::default());
        self.periods.range(first..).map(|(period, _)| *period)
    }

    pub(crate) fn period(&self, period: Period) -> Option<LogTime> {
        self.periods.get(&period).copied()
    }

    pub(crate) fn periods(&self) -> impl Iterator<Item = (Period, LogTime)> + '_ {
        self.periods.iter().map(|(period, until)| (*period, *until))
    }

    /// Lets a period end at this time, or now.
    pub(crate) fn set_period(&mut self, period: Period, until: Option<LogTime>) {
        let before = self.period(period);
        if before == until {
            return;
        }
        if let Some(until) = before {
            self.digest.subtract(&RecordOf::Period(period, until));
            self.index.deadlines.remove(&(until, Deadline::Period(period)));
            self.periods.remove(&period);
        }
        if let Some(until) = until {
            self.digest.add(&RecordOf::Period(period, until));
            self.index.deadlines.insert((until, Deadline::Period(period)));
            self.periods.insert(period, until);
        }
        self.touched.note(Group::Period(period));
    }
}
