//! Probes a share's folder together with the other nodes.

use std::sync::Arc;
use std::time::{Duration, Instant};

use rpc::proto::v1 as pb;
use storage::{Caches, Changed, Defect, DropOnThreads, Probe, ProbeTurns, TURNS};

use super::Supervisor;
use crate::serving::folder::Folder;
use crate::serving::members::Member;
use crate::serving::overlaps;
use crate::serving::verdict::Relation;

/// A cache may run out by itself during a probe that takes longer, so such a probe does not count.
const QUICK: Duration = Duration::from_millis(300);
/// How long the supervisor waits for the removal of a probe's files. On GlusterFS a lost node can keep a lock on them for good.
const REMOVED_WITHIN: Duration = Duration::from_secs(1);

impl Supervisor<'_> {
    /// Finds out how each member's folder relates to this node's, with a probe unless enough are made.
    pub(super) async fn compare<'m>(&self, folder: &mut Folder, members: &'m [Member], serves: bool) -> Vec<(&'m str, Relation)> {
        let mut relations = Vec::new();
        for member in members {
            let relation = match (&member.status, member.share(self.slot.config().share)) {
                (None, _) => Relation::Silent,
                // A member with a file service is about to list a share of the catalog. One without answers every probe.
                (Some(_), None) if !serves && self.slot.config().of_catalog && !self.answers_empty_probe(member).await => {
                    Relation::Silent
                }
                (Some(status), None) if status.reports_shares => Relation::Without,
                (Some(_), None) => Relation::Incomparable,
                // A member that does not serve probes by itself.
                (Some(_), Some(theirs)) if serves && !theirs.served => Relation::Silent,
                (Some(_), Some(theirs)) => match self.has_same(folder, member).await {
                    Ok(Some(true)) if theirs.served => Relation::ServesSame,
                    Ok(Some(true)) => Relation::Same,
                    Ok(Some(false)) if theirs.served && theirs.confirmed => Relation::ServesOther,
                    Ok(Some(false)) if theirs.established => Relation::OtherEstablished,
                    Ok(Some(false)) => Relation::OtherNew,
                    Ok(None) => Relation::Incomparable,
                    Err(error) => {
                        tracing::debug!(share = self.slot.config().name, member = member.name, error, "a probe has failed");
                        Relation::Silent
                    }
                },
            };
            relations.push((member.name.as_str(), relation));
        }
        folder.defects.extend(&self.slot.findings.lock().defects);
        relations
    }

    /// True if the member has no file service. One that has refuses a probe of a share that no node has.
    async fn answers_empty_probe(&self, member: &Member) -> bool {
        self.others.probe_share(&member.address, pb::ProbeShareRequest::default()).await.is_ok()
    }

    /// None if the disk has no room for a probe.
    async fn has_same(&self, folder: &mut Folder, member: &Member) -> Result<Option<bool>, String> {
        let remote = folder.abilities.remote;
        if folder.probes.get(&member.name).is_some_and(|probes| !remote || !probes.is_one_due(Instant::now())) {
            return Ok(Some(true));
        }
        let before = *self.shares.fencing.suspension.borrow();
        let may_lack_a_brick = before.may_lack_a_brick();
        let probe = match self.prepare_probe().await {
            Err(storage::Error::DiskFull) => return Ok(None),
            probe => probe.map_err(|error| error.to_string())?,
        };
        let request = pb::ProbeShareRequest { share: self.slot.config().share.get(), probe: probe.number(), remote };
        let begun = Instant::now();
        let answer = self.others.probe_share(&member.address, request).await;
        let pb::ProbeShareResponse { found, written, inode, lock_refused, remote } = answer.clone().unwrap_or_default();
        let mount = Arc::clone(&folder.mount);
        let in_turns = found && (remote || folder.abilities.remote);
        let judged = self.on_file_system(move || {
            let judged = found.then(|| probe.judge(&mount, Changed { written, inode, lock_refused, remote })).transpose();
            Ok((judged, begun.elapsed() < QUICK, probe))
        });
        let (judged, quick, probe) = judged.await.map_err(|error| error.to_string())?;
        let probe = if in_turns {
            Some(probe)
        } else {
            self.remove(probe).await;
            None
        };
        let judged = judged.map_err(|error| error.to_string())?;
        answer.map_err(|error| error.to_string())?;
        // The node would remember the outage as a defect of the mount, and would never serve the share again.
        if folder.abilities.remote && (before.lasts() || before != *self.shares.fencing.suspension.borrow()) {
            return Err("the mount was cut off during the probe".to_owned());
        }
        let Some((caches, defects)) = judged else { return Ok(Some(false)) };
        if may_lack_a_brick && !defects.is_empty() {
            return Err("the mount may have lacked a brick during the probe".to_owned());
        }
        let defects = self.slot.findings.lock().without_outage(defects, begun).map_err(|error| error.to_string())?;
        folder.caches = Caches { data: folder.caches.data.max(caches.data), names: folder.caches.names.max(caches.names) };
        // Every probe sees other inode numbers, and their cause may be the member's mount. So the node does not remember that defect.
        self.slot.findings.lock().defects.extend(defects.iter().filter(|defect| **defect != Defect::InodesDiffer));
        folder.defects.extend(defects);
        if let Some(probe) = probe
            && let Err(error) = self.take_turns(folder, member, probe).await
        {
            tracing::debug!(share = self.slot.config().name, member = member.name, %error, "the turns of a probe have failed");
        }
        let probes = folder.probes.entry(member.name.clone()).or_default();
        probes.lock_refused = lock_refused;
        // No cache of CephFS runs out by itself, so a slow probe shows as much as a quick one.
        probes.note(quick || folder.mount.is_of_ceph(), Instant::now());
        Ok(Some(true))
    }

    /// Takes turns with a member that has answered the probe, and notes the defects that this node sees. The member notes its own.
    async fn take_turns(&self, folder: &Folder, member: &Member, probe: DropOnThreads<Probe>) -> storage::Result<()> {
        let (share, number) = (self.slot.config().share.get(), probe.number());
        let (turns, probe) = self.on_file_system(move || Ok((probe.begin_turns(), probe))).await?;
        // The files are closed before the probe removes them.
        let mut files: DropOnThreads<(ProbeTurns, _)> = DropOnThreads::new((turns?, probe), &self.removers);
        let mut begun = Instant::now();
        for turn in (0..TURNS).step_by(2) {
            let (mount, defects);
            mount = Arc::clone(&folder.mount);
            (defects, files) = self.on_file_system(move || Ok((files.0.take(&mount, turn), files))).await?;
            let defects = self.slot.findings.lock().without_outage(defects?, std::mem::replace(&mut begun, Instant::now()))?;
            self.slot.findings.lock().defects.extend(&defects);
            if !defects.is_empty() || turn + 1 == TURNS {
                break;
            }
            let answer =
                self.others.take_probe_turn(&member.address, pb::TakeProbeTurnRequest { share, probe: number, turn: turn + 1 });
            if !answer.await.is_ok_and(|answer| answer.coherent) {
                break;
            }
        }
        self.remove(files).await;
        Ok(())
    }

    /// Says so if a member serves this folder under a name and an id that this node does not have.
    pub(super) async fn served_as_other(&self, members: &[Member]) -> storage::Result<Option<String>> {
        for member in members.iter().filter(|member| member.share(self.slot.config().share).is_none()) {
            for theirs in member.shares().filter(|theirs| theirs.served && self.shares.slot(theirs.id).is_err()) {
                let probe = match self.prepare_probe().await {
                    Err(storage::Error::DiskFull) => return Ok(None),
                    probe => probe?,
                };
                let request = pb::ProbeShareRequest { share: theirs.id, probe: probe.number(), remote: false };
                let answer = self.others.probe_share(&member.address, request).await;
                self.remove(probe).await;
                if answer.is_ok_and(|answer| answer.found) {
                    return Ok(Some(overlaps::folder_is_taken(&member.name, theirs)));
                }
            }
        }
        Ok(None)
    }

    /// The probe's files are removed even if the node stops meanwhile.
    async fn prepare_probe(&self) -> storage::Result<DropOnThreads<Probe>> {
        Ok(DropOnThreads::new(self.on_path(Probe::prepare).await?, &self.removers))
    }

    /// Removes the files of a probe. A removal that hangs does not count as a share that hangs, because no client needs those files.
    async fn remove<T: Send>(&self, files: DropOnThreads<T>) {
        // A job that has not begun by then is dropped, and its files with it.
        tokio::time::timeout(REMOVED_WITHIN, self.removers.run(move || drop(files))).await.ok();
    }
}
