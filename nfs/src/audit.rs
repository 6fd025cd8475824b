//! The lines of a share's audit log, for all versions of NFS.

use std::net::SocketAddr;

use files::posix::Inode;
use files::{Audited, Author, Fault, Name, ShareSpec, Shares};
use lease::FileId;

use crate::credential::Credential;
use crate::status::Status;

/// The sender of a request, as the log names it.
pub(crate) struct Sender<'a> {
    pub(crate) shares: &'a Shares,
    pub(crate) user: &'a Credential,
    pub(crate) address: SocketAddr,
    /// The folder at which the sender's paths begin, if that depends on the user.
    pub(crate) home: Option<String>,
}

/// The path of a file, or of its entry. A file that the node has not looked up is named by its id.
pub(crate) fn path_of(inode: Option<&Inode>, id: Option<FileId>, name: Option<&[u8]>) -> String {
    let name = name.and_then(|name| Name::exact(name).ok());
    match (inode, id) {
        (Some(inode), _) => name.iter().fold(inode.path_in_share(), |path, name| path.join(name)).to_string(),
        (None, Some(id)) => format!("<{id}>"),
        (None, None) => String::new(),
    }
}

impl Sender<'_> {
    /// Logs the actions that the file service has noted, and each refusal. `asked` names a request
    /// that was refused before the file service could name it.
    pub(crate) fn log_request(
        &self,
        share: &ShareSpec,
        mut audited: Vec<Audited>,
        status: Status,
        asked: impl FnOnce() -> Audited,
    ) {
        let is_refused = status.fault() == Some(Fault::Denied);
        if is_refused && audited.is_empty() && share.audits() {
            audited.push(asked());
        }
        for audited in audited.iter().filter(|audited| is_refused || audited.action != Audited::OPEN) {
            self.log(share, audited, status);
        }
    }

    pub(crate) fn log_refused_connect(&self, share: &ShareSpec, status: Status) {
        if share.audits() {
            self.log(share, &Audited { action: "connect", path: String::new(), to: None }, status);
        }
    }

    fn log(&self, share: &ShareSpec, audited: &Audited, status: Status) {
        let result = if status == Status::OK { "ok" } else { status.name() };
        let author = Author { user: &self.user.name(), address: &self.address.to_string(), home: self.home.as_deref() };
        self.shares.audit(share, audited, author, result);
    }
}
