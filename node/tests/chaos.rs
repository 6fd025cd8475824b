//! `tenure chaos`, as whoever doubts Tenure runs it.

mod common;

use std::io::{BufRead as _, BufReader};
use std::path::Path;
use std::process::{Child, Command, ExitStatus, Output, Stdio};
use std::time::Duration;

use parking_lot::RwLock;

use crate::common::{Nodes, err, out, processes_naming, signal, tenure, until};

/// The run with all workloads needs both cores of a small machine, so it takes this lock for writing. The other runs take it for reading.
static MACHINE: RwLock<()> = RwLock::new(());

/// The folder of a run's report, history and logs. A test that fails keeps the folder, and prints its path.
struct Evidence(tempfile::TempDir);

impl Evidence {
    fn new() -> Evidence {
        Evidence(tempfile::Builder::new().prefix("tenure-chaos-test-").tempdir().expect("a folder"))
    }

    fn path(&self) -> &Path {
        self.0.path()
    }
}

impl Drop for Evidence {
    fn drop(&mut self) {
        if std::thread::panicking() {
            self.0.disable_cleanup(true);
            eprintln!("the report, the history and the nodes' logs are in {}", self.path().display());
        }
    }
}

/// The seed of each run: `CHAOS_SEED`, or else a fixed one.
fn seed() -> u64 {
    std::env::var("CHAOS_SEED").map_or(7, |seed| seed.parse().expect("CHAOS_SEED is a number"))
}

/// `tenure chaos` with its report and its nodes in `folder`. It gets the tests' seed, unless the arguments have one.
fn chaos(folder: &Path, arguments: &[&str]) -> Command {
    let mut command = tenure();
    command.arg("chaos").args(arguments);
    if !arguments.contains(&"--seed") {
        command.args(["--seed", &seed().to_string()]);
    }
    command.args(["--report", "report.html", "--keep-logs"]);
    command.current_dir(folder).env("TMPDIR", folder).stdout(Stdio::piped()).stderr(Stdio::piped());
    command
}

/// What a run with `--keep-logs` leaves, in order.
const LEFT: [&str; 5] = ["report.html", "report.jsonl", "report.n1.log", "report.n2.log", "report.n3.log"];

fn figures(output: &Output) -> serde_json::Value {
    serde_json::from_slice(&output.stdout).unwrap_or_else(|_| panic!("no JSON: {}{}", out(output), err(output)))
}

/// The lines of the history that say this.
fn lines(folder: &Path, what: &str) -> usize {
    let history = std::fs::read_to_string(folder.join("report.jsonl")).expect("the history is there");
    history.lines().filter(|line| line.contains(what)).count()
}

#[test]
fn a_cluster_is_broken_in_every_way_and_everything_holds() {
    let _shared = MACHINE.read();
    let folder = Evidence::new();
    let output = chaos(folder.path(), &["--duration", "15s", "-o", "json"]).output().expect("the binary starts");
    let figures = figures(&output);
    assert_eq!(output.status.code(), Some(0), "{figures:#}{}", err(&output));
    assert_eq!((&figures["held"], &figures["leases_lost"], &figures["seed"]), (&true.into(), &0.into(), &seed().into()));
    let faults: u64 = figures["faults"].as_object().expect("faults by kind").values().filter_map(serde_json::Value::as_u64).sum();
    assert!(faults > 0, "{figures:#}");
    assert_eq!(lines(folder.path(), "\"cluster\":\"fault\"") as u64, faults);
    assert!(lines(folder.path(), "\"event\":\"acknowledged\"") > 0, "nobody fought for a file");
    let page = std::fs::read_to_string(folder.path().join("report.html")).expect("the report is there");
    assert!(page.contains("<svg") && page.contains("Everything held") && !page.contains("<script"));
    until("the nodes to be gone", || processes_naming(folder.path()).is_empty().then_some(()));
    assert_eq!(names(folder.path()), LEFT);
}

/// The names in a folder, in order.
fn names(folder: &Path) -> Vec<String> {
    let entries = std::fs::read_dir(folder).expect("the folder is there");
    let mut names: Vec<String> = entries.map(|entry| entry.expect("an entry").file_name().to_string_lossy().into_owned()).collect();
    names.sort();
    names
}

