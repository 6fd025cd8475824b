//! Tells the table in which folders this node makes files.
//!
//! A new file has no id before it is there, so the table hears of it afterwards. If the node is lost in between, the table has to know which folder's
//! leases to break. One intent covers all files that the node makes in a folder, and stands for a moment after the last.

use std::collections::BTreeMap;
use std::sync::atomic::AtomicBool;
use std::sync::atomic::Ordering::Relaxed;
use std::sync::{Arc, OnceLock};
use std::time::{Duration, Instant};

use lease::{FileId, FileKey, Folder, ForeignAccess, Intent, Settlement, VolumeId};
use parking_lot::Mutex;
use storage::{JustOpened, SmbPath};
use tenure_sdk::StandingIntent;
use tokio::sync::watch;
use tokio_util::task::task_tracker::TaskTrackerToken;

use super::{NamesMark, Service};
use crate::base::{Departure, Error, Result};

/// How long an intent stands after its last use. If the node is lost meanwhile, the folder's leases break.
const KEPT_FOR: Duration = Duration::from_secs(1);
/// How long an open of a new file waits for its maker to open it first, and how often it looks.
const MAKER_AWAITED: (Duration, Duration) = (Duration::from_millis(500), Duration::from_millis(2));

/// The folders in which this incarnation makes files.
#[derive(Debug, Default)]
pub(super) struct Creating(Mutex<BTreeMap<FolderAtPath, Arc<Announced>>>);

/// A renamed folder gets a new intent, because another node has to find it after this one is lost.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord)]
struct FolderAtPath {
    folder: Folder,
    path: Arc<str>,
}

#[derive(Debug)]
struct Announced {
    /// The table's answer, once it is there.
    answer: watch::Receiver<Option<Result<()>>>,
    used: Mutex<Instant>,
}

/// One request that may make a file. It lives until the table has heard of that file.
#[derive(Debug)]
pub(crate) struct Maker {
    service: Arc<Service>,
    volume: VolumeId,
    folder: Mutex<Option<Use>>,
    departure: Option<Departure>,
    /// The folder that an NFS client has named by its handle. Its path may lead elsewhere by now.
    expected_folder: Option<FileId>,
    has_reached_wrong_folder: AtomicBool,
    /// [`Maker::announce`] has returned true, so the file may exist even if the request has failed.
    may_have_made: AtomicBool,
    /// The mark for the new entry, if the request has to put it into the log first.
    pub(crate) mark: OnceLock<[u8; 16]>,
    /// The intent that has put it there.
    intent: Mutex<Option<StandingIntent>>,
    /// An earlier try of the request has made an entry with this mark.
    pub(crate) mark_of_earlier_try: OnceLock<[u8; 16]>,
    /// The request has waited for this file, which looked unfinished. A user's sticky file never
    /// changes, so the request waits only once.
    pub(crate) awaited_file: Mutex<Option<FileId>>,
    /// The first try of the open uses this file instead of looking its name up.
    pub(crate) earlier_lookup: Mutex<Option<EarlierLookup>>,
}

/// A file that a request has found before it asks to open the file.
#[derive(Debug)]
pub(crate) struct EarlierLookup {
    pub(crate) handle: JustOpened,
    /// The count of the changes of names from before the lookup.
    pub(crate) mark: NamesMark,
}

#[derive(Debug)]
struct Use {
    folder: FileId,
    intent: Arc<Announced>,
    /// The last call of [`Maker::announce`] has said no.
    is_awaited: bool,
    _underway: TaskTrackerToken,
}

impl Drop for Use {
    fn drop(&mut self) {
        *self.intent.used.lock() = Instant::now();
    }
}

