//! The locks and limits that a volume gets from the cluster whose nodes serve it.

use std::fmt::Debug;

use lease::FileKey;

use super::error::Result;

/// The cluster, as a volume sees it.
pub trait Cluster: Debug + Send + Sync {
    /// Blocks until no other thread of any node holds the lock with this key. A `frequent` lock is one that a node takes many times in a row.
    fn lock(&self, key: FileKey, frequent: bool) -> Result<Box<dyn ClusterLock>>;

    /// Bytes of the longest path that the lease table takes now.
    fn path_bytes_max(&self) -> usize;

    /// True if every node reads stored ids and large access lists.
    fn is_upgraded(&self) -> bool;
}

/// A lock against all nodes. It ends when it is dropped, or with the life of the SMB server that holds it.
pub trait ClusterLock {
    /// False once the cluster may have given the lock to another node.
    fn holds(&self) -> bool;
}
