//! A node is stopped in the midst of writes and goes on when others have the file: what it had in its hands may not land on what was written since.

use std::time::Duration;

use anyhow::{Context as _, Result, ensure};
use cluster_tests::cluster::Options;
use cluster_tests::served::{PATIENCE, Served, lease_of, opened};
use lease::{Caching, CreateGuid};
use smb::client::Handle;
use tokio::time::{sleep, timeout};

/// Nodes that are stopped.
const ROUNDS: u64 = 8;
/// What the others write: more than the first client ever comes to.
const SINCE: u64 = 1 << 32;
/// Longer than an SMB server lives without a word to the cluster: the node wakes up when its life is over.
const LONG: Duration = Duration::from_secs(7);
/// Shorter than that: it still takes itself for alive, and its client has gone on elsewhere.
const SHORT: Duration = Duration::from_secs(1);

async fn number(client: &mut smb::client::Client, file: smb_wire::wire::FileId) -> Result<u64> {
    Ok(u64::from_le_bytes(client.read(file, 0, 8).await?.as_slice().try_into()?))
}

/// Stops a node while its client writes, has the client and then another write through the other nodes, and wakes the node up.
///
/// False if the write that the node had not answered has landed on theirs.
async fn overtaken(served: &Served, round: u64, asleep: Duration) -> Result<bool> {
    let home = usize::try_from(round % 3)?;
    let (elsewhere, third) = ((home + 1) % 3, (home + 2) % 3);
    let (name, guid, who) = (format!("file-{round}"), CreateGuid::from_u128(round.into()), u128::from(round) << 8);
    let mut before = served.client(home, who, None).await?;
    let held = opened(&mut before, &name, 1, Handle::Kept(guid)).await?;
    let session = before.session_id();
    let mut acknowledged = 0_u64;
    before.write(held.file_id, 0, &acknowledged.to_le_bytes()).await?;
    let writes = async {
        for next in 1_u64.. {
            before.write(held.file_id, 0, &next.to_le_bytes()).await?;
            acknowledged = next;
        }
        anyhow::Ok(())
    };
    let stops = async {
        // Another moment of a write each time.
        sleep(Duration::from_micros(50_000 + 1_370 * round)).await;
        served.cluster.process(home)?.pause()?;
        // What is sent from here on waits in the node's socket.
        sleep(Duration::from_millis(100)).await;
        anyhow::Ok(())
    };
    tokio::select! {
        ended = writes => ended?,
        stopped = stops => stopped?,
    }

    let mut again = served.client(elsewhere, who, Some(session)).await?;
    let back = opened(&mut again, &name, 1, Handle::Again(guid, held.file_id)).await?;
    ensure!(lease_of(&back) == Some((Caching::RWH.bits(), 1)), "came back to {:?}", back.contexts);
    let found = number(&mut again, back.file_id).await?;
    ensure!((acknowledged..=acknowledged + 1).contains(&found), "{found} is there, and {acknowledged} was acknowledged");
    again.write(back.file_id, 0, &SINCE.to_le_bytes()).await?;

    let mut rival = served.client(third, who + 1, None).await?;
    let obeys = async {
        let notice = again.next_break().await?;
        Ok(again.acknowledge(&notice).await?)
    };
    let ((), other) = timeout(PATIENCE, async { tokio::try_join!(obeys, opened(&mut rival, &name, 2, Handle::Plain)) }).await??;
    ensure!(number(&mut rival, other.file_id).await? == SINCE, "the rival reads something else");
    let newest = SINCE + round;
    rival.write(other.file_id, 0, &newest.to_le_bytes()).await?;

    sleep(asleep).await;
    served.cluster.process(home)?.resume()?;
    if asleep == LONG {
        timeout(PATIENCE, before.until_dropped()).await.context("the node goes on serving its clients")?;
    }
    // When it serves somebody it has done all that it had in its hands.
    let mut witness = served.client(home, who + 2, None).await?;
    let seen = witness.open_for(&name, None, Handle::Plain).await?;
    let found = number(&mut witness, seen.file_id).await?;
    ensure!([newest, acknowledged + 1].contains(&found), "{found} has landed on {newest}, with {acknowledged} acknowledged before");
    Ok(found == newest)
}

#[tokio::test(flavor = "multi_thread")]
async fn a_node_that_was_paused_writes_over_nothing() -> Result<()> {
    let served = Served::start(Options { name: "paused".to_owned(), ..Options::default() }).await?;
    let mut landed = Vec::new();
    for round in 1..=ROUNDS {
        let asleep = if round % 4 == 0 { LONG } else { SHORT };
        // No node can fence a signal between its last check and the write
        // (docs/inside-failover.md). That is rare, while a missing check fails most rounds.
        for own in [round, round + ROUNDS] {
            let is_kept = overtaken(&served, own, asleep).await.with_context(|| format!("round {own}"))?;
            served.cluster.agreement().await?;
            if is_kept {
                break;
            }
            landed.push(own);
        }
    }
    ensure!(landed.len() <= 1, "an old write has landed on newer ones in the rounds {landed:?}");
    served.cluster.done();
    Ok(())
}
