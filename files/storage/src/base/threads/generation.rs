//! Lets a thread find out that its job stems from an incarnation that the node has lost.

use std::cell::RefCell;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};

thread_local! {
    /// The generation of the job that this thread is running.
    static CURRENT: RefCell<Generation> = RefCell::default();
}

/// The jobs that one queue has accepted during one incarnation. Clones share their state.
#[derive(Clone, Default)]
pub(crate) struct Generation {
    is_superseded: Arc<AtomicBool>,
}

impl Generation {
    /// The generation of this thread's job. Outside a job it is one that nobody supersedes.
    pub(crate) fn current() -> Generation {
        CURRENT.with_borrow(Generation::clone)
    }

    /// Runs the work on this thread as a job of this generation.
    pub(crate) fn run<T>(&self, work: impl FnOnce() -> T) -> T {
        let outer = CURRENT.replace(self.clone());
        let result = work();
        CURRENT.set(outer);
        result
    }

    pub(super) fn supersede(&self) {
        self.is_superseded.store(true, Ordering::SeqCst);
    }

    pub(super) fn is_superseded(&self) -> bool {
        self.is_superseded.load(Ordering::SeqCst)
    }
}

#[cfg(test)]
mod tests {
    use super::Generation;
    use crate::{Attributes, Error, Kind, Listing, Pattern, SmbPath, Threads, Volume};

    #[test]
    fn a_listing_ends_once_its_job_is_superseded() {
        let host = tempfile::tempdir().unwrap();
        let volume = Volume::open(host.path(), lease::VolumeId::new(1)).unwrap();
        for name in ["a1", "a2"] {
            volume.create_new(&SmbPath::parse(name).unwrap(), Kind::File, Attributes::default()).unwrap();
        }
        let folder = volume.open_existing(&SmbPath::default()).unwrap();
        let mut listing = Listing::new(Pattern::parse("a*").unwrap());
        let generation = Generation::default();
        generation.run(|| {
            assert_eq!(listing.next_entry(&folder).unwrap().unwrap().name, "a1");
            generation.supersede();
            assert_eq!(listing.next_entry(&folder), Err(Error::Unavailable));
        });
        assert_eq!(Threads::refuse_superseded_job(), Ok(()), "the thread's next job is not affected");
    }
}
