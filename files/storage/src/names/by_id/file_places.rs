//! The compact records by which a node finds a file from its id: 56 bytes for each file, and no inode.
//!
//! | file in `.tenure/places/files` | content |
//! | --- | --- |
//! | `journal-SECONDS-RANDOM` | the records that one node has written within a minute, in their order |
//! | `run-SECONDS-RANDOM` | records in the order of their ids, one for each id. It never changes |
//!
//! A node merges its journals and the smaller runs into a new run, and then deletes them. That needs no lock: two nodes that merge the same files
//! only write the records twice. A merge drops the records of deleted files, and those that no node has renewed.

use std::fs::File;
use std::io::{BufReader, BufWriter, ErrorKind, Read, Write};
use std::os::fd::OwnedFd;
use std::sync::atomic::Ordering;
use std::time::{Duration, Instant, SystemTime, UNIX_EPOCH};

use lease::FileId;
use xxhash_rust::xxh3::xxh3_64;

use super::PLACES;
use crate::base::error::{Error, Result};
use crate::base::identity;
use crate::base::name::Name;
use crate::base::sys::{self, OFlags, renameat};
use crate::mount::folder::{open_directory, open_if_there, open_private, remove_if_there, sync_folder, texts_of};
use crate::mount::{self, hidden_folder};
use crate::volume::Volume;
use crate::volume::places::{Journal, Place};

const FOLDER: &str = "places/files";
const RECORD_BYTES: u64 = 56;
/// A node begins a new journal at this size or age. A lookup reads all journals whole.
const JOURNAL_BYTES_MAX: u64 = 4096 * RECORD_BYTES;
const JOURNAL_AGE_MAX: Duration = Duration::from_mins(1);
/// A journal of this age has lost its node. The margin covers clocks that differ.
const ABANDONED_AFTER: Duration = Duration::from_mins(10);
/// A record that no node has renewed for so long goes. A program on the host may have deleted its file.
pub(super) const KEPT_FOR: Duration = Duration::from_hours(30 * 24);
/// How often a lookup starts again because another node has merged a file away.
const ATTEMPTS_MAX: usize = 4;

pub(super) fn name_hash(name: &Name) -> u64 {
    xxh3_64(name.host_bytes())
}

pub(crate) fn now() -> Duration {
    SystemTime::now().duration_since(UNIX_EPOCH).unwrap_or_default()
}

fn new_name(kind: &str) -> String {
    format!("{kind}-{}-{:016x}", now().as_secs(), rand::random::<u64>())
}

fn age_of(name: &str) -> Duration {
    name.split('-')
        .nth(1)
        .and_then(|seconds| seconds.parse().ok())
        .map_or(Duration::ZERO, |at| now().saturating_sub(Duration::from_secs(at)))
}

impl Place {
    pub(super) fn deleted(id: FileId) -> Place {
        Place { id, written: now(), folder: FileId::default(), inode: 0, name: 0 }
    }

    fn is_deleted(&self) -> bool {
        self.folder == FileId::default()
    }

    fn encode(&self) -> Vec<u8> {
        let numbers = [u64::try_from(self.written.as_nanos()).unwrap_or(u64::MAX), self.inode, self.name].map(u64::to_be_bytes);
        [&self.id.to_bytes()[..], &self.folder.to_bytes(), numbers.as_flattened()].concat()
    }

    /// None at the end, and for a record that a node has written only in part.
    fn read(mut from: impl Read) -> Result<Option<Place>> {
        let (mut ids, mut numbers) = ([[0; 16]; 2], [[0; 8]; 3]);
        match from.read_exact(ids.as_flattened_mut()).and_then(|()| from.read_exact(numbers.as_flattened_mut())) {
            Err(error) if error.kind() == ErrorKind::UnexpectedEof => return Ok(None),
            read => read?,
        }
        let ([id, folder], [written, inode, name]) = (ids.map(FileId::from_bytes), numbers.map(u64::from_be_bytes));
        Ok(Some(Place { id, written: Duration::from_nanos(written), folder, inode, name }))
    }
}

fn search_run(run: &File, id: FileId) -> Result<Option<Place>> {
    let (mut low, mut high, mut bytes) = (0, identity::facts(run)?.stx_size / RECORD_BYTES, [0; 56]);
    while low < high {
        let middle = u64::midpoint(low, high);
        sys::read_exact_at(run, &mut bytes, middle * RECORD_BYTES)?;
        match Place::read(&bytes[..])? {
            Some(place) if place.id == id => return Ok(Some(place)),
            Some(place) if place.id < id => low = middle + 1,
            Some(_) | None => high = middle,
        }
    }
    Ok(None)
}

