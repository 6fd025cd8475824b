//! Proof that a run came across what it is there for.

use std::collections::BTreeMap;

/// Something that happened, as it is counted.
pub type Mark = &'static str;

/// What a run of many seeds has to come across. A run that never did shows nothing about it.
pub const DEMANDED: &[Mark] = &[
    "requests answered",
    "requests repeated",
    "requests of an earlier life",
    "opens parked",
    "breaks told",
    "breaks acknowledged",
    "breaks acknowledged twice",
    "breaks acknowledged too late",
    "breaks acknowledged with the answer to an earlier one",
    "breaks timed out",
    "leader changes",
    "leader changes with a break pending",
    "power cuts",
    "power cuts after a write of the log",
    "power cuts in a sync of the log",
    "power cuts between a sync of the log and what it lets happen",
    "power cuts after a change of the log's files",
    "power cuts after a write of a snapshot",
    "power cuts in a sync of a snapshot",
    "power cuts between a sync of a snapshot and what it lets happen",
    "power cuts after a change of the snapshots' files",
    "torn writes",
    "kills",
    "restarts",
    "snapshots installed",
    "snapshots installed with a break pending",
    "nodes cut off",
    "clusters split",
    "nodes cut off in one direction",
    "clusters held together by one node",
    "freezes",
    "slow disks",
    "hanging disks",
    "failing disks",
    "full disks",
    "bits read wrong",
    "starts refused for a wrong bit",
    "clock jumps",
    "clock freezes",
    "leadership handed over",
    "members replaced",
    "server lives fenced",
    "server crashes",
    "reconnect storms",
    "durable opens reconnected",
    "files read without asking",
    "files written without asking",
    "servers lost while they write",
    "free use ended",
    "answers from a node's cache",
    "promises recalled",
    "writes asked about when they were done",
];

/// The marks that runs with NFS clients have to reach.
pub const DEMANDED_OF_NFS: &[Mark] = &[
    "lasting opens taken over",
    "lasting opens expired",
    "NFS locks granted",
    "NFS locks refused",
    "NFS locks taken over",
    "NFS locks expired",
];

/// The marks that runs with intents have to reach.
pub const DEMANDED_OF_INTENTS: &[Mark] = &[
    "files renamed",
    "files replaced",
    "intents refused",
    "opens withdrawn",
    "deaths while an intent is asked for",
    "deaths before the storage has a change",
    "deaths before a change is settled",
    "deaths while a change is settled",
    "doubts resolved as done",
    "doubts resolved as not done",
];

/// The marks that runs with custody have to reach.
pub const DEMANDED_OF_CUSTODY: &[Mark] = &[
    "opens answered early",
    "opens beside custody that the log decides",
    "private files read from the cache",
    "promised files read from the cache",
    "promised folders read from the cache",
    "deaths with an early open",
];

/// How often each thing happened.
#[derive(Debug, Clone, Default, PartialEq, Eq, serde::Serialize, serde::Deserialize)]
pub struct Marks {
    counts: BTreeMap<String, u64>,
}

impl Marks {
    /// It happened so many times more.
    pub fn add(&mut self, mark: &str, times: u64) {
        *self.counts.entry(mark.to_owned()).or_default() += times;
    }

    /// Takes over what another run came across.
    pub fn merge(&mut self, other: &Marks) {
        for (mark, times) in &other.counts {
            self.add(mark, *times);
        }
    }

    /// How often something happened.
    pub fn count(&self, mark: &str) -> u64 {
        self.counts.get(mark).copied().unwrap_or(0)
    }

    /// All that happened.
    pub fn all(&self) -> impl Iterator<Item = (&str, u64)> {
        self.counts.iter().map(|(mark, times)| (mark.as_str(), *times))
    }

    /// Those of the `demanded` things that have not happened.
    pub fn missing(&self, demanded: &[Mark]) -> Vec<Mark> {
        demanded.iter().filter(|mark| self.count(mark) == 0).copied().collect()
    }
}
