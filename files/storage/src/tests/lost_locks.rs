//! A node that may have lost a lock of the cluster changes no name.

use std::sync::Arc;
use std::sync::atomic::{AtomicIsize, Ordering};

use lease::FileKey;

use super::*;
use crate::{Cluster, ClusterLock, Mount, Setting};

/// Grants every lock. The number counts down the locks until the one that is lost at once.
#[derive(Debug)]
struct LosesOne(AtomicIsize);

impl Cluster for LosesOne {
    fn lock(&self, _: FileKey, _: bool) -> Result<Box<dyn ClusterLock>> {
        Ok(Box::new(self.0.fetch_sub(1, Ordering::Relaxed) != 0))
    }
}

impl ClusterLock for bool {
    fn holds(&self) -> bool {
        *self
    }
}

#[test]
fn a_rename_and_a_link_need_the_locks_of_both_folders() {
    let (share, cluster) = (Share::new(), Arc::new(LosesOne(AtomicIsize::new(-1))));
    let mount = Arc::new(Mount::new(false, false));
    mount.note_remote_peer();
    let setting = Setting { mount, cluster: Some(Arc::clone(&cluster) as _), follow_symlinks: false };
    let volume = Volume::open_in(share.host(), VolumeId::new(1), setting).expect("a volume");
    let (folder, file) = (mkdir(&volume, "d"), create(&volume, "f"));
    for lost in [0, 1] {
        for change in [Handle::rename, Handle::hard_link] {
            cluster.0.store(lost, Ordering::Relaxed);
            assert_eq!(change(&file, &path("d\\g"), None), Err(Error::Unavailable), "lock {lost}");
        }
    }
    assert_eq!(list(&folder, "*"), [".", ".."]);
    assert_eq!(file.rename(&path("d\\g"), None), Ok(()));
}
