//! Nodes that are starting, that restart, and that stay away.

use std::process::Stdio;

use crate::common::{Nodes, err, signal, until};

#[test]
fn member_add_waits_for_a_node_that_is_starting() {
    let mut nodes = Nodes::formed(1);
    let (endpoint, address) = (nodes.endpoints(), nodes.configure_joining(2));
    let add = |timeout| {
        let mut command = crate::common::tenure();
        command.args(["member", "add", "n2", &address, "-e", &endpoint, "--timeout", timeout]);
        command.stdout(Stdio::null()).stderr(Stdio::piped()).spawn().expect("it starts")
    };
    nodes.configure(2, &format!("join = [\"{}\"]", crate::common::free_address()));
    nodes.start(2);
    until("the node to ask", || nodes.log(2).contains("will join").then_some(()));
    let refused = err(&add("2s").wait_with_output().expect("it ends"));
    assert!(refused.contains("'join' must name nodes") && !refused.contains("members"), "{refused}");

    nodes.kill(2);
    nodes.join(2, &address);
    let adding = add("60s");
    nodes.start(2);
    let added = adding.wait_with_output().expect("it ends");
    assert!(added.status.success(), "{}", err(&added));
}

#[test]
fn a_stop_logs_no_error_and_a_peer_that_stays_away_gets_a_warning() {
    let mut nodes = Nodes::formed(3);
    let away = nodes.leader() % 3 + 1;
    signal(nodes.process(away), "TERM");
    assert_eq!(nodes.ended(away), Some(0));
    assert!(!nodes.log(away).contains("ERROR"));
    let logged = |nodes: &Nodes, text: &str| (1..=3).any(|node| nodes.log(node).contains(text)).then_some(());
    assert_eq!(logged(&nodes, "has been unreachable"), None);
    until("a warning", || logged(&nodes, "has been unreachable"));
    nodes.start(away);
    until("the end of the absence", || logged(&nodes, "reaches a member again"));
}
