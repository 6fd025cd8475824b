//! The disk of a simulated machine: it takes its time, it fails, and the power can go between any two steps.

use std::fmt;
use std::io;
use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::time::Duration;

use futures::FutureExt;
use parking_lot::Mutex;
use raft::store::{Disk, DiskFile, MemoryDisk, Pace};
use tokio::sync::watch;

use super::dice::Dice;
use super::marks::Mark;

/// Where a node has its snapshots.
const SNAPSHOTS: &str = "/data/snapshot";

/// How a disk works at the moment.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Speed {
    /// Within the usual times.
    Normal,
    /// So many times slower.
    Slow(u32),
    /// Not at all.
    Hanging,
}

/// What a disk does that changes something.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum Step {
    /// A file was written, or has got another size.
    Written,
    /// What was written, or a name, is to be made to last.
    Syncs,
    /// That is done, and nobody has heard of it.
    Synced,
    /// A file was made, has got another name, or was removed.
    Named,
}

/// A moment at which the power can go: at this step in the folder of snapshots, or in that of the log, which has the votes too.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Moment {
    step: Step,
    snapshots: bool,
}

impl Moment {
    /// All there are.
    pub const ALL: [Moment; 8] = {
        let (log, snapshots) = (false, true);
        [
            Moment { step: Step::Written, snapshots: log },
            Moment { step: Step::Syncs, snapshots: log },
            Moment { step: Step::Synced, snapshots: log },
            Moment { step: Step::Named, snapshots: log },
            Moment { step: Step::Written, snapshots },
            Moment { step: Step::Syncs, snapshots },
            Moment { step: Step::Synced, snapshots },
            Moment { step: Step::Named, snapshots },
        ]
    };

    fn mark(self) -> Mark {
        match (self.step, self.snapshots) {
            (Step::Written, false) => "power cuts after a write of the log",
            (Step::Syncs, false) => "power cuts in a sync of the log",
            (Step::Synced, false) => "power cuts between a sync of the log and what it lets happen",
            (Step::Named, false) => "power cuts after a change of the log's files",
            (Step::Written, true) => "power cuts after a write of a snapshot",
            (Step::Syncs, true) => "power cuts in a sync of a snapshot",
            (Step::Synced, true) => "power cuts between a sync of a snapshot and what it lets happen",
            (Step::Named, true) => "power cuts after a change of the snapshots' files",
        }
    }
}

/// The disk of a machine, for one life of its process. Clones are handles to the same one.
#[derive(Clone)]
pub struct SimDisk {
    platter: MemoryDisk,
    shared: Arc<Shared>,
}

struct Shared {
    state: Mutex<State>,
    speed: watch::Sender<Speed>,
    /// Called when the machine dies, in the middle of whatever it does.
    on_death: Box<dyn Fn() + Send + Sync>,
    times: (Duration, Duration),
    kept: f64,
}

impl fmt::Debug for SimDisk {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("SimDisk").finish_non_exhaustive()
    }
}

#[derive(Debug)]
struct State {
    dice: Dice,
    /// The power goes at this moment, after so many others like it.
    cut: Option<(Moment, u64)>,
    /// What is found on the disk after that.
    found: Option<MemoryDisk>,
    unsynced: bool,
    /// What it came across.
    marks: Vec<Mark>,
    /// After so many more reads one has a wrong bit.
    reads_left: Option<u64>,
    /// It was made to fail, so that a node that stops may do so.
    spoiled: bool,
}

impl SimDisk {
    /// A disk with this content. It takes between these times to write, and a power cut keeps this share of what was not synced.
    pub fn new(
        platter: MemoryDisk,
        times: (Duration, Duration),
        kept: f64,
        dice: Dice,
        on_death: impl Fn() + Send + Sync + 'static,
    ) -> SimDisk {
        let state = State { dice, cut: None, found: None, unsynced: false, marks: Vec::new(), reads_left: None, spoiled: false };
        let speed = watch::Sender::new(Speed::Normal);
        let shared = Shared { state: Mutex::new(state), speed, on_death: Box::new(on_death), times, kept };
        SimDisk { platter, shared: Arc::new(shared) }
    }

