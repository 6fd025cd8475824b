//! The audit log of a share. The service tells the front end what a request does, and the front end logs it with the result that the client gets.

use storage::SmbPath;

use super::{Caller, Open, Progress};
use crate::share::Share;

/// The `tracing` target of the lines. A node gives them a queue of their own, and no filter hides them.
pub const AUDIT_TARGET: &str = "share_audit";

/// A client's action on a file, for the audit log.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Audited {
    /// `connect`, `open`, `create`, `write`, `rename`, `link`, `delete`, `undelete` or `permissions`. A refusal can name any other request.
    pub action: &'static str,
    /// The path in the share.
    pub path: String,
    /// The new path, for `rename` and `link`.
    pub to: Option<String>,
}

impl Audited {
    /// The action of an open that has failed. It is logged only if it was refused.
    pub const OPEN: &str = "open";
}

impl Caller<'_> {
    /// Notes the action for the audit log, if the share has one.
    pub(crate) fn audit(&mut self, share: &Share, action: &'static str, path: impl FnOnce() -> SmbPath, to: Option<&SmbPath>) {
        if share.config().audits() {
            self.waiter.note(Progress::Audited(Audited { action, path: in_full(&path()), to: to.map(in_full) }));
        }
    }

    /// Notes an action through an open for the audit log.
    pub(crate) fn audit_open(&mut self, open: &Open, action: &'static str, to: Option<&SmbPath>) {
        self.audit(&open.share, action, || open.path(), to);
    }
}

/// A path with the names of the host. A short name would say nothing once its file is gone.
fn in_full(path: &SmbPath) -> String {
    let names: Vec<&str> = path.names().iter().map(|name| name.for_posix(true)).collect();
    let stream = path.stream_name().map(|stream| format!(":{stream}"));
    names.join("\\") + &stream.unwrap_or_default()
}
