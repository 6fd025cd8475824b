use raft::types::NodeId;

use super::Partition;

fn nodes(count: u64) -> Vec<NodeId> {
    (1..=count).map(NodeId::new).collect()
}

fn powerless(shape: u32, count: u64) -> Vec<u64> {
    let nodes = nodes(count);
    Partition::of_shape(shape, &nodes).powerless(&nodes).into_iter().map(NodeId::get).collect()
}

#[test]
fn whoever_is_in_the_smaller_part_cannot_lead() {
    assert_eq!(powerless(0, 3), [1]);
    assert_eq!(powerless(1, 5), [1, 2]);
    assert_eq!(powerless(2, 3), [1, 2, 3]);
    assert_eq!(powerless(3, 5), [1], "a leader needs answers");
}

#[test]
fn over_a_bridge_everybody_reaches_a_majority() {
    let bridge = Partition::of_shape(4, &nodes(5));
    assert_eq!(bridge.closed.len(), 8);
    assert_eq!(powerless(4, 5), Vec::<u64>::new());
    assert_eq!(bridge.what, "n2, n3 and n4, n5 cannot reach each other, but both reach n1");
}
