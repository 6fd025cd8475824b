//! What happens to a client, as it is recorded: one JSON object a line.

use std::fmt;
use std::time::Duration;

use lease::Caching;
use serde::{Deserialize, Serialize};

/// A moment of a history: microseconds since it began, on one monotonic clock.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize)]
#[serde(transparent)]
pub struct Moment(pub u64);

impl Moment {
    /// The last one.
    pub const END: Moment = Moment(u64::MAX);

    /// So long after the beginning.
    pub fn after(time: Duration) -> Moment {
        Moment(u64::try_from(time.as_micros()).unwrap_or(u64::MAX))
    }

    /// The time from another moment to this one; nothing if that is later.
    pub fn since(self, earlier: Moment) -> Duration {
        Duration::from_micros(self.0.saturating_sub(earlier.0))
    }
}

impl std::ops::Add<Duration> for Moment {
    type Output = Moment;

    fn add(self, time: Duration) -> Moment {
        Moment(self.0.saturating_add(Moment::after(time).0))
    }
}

impl fmt::Display for Moment {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{}.{:03} s", self.0 / 1_000_000, self.0 / 1000 % 1000)
    }
}

/// A request that was answered.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
pub struct Call {
    /// When it was sent.
    pub called: Moment,
    /// When the answer was there.
    pub answered: Moment,
    /// The log index of the answer. For a request that was repeated it is the one of the repeat: what was asked took effect there or before.
    pub index: u64,
}

/// Something that happened to a client on a file. A client has one lease key for each file.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Event {
    /// The client.
    pub client: u64,
    /// The file.
    pub file: u64,
    /// What happened.
    #[serde(flatten)]
    pub what: What,
}

/// What can happen to a client on a file.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(tag = "event", rename_all = "snake_case")]
pub enum What {
    /// A file was opened.
    Opened {
        /// The open: the cluster numbers them in the order of its log.
        open: u64,
        /// What the client asked to cache.
        #[serde(with = "caching")]
        asked: Caching,
        /// What it may cache.
        #[serde(with = "caching")]
        state: Caching,
        /// The lease's epoch.
        epoch: u16,
        /// The request.
        #[serde(flatten)]
        call: Call,
    },
    /// An open was closed.
    Closed {
        /// The open.
        open: u64,
        /// The request.
        #[serde(flatten)]
        call: Call,
    },
    /// The client was told to break its lease.
    Told {
        /// Which break it is; no two have the same.
        generation: u64,
        /// What it may keep.
        #[serde(with = "caching")]
        into: Caching,
        /// The lease's epoch.
        epoch: u16,
        /// Whether it has to answer.
        owed: bool,
        /// When.
        at: Moment,
        /// The log index that it came from, or a later one at which it was still owed.
        index: u64,
    },
    /// The client's acknowledgement was accepted.
    Acknowledged {
        /// The break.
        generation: u64,
        /// What it holds now.
        #[serde(with = "caching")]
        state: Caching,
        /// The epoch that it was told with the break.
        epoch: u16,
        /// The request.
        #[serde(flatten)]
        call: Call,
    },
    /// The lease was taken away, because its break was not acknowledged in time.
    Revoked {
        /// The break.
        generation: u64,
        /// When the client's server heard of it.
        at: Moment,
    },
    /// The cluster said that what the client speaks of is not there.
    Refused {
        /// What the client wanted.
        ask: Ask,
        /// The cluster's words.
        why: String,
        /// When it was sent.
        called: Moment,
        /// When the answer was there.
        answered: Moment,
    },
    /// A request has no answer, and will have none: it may have been carried out.
    Unanswered {
        /// What the client wanted.
        ask: Ask,
        /// When it was sent.
        called: Moment,
        /// The log index at which nothing of it is left, if that is known.
        gone: Option<u64>,
    },
    /// The client's connection was lost, with what it had open there.
    Lost {
        /// When it must have noticed.
        at: Moment,
        /// The log index at which nothing of it is left, if that is known.
        gone: Option<u64>,
    },
}

/// A request without the answer that was hoped for.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
#[serde(tag = "ask", rename_all = "snake_case")]
pub enum Ask {
    /// To open the file.
    Open,
    /// To close an open.
    Close {
        /// The open.
        open: u64,
    },
    /// To have a break acknowledged.
    Acknowledge {
        /// The break.
        generation: u64,
        /// What the client would keep.
        #[serde(with = "caching")]
        state: Caching,
        /// The epoch that it was told with the break.
        epoch: u16,
    },
}

impl What {
    /// When the client knew of it.
    pub fn known(&self) -> Moment {
        match self {
            What::Opened { call, .. } | What::Closed { call, .. } | What::Acknowledged { call, .. } => call.answered,
            What::Refused { answered, .. } => *answered,
            What::Told { at, .. } | What::Revoked { at, .. } | What::Lost { at, .. } => *at,
            What::Unanswered { called, .. } => *called,
        }
    }

    /// The request, if it is one that was carried out.
    pub fn call(&self) -> Option<Call> {
        match self {
            What::Opened { call, .. } | What::Closed { call, .. } | What::Acknowledged { call, .. } => Some(*call),
            What::Told { .. } | What::Revoked { .. } | What::Refused { .. } | What::Unanswered { .. } | What::Lost { .. } => None,
        }
    }
}

/// Caching states in their text form.
mod caching {
    use lease::Caching;
    use serde::{Deserialize as _, Deserializer, Serializer, de};

    #[expect(clippy::trivially_copy_pass_by_ref, reason = "the form that serde wants")]
    pub(super) fn serialize<S: Serializer>(state: &Caching, serializer: S) -> Result<S::Ok, S::Error> {
        serializer.collect_str(state)
    }

    pub(super) fn deserialize<'de, D: Deserializer<'de>>(deserializer: D) -> Result<Caching, D::Error> {
        String::deserialize(deserializer)?.parse().map_err(de::Error::custom)
    }
}
