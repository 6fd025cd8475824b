//! Keeps a file from being in two volumes, each of which would have its own locks and leases. That
//! would happen if two shares overlapped, or if nodes served one share under two ids.

use std::cmp::Reverse;
use std::collections::BTreeMap;
use std::sync::Arc;

use lease::ShareId;
use rpc::proto::v1 as pb;
use storage::Reach;

use super::members::Member;
use super::{Shares, Slot};

impl Shares {
    /// The shares with their own volume, and their folders as this node has last seen them.
    pub fn reaches(&self) -> Vec<(Arc<Slot>, Arc<Reach>)> {
        self.iter().filter_map(|slot| Some((Arc::clone(&slot), slot.reach.lock().clone()?))).collect()
    }
}

/// Says why the node must not serve a share beside the `others`. All nodes have to refuse
/// the same one of two shares, so that is the one with the higher id. The call blocks.
pub(super) fn refusal(id: ShareId, reach: &Reach, others: &[(Arc<Slot>, Arc<Reach>)]) -> storage::Result<Option<String>> {
    for (other, theirs) in others {
        if other.config().share == id || !reach.overlaps(theirs)? {
            continue;
        }
        if other.config().share < id {
            let name = &other.config().name;
            return Ok(Some(format!("it reaches files of share '{name}' by another path, and would not share their locks")));
        }
        // Without its reach, the other share's supervisor compares again, and refuses that share.
        *other.reach.lock() = None;
    }
    Ok(None)
}

/// The nodes that have one id for a share.
#[derive(Debug, Default)]
struct Party<'a> {
    serving: usize,
    nodes: usize,
    members: Vec<&'a str>,
}

/// Why this node must not serve the share with this name and id; none if it may.
///
/// The id under which most nodes serve the share wins. Then the id that most nodes have wins, and then the lowest. So all nodes choose alike.
pub(super) fn conflict(name: &str, id: u64, serves: bool, members: &[Member]) -> Option<String> {
    let mut parties = BTreeMap::from([(id, Party { serving: serves.into(), nodes: 1, members: Vec::new() })]);
    for member in members {
        if let Some(share) = member.share_named(name) {
            let party = parties.entry(share.id).or_default();
            party.serving += usize::from(share.served);
            party.nodes += 1;
            party.members.push(&member.name);
        }
    }
    let (winner, party) = parties.into_iter().max_by_key(|(id, party)| (party.serving, party.nodes, Reverse(*id)))?;
    (winner != id).then(|| {
        format!("its id is {id} here and {winner} on {}; set share.id = {winner} on this node", party.members.join(" and "))
    })
}

/// Why this node must not serve a folder that a member serves as another share.
pub(super) fn folder_is_taken(member: &str, theirs: &pb::ShareStatus) -> String {
    let pb::ShareStatus { name, id, .. } = theirs;
    format!("{member} serves its folder as share '{name}' with id {id}; set share.id = {id} on this node")
}

#[cfg(test)]
mod tests {
    use super::{Member, conflict, pb};

    #[test]
    fn all_nodes_choose_the_id_under_which_the_share_is_served() {
        for (own, serves, others, may_serve, case) in [
            (1, false, &[(1, true), (1, false)][..], true, "all agree"),
            (7, false, &[(1, true), (1, true)], false, "one node differs"),
            (1, false, &[(1, false), (7, true)], false, "the share is served under the id of the minority"),
            (7, true, &[(1, false), (1, false)], true, "the node that serves it stays"),
            (1, false, &[(7, false), (7, false)], false, "a cold start goes by the majority"),
            (1, false, &[(7, false)], true, "a tie goes to the lower id"),
            (7, false, &[(1, false)], false, "the other side of that tie"),
            (7, true, &[(1, true), (1, true)], false, "older versions have served it under both"),
        ] {
            let member = |(id, served): &(u64, bool)| {
                let shares = vec![pb::ShareStatus { id: *id, name: "BÜRO".to_owned(), served: *served, ..Default::default() }];
                Member::new("n2".to_owned(), String::new(), Some(pb::StatusResponse { shares, ..Default::default() }))
            };
            let members: Vec<Member> = others.iter().map(member).collect();
            assert_eq!(conflict("Büro", own, serves, &members).is_none(), may_serve, "{case}");
        }
    }
}
