//! `tenure chaos`: a cluster is broken in every way, while clients fight for files; what they saw is checked, and a report written.

pub mod args;
mod catalog;
mod client;
mod faults;
mod figures;
mod files;
mod links;
mod load;
mod partition;
mod record;
mod reigns;
mod report;
mod server;
mod theirs;
mod trimmed;
mod trouble;
mod verdict;
mod watch;

use std::collections::BTreeMap;
use std::path::{Path, PathBuf};
use std::time::{Duration, Instant};

use clap::ValueEnum as _;
use lease::{ServerId, VolumeId};
use rand::RngExt as _;
use rpc::{Dialer, Tls};
use tenure_common::config::Period;
use tenure_common::credentials::load_tls;
use tenure_common::exit::Failure;
use tenure_common::output::{Format, print};
use tenure_sdk::Admin;
use tokio_util::sync::CancellationToken;

use self::args::{Chaos, Fault};
use self::client::Workload;
use self::faults::Faults;
use self::figures::{Figures, Run};
use self::links::Links;
use self::load::Load;
use self::record::{Happenings, History};
use self::reigns::Reign;
use self::theirs::Theirs;
use self::trouble::Trouble;
use self::watch::Watch;
use super::signals::Interrupts;
use super::testbed::watch::caught_up;
use super::testbed::{Scene, Testbed};
use super::timeline::Timeline;
use crate::history::{Check, Violation, violations};

/// How long a client has to answer a break here: longer than a server lives without the cluster, so that whoever cannot be told has lost its
/// connection by then.
const BREAK_TIMEOUT: Duration = Duration::from_secs(4);
/// How long all clients together may work, in minutes. Each adds some thousand events a minute to the history, which is in memory until it is
/// checked.
const CLIENT_MINUTES_MAX: u64 = 96 * 60;
/// Clients beyond this number would measure this process.
const CLIENTS_MAX: u64 = 256;
/// How long a cluster may take to answer, and to be whole again after the last fault.
const PATIENCE: Duration = Duration::from_secs(30);
/// How long clients may take to finish what they do: breaks that nobody answers may stand in a row.
const FINISH_WITHIN: Duration = Duration::from_secs(60);

/// Breaks a cluster and says whether it held.
pub fn run(chaos: &Chaos) -> Result<(), Failure> {
    check(chaos)?;
    let runtime = tokio::runtime::Runtime::new().map_err(|error| Failure::Refused(format!("cannot start threads: {error}")))?;
    let ended = runtime.block_on(play(chaos));
    runtime.shutdown_background();
    let evidence = match ended? {
        Played::Table(figures) => print(&figures, chaos.output).map(|()| (!figures.held).then_some(figures.logs)),
        Played::Files(summary) => {
            print(&summary, chaos.output).map(|()| (!summary.held).then(|| summary.logs.into_iter().chain(summary.kept).collect()))
        }
    };
    let Some(evidence): Option<Vec<PathBuf>> = evidence? else { return Ok(()) };
    let where_to_look: Vec<String> = [&chaos.report].into_iter().chain(&evidence).map(|path| path.display().to_string()).collect();
    Err(Failure::Refused(format!("a check failed; see {}", where_to_look.join(", "))))
}

/// The result of a run.
enum Played {
    Table(Figures),
    Files(files::Summary),
}

