//! The locks and limits that a volume gets from the cluster whose nodes serve it.

use std::fmt::Debug;

use lease::{FileKey, Folder, Incarnation, Subject};

use super::error::Result;

/// The cluster, as a volume sees it.
pub trait Cluster: Debug + Send + Sync {
    /// Blocks until no other thread of any node holds the lock with this key. A `frequent` lock is one that a node takes many times in a row.
    fn lock(&self, key: FileKey, frequent: bool) -> Result<Box<dyn ClusterLock>>;

    /// Bytes of the longest path that the lease table takes now.
    fn path_bytes_max(&self) -> usize;

    /// True if every node reads stored ids and large access lists.
    fn is_upgraded(&self) -> bool;

    /// True if every node keeps users out of a folder that a mode has closed.
    #[doc(hidden)]
    fn checks_traversal(&self) -> bool {
        true
    }

    /// True if every node gives the streams of Macs their special rules.
    fn serves_macs(&self) -> bool {
        true
    }

    /// True if every node reads a file's id, attributes and ACL from one extended attribute.
    #[doc(hidden)]
    fn reads_bundles(&self) -> bool {
        false
    }

    /// True if every node knows the mark of a new file that has no owner or ACL yet.
    #[doc(hidden)]
    fn knows_unfinished_files(&self) -> bool {
        false
    }

    /// True if every node reads extended attributes that are stored beside a file's streams.
    #[doc(hidden)]
    fn reads_large_attributes(&self) -> bool {
        false
    }

    /// True if every node takes the cluster's locks, so that no `flock` is needed beside them.
    fn locks_suffice(&self) -> bool {
        false
    }

    /// The term of this node's promise, if the promise holds now. It does not block.
    fn promise(&self, _subject: Subject) -> Option<Term> {
        None
    }

    /// Asks for a promise in the background, or renews it.
    fn want_promise(&self, _subject: Subject) {}

    /// Asks in the background for the promise of a folder's names, or renews it.
    #[doc(hidden)]
    fn want_names(&self, folder: Folder) {
        self.want_promise(Subject::names(folder));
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
