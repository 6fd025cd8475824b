//! What is left when most of a cluster is not, with real processes.

use std::time::Duration;

use crate::common::{Nodes, err, out, until};
use lease::{CreateGuid, DurableRequest};

/// A majority is gone for good: the table of the node that is left begins a new cluster, and another node joins that.
#[test]
fn a_cluster_begins_again_with_what_one_node_has() {
    let mut nodes = Nodes::formed(3);
    let runtime = tokio::runtime::Runtime::new().expect("a runtime");
    let durable =
        DurableRequest::V2 { create_guid: CreateGuid::from_u128(1), timeout: Duration::from_secs(300), persistent: false };
    let (server, _notices) = runtime.block_on(nodes.holder(Some(durable)));
    until("all to have it", || nodes.ask(&["state", "hash"])["equal"].as_bool().filter(|equal| *equal));
    nodes.kill(1);
    nodes.kill(2);
    drop(server);

    let file = nodes.folder.path().join("saved");
    let file = file.to_str().expect("text");
    let saved = nodes.ask(&["snapshot", "save", "--stale", file]);
    assert_eq!(saved["table"]["leases"], 1, "{saved}");
    let again = nodes.operate(&["snapshot", "save", "--stale", file]);
    assert_eq!((again.status.code(), err(&again).contains("already exists")), (Some(2), true));
    nodes.kill(3);
    let verified = out(&crate::common::run(&["snapshot", "verify", file]));
    assert!(verified.contains("is intact: 1 lease of 1 client on 1 file"), "{verified}");

    let restore = |nodes: &Nodes, node: u64| {
        let config = nodes.config(node);
        crate::common::run(&["snapshot", "restore", file, "--config", config.to_str().expect("text")])
    };
    nodes.addresses = [(11, crate::common::free_address())].into();
    let members = nodes.members();
    nodes.configure(11, &members);
    let same = restore(&nodes, 11);
    assert_eq!((same.status.code(), err(&same).contains("another name")), (Some(2), true), "{}", err(&same));
    nodes.cluster = "again".into();
    nodes.configure(11, &members);
    let restored = restore(&nodes, 11);
    assert_eq!(restored.status.code(), Some(0), "{}", err(&restored));
    let taken = restore(&nodes, 11);
    assert!(err(&taken).contains("is not empty"), "{}", err(&taken));

    nodes.start(11);
    assert_eq!(nodes.leader(), 11);
    let lease = &nodes.ask(&["lease", "list"])["leases"][0];
    assert_eq!((&lease["name"], &lease["state"]), (&"report.doc".into(), &"RWH".into()), "{lease}");
    let address = nodes.configure_joining(12);
    nodes.start_joining(12);
    assert_eq!(nodes.ask(&["member", "add", "n12", &address])["change"], "added");
    until("both to have the same table", || nodes.ask(&["state", "hash"])["equal"].as_bool().filter(|equal| *equal));
}

/// Two of three machines are replaced, one of which dies meanwhile, while a client has a file open.
#[test]
fn a_cluster_grows_to_five_and_shrinks_to_three_others() {
    let mut nodes = Nodes::formed(3);
    let runtime = tokio::runtime::Runtime::new().expect("a runtime");
    let (_server, _notices) = runtime.block_on(nodes.holder(None));
    for node in [4, 5] {
        let address = nodes.configure_joining(node);
        nodes.start_joining(node);
        let id = format!("n{node}");
        assert_eq!(nodes.ask(&["member", "add", &id, &address])["change"], "added");
        until("the learner to catch up", || nodes.operate(&["member", "promote", &id]).status.success().then_some(()));
    }
    let voters = |nodes: &Nodes| {
        let status = nodes.ask(&["status"]);
        let members = status["members"].as_array().cloned().unwrap_or_default();
        members.iter().filter(|member| member["role"] != "learner").count()
    };
    assert_eq!(voters(&nodes), 5);
    let leader = nodes.leader();
    nodes.kill(leader);
    until("another leader", || (nodes.leader() != leader).then_some(()));
    let other = (1..=3).find(|node| *node != leader).expect("three nodes");
    for node in [leader, other] {
        assert_eq!(nodes.ask(&["member", "remove", &format!("n{node}")])["change"], "removed");
    }
    nodes.kill(other);
    assert_eq!(voters(&nodes), 3);
    let lease = &nodes.ask(&["lease", "list"])["leases"][0];
    assert_eq!((&lease["name"], &lease["state"]), (&"report.doc".into(), &"RWH".into()), "{lease}");
}

/// A file that is not as it was written begins nothing.
#[test]
fn a_damaged_snapshot_is_found() {
    let nodes = Nodes::formed(1);
    let file = nodes.folder.path().join("saved");
    let name = file.to_str().expect("text");
    assert_eq!(nodes.operate(&["snapshot", "save", name]).status.code(), Some(0));
    let mut bytes = std::fs::read(&file).expect("it was saved");
    let middle = bytes.len() / 2;
    bytes[middle] ^= 1;
    std::fs::write(&file, bytes).expect("it is written");
    let verified = crate::common::run(&["snapshot", "verify", name]);
    assert_eq!(verified.status.code(), Some(1), "{}", out(&verified));
    assert!(err(&verified).contains("not as it was written"), "{}", err(&verified));
}
