//! Fits a starting node into its memory limit, or refuses a limit that it could not survive.
//!
//! The budgets count the memory that is in use. `ulimit -d` and `ulimit -v` also count what is only
//! reserved: the stacks of the threads, and what the allocators set aside for each thread.

use std::env;
use std::num::NonZeroUsize;
use std::os::unix::process::CommandExt;
use std::process::Command;

use rustix::process::{Resource, getrlimit};
use tenure_common::exit::Failure;

const MIB: u64 = 1 << 20;
/// The lowest limits of used memory, of `ulimit -d` and of `ulimit -v`. The system test
/// `access/small_node` loads a node at each of them.
const USED_MIN: u64 = 128 * MIB;
const DATA_MIN: u64 = 192 * MIB;
const ADDRESS_SPACE_MIN: u64 = 1024 * MIB;
/// The bytes that each common thread of the shares needs: of the memory limit, and of a ulimit.
const USED_PER_THREAD: u64 = 2 * MIB;
const RESERVED_PER_THREAD: u64 = 16 * MIB;
/// The runtime gets one worker for so much of a ulimit.
const RESERVED_PER_WORKER: u64 = 96 * MIB;
/// Below this ulimit only small objects lie in mimalloc's arenas. That is slower, but what an arena
/// has once used counts even after it has been freed.
const LARGE_OBJECTS_IN_ARENAS_FROM: u64 = 1024 * MIB;

/// Fails if a limit is too low for a node.
pub(super) fn check_limit() -> Result<(), Failure> {
    let limits = [
        (getrlimit(Resource::Data).current, DATA_MIN, "ulimit -d or LimitDATA"),
        (getrlimit(Resource::As).current, ADDRESS_SPACE_MIN, "ulimit -v or LimitAS"),
        (Some(files::budget::memory_limit()), USED_MIN, "MemoryMax, or the memory of the container or the machine"),
    ];
    for (limit, least, setting) in limits {
        if let Some(limit) = limit.filter(|limit| *limit < least) {
            return Err(Failure::Refused(format!(
                "the memory limit is {} MiB, and a node needs at least {} MiB; raise {setting}",
                limit / MIB,
                least / MIB
            )));
        }
    }
    Ok(())
}

/// Adapts the threads and the allocators to the limit. This may execute the program anew, so call it
/// before the node reads or opens anything.
pub(super) fn fit_into_limit() -> Result<(), Failure> {
    check_limit()?;
    let mut threads = files::budget::memory_limit() / USED_PER_THREAD;
    if let Some(ulimit) = [Resource::Data, Resource::As].into_iter().filter_map(|resource| getrlimit(resource).current).min() {
        restart_with(settings_for(ulimit))
            .map_err(|error| Failure::Refused(format!("cannot restart with the settings for ulimit -d or ulimit -v: {error}")))?;
        threads = threads.min(ulimit / RESERVED_PER_THREAD);
    }
    storage::limit_common_threads(usize::try_from(threads).unwrap_or(usize::MAX));
    Ok(())
}

/// The environment with which the process reserves little more than it uses.
fn settings_for(ulimit: u64) -> Vec<(&'static str, String)> {
    let cores = std::thread::available_parallelism().map_or(1, NonZeroUsize::get) as u64;
    let mut settings = vec![
        ("TOKIO_WORKER_THREADS", cores.min(ulimit / RESERVED_PER_WORKER).to_string()),
        // By default glibc reserves 64 MiB for each thread, and mimalloc 1 GiB at a time.
        ("MALLOC_ARENA_MAX", "1".to_owned()),
        ("MIMALLOC_ARENA_RESERVE", "64MiB".to_owned()),
    ];
    if ulimit < LARGE_OBJECTS_IN_ARENAS_FROM {
        // Small objects need an arena. Outside of one, mimalloc does not use a block of a full page
        // again if another thread than the page's own has freed it.
        settings.push(("MIMALLOC_ARENA_MAX_OBJECT_SIZE", "64KiB".to_owned()));
        settings.push(("MIMALLOC_ARENA_EAGER_COMMIT", "0".to_owned()));
        settings.push(("MIMALLOC_PAGE_COMMIT_ON_DEMAND", "1".to_owned()));
    }
    settings
}

/// Replaces the process, because the allocators read their settings before `main`. Returns if all
/// variables are set already, by the operator or by an earlier call.
fn restart_with(mut settings: Vec<(&str, String)>) -> std::io::Result<()> {
    settings.retain(|(name, _)| env::var_os(name).is_none());
    if settings.is_empty() {
        return Ok(());
    }
    let mut arguments = env::args_os();
    let name = arguments.next().unwrap_or_default();
    Err(Command::new(env::current_exe()?).arg0(name).args(arguments).envs(settings).exec())
}
