//! A node serves clients only from the rule level on that its version needs.

use std::net::SocketAddr;

use lease::{ClientGuid, RULE_LEVEL, SERVING_SINCE};
use smb::client::Client;

use crate::common::{Nodes, err, free_address, out, run, tenure, until};

/// Starts a node whose Raft messages do not reach these others.
fn start_apart_from(nodes: &mut Nodes, node: u64, others: &[u64]) {
    let mut command = nodes.serve(node, tenure());
    for other in others {
        command.arg("--peer-address").arg(format!("n{other}={}", free_address()));
    }
    tenure_lab::local::Launcher::start(nodes, node, command).expect("a node starts");
}

#[test]
fn a_new_cluster_with_a_silent_member_serves_once_that_member_is_removed() {
    let smb_address = free_address();
    let mut nodes = Nodes::configured_with(3, |node, folder| {
        if node != 1 {
            return String::new();
        }
        let path = folder.join("share");
        std::fs::create_dir(&path).expect("a new folder");
        std::fs::write(path.join("file"), "").expect("a new file");
        format!(
            "[smb]\nlisten = \"{smb_address}\"\n[[share]]\nid = 1\nname = \"share\"\nanonymous = true\npath = \"{}\"",
            path.display()
        )
    });
    start_apart_from(&mut nodes, 1, &[3]);
    start_apart_from(&mut nodes, 2, &[3]);
    start_apart_from(&mut nodes, 3, &[1, 2]);
    let runtime = tokio::runtime::Runtime::new().expect("a runtime");
    let smb_address: SocketAddr = smb_address.parse().expect("an address");
    let is_served = || runtime.block_on(Client::connect(smb_address, ClientGuid::from_u128(1), "share", None)).is_ok();

    let cause = "n3 does not answer the leader: start it, or run tenure member remove n3";
    for command in ["status", "doctor"] {
        until("the cause of the wait", || {
            let report = nodes.operate(&[command]);
            let words = out(&report).split_whitespace().collect::<Vec<_>>().join(" ");
            (words.contains(cause) && report.status.code() == Some(1)).then_some(())
        });
    }
    assert!(!is_served());
    assert!(!nodes.folder.path().join("share/.tenure").exists(), "a node that waits has written into its share");

    nodes.kill(3);
    until("the removal", || nodes.operate(&["member", "remove", "n3"]).status.success().then_some(()));
    until("a client to be served", || is_served().then_some(()));
    until("the newest level", || {
        out(&nodes.operate(&["upgrade", "check"])).contains(&format!("level {RULE_LEVEL};")).then_some(())
    });
}

#[test]
fn a_configured_level_at_which_no_client_is_served_is_refused() {
    let nodes = Nodes::configured_with(1, |_, _| format!("rule_level = {}", SERVING_SINCE - 1));
    let refused = run(&["serve", "--config", nodes.config(1).to_str().expect("text")]);
    assert_eq!(refused.status.code(), Some(2));
    assert!(err(&refused).contains(&format!("serves clients only from level {SERVING_SINCE} on")), "{}", err(&refused));
}
