//! The clients of the whole cluster, for an administrator who manages them through a front end.

use std::fmt::Debug;
use std::sync::Arc;

use futures::future::BoxFuture;
use rpc::proto::v1 as pb;

use super::Shares;

/// A session, with the node that has it.
pub type ClusterSession = (u64, pb::SessionEntry);
/// An open, with the number of its byte-range locks.
pub type ClusterOpen = (pb::OpenFile, u32);

/// The part of a node that asks the other nodes. Each error is a sentence for the log, and `by` names the administrator in the audit log.
pub trait Console: Debug + Send + Sync {
    /// The SMB sessions of the nodes that answer.
    fn sessions(&self) -> BoxFuture<'_, Result<Vec<ClusterSession>, String>>;

    /// The matching opens of those nodes, and those that wait for their client, by id.
    fn opens(&self, wanted: pb::ListOwnOpensRequest) -> BoxFuture<'_, Result<Vec<ClusterOpen>, String>>;

    /// Closes an open, on whichever node it is.
    fn close(&self, open: pb::OpenFile, by: String) -> BoxFuture<'_, Result<(), String>>;

    /// Ends sessions, and closes their files.
    fn end(&self, sessions: Vec<ClusterSession>, by: String) -> BoxFuture<'_, Result<(), String>>;
}

impl Shares {
    /// Only the first call counts.
    pub fn set_console(&self, console: Arc<dyn Console>) {
        self.console.get_or_init(|| console);
    }

    /// The service behind Windows' Computer Management. None until the node has set it.
    pub fn console(&self) -> Option<&dyn Console> {
        self.console.get().map(|console| &**console)
    }
}

/// True if a name with or without its domain means this user. An empty name means all.
pub fn means_user(name: &str, user: &str) -> bool {
    name.is_empty() || [user, user.rsplit('\\').next().unwrap_or(user)].iter().any(|own| lease::case::same(own, name))
}

/// True if a path, as `share\folder\file`, is `top` or lies below it. An empty `top` means all.
pub fn is_at_or_below(top: &str, path: &str) -> bool {
    let mut names = path.split('\\');
    top.split(['\\', '/']).filter(|name| !name.is_empty()).all(|name| names.next().is_some_and(|own| lease::case::same(own, name)))
}

/// True if an open is among those that a request asks for.
pub fn is_wanted(wanted: &pb::ListOwnOpensRequest, open: &pb::OpenFile) -> bool {
    wanted.short_id.is_none_or(|id| u64::from(id) == open.id & u64::from(u32::MAX))
        && means_user(&wanted.user, &open.user)
        && is_at_or_below(&wanted.below, &open.path)
}
