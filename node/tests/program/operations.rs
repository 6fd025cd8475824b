//! Each command that `docs/operations.md` and `docs/upgrade.md` show for a running cluster does what they say, typed at a terminal.

use crate::common::shell::{at_a_terminal, commands_under};
use crate::common::{Nodes, disk, err, run};
use lease::{Access, Caching, ClientGuid, ConnectionId, FileId, FileKey, LeaseKey, LeaseRequest, Open, ServerId, Share, VolumeId};
use rpc::Tls;
use tenure_sdk::{Notices, Server, ServerOptions};

/// The pages and sections whose commands are run, in this order.
const SECTIONS: [(&str, &str); 5] = [
    ("operations.md", "Everyday commands"),
    ("operations.md", "SHARING_VIOLATION: who has the file?"),
    ("operations.md", "Stop and restart a node"),
    ("upgrade.md", "Can I upgrade now?"),
    ("upgrade.md", "Upgrade without losing a lease"),
];

/// The commands that wait for a key: the beginning of the command, the text after which the operator types, and what he types.
const TYPED: [(&str, (&str, &str)); 4] = [
    ("tenure top", ("ends)", "q")),
    ("tenure watch", (" leads", "\u{3}")),
    ("tenure lease break", ("[y/N]", "y\n")),
    ("tenure client evict", ("[y/N]", "y\n")),
];

/// Texts that have to be in the output of commands that succeed even if they find nothing.
const SAID: [(&str, &str); 6] = [
    ("tenure server list", "srv4"),
    ("tenure lease list --server", "reports/2026.docx"),
    ("tenure lease show", "reports/2026.docx"),
    ("tenure file who", "o1 "),
    ("tenure client list", "000000000000000000000000000000c1"),
    ("tenure member list", "n3"),
];

/// Three nodes with certificates, and one for each other role that is named.
fn secured(others: [&str; 2]) -> Nodes {
    let mut nodes = Nodes::configured_with(3, |node, folder| format!("tls = \"{}\"", folder.join(format!("tls{node}")).display()));
    let folder = nodes.folder.path().to_owned();
    let cert = |arguments: &[&str]| {
        let paths: Vec<String> = arguments.iter().map(|part| part.replace('@', folder.to_str().expect("text"))).collect();
        let output = run(&paths.iter().map(String::as_str).collect::<Vec<_>>());
        assert!(output.status.success(), "{}", err(&output));
    };
    cert(&["cert", "init", "--cluster", "test", "--out", "@/authority"]);
    for (name, role) in
        [("tls1", "node/n1"), ("tls2", "node/n2"), ("tls3", "node/n3"), ("operator", others[0]), ("server", others[1])]
    {
        cert(&["cert", "issue", "--authority", "@/authority", "--out", &format!("@/{name}"), role]);
    }
    nodes.operator = Some(folder.join("operator"));
    nodes.form();
    nodes
}

/// The server, the client and the lease that the page speaks of.
async fn holder(nodes: &Nodes) -> (Server, Notices) {
    let tls = Tls::load(&nodes.folder.path().join("server")).expect("its certificate");
    let options = ServerOptions::new(ServerId::new(4), nodes.addresses.values().cloned());
    let (server, notices) = Server::start(ServerOptions { dialer: Some(tls.dialer()), ..options }).await.expect("attached");
    let session = server.start_session(ClientGuid::from_u128(0xc1), ConnectionId::new(1)).await.expect("a session");
    let open = Open {
        session,
        file: FileKey { volume: VolumeId::new(1), file: FileId::from_u128(42), stream: None },
        name: "reports/2026.docx".into(),
        access: Access(3),
        share: Share(7),
        lease: Some(LeaseRequest { key: LeaseKey::from_u128((1 << 64) + 0xb), state: Caching::RWH, v2: None }),
        ..Open::default()
    };
    server.open(open).await.expect("opened");
    (server, notices)
}

#[test]
fn each_command_of_the_page_does_what_it_says() {
    let nodes = secured(["admin", "server/srv4"]);
    let runtime = tokio::runtime::Runtime::new().expect("a runtime");
    let _held = runtime.block_on(holder(&nodes));
    let mut exported = String::new();
    let mut ran = 0;
    for (name, title) in SECTIONS {
        let page = std::fs::read_to_string(format!("{}/../docs/{name}", env!("CARGO_MANIFEST_DIR"))).expect("the page is there");
        for mut command in commands_under(&page, title) {
            for (node, address) in &nodes.addresses {
                command = command.replace(&format!("10.0.0.{node}:7101"), address);
            }
            if command.starts_with("export ") {
                exported = command;
                continue;
            }
            let found = |(begin, then): &(&str, (&'static str, &'static str))| command.starts_with(begin).then_some(*then);
            let typed = TYPED.iter().find_map(found).unwrap_or_default();
            let (status, shown) = at_a_terminal(nodes.folder.path(), &format!("{exported}; {command}"), typed);
            // Ctrl-C is how a command ends that goes on for ever.
            let good = if typed.1 == "\u{3}" { Some(130) } else { Some(0) };
            let fails_for_full_disk = status.code() == Some(1) && disk::is_only_fault_in(&shown);
            assert!(status.code() == good || fails_for_full_disk, "{command}: {status}\n{shown}");
            for (_, said) in SAID.iter().filter(|(begin, _)| command.starts_with(begin)) {
                assert!(shown.contains(said), "{command}\n{shown}");
            }
            ran += 1;
        }
    }
    assert!(ran > 20, "the page has lost its commands: {ran}");
}