#[test]
fn clients_on_the_wire_work_in_a_subfolder_of_the_named_storage() {
    let _alone = MACHINE.write();
    let folder = Evidence::new();
    let storage = folder.path().join("storage");
    std::fs::create_dir(&storage).and_then(|()| std::fs::write(storage.join("mine"), "mine")).expect("the storage is made");
    let arguments = ["--files", "--folder", "storage", "--duration", "15s", "-o", "json"];
    let output = chaos(folder.path(), &arguments).output().expect("the binary starts");
    let figures = figures(&output);
    assert_eq!((output.status.code(), &figures["held"]), (Some(0), &true.into()), "{figures:#}{}", err(&output));
    assert!(figures["smb_operations"].as_u64() > Some(100) && figures["nfs_operations"].as_u64() > Some(100), "{figures:#}");
    let tested = |name: &str| figures["rules"].as_array()?.iter().find(|rule| rule["rule"] == name)?["tested"].as_u64();
    assert!(tested("stale_read") > Some(0) && tested("lost_write") > Some(0), "{figures:#}");
    assert!(figures["faults"].as_object().is_some_and(|faults| !faults.is_empty()), "{figures:#}");
    let page = std::fs::read_to_string(folder.path().join("report.html")).expect("the report is there");
    assert!(page.contains("<svg") && page.contains("no stale read"));
    assert!(lines(folder.path(), "\"event\":\"wrote\"") > 0);
    assert_eq!(names(&storage), ["mine"]);
    let again = chaos(folder.path(), &["--files", "--check", "report.jsonl", "-o", "json"]).output().expect("the binary starts");
    assert_eq!((again.status.code(), &self::figures(&again)["rules"]), (Some(0), &figures["rules"]), "{}", err(&again));
    assert_eq!(names(folder.path()), [&LEFT[..], &["storage"]].concat());
}

#[test]
fn storage_that_cannot_serve_is_refused_and_left_as_it_was() {
    let folder = Evidence::new();
    let [one, other, file] = ["one", "other", "file"].map(|name| folder.path().join(name));
    std::fs::create_dir(&one).and(std::fs::create_dir(&other)).and(std::fs::write(file, "")).expect("the folders are made");
    for (last, said) in [("gone", "cannot work in gone"), ("file", "cannot work in file"), ("other", "other does not show")] {
        let arguments = ["--files", "--folder", "one", "--folder", "one", "--folder", last];
        let output = chaos(folder.path(), &arguments).output().expect("the binary starts");
        assert_eq!(output.status.code(), Some(2), "{}", err(&output));
        assert!(err(&output).contains(said), "{}", err(&output));
        assert!(names(&one).is_empty() && names(&other).is_empty());
        assert_eq!(names(folder.path()), ["file", "one", "other"]);
    }
}

/// What another build is, this one is too: that its nodes take the place of others and give it back is the same.
#[test]
fn nodes_go_over_to_another_build_and_back() {
    let _shared = MACHINE.read();
    let folder = Evidence::new();
    let other = folder.path().join("other-tenure");
    std::fs::copy(tenure().get_program(), &other).expect("the binary is copied");
    let arguments = ["--faults", "upgrade", "--other-build", other.to_str().expect("text"), "--duration", "10s", "-o", "json"];
    let output = chaos(folder.path(), &arguments).output().expect("the binary starts");
    let figures = figures(&output);
    assert_eq!((output.status.code(), &figures["held"]), (Some(0), &true.into()), "{figures:#}{}", err(&output));
    assert!(figures["faults"]["upgrade"].as_u64() > Some(1), "{figures:#}");
}

/// Starts it and waits until clients have been at work for a moment.
fn started(folder: &Path, arguments: &[&str]) -> Child {
    let child = chaos(folder, arguments).spawn().expect("the binary starts");
    until("the nodes to run", || (processes_naming(folder).len() >= 3).then_some(()));
    child
}

#[test]
fn an_interrupted_run_ends_in_order_and_still_has_its_report() {
    let _shared = MACHINE.read();
    let folder = Evidence::new();
    let child = started(folder.path(), &["--duration", "10m", "--faults", "kill", "-o", "json"]);
    let log = || {
        std::fs::read_dir(folder.path()).ok()?.flatten().find_map(|entry| std::fs::read_to_string(entry.path().join("n1.log")).ok())
    };
    until("the cluster to form", || log().filter(|log| log.contains("leads") || log.contains("formed")));
    signal(child.id(), "INT");
    let output = child.wait_with_output().expect("it ends");
    assert_eq!(output.status.code(), Some(0), "{}{}", out(&output), err(&output));
    assert_eq!(figures(&output)["held"], true);
    assert!(folder.path().join("report.html").is_file());
    until("the nodes to be gone", || processes_naming(folder.path()).is_empty().then_some(()));
}