impl Maker {
    /// With an `expected_folder`, the request opens and makes no file in any other folder.
    pub(crate) fn new(
        service: &Arc<Service>,
        volume: VolumeId,
        departure: Option<&Departure>,
        expected_folder: Option<FileId>,
    ) -> Arc<Maker> {
        Arc::new(Maker {
            service: Arc::clone(service),
            volume,
            folder: Mutex::default(),
            departure: departure.cloned(),
            expected_folder,
            has_reached_wrong_folder: AtomicBool::new(false),
            may_have_made: AtomicBool::new(false),
            mark: OnceLock::new(),
            intent: Mutex::default(),
            mark_of_earlier_try: OnceLock::new(),
            awaited_file: Mutex::default(),
            earlier_lookup: Mutex::default(),
        })
    }

    /// False if the request's path has led to another folder than its client has named. The maker
    /// records that mismatch.
    pub(crate) fn check_folder(&self, folder: FileId) -> bool {
        let is_meant = self.expected_folder.is_none_or(|meant| meant == folder);
        self.has_reached_wrong_folder.fetch_or(!is_meant, Relaxed);
        is_meant
    }

    /// True if the request has failed because its folder was not at the path, and has made nothing.
    pub(crate) fn has_failed_on_stale_path(&self, error: Error) -> bool {
        let has_missed = self.has_reached_wrong_folder.load(Relaxed) || error == storage::Error::PathNotFound.into();
        self.expected_folder.is_some() && has_missed && !self.may_have_made.load(Relaxed)
    }

    /// True if the request may make the file with this path in this folder. If not, it has to [`wait`](Maker::wait). It does not block.
    pub(crate) fn announce(&self, folder: FileId, path: &SmbPath) -> bool {
        let mut known = self.folder.lock();
        known.take_if(|known| known.folder != folder);
        if !self.check_folder(folder) {
            return false;
        }
        let known = known.get_or_insert_with(|| {
            let intent = self.service.announced(Folder { volume: self.volume, id: folder }, path);
            Use { folder, intent, is_awaited: false, _underway: self.service.changes.token() }
        });
        known.is_awaited = *known.intent.answer.borrow() != Some(Ok(())) || self.unrecorded_mark().is_some();
        let may_make = !known.is_awaited && self.service.allows() && !self.departure.as_ref().is_some_and(Departure::has_begun);
        self.may_have_made.fetch_or(may_make, Relaxed);
        may_make
    }

    /// Waits for the table after [`announce`](Maker::announce) has said no. False if the request has not failed for that reason.
    pub(crate) async fn wait(&self) -> Result<bool> {
        let mut answer = match &mut *self.folder.lock() {
            Some(known) if known.is_awaited => {
                known.is_awaited = false;
                known.intent.answer.clone()
            }
            Some(_) | None => return Ok(false),
        };
        let answer = answer.wait_for(Option::is_some).await.ok().and_then(|answer| *answer);
        answer.unwrap_or(Err(Error::Unavailable)).map(|()| true)
    }

    /// The intent that has to put the mark of the entry at this path into the log, if the last
    /// [`announce`](Maker::announce) has said no for lack of that.
    pub(crate) fn missing_intent(&self, path: &SmbPath) -> Option<Intent> {
        let id = self.folder.lock().as_ref().filter(|known| known.is_awaited)?.folder;
        let mark = self.unrecorded_mark()?;
        Some(Intent::make_marked(Folder { volume: self.volume, id }, path.to_string().into(), mark))
    }

    /// Keeps that intent until [`settle`](Maker::settle).
    pub(crate) fn keep_intent(&self, mut intent: StandingIntent) {
        intent.note_begun();
        *self.intent.lock() = Some(intent);
    }

    fn unrecorded_mark(&self) -> Option<[u8; 16]> {
        self.mark.get().copied().filter(|_| self.intent.lock().is_none())
    }

    /// Begins a round of the request. Returns the count of the changes of names from before the
    /// round's lookup.
    pub(crate) fn begin_round(&self) -> NamesMark {
        // The last round has made no entry that still has the name. Its intent would hold back the
        // open of another client's entry.
        self.settle(Settlement::NotDone);
        self.earlier_lookup.lock().as_ref().map_or_else(|| self.service.names_mark(), |lookup| lookup.mark)
    }

