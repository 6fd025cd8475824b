//! Certificates, made and used as the book says: who is let in, and who may do what.

use std::path::{Path, PathBuf};
use std::time::Duration;

use crate::common::{Nodes, err, out, until};
use lease::{ClientGuid, ConnectionId, ServerId};
use rcgen::{CertificateParams, Issuer, KeyPair, SanType};
use rpc::Tls;
use tenure_sdk::{Notices, Server, ServerOptions};
use time::OffsetDateTime;

const CLIENT: &str = "000000000000000000000000000000c1";

/// Makes an authority for a cluster.
fn authority(folder: &Path, cluster: &str) -> PathBuf {
    let authority = folder.join(format!("authority of {cluster}"));
    let output = crate::common::run(&["cert", "init", "--cluster", cluster, "--out", authority.to_str().expect("text")]);
    assert!(output.status.success(), "{}", err(&output));
    authority
}

/// Has it sign a certificate for these roles, into a folder with this name.
fn issue(authority: &Path, name: &str, roles: &[&str], days: &str) -> PathBuf {
    let folder = authority.parent().expect("a folder of its own").join(name);
    let (from, to) = (authority.to_str().expect("text"), folder.to_str().expect("text"));
    let output = crate::common::run(&[&["cert", "issue", "--authority", from, "--out", to, "--days", days], roles].concat());
    assert!(output.status.success(), "{}", err(&output));
    folder
}

/// Three nodes with certificates, and an operator with his.
fn secured(more: impl Fn(u64) -> String) -> (Nodes, PathBuf) {
    let mut nodes = Nodes::configured_with(3, |node, folder| {
        format!("tls = \"{}\"\n{}", folder.join(format!("tls{node}")).display(), more(node))
    });
    let authority = authority(nodes.folder.path(), "test");
    for node in 1..=3 {
        issue(&authority, &format!("tls{node}"), &[&format!("node/n{node}")], "365");
    }
    nodes.operator = Some(issue(&authority, "operator", &["admin"], "365"));
    (nodes, authority)
}

async fn server(nodes: &Nodes, certificates: &Path, id: u64) -> Result<(Server, Notices), String> {
    let tls = Tls::load(certificates).expect("they were just made");
    let endpoints: Vec<String> = nodes.addresses.values().cloned().collect();
    let call_timeout = Duration::from_secs(10);
    let options = ServerOptions { dialer: Some(tls.dialer()), call_timeout, ..ServerOptions::new(ServerId::new(id), endpoints) };
    let (server, notices) = Server::start(options).await.map_err(|error| error.to_string())?;
    server.start_session(ClientGuid::from_u128(0xc1), ConnectionId::new(1)).await.map_err(|error| error.to_string())?;
    Ok((server, notices))
}

#[test]
fn everybody_may_do_what_his_certificate_says_and_no_more() {
    let (mut nodes, certain) = secured(|_| String::new());
    nodes.form();
    let runtime = tokio::runtime::Runtime::new().expect("a runtime");
    let own = issue(&certain, "server", &["server/srv900"], "365");
    let _served = runtime.block_on(server(&nodes, &own, 900)).expect("it speaks for itself");
    let refused = runtime.block_on(server(&nodes, &own, 901)).expect_err("it is another");
    assert!(refused.contains("may not speak for srv901"), "{refused}");

    let viewer = issue(&certain, "viewer", &["viewer"], "365");
    let stranger = issue(&authority(&nodes.folder.path().join("elsewhere"), "test"), "stranger", &["admin"], "365");
    let other = issue(&authority(nodes.folder.path(), "other"), "other", &["admin"], "365");
    let first = nodes.folder.path().join("tls1");
    let operator = nodes.operator.clone();
    let evict = ["client", "evict", CLIENT, "--yes"];
    for (who, arguments, code, says) in [
        (Some(&viewer), &["client", "list"][..], 0, ""),
        (Some(&viewer), &evict, 1, "says viewer, who may not call EvictClient"),
        (Some(&own), &["client", "list"], 1, "says server/srv900, who may not call ListClients"),
        (Some(&first), &["node", "drain", "n1"], 0, ""),
        (Some(&first), &["node", "resume", "n1"], 0, ""),
        (Some(&first), &["node", "drain", "n2"], 1, "says node/n1, who may not drain n2"),
        (Some(&first), &["leader", "transfer"], 1, "may not call TransferLeadership"),
        (Some(&other), &["status", "--timeout", "1s"], 3, ""),
        (Some(&stranger), &["status", "--timeout", "1s"], 3, ""),
        (None, &["status", "--timeout", "3s"], 3, "asked without TLS"),
        (operator.as_ref(), &evict, 0, ""),
    ] {
        nodes.operator = who.cloned();
        let output = if arguments.contains(&"--timeout") { operate_shortly(&nodes, arguments) } else { nodes.operate(arguments) };
        let said = err(&output);
        assert_eq!(output.status.code(), Some(code), "{who:?} {arguments:?}: {}{said}", out(&output));
        assert!(said.contains(says), "{who:?} {arguments:?}: {said}");
    }
    let logs: String = (1..=3).map(|node| nodes.log(node)).collect();
    assert!(
        logs.contains("may not call EvictClient") && logs.contains("refused a connection"),
        "refusals are in the audit log: {logs}"
    );
}

