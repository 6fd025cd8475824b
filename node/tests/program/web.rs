//! What a node says over HTTP, and what operators do to it meanwhile.

use std::collections::{BTreeMap, BTreeSet};
use std::io::{Read, Write};
use std::net::TcpStream;

use crate::common::disk::without_full_disk;
use crate::common::{Nodes, err, out, until};
use lease::{Access, Caching, ClientGuid, ConnectionId, FileId, FileKey, LeaseKey, LeaseRequest, Open, ServerId, Share, VolumeId};
use tenure_sdk::{Notices, PendingOpen, Server, ServerOptions};

/// The metrics that alerts and the dashboard may use.
const METRICS: &str = include_str!("../../../charts/check/metrics.txt");

/// Asks a node over HTTP: the status, and the whole answer.
fn ask(address: &str, request: &str) -> (u16, String) {
    let mut stream = TcpStream::connect(address).expect("it listens");
    write!(stream, "{request} HTTP/1.1\r\nHost: {address}\r\nConnection: close\r\n\r\n").expect("asked");
    let mut answer = String::new();
    stream.read_to_string(&mut answer).expect("text");
    let status = answer.split(' ').nth(1).and_then(|status| status.parse().ok()).expect("a status");
    (status, answer)
}

/// Three nodes with a page each.
fn nodes() -> (Nodes, BTreeMap<u64, String>) {
    let pages: BTreeMap<u64, String> = (1..=3).map(|node| (node, crate::common::free_address())).collect();
    (Nodes::configured_with(3, |node, _| format!("http.listen = \"{}\"\n", pages[&node])), pages)
}

/// A server with two clients of one file, of whom the second waits for the first to give something up.
async fn fight(nodes: &Nodes) -> (Server, Notices, PendingOpen) {
    let endpoints: Vec<String> = nodes.addresses.values().cloned().collect();
    let (server, notices) = Server::start(ServerOptions::new(ServerId::new(900), endpoints)).await.expect("attached");
    let mut opens = Vec::new();
    for client in [0xc1_u64, 0xc2] {
        let session =
            server.start_session(ClientGuid::from_u128(client.into()), ConnectionId::new(client)).await.expect("a session");
        opens.push(Open {
            session,
            file: FileKey { volume: VolumeId::new(1), file: FileId::from_u128(42), stream: None },
            name: "a <b> report.doc".into(),
            access: Access(3),
            share: Share(7),
            lease: Some(LeaseRequest { key: LeaseKey::from_u128(client.into()), state: Caching::RWH, v2: None }),
            ..Open::default()
        });
    }
    let second = opens.pop().expect("two");
    server.open(opens.pop().expect("two")).await.expect("opened");
    let waiting = server.begin_open(second);
    (server, notices, waiting)
}

#[test]
fn a_node_says_whether_it_lives_and_whether_it_serves() {
    let (mut nodes, pages) = nodes();
    nodes.start(1);
    until("the page", || TcpStream::connect(&pages[&1]).ok());
    assert_eq!(ask(&pages[&1], "GET /livez").0, 200, "it does not depend on others");
    let (status, answer) = ask(&pages[&1], "GET /readyz");
    assert!(status == 503 && answer.ends_with("belongs to no cluster yet\n"), "{answer}");
    let (status, answer) = ask(&pages[&1], "GET /");
    assert!(status == 200 && answer.contains("n1 belongs to no cluster yet"), "{answer}");
    nodes.start(2);
    nodes.start(3);
    nodes.leader();
    until("readiness", || (ask(&pages[&1], "GET /readyz").0 == 200).then_some(()));
    for (request, status) in [("GET /else", 404), ("POST /", 405), ("GET /live.js", 200), ("GET /page.css", 200)] {
        assert_eq!(ask(&pages[&1], request).0, status, "{request}");
    }
}

