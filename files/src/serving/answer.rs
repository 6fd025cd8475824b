//! Answers the probes of other nodes.

use std::collections::{BTreeSet, VecDeque};
use std::ops::Range;
use std::sync::Arc;
use std::time::{Duration, Instant};

use rpc::proto::v1 as pb;
use storage::{Changed, Declared, Defect, Mount, Probe, ProbeTurns, TURNS};

use super::Slot;
use super::slot::PROBES_MAX;

/// A step of a probe that takes longer may have waited for the eviction of the other mount, which loses what that mount has written.
const OUTAGE_MIN: Duration = Duration::from_secs(2);

/// On CephFS a defect counts only if a second probe finds a defect within this range of time after
/// the first. The reason is that the eviction of a mount can spoil even a quick probe.
const FOUND_AGAIN: Range<Duration> = OUTAGE_MIN..Duration::from_secs(30);

/// The results of all probes of the mount that a share's path leads to, whichever node began them.
#[derive(Debug, Default)]
pub(super) struct Findings {
    /// The device and inode of the folder, and the settings of its mount. The findings hold until these change.
    pub(super) cause: Option<((u64, u64), Declared)>,
    pub(super) mount: Option<Arc<Mount>>,
    /// A probe can miss stale data by chance, so one that passes does not take these back.
    pub(super) defects: BTreeSet<Defect>,
    /// When a probe of CephFS found the first defect of the present series. See [`FOUND_AGAIN`].
    suspected_at: Option<Instant>,
    /// Files that stay open between this node's turns, by the number of their probe.
    turns: VecDeque<(u64, ProbeTurns)>,
}

impl Findings {
    /// Passes on the defects that a step of a probe has found. Fails if an outage may have caused
    /// them, so that the next probe decides.
    pub(super) fn without_outage(&mut self, defects: Vec<Defect>, begun: Instant) -> storage::Result<Vec<Defect>> {
        let is_on_ceph = self.mount.as_ref().is_some_and(|mount| mount.is_of_ceph());
        let counts = defects.is_empty() || begun.elapsed() < OUTAGE_MIN && (!is_on_ceph || self.is_found_again(Instant::now()));
        if counts { Ok(defects) } else { Err(storage::Error::Unavailable) }
    }

    fn is_found_again(&mut self, now: Instant) -> bool {
        let first = self.suspected_at.filter(|first| now - *first < FOUND_AGAIN.end).unwrap_or(now);
        self.suspected_at = Some(first);
        FOUND_AGAIN.contains(&(now - first))
    }

    /// True if they are of the folder with this device and inode.
    pub(super) fn are_of(&self, identity: (u64, u64)) -> bool {
        self.cause.as_ref().is_some_and(|(known, _)| *known == identity)
    }
}

impl Slot {
    /// Carries out `ProbeShare`.
    pub(super) async fn answer_probe(&self, request: pb::ProbeShareRequest) -> Result<pb::ProbeShareResponse, String> {
        let path = self.config().path.clone();
        let changed = self.for_probe(move || Probe::answer(&path, request.probe)).await?;
        let Some(Changed { written, inode, lock_refused, remote }) = changed else {
            return Ok(pb::ProbeShareResponse::default());
        };
        if let Some(share) = self.state.borrow().served.as_ref().filter(|_| request.remote) {
            // Before the caller serves, so that both take the same kind of lock.
            share.volume.mount().note_remote_peer();
        }
        Ok(pb::ProbeShareResponse { found: true, written, inode, lock_refused, remote })
    }

    /// Carries out `TakeProbeTurn`.
    pub(super) async fn take_turn(&self, request: pb::TakeProbeTurnRequest) -> Result<pb::TakeProbeTurnResponse, String> {
        let pb::TakeProbeTurnRequest { probe, turn, .. } = request;
        let mount = self.findings.lock().mount.clone().ok_or("the node has not tried its file system yet")?;
        if turn >= TURNS {
            return Err(format!("a probe has {TURNS} turns"));
        }
        let (path, findings) = (self.config().path.clone(), Arc::clone(&self.findings));
        // Descriptors are closed on that thread and outside the lock, since close(2) can wait for the file system.
        self.for_probe(move || {
            let (lock, begun) = (|| findings.lock(), Instant::now());
            let kept = {
                let turns = &mut lock().turns;
                turns.iter().position(|(number, _)| *number == probe).and_then(|index| turns.remove(index))
            };
            let turns = kept.map_or_else(|| Probe::join_turns(&path, probe), |(_, turns)| Ok(turns))?;
            let found = turns.take(&mount, turn)?;
            let defects = lock().without_outage(found, begun)?;
            let coherent = defects.is_empty();
            lock().defects.extend(defects);
            if coherent && turn + 2 < TURNS {
                let _abandoned = {
                    let kept = &mut lock().turns;
                    kept.push_front((probe, turns));
                    kept.split_off(kept.len().min(PROBES_MAX))
                };
            }
            Ok(pb::TakeProbeTurnResponse { coherent })
        })
        .await
    }

    async fn for_probe<T: Send + 'static>(&self, work: impl FnOnce() -> storage::Result<T> + Send + 'static) -> Result<T, String> {
        if self.probes.are_all_busy() {
            return Err("the node's file system does not answer".to_owned());
        }
        self.probes.run(work).await.map_err(|error| error.to_string())
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_a_quick_step_of_a_probe_proves_a_defect() {
        let (now, stale) = (Instant::now(), vec![Defect::StaleData]);
        let long_ago = now.checked_sub(OUTAGE_MIN).expect("the machine has run for that long");
        assert_eq!(Findings::default().without_outage(stale.clone(), now + OUTAGE_MIN), Ok(stale.clone()));
        assert_eq!(Findings::default().without_outage(stale, long_ago), Err(storage::Error::Unavailable));
        assert_eq!(Findings::default().without_outage(Vec::new(), long_ago), Ok(Vec::new()));
    }

    #[test]
    fn a_defect_of_cephfs_counts_when_it_is_found_again_after_a_while() {
        let (mut findings, start) = (Findings::default(), Instant::now());
        let verdicts = [0, 1, 100, 103].map(|second| findings.is_found_again(start + Duration::from_secs(second)));
        assert_eq!(verdicts, [false, false, false, true]);
    }
}
