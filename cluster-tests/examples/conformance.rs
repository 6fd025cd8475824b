//! Runs Samba's smbtorture against three nodes and prints how each suite went, beside what Samba itself was measured at.
//!
//! ```text
//! cargo run -p cluster-tests --example conformance
//! ```

use std::path::PathBuf;
use std::process::ExitCode;
use std::time::Duration;

use anyhow::{Context as _, Result};
use clap::Parser;
use cluster_tests::conformance::{Expected, Loss, Outcome, Plan, Torture, Verdict, by_suite, run, run_samba};
use comfy_table::Table;
use comfy_table::presets::ASCII_MARKDOWN;

/// What is run when nothing else is asked for.
const SUITES: [&str; 5] = ["smb2.lease", "smb2.oplock", "smb2.durable-open", "smb2.durable-v2-open", "smb2.lock"];

/// Runs smbtorture against three nodes that serve one folder.
#[derive(Debug, Parser)]
#[expect(clippy::struct_excessive_bools, reason = "they are flags of a command")]
struct Arguments {
    /// Suites or tests, as smb2.lease or smb2.lease.request.
    suite: Vec<String>,
    /// The folder of another system that has smbtorture, for a newer one than this system's.
    #[arg(long)]
    chroot: Option<PathBuf>,
    /// More settings of smbtorture, as torture:samba3=yes, with which some tests look for what Samba does and Windows does not.
    #[arg(long)]
    option: Vec<String>,
    /// The list of tests that are expected to fail.
    #[arg(long)]
    expected: Option<PathBuf>,
    /// What the peers were measured at: a suite on a line, then a figure for each column.
    #[arg(long, default_value = concat!(env!("CARGO_MANIFEST_DIR"), "/conformance/peers.txt"))]
    peers: PathBuf,
    /// Tests at once.
    #[arg(long, default_value_t = 4)]
    lanes: usize,
    /// Seconds that one test may take.
    #[arg(long, default_value_t = 180)]
    limit: u64,
    /// More lines for each share's configuration.
    #[arg(long, default_value = "")]
    share: String,
    /// All connections of a test to one node, for tests of what a client can only have at one, as the channels of a session.
    #[arg(long)]
    one_node: bool,
    /// Tests that lose a node have it hang, rather than die.
    #[arg(long)]
    hang: bool,
    /// Before each test a node is lost, one after the other, and comes back.
    #[arg(long)]
    lose_between: bool,
    /// The same tests against Samba's smbd too, of the system that smbtorture is of: a column of the table, measured in this run.
    #[arg(long)]
    samba: bool,
    /// An empty folder of a cluster file system to serve, through the mount of each of the three nodes.
    #[arg(long, value_delimiter = ',')]
    mounts: Vec<PathBuf>,
}

#[tokio::main]
async fn main() -> Result<ExitCode> {
    let arguments = Arguments::parse();
    let torture = Torture::new(arguments.chroot).with(arguments.option);
    let version = torture.version()?;
    let suites = if arguments.suite.is_empty() { SUITES.map(str::to_owned).to_vec() } else { arguments.suite };
    let expected = arguments.expected.as_deref().map(Expected::read).transpose()?.unwrap_or_default();
    let limit = Duration::from_secs(arguments.limit);
    let loss = if arguments.hang { Loss::Hangs } else { Loss::Dies };
    let between = arguments.lose_between;
    let lanes = if between { 1 } else { arguments.lanes.max(1) };
    let plan = Plan {
        torture,
        suites,
        lanes,
        limit,
        share: arguments.share,
        one_node: arguments.one_node,
        loss,
        between,
        mounts: arguments.mounts,
    };
    let outcomes = run(&plan, |outcome| show(outcome, &expected)).await?;
    let peers = std::fs::read_to_string(&arguments.peers).with_context(|| format!("cannot read {}", arguments.peers.display()))?;
    let samba = if arguments.samba { Some(run_samba(&plan, show_samba).await?) } else { None };
    table(&outcomes, samba.as_deref(), &version, &peers);
    let surprises = expected.surprises(&outcomes);
    for surprise in &surprises {
        eprintln!("{surprise}");
    }
    Ok(if surprises.is_empty() { ExitCode::SUCCESS } else { ExitCode::FAILURE })
}

/// One line for each test as it ends.
fn show(outcome: &Outcome, expected: &Expected) {
    let took = outcome.took.as_secs_f64();
    match &outcome.verdict {
        Verdict::Passed => eprintln!("ok      {} ({took:.1} s)", outcome.test),
        Verdict::Skipped(why) => eprintln!("skip    {}: {why}", outcome.test),
        Verdict::Failed(why) => match expected.reason(&outcome.test) {
            Some(reason) => eprintln!("fails   {} ({took:.1} s), as expected: {reason}", outcome.test),
            None => eprintln!("FAILED  {} ({took:.1} s): {why}", outcome.test),
        },
    }
}

/// The same for Samba, of which nothing is expected.
fn show_samba(outcome: &Outcome) {
    match &outcome.verdict {
        Verdict::Passed => {}
        Verdict::Skipped(why) => eprintln!("samba skips  {}: {why}", outcome.test),
        Verdict::Failed(why) => eprintln!("samba fails  {} ({:.1} s): {why}", outcome.test, outcome.took.as_secs_f64()),
    }
}

#[expect(clippy::print_stdout, reason = "the table is what the program is for")]
fn table(outcomes: &[Outcome], samba: Option<&[Outcome]>, version: &str, peers: &str) {
    let mut lines = peers.lines().filter(|line| !line.starts_with('#')).map(|line| line.split('\t').collect::<Vec<_>>());
    let columns = lines.next().unwrap_or_default();
    let lines: Vec<_> = lines.collect();
    let mut table = Table::new();
    table.load_style(ASCII_MARKDOWN);
    let (own, now) = (format!("Tenure, three nodes ({version})"), format!("Samba {version}, this run"));
    let now = samba.map(|_| now.as_str());
    table.set_header(["suite", own.as_str(), "skipped"].into_iter().chain(now).chain(columns.iter().skip(1).copied()));
    let samba = samba.map(by_suite);
    for (suite, (passed, failed, skipped, _)) in by_suite(outcomes) {
        let known = lines.iter().find(|line| line.first() == Some(&suite.as_str()));
        let peers = known.map(|line| line[1..].to_vec()).unwrap_or_default();
        let own = format!("{passed}/{}", passed + failed);
        let now = samba.as_ref().map(|samba| {
            let (passed, failed, skipped, _) = samba.get(&suite).copied().unwrap_or_default();
            format!("{passed}/{}, {skipped} skipped", passed + failed)
        });
        table.add_row([suite.as_str(), own.as_str(), &skipped.to_string()].into_iter().chain(now.as_deref()).chain(peers));
    }
    println!("{table}");
}