#[test]
fn a_caller_that_leaves_during_the_handshake_is_not_logged_as_refused() {
    let (mut nodes, _) = secured(|_| "log.filter = \"info,rpc::server::incoming=debug\"".to_owned());
    nodes.form();
    let caller = std::net::TcpStream::connect(&nodes.addresses[&1]).expect("connected");
    let from = format!("from={} ", caller.local_addr().expect("an address"));
    drop(caller);
    let line = until("a line", || nodes.log(1).lines().find(|line| line.contains(&from)).map(str::to_owned));
    assert!(line.contains("DEBUG"), "{line}");
}

/// Runs a command that has a limit of its own.
fn operate_shortly(nodes: &Nodes, arguments: &[&str]) -> std::process::Output {
    let mut command = crate::common::tenure();
    command.args(arguments).env("TENURE_ENDPOINTS", nodes.endpoints());
    if let Some(certificates) = &nodes.operator {
        command.env("TENURE_TLS", certificates);
    }
    command.output().expect("the binary starts")
}

#[test]
fn operators_who_have_a_listener_of_their_own_may_only_look_elsewhere() {
    let admin: Vec<String> = (0..3).map(|_| crate::common::free_address()).collect();
    let (mut nodes, _) = secured(|node| format!("admin.listen = \"{}\"\n", admin[usize::try_from(node).expect("small") - 1]));
    nodes.form();
    let output = nodes.operate(&["leader", "transfer"]);
    assert_eq!(output.status.code(), Some(1));
    assert!(err(&output).contains("TransferLeadership is served on the listener of operators"), "{}", err(&output));
    let leader = nodes.leader();
    let output = nodes.operate(&["leader", "transfer", "--endpoint", &admin.join(",")]);
    assert_eq!(output.status.code(), Some(0), "{}", err(&output));
    until("another leader", || (nodes.leader() != leader).then_some(()));
}

#[test]
fn a_certificate_is_renewed_without_a_restart() {
    let (mut nodes, authority) = secured(|_| String::new());
    nodes.form();
    let certificate = |nodes: &Nodes| {
        let findings = nodes.ask(&["doctor"])["findings"].as_array().cloned().unwrap_or_default();
        let own = findings.into_iter().find(|finding| finding["check"] == "certificate" && finding["subject"] == "n2");
        own.map(|finding| finding["found"].as_str().unwrap_or_default().to_owned())
    };
    // Within the second of its issue, a certificate still has all of its 365 days.
    until("the first certificate", || certificate(&nodes).filter(|found| found == "expires in 364 days"));
    issue(&authority, "tls2", &["node/n2"], "5");
    until("the new certificate", || certificate(&nodes).filter(|found| found == "expires in 4 days"));
    until("a warning", || nodes.log(2).contains("a certificate expires soon").then_some(()));
    // What is cut off is put right again by the next that can be read.
    std::fs::write(nodes.folder.path().join("tls2/tls.crt"), "nothing").expect("it is written");
    until("a complaint", || nodes.log(2).contains("the certificates cannot be read again").then_some(()));
    assert_eq!(until("an answer of n2", || certificate(&nodes)), "expires in 4 days");
    issue(&self::authority(nodes.folder.path(), "other"), "tls2", &["node/n2"], "90");
    until("another complaint", || nodes.log(2).contains("does not name node/n2 of 'test'").then_some(()));
    issue(&authority, "tls2", &["node/n2"], "30");
    until("the next certificate", || certificate(&nodes).filter(|found| found == "expires in 29 days"));
}

#[test]
fn chaos_shows_a_certificate_of_servers_that_nobody_else_is() {
    let (mut nodes, authority) = secured(|_| String::new());
    nodes.form();
    let folder = tempfile::tempdir().expect("a folder");
    let chaos = |certificates: &Path| {
        let mut command = crate::common::tenure();
        command.args(["chaos", "--duration", "3s", "--yes-use-this-cluster", "-o", "json", "--attach", &nodes.endpoints()]);
        command.arg("--tls").arg(certificates).current_dir(folder.path()).output().expect("the binary starts")
    };
    let refused = chaos(nodes.operator.as_ref().expect("an operator"));
    assert_eq!(refused.status.code(), Some(2));
    assert!(err(&refused).contains("has no SMB server role"), "{}", err(&refused));

    let runtime = tokio::runtime::Runtime::new().expect("a runtime");
    let own = issue(&authority, "chaos", &["admin", "server/srv901", "server/srv902"], "1");
    let (other, notices) = runtime.block_on(server(&nodes, &own, 902)).expect("attached");
    let refused = chaos(&own);
    assert_eq!(refused.status.code(), Some(1));
    assert!(err(&refused).contains("srv902 is in use"), "{}", err(&refused));
    drop(notices);
    runtime.block_on(other.stop());

    let held = chaos(&own);
    let figures: serde_json::Value = serde_json::from_slice(&held.stdout).unwrap_or_else(|_| panic!("{}", err(&held)));
    assert_eq!((held.status.code(), &figures["held"]), (Some(0), &true.into()), "{figures:#}");
    assert!(figures["operations"].as_u64() > Some(0), "{figures:#}");
}