    /// How fast it is from now on.
    pub fn set_speed(&self, speed: Speed) {
        self.shared.state.lock().spoiled |= speed == Speed::Hanging;
        self.shared.speed.send_replace(speed);
    }

    /// It works as it should, from now on.
    pub fn mend(&self) {
        self.platter.fail_syncs_after(None);
        self.set_speed(Speed::Normal);
    }

    /// Every sync fails from now on.
    pub fn fail(&self) {
        self.shared.state.lock().spoiled = true;
        self.platter.fail_syncs_after(Some(0));
    }

    /// There is no room for anything new, or there is again.
    pub fn fill(&self, full: bool) {
        self.shared.state.lock().spoiled = true;
        self.platter.set_capacity(full.then_some(0));
    }

    /// After so many more reads one comes back with a wrong bit.
    pub fn misread_after(&self, reads: u64) {
        self.shared.state.lock().reads_left = Some(reads);
    }

    /// The power goes when this moment comes, after so many others like it.
    pub fn cut_power_at(&self, moment: Moment, others: u64) {
        self.shared.state.lock().cut = Some((moment, others));
    }

    /// What was to go wrong later does not.
    pub fn spare(&self) {
        let mut state = self.shared.state.lock();
        (state.cut, state.reads_left) = (None, None);
    }

    /// The power goes now.
    pub fn cut_power(&self) {
        let mut state = self.shared.state.lock();
        self.die(&mut state);
    }

    /// The process dies, and what it has written stays.
    pub fn kill(&self) {
        let mut state = self.shared.state.lock();
        if state.found.is_none() {
            state.found = Some(self.platter.after_kill());
            (self.shared.on_death)();
        }
    }

    fn die(&self, state: &mut State) {
        if state.found.is_some() {
            return;
        }
        let (dice, kept) = (&mut state.dice, self.shared.kept);
        let mut some = false;
        state.found = Some(self.platter.after_power_cut(|| {
            let keeps = dice.chance(kept);
            some |= keeps;
            keeps
        }));
        if some && state.unsynced {
            state.marks.push("torn writes");
        }
        (self.shared.on_death)();
    }

    /// Whether the machine is dead.
    pub fn is_dead(&self) -> bool {
        self.shared.state.lock().found.is_some()
    }

    /// Whether the disk gave the node a reason to stop.
    pub fn is_spoiled(&self) -> bool {
        self.shared.state.lock().spoiled
    }

    /// What the next process finds, once this one is dead, and what the disk came across.
    pub fn found(&self) -> (MemoryDisk, Vec<Mark>) {
        let state = self.shared.state.lock();
        (state.found.clone().unwrap_or_else(|| self.platter.after_kill()), state.marks.clone())
    }

    /// What the log waits for before each write.
    pub fn pace(&self) -> Pace {
        let disk = self.clone();
        Arc::new(move || disk.clone().wait().boxed())
    }

    async fn wait(self) {
        let mut speed = self.shared.speed.subscribe();
        let (low, high) = self.shared.times;
        let time = self.shared.state.lock().dice.time(low, high);
        let now = *speed.borrow_and_update();
        match now {
            Speed::Normal => tokio::time::sleep(time).await,
            Speed::Slow(factor) => tokio::time::sleep(time * factor).await,
            Speed::Hanging => {}
        }
        // The sender lives as long as the disk does.
        drop(speed.wait_for(|speed| *speed != Speed::Hanging).await);
    }

