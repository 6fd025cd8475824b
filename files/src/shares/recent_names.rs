//! Remembers which clients have lately changed names through this node, and asks the other nodes.

use std::collections::HashMap;
use std::time::{Duration, Instant};

use futures::future::join_all;
use lease::SessionId;
use parking_lot::Mutex;
use rpc::proto::v1 as pb;

use super::Shares;

/// The changes in one generation. Both generations together take under 3 MiB.
const GENERATION_MAX: usize = 28_000;
/// A node that takes longer counts as lost.
const ANSWER_WITHIN: Duration = Duration::from_secs(1);

#[derive(Debug, Clone, Copy)]
struct Change {
    client: u64,
    session: SessionId,
    at: Instant,
}

/// The last change under each key, in a newer and an older generation.
#[derive(Debug, Default)]
pub(crate) struct RecentNames(Mutex<[HashMap<u64, Change>; 2]>);

impl RecentNames {
    pub(crate) fn note(&self, key: u64, client: u64, session: SessionId) {
        let [newer, older] = &mut *self.0.lock();
        if newer.len() >= GENERATION_MAX {
            std::mem::swap(newer, older);
            newer.clear();
        }
        newer.insert(key, Change { client, session, at: Instant::now() });
    }
}

impl Shares {
    /// The answer to another node's `FindNameChanges`.
    #[doc(hidden)]
    pub fn recent_name_changes(&self, keys: &[u64]) -> Vec<pb::RecentNameChange> {
        let find = |key: &u64| {
            let Change { client, session, at } = *self.recent_names.0.lock().iter().find_map(|generation| generation.get(key))?;
            let age_millis = u64::try_from(at.elapsed().as_millis()).unwrap_or(u64::MAX);
            Some(pb::RecentNameChange { key: *key, client, session: session.get(), age_millis })
        };
        keys.iter().filter_map(find).collect()
    }

    /// The changes under these keys on all nodes that answer.
    pub(crate) async fn name_changes_in_cluster(&self, keys: &[u64]) -> Vec<pb::RecentNameChange> {
        let mut changes = Vec::new();
        if let Some(running) = self.running.get() {
            let (others, members) = (running.others.clone().within(ANSWER_WITHIN), running.near.other_members().await);
            let request = pb::FindNameChangesRequest { keys: keys.to_vec() };
            let answers = join_all(members.iter().flatten().map(|(_, address)| others.find_name_changes(address, request.clone())));
            // The client's last node is expected to be silent.
            changes.extend(answers.await.into_iter().flatten().flat_map(|answer| answer.changes));
        }
        changes.extend(self.recent_name_changes(keys));
        changes
    }
}
