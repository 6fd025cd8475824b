//! `tenure demo`: three nodes on this machine lose one in the middle of a file copy, and then lose their leader in the middle of a lease break.

mod actors;
mod checks;
mod copy;
mod nfs;
mod pool;
mod pulse;
mod smb;
mod story;

use std::collections::BTreeMap;
use std::time::Duration;

use clap::Args;
use raft::types::NodeId;
use tenure_common::config::Period;
use tenure_common::exit::Failure;

use self::actors::{Gateway, within};
use self::story::Story;
use super::ledger::Ledger;
use super::signals::Interrupts;
use super::testbed::watch::Leadership;
use super::testbed::{Scene, Testbed};
use super::timeline::{Mood, Timeline, spoken};

/// How long an SMB server lives after it is heard of last. One of a cluster that is kept cannot renew, since it ends with the
/// demonstration; its leases are there to be looked at a while longer.
const TTL: Duration = Duration::from_secs(5);
const TTL_KEPT: Duration = Duration::from_secs(600);
/// A shorter one would leave the story no time for the death of the leader.
const BREAK_TIMEOUT_MIN: Duration = Duration::from_secs(2);

/// The arguments of `tenure demo`.
#[derive(Debug, Args)]
pub struct Demo {
    /// Leave the cluster running at the end and print how to talk to it
    #[arg(long)]
    pub(crate) keep: bool,
    /// How long a client has to acknowledge a break; a real cluster gives it 35s
    #[arg(long, value_name = "TIME", default_value = "3s")]
    pub(crate) break_timeout: Period,
    /// Serve a folder over SMB through all three nodes, and kill the one that a client is on
    #[arg(long)]
    pub(crate) smb: bool,
    /// Serve a folder with SMB and NFS, and let an NFS write break an SMB lease
    #[arg(long, conflicts_with = "smb")]
    pub(crate) nfs: bool,
}

/// Plays the demonstration; succeeds only if everything went as promised.
pub fn run(demo: &Demo) -> Result<(), Failure> {
    if demo.break_timeout.0 < BREAK_TIMEOUT_MIN {
        return Err(Failure::Usage(format!(
            "--break-timeout ({}) must be at least {}: the leader has to die before the break does",
            demo.break_timeout,
            Period(BREAK_TIMEOUT_MIN)
        )));
    }
    let runtime = tokio::runtime::Runtime::new().map_err(|error| Failure::Refused(format!("cannot start threads: {error}")))?;
    let ended = runtime.block_on(async {
        tokio::select! {
            ended = play(demo) => ended,
            interrupted = interrupted() => Err(interrupted),
        }
    });
    runtime.shutdown_background();
    ended
}

/// Resolves when somebody wants the demonstration to end.
async fn interrupted() -> Failure {
    match Interrupts::listen() {
        Ok(mut interrupts) => interrupts.next().await,
        Err(failure) => return failure,
    }
    Failure::Refused("interrupted; the nodes are ended and their folder is removed".to_owned())
}

async fn play(demo: &Demo) -> Result<(), Failure> {
    let timeline = Timeline::begin(true);
    if !demo.smb && !demo.nfs {
        copy_a_file(&timeline, demo).await?;
    }
    timeline.tell(if demo.nfs {
        "Tenure serves one folder with SMB and NFS. Watch a write of an NFS client break the lease of an SMB client."
    } else if demo.smb {
        "Tenure serves one folder over SMB through three nodes. Watch a client keep what it caches while its node is killed."
    } else {
        "\nThat works because all nodes know every lease. Now watch the leases themselves, on a new cluster: two SMB servers use it while\n\
         its leader is killed. With a lease, a client caches reads (R), writes (W) and its handle (H)."
    });
    timeline.tell(format!(
        "A client has {} to answer a break here, so that nobody waits long (--break-timeout); a real cluster gives it 35 s.",
        spoken(demo.break_timeout.0)
    ));
    timeline.act("A cluster of three");
    let pool = demo.smb.then(|| pool::choose(&timeline)).flatten();
    let scene = Scene {
        name: "demo",
        nodes: 3,
        break_timeout: demo.break_timeout.0,
        settings: "",
        smb: demo.smb || demo.nfs,
        nfs: demo.nfs,
        pool,
        folders: Vec::new(),
        users: String::new(),
    };
    let (testbed, leader, ()) = Testbed::form(&scene, &timeline, async |_| Ok(())).await?;
    let played = if demo.nfs {
        nfs::play(&timeline, &testbed).await
    } else if demo.smb {
        smb::play(&timeline, &testbed, leader, scene.pool.map(|pool| pool.ip), demo.keep).await
    } else {
        perform(&timeline, &testbed, leader, demo).await
    };
    if let Err(failure) = played {
        timeline.say(Mood::Bad, "demo", &failure);
        return Err(testbed.explained(failure));
    }
    if demo.keep { keep(&timeline, testbed) } else { close(&timeline, testbed).await }
}

