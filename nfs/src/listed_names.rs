//! Keeps the sorted names of the folders that clients are in the midst of listing. Without them,
//! each page of a READDIR would read the whole folder.

use std::collections::VecDeque;
use std::time::{Duration, Instant};

use files::Name;
use files::budget::cache_bytes;
use files::posix::Window;
use parking_lot::Mutex;

use crate::handle::FileHandle;

/// How long the names of a folder serve for the further pages of a listing.
const KEPT_FOR: Duration = Duration::from_secs(60);
const WINDOWS_MAX: usize = 256;
/// The least that an entry takes of a reply, besides its name.
const ENTRY_BYTES: usize = 24;

#[derive(Debug, Default)]
pub(crate) struct Listings(Mutex<VecDeque<KeptWindow>>);

/// Consecutive names of a folder with their cookies. A huge folder needs several windows.
#[derive(Debug)]
struct KeptWindow {
    folder: FileHandle,
    read_at: Instant,
    /// The window begins behind this cookie.
    after: u64,
    names: Names,
    bytes: u64,
}

/// Names in the order of their cookies.
#[derive(Debug)]
pub(crate) struct Names {
    pub(crate) entries: Vec<(u64, Name)>,
    /// True if the folder has no name with a higher cookie.
    pub(crate) is_last: bool,
}

/// The part of a folder that one READDIR asks for.
#[derive(Debug, Clone, Copy)]
pub(crate) struct Page {
    pub(crate) folder: FileHandle,
    /// The page begins behind this cookie.
    pub(crate) after: u64,
    pub(crate) bytes_max: usize,
}

impl Names {
    /// Copies the names that may fit into a page, so that no request keeps a whole window alive.
    fn of_page(&self, page: Page) -> Names {
        let (rest, mut bytes) = (&self.entries[self.entries.partition_point(|(cookie, _)| *cookie <= page.after)..], 0);
        let may_fit = |(_, name): &&(u64, Name)| {
            let has_room = bytes <= page.bytes_max;
            bytes += ENTRY_BYTES + name.host_bytes().len();
            has_room
        };
        let entries: Vec<_> = rest.iter().take_while(may_fit).cloned().collect();
        Names { is_last: self.is_last && entries.len() == rest.len(), entries }
    }
}

impl Listings {
    /// Uses only windows that the node has read since `client_came`. Older ones may lack files that
    /// were there when the client began its listing at another node.
    pub(crate) fn get(&self, page: Page, client_came: Instant) -> Option<Names> {
        let kept = self.0.lock();
        let is_fresh = |window: &&KeptWindow| window.read_at > client_came && window.read_at.elapsed() < KEPT_FOR;
        let windows = kept.iter().filter(|window| window.folder == page.folder && window.after <= page.after).filter(is_fresh);
        windows.map(|window| window.names.of_page(page)).find(|names| names.is_last || !names.entries.is_empty())
    }

    /// Keeps the window that the node began to read at `read_at`, and returns the page's names.
    pub(crate) fn put(&self, page: Page, window: Window<(u64, Name)>, read_at: Instant) -> Names {
        let (names, bytes) = (Names { entries: window.entries, is_last: window.is_last }, window.bytes as u64);
        let (of_page, mut kept) = (names.of_page(page), self.0.lock());
        // A window that is older than the folder's newest listing may lack new files, so it goes.
        if kept.iter().any(|window| window.folder == page.folder && window.after == 0 && window.read_at > read_at) {
            return of_page;
        }
        kept.retain(|window| (window.folder != page.folder || page.after != 0) && window.read_at.elapsed() < KEPT_FOR);
        while kept.len() >= WINDOWS_MAX || kept.iter().map(|window| window.bytes).sum::<u64>() > cache_bytes() {
            kept.pop_front();
        }
        kept.push_back(KeptWindow { folder: page.folder, read_at, after: page.after, names, bytes });
        of_page
    }
}
