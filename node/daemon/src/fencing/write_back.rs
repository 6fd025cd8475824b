//! A fence throws away what a mount has not written back. So a node syncs its remote mounts as soon as a fence may be near.
//!
//! That matters for the kernel's CephFS client, which keeps written pages for half a minute. FUSE daemons begin to write a file back when it is closed.

use std::collections::BTreeSet;
use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::time::Duration;

use files::Shares;
use storage::{Storage, Threads};

const LOOK_EVERY: Duration = Duration::from_millis(200);
/// Mounts that the node syncs at a time. Each may hang.
const THREADS_MAX: usize = 16;

/// Runs until the process ends.
pub(super) async fn watch(shares: Arc<Shares>) {
    let (threads, mut was_near) = (Threads::new(THREADS_MAX), true);
    loop {
        tenure_sdk::aligned::sleep_until_next(LOOK_EVERY).await;
        let is_near = shares.is_cut_off() || shares.is_suspended();
        if !std::mem::replace(&mut was_near, is_near) && is_near && !threads.are_all_busy() {
            for point in kernel_mounts(&shares) {
                threads.run_detached(move || {
                    if let Err(error) = sync(&point) {
                        tracing::warn!(point = %point.display(), %error, "the node cannot sync a mount before its fence; writes that no client has flushed may be lost");
                    }
                });
            }
        }
    }
}

/// The mount points of the kernel's CephFS client on which the node has shares.
fn kernel_mounts(shares: &Shares) -> BTreeSet<PathBuf> {
    let point = |storage| if let Storage::Ceph(mount) = storage { (!mount.is_fuse).then_some(mount.point) } else { None };
    shares.iter().filter_map(|slot| point(slot.storage()?)).collect()
}

/// Syncs the mount that has this path. The call blocks while the mount hangs.
pub(crate) fn sync(point: &Path) -> std::io::Result<()> {
    Ok(rustix::fs::syncfs(std::fs::File::open(point)?)?)
}
