//! Clients can tell two clusters apart, and see all nodes of one cluster as one server.

use std::time::Duration;

use anyhow::{Context as _, Result, ensure};
use cluster_tests::cluster::Options;
use cluster_tests::served::{PATIENCE, Served, opened};
use lease::NodeId;
use smb::client::Handle;
use tenure_sdk::Admin;
use tokio::time::{sleep, timeout};

/// The ServerGuid, which every node has to send alike.
async fn guid(served: &Served) -> Result<[u8; 16]> {
    let guid = served.client(0, 1, None).await?.server_guid();
    for node in 1..served.cluster.len() {
        ensure!(served.client(node, 1, None).await?.server_guid() == guid, "node {node} sends another GUID");
    }
    Ok(guid)
}

async fn first_file_id(served: &Served) -> Result<u64> {
    Ok(opened(&mut served.client(0, 2, None).await?, "first", 1, Handle::Plain).await?.file_id.persistent)
}

fn restart(served: &mut Served, node: usize) -> Result<()> {
    served.cluster.kill(node)?;
    served.cluster.start_node(node)
}

async fn until(what: &str, mut holds: impl AsyncFnMut() -> bool) -> Result<()> {
    let waiting = async {
        while !holds().await {
            sleep(Duration::from_millis(50)).await;
        }
    };
    timeout(PATIENCE, waiting).await.with_context(|| format!("in vain: {what}"))
}

#[tokio::test(flavor = "multi_thread")]
async fn two_clusters_of_one_name_differ_and_a_restart_changes_nothing() -> Result<()> {
    let other = Served::start(Options::default()).await?;
    let (other_guid, other_id) = (guid(&other).await?, first_file_id(&other).await?);
    other.cluster.done();

    let mut served = Served::start(Options::default()).await?;
    let own = guid(&served).await?;
    ensure!(own != other_guid, "both send {own:x?}");
    ensure!(first_file_id(&served).await? != other_id, "both begin with the file id {other_id}");
    for node in 0..3 {
        restart(&mut served, node)?;
    }
    ensure!(guid(&served).await? == own, "the GUID has changed");
    served.cluster.done();
    Ok(())
}

#[tokio::test(flavor = "multi_thread")]
async fn a_dead_nodes_server_is_listed_until_the_node_is_removed() -> Result<()> {
    let mut served = Served::start(Options::default()).await?;
    guid(&served).await?;
    served.cluster.kill(2)?;
    let admin = Admin::new([0, 1].map(|node| served.cluster.endpoint(node)), PATIENCE);
    let has_ended = async || {
        admin.servers(false).await.is_ok_and(|list| list.servers.iter().any(|entry| entry.server == 3 && entry.until_ms.is_none()))
    };
    until("the end of srv3", has_ended).await?;
    admin.remove(NodeId::new(3)).await?;
    let listed: Vec<u64> = admin.servers(false).await?.servers.iter().map(|entry| entry.server).collect();
    ensure!(listed == [1, 2], "{listed:?}");
    for node in 0..2 {
        let log = served.cluster.log(node);
        ensure!(!log.lines().any(|line| line.contains("has died") && line.contains("operator")), "{log}");
    }
    served.cluster.done();
    Ok(())
}
