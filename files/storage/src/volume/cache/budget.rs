//! The memory and the descriptors that the caches of all volumes may use together.

use std::sync::atomic::{AtomicUsize, Ordering};

use rustix::process::{Resource, getrlimit};

/// Bytes of cached names, access lists and data.
const BYTES_MAX: usize = 128 << 20;
/// Folders that stay open. They take at most a sixteenth of the limit of open files, which is within the reserve that clients leave.
const FOLDERS_MAX: usize = 2048;

static BYTES: AtomicUsize = AtomicUsize::new(0);
static WINDOW_BYTES: AtomicUsize = AtomicUsize::new(0);
static BYTES_ALLOWED: AtomicUsize = AtomicUsize::new(BYTES_MAX);
static FOLDERS: AtomicUsize = AtomicUsize::new(0);

/// Sets the memory that the caches may take. The listings under way may take as much again.
pub fn limit_caches(bytes: u64) {
    BYTES_ALLOWED.store(usize::try_from(bytes).unwrap_or(usize::MAX), Ordering::Relaxed);
}

/// The memory that the caches may take.
pub(crate) fn cache_bytes() -> usize {
    BYTES_ALLOWED.load(Ordering::Relaxed).min(BYTES_MAX)
}

/// An amount that counts as used until this is dropped.
#[derive(Debug)]
pub(crate) struct Reservation {
    used: &'static AtomicUsize,
    amount: usize,
}

impl Reservation {
    pub(crate) fn for_bytes(bytes: usize) -> Option<Reservation> {
        Reservation::take(&BYTES, bytes, cache_bytes())
    }

    /// Reserves more for a listing that has `held` bytes. As many have to stay free, so one
    /// listing gets at most half of the budget.
    pub(crate) fn for_window(bytes: usize, held: usize) -> Option<Reservation> {
        Reservation::take(&WINDOW_BYTES, bytes, BYTES_ALLOWED.load(Ordering::Relaxed).saturating_sub(held))
    }

    pub(crate) fn for_folder() -> Option<Reservation> {
        let limit = getrlimit(Resource::Nofile).current.and_then(|limit| usize::try_from(limit / 16).ok());
        Reservation::take(&FOLDERS, 1, limit.unwrap_or(FOLDERS_MAX).min(FOLDERS_MAX))
    }

    fn take(used: &'static AtomicUsize, amount: usize, max: usize) -> Option<Reservation> {
        let fits = |before: usize| before.checked_add(amount).filter(|after| *after <= max);
        used.fetch_update(Ordering::Relaxed, Ordering::Relaxed, fits).ok().map(|_| Reservation { used, amount })
    }
}

impl Drop for Reservation {
    fn drop(&mut self) {
        self.used.fetch_sub(self.amount, Ordering::Relaxed);
    }
}
