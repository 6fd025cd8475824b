//! A run on a cluster that somebody else has set up and disturbs.
//!
//! With `--driven`, that somebody announces each fault on standard input. docs/history.md has the commands.

use std::io::{self, Write as _};
use std::net::SocketAddr;
use std::sync::Arc;
use std::time::Duration;

use tenure_common::exit::Failure;
use tokio::sync::mpsc;
use tokio_util::sync::CancellationToken;

use super::check::{self, Circumstances, is_known_fault};
use super::clients::Clients;
use super::event::Log;
use super::pace::Pacer;
use super::recorded::Recorded;
use super::world::{Cluster, Run, Users};
use crate::chaos::args::Chaos;
use crate::chaos::record::{Condition, Happened, Happenings};
use crate::timeline::{Mood, Timeline};

/// The environment variable with the password of both users.
const PASSWORD: &str = "TENURE_CHAOS_PASSWORD";
const NFS_PORT: u16 = 2049;
/// For so long before a fault and after its start, some clients make no pause. A node that stops in order closes its connections late.
const RUSH_BEFORE: Duration = Duration::from_millis(300);
const RUSH_AFTER: Duration = Duration::from_secs(2);

/// The cluster that the arguments name.
pub(super) fn cluster(chaos: &Chaos) -> Result<Cluster, Failure> {
    let wrong = |what: &str| Failure::Usage(format!("--files with --attach {what}"));
    if !chaos.faults.is_empty() {
        return Err(wrong("injects no faults: leave --faults out, and cause them yourself"));
    }
    let smb: Result<Vec<SocketAddr>, _> = chaos.attach.iter().map(|address| address.parse()).collect();
    let smb =
        smb.map_err(|_| wrong("needs each node's IP address with the port of SMB, as in --attach 10.0.0.1:445,10.0.0.2:445"))?;
    if chaos.pool.is_empty() {
        return Err(wrong("needs addresses that move between the nodes, as in --pool 10.0.0.51,10.0.0.52"));
    }
    let ([owner, stranger], Ok(password)) = (chaos.users.as_slice(), std::env::var(PASSWORD)) else {
        return Err(wrong(&format!("needs two users, as in --users alice,bob, and their common password in {PASSWORD}")));
    };
    let at = |port| chaos.pool.iter().map(|ip| SocketAddr::new(*ip, port)).collect();
    Ok(Cluster {
        nfs: at(NFS_PORT),
        pool: at(smb[0].port()),
        smb,
        users: Users { owner: owner.clone(), stranger: stranger.clone(), nt_hash: identity::auth::nt_hash(&password) },
        has_late_mounts: false,
        loses_caches: chaos.flush,
    })
}

pub(super) async fn play(chaos: &Chaos, timeline: &Timeline, enough: &CancellationToken) -> Result<Recorded, Failure> {
    let (cluster, happenings, seed) =
        (cluster(chaos)?, Happenings::begin(), chaos.seed.unwrap_or_else(|| rand::random_range(0..1_000_000)));
    happenings.now(Happened::Run { seed, attached: true, old_rule_level: chaos.old_rule_level });
    for node in (1..).take(cluster.smb.len()) {
        happenings.now(Happened::Node { node, condition: Condition::Up });
    }
    let run = Run::new(cluster, Log::new(happenings.recorder.clone()), Pacer::new(chaos.pace, chaos.driven), seed);
    timeline.tell(format!("SMB and NFS clients work in the folder {} of each share. Remove it afterwards.", run.top));
    let (clients, wait_max) = (Clients::begin(&run, chaos).await?, chaos.wait_max.0);
    let mut driver = Driver { run: Arc::clone(&run), clients, happenings: happenings.clone(), timeline, faults: 0, wait_max };
    let ended = if chaos.driven {
        driver.obey(enough).await
    } else {
        driver.wait(chaos.duration.0, enough).await;
        Ok(())
    };
    match ended {
        Ok(()) => timeline.wait("the clients finish", None, driver.clients.finish()).await,
        // The cluster may still be broken, so the clients would wait in vain.
        Err(why) => run.log.recovered("the driver finishes the run", Some(format!("no, {why}"))),
    }
    Ok(Recorded::new(happenings.take().happenings, run.log.take()))
}