/// Plays the file copy on a cluster of its own, because the story of the break checks every lease in its table.
async fn copy_a_file(timeline: &Timeline, demo: &Demo) -> Result<(), Failure> {
    timeline.tell("Tenure is one file server on several machines. Watch a client copy a file while its node is killed.");
    timeline.act("Three nodes serve one folder");
    let (break_timeout, folders) = (demo.break_timeout.0, Vec::new());
    let scene = Scene {
        name: "demo",
        nodes: 3,
        break_timeout,
        settings: "",
        smb: true,
        nfs: false,
        pool: None,
        folders,
        users: String::new(),
    };
    let (testbed, leader, ()) = Testbed::form(&scene, timeline, async |_| Ok(())).await?;
    copy::play(timeline, &testbed, leader).await.map_err(|failure| testbed.explained(failure))
}

/// The story and the checks.
async fn perform(timeline: &Timeline, testbed: &Testbed, leader: Leadership, demo: &Demo) -> Result<(), Failure> {
    let addresses = testbed.addresses();
    let other = *addresses.keys().find(|id| **id != leader.node).expect("there are three nodes");
    let ttl = if demo.keep { TTL_KEPT } else { TTL };
    // The other server's node comes last, so that the two are attached to different nodes after the leader's death too.
    let last = |id: &NodeId| if *id == leader.node { 0 } else { 1 + u8::from(*id == other) };
    let first = Gateway::start(1, sorted(&addresses, last), ttl).await?;
    timeline.say(Mood::Plain, &first.name, format!("is an SMB server and attached to {}, the leader", leader.node));
    let second = Gateway::start(2, sorted(&addresses, |id| u8::from(*id != other)), ttl).await?;
    timeline.say(Mood::Plain, &second.name, format!("is another one, attached to {other}"));
    let ledger = Ledger::default();
    let break_timeout = demo.break_timeout.0;
    let mut story = Story { timeline, testbed, break_timeout, addresses, ledger, first, second };
    story.play().await?;
    checks::check(timeline, &story.addresses, &story.ledger).await?;
    if !demo.keep {
        let Story { first, second, .. } = story;
        within("an SMB server to stop", first.server.stop()).await?;
        within("an SMB server to stop", second.server.stop()).await?;
    }
    Ok(())
}

/// All addresses, in the order of these ranks of their nodes.
fn sorted(addresses: &BTreeMap<NodeId, String>, rank: impl Fn(&NodeId) -> u8) -> Vec<String> {
    let mut nodes: Vec<&NodeId> = addresses.keys().collect();
    nodes.sort_by_key(|id| rank(id));
    nodes.into_iter().map(|id| addresses[id].clone()).collect()
}

/// Ends the nodes in order; the folder goes with the stage.
async fn close(timeline: &Timeline, testbed: Testbed) -> Result<(), Failure> {
    timeline.wait("the nodes stop", None, testbed.strike()).await?;
    drop(testbed);
    timeline.tell("\nAll held. The nodes have stopped and their folder is removed; with --keep they go on, for you to try.");
    let binary = program();
    timeline.tell(format!("\nTry next:\n\n  {binary} demo --smb --keep    # leaves a share running for your own SMB client"));
    timeline.tell(format!("  {binary} chaos --files        # kills nodes under SMB and NFS clients, and checks what they saw"));
    timeline.tell("\ndocs/quick-start.md makes three machines one file server.");
    Ok(())
}

/// The path of this program, which may not be installed.
fn program() -> String {
    std::env::current_exe().map_or_else(|_| "tenure".to_owned(), |path| path.display().to_string())
}

/// Leaves the cluster running, and says how to talk to it.
fn keep(timeline: &Timeline, testbed: Testbed) -> Result<(), Failure> {
    let (addresses, smb) = (testbed.addresses(), testbed.smb());
    let endpoints = addresses.values().cloned().collect::<Vec<_>>().join(",");
    let (folder, processes) = testbed.keep()?;
    let binary = program();
    let processes = processes.values().map(ToString::to_string).collect::<Vec<_>>().join(" ");
    if smb.is_empty() {
        timeline.tell(
            "\nAll held, and the cluster goes on running. Its leases stay for ten minutes: their SMB servers have ended with the demo.",
        );
    } else {
        timeline.tell("\nAll held, and the cluster goes on running. Try it with any SMB client, through any node:\n");
        smb::commands(smb.values()).for_each(|command| timeline.tell(format!("  {command}")));
    }
    timeline.tell(format!("\n  export TENURE_ENDPOINTS={endpoints}"));
    timeline.tell(format!("  {binary} status\n  {binary} lease list\n  {binary} state hash\n  {binary} leader transfer"));
    timeline.tell("\nTo stop it and remove what it wrote:");
    timeline.tell(format!("\n  kill {processes} && sleep 3 && rm -r {}", folder.display()));
    Ok(())
}
