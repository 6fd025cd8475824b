//! A node that serves SMB on a machine that is short of something, and the paths that operators paste.

use std::io::{BufRead as _, BufReader, Read as _, Write as _};
use std::net::TcpStream;
use std::process::{Child, Command, Stdio};

use crate::common::{Nodes, PATIENCE, err, free_address, out, signal, until};
use lease::{ClientGuid, LeaseKey};
use smb::client::{Client, ClientError, Handle};
use smb_wire::wire::NtStatus;

/// A cluster of one node with the share `Files`.
struct Single {
    nodes: Nodes,
    smb: String,
    http: String,
    process: Child,
}

impl Single {
    /// Starts the node from a shell that has run `prelude`.
    fn start(prelude: &str, log_filter: &str, stderr: Stdio) -> Single {
        let [smb, http] = [free_address(), free_address()];
        let nodes = Nodes::configured_with(1, |_, folder| {
            let share = folder.join("share");
            std::fs::create_dir_all(share.join("a b")).expect("a folder");
            format!(
                "log.filter = {log_filter:?}\nhttp.listen = {http:?}\nsmb.listen = {smb:?}\n\
                 share = [{{ id = 1, name = \"Files\", path = \"{}\", anonymous = true }}]",
                share.display()
            )
        });
        let mut shell = Command::new("sh");
        shell.args(["-c", &format!("{prelude}\nexec \"$0\" \"$@\""), env!("CARGO_BIN_EXE_tenure")]);
        let process = nodes.serve(1, shell).stderr(stderr).spawn().expect("the node starts");
        Single { nodes, smb, http, process }
    }

    async fn client(&self) -> Client {
        let connecting = tenure_lab::local::connect(self.smb.parse().expect("an address"), ClientGuid::from_u128(1), "files", None);
        tokio::time::timeout(PATIENCE, connecting).await.expect("the node takes a client")
    }

    fn page(&self, path: &str) -> Option<String> {
        let (mut stream, mut page) = (TcpStream::connect(&self.http).ok()?, String::new());
        write!(stream, "GET {path} HTTP/1.0\r\n\r\n").and_then(|()| stream.read_to_string(&mut page)).ok().map(|_| page)
    }

    fn counter(&self, name: &str) -> Option<u64> {
        self.page("/metrics")?.lines().find_map(|line| line.strip_prefix(name)?.trim().parse().ok())
    }
}

impl Drop for Single {
    fn drop(&mut self) {
        self.process.kill().and_then(|()| self.process.wait()).ok();
    }
}

#[tokio::test]
async fn a_node_serves_and_stops_while_nobody_reads_its_log() {
    let mut node = Single::start("", "trace,openraft=trace,h2=trace", Stdio::piped());
    let dropped = |node: &Single| node.counter("tenure_log_lines_dropped_total");
    let fill = |node: &Single, before| {
        until("dropped lines", || {
            node.nodes.operate(&["status"]);
            dropped(node).filter(|count| *count > before)
        })
    };
    fill(&node, 0);
    node.client().await.open("file", LeaseKey::from_u128(1), Handle::Plain).await.expect("opened");

    let mut lines = BufReader::new(node.process.stderr.take().expect("a pipe")).lines();
    let mut read = lines.by_ref().take(1_000_000).map(|line| line.expect("text"));
    assert!(read.any(|line| line.contains("has dropped log lines") && line.contains("dropped=")));

    fill(&node, dropped(&node).expect("the metric"));
    signal(node.process.id(), "TERM");
    assert!(until("the node to stop", || node.process.try_wait().expect("it is waited for")).success());
}

#[tokio::test]
async fn clients_leave_descriptors_to_the_cluster() {
    let node = Single::start("ulimit -Sn 100; ulimit -Hn 300", "error", Stdio::inherit());
    let (mut client, mut opened) = (node.client().await, Vec::new());
    let refusal = loop {
        match client.open_for(&format!("file{}", opened.len()), None, Handle::Plain).await {
            Ok(response) => opened.push(response.file_id),
            Err(error) => break error,
        }
    };
    assert!(matches!(refusal, ClientError::Status { status: NtStatus::INSUFFICIENT_RESOURCES, .. }), "{refusal}");
    // Clients have 172 descriptors, and one client gets two thirds of them.
    assert!((90..115).contains(&opened.len()), "{} files are open", opened.len());
    assert!(!node.nodes.folder.path().join(format!("share/file{}", opened.len())).exists(), "a refused CREATE makes no file");

    let mut crowd = Vec::new();
    for host in 100..250 {
        let socket = tokio::net::TcpSocket::new_v4().expect("a socket");
        socket.bind(([127, 0, 0, host], 0).into()).expect("bound");
        crowd.push(socket.connect(node.smb.parse().expect("an address")).await.expect("connected"));
    }
    until("refused connections", || node.counter("tenure_descriptor_refusals_total").filter(|count| *count >= 60));
    let saved = node.nodes.operate(&["snapshot", "save", node.nodes.folder.path().join("saved").to_str().expect("text")]);
    assert!(saved.status.success(), "{}", err(&saved));

    drop(crowd);
    for file in opened.drain(..10) {
        client.close(file).await.expect("closed");
    }
    client.open_for("another", None, Handle::Plain).await.expect("there is room again");
}

#[tokio::test]
async fn each_form_of_a_path_finds_the_open_file() {
    let node = Single::start("", "error", Stdio::inherit());
    let (mut client, folder) = (node.client().await, node.nodes.folder.path());
    client.open(r"a b\Bücher.xlsx", LeaseKey::from_u128(1), Handle::Plain).await.expect("opened");
    std::fs::write(folder.join("share/closed"), "").expect("written");
    std::os::unix::fs::symlink("share", folder.join("link")).expect("linked");
    let [direct, linked] = ["share", "link"].map(|name| format!("{}/{name}/a b/Bücher.xlsx", folder.display()));
    for path in [r"\\nas\FILES\A B\BÜCHER.xlsx", "smb://u@nas/files/a%20b/B%C3%BCcher.xlsx", &direct, &linked, "./a b/bücher.xlsx"]
    {
        assert_eq!(node.nodes.ask(&["file", "who", path])["files"].as_array().map(Vec::len), Some(1), "{path}");
        assert_eq!(node.nodes.ask(&["lease", "list", "--file", path])["leases"].as_array().map(Vec::len), Some(1), "{path}");
    }
    assert_eq!(out(&node.nodes.operate(&["file", "who", r"\\nas\files\closed"])), "Nobody has the file open\n");
    assert_eq!(node.nodes.ask(&["lock", "list", "--file", "closed"])["locks"].as_array().map(Vec::len), Some(0));
    for (path, why) in [(r"\\nas\files\none", "no such file"), ("a/none", "no such file"), (r"\\nas\other\closed", "no such share")]
    {
        let output = node.nodes.operate(&["file", "who", path]);
        assert!(output.status.code() == Some(1) && err(&output).contains(why), "{path}: {}", err(&output));
    }
    assert!(!node.page("/").expect("a page").contains("cher.xlsx"), "nobody has logged on to the status page");
}
