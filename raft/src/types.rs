//! The type parameters of openraft, and the ids of the cluster.

use std::fmt;
use std::num::ParseIntError;
use std::str::FromStr;

use bytes::Bytes;
pub use lease::NodeId;

/// One cluster, for its whole lifetime: derived from its configured name, and checked in every call between nodes and on
/// every disk, so that nodes of two clusters never mix. Written as 32 hexadecimal digits.
#[derive(Clone, Copy, Default, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct ClusterId([u8; 16]);

impl ClusterId {
    /// The cluster with these bytes.
    pub const fn from_bytes(bytes: [u8; 16]) -> ClusterId {
        ClusterId(bytes)
    }

    /// The bytes, for wire and disk formats.
    pub const fn to_bytes(self) -> [u8; 16] {
        self.0
    }
}

impl fmt::Display for ClusterId {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{:032x}", u128::from_be_bytes(self.0))
    }
}

impl fmt::Debug for ClusterId {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        fmt::Display::fmt(self, f)
    }
}

impl FromStr for ClusterId {
    type Err = ParseIntError;

    fn from_str(text: &str) -> Result<ClusterId, ParseIntError> {
        u128::from_str_radix(text, 16).map(|number| ClusterId(number.to_be_bytes()))
    }
}

/// What the cluster knows of a member beside its id.
#[derive(Debug, Clone, Default, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct Member {
    /// Where its gRPC listener is reached, as `host:port`.
    pub address: String,
}

/// The payload of a Raft log entry: a batch of [`lease::ActionEntry`], encoded once by the leader
/// and then passed on as it is, to the disk, to the peers and to `apply`.
#[derive(Clone, Default, PartialEq, Eq)]
pub struct Batch(pub Bytes);

impl fmt::Debug for Batch {
    /// Leaves the bytes out, since a change of the catalog can have secrets.
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        fmt::Display::fmt(self, f)
    }
}

impl fmt::Display for Batch {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "batch of {} bytes", self.0.len())
    }
}

openraft::declare_raft_types!(
    /// How openraft is instantiated: no other crate names its types.
    pub TypeConfig:
        D = Batch,
        R = (),
        NodeId = NodeId,
        Node = Member,
        AsyncRuntime = crate::runtime::Runtime,
);

/// Position, term and leader of a log entry.
pub type LogId = openraft::type_config::alias::LogIdOf<TypeConfig>;
/// A vote, granted or asked for.
pub type Vote = openraft::type_config::alias::VoteOf<TypeConfig>;
/// One entry of the Raft log.
pub type LogEntry = openraft::type_config::alias::EntryOf<TypeConfig>;
/// The voters and learners, and the entry that made them so.
pub type StoredMembership = openraft::type_config::alias::StoredMembershipOf<TypeConfig>;
/// What a snapshot covers.
pub type SnapshotMeta = openraft::type_config::alias::SnapshotMetaOf<TypeConfig>;