/// Finds what makes no sense before anything is started.
fn check(chaos: &Chaos) -> Result<(), Failure> {
    let wrong = |what: String| Err(Failure::Usage(what));
    if chaos.files {
        files::check_arguments(chaos)?;
    }
    if chaos.clients < 2 || chaos.clients > CLIENTS_MAX {
        return wrong(format!(
            "--clients ({}) must be from 2 to {CLIENTS_MAX}: a single client causes no conflicts",
            chaos.clients
        ));
    }
    let longest = Period(Duration::from_secs(CLIENT_MINUTES_MAX / chaos.clients * 60));
    if chaos.duration.0.is_zero() || chaos.duration > longest {
        return wrong(format!(
            "--duration ({}) must be more than 0 and at most {longest} for {} clients, or their history fills the memory",
            chaos.duration, chaos.clients
        ));
    }
    if chaos.report.extension().is_some_and(|extension| extension == "jsonl") {
        return wrong("--report must name the HTML report: the history is written to the same name with .jsonl".to_owned());
    }
    if !chaos.attach.is_empty() {
        theirs::check(&chaos.faults)?;
        if !chaos.yes_use_this_cluster {
            return wrong(format!(
                "this puts load on the cluster at {}{}, and its users may notice: pass --yes-use-this-cluster to confirm",
                chaos.attach.join(", "),
                if chaos.faults.is_empty() { "" } else { " and injects faults into its nodes" }
            ));
        }
    }
    match &chaos.other_build {
        None if chaos.faults.contains(&Fault::Upgrade) => {
            return wrong("the fault 'upgrade' needs --other-build: the tenure binary to upgrade from and downgrade to".to_owned());
        }
        Some(program) if !program.is_file() => {
            return wrong(format!("--other-build {}: there is no such program", program.display()));
        }
        Some(_) | None => {}
    }
    // The report is what all this is for: better to know now that it cannot be written.
    let folder = chaos.report.parent().filter(|folder| !folder.as_os_str().is_empty()).unwrap_or(Path::new("."));
    if chaos.report.is_dir() || !folder.is_dir() {
        return wrong(format!("--report {}: the path must name a file in an existing folder", chaos.report.display()));
    }
    Ok(())
}

/// A cluster, and what is used of it.
struct Target {
    addresses: BTreeMap<u64, String>,
    break_timeout: Duration,
    /// Told apart from whatever else uses the cluster: the run and its volume have this number.
    run: u64,
    /// The SMB servers of the run.
    servers: Vec<ServerId>,
    dialer: Option<Dialer>,
    serves_files: bool,
}

impl Target {
    fn operator(&self, within: Duration) -> Admin {
        Admin::new(self.addresses.values(), within).through(self.dialer.clone())
    }
}

async fn play(chaos: &Chaos) -> Result<Played, Failure> {
    let mut interrupts = Interrupts::listen()?;
    let enough = CancellationToken::new();
    let timeline = Timeline::begin(chaos.output == Format::Table);
    let had_enough = async {
        interrupts.next().await;
        enough.cancel();
        timeline.tell("Interrupted: undoing the faults and writing the report. Interrupt again to quit at once.");
        interrupts.next().await;
    };
    let played = async {
        if chaos.files {
            Box::pin(files::play(chaos, &timeline, &enough)).await.map(Played::Files)
        } else if chaos.attach.is_empty() {
            own(chaos, &timeline, &enough).await.map(Played::Table)
        } else {
            attached(chaos, &timeline, &enough).await.map(Played::Table)
        }
    };
    tokio::select! {
        figures = played => figures,
        () = had_enough => Err(Failure::Refused("interrupted; there is no report".to_owned())),
    }
}

/// The faults for a cluster of this machine. A run on the table draws no drain unless asked to, so that its seeds keep their faults.
fn faults_of(chaos: &Chaos) -> Vec<Fault> {
    let is_default =
        |fault: &Fault| (*fault != Fault::Upgrade || chaos.other_build.is_some()) && (*fault != Fault::Drain || chaos.files);
    if chaos.faults.is_empty() {
        Fault::value_variants().iter().copied().filter(is_default).collect()
    } else {
        chaos.faults.clone()
    }
}

/// Chooses the seed for a cluster of this machine, and announces the run.
fn seed_of(chaos: &Chaos, timeline: &Timeline) -> u64 {
    let seed = chaos.seed.unwrap_or_else(|| rand::rng().random_range(0..1_000_000));
    timeline
        .tell(format!("{} nodes, seed {seed}, {}. Ctrl-C ends it early and still writes the report.", chaos.nodes, chaos.duration));
    seed
}

