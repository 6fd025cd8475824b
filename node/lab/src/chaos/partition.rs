//! Which links are closed when nodes are parted.

use std::collections::BTreeSet;

use raft::types::NodeId;
use rand::RngExt as _;
use rand::rngs::StdRng;
use rand::seq::SliceRandom as _;

use super::links::Link;

/// How nodes are parted.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(super) struct Partition {
    /// What it is, in two words.
    pub(super) name: String,
    /// The same in a sentence.
    pub(super) what: String,
    /// Whom it concerns.
    pub(super) nodes: Vec<NodeId>,
    /// What is closed.
    pub(super) closed: BTreeSet<Link>,
}

/// How many shapes there are.
const SHAPES: u32 = 5;

impl Partition {
    /// Draws one. It is as likely to be about the leader as about all others together.
    pub(super) fn draw(nodes: &[NodeId], leader: Option<NodeId>, dice: &mut StdRng) -> Partition {
        let mut order = nodes.to_vec();
        order.shuffle(dice);
        if let Some(at) = order.iter().position(|node| Some(*node) == leader)
            && dice.random_range(0..2) == 0
        {
            order.swap(0, at);
        }
        Partition::of_shape(dice.random_range(0..SHAPES), &order)
    }

    /// The partition of a shape that is about the first of these nodes.
    fn of_shape(shape: u32, order: &[NodeId]) -> Partition {
        let (one, minority) = (order[0], order.len() / 2);
        let named = |nodes: &[NodeId]| nodes.iter().map(ToString::to_string).collect::<Vec<_>>().join(", ");
        let (name, what, nodes, closed) = match shape {
            0 => (format!("cut {one}"), format!("{one} is cut off"), vec![one], between(&order[..1], &order[1..])),
            1 => {
                let few = &order[..minority];
                (
                    format!("cut {}", named(few)),
                    format!("{} cannot reach the others", named(few)),
                    few.to_vec(),
                    between(few, &order[minority..]),
                )
            }
            2 => {
                let links = order.iter().flat_map(|from| order.iter().map(|to| (*from, *to))).filter(|(from, to)| from != to);
                ("cut all".to_owned(), "no node reaches another".to_owned(), order.to_vec(), links.collect())
            }
            3 => {
                let closed = order[1..].iter().map(|other| (one, *other)).collect();
                (format!("mute {one}"), format!("{one} can receive but not send"), vec![one], closed)
            }
            _ => {
                let (left, right) = order[1..].split_at((order.len() - 1) / 2);
                let what = format!("{} and {} cannot reach each other, but both reach {one}", named(left), named(right));
                (format!("bridge {one}"), what, order[1..].to_vec(), between(left, right))
            }
        };
        Partition { name, what, nodes, closed }
    }

    /// Nodes that cannot lead: they and a majority do not reach each other.
    pub(super) fn powerless(&self, nodes: &[NodeId]) -> Vec<NodeId> {
        let reaches =
            |one: &NodeId, other: &NodeId| !self.closed.contains(&(*one, *other)) && !self.closed.contains(&(*other, *one));
        let majority = nodes.len() / 2 + 1;
        nodes.iter().copied().filter(|one| nodes.iter().filter(|other| reaches(one, other)).count() < majority).collect()
    }
}

fn between(left: &[NodeId], right: &[NodeId]) -> BTreeSet<Link> {
    left.iter().flat_map(|one| right.iter().flat_map(|other| [(*one, *other), (*other, *one)])).collect()
}

#[cfg(test)]
#[path = "partition_tests.rs"]
mod tests;
