//! Each share in the whole cluster: which nodes serve it, how full it is, and whether it is fenced.

use std::collections::BTreeMap;

use lease::case;
use raft::types::NodeId;
use rpc::Ready;
use serde::Serialize;

use super::health::works;
use super::survey::Answers;
use crate::output::{count, size};

/// A table names up to so many nodes in a cell, and counts more.
const NAMED_MAX: usize = 5;

/// One share, as the nodes that answer have it.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize)]
pub struct ClusterShare {
    pub name: String,
    /// The nodes through which clients can use the share.
    pub(crate) served_by: Vec<String>,
    /// The nodes that list the share, but lack its folder, hang on its storage or have no majority.
    pub(crate) not_served_by: Vec<String>,
    /// The nodes that would serve the share if they were not drained.
    pub drained: Vec<String>,
    /// The share's quota, or else the size of its file system.
    size_bytes: Option<u64>,
    free_bytes: Option<u64>,
    /// True if a fence protects the share on every node. Absent for a local disk, which needs none.
    fenced: Option<bool>,
    /// True if a node that serves the share has described its fences.
    #[serde(skip)]
    is_fence_known: bool,
    connections: u64,
}

impl ClusterShare {
    /// All shares, by name.
    pub(super) fn all(answers: &Answers) -> Vec<ClusterShare> {
        let mut all = BTreeMap::<String, ClusterShare>::new();
        for status in answers.statuses.values() {
            let is_drained = status.serving == Ready::Drained.to_string();
            for own in &status.shares {
                let share = all
                    .entry(case::fold(&own.name))
                    .or_insert_with(|| ClusterShare { name: own.name.clone(), ..Default::default() });
                share.is_fence_known |= own.served && answers.fencing.contains_key(&status.node);
                let nodes = match works(own) {
                    true if is_drained => &mut share.drained,
                    true => &mut share.served_by,
                    false => &mut share.not_served_by,
                };
                nodes.push(NodeId::new(status.node).to_string());
            }
        }
        for own in answers.shares.values().flat_map(|node| &node.shares) {
            let Some(share) = all.get_mut(&case::fold(&own.name)) else { continue };
            share.connections += own.connections;
            // The nodes measure at different moments, and the least free space is the safe one to show.
            if let Some(space) =
                own.space.filter(|space| space.size_bytes > 0 && share.free_bytes.is_none_or(|free| space.free_bytes < free))
            {
                (share.size_bytes, share.free_bytes) = (Some(space.size_bytes), Some(space.free_bytes));
            }
        }
        for own in answers.fencing.values().flat_map(|node| &node.shares) {
            if let Some(share) = all.get_mut(&case::fold(&own.name)) {
                *share.fenced.get_or_insert(true) &= own.protected;
            }
        }
        all.into_values().collect()
    }

    /// The nodes that serve the share, and those that should and do not.
    pub fn served_in_words(&self) -> String {
        let named = |nodes: &[String]| if nodes.len() > NAMED_MAX { count(nodes.len() as u64, "node") } else { nodes.join(", ") };
        match (&self.served_by[..], &self.not_served_by[..]) {
            ([], _) => "no node".to_owned(),
            (serving, []) => named(serving),
            (serving, lacking) => format!("{} (not {})", named(serving), named(lacking)),
        }
    }

    /// Records that no node serves the share, although nodes have its folder.
    pub(super) fn mark_unserved(&mut self) {
        self.not_served_by.append(&mut self.served_by);
    }

    /// The shares for a table of `most` rows. Of too many, those with the fewest nodes come first,
    /// and then the fullest.
    pub fn shown(all: &[ClusterShare], most: usize) -> impl Iterator<Item = &ClusterShare> {
        let mut shown = Vec::from_iter(all);
        if all.len() > most {
            shown.sort_by_key(|share| (share.served_by.len(), std::cmp::Reverse(share.percent_full())));
        }
        shown.into_iter().take(most)
    }

    /// The used part of the share's size, rounded up.
    fn percent_full(&self) -> Option<u128> {
        Some(100_u128.saturating_sub((u128::from(self.free_bytes?) * 100).checked_div(self.size_bytes?.into())?))
    }

    /// Name, serving nodes, size, free space, percentage used, fence and connections.
    pub fn row(&self) -> Vec<String> {
        let fence = match self.fenced {
            Some(true) => "yes",
            Some(false) => "NO",
            None if !self.is_fence_known => "unknown",
            None => "not needed",
        };
        let full = self.percent_full().map_or_else(|| "-".to_owned(), |percent| format!("{percent} %"));
        vec![
            self.name.clone(),
            self.served_in_words(),
            size(self.size_bytes),
            size(self.free_bytes),
            full,
            fence.to_owned(),
            self.connections.to_string(),
        ]
    }
}