/// Puts a certificate in place of a node's that was good until yesterday.
fn let_end(authority: &Path, node: u64) {
    let read = |name: &str| std::fs::read_to_string(authority.join(name)).expect("the authority is there");
    let issuer = KeyPair::from_pem(&read("ca.key")).and_then(|key| Issuer::from_ca_cert_pem(&read("ca.crt"), key));
    let mut params = CertificateParams::new(Vec::new()).expect("no names are right");
    let id = format!("spiffe://test/node/n{node}").try_into().expect("a URI");
    params.subject_alt_names.push(SanType::URI(id));
    params.not_after = OffsetDateTime::now_utc() - time::Duration::DAY;
    let key = KeyPair::generate().expect("a key");
    let ended = params.signed_by(&key, &issuer.expect("it can sign")).expect("signed");
    let folder = authority.with_file_name(format!("tls{node}"));
    for (name, text) in [("tls.key", key.serialize_pem()), ("tls.crt", ended.pem())] {
        std::fs::write(folder.join(name), text).expect("it is written");
    }
}

#[test]
fn a_cluster_whose_certificates_have_ended_gets_new_ones_and_goes_on() {
    let (mut nodes, authority) = secured(|_| String::new());
    nodes.form();
    for node in 1..=3 {
        nodes.kill(node);
        let_end(&authority, node);
    }
    for node in 1..=3 {
        nodes.start(node);
        until("a complaint", || nodes.log(node).contains("the certificate has ended").then_some(()));
    }
    // On a busy machine a handshake can time out before it gets to the certificate.
    let names_the_cause = |output: &std::process::Output| err(output).contains("certificate expired");
    let refused = until("a refusal with its cause", || Some(operate_shortly(&nodes, &["status"])).filter(names_the_cause));
    assert_eq!(refused.status.code(), Some(3));
    for node in 1..=3 {
        issue(&authority, &format!("tls{node}"), &[&format!("node/n{node}")], "365");
    }
    nodes.leader();
}

#[test]
fn a_node_does_not_start_with_the_certificate_of_another() {
    let (mut nodes, certain) = secured(|_| String::new());
    let foreign = authority(nodes.folder.path(), "other");
    for (authority, role, says) in [
        (&certain, "node/n2", "is for node/n2, and not for n1"),
        (&certain, "admin", "is for admin, and not for n1"),
        (&foreign, "node/n1", "is for cluster 'other', and this is a node of 'test'"),
    ] {
        issue(authority, "tls1", &[role], "365");
        nodes.start(1);
        assert_eq!(nodes.ended(1), Some(2), "{}", nodes.log(1));
        assert!(nodes.log(1).contains(says), "{}", nodes.log(1));
    }
    std::fs::remove_file(nodes.folder.path().join("tls1/tls.key")).expect("it was there");
    nodes.start(1);
    assert_eq!(nodes.ended(1), Some(2));
    assert!(nodes.log(1).contains("cannot read") && nodes.log(1).contains("tls.key"), "{}", nodes.log(1));
}

#[test]
fn an_authority_is_made_once_and_signs_only_for_members() {
    let folder = tempfile::tempdir().expect("a folder");
    let authority = authority(folder.path(), "nas-east");
    let (from, to) = (authority.to_str().expect("text"), folder.path().join("out"));
    let to = to.to_str().expect("text");
    for (arguments, code, says) in [
        (&["cert", "init", "--cluster", "nas-east", "--out", from][..], 1, "already exists"),
        (&["cert", "init", "--cluster", "NAS East", "--out", to], 2, "only lower case letters"),
        (&["cert", "issue", "--authority", from, "--out", to], 2, "<ROLE>"),
        (&["cert", "issue", "--authority", from, "--out", to, "n1"], 2, "write node/n1, server/srv1, admin or viewer"),
        (&["cert", "issue", "--authority", to, "--out", to, "admin"], 2, "cannot read"),
    ] {
        let output = crate::common::run(arguments);
        assert_eq!(output.status.code(), Some(code), "{arguments:?}: {}", err(&output));
        assert!(err(&output).contains(says), "{arguments:?}: {}", err(&output));
    }
}
