//! Remembers which paths clients have lately removed through this node, and asks the other nodes.

use std::collections::HashSet;
use std::time::Duration;

use futures::future::join_all;
use parking_lot::Mutex;
use rpc::proto::v1 as pb;

use super::Shares;

/// The most removed names that one generation holds. Both generations together take under 1 MiB.
const GENERATION_MAX: usize = 28_000;
/// A node that takes longer counts as lost.
const ANSWER_WITHIN: Duration = Duration::from_secs(1);

/// The keys of the removed paths, in a newer and an older generation.
#[derive(Debug, Default)]
pub(crate) struct RecentNames(Mutex<[HashSet<u64>; 2]>);

impl RecentNames {
    pub(crate) fn note(&self, key: u64) {
        let [newer, older] = &mut *self.0.lock();
        if newer.len() >= GENERATION_MAX {
            std::mem::swap(newer, older);
            newer.clear();
        }
        newer.insert(key);
    }

    fn contains(&self, key: u64) -> bool {
        self.0.lock().iter().any(|generation| generation.contains(&key))
    }
}

impl Shares {
    /// The answer to another node's `FindNameChanges`.
    pub fn recent_name_changes(&self, keys: &[u64]) -> Vec<pb::RecentNameChange> {
        let known = keys.iter().filter(|key| self.recent_names.contains(**key));
        known.map(|key| pb::RecentNameChange { key: *key, ..Default::default() }).collect()
    }

    /// True if this node, or another that answers, remembers the removal with this key.
    pub(crate) async fn is_removal_known(&self, key: u64) -> bool {
        if self.recent_names.contains(key) {
            return true;
        }
        let Some(running) = self.running.get() else { return false };
        let others = running.others.clone().within(ANSWER_WITHIN);
        let members = running.near.other_members().await.unwrap_or_default();
        let request = pb::FindNameChangesRequest { keys: vec![key] };
        let answers = join_all(members.iter().map(|(_, address)| others.find_name_changes(address, request.clone()))).await;
        // The client's last node is expected to be silent.
        answers.into_iter().flatten().any(|answer| !answer.changes.is_empty())
    }
}
