//! File operations as a client sees them that others wrote: Samba's libsmbclient and smbclient, on three nodes and on Samba's own server by turns.

mod client;
mod early;

use std::path::{Path, PathBuf};
use std::time::Instant;

use anyhow::{Result, ensure};
use tempfile::TempDir;
use tokio::time::{Duration, sleep};

use super::figures::Plan;
use super::load::median;
use super::report::{Bar, Figure};
use crate::cluster::{Cluster, Options, Smb};
use crate::conformance::samba::Samba;
use crate::conformance::{ready, users};
use crate::ports;
use client::{Clients, Times};

/// The share, on both sides.
const SHARE: &str = "bench";
/// A second share of the nodes, with early answers.
const EARLY: &str = "early";
/// Clients at once.
const CLIENTS: [usize; 3] = [1, 8, 64];
/// Clients at once that put small files, get them and delete them.
const SMALL_FILE_CLIENTS: usize = 32;
/// How long the nodes take to agree on the newest rules, by which servers use files freely.
const RULES_AGREED: Duration = Duration::from_secs(6);
/// Entries that the nodes write for themselves meanwhile may make an operation look as if it took so much more than a whole number.
const ROUNDING: f64 = 0.25;

/// An operation of the client program.
struct Operation {
    /// What the program calls it.
    argument: &'static str,
    name: &'static str,
    /// How many times smbd's time one client may wait.
    times_peer: Option<f64>,
    /// How many log entries it may take.
    entries: Option<f64>,
}

const fn operation(argument: &'static str, name: &'static str, times_peer: Option<f64>, entries: Option<f64>) -> Operation {
    Operation { argument, name, times_peer, entries }
}

/// Those that are measured with every number of clients.
const OPERATIONS: [Operation; 10] = [
    operation("read4", "read 4 KiB", Some(1.4), Some(0.0)),
    operation("write4", "write 4 KiB", Some(1.4), Some(0.0)),
    operation("read64", "read 64 KiB", Some(1.4), Some(0.0)),
    operation("write64", "write 64 KiB", Some(1.4), Some(0.0)),
    operation("stat", "look at attributes", Some(2.0), Some(0.0)),
    operation("open", "open, read 4 KiB, close", Some(5.5), Some(2.0)),
    operation("create", "create, write 4 KiB, close", Some(5.0), Some(3.0)),
    operation("rename", "rename", None, Some(4.0)),
    operation("unlink", "delete", None, Some(4.0)),
    operation("mkdir", "make a folder", None, Some(1.0)),
];

/// Both servers.
struct Bench<'a> {
    plan: &'a Plan,
    clients: Clients,
    folder: PathBuf,
    cluster: Cluster,
    leader: usize,
    /// The addresses of the nodes, the leader's first.
    ours: Vec<String>,
    /// The address of smbd.
    theirs: Vec<String>,
    /// Samba's server ends with this.
    _samba: Samba,
}

/// One operation on both.
#[derive(Default)]
struct Compared {
    ours: Vec<Times>,
    theirs: Vec<Times>,
    entries: Vec<f64>,
}

/// Measures nodes and smbd by turns. Both have to be there: Debian's `samba`, `smbclient`, `libsmbclient-dev` and a C compiler.
pub async fn measure(plan: &Plan) -> Result<Vec<Figure>> {
    let folder = TempDir::with_prefix("tenure-files-")?;
    let bench = Bench::start(plan, folder.path()).await?;
    let mut figures = Vec::new();
    for operation in &OPERATIONS {
        for clients in CLIENTS {
            figures.extend(bench.operation(operation, clients).await?);
        }
    }
    for operation in &OPERATIONS[..4] {
        figures.push(bench.through_two_nodes(operation).await?);
    }
    figures.push(bench.small_files(SHARE, "small", "in one folder", None).await?);
    figures.extend(bench.early_answers().await?);
    figures.push(bench.large_folder().await?);
    figures.extend(bench.large_file().await?);
    bench.cluster.done();
    Ok(figures)
}

