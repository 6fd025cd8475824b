//! `tenure chaos --files`: SMB and NFS clients work on real files through all nodes while these fail, and their history is checked.
//!
//! The clients know the nodes only from the wire. `work` has what they do, `event` what they record, and `check` the rules.
//! This file runs them on a cluster of this machine, and `attached` on somebody else's.

mod actor;
mod attached;
mod check;
mod client;
mod clients;
mod event;
mod link;
mod nfs;
mod pace;
mod recorded;
mod smb;
mod storage;
mod summary;
mod work;
mod world;

use std::path::{Path, PathBuf};
use std::time::{Duration, Instant};

use tenure_common::config::Period;
use tenure_common::exit::Failure;
use tenure_common::status::hashes::compare;
use tokio_util::sync::CancellationToken;

use self::clients::Clients;
use self::event::Log;
use self::pace::Pacer;
use self::recorded::Recorded;
use self::storage::Storage;
use self::world::{Cluster, Run, Users};
use super::args::{Chaos, ShareKind};
use super::figures::by_kind;
use super::record::{Happened, Happenings};
use super::watch::Watch;
use super::{PATIENCE, form, recovered, seed_of};
use crate::testbed::Scene;
use crate::timeline::Timeline;

pub(super) use self::summary::Summary;

/// The longest run. Its history is in memory until it is checked, and grows by up to 10 MB a minute.
const DURATION_MAX: Period = Period(Duration::from_secs(2 * 3600));
/// The default of a real cluster. A paused node must lose its clients before the table revokes their leases.
const BREAK_TIMEOUT: Duration = Duration::from_secs(35);
/// The catalog has one path for all nodes. This one leads each node through its own working directory, and so through its own mount.
const OWN_MOUNT: &str = "/proc/self/cwd";

/// Refuses arguments that make no sense with `--files`.
pub(super) fn check_arguments(chaos: &Chaos) -> Result<(), Failure> {
    if chaos.duration.0.is_zero() || chaos.duration > DURATION_MAX {
        return Err(Failure::Usage(format!(
            "--duration ({}) must be more than 0 and at most {DURATION_MAX} with --files, or the history fills the memory",
            chaos.duration
        )));
    }
    if !chaos.attach.is_empty() {
        attached::cluster(chaos)?;
    }
    if chaos.folder.len() > 1 && chaos.folder.len() != chaos.nodes {
        return Err(Failure::Usage(format!(
            "--folder is given {} times for {} nodes: give it once for all nodes, or once for each, as in --folder /mnt/m1 --folder /mnt/m2 \
             --folder /mnt/m3",
            chaos.folder.len(),
            chaos.nodes
        )));
    }
    Ok(())
}

/// Runs it all, and writes the report. The folder of the run stays only if there are findings.
pub(super) async fn play(chaos: &Chaos, timeline: &Timeline, enough: &CancellationToken) -> Result<Summary, Failure> {
    if let Some(history) = &chaos.check {
        let recorded = Recorded::read(history)?;
        let summary = Summary::of(chaos, &recorded);
        return summary.write_page(&recorded).map(|()| summary);
    }
    if !chaos.attach.is_empty() {
        let recorded = Box::pin(attached::play(chaos, timeline, enough)).await?;
        let summary = Summary::of(chaos, &recorded);
        return summary.write(&recorded).map(|()| summary);
    }
    let storage = Storage::make(&chaos.folder, chaos.nodes, chaos.shares()).await?;
    let (recorded, mut summary) = Box::pin(on_own_cluster(chaos, &storage.views, timeline, enough)).await?;
    if !summary.held {
        summary.kept = Some(storage.keep());
        return summary.write(&recorded).map(|()| summary);
    }
    summary.write(&recorded)?;
    storage.remove(chaos.duration.0).await.map(|()| summary)
}

/// The nodes have ended when this returns.
async fn on_own_cluster(
    chaos: &Chaos,
    views: &[PathBuf],
    timeline: &Timeline,
    enough: &CancellationToken,
) -> Result<(Recorded, Summary), Failure> {
    let seed = seed_of(chaos, timeline);
    timeline.tell(format!("SMB and NFS clients work in {}.", views[0].display()));
    let users = Users { owner: "owner".to_owned(), stranger: "stranger".to_owned(), nt_hash: rand::random() };
    let scene = Scene {
        name: "chaos",
        nodes: chaos.nodes,
        break_timeout: BREAK_TIMEOUT,
        settings: "",
        smb: true,
        nfs: true,
        pool: None,
        folders: views.to_vec(),
        users: users.as_file(),
    };
    let (testbed, links, target) = form(chaos, &scene, timeline).await?;
    for share in chaos.shares() {
        let (name, keys) = (share.to_string(), ["permissions=windows", key_of(share)]);
        testbed.export(&name, &Path::new(OWN_MOUNT).join(&name), &keys).await.map_err(|failure| testbed.explained(failure))?;
    }
    let old_rule_level = chaos.other_build.is_some().then(|| testbed.rule_level());
    let (smb, nfs) = (testbed.smb().into_values().collect(), testbed.nfs().into_values().collect());
    let has_late_mounts = !chaos.folder.is_empty();
    let cluster = Cluster { smb, nfs, pool: Vec::new(), users, has_late_mounts, loses_caches: false };
    let (happenings, over) = (Happenings::begin_with(&target), CancellationToken::new());
    happenings.now(Happened::Run { seed, attached: false, old_rule_level });
    let run = Run::new(cluster, Log::new(happenings.recorder.clone()), Pacer::new(chaos.pace, false), seed);
    let watch = Watch::begin(&target, &happenings, false, &over)?;
    let clients = Clients::begin(&run, chaos).await.map_err(|failure| testbed.explained(failure))?;

    run.pacer.set_fault(true);
    let mut trouble = super::trouble(chaos, &testbed, links, (&watch, &happenings, timeline), seed);
    let whole = recovered(&testbed, trouble.make(Instant::now() + chaos.duration.0, enough).await).await;
    run.log.recovered("all nodes are back after the faults", whole.err().map(|why| format!("no, {why}")));
    timeline.wait("the clients finish", None, clients.finish()).await;
    let tables = compare(&target.operator(PATIENCE), &target.addresses, PATIENCE).await.verdict();
    run.log.recovered("the nodes have equal tables", tables.err().map(|why| format!("no, {why}")));
    over.cancel();
    let (ended, reigns) = (run.log.now(), watch.reigns_so_far());
    run.log.recovered("the nodes stop in order", testbed.strike().await.err().map(|why| format!("no, {why}")));

    let (faults, happenings, events) = (by_kind(&trouble.faults.made), happenings.take().happenings, run.log.take());
    let recorded = Recorded { ended, faults, happenings, reigns, events };
    let mut summary = Summary::of(chaos, &recorded);
    if !summary.held || chaos.keep_logs {
        summary.logs = testbed.save_logs(|node| chaos.report.with_extension(format!("{node}.log")))?;
    }
    Ok((recorded, summary))
}

fn key_of(share: ShareKind) -> &'static str {
    match share {
        ShareKind::Plain => "early_answers=false",
        ShareKind::Available => "continuously_available=true",
        ShareKind::Early => "early_answers=true",
    }
}
