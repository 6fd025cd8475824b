//! The runbook for a dead disk, as an operator follows it: the commands of each case in `docs/recovery.md`, in order, with the paths and addresses of the
//! test in place of those of the page.

use std::fs::{self, OpenOptions};
use std::io::{Seek, SeekFrom, Write};
use std::path::{Path, PathBuf};
use std::time::Duration;

use crate::common::disk::without_full_disk;
use crate::common::shell::{Shell, commands};
use crate::common::{Nodes, err, until};
use lease::{CreateGuid, DurableRequest};

/// How long one case may take on a busy machine.
const LIMIT: Duration = Duration::from_secs(180);

/// Stands in for what the commands need and a test machine does not have: users, and a service. The service is up when its
/// node says what it waits for, or that it leads.
const MACHINE: &str = r#"
sudo() { if [ "$1" = -u ]; then shift 2; fi; "$@"; }
install() {
    local kept=()
    while [ $# -gt 0 ]; do case $1 in -o|-g) shift 2;; *) kept+=("$1"); shift;; esac; done
    command install "${kept[@]}"
}
systemctl() {
    [ "$2" = tenure ]
    if [ "$1" = stop ]; then
        if [ -e service.pid ]; then kill "$(cat service.pid)"; wait "$(cat service.pid)"; rm service.pid; fi
    else
        env -u TENURE_ENDPOINTS -u TENURE_TLS tenure serve --config /etc/tenure/tenure.toml 2>service.log &
        echo $! >service.pid
        until grep -qE 'waiting to be added|this node leads' service.log; do kill -0 $!; sleep 0.05; done
    fi
}
"#;

/// The part of the page that is about one case: from its heading to the next.
fn case(heading: &str) -> String {
    let page = concat!(env!("CARGO_MANIFEST_DIR"), "/../docs/recovery.md");
    let page = fs::read_to_string(page).expect("the page is there");
    let (_, rest) = page.split_once(&format!("## {heading}\n")).expect("the page has this case");
    let end = rest.find("\n##").unwrap_or(rest.len());
    commands(&rest[..end])
}

/// Three nodes with certificates, and the folder in which an operator sits, with his own and with the authority.
fn formed() -> (Nodes, PathBuf) {
    let tls = |node: u64, folder: &Path| format!("tls = \"{}\"", folder.join(format!("etc{node}/tls")).display());
    let mut nodes = Nodes::configured_with(3, tls);
    let desk = nodes.folder.path().join("desk");
    fs::create_dir(&desk).expect("a folder");
    let issue = "tenure cert issue --authority authority --out";
    let script = format!(
        "tenure cert init --cluster test --out authority\n{issue} operator admin\n{issue} server server/srv900\n\
         for n in 1 2 3; do mkdir ../etc$n; {issue} ../etc$n/tls node/n$n; done"
    );
    assert!(Shell::start(&desk, &script).succeeds(LIMIT), "{}", said(&desk));
    (nodes.operator, nodes.server) = (Some(desk.join("operator")), Some(desk.join("server")));
    nodes.form();
    (nodes, desk)
}

fn said(desk: &Path) -> String {
    ["out", "err", "service.log"].map(|name| fs::read_to_string(desk.join(name)).unwrap_or_default()).concat()
}

/// Carries commands of the page out, on the machine of this node and as its operator. What they start runs as long as the shell is kept.
fn carry_out(nodes: &Nodes, desk: &Path, machine: u64, commands: &str) -> Shell {
    let text = |path: PathBuf| path.to_str().expect("text").to_owned();
    let mut script = format!("export TENURE_ENDPOINTS={} TENURE_TLS=operator\n{MACHINE}\n{commands}", nodes.endpoints());
    for (node, address) in &nodes.addresses {
        script = script.replace(&format!("10.0.0.{node}:7101"), address);
    }
    for (there, here) in [
        ("/etc/tenure/tenure.toml", nodes.config(machine)),
        ("/etc/tenure", nodes.folder.path().join(format!("etc{machine}"))),
        ("/var/lib/tenure", nodes.data(machine)),
    ] {
        script = script.replace(there, &text(here));
    }
    let mut shell = Shell::start(desk, &script);
    assert!(shell.succeeds(LIMIT), "{commands}\n{}", said(desk));
    shell
}

/// Overwrites entries in the middle of a log.
fn damage(log: &Path) {
    let segments = fs::read_dir(log).expect("a log").flatten().map(|entry| entry.path());
    let first = segments.filter(|path| path.extension().is_some_and(|ending| ending == "log")).min().expect("a segment");
    let mut file = OpenOptions::new().write(true).open(first).expect("it opens");
    file.seek(SeekFrom::Start(4096 + 20)).and_then(|_| file.write_all(&[0x5a; 64])).expect("it is damaged");
}

/// The voters that are up.
fn voters(nodes: &Nodes) -> Vec<String> {
    let status = nodes.ask(&["status"]);
    let members = status["members"].as_array().cloned().unwrap_or_default();
    let votes = members.iter().filter(|member| member["role"] != "learner" && member["up"] == true);
    votes.filter_map(|member| member["node"].as_str().map(str::to_owned)).collect()
}

#[test]
fn a_node_that_lost_its_folder_is_turned_away_without_a_trace_and_replaced() {
    let (mut nodes, desk) = formed();
    nodes.kill(2);
    let data = nodes.data(2);
    fs::remove_dir_all(&data).expect("the disk dies");
    for is_there in [false, true] {
        if is_there {
            fs::create_dir(&data).expect("an empty folder");
        }
        nodes.start(2);
        assert_eq!(nodes.ended(2), Some(1), "it is turned away: {}", nodes.log(2));
        assert_eq!(data.exists(), is_there);
        assert_eq!(fs::read_dir(&data).map_or(0, Iterator::count), 0, "it left something behind");
    }
    assert!(nodes.log(2).contains("n2 must not serve: its log is empty, but cluster 'test' exists already"), "{}", nodes.log(2));

    let _service = carry_out(&nodes, &desk, 2, &case("The data folder is gone or empty"));
    until("n4 to vote", || (voters(&nodes) == ["n1", "n3", "n4"]).then_some(()));
}

#[test]
fn a_node_whose_log_is_damaged_is_replaced() {
    let (mut nodes, desk) = formed();
    nodes.kill(2);
    damage(&nodes.data(2).join("log"));
    nodes.start(2);
    assert_eq!(nodes.ended(2), Some(1), "it notices: {}", nodes.log(2));

    let both = [case("The log is damaged"), case("The data folder is gone or empty")].join("\n");
    let _service = carry_out(&nodes, &desk, 2, &both);
    until("n4 to vote", || (voters(&nodes) == ["n1", "n3", "n4"]).then_some(()));
}

#[test]
fn what_one_node_has_begins_a_new_cluster() {
    let (mut nodes, desk) = formed();
    let durable =
        DurableRequest::V2 { create_guid: CreateGuid::from_u128(1), timeout: Duration::from_secs(300), persistent: false };
    let runtime = tokio::runtime::Runtime::new().expect("a runtime");
    let (server, _notices) = runtime.block_on(nodes.holder(Some(durable)));
    until("all to have it", || nodes.ask(&["state", "hash"])["equal"].as_bool().filter(|equal| *equal));
    nodes.kill(1);
    nodes.kill(2);
    drop(server);

    // In between, whoever reads it stops the node that is left.
    let all = ["A majority is lost", "Restore a cluster with your own authority"].map(case).join("\n");
    let (save, rest) = all.split_once("\ntenure cert init").expect("the table is saved first");
    drop(carry_out(&nodes, &desk, 3, save));
    nodes.kill(3);
    let _service = carry_out(&nodes, &desk, 3, &format!("tenure cert init{rest}"));
    let said = said(&desk);
    assert!(without_full_disk(&said).contains("Healthy: n3 leads") && said.contains("1 lease on 1 file"), "{said}");
    assert!(said.contains("waiting ") && said.contains("SMB servers of the old cluster"), "it says why it waits: {said}");
    nodes.operator = Some(desk.join("operator-2"));
    let left = nodes.operate(&["lease", "list"]);
    assert!(left.status.success(), "{}", err(&left));
}
