//! Many seeds, each in a process of its own, on all processors.

use std::collections::VecDeque;
use std::fmt;
use std::path::Path;
use std::process::{Command, Output};
use std::sync::mpsc;
use std::thread;
use std::time::{Duration, Instant};

use anyhow::{Context as _, Result, ensure};
use lease::mutation::Mutation;
use parking_lot::Mutex;

use super::marks::Marks;
use super::run::Report;

/// What the source of randomness of the program reads and its clock (`sim/getrandom.c`, `sim/clock.c`).
const VARIABLE: &str = "TENURE_SIM_SEED";
/// How often progress is told.
const PROGRESS: Duration = Duration::from_secs(5);
/// The exit code of a process that came across a violation and reported it.
pub const VIOLATED: u8 = 1;

/// What the processes are to do.
#[derive(Debug, Clone)]
pub struct Plan {
    /// The seeds.
    pub seeds: Vec<u64>,
    /// Seconds of faults, in simulated time.
    pub seconds: u64,
    /// Each seed runs twice, and every byte of both traces is compared.
    pub twice: bool,
    /// Everybody speaks gRPC.
    pub grpc: bool,
    /// NFS clients work beside the SMB clients.
    pub nfs: bool,
    /// What the cluster does wrong on purpose. Then the first seed that finds it is the last.
    pub mutation: Option<Mutation>,
}

/// What came of them.
#[derive(Debug, Default)]
pub struct Summary {
    /// How many seeds ran.
    pub seeds: usize,
    /// Simulated time of all.
    pub simulated: Duration,
    /// What they came across together.
    pub marks: Marks,
    /// What was wrong.
    pub failures: Vec<Failure>,
}

/// A seed that found something.
#[derive(Debug)]
pub struct Failure {
    seed: u64,
    seconds: u64,
    grpc: bool,
    nfs: bool,
    why: String,
}

impl Failure {
    /// Who saw it: the first word of what he says.
    pub fn checker(&self) -> &str {
        self.why.split_once(':').map_or(&self.why, |(checker, _)| checker)
    }
}

impl fmt::Display for Failure {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let Failure { seed, seconds, grpc, nfs, why } = self;
        let grpc = if *grpc { " --grpc" } else { "" };
        let nfs = if *nfs { " --nfs" } else { "" };
        write!(f, "seed {seed}: {why}\n  repeat it with: sim{grpc}{nfs} --seed {seed} --seconds {seconds} --trace")
    }
}

/// Runs this process again as one that runs a single seed, unless it is one.
///
/// # Errors
///
/// When the program cannot be found or started.
pub fn reborn(seed: u64) -> Result<Option<i32>> {
    if std::env::var(VARIABLE).is_ok_and(|value| value == seed.to_string()) {
        return Ok(None);
    }
    let mut again = Command::new(std::env::current_exe()?);
    let status = again.args(std::env::args_os().skip(1)).env(VARIABLE, seed.to_string()).status()?;
    Ok(Some(status.code().unwrap_or(i32::from(VIOLATED))))
}

impl Plan {
    /// Runs all seeds with this program.
    ///
    /// # Errors
    ///
    /// When a process cannot be started.
    pub fn run(&self, program: &Path) -> Result<Summary> {
        let left = Mutex::new(VecDeque::from(self.seeds.clone()));
        let next = || left.lock().pop_front();
        let (tell, told) = mpsc::channel();
        let workers = thread::available_parallelism()?.get().min(self.seeds.len().max(1));
        Ok(thread::scope(|scope| {
            for _ in 0..workers {
                let tell = tell.clone();
                scope.spawn(move || {
                    while let Some(seed) = next() {
                        if tell.send((seed, self.one(program, seed))).is_err() {
                            return;
                        }
                    }
                });
            }
            drop(tell);
            self.collect(told)
        }))
    }

    fn collect(&self, told: mpsc::Receiver<(u64, Result<Report>)>) -> Summary {
        let (begun, mut spoken) = (Instant::now(), Instant::now());
        let mut summary = Summary::default();
        for (seed, report) in told {
            summary.seeds += 1;
            let why = match report {
                Ok(Report { violation: None, marks, simulated, .. }) => {
                    summary.marks.merge(&marks);
                    summary.simulated += simulated;
                    None
                }
                Ok(Report { violation, .. }) => violation,
                Err(error) => Some(format!("{error:#}")),
            };
            if let Some(why) = why {
                summary.failures.push(Failure { seed, seconds: self.seconds, grpc: self.grpc, nfs: self.nfs, why });
                if self.mutation.is_some() {
                    // Nobody listens to the others any more.
                    return summary;
                }
                eprintln!("{}", summary.failures[summary.failures.len() - 1]);
            }
            if spoken.elapsed() >= PROGRESS && self.mutation.is_none() {
                spoken = Instant::now();
                let rate = summary.seeds as f64 / begun.elapsed().as_secs_f64();
                eprintln!("{} of {} seeds, {rate:.1}/s, {} failed", summary.seeds, self.seeds.len(), summary.failures.len());
            }
        }
        summary
    }

    /// The command that runs a single seed.
    fn command(&self, program: &Path, seed: u64) -> Command {
        let mut command = Command::new(program);
        command.args(["--seed", &seed.to_string(), "--seconds", &self.seconds.to_string()]).env(VARIABLE, seed.to_string());
        command.args(self.twice.then_some("--trace")).args(self.grpc.then_some("--grpc")).args(self.nfs.then_some("--nfs"));
        if let Some(mutation) = self.mutation {
            command.args(["--mutation", &format!("{mutation:?}")]);
        }
        command
    }

    fn one(&self, program: &Path, seed: u64) -> Result<Report> {
        let run = || self.command(program, seed).output().context("cannot run a seed");
        let first = run()?;
        if self.twice {
            let second = run()?;
            ensure!(first.stdout == second.stdout, "determinism: {}", difference(&first.stdout, &second.stdout));
        }
        report(&first)
    }
}

/// The last line that a process printed.
fn report(output: &Output) -> Result<Report> {
    let text = String::from_utf8_lossy(&output.stdout);
    let last = text.lines().next_back().unwrap_or_default();
    serde_json::from_str(last).with_context(|| format!("end: {}: {}{last}", output.status, String::from_utf8_lossy(&output.stderr)))
}

/// Where two traces part.
fn difference(first: &[u8], second: &[u8]) -> String {
    let lines = |trace: &[u8]| String::from_utf8_lossy(trace).lines().map(str::to_owned).collect::<Vec<_>>();
    let (first, second) = (lines(first), lines(second));
    let same = first.iter().zip(&second).take_while(|(one, other)| one == other).count();
    let at = |trace: &[String]| trace.get(same).cloned().unwrap_or_else(|| "(the end)".to_owned());
    format!("the two runs differ in line {}:\n  {}\n  {}", same + 1, at(&first), at(&second))
}
