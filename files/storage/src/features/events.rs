//! The files of a volume's audit log, in `.tenure/audit` (docs/stored-data.md).
//!
//! Each node appends lines to a file of its own, so no node waits for another. It compresses a file
//! that it has finished. A file's name has the times of its events, so that neither a search nor
//! the expiry has to open the others.

use std::fs::File;
use std::io::{Read as _, Write as _};
use std::os::fd::OwnedFd;
use std::path::Path;

use flate2::Compression;
use flate2::bufread::GzDecoder;
use flate2::write::GzEncoder;

use crate::base::error::{Error, Result, if_found};
use crate::base::sys::{self, OFlags};
use crate::mount::folder::{open_if_there, open_private, remove_if_there, sync_folder, texts_of};
use crate::mount::{self, Cache, hidden_folder};
use crate::volume::Volume;

const FOLDER: &str = "audit";
/// The events of one file lie within this time. The expiry relies on it, so it must never grow.
const EVENT_FILE_MICROS: u64 = 24 * 3600 * 1_000_000;
/// A reader takes no more of a file. A node writes far less.
const READ_BYTES_MAX: u64 = 32 << 20;

/// The name of one file.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct EventFile {
    /// No event in it is older, in microseconds since 1970.
    pub first: u64,
    random: u64,
    /// The time of the newest event, once the file is finished.
    last: Option<u64>,
}

impl EventFile {
    /// A name for a new file whose oldest event has this time.
    pub fn new(first: u64) -> EventFile {
        EventFile { first, random: rand::random(), last: None }
    }

    /// No event in it is newer.
    pub fn last(&self) -> u64 {
        self.last.unwrap_or(self.first.saturating_add(EVENT_FILE_MICROS))
    }

    fn name(&self) -> String {
        let EventFile { first, random, last } = self;
        last.map_or_else(|| format!("{first}-{random}.tsv"), |last| format!("{first}-{random}-{last}.tsv.gz"))
    }

    fn named(name: &str) -> Option<EventFile> {
        let mut numbers = name.split_once('.')?.0.split('-').map(|number| number.parse().ok());
        let file = EventFile { first: numbers.next()??, random: numbers.next()??, last: numbers.next().flatten() };
        (file.name() == name).then_some(file)
    }
}

impl Volume {
    fn events_folder(&self) -> Result<Option<OwnedFd>> {
        if self.is_bare() { Ok(None) } else { open_if_there(self.hidden(), FOLDER) }
    }

    /// Appends whole lines, which other nodes can then read. With `syncs`, all lines of the file
    /// also survive a power cut. The call keeps no descriptor, which would keep a mount busy.
    pub fn append_events(&self, name: EventFile, lines: &[u8], syncs: bool) -> Result<()> {
        let flags = OFlags::WRONLY | OFlags::APPEND | OFlags::NONBLOCK;
        let file = match open_private(self.hidden(), Path::new(FOLDER).join(name.name()), flags) {
            Err(Error::NotFound) => self.make_event_file(name, flags)?,
            opened => opened?,
        };
        sys::write_all(&file, lines)?;
        if syncs {
            sys::sync_data(&file)?;
        }
        mount::close(file)
    }

    fn make_event_file(&self, name: EventFile, flags: OFlags) -> Result<File> {
        let folder = hidden_folder::directory(self.hidden(), FOLDER)?;
        let file = open_private(&folder, name.name(), flags | OFlags::CREATE)?;
        sync_folder(&folder)?;
        sync_folder(self.hidden())?;
        Ok(file)
    }

    /// Replaces a file by a compressed one. Its newest event has the time `last`.
    pub fn finish_events(&self, name: EventFile, last: u64) -> Result<()> {
        let folder = self.events_folder()?.ok_or(Error::NotFound)?;
        let mut packed = GzEncoder::new(Vec::new(), Compression::new(2));
        packed.write_all(&self.read_events(name)?)?;
        hidden_folder::replace(&folder, &EventFile { last: Some(last), ..name }.name(), &packed.finish()?, true)?;
        sync_folder(&folder)?;
        remove_if_there(&folder, name.name())
    }

    /// The files of all nodes. One that is just being finished can be there in both forms.
    pub fn event_files(&self) -> Result<Vec<EventFile>> {
        let Some(folder) = self.events_folder()? else { return Ok(Vec::new()) };
        Ok(texts_of(sys::list(&folder)?)?.iter().filter_map(|name| EventFile::named(name)).collect())
    }

    /// The lines of a file, also if its node has finished it since the listing. A file that has
    /// expired meanwhile has none.
    pub fn read_events(&self, name: EventFile) -> Result<Vec<u8>> {
        let Some(folder) = self.events_folder()? else { return Ok(Vec::new()) };
        let Some(stored) = if_found(self.read_past_caches(&folder, name))? else {
            let is_finished = |other: &EventFile| name.last.is_none() && other.last.is_some() && other.random == name.random;
            return self.event_files()?.into_iter().find(is_finished).map_or(Ok(Vec::new()), |finished| self.read_events(finished));
        };
        if name.last.is_none() {
            return Ok(stored);
        }
        let mut lines = Vec::with_capacity(stored.len().saturating_mul(8).min(8 << 20));
        GzDecoder::new(&stored[..]).take(READ_BYTES_MAX).read_to_end(&mut lines)?;
        Ok(lines)
    }

    fn read_past_caches(&self, folder: &OwnedFd, name: EventFile) -> Result<Vec<u8>> {
        let is_cached = name.last.is_none() && self.mount().caches().data != Cache::Coherent;
        let access = if is_cached && self.mount().refreshes_by_writing() { OFlags::RDWR } else { OFlags::RDONLY };
        let file = open_private(folder, name.name(), access | OFlags::NONBLOCK)?;
        if is_cached {
            self.mount().refresh(&file)?;
            mount::drop_pages(&file)?;
        }
        let mut bytes = Vec::new();
        sys::read_up_to(&file, READ_BYTES_MAX, &mut bytes)?;
        Ok(bytes)
    }

    /// Deletes the files whose events are all older than this time.
    pub fn expire_events(&self, before: u64) -> Result<()> {
        let Some(folder) = self.events_folder()? else { return Ok(()) };
        let expired = self.event_files()?.into_iter().filter(|file| file.last() < before);
        expired.map(|file| file.name()).try_for_each(|name| remove_if_there(&folder, name))
    }
}
