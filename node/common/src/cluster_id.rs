//! Derives the id of a cluster from its name.

use std::num::NonZeroU32;

use raft::types::ClusterId;

/// The id of the cluster with this name. Each restore gives it another, so that Raft keeps the old nodes and the new ones apart.
pub fn cluster_id(name: &str, restore_id: Option<NonZeroU32>) -> ClusterId {
    let name = restore_id.map_or_else(|| name.to_owned(), |id| format!("{name}\0{id}"));
    ClusterId::from_bytes(xxhash_rust::xxh3::xxh3_128(name.as_bytes()).to_be_bytes())
}