#[test]
fn the_page_shows_a_break_without_its_file_and_the_commands_show_who_waits() {
    let (mut nodes, pages) = nodes();
    nodes.form();
    let runtime = tokio::runtime::Runtime::new().expect("a runtime");
    let (server, _notices, _waiting) = runtime.block_on(fight(&nodes));
    let page = until("a break on the page of a healthy cluster", || {
        let page = without_full_disk(&ask(&pages[&2], "GET /").1);
        (page.contains("RWH → R") && page.contains("Healthy: ")).then_some(page)
    });
    for part in ["3 of 3 voters up", "srv900", "000000000000000000000000000000c1", "Content-Security-Policy"] {
        assert!(page.to_lowercase().contains(&part.to_lowercase()), "{part}: {page}");
    }
    for request in ["GET /", "GET /?file=a+%3Cb%3E+report.doc", "GET /metrics", "GET /healthz"] {
        let answer = ask(&pages[&3], request).1;
        assert!(!answer.contains("report.doc") && !answer.contains("1 open"), "{request}: {answer}");
    }

    let servers = nodes.ask(&["server", "list"]);
    let at = servers["servers"][0]["node"].as_str().map(str::to_owned);
    assert!(servers["servers"][0]["server"] == "srv900" && at.is_some(), "{servers}");
    let node: u64 = at.and_then(|at| at.strip_prefix('n')?.parse().ok()).expect("a node");
    let attached = runtime.block_on(async { server.attached_to() }).expect("attached");
    assert_eq!(attached.node.get(), node);
    let events = until("the server's coming", || {
        Some(out(&nodes.operate(&["watch", "--past"]))).filter(|events| events.contains("srv900 has registered"))
    });
    assert!(events.contains(" leads\n"), "{events}");

    let bundle = nodes.folder.path().join("bundle.json");
    let write = ["bundle", bundle.to_str().expect("text")];
    nodes.ask(&write);
    let text = std::fs::read_to_string(&bundle).expect("it was written");
    assert!(
        text.contains("srv900 has registered") && text.contains("\"check\": \"quorum\"") && !text.contains("report.doc"),
        "{text}"
    );
    assert_eq!(nodes.operate(&write).status.code(), Some(2), "what is there is not overwritten");
    let leases = |state: &str| nodes.ask(&["lease", "list", "--state", state])["leases"].as_array().map(Vec::len);
    assert_eq!((leases("RWH"), leases("R")), (Some(1), Some(0)));
}

#[test]
fn prometheus_finds_each_metric_that_alerts_use() {
    let (mut nodes, pages) = nodes();
    nodes.form();
    let text = ask(&pages[&1], "GET /metrics").1;
    let served: BTreeSet<(&str, &str)> = text.lines().filter_map(|line| line.strip_prefix("# TYPE ")?.split_once(' ')).collect();
    let listed = METRICS.lines().filter(|line| !line.starts_with('#') && !line.contains("certificate"));
    let listed: BTreeSet<(&str, &str)> =
        listed.filter_map(|line| line.split_once(' ')).map(|(name, rest)| (name, rest.split(' ').next().unwrap_or(rest))).collect();
    assert_eq!(served, listed, "{text}");
    for line in ["tenure_voters 3", "tenure_has_leader 1", "tenure_breaks_total{ended=\"timed_out\"} 0"] {
        assert!(text.lines().any(|found| found == line), "{line}: {text}");
    }
    let value = |name: &str| text.lines().find_map(|line| line.strip_prefix(name)?.trim().parse::<f64>().ok());
    assert!(value("tenure_log_sync_seconds_count") > Some(0.0) && value("tenure_data_free_bytes") > Some(0.0), "{text}");
}

#[test]
fn a_node_that_nobody_can_stand_in_for_is_not_drained() {
    let page = crate::common::free_address();
    let mut nodes = Nodes::configured_with(1, |_, _| format!("http.listen = \"{page}\"\n"));
    nodes.form();
    let refused = nodes.operate(&["node", "drain", "n1"]);
    assert_eq!(refused.status.code(), Some(1));
    assert!(err(&refused).contains("there is no other voter"), "{}", err(&refused));
    until("readiness", || (ask(&page, "GET /readyz").0 == 200).then_some(()));
    assert_eq!(nodes.leader(), 1);
}

#[test]
fn a_drained_node_serves_nobody_until_it_is_resumed() {
    let (mut nodes, pages) = nodes();
    nodes.form();
    let runtime = tokio::runtime::Runtime::new().expect("a runtime");
    let (server, _notices, _waiting) = runtime.block_on(fight(&nodes));
    let attached = || server.attached_to().map(|attached| attached.node.get());
    let node = until("an attachment", attached);
    nodes.ask(&["leader", "transfer", "--to", &format!("n{node}")]);
    let name = format!("n{node}");
    assert_eq!(nodes.ask(&["node", "drain", &name])["change"], "drained");
    until("the server to move", || attached().filter(|now| *now != node));
    assert_ne!(nodes.leader(), node, "leadership was handed over");
    let (status, answer) = ask(&pages[&node], "GET /readyz");
    assert!(status == 503 && answer.ends_with("drained by an operator\n"), "{answer}");
    assert_eq!(ask(&pages[&node], "GET /livez").0, 200);
    nodes.operate(&["leader", "transfer", "--to", &name]);
    until("another leader", || (nodes.leader() != node).then_some(()));
    until("the drained node to count as a voter", || {
        nodes.operate(&["status", "--expect-voters", "3"]).status.success().then_some(())
    });
    assert_eq!(nodes.operate(&["status", "--expect-voters", "4"]).status.code(), Some(1));
    assert_eq!(nodes.ask(&["node", "resume", &name])["change"], "resumed");
    until("readiness", || (ask(&pages[&node], "GET /readyz").0 == 200).then_some(()));
}
