//! Keeps transparent huge pages off while a node is small.
//!
//! The allocator asks for them. They suit a large table, but they nearly double the memory of a node that has none.

use std::time::Duration;

use rustix::thread::{disable_transparent_huge_pages, transparent_huge_pages_are_disabled};

/// From this resident size on, the node uses huge pages.
const LARGE_BYTES: usize = 192 << 20;
const LOOK_EVERY: Duration = Duration::from_millis(200);

/// Turns them off now. The future turns them on once the node has grown, unless they were off before.
pub(super) fn off_until_large() -> impl Future<Output = ()> {
    let were_on = transparent_huge_pages_are_disabled() == Ok(false) && disable_transparent_huge_pages(true).is_ok();
    async move {
        if were_on {
            while resident_bytes().is_some_and(|bytes| bytes < LARGE_BYTES) {
                tenure_sdk::aligned::sleep_until_next(LOOK_EVERY).await;
            }
            // If that fails, the node works with small pages.
            disable_transparent_huge_pages(false).ok();
        }
    }
}

fn resident_bytes() -> Option<usize> {
    let pages: usize = std::fs::read_to_string("/proc/self/statm").ok()?.split(' ').nth(1)?.parse().ok()?;
    Some(pages * rustix::param::page_size())
}
