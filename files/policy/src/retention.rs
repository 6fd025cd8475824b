//! How long a share keeps deleted files, or the events of its audit log.

use std::time::{Duration, SystemTime};

/// The age at which something expires.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub struct Retention {
    /// None sets no limit.
    pub age: Option<Duration>,
    /// A longer `age` from before an operator's change, and the time until which that counts.
    pub former: Option<(Option<Duration>, SystemTime)>,
}

impl Retention {
    /// The age that counts now.
    pub fn present_age(&self) -> Option<Duration> {
        self.former.filter(|(_, until)| SystemTime::now() < *until).map_or(self.age, |(age, _)| age)
    }

    /// The age that counts now for something that several shares keep. None if nothing expires.
    pub fn longest(all: impl IntoIterator<Item = Retention>) -> Option<Duration> {
        let ages: Option<Vec<Duration>> = all.into_iter().map(|retention| retention.present_age()).collect();
        ages?.into_iter().max()
    }
}
