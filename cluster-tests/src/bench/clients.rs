//! A large site on three nodes: the memory for each client, the time of an open among them, and the loss of the leader with a third of them.

mod desk;

use std::fs;
use std::net::SocketAddr;
use std::path::Path;
use std::time::{Duration, Instant};

use anyhow::{Context as _, Result, bail, ensure};
use futures::{StreamExt as _, TryStreamExt as _};
use procfs_core::{FromRead as _, Meminfo};
use rustix::process::{Resource, Rlimit, getrlimit, setrlimit};
use smb::client::Handle;
use tempfile::TempDir;
use tokio::sync::{mpsc, watch};
use tokio::task::JoinSet;
use tokio::time::{sleep_until, timeout};

use self::desk::{Desk, HOMES, LEASES, PROGRAMS, document, program};
use super::figures::Plan;
use super::load::{microseconds, milliseconds, record};
use super::report::{Bar, Figure};
use crate::conformance::samba::Samba;
use crate::process::proportional_size;
use crate::served::{PATIENCE, SHARE, Served, opened};

/// Clients that log on at the same time.
const ARRIVING_AT_ONCE: usize = 64;
/// Each client opens a file once in so many rounds' time.
const WORKS_EVERY_ROUNDS: u32 = 3;
/// smbd gets no more clients than it takes in this time, or than fit into half of the free memory.
const SMBD_ARRIVALS_FOR: Duration = Duration::from_secs(30);
/// How many times as much ten times the clients may take.
const GROWTH_MAX: f64 = 12.0;

/// A message from a client to the benchmark.
#[derive(Debug)]
enum Report {
    Opened(Duration),
    Heard,
    Moved { lost: usize },
}

/// The results for one number of clients.
#[derive(Debug)]
struct Site {
    bytes: f64,
    arrival: Duration,
    p99_ms: f64,
    heard: Duration,
    back: Duration,
    lost: usize,
}

/// Measures the plan's number of clients, and a tenth of it.
pub async fn measure(plan: &Plan) -> Result<Vec<Figure>> {
    let hard = getrlimit(Resource::Nofile).maximum;
    setrlimit(Resource::Nofile, Rlimit { current: hard, maximum: hard })?;
    let (count, needed) = (plan.clients, 2 * plan.clients as u64);
    ensure!(hard.is_none_or(|hard| hard >= needed), "{count} clients need a limit of {needed} open files; see ulimit -Hn");
    let (few, many) = (site(plan, count / 10).await?, site(plan, count).await?);
    let smbd = if Samba::is_installed() { Some(smbd(count).await?) } else { None };
    let figure = |name: &str, tenure, unit, bar| Figure {
        name: format!("{count} clients: {name}"),
        tenure,
        peer: None,
        unit,
        bar,
        detail: String::new(),
    };
    let growth = |name: &str, value: fn(&Site) -> f64| {
        figure(
            &format!("{name}, beside {} clients", count / 10),
            value(&many) / value(&few),
            "times",
            Some(Bar::AtMost(GROWTH_MAX)),
        )
    };
    let memory =
        figure("memory of all nodes for each client", many.bytes / as_float(count) / 1e3, "kB", Some(Bar::AtMostTimesPeer(0.1)));
    let detail = smbd.map(|(held, _)| format!("the peer is one smbd with {held} clients")).unwrap_or_default();
    Ok(vec![
        Figure { peer: smbd.map(|(_, bytes)| bytes / 1e3), detail, ..memory },
        figure(&format!("all log on and open {LEASES} files"), many.arrival.as_secs_f64(), "s", None),
        figure("p99 of an open", many.p99_ms, "ms", None),
        figure("all have heard of a new file", many.heard.as_secs_f64(), "s", None),
        figure("the leader is killed: all handles are back", many.back.as_secs_f64(), "s", Some(Bar::AtMost(8.0))),
        figure("the leader is killed: handles lost", as_float(few.lost + many.lost), "handles", Some(Bar::AtMost(0.0))),
        growth("memory", |site| site.bytes),
        growth("time to log on", |site| site.arrival.as_secs_f64()),
        growth("time until all handles are back", |site| site.back.as_secs_f64()),
    ])
}

fn as_float(count: usize) -> f64 {
    u32::try_from(count).map_or(f64::MAX, f64::from)
}

fn make_files(top: &Path, clients: usize) -> Result<()> {
    fs::create_dir(top.join("programs"))?;
    (0..HOMES).try_for_each(|home| fs::create_dir_all(top.join(format!("homes/{home}"))))?;
    Ok((0..PROGRAMS).map(program).chain((0..clients).map(document)).try_for_each(|name| fs::write(top.join(name), "text"))?)
}