impl Bench<'_> {
    async fn start<'a>(plan: &'a Plan, folder: &Path) -> Result<Bench<'a>> {
        ensure!(Samba::is_installed(), "these figures stand beside smbd's: apt-get install samba smbclient libsmbclient-dev gcc");
        let clients = Clients::build(folder).await?;
        let [ours, early, theirs, own] = ["ours", EARLY, "theirs", "samba"].map(|name| folder.join(name));
        for path in [&ours, &early, &theirs, &own] {
            std::fs::create_dir(path)?;
        }
        std::fs::set_permissions(folder, std::os::unix::fs::PermissionsExt::from_mode(0o755))?;
        for path in [&ours, &early, &theirs] {
            std::fs::create_dir(path.join("small"))?;
            (0..SMALL_FILE_CLIENTS).try_for_each(|client| std::fs::create_dir(path.join(format!("own{client}"))))?;
        }
        let addresses = ports::same_port(3)?;
        let smb = Smb {
            addresses: addresses.clone(),
            users: users(folder)?,
            shares: vec![
                (SHARE.to_owned(), ours, "early_answers = false".to_owned()),
                (EARLY.to_owned(), early, "early_answers = true".to_owned()),
            ],
            runner: None,
        };
        let cluster = Cluster::start(Options { smb: Some(smb), ..plan.options.clone() }).await?;
        ready(&addresses).await?;
        let samba = Samba::plain(&own, (SHARE, &theirs))?;
        ready(&[samba.address]).await?;
        sleep(RULES_AGREED).await;
        let leader = cluster.leader().await?;
        let ours = (0..3).map(|step| addresses[(leader + step) % 3].to_string()).collect();
        let theirs = vec![samba.address.to_string()];
        Ok(Bench { plan, clients, folder: folder.to_owned(), cluster, leader, ours, theirs, _samba: samba })
    }

    /// How often each client does something, if so many do it at once.
    fn count(&self, clients: usize) -> usize {
        (self.plan.singles / 2 / clients).max(5)
    }

    /// The last entry that the leader has carried out.
    async fn applied(&self) -> Result<u64> {
        Ok(self.cluster.status(self.leader).await?.applied_index)
    }

    /// An operation on both by turns, in a folder of the share.
    async fn compare(&self, argument: &str, clients: usize, folder: &str) -> Result<Compared> {
        self.compare_times(self.count(clients), argument, clients, (SHARE, folder)).await
    }

    /// Compares both sides when each client does something `count` times.
    async fn compare_times(&self, count: usize, argument: &str, clients: usize, (share, folder): (&str, &str)) -> Result<Compared> {
        let mut compared = Compared::default();
        for _ in 0..self.plan.rounds {
            let run = self.clients.start(&self.ours, &format!("{share}/{folder}"), argument, clients, count).await?;
            let before = self.applied().await?;
            let (times, run) = run.go().await?;
            compared.entries.push((self.applied().await? - before) as f64 / (count * clients) as f64);
            run.end().await?;
            compared.ours.push(times);
            let run = self.clients.start(&self.theirs, &format!("{SHARE}/{folder}"), argument, clients, count).await?;
            let (times, run) = run.go().await?;
            run.end().await?;
            compared.theirs.push(times);
        }
        Ok(compared)
    }

    async fn operation(&self, operation: &Operation, clients: usize) -> Result<Vec<Figure>> {
        let compared = self.compare(operation.argument, clients, "small").await?;
        let alone = clients == 1;
        let time = Figure {
            name: format!("{}, {clients} at once", operation.name),
            tenure: compared.ours(|times| times.median),
            peer: Some(compared.theirs(|times| times.median)),
            unit: "µs",
            bar: operation.times_peer.filter(|_| alone).map(Bar::AtMostTimesPeer),
            detail: "median; the peer is smbd".to_owned(),
        };
        let entries = Figure {
            name: format!("log entries: {}", operation.name),
            tenure: median(compared.entries),
            peer: None,
            unit: "entries",
            bar: operation.entries.map(|entries| Bar::AtMost(entries + ROUNDING)),
            detail: "with those that nobody waits for".to_owned(),
        };
        Ok(if alone { vec![time, entries] } else { vec![time] })
    }

    /// The same while the file is open through another node too, by a client that caches nothing.
    async fn through_two_nodes(&self, operation: &Operation) -> Result<Figure> {
        let folder = format!("{SHARE}/small");
        let [ours, theirs] = [&self.ours[1..2], &self.theirs[..]];
        let holders =
            [self.clients.start(ours, &folder, "hold", 1, 1).await?, self.clients.start(theirs, &folder, "hold", 1, 1).await?];
        let compared = self.compare(operation.argument, 1, "small").await?;
        for holder in holders {
            holder.go().await?.1.end().await?;
        }
        Ok(Figure {
            name: format!("{}, the file is open through another node too", operation.name),
            tenure: compared.ours(|times| times.median),
            peer: Some(compared.theirs(|times| times.median)),
            unit: "µs",
            bar: operation.times_peer.map(Bar::AtMostTimesPeer),
            detail: format!("median; {:.2} log entries each", median(compared.entries)),
        })
    }

    async fn small_files(&self, share: &str, folder: &str, place: &str, bar: Option<Bar>) -> Result<Figure> {
        // Long enough that it makes no difference when the clients begin, and that the last one finishes alone.
        let count = (self.plan.singles / 5).max(5);
        let compared = self.compare_times(count, "small", SMALL_FILE_CLIENTS, (share, folder)).await?;
        let files = (count * SMALL_FILE_CLIENTS) as f64;
        Ok(Figure {
            name: format!("files of 4 KiB put, got and deleted by {SMALL_FILE_CLIENTS} clients {place}"),
            tenure: files / compared.ours(|times| times.all) * 1e6,
            peer: Some(files / compared.theirs(|times| times.all) * 1e6),
            unit: "/s",
            bar,
            detail: format!("{:.2} log entries for each file", median(compared.entries)),
        })
    }

    /// A new file among many, beside one among few.
    async fn large_folder(&self) -> Result<Figure> {
        let files = self.plan.folder_files;
        for side in ["ours", "theirs"] {
            for (folder, files) in [("few", 10), ("many", files)] {
                let path = self.folder.join(side).join(folder);
                std::fs::create_dir(&path)?;
                for number in 0..files {
                    std::fs::File::create(path.join(format!("file {number:06}.dat")))?;
                }
            }
        }
        let few = self.compare("create", 1, "few").await?;
        let many = self.compare("create", 1, "many").await?;
        Ok(Figure {
            name: format!("a new file in a folder of {files}, beside one in a folder of 10"),
            tenure: many.ours(|times| times.median) / few.ours(|times| times.median),
            peer: Some(many.theirs(|times| times.median) / few.theirs(|times| times.median)),
            unit: "times",
            bar: Some(Bar::AtMost(1.5)),
            detail: format!("{:.0} µs and {:.0} µs", many.ours(|times| times.median), few.ours(|times| times.median)),
        })
    }

    /// One file in and out through one connection.
    async fn large_file(&self) -> Result<[Figure; 2]> {
        let bytes = self.plan.large_file_bytes;
        let file = self.folder.join("large");
        std::fs::write(&file, vec![b'x'; usize::try_from(bytes)?])?;
        let mut rates = [[Vec::new(), Vec::new()], [Vec::new(), Vec::new()]];
        // The first round does not count: a virtual machine has to get the memory for so large a file from its host. Whoever comes first in a later
        // one may have to wait for some of it too, so they take turns.
        for round in 0..=self.plan.rounds.next_multiple_of(2) {
            let mut sides = [(0, &self.ours), (1, &self.theirs)];
            sides.rotate_left(round % 2);
            for (side, addresses) in sides {
                for (way, command) in ["put large", "get large /dev/null"].into_iter().enumerate() {
                    let begun = Instant::now();
                    client::smbclient(&addresses[0], SHARE, command, &self.folder).await?;
                    if round > 0 {
                        rates[way][side].push(bytes as f64 / 1e6 / begun.elapsed().as_secs_f64());
                    }
                }
                client::smbclient(&addresses[0], SHARE, "del large", &self.folder).await?;
            }
        }
        let figure = |way: &str, [ours, theirs]: [Vec<f64>; 2]| Figure {
            name: format!("a file of {} MiB {way} one connection", bytes >> 20),
            tenure: median(ours),
            peer: Some(median(theirs)),
            unit: "MB/s",
            bar: Some(Bar::AtLeastTimesPeer(1.0)),
            detail: "smbclient".to_owned(),
        };
        let [into, out] = rates;
        Ok([figure("in through", into), figure("out through", out)])
    }
}

impl Compared {
    fn ours(&self, value: fn(&Times) -> f64) -> f64 {
        median(self.ours.iter().map(value).collect())
    }

    fn theirs(&self, value: fn(&Times) -> f64) -> f64 {
        median(self.theirs.iter().map(value).collect())
    }
}