/// A crash is what all this looks for: what there is to say of it has to outlive the run.
#[test]
fn a_node_that_crashes_is_reported_and_its_log_is_kept() {
    let _shared = MACHINE.read();
    let folder = Evidence::new();
    let mut command = chaos(folder.path(), &["--duration", "10m", "--faults", "transfer"]);
    let mut child = command.spawn().expect("the binary starts");
    let mut lines = BufReader::new(child.stdout.take().expect("it is piped")).lines().map_while(Result::ok);
    assert!(lines.any(|line| line.contains("the cluster has formed itself")), "no cluster formed");
    signal(processes_naming(folder.path())[0], "ABRT");
    let said = lines.collect::<Vec<_>>().join("\n");
    let output = child.wait_with_output().expect("it ends");
    assert_eq!(output.status.code(), Some(1), "{said}{}", err(&output));
    assert!(said.contains("ended by itself (signal: 6") && said.contains("requests answered"), "{said}");
    assert!(said.contains("report.html shows what happened when; report.jsonl has every request"), "{said}");
    let page = std::fs::read_to_string(folder.path().join("report.html")).expect("the report is there");
    for log in ["report.n1.log", "report.n2.log", "report.n3.log"] {
        assert!(err(&output).contains(log) && page.contains(log), "nobody says where {log} is: {}", err(&output));
        assert!(std::fs::read_to_string(folder.path().join(log)).expect("a log").contains("started"));
    }
}

#[test]
fn a_cluster_of_somebody_else_is_used_with_consent_and_left_as_it_was() {
    let _shared = MACHINE.read();
    let nodes = Nodes::formed(3);
    let folder = Evidence::new();
    let attach = ["--attach", &nodes.endpoints(), "--duration", "3s", "-o", "json"];
    let refused = chaos(folder.path(), &attach).output().expect("the binary starts");
    assert_eq!(refused.status.code(), Some(2));
    assert!(err(&refused).contains("--yes-use-this-cluster"), "{}", err(&refused));
    let output = chaos(folder.path(), &[&attach[..], &["--yes-use-this-cluster"]].concat()).output().expect("the binary starts");
    let figures = figures(&output);
    assert_eq!(output.status.code(), Some(0), "{figures:#}{}", err(&output));
    assert!(figures["operations"].as_u64() > Some(0), "{figures:#}");
    nodes.status_when("an empty table", |status| ["opens", "sessions", "leases"].iter().all(|count| status["table"][count] == 0));
}

/// Each command of `docs/chaos.md`, on a cluster that consents, and for a moment only.
#[test]
fn the_commands_of_the_page_are_carried_out() {
    let _shared = MACHINE.read();
    let page = std::fs::read_to_string(concat!(env!("CARGO_MANIFEST_DIR"), "/../docs/chaos.md")).expect("the page is there");
    let mut nodes = Nodes::configured_with(3, |_, _| "chaos_may_break_this_node = true".to_owned());
    nodes.form();
    let evidence = Evidence::new();
    let (folder, seed) = (evidence.path(), seed().to_string());
    let authority = ["cert", "init", "--cluster", "test", "--out"].map(str::to_owned);
    let made = tenure().args(authority).arg(folder.join("authority")).output().expect("the binary starts");
    assert!(made.status.success(), "{}", err(&made));
    let mut ran = Vec::new();
    std::fs::create_dir(folder.join("storage")).expect("a folder is made");
    for line in common::shell::commands_in(&page) {
        let line = (1..=3).fold(line, |line, node| line.replace(&format!("/mnt/m{node}/test"), "storage"));
        let line = (1..=3).fold(line, |line, node| line.replace(&format!("10.0.0.{node}:7101"), &nodes.addresses[&node]));
        let mut words: Vec<&str> = line.split_whitespace().collect();
        if let Some(at) = words.iter().position(|word| *word == "--duration") {
            words.drain(at..at + 2);
        }
        if words[1] == "chaos" {
            words.extend(["--duration", "1s"]);
            if !words.contains(&"--seed") {
                words.extend(["--seed", &seed]);
            }
            // One workload keeps this short. Another test runs them all.
            if words.contains(&"--files") {
                words.extend(["--workloads", "appends"]);
            }
        }
        let output = tenure().args(&words[1..]).current_dir(folder).env("TMPDIR", folder).output().expect("the binary starts");
        assert_eq!(output.status.code(), Some(0), "{line}\n{}{}", out(&output), err(&output));
        ran.push(words[1].to_owned());
    }
    assert_eq!(ran, ["chaos", "chaos", "chaos", "chaos", "chaos", "cert", "chaos"]);
    assert_eq!(names(folder), ["authority", "chaos", "storage", "tenure-chaos.html", "tenure-chaos.jsonl"], "logs have stayed");
}