/// Writes the newest record of each id. Only a merge of all runs may drop the note of a deletion, because another run could have the file.
fn merge(mut inputs: Vec<Box<dyn Read + '_>>, out: &mut impl Write, has_all_runs: bool) -> Result<()> {
    let mut heads = inputs.iter_mut().map(Place::read).collect::<Result<Vec<_>>>()?;
    let oldest = now().saturating_sub(KEPT_FOR);
    while let Some(mut newest) = heads.iter().flatten().min().copied() {
        for (head, input) in heads.iter_mut().zip(&mut inputs) {
            while let Some(place) = head.filter(|place| place.id == newest.id) {
                (newest, *head) = (newest.max(place), Place::read(&mut *input)?);
            }
        }
        if newest.written >= oldest && !(has_all_runs && newest.is_deleted()) {
            out.write_all(&newest.encode())?;
        }
    }
    Ok(out.flush()?)
}

impl Volume {
    /// Other nodes find the record after [`save_places`](Volume::save_places).
    pub(super) fn add_place(&self, place: Place) {
        self.memory().handle_index.files.unsaved.lock().push(place);
    }

    /// Writes the records that [`Handle::note_place`](crate::Handle::note_place) has left in memory.
    pub fn save_places(&self) -> Result<()> {
        let own = &self.memory().handle_index.files;
        let mut journal = own.journal.lock();
        let places = std::mem::take(&mut *own.unsaved.lock());
        if places.is_empty() {
            return Ok(());
        }
        let mut finished =
            journal.take_if(|journal| journal.bytes >= JOURNAL_BYTES_MAX || journal.begun.elapsed() >= JOURNAL_AGE_MAX);
        if let Some(finished) = &mut finished {
            self.close_journal(finished);
        }
        let is_new = journal.is_none();
        let current = journal.get_or_insert_with(|| Journal {
            name: new_name("journal"),
            bytes: 0,
            begun: Instant::now(),
            file: None,
            unconfirmed: Vec::new(),
        });
        let appended = self.append(current, &places);
        own.finished.lock().extend(finished.map(|journal| journal.name));
        drop(journal);
        if is_new && !own.is_merging.swap(true, Ordering::AcqRel) {
            let volume = self.clone();
            self.threads().run_beside(move || volume.tidy_places());
        }
        match appended {
            // Clients have to be able to delete files from a full disk. Only this node can find these files by their ids then.
            Err(Error::DiskFull) => Ok(()),
            appended => appended.inspect_err(|_| self.memory().handle_index.forget(places.iter().map(|place| place.id))),
        }
    }

    /// False also while another thread writes to the journal.
    pub(crate) fn has_open_journal_of_places(&self) -> bool {
        let journal = self.memory().handle_index.files.journal.try_lock();
        journal.is_some_and(|journal| journal.as_ref().is_some_and(|journal| journal.file.is_some()))
    }

    /// Closes this node's journal in the background. `ceph-fuse` begins to store the records then.
    pub(crate) fn close_journal_of_places(&self) {
        if !self.has_open_journal_of_places() {
            return;
        }
        let volume = self.clone();
        self.threads().run_beside(move || {
            if let Some(journal) = volume.memory().handle_index.files.journal.lock().as_mut() {
                volume.close_journal(journal);
            }
        });
    }

    /// After an error the next save writes the unconfirmed records again.
    fn close_journal(&self, journal: &mut Journal) {
        let unconfirmed = std::mem::take(&mut journal.unconfirmed);
        if let Some(Err(error)) = journal.file.take().map(mount::close) {
            tracing::warn!(%error, "cannot store the records of NFS file handles; the node tries again with the next record");
            self.memory().handle_index.files.unsaved.lock().extend(unconfirmed);
        }
    }

    fn append(&self, journal: &mut Journal, places: &[Place]) -> Result<()> {
        let file = journal.file.take().map_or_else(|| self.open_journal(&journal.name), Ok)?;
        let bytes: Vec<u8> = places.iter().flat_map(Place::encode).collect();
        if let Err(error) = sys::write_all_at(&file, &bytes, journal.bytes) {
            // The error may be that of an earlier write.
            self.memory().handle_index.files.unsaved.lock().append(&mut journal.unconfirmed);
            return Err(error.into());
        }
        if self.mount().is_only_ceph() && self.cluster().is_some() {
            journal.file = Some(file);
            journal.unconfirmed.extend(places);
        } else {
            // Other cluster file systems show a write to other mounts only after the close.
            mount::close(file)?;
        }
        journal.bytes += bytes.len() as u64;
        Ok(())
    }

    fn open_journal(&self, name: &str) -> Result<File> {
        let path = format!("{FOLDER}/{name}");
        let create = || open_private(self.hidden(), &path, OFlags::WRONLY | OFlags::CREATE);
        let mut file = create();
        if matches!(file, Err(Error::NotFound)) {
            hidden_folder::directory(self.hidden(), PLACES)?;
            hidden_folder::directory(self.hidden(), FOLDER)?;
            file = create();
        }
        file
    }

    fn read_journal(&self, folder: &OwnedFd, name: &str) -> Result<Vec<Place>> {
        let file = open_private(folder, name, if self.mount().refreshes_by_writing() { OFlags::RDWR } else { OFlags::RDONLY })?;
        self.mount().refresh(&file)?;
        let mut reader = BufReader::with_capacity(1 << 16, file);
        std::iter::from_fn(|| Place::read(&mut reader).transpose()).collect()
    }