    /// Ends the intent for the mark, if the request has asked for one.
    pub(crate) fn settle(&self, settlement: Settlement) {
        if let Some(intent) = self.intent.lock().take() {
            intent.settle(if self.may_have_made.load(Relaxed) { settlement } else { Settlement::NotDone });
        }
    }
}

impl Service {
    /// The intent to make files in a folder. The service asks for it if it has none.
    fn announced(self: &Arc<Self>, folder: Folder, path: &SmbPath) -> Arc<Announced> {
        let folder = FolderAtPath { folder, path: path.parent().unwrap_or_default().to_string().into() };
        let mut folders = self.creating.0.lock();
        let announced = folders.entry(folder.clone()).or_insert_with(|| {
            let (tell, answer) = watch::channel(None);
            let intent = Intent::create_in(folder.folder, Arc::clone(&folder.path));
            // It is sent from this thread, so that it goes ahead of the request for the folder's lock.
            let pending = self.table.begin_intent(Arc::new(intent));
            let service = Arc::clone(self);
            self.runtime.spawn(async move {
                let asked = async {
                    let sequence = pending.as_ref().map_err(Clone::clone)?.request().sequence;
                    pending?.finish().await.map(|()| service.table.standing_intent(sequence))
                };
                let standing = asked.await.map_err(Error::from);
                if standing.is_err() {
                    service.creating.0.lock().remove(&folder);
                }
                tell.send_replace(Some(standing.as_ref().map(drop).map_err(|error| *error)));
                while standing.is_ok() && !service.end_if_idle(&folder) {
                    tokio::time::sleep(KEPT_FOR / 4).await;
                }
            });
            Arc::new(Announced { answer, used: Mutex::new(Instant::now()) })
        });
        Arc::clone(announced)
    }

    fn end_if_idle(&self, folder: &FolderAtPath) -> bool {
        let mut folders = self.creating.0.lock();
        let is_idle = |known: &Arc<Announced>| Arc::strong_count(known) == 1 && known.used.lock().elapsed() >= KEPT_FOR;
        let is_over = folders.get(folder).is_none_or(is_idle) || !self.allows();
        if is_over {
            folders.remove(folder);
        }
        is_over
    }

    /// Lets the client that has just made a file open it first. Otherwise that client could be refused a file that it has made.
    ///
    /// The table cannot tell such a file from one that a program on the host has made, so the wait has a limit.
    pub(crate) async fn await_maker(&self, file: &FileKey, folder: FileId) {
        let (folder, file, (patience, pause), begun) = (Folder::beside(file, folder), file.clone(), MAKER_AWAITED, Instant::now());
        let is_made_early = || self.table.with_custodian(|custodian, _| custodian.has_made(&file)) == Some(true);
        let known = file.clone();
        if is_made_early() || self.near.read(move |state| state.has_heard_of(&known)).await.is_some_and(|(_, has_heard)| has_heard)
        {
            return;
        }
        let server = self.table.id();
        while begun.elapsed() < patience && !is_made_early() {
            let file = file.clone();
            let is_unreported = move |state: &lease::State| state.is_created_in(folder) && !state.has_heard_of(&file);
            if self.near.read_newest(is_unreported).await != Some(true) {
                return;
            }
            if self
                .near
                .read(move |state| state.custodian_of(folder))
                .await
                .and_then(|(_, lent_to)| lent_to)
                .is_some_and(|other| other != server)
            {
                // That node reports its new files when it returns the folder. If the recall fails,
                // the wait simply runs to its limit.
                let recall = ForeignAccess { parent: Some(folder.id), ..ForeignAccess::recalling_folders(folder.volume) };
                tokio::time::timeout(patience, Box::pin(self.table.foreign_access(&recall))).await.ok();
            }
            tokio::time::sleep(pause).await;
        }
    }
}
