//! Simulates whole clusters, seed after seed, each in a process of its own.
//!
//! ```text
//! cargo run --release -p cluster-tests --example sim -- --seeds 0..1000 --demand
//! cargo run --release -p cluster-tests --example sim -- --seed 17 --trace
//! cargo run --release -p cluster-tests --features mutations --example sim -- --mutations --seeds 0..2000
//! ```

use std::backtrace::Backtrace;
use std::path::Path;
use std::process::ExitCode;
use std::time::{Duration, Instant};

use anyhow::{Context as _, Result};
use clap::Parser;
use cluster_tests::sim::fleet::{Plan, Summary, VIOLATED, reborn};
use cluster_tests::sim::marks::{DEMANDED, DEMANDED_OF_NFS};
use cluster_tests::sim::options::{NFS_CLIENTS, Options};
use cluster_tests::sim::run::run;
use lease::mutation::Mutation;
use tracing_subscriber::filter::Targets;
use tracing_subscriber::prelude::*;

/// How long a seed may take, in real time: most take less than a second.
const ENDS_WITHIN: Duration = Duration::from_secs(60);

/// The one of the node.
#[global_allocator]
static ALLOCATOR: mimalloc::MiMalloc = mimalloc::MiMalloc;

#[expect(clippy::struct_excessive_bools, reason = "a command line has switches")]
/// Simulates whole clusters: nodes, disks, clocks and the network between them, SMB servers and their clients.
#[derive(Debug, Parser)]
struct Arguments {
    /// Runs these seeds, each in a process of its own: `0..1000`, or one number.
    #[arg(long, default_value = "0..100")]
    seeds: String,
    /// Runs one seed in this process and prints what came of it as JSON.
    #[arg(long, conflicts_with = "seeds")]
    seed: Option<u64>,
    /// Seconds of faults in simulated time; healing comes on top.
    #[arg(long, default_value_t = 30)]
    seconds: u64,
    /// Nodes and SMB servers speak gRPC, over simulated connections.
    #[arg(long)]
    grpc: bool,
    /// NFS clients work beside the SMB clients.
    #[arg(long)]
    nfs: bool,
    /// Prints what happens.
    #[arg(long)]
    trace: bool,
    /// What the nodes log is printed too: levels, each for everything or for one target, as "warn,openraft=info".
    #[arg(long, requires = "seed")]
    log: Option<Targets>,
    /// Has the cluster do this wrong, to see whether it is found.
    #[arg(long, value_name = "BUG", value_parser = mutation)]
    mutation: Option<Mutation>,
    /// Has it do one thing wrong after the other, each until one of the seeds finds it, and fails if none does.
    #[arg(long, conflicts_with_all = ["seed", "twice", "demand", "mutation"])]
    mutations: bool,
    /// Runs each seed twice and compares every byte of what happened.
    #[arg(long)]
    twice: bool,
    /// Fails if the seeds together never came across something that they are there for.
    #[arg(long)]
    demand: bool,
}

/// A bug by its name.
fn mutation(name: &str) -> Result<Mutation, String> {
    let found = Mutation::ALL.into_iter().find(|mutation| format!("{mutation:?}") == name);
    found.ok_or_else(|| format!("there are {:?}", Mutation::ALL))
}

fn range(text: &str) -> Result<Vec<u64>> {
    match text.split_once("..") {
        Some((from, to)) => Ok((from.parse()?..to.parse()?).collect()),
        None => Ok(vec![text.parse()?]),
    }
}

#[expect(clippy::print_stdout, reason = "the report is what the program is for")]
fn one(seed: u64, arguments: &Arguments) -> Result<ExitCode> {
    if let Some(code) = reborn(seed)? {
        return Ok(u8::try_from(code).map_or(ExitCode::FAILURE, ExitCode::from));
    }
    // A task that panics would be missed by nobody.
    std::panic::set_hook(Box::new(|panic| {
        eprintln!("{panic}\n{}", Backtrace::force_capture());
        std::process::exit(101);
    }));
    std::thread::spawn(move || {
        std::thread::sleep(ENDS_WITHIN);
        eprintln!("end: no end within {} s of real time", ENDS_WITHIN.as_secs());
        std::process::exit(102);
    });
    #[cfg(feature = "mutations")]
    if let Some(mutation) = arguments.mutation {
        mutation.choose();
    }
    if let Some(filter) = &arguments.log {
        // Without the time of day, which is not that of the simulation. Another filter would use up chance, and the seed take another course.
        let lines = tracing_subscriber::fmt::layer().without_time().with_ansi(false);
        tracing_subscriber::registry().with(lines.with_filter(filter.clone())).init();
    }
    let nfs_clients = if arguments.nfs { NFS_CLIENTS } else { 0 };
    let options = Options { grpc: arguments.grpc, nfs_clients, ..Options::of(seed, Duration::from_secs(arguments.seconds)) };
    let report = run(options, arguments.trace)?;
    println!("{}", serde_json::to_string(&report)?);
    // Whatever is left of the cluster ends with the process.
    std::process::exit(report.violation.map_or(0, |_| i32::from(VIOLATED)));
}

#[expect(clippy::print_stdout, reason = "the report is what the program is for")]
fn tell(summary: &Summary, took: Duration) {
    for (mark, times) in summary.marks.all() {
        println!("{times:>10}  {mark}");
    }
    let Summary { seeds, simulated, failures, .. } = summary;
    let (simulated, took) = (simulated.as_secs(), took.as_secs_f64());
    println!("{seeds} seeds, {simulated} simulated seconds in {took:.1} s; {} failed", failures.len());
}

/// Tries every bug, and prints by which checker it was found, after how many seeds.
#[expect(clippy::print_stdout, reason = "the report is what the program is for")]
fn mutations(plan: &Plan, program: &Path) -> Result<ExitCode> {
    let mut missed = 0;
    println!("| bug | found by | after seeds |\n| --- | --- | --- |");
    for mutation in Mutation::ALL {
        let summary = Plan { mutation: Some(mutation), ..plan.clone() }.run(program)?;
        let found = summary.failures.first().map(|failure| format!("`{}`", failure.checker()));
        missed += usize::from(found.is_none());
        println!("| `{mutation:?}` | {} | {} |", found.as_deref().unwrap_or("**nobody**"), summary.seeds);
    }
    Ok(if missed == 0 { ExitCode::SUCCESS } else { ExitCode::FAILURE })
}

fn main() -> Result<ExitCode> {
    let arguments = Arguments::parse();
    if let Some(seed) = arguments.seed {
        return one(seed, &arguments);
    }
    let seeds = range(&arguments.seeds).context("--seeds is a range like 0..1000")?;
    let program = std::env::current_exe()?;
    let begun = Instant::now();
    let Arguments { seconds, twice, grpc, nfs, mutation, .. } = arguments;
    let plan = Plan { seeds, seconds, twice, grpc, nfs, mutation };
    if arguments.mutations || mutation.is_some() {
        anyhow::ensure!(cfg!(feature = "mutations"), "this build has no bugs to choose from: build it with `--features mutations`");
    }
    if arguments.mutations {
        return mutations(&plan, &program);
    }
    let summary = plan.run(&program)?;
    tell(&summary, begun.elapsed());
    let missing = if arguments.demand { summary.marks.missing(if nfs { DEMANDED_OF_NFS } else { DEMANDED }) } else { Vec::new() };
    if !missing.is_empty() {
        eprintln!("never came across: {}", missing.join(", "));
    }
    Ok(if missing.is_empty() && summary.failures.is_empty() { ExitCode::SUCCESS } else { ExitCode::FAILURE })
}
