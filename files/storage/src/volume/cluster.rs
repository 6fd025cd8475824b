//! The locks and promises that a volume gets from the cluster whose nodes serve it.

use std::fmt::Debug;
use std::path::PathBuf;

use lease::{FileId, FileKey, Folder, Incarnation, Subject, VolumeId};

use crate::base::error::Result;

/// The cluster, as a volume sees it.
pub trait Cluster: Debug + Send + Sync {
    /// Blocks until no other thread of any node holds the lock with this key. A `frequent` lock is one that a node takes many times in a row.
    fn lock(&self, key: FileKey, frequent: bool) -> Result<Box<dyn ClusterLock>>;

    /// The term of this node's promise, if the promise holds now. It does not block.
    fn promise(&self, _subject: Subject) -> Option<Term> {
        None
    }

    /// Asks for a promise in the background, or renews it.
    fn want_promise(&self, _subject: Subject) {}

    /// Asks in the background for the promise of a folder's names, or renews it.
    fn want_names(&self, folder: Folder) {
        self.want_promise(Subject::names(folder));
    }

    /// A rule level that all nodes have reached. It says which stored formats they read.
    fn rule_level(&self) -> u32 {
        lease::RULE_LEVEL
    }

    /// The folders of the present and former shares that may [have had](crate::Volume::has_had)
    /// this generation.
    fn shares_of_generation(&self, _generation: u64) -> Result<Vec<PathBuf>> {
        Ok(Vec::new())
    }

    /// True if clients have a file open or locked in a share that may have had this generation.
    /// The `own` volume does not count.
    fn is_in_use(&self, _own: VolumeId, _generation: u64, _file: FileId) -> Result<bool> {
        Ok(false)
    }

    /// Blocks until no client has a file open in those shares, and keeps all clients out there.
    fn keep_from_use(&self, _own: VolumeId, _generation: u64, _file: FileId) -> Result<Vec<Box<dyn ClusterLock>>> {
        Ok(Vec::new())
    }
}

/// A time in which this node has had a promise without a gap.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Term(pub Incarnation, pub u64);

/// A lock against all nodes. It ends when it is dropped, or with the life of the SMB server that holds it.
pub trait ClusterLock {
    /// False once the cluster may have given the lock to another node.
    fn holds(&self) -> bool;
}
