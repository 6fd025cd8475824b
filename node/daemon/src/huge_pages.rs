//! Keeps transparent huge pages off while a node is small.
//!
//! The allocator asks for them. They suit a large table, but they nearly double the memory of a node that has none.

use std::time::Duration;

use rustix::thread::{disable_transparent_huge_pages, transparent_huge_pages_are_disabled};

/// The node uses huge pages once it has allocated this many bytes.
const LARGE_BYTES: usize = 192 << 20;
const LOOK_EVERY: Duration = Duration::from_millis(200);

/// Turns them off now. The future turns them on once the node has grown, unless they were off before.
pub(super) fn off_until_large() -> impl Future<Output = ()> {
    let were_on = transparent_huge_pages_are_disabled() == Ok(false) && disable_transparent_huge_pages(true).is_ok();
    async move {
        if were_on {
            while allocated_bytes().is_some_and(|bytes| bytes < LARGE_BYTES) {
                tenure_sdk::aligned::sleep_until_next(LOOK_EVERY).await;
            }
            // If that fails, the node works with small pages.
            disable_transparent_huge_pages(false).ok();
        }
    }
}

/// The resident memory without the pages of files. The program's own file could make a small node
/// look large, and huge pages would then take it over its memory limit.
fn allocated_bytes() -> Option<usize> {
    let statm = std::fs::read_to_string("/proc/self/statm").ok()?;
    let pages = |field| statm.split(' ').nth(field)?.parse::<usize>().ok();
    let (resident, of_files) = (pages(1)?, pages(2)?);
    Some(resident.saturating_sub(of_files) * rustix::param::page_size())
}