/// Why a driven run ends early.
#[derive(Debug, thiserror::Error)]
enum DriverError {
    #[error("standard input has ended before the command `finish`")]
    Gone,
    #[error("`{0}` is no command")]
    NoCommand(String),
    #[error("the rules do not know the fault `{0}`")]
    NoFault(String),
    #[error("{0}")]
    Io(#[from] io::Error),
}

struct Driver<'a> {
    run: Arc<Run>,
    clients: Clients,
    happenings: Happenings,
    timeline: &'a Timeline,
    faults: usize,
    wait_max: Duration,
}

impl Driver<'_> {
    /// Nobody announces the faults, so the rules have to allow for one at any time.
    async fn wait(&mut self, time: Duration, enough: &CancellationToken) {
        self.begin_fault("unknown", Vec::new(), "inject your faults now, and mend them before the time is over");
        self.run.pacer.set_fault(true);
        enough.run_until_cancelled(tokio::time::sleep(time)).await;
        self.happenings.now(Happened::Over { fault: self.faults });
    }

    /// Carries the commands out, and answers each with a line.
    async fn obey(&mut self, enough: &CancellationToken) -> Result<(), DriverError> {
        let (sender, mut lines) = mpsc::channel(1);
        std::thread::Builder::new().spawn(move || io::stdin().lines().try_for_each(|line| sender.blocking_send(line).ok()))?;
        let mut holds = true;
        loop {
            writeln!(io::stdout(), "> {}", if holds { "ok" } else { "broken" })?;
            let line = enough.run_until_cancelled(lines.recv()).await;
            let line = line.unwrap_or_else(|| Some(Ok("finish".to_owned()))).ok_or(DriverError::Gone)??;
            holds = true;
            match line.split_whitespace().collect::<Vec<_>>()[..] {
                ["fault", kind, ref nodes @ ..] => {
                    let nodes: Result<Vec<u64>, _> = nodes.iter().map(|node| node.parse()).collect();
                    self.fault(kind, nodes.map_err(|_| DriverError::NoCommand(line.clone()))?).await?;
                }
                ["rush"] => self.rush().await,
                ["over"] => {
                    self.run.pacer.set_fault(false);
                    self.happenings.now(Happened::Over { fault: self.faults });
                }
                ["progress"] => holds = self.clients.each_gets_through().await,
                ["check"] => holds = self.holds_so_far().await?,
                ["upgraded"] => self.happenings.now(Happened::Upgraded),
                ["finish"] => return Ok(()),
                _ => return Err(DriverError::NoCommand(line)),
            }
        }
    }

    async fn fault(&mut self, kind: &str, nodes: Vec<u64>) -> Result<(), DriverError> {
        if !is_known_fault(kind) {
            return Err(DriverError::NoFault(kind.to_owned()));
        }
        self.begin_fault(kind, nodes, "");
        self.rush().await;
        if kind == "reset" {
            self.run.links.reset(RUSH_AFTER).await.map_err(io::Error::from)?;
        }
        Ok(())
    }

    fn begin_fault(&mut self, kind: &str, nodes: Vec<u64>, advice: &str) {
        self.faults += 1;
        let name = nodes.iter().fold(kind.to_owned(), |name, node| format!("{name} n{node}"));
        self.timeline.say(Mood::Bad, "fault", if advice.is_empty() { &name } else { advice });
        self.happenings.now(Happened::Fault { fault: self.faults, what: name.clone(), name, nodes });
    }

    async fn rush(&self) {
        self.run.pacer.rush(RUSH_BEFORE + RUSH_AFTER);
        tokio::time::sleep(RUSH_BEFORE).await;
        self.run.pacer.set_fault(true);
    }

    /// Checks the history so far. A client records a change at the end of its step, and another may have seen the change
    /// already. So only findings count that are older than the last step of each client.
    async fn holds_so_far(&self) -> io::Result<bool> {
        let before = self.run.log.now();
        if !self.clients.each_gets_through().await {
            return Ok(false);
        }
        let (log, circumstances) = (self.run.log.clone(), Circumstances::of(&self.happenings.so_far(), self.wait_max));
        let holds = move || check::check(&log.so_far(), &circumstances).findings.iter().all(|finding| finding.at >= before);
        Ok(tokio::task::spawn_blocking(holds).await?)
    }
}