/// Starts a cluster on this machine, with links that can fail if a fault needs them.
async fn form(chaos: &Chaos, scene: &Scene, timeline: &Timeline) -> Result<(Testbed, Option<Links>, Target), Failure> {
    let linked = faults_of(chaos).iter().any(|fault| matches!(fault, Fault::Partition | Fault::Delay));
    let prepare = async |testbed: &mut Testbed| {
        if let Some(program) = &chaos.other_build {
            testbed.keep_rules_of(program)?;
            testbed.addresses().into_keys().for_each(|node| testbed.run(node, Some(program.clone())));
        }
        if !linked {
            return Ok(None);
        }
        let (links, entrances) = Links::lay(&testbed.addresses()).await?;
        testbed.reroute(entrances);
        Ok(Some(links))
    };
    let (testbed, _, links) = Testbed::form(scene, timeline, prepare).await?;
    let addresses = testbed.addresses();
    let by_number = addresses.iter().map(|(id, address)| (id.get(), address.clone())).collect();
    let servers = (1..).map(ServerId::new).take(addresses.len()).collect();
    Ok((
        testbed,
        links,
        Target { addresses: by_number, break_timeout: scene.break_timeout, run: 1, servers, dialer: None, serves_files: scene.smb },
    ))
}

fn trouble<'a>(
    chaos: &Chaos,
    testbed: &'a Testbed,
    links: Option<Links>,
    told: (&Watch, &Happenings, &Timeline),
    seed: u64,
) -> Trouble<'a> {
    let (faults, other_build) = (Faults::new(told, seed, faults_of(chaos)), chaos.other_build.clone());
    Trouble { testbed, links, faults, other_build, upgrades: 0, serves_files: chaos.files }
}

/// A cluster of this machine, broken by this process.
async fn own(chaos: &Chaos, timeline: &Timeline, enough: &CancellationToken) -> Result<Figures, Failure> {
    let seed = seed_of(chaos, timeline);
    let (nodes, settings, folders) = (chaos.nodes, "timeouts_until_barred = 0\n", Vec::new());
    let (break_timeout, users) = (BREAK_TIMEOUT, String::new());
    let scene = Scene { name: "chaos", nodes, break_timeout, settings, smb: false, nfs: false, pool: None, folders, users };
    let (testbed, links, target) = form(chaos, &scene, timeline).await?;
    let happenings = Happenings::begin_with(&target);
    let until = Instant::now() + chaos.duration.0;
    let mut outcome = watched(chaos, &target, &happenings, seed, async |watch| {
        let mut trouble = trouble(chaos, &testbed, links, (watch, &happenings, timeline), seed);
        let (cluster, calm) = (target.operator(PATIENCE), CancellationToken::new());
        let faults = async {
            let _calm = calm.drop_guard_ref();
            recovered(&testbed, trouble.make(until, enough).await).await
        };
        let (whole, changes) = tokio::join!(faults, catalog::churn(&cluster, &calm));
        let changes = changes.map_err(Failure::Refused);
        if let Ok(made) = changes {
            timeline.tell(format!(
                "The catalog has taken {} meanwhile, and has lost none.",
                tenure_common::output::count(made, "change")
            ));
        }
        (trouble.faults.made, whole.and(changes.map(drop)))
    })
    .await?;
    if let Err(why) = testbed.strike().await {
        outcome.found.push(Violation { check: Check::Cluster, at: happenings.recorder.now(), what: why.to_string() });
    }
    if !outcome.found.is_empty() || chaos.keep_logs {
        outcome.run.logs = testbed.save_logs(|node| chaos.report.with_extension(format!("{node}.log")))?;
    }
    outcome.report()
}

/// Waits until every node has caught up after the last fault, unless making the faults has failed.
async fn recovered(testbed: &Testbed, made: Result<(), Failure>) -> Result<(), Failure> {
    made?;
    let addresses = testbed.addresses();
    let whole = async {
        for node in addresses.keys() {
            caught_up(testbed, &addresses, *node).await?;
        }
        Ok(())
    };
    let whole = tokio::time::timeout(PATIENCE, whole).await;
    whole.unwrap_or_else(|_| Err(Failure::Refused("the cluster did not fully recover after the last fault".to_owned())))
}