async fn site(plan: &Plan, count: usize) -> Result<Site> {
    let mut served = Served::start_with(plan.options.clone(), "").await?;
    make_files(&served.path(""), count)?;
    let mut other = served.client(0, u128::MAX, None).await?;
    let nodes = served.addresses().to_vec();
    let memory = |served: &Served| (0..3).map(|node| proportional_size(served.cluster.process(node)?.id())).sum::<Result<f64>>();
    let (before, begun) = (memory(&served)?, Instant::now());
    let arriving = futures::stream::iter(0..count).map(|number| tokio::spawn(Desk::arrive(number, nodes[number % 3])));
    let desks: Vec<Desk> = arriving.buffered(ARRIVING_AT_ONCE).map(|desk| desk?).try_collect().await?;
    let (arrival, bytes) = (begun.elapsed(), memory(&served)? - before);

    let ((report, mut reports), (kill, killed), mut running) = (mpsc::channel(count), watch::channel(None), JoinSet::new());
    let (every, now) = (plan.measure * WORKS_EVERY_ROUNDS, tokio::time::Instant::now());
    for (number, desk) in desks.into_iter().enumerate() {
        let works_at = now + every.mul_f64(as_float(number) / as_float(count));
        running.spawn(live(desk, (number, works_at), (nodes.clone(), killed.clone()), report.clone()));
    }
    let mut next = async || {
        tokio::select! {
            report = timeout(2 * PATIENCE, reports.recv()) => report.ok().flatten().context("the clients wait in vain"),
            Some(ended) = running.join_next() => match ended?? {},
        }
    };
    let mut times = microseconds();
    while times.len() < count as u64 {
        let Report::Opened(took) = next().await? else { bail!("a client has heard of a change that nobody has made") };
        record(&mut times, took);
    }

    let begun = Instant::now();
    opened(&mut other, "new", 1, Handle::Plain).await?;
    for _ in 0..count {
        ensure!(matches!(next().await?, Report::Heard), "a client has lost its connection");
    }
    let (heard, leader) = (begun.elapsed(), served.cluster.leader().await?);

    kill.send_replace(Some(leader));
    let (begun, mut moved, mut lost) = (Instant::now(), 0, 0);
    served.cluster.kill(leader)?;
    while moved < (leader..count).step_by(3).count() {
        if let Report::Moved { lost: own } = next().await? {
            (moved, lost) = (moved + 1, lost + own);
        }
    }
    let back = begun.elapsed();
    running.shutdown().await;
    served.cluster.done();
    Ok(Site { bytes, arrival, p99_ms: milliseconds(&times, 0.99), heard, back, lost })
}

/// A client opens its file once, answers breaks, and moves when its node is killed. It returns only with an error.
async fn live(
    mut desk: Desk,
    (number, works_at): (usize, tokio::time::Instant),
    (nodes, killed): (Vec<SocketAddr>, watch::Receiver<Option<usize>>),
    report: mpsc::Sender<Report>,
) -> Result<std::convert::Infallible> {
    sleep_until(works_at).await;
    report.send(Report::Opened(desk.work().await?)).await?;
    loop {
        match desk.heed().await {
            Ok(true) => report.send(Report::Heard).await?,
            Ok(false) => {}
            Err(error) => {
                let dead = (*killed.borrow()).filter(|dead| *dead == number % 3);
                let dead = dead.with_context(|| format!("a client of a node that runs has failed: {error}"))?;
                let lost = desk.move_to(nodes[(dead + 1 + number / 3 % 2) % 3]).await?;
                report.send(Report::Moved { lost }).await?;
            }
        }
    }
}

/// The clients that one smbd has taken, and its bytes for each.
async fn smbd(count: usize) -> Result<(usize, f64)> {
    let (own, share) = (TempDir::with_prefix("tenure-smbd-")?, TempDir::with_prefix("tenure-share-")?);
    make_files(share.path(), 0)?;
    // smbd grants durable handles only without locks of the host.
    let samba = Samba::with(own.path(), (SHARE, share.path()), "posix locking = no\n")?;
    let mut desks = vec![Desk::arrive(0, samba.address).await?];
    let (before, free, begun) = (samba.memory()?, free_memory()?, Instant::now());
    while desks.len() < count && begun.elapsed() < SMBD_ARRIVALS_FOR && free_memory()? > free / 2 {
        let more = (desks.len()..count).take(4).map(|number| Desk::arrive(number, samba.address));
        desks.extend(futures::future::try_join_all(more).await?);
    }
    Ok((desks.len(), (samba.memory()? - before) / as_float(desks.len() - 1)))
}

/// In KiB.
fn free_memory() -> Result<u64> {
    Ok(Meminfo::from_file("/proc/meminfo")?.mem_available.context("no MemAvailable")? / 1024)
}
