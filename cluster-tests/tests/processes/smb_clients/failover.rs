//! A client that caches everything of a file loses its node, and nothing else.

use anyhow::{Context as _, Result, ensure};
use cluster_tests::cluster::{Cluster, Options};
use cluster_tests::served::{PATIENCE, Served, lease_of, opened};
use lease::{Caching, CreateGuid, LeaseKey};
use smb::client::Handle;
use tokio::time::timeout;

/// The client of a node that is lost comes back through another with all it had; who wants its file meanwhile waits for it, and is served when
/// it has come down; others are hardly held up.
async fn survives(lose: impl AsyncFnOnce(&mut Cluster, usize) -> Result<()>) -> Result<()> {
    let mut served = Served::start(Options { name: "failover".to_owned(), ..Options::default() }).await?;
    let home = served.cluster.leader().await?;
    let (elsewhere, third) = ((home + 1) % 3, (home + 2) % 3);
    let guid = CreateGuid::from_u128(7);
    let mut holder = served.client(home, 1, None).await?;
    let held = holder.open("held", LeaseKey::from_u128(1), Handle::Kept(guid)).await?;
    ensure!(lease_of(&held) == Some((Caching::RWH.bits(), 1)), "granted {:?}", held.contexts);
    let mut bystander = served.client(third, 3, None).await?;

    lose(&mut served.cluster, home).await?;
    timeout(PATIENCE, opened(&mut bystander, "unrelated", 3, Handle::Plain)).await.context("an unrelated open hangs")??;
    let mut again = served.client(elsewhere, 1, Some(holder.session_id())).await?;
    let back = timeout(PATIENCE, opened(&mut again, "held", 1, Handle::Again(guid, held.file_id))).await.context("hangs")??;
    ensure!(back.file_id == held.file_id && lease_of(&back) == lease_of(&held), "came back to {:?}", back.contexts);

    let mut rival = served.client(third, 2, None).await?;
    let obeys = async {
        let notice = again.next_break().await?;
        ensure!((notice.current, notice.new) == (Caching::RWH.bits(), Caching::RH.bits()), "{notice:?}");
        again.acknowledge(&notice).await?;
        Ok(notice.epoch.get())
    };
    let wants = opened(&mut rival, "held", 2, Handle::Plain);
    let (epoch, granted) = timeout(PATIENCE, async { tokio::join!(obeys, wants) }).await.context("a break hangs")?;
    ensure!(epoch? == 2, "the epoch goes on from where it was");
    ensure!(lease_of(&granted?).is_some_and(|(state, _)| state == Caching::RH.bits()), "the rival gets what is left");
    served.cluster.done();
    Ok(())
}

#[tokio::test(flavor = "multi_thread")]
async fn a_client_keeps_its_lease_when_its_node_is_killed() -> Result<()> {
    survives(async |cluster: &mut Cluster, node| cluster.kill(node)).await
}

#[tokio::test(flavor = "multi_thread")]
async fn a_client_keeps_its_lease_when_its_node_hangs() -> Result<()> {
    survives(async |cluster: &mut Cluster, node| Ok(cluster.process(node)?.pause()?)).await
}
