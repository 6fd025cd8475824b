//! A leader whose disk does not sync any more: with an error it stops, and while it hangs somebody else leads. Nothing that was granted is lost.
//! If all disks are slow, no other node would do better, and it leads on.

use std::time::{Duration, Instant};

use anyhow::{Result, ensure};
use cluster_tests::caller::{self, Answered, Caller, HANDLE, READ, Via, WRITE, id16};
use cluster_tests::cluster::{Cluster, Options, Syncs};
use tokio::time::sleep;

const RWH: u32 = READ | WRITE | HANDLE;
/// How long a node may take to end.
const END_LIMIT: Duration = Duration::from_secs(30);
/// How long a sync takes on a disk that is busy: longer than the others wait for a sign of the leader before they elect another.
const SLOW_SYNC: Duration = Duration::from_millis(600);
/// How many files are opened meanwhile, one after the other.
const SLOW_OPENS: u64 = 10;

/// Three nodes whose syncs the test has in its hands, and a client with some leases.
async fn begin() -> Result<(Cluster, Caller, u64, Vec<Answered>)> {
    let cluster = Cluster::start(Options { syncs: true, ..Options::default() }).await?;
    let caller = Caller::start(&cluster.endpoints(), 1).await?;
    let session = caller.session(id16(1), 1).await?;
    let mut granted = Vec::new();
    for file in 1..=20_u64 {
        granted.push(caller.open(Via::Any(0), caller::open(session, file.into(), id16(100 + file), RWH)).await?);
    }
    Ok((cluster, caller, session, granted))
}

/// The leader's disk does so from now on, and a client opens a file through another node: the leader can not answer. Who led.
async fn spoil(cluster: &Cluster, caller: &Caller, session: u64, how: Syncs, granted: &mut Vec<Answered>) -> Result<usize> {
    let leader = cluster.leader().await?;
    cluster.sync(leader, how)?;
    granted.push(caller.open(Via::Any((leader + 1) % 3), caller::open(session, 50, id16(150), RWH)).await?);
    Ok(leader)
}

/// Every answer is still the answer.
async fn check(cluster: &Cluster, caller: &Caller, granted: &[Answered]) -> Result<()> {
    cluster.agreement().await?;
    for was in granted {
        let is = caller.open_as(was.sequence, Via::Any(0), was.open.clone()).await?;
        ensure!(is.result == was.result, "it is {is:?}, and was {was:?}");
    }
    Ok(())
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_leader_that_cannot_sync_stops() -> Result<()> {
    let (mut cluster, caller, session, mut granted) = begin().await?;
    let leader = spoil(&cluster, &caller, session, Syncs::Fail, &mut granted).await?;
    let deadline = Instant::now() + END_LIMIT;
    let status = loop {
        if let Some(status) = cluster.ended(leader)? {
            break status;
        }
        ensure!(Instant::now() < deadline, "it goes on with a disk that fails: {}", cluster.log(leader));
        sleep(Duration::from_millis(20)).await;
    };
    ensure!(status.code() == Some(1) && !cluster.log(leader).contains("panicked"), "{status}: {}", cluster.log(leader));
    cluster.leader_but(Some(leader)).await?;
    cluster.sync(leader, Syncs::Work)?;
    cluster.start_node(leader)?;
    check(&cluster, &caller, &granted).await?;
    cluster.done();
    Ok(())
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn while_the_leaders_disk_hangs_another_leads() -> Result<()> {
    let (mut cluster, caller, session, mut granted) = begin().await?;
    let leader = spoil(&cluster, &caller, session, Syncs::Hang, &mut granted).await?;
    ensure!(cluster.leader_but(Some(leader)).await? != leader);
    cluster.sync(leader, Syncs::Work)?;
    if cluster.ended(leader)?.is_some() {
        // On a busy machine it may have taken so long that the node gave its disk up.
        cluster.start_node(leader)?;
    }
    check(&cluster, &caller, &granted).await?;
    cluster.done();
    Ok(())
}

/// Shares and logs are on the same disks, and a client copies large files.
#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn while_all_disks_are_slow_the_leader_stays() -> Result<()> {
    let (cluster, caller, session, mut granted) = begin().await?;
    let (leader, before) = (cluster.leader().await?, cluster.agreement().await?);
    let term = cluster.status(leader).await?.term;
    for node in 0..cluster.len() {
        cluster.sync(node, Syncs::Take(SLOW_SYNC))?;
    }
    for file in 100..100 + SLOW_OPENS {
        granted.push(caller.open(Via::Any(0), caller::open(session, file.into(), id16(100 + file), RWH)).await?);
    }
    let status = cluster.status(leader).await?;
    ensure!(status.term == term, "the cluster went from term {term} to {}: {}", status.term, cluster.log(leader));
    ensure!(status.applied_index > before.0, "nothing was done");
    for node in 0..cluster.len() {
        cluster.sync(node, Syncs::Work)?;
    }
    check(&cluster, &caller, &granted).await?;
    cluster.done();
    Ok(())
}

/// A vote counts when it is on disk, which takes longer here than anybody waits for a leader.
#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn while_all_disks_are_slow_a_leader_that_dies_has_a_successor() -> Result<()> {
    let (mut cluster, caller, session, mut granted) = begin().await?;
    let leader = cluster.leader().await?;
    for node in 0..cluster.len() {
        cluster.sync(node, Syncs::Take(SLOW_SYNC))?;
    }
    cluster.kill(leader)?;
    cluster.leader_but(Some(leader)).await?;
    granted.push(caller.open(Via::Any((leader + 1) % 3), caller::open(session, 50, id16(150), RWH)).await?);
    for node in 0..cluster.len() {
        cluster.sync(node, Syncs::Work)?;
    }
    cluster.start_node(leader)?;
    check(&cluster, &caller, &granted).await?;
    cluster.done();
    Ok(())
}