/// A cluster of somebody else, who breaks it himself unless he has named faults.
async fn attached(chaos: &Chaos, timeline: &Timeline, enough: &CancellationToken) -> Result<Figures, Failure> {
    let asked: BTreeMap<usize, String> = chaos.attach.iter().cloned().enumerate().collect();
    let mut addresses = BTreeMap::new();
    let tls = load_tls(chaos.tls.as_deref())?;
    let dialer = tls.as_ref().map(Tls::dialer);
    let cluster = Admin::new(&chaos.attach, PATIENCE).through(dialer.clone());
    for (place, answer) in tenure_common::status::nodes::statuses(&cluster, &asked).await {
        addresses.insert(answer.map_err(Failure::unanswered)?.node, asked[&place].clone());
    }
    let breaks = !chaos.faults.is_empty();
    if breaks {
        theirs::consent(&cluster, &addresses, &chaos.faults).await?;
    }
    let run = rand::rng().random_range(1_u64 << 32..1 << 48);
    let servers = match tls {
        None => (run..).map(ServerId::new).take(addresses.len()).collect(),
        Some(tls) => theirs::servers(&cluster, &tls).await?,
    };
    let target = Target { addresses, break_timeout: chaos.break_timeout.0, run, servers, dialer, serves_files: false };
    let seed = chaos.seed.unwrap_or(run);
    let what = if breaks { format!("Injecting faults into its nodes, seed {seed}") } else { "Inject your faults now".to_owned() };
    timeline.tell(format!("Clients work on {}, for {}. {what}; Ctrl-C ends it early.", chaos.attach.join(", "), chaos.duration));
    let happenings = Happenings::begin_with(&target);
    watched(chaos, &target, &happenings, seed, async |watch| {
        if !breaks {
            enough.run_until_cancelled(tokio::time::sleep(chaos.duration.0)).await;
            return (Vec::new(), Ok(()));
        }
        let mut theirs = Theirs {
            cluster,
            addresses: &target.addresses,
            faults: Faults::new((watch, &happenings, timeline), seed, chaos.faults.clone()),
        };
        let whole = theirs.make(Instant::now() + chaos.duration.0, enough).await;
        (theirs.faults.made, whole)
    })
    .await?
    .report()
}

/// What came of a run.
struct Outcome {
    run: Run,
    history: History,
    reigns: Vec<Reign>,
    found: Vec<Violation>,
}

impl Outcome {
    /// Counts, and writes the report.
    fn report(self) -> Result<Figures, Failure> {
        let figures = Figures::of(self.run, &self.history.events, &self.reigns, self.found);
        report::write(&figures, &self.history, &self.reigns)?;
        Ok(figures)
    }
}

/// Puts load on a cluster while it is troubled, and checks what came of it.
async fn watched(
    chaos: &Chaos,
    target: &Target,
    happenings: &Happenings,
    seed: u64,
    trouble: impl AsyncFnOnce(&Watch) -> (Vec<Fault>, Result<(), Failure>),
) -> Result<Outcome, Failure> {
    let (recorder, over) = (&happenings.recorder, CancellationToken::new());
    let watch = Watch::begin(target, happenings, !chaos.attach.is_empty(), &over)?;
    let workload = Workload {
        recorder: recorder.clone(),
        run: target.run,
        volume: VolumeId::new(target.run),
        files: (chaos.clients / 3).max(1),
        // On somebody else's cluster nobody is kept waiting on purpose.
        sleepers: chaos.attach.is_empty(),
        over: CancellationToken::new(),
    };
    let load = Load::begin(target, chaos.clients, seed, &workload);
    let (faults, whole) = trouble(&watch).await;
    let (rested, mut found) = load.finish(FINISH_WITHIN + target.break_timeout).await;
    if let Err(why) = whole {
        found.push(Violation { check: Check::Cluster, at: recorder.now(), what: why.to_string() });
    }
    let history = happenings.take();
    found.extend(violations(&history.events, target.break_timeout));
    found.extend(verdict::tables(target, &history.events, &workload, &rested).await);
    over.cancel();
    let reigns = watch.reigns_so_far();
    let servers_fenced = rested.iter().map(|server| server.lost).sum();
    for server in rested {
        server.end().await;
    }
    let run = Run {
        seed,
        nodes: target.addresses.len(),
        ended: recorder.now(),
        servers_fenced,
        faults,
        logs: Vec::new(),
        report: chaos.report.clone(),
    };
    Ok(Outcome { run, history, reigns, found })
}
