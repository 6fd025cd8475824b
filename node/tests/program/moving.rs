//! A node gets another address, and keeps its id, its log and its vote.

use crate::common::{Nodes, err, free_address, out, run, until};

/// Restarts a node at a new address, as after an operator has corrected its configuration.
fn restart_elsewhere(nodes: &mut Nodes, node: u64) -> String {
    nodes.kill(node);
    let address = free_address();
    nodes.addresses.insert(node, address.clone());
    nodes.configure(node, &nodes.members());
    nodes.start(node);
    address
}

fn set_address(nodes: &Nodes, node: u64, address: &str) {
    let advice = format!("tenure member set-address n{node} HOST:PORT");
    until("doctor to name the former address", || out(&nodes.operate(&["doctor"])).contains(&advice).then_some(()));
    let set = || nodes.operate(&["member", "set-address", &format!("n{node}"), address]);
    until("the cluster to take the address", || set().status.success().then_some(()));
}

/// The nodes can only have the same table if the leader reaches each of them.
fn await_same_tables(nodes: &Nodes) {
    until("equal tables", || nodes.operate(&["state", "hash"]).status.success().then_some(()));
    assert!(!out(&nodes.operate(&["doctor"])).contains("set-address"));
}

#[test]
fn the_only_node_moves_and_then_takes_a_second_one() {
    let mut nodes = Nodes::formed(1);
    let address = restart_elsewhere(&mut nodes, 1);
    let finding = || out(&nodes.operate(&["doctor"])).lines().find(|line| line.contains("set-address")).map(str::to_owned);
    assert!(!until("doctor to doubt the address", finding).contains("BAD"), "a node behind a NAT looks the same");
    set_address(&nodes, 1, &address);
    let second = nodes.configure_joining(2);
    nodes.start_joining(2);
    nodes.ask(&["member", "add", "n2", &second]);
    nodes.ask(&["member", "promote", "n2"]);
    await_same_tables(&nodes);
    assert!(out(&run(&["member", "list", "-e", &second])).contains(&address));
}

#[test]
fn a_follower_moves_while_its_leader_stays() {
    let mut nodes = Nodes::formed(3);
    let (leader, term) = (nodes.leader(), nodes.ask(&["status"])["term"].clone());
    let (moved, other) = (leader % 3 + 1, (leader + 1) % 3 + 1);
    let (id, unused) = (format!("n{moved}"), free_address());
    for (address, why) in [(&unused, "no node answers at".to_owned()), (&nodes.addresses[&other], format!("is n{other}"))] {
        let refused = nodes.operate(&["member", "set-address", &id, address]);
        assert!(refused.status.code() == Some(1) && err(&refused).contains(&why), "{}", err(&refused));
    }
    let address = restart_elsewhere(&mut nodes, moved);
    set_address(&nodes, moved, &address);
    await_same_tables(&nodes);
    assert_eq!(nodes.ask(&["status"])["term"], term);
    nodes.kill(leader);
    assert_ne!(nodes.leader(), leader, "the moved node votes");
}