#[test]
fn nodes_of_somebody_else_break_themselves_once_all_have_consented() {
    let _shared = MACHINE.read();
    let consent = |node, _: &Path| format!("break_timeout = \"4s\"\nchaos_may_break_this_node = {}", node != 2);
    let mut nodes = Nodes::configured_with(3, consent);
    nodes.form();
    let folder = Evidence::new();
    let endpoints = nodes.endpoints();
    // The seed draws a restart, a kill and a pause first.
    let attach = ["--attach", &endpoints, "--faults", "kill,pause,restart,transfer", "--duration", "12s", "--seed", "26"];
    let run = || chaos(folder.path(), &[&attach[..], &["--break-timeout", "4s", "--yes-use-this-cluster", "-o", "json"]].concat());

    let refused = run().output().expect("the binary starts");
    assert_eq!((refused.status.code(), out(&refused)), (Some(1), String::new()));
    let said = err(&refused);
    assert!(said.contains("no fault was injected. n2: this node has not consented") && !said.contains("n1"), "{said}");
    assert!(nodes.revive().is_empty(), "a node has ended");

    let text = std::fs::read_to_string(nodes.config(2)).expect("a configuration");
    std::fs::write(nodes.config(2), text.replace("node = false", "node = true")).expect("it is written");
    nodes.kill(2);
    nodes.start(2);
    nodes.leader();
    let (mut child, mut ended) = (run().spawn().expect("the binary starts"), Vec::new());
    while child.try_wait().expect("it is waited for").is_none() {
        ended.extend(nodes.revive());
        std::thread::sleep(Duration::from_millis(50));
    }
    let output = child.wait_with_output().expect("it has ended");
    let figures = figures(&output);
    assert_eq!(output.status.code(), Some(0), "{figures:#}{}", err(&output));
    let made = |fault: &str| figures["faults"][fault].as_u64().unwrap_or_default();
    assert!(made("kill") > 0, "{figures:#}");
    assert_eq!(made("kill") + made("restart"), ended.len() as u64, "{ended:?} {figures:#}");
    assert!(!ended.iter().any(ExitStatus::success), "systemd would not start it again: {ended:?}");
    assert!(lines(folder.path(), "is killed (SIGKILL)") > 0, "the history does not say who was killed");
}

#[test]
fn nonsense_is_said_to_be_that() {
    let folder = Evidence::new();
    for (arguments, said) in [
        (&["--nodes", "4"][..], "3 or 5 nodes"),
        (&["--duration", "0s"], "--duration"),
        (&["--clients", "1"], "--clients"),
        (&["--clients", "256", "--duration", "23m"], "at most 22m for 256 clients"),
        (&["--faults", "meteor"], "possible values: kill"),
        (&["--report", "nowhere/report.html"], "--report nowhere/report.html"),
        (&["--yes-use-this-cluster"], "--attach"),
        (&["--files", "--attach", "127.0.0.1:1"], "as in --pool"),
        (&["--files", "--attach", "127.0.0.1:1", "--pool", "127.0.0.2"], "needs two users"),
        (&["--files", "--attach", "127.0.0.1:1", "--faults", "kill"], "injects no faults"),
        (&["--files", "--workloads", "sleep"], "possible values: registers"),
        (&["--files", "--check", "nothing.jsonl"], "--check nothing.jsonl"),
        (&["--files", "--clients", "4"], "'--files' cannot be used with '--clients"),
        (&["--files", "--duration", "3h"], "at most 2h with --files"),
        (&["--files", "--folder", ".", "--folder", "."], "2 times for 3 nodes"),
        (&["--folder", "."], "--files"),
        (&["--share", "early"], "--files"),
        (&["--attach", "127.0.0.1:1", "--faults", "kill"], "injects faults into its nodes"),
        (&["--attach", "127.0.0.1:1", "--faults", "kill,delay"], "--attach supports only kill, pause, restart, transfer"),
    ] {
        let output = tenure().arg("chaos").args(arguments).current_dir(folder.path()).output().expect("the binary starts");
        assert_eq!(output.status.code(), Some(2), "{arguments:?}: {}", err(&output));
        assert!(err(&output).contains(said), "{arguments:?}: {}", err(&output));
    }
}