    /// One step that changes something: it may be the last, or come too late.
    fn step<T>(&self, step: Step, path: &Path, work: impl FnOnce() -> io::Result<T>) -> io::Result<T> {
        let mut state = self.shared.state.lock();
        if state.found.is_some() {
            return Err(io::Error::other("the machine is dead"));
        }
        let comes = |moment: Moment| moment.step == step && moment.snapshots == path.starts_with(SNAPSHOTS);
        let last = match &mut state.cut {
            Some((moment, 0)) if comes(*moment) => Some(*moment),
            Some((moment, others)) if comes(*moment) => {
                *others -= 1;
                None
            }
            _ => None,
        };
        // What was to be synced is lost in part.
        let done = if last.is_some() && step == Step::Syncs { Err(io::Error::other("the power is gone")) } else { work() };
        state.unsynced = matches!(step, Step::Written | Step::Named) || done.is_err();
        if let Some(moment) = last {
            state.marks.push(moment.mark());
            self.die(&mut state);
        }
        done
    }

    /// What was written is made to last.
    fn sync(&self, path: &Path, work: impl FnOnce() -> io::Result<()>) -> io::Result<()> {
        self.step(Step::Syncs, path, work)?;
        self.step(Step::Synced, path, || Ok(()))
    }

    /// One read has a wrong bit, if it is time for it.
    fn misread(&self, read: &mut [u8]) {
        let mut state = self.shared.state.lock();
        let now = state.reads_left == Some(0);
        state.reads_left = state.reads_left.and_then(|left| left.checked_sub(1));
        if now && !read.is_empty() {
            let place = usize::try_from(state.dice.between(0, read.len() as u64 - 1)).expect("a place in memory");
            read[place] ^= 1 << state.dice.between(0, 7);
            state.spoiled = true;
            state.marks.push("bits read wrong");
        }
    }
}

impl Disk for SimDisk {
    fn create_dir(&self, path: &Path) -> io::Result<()> {
        self.platter.create_dir(path)
    }

    fn list(&self, dir: &Path) -> io::Result<Vec<String>> {
        self.platter.list(dir)
    }

    fn create(&self, path: &Path) -> io::Result<Arc<dyn DiskFile>> {
        let file = self.step(Step::Named, path, || self.platter.create(path))?;
        Ok(Arc::new(SimFile { disk: self.clone(), path: path.to_owned(), file }))
    }

    fn open(&self, path: &Path) -> io::Result<Arc<dyn DiskFile>> {
        Ok(Arc::new(SimFile { disk: self.clone(), path: path.to_owned(), file: self.platter.open(path)? }))
    }

    fn rename(&self, from: &Path, to: &Path) -> io::Result<()> {
        self.step(Step::Named, to, || self.platter.rename(from, to))
    }

    fn remove(&self, path: &Path) -> io::Result<()> {
        self.step(Step::Named, path, || self.platter.remove(path))
    }

    fn sync_dir(&self, dir: &Path) -> io::Result<()> {
        self.sync(dir, || self.platter.sync_dir(dir))
    }

    fn blocks(&self) -> bool {
        false
    }
}

#[derive(Debug)]
struct SimFile {
    disk: SimDisk,
    path: PathBuf,
    file: Arc<dyn DiskFile>,
}

impl DiskFile for SimFile {
    fn size(&self) -> io::Result<u64> {
        self.file.size()
    }

    fn set_size(&self, size: u64) -> io::Result<()> {
        self.disk.step(Step::Written, &self.path, || self.file.set_size(size))
    }

    fn read_at(&self, buffer: &mut [u8], offset: u64) -> io::Result<()> {
        self.file.read_at(buffer, offset)?;
        self.disk.misread(buffer);
        Ok(())
    }

    fn write_at(&self, bytes: &[u8], offset: u64) -> io::Result<()> {
        self.disk.step(Step::Written, &self.path, || self.file.write_at(bytes, offset))
    }

    fn sync(&self) -> io::Result<()> {
        self.disk.sync(&self.path, || self.file.sync())
    }
}