    /// The places that any node has recorded for a file since its last deletion, newest first.
    pub(super) fn places_of(&self, id: FileId) -> Result<Vec<Place>> {
        let Some(folder) = open_if_there(self.hidden(), FOLDER)? else { return Ok(Vec::new()) };
        let of_file = |name: &String| match name.split('-').next() {
            Some("journal") => Ok(self.read_journal(&folder, name)?.into_iter().filter(|place| place.id == id).collect()),
            Some("run") => Ok(Vec::from_iter(search_run(&open_private(&folder, name, OFlags::RDONLY)?, id)?)),
            _ => Ok(Vec::new()),
        };
        for _ in 0..ATTEMPTS_MAX {
            let mut places = match texts_of(sys::list(&folder)?)?.iter().map(of_file).collect::<Result<Vec<Vec<Place>>>>() {
                Err(Error::NotFound) => continue,
                places => places?.concat(),
            };
            places.sort_unstable_by(|one, other| other.cmp(one));
            places.dedup_by_key(|place| (place.folder, place.name));
            return Ok(places.into_iter().take_while(|place| !place.is_deleted()).collect());
        }
        Err(Error::Busy)
    }

    fn tidy_places(&self) {
        match self.merge_places().and_then(|()| self.sweep_links()) {
            // Another node was quicker, or there is nothing yet.
            Ok(()) | Err(Error::NotFound) => {}
            Err(error) => {
                tracing::warn!(%error, "cannot tidy the records of NFS file handles; they take more room");
            }
        }
        self.memory().handle_index.files.is_merging.store(false, Ordering::Release);
    }

    fn merge_places(&self) -> Result<()> {
        let (folder, own) =
            (open_directory(self.hidden(), FOLDER)?, std::mem::take(&mut *self.memory().handle_index.files.finished.lock()));
        let (mut merged, mut places, mut runs) = (Vec::new(), Vec::new(), Vec::new());
        for name in texts_of(sys::list(&folder)?)? {
            match name.split('-').next() {
                Some("journal") if own.contains(&name) || age_of(&name) > ABANDONED_AFTER => {
                    places.extend(self.read_journal(&folder, &name)?);
                    merged.push(name);
                }
                Some("run") => {
                    let run = open_private(&folder, &name, OFlags::RDONLY)?;
                    runs.push((identity::facts(&run)?.stx_size, name, run));
                }
                // Its node has died in a merge.
                Some("part") if age_of(&name) > KEPT_FOR / 30 => remove_if_there(&folder, &name)?,
                _ => {}
            }
        }
        if merged.is_empty() {
            return Ok(());
        }
        places.sort_unstable();
        runs.sort_by_key(|(bytes, ..)| *bytes);
        let journals: Vec<u8> = places.iter().flat_map(Place::encode).collect();
        let (mut inputs, mut bytes, count): (Vec<Box<dyn Read>>, _, _) =
            (vec![Box::new(&journals[..])], journals.len() as u64, runs.len());
        // Each run is more than twice as large as all smaller ones, so there are few, and a record is seldom written again.
        for (size, name, run) in runs {
            if size <= (2 * bytes).max(JOURNAL_BYTES_MAX) || age_of(&name) > KEPT_FOR {
                inputs.push(Box::new(BufReader::with_capacity(1 << 16, run)));
                merged.push(name);
                bytes += size;
            }
        }
        let (part, has_all_runs) = (new_name("part"), inputs.len() > count);
        let file = open_private(&folder, &part, OFlags::WRONLY | OFlags::CREATE | OFlags::EXCL)?;
        let written =
            merge(inputs, &mut BufWriter::with_capacity(1 << 16, &file), has_all_runs).and_then(|()| Ok(sys::sync_all(&file)?));
        if let Err(error) =
            written.and_then(|()| mount::close(file)).and_then(|()| Ok(renameat(&folder, &part, &folder, new_name("run"))?))
        {
            return remove_if_there(&folder, &part).and(Err(error));
        }
        sync_folder(&folder)?;
        merged.iter().try_for_each(|name| remove_if_there(&folder, name))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_merge_keeps_the_newest_record_of_each_file_that_is_there_and_in_use() {
        let place = |id, age, folder| {
            let (id, folder) = (FileId::from_u128(id), FileId::from_u128(folder));
            Place { id, written: Duration::from_secs(now().as_secs() - age), folder, inode: 1, name: 2 }
        };
        let (moved, deleted) = (place(1, 5, 8), place(2, 5, 0));
        let inputs =
            [vec![place(1, 9, 7), place(2, 9, 7), place(3, KEPT_FOR.as_secs() + 1, 7)], vec![place(1, 7, 6), moved, deleted]];
        let inputs = inputs.map(|places| places.iter().flat_map(Place::encode).collect::<Vec<u8>>());
        for (has_all_runs, expected) in [(false, [moved.encode(), deleted.encode()].concat()), (true, moved.encode())] {
            let mut out = Vec::new();
            merge(inputs.iter().map(|bytes| Box::new(&bytes[..]) as Box<dyn Read>).collect(), &mut out, has_all_runs).unwrap();
            assert_eq!(out, expected);
        }
    }
}
