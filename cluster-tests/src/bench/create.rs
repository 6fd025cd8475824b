//! CREATE with an RWH lease, as a client of SMB sees it: through the leader's node, through a follower's, and from three Samba servers with CTDB.
//! A lone smbd is no peer here, because it tells no other machine what it grants.

use std::path::Path;
use std::time::Instant;

use anyhow::{Context as _, Result, ensure};
use hdrhistogram::Histogram;
use lease::{Caching, ClientGuid, LeaseKey};
use smb::client::{Client, Handle};
use tempfile::TempDir;
use tenure_lab::local;
use tokio::time::timeout;

use super::figures::Plan;
use super::load::{median, microseconds, milliseconds, record};
use super::report::{Bar, Figure};
use crate::cluster::{Cluster, Options, Smb};
use crate::conformance::ctdb::Ctdb;
use crate::conformance::users;
use crate::ports;
use crate::served::PATIENCE;

/// The share, on both sides.
const SHARE: &str = "bench";
/// Files that are opened by turns.
const FILES: usize = 64;

/// A client of one server.
struct Side {
    client: Client,
    times: Vec<(f64, f64)>,
    opened: usize,
}

impl Side {
    async fn of(address: std::net::SocketAddr, guid: u128) -> Result<Side> {
        let connecting = local::connect(address, ClientGuid::from_u128(guid), SHARE, None);
        let client = timeout(PATIENCE, connecting).await.with_context(|| format!("{address} takes no client"))?;
        let mut side = Side { client, times: Vec::new(), opened: 0 };
        // The files are there when anything counts.
        side.open(FILES, &mut microseconds()).await?;
        Ok(side)
    }

    /// Opens and closes so many files, one after the other. Only the opening counts.
    async fn open(&mut self, count: usize, times: &mut Histogram<u64>) -> Result<()> {
        for _ in 0..count {
            let name = format!("file {:03}.txt", self.opened % FILES);
            self.opened += 1;
            let key = LeaseKey::from_u128(u128::try_from(self.opened)?);
            let begun = Instant::now();
            let answer = self.client.open(&name, key, Handle::Plain).await?;
            record(times, begun.elapsed());
            let granted = answer.contexts.lease.context("no lease is granted")?.state;
            ensure!(granted == Caching::RWH.bits(), "granted {granted:#x}");
            self.client.close(answer.file_id).await?;
        }
        Ok(())
    }

    /// One round.
    async fn round(&mut self, count: usize) -> Result<()> {
        let mut times = microseconds();
        self.open(count, &mut times).await?;
        self.times.push((milliseconds(&times, 0.5), milliseconds(&times, 0.99)));
        Ok(())
    }

    fn p50(&self) -> f64 {
        median(self.times.iter().map(|(p50, _)| *p50).collect())
    }

    fn p99(&self) -> f64 {
        median(self.times.iter().map(|(_, p99)| *p99).collect())
    }
}

/// Measures both nodes by turns with Samba + CTDB, if a folder with a Debian that has both is named.
pub async fn measure(plan: &Plan, ctdb: Option<&Path>) -> Result<Vec<Figure>> {
    let folder = TempDir::with_prefix("tenure-create-")?;
    let ours = folder.path().join("ours");
    std::fs::create_dir(&ours)?;
    std::fs::set_permissions(folder.path(), std::os::unix::fs::PermissionsExt::from_mode(0o755))?;
    let addresses = ports::same_port(3)?;
    let shares = vec![(SHARE.to_owned(), ours, String::new())];
    let smb = Some(Smb { addresses: addresses.clone(), users: users(folder.path())?, shares, runner: None });
    let cluster = Cluster::start(Options { smb, ..plan.options.clone() }).await?;
    let ctdb = if let Some(chroot) = ctdb { Some(Ctdb::start(chroot, SHARE).await?) } else { None };
    let leader = cluster.leader().await?;
    let mut nodes = [Side::of(addresses[leader], 1).await?, Side::of(addresses[(leader + 1) % 3], 2).await?];
    let mut peer = if let Some(ctdb) = &ctdb { Some(Side::of(ctdb.address(), 3).await?) } else { None };
    for _ in 0..plan.rounds {
        for side in nodes.iter_mut().chain(&mut peer) {
            side.round(plan.singles).await?;
        }
    }
    cluster.done();
    Ok(figures(&nodes, peer.as_ref()))
}

/// Each node beside the peer, if that was measured.
fn figures(nodes: &[Side; 2], peer: Option<&Side>) -> Vec<Figure> {
    let mut figures = Vec::new();
    for (place, node) in ["leader", "follower"].into_iter().zip(nodes) {
        let figure = |what: &str, value: fn(&Side) -> f64, bar| Figure {
            name: format!("{what} of CREATE with RWH, through the {place}"),
            tenure: value(node),
            peer: peer.map(value),
            unit: "ms",
            bar,
            detail: "one in flight, files that are there; the peer is Samba with CTDB".to_owned(),
        };
        figures.extend([figure("p50", Side::p50, Some(Bar::AtMostTimesPeer(1.0))), figure("p99", Side::p99, None)]);
    }
    figures
}
