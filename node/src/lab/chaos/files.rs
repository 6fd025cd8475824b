//! `tenure chaos --files`: SMB and NFS clients work on real files through all nodes while these fail, and their history is checked.
//!
//! The clients know the nodes only from the wire. `work` has what they do, `event` what they record, and `check` the rules.

mod actor;
mod check;
mod client;
mod event;
mod nfs;
mod smb;
mod storage;
mod summary;
mod work;

use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::time::{Duration, Instant};

use tokio_util::sync::CancellationToken;

use self::actor::{SHARE, World};
use self::check::Circumstances;
use self::event::Log;
use self::storage::{SERVED, Storage};
use self::summary::Recorded;
use self::work::Work;
use super::args::{Chaos, ShareKind};
use super::record::{Happened, Happening, Happenings};
use super::watch::Watch;
use super::{PATIENCE, form, recovered, seed_of};
use crate::commands::state::compare;
use crate::config::Period;
use crate::exit::Failure;
use crate::lab::testbed::Scene;
use crate::lab::timeline::Timeline;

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
    let storage = Storage::make(&chaos.folder, chaos.nodes).await?;
    let (recorded, mut summary) = Box::pin(run(chaos, &storage.views, timeline, enough)).await?;
    if !summary.held {
        summary.kept = Some(storage.keep());
        return summary.write(&recorded).map(|()| summary);
    }
    summary.write(&recorded)?;
    storage.remove(chaos.duration.0).await.map(|()| summary)
}

/// The nodes have ended when this returns.
async fn run(
    chaos: &Chaos,
    views: &[PathBuf],
    timeline: &Timeline,
    enough: &CancellationToken,
) -> Result<(Recorded, Summary), Failure> {
    let seed = seed_of(chaos, timeline);
    timeline.tell(format!("SMB and NFS clients work in {}.", views[0].display()));
    let (nodes, folders) = (chaos.nodes, views.to_vec());
    let scene =
        Scene { name: "chaos", nodes, break_timeout: BREAK_TIMEOUT, settings: "", smb: true, nfs: true, pool: None, folders };
    let (testbed, links, target) = form(chaos, &scene, timeline).await?;
    let key = match chaos.share {
        ShareKind::Plain => "continuously_available=false",
        ShareKind::Available => "continuously_available=true",
        ShareKind::Early => "early_answers=true",
    };
    let (path, keys) = (Path::new(OWN_MOUNT).join(SERVED), ["permissions=windows", key]);
    testbed.export(SHARE, &path, &keys).await.map_err(|failure| testbed.explained(failure))?;
    let world_of = |happenings: &Happenings| {
        let servers = testbed.smb().into_values().zip(testbed.nfs().into_values()).collect();
        let (log, over) = (Log::new(happenings.recorder.clone()), CancellationToken::new());
        Arc::new(World { log, servers, share: chaos.share, seed, over, numbers: 1.into() })
    };
    // The clock of the history starts when the nodes serve.
    let served = work::served(&world_of(&Happenings::begin())).await;
    served.map_err(|failure| testbed.explained(failure))?;
    let (happenings, over) = (Happenings::begin_with(&target), CancellationToken::new());
    let (world, watch) = (world_of(&happenings), Watch::begin(&target, &happenings, false, &over)?);
    work::prepare(&world).await.map_err(|failure| testbed.explained(failure))?;

    let work = Work::begin(&world);
    let mut trouble = super::trouble(chaos, &testbed, links, (&watch, &happenings, timeline), seed);
    let whole = recovered(&testbed, trouble.make(Instant::now() + chaos.duration.0, enough).await).await;
    world.log.recovered("all nodes are back after the faults", whole.err().map(|why| format!("no, {why}")));
    timeline.wait("the clients finish", None, work.finish()).await;
    let tables = compare(&target.operator(PATIENCE), &target.addresses, PATIENCE).await.verdict();
    world.log.recovered("the nodes have equal tables", tables.err().map(|why| format!("no, {why}")));
    over.cancel();
    let (ended, reigns) = (world.log.now(), watch.reigns_so_far());
    world.log.recovered("the nodes stop in order", testbed.strike().await.err().map(|why| format!("no, {why}")));

    let (faults, happenings, events) = (trouble.faults.made, happenings.take().happenings, world.log.take());
    let verdict = check::check(&events, &circumstances(chaos.share, &happenings));
    let recorded = Recorded { seed, ended, faults, happenings, reigns, events };
    let mut summary = Summary::of(chaos, &recorded, verdict);
    if !summary.held || chaos.keep_logs {
        summary.logs = testbed.save_logs(|node| chaos.report.with_extension(format!("{node}.log")))?;
    }
    Ok((recorded, summary))
}

fn circumstances(share: ShareKind, happenings: &[Happening]) -> Circumstances {
    let mut circumstances = Circumstances { early_answers: share == ShareKind::Early, ..Circumstances::default() };
    for begin in happenings {
        let Happened::Fault { fault, name, .. } = &begin.what else { continue };
        let end = happenings.iter().find(|end| end.what == Happened::Over { fault: *fault });
        let time = (begin.at, end.map_or(tenure::history::Moment::END, |end| end.at));
        let kind = name.split(' ').next().unwrap_or_default();
        if kind == "full" {
            circumstances.full_disks.push(time);
        }
        // A node that stops in order records its handles first.
        if !["delay", "transfer", "drain", "restart", "upgrade"].contains(&kind) {
            circumstances.outages.push(time);
        }
    }
    circumstances
}
