//! One node of three is stopped, its disk damages its folder, and it starts again: it refuses and says why, or sets the damaged part aside, and
//! every acknowledged lease is there on all nodes that run.
//!
//! `DAMAGES=200 cargo test -p cluster-tests --test processes damage -- --nocapture` tries as many, and prints what became of them.

use std::time::{Duration, Instant};

use anyhow::{Context as _, Result, ensure};
use cluster_tests::caller::{self, Answered, Caller, HANDLE, READ, Via, WRITE, id16};
use cluster_tests::cluster::{Cluster, Options};
use raft::testing::damage::{Damage, Tally, Verdict, copy_folder};
use tokio::time::sleep;

const RWH: u32 = READ | WRITE | HANDLE;
/// How many are tried unless `DAMAGES` says otherwise: each part twice.
const DAMAGES: u64 = 14;
/// How long a node may take to refuse, or to answer.
const START_LIMIT: Duration = Duration::from_secs(30);

fn options() -> Options {
    Options { checkpoint_interval: Duration::from_millis(100), extra: "snapshot_entries = 40\n".to_owned(), ..Options::default() }
}

/// Opens one file after the other.
async fn open_all(caller: &Caller, session: u64, files: std::ops::Range<u64>) -> Result<Vec<Answered>> {
    let mut answered = Vec::new();
    for file in files {
        answered.push(caller.open(Via::Any(0), caller::open(session, file.into(), id16(1000 + file), RWH)).await?);
    }
    Ok(answered)
}

/// Starts a node on a damaged folder: refused with a reason, or it answers and has come to the same table as the others.
async fn start_damaged(cluster: &mut Cluster, index: usize) -> Result<Verdict> {
    let said_before = cluster.log(index).len();
    cluster.start_node(index)?;
    let deadline = Instant::now() + START_LIMIT;
    loop {
        if let Some(status) = cluster.ended(index)? {
            let said = cluster.log(index).split_off(said_before);
            ensure!(!status.success() && !said.contains("panicked"), "it ended with {status}: {said}");
            ensure!(["damaged", "belongs to", "format", "cannot"].iter().any(|word| said.contains(word)), "no reason: {said}");
            return Ok(Verdict::Refused);
        }
        if cluster.status(index).await.is_ok() {
            cluster.agreement().await?;
            return Ok(Verdict::of_started(&cluster.data(index))?);
        }
        ensure!(Instant::now() < deadline, "it neither answers nor ends");
        sleep(Duration::from_millis(20)).await;
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_node_with_a_damaged_disk_loses_no_lease_of_the_cluster() -> Result<()> {
    let count = std::env::var("DAMAGES").map_or(Ok(DAMAGES), |count| count.parse()).context("DAMAGES is a number")?;
    let mut cluster = Cluster::start(options()).await?;
    let caller = Caller::start(&cluster.endpoints(), 1).await?;
    let session = caller.session(id16(1), 1).await?;
    let mut answered = open_all(&caller, session, 1..120).await?;
    let mut tally = Tally::default();
    for number in 0..count {
        let index = usize::try_from(number % 3)?;
        cluster.terminate(index)?;
        let (data, whole) = (cluster.data(index), cluster.data(index).with_extension("whole"));
        copy_folder(&data, &whole)?;
        let damage = Damage::inflict(&data, number)?;
        // The others go on meanwhile.
        answered.extend(open_all(&caller, session, 1000 + number..1001 + number).await?);
        let verdict = start_damaged(&mut cluster, index).await.with_context(|| format!("number {number}, {damage}"))?;
        tally.add(damage.part, verdict);
        if verdict == Verdict::Refused {
            // It has not voted since it was stopped, so that a copy of then is as good as its folder.
            copy_folder(&whole, &data)?;
            cluster.start_node(index)?;
            cluster.agreement().await?;
        }
    }
    println!("{tally}");
    for (was, node) in answered.iter().zip((0..3).cycle()) {
        let is = caller.open_as(was.sequence, Via::Only(node), was.open.clone()).await?;
        ensure!(is.result == was.result, "n{} answers {is:?}, and it was {was:?}", node + 1);
    }
    cluster.agreement().await?;
    ensure!(tally.count(Verdict::Refused) > 0 && tally.count(Verdict::Harmless) > 0, "all the same:\n{tally}");
    cluster.done();
    Ok(())
}
