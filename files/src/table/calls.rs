//! The calls that this node has under way on remote mounts. Each of them can land late (docs/fencing.md).

use std::collections::{BTreeMap, BTreeSet, VecDeque};
use std::sync::Arc;
use std::time::{Duration, Instant, SystemTime};

use lease::{ByteRange, FileKey, SessionId, VolumeId};
use parking_lot::Mutex;
use policy::ShareConfig;
use storage::{Threads, Volume};

/// Late changes that the node remembers for operators. The log has all of them.
const LATE_KEPT: usize = 20;

/// A change that has reached the storage after its file may have passed to another node.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct LateChange {
    /// When the call returned.
    pub at: SystemTime,
    /// The name of the share.
    pub share: String,
    /// The file's path in the share.
    pub path: String,
    /// The bytes of a write. None for any other change.
    pub range: Option<ByteRange>,
}

/// The calls of all incarnations of one node.
#[derive(Debug, Default)]
pub(crate) struct Calls(Mutex<Known>);

#[derive(Debug, Default)]
struct Known {
    last_number: u64,
    /// Changes through opens.
    changes: BTreeMap<u64, Change>,
    /// The volume, the path and the start of each change of names.
    names: BTreeMap<u64, (VolumeId, Arc<str>, Instant)>,
    /// The table's answers from before this time allow no further change.
    void_before: Option<Instant>,
    /// When this node last learnt that the cluster counts it as fenced.
    fenced_at: Option<Instant>,
    /// The threads of each remote volume, also of those that the node no longer serves.
    threads: Vec<(VolumeId, Threads)>,
    /// The volumes whose mounts the leader evicts before their files pass to another node.
    evictable: BTreeSet<VolumeId>,
    late: VecDeque<LateChange>,
    late_count: u64,
}

#[derive(Debug)]
struct Change {
    file: FileKey,
    session: SessionId,
    begun: Instant,
}

/// A change through an open, a sync, or a change of names. The call counts as under way until this
/// guard is dropped.
#[derive(Debug)]
pub(crate) struct Call {
    calls: Arc<Calls>,
    number: u64,
}

impl Drop for Call {
    fn drop(&mut self) {
        let mut known = self.calls.0.lock();
        known.changes.remove(&self.number);
        known.names.remove(&self.number);
    }
}

impl Calls {
    /// Notes a change that the table has allowed at the time `asked`. None if the service has to ask the table again.
    pub(crate) fn begin(self: &Arc<Self>, file: &FileKey, session: SessionId, asked: Instant) -> Option<Call> {
        let mut known = self.0.lock();
        known.void_before.is_none_or(|before| asked >= before).then(|| self.add_change(&mut known, file, session))
    }

    /// Registers the sync of an open that has lost its session.
    pub(crate) fn begin_sync(self: &Arc<Self>, file: &FileKey, session: SessionId) -> Call {
        self.add_change(&mut self.0.lock(), file, session)
    }

    fn add_change(self: &Arc<Self>, known: &mut Known, file: &FileKey, session: SessionId) -> Call {
        known.last_number += 1;
        known.changes.insert(known.last_number, Change { file: file.clone(), session, begun: Instant::now() });
        Call { calls: Arc::clone(self), number: known.last_number }
    }

    /// Registers a change of names on a remote mount, so that operators learn its path if it hangs.
    pub(crate) fn begin_name_change(self: &Arc<Self>, volume: &Volume, path: impl FnOnce() -> Arc<str>) -> Option<Call> {
        let change = volume.mount().is_remote().then(|| (volume.id(), path(), Instant::now()))?;
        let mut known = self.0.lock();
        known.last_number += 1;
        let number = known.last_number;
        known.names.insert(number, change);
        Some(Call { calls: Arc::clone(self), number })
    }

    /// The path and the age of the oldest change of names on a volume.
    pub(crate) fn oldest_name_change(&self, volume: VolumeId) -> Option<(Arc<str>, Duration)> {
        self.0.lock().names.values().find(|(of, ..)| *of == volume).map(|(_, path, begun)| (Arc::clone(path), begun.elapsed()))
    }

    /// From the returned time on, no change begins for a session that the table has ended before.
    pub(crate) fn void_answers(&self) -> Instant {
        *self.0.lock().void_before.insert(Instant::now())
    }

    /// The file, the session and the start of each change that began before this time and has not returned.
    pub(crate) fn changes_before(&self, time: Instant) -> Vec<(FileKey, SessionId, Instant)> {
        let known = self.0.lock();
        let earlier = known.changes.values().take_while(|change| change.begun <= time);
        earlier.map(|change| (change.file.clone(), change.session, change.begun)).collect()
    }

    pub(crate) fn note_fenced(&self) {
        self.0.lock().fenced_at = Some(Instant::now());
    }

    /// True if a change that began at this time and returns now has outlasted its quarantine. On an
    /// evictable mount it has landed in time, because the eviction would have failed it.
    pub(crate) fn is_late(&self, volume: VolumeId, begun: Instant) -> bool {
        let known = self.0.lock();
        known.fenced_at.is_some_and(|fenced_at| begun <= fenced_at) && !known.evictable.contains(&volume)
    }

    pub(crate) fn add_volume(&self, volume: VolumeId, threads: Threads) {
        let mut known = self.0.lock();
        known.threads.retain(|(_, threads)| !threads.is_abandoned());
        known.threads.push((volume, threads));
    }

    /// Keeps the jobs of a lost incarnation from waiting for the quarantine, which waits for them.
    ///
    /// They get no further locks, and their searches end early. They also move to the front of
    /// their queues, because new jobs that wait for the quarantine could take all threads.
    pub(crate) fn supersede_jobs(&self) {
        for (_, threads) in &self.0.lock().threads {
            threads.supersede_jobs();
        }
    }

    /// The volumes with any work from before this time, each with the start of its oldest.
    pub(crate) fn work_before(&self, time: Instant) -> Vec<(VolumeId, Instant)> {
        let known = self.0.lock();
        let oldest = known.threads.iter().filter_map(|(volume, threads)| Some((*volume, threads.oldest_job()?)));
        oldest.filter(|(_, begun)| *begun <= time).collect()
    }

    pub(crate) fn set_evictable(&self, volumes: BTreeSet<VolumeId>) {
        self.0.lock().evictable = volumes;
    }

    pub(crate) fn is_evictable(&self, volume: VolumeId) -> bool {
        self.0.lock().evictable.contains(&volume)
    }

    /// Reports a change that [is late](Self::is_late).
    pub(crate) fn report_late(&self, share: &ShareConfig, path: &str, range: Option<ByteRange>, took: Duration) {
        let share = share.name.as_str();
        let (offset, length) = range.map(|range| (range.offset, range.length)).unzip();
        tracing::error!(
            share,
            path,
            offset,
            length,
            ?took,
            "a change has landed late: its file may have passed to another node meanwhile, and may have lost newer data"
        );
        let mut known = self.0.lock();
        known.late_count += 1;
        known.late.push_front(LateChange { at: SystemTime::now(), share: share.to_owned(), path: path.to_owned(), range });
        known.late.truncate(LATE_KEPT);
    }

    pub(crate) fn late(&self) -> (u64, Vec<LateChange>) {
        let known = self.0.lock();
        (known.late_count, known.late.iter().cloned().collect())
    }
}
