//! The lines of a share's audit log for NFS operations.

use bytes::Bytes;
use files::{Audited, Fault, Name, Share, ShareSpec};

use super::Compound;
use crate::decode::{OnFile, Operation, Place};
use crate::op::Op;
use crate::status::Status;

/// An operation as the log names it if it is refused before the file service has named it.
pub(super) struct Asked {
    action: &'static str,
    /// The entry of the current folder, or of the saved one, that it is about.
    name: Option<Bytes>,
    /// The new entry of the current folder. The saved file is the operation's subject then.
    to: Option<Bytes>,
}

impl Asked {
    pub(super) fn of(op: Op, operation: &Operation) -> Asked {
        #[expect(clippy::wildcard_enum_match_arm, reason = "no other operation names an entry")]
        let (name, to) = match operation {
            Operation::File(OnFile::Create { name, .. } | OnFile::Remove(name))
            | Operation::Place(Place::Lookup(name) | Place::SecurityInfo(name)) => (Some(name), None),
            Operation::File(OnFile::Open(open)) => (open.name.as_ref(), None),
            Operation::File(OnFile::Link(to)) => (None, Some(to)),
            Operation::File(OnFile::Rename(name, to)) => (Some(name), Some(to)),
            _ => (None, None),
        };
        Asked { action: op.effect().action, name: name.cloned(), to: to.cloned() }
    }
}

/// The path of a file, or of its entry. A file that the node has not looked up is named by its id.
fn path_of(file: Option<&super::Current>, name: Option<&Bytes>) -> String {
    let name = name.and_then(|name| Name::exact(name).ok());
    match (file.and_then(|file| file.inode.as_ref()), file.and_then(|file| file.handle.file())) {
        (Some(inode), _) => name.iter().fold(inode.path_in_share(), |path, name| path.join(name)).to_string(),
        (None, Some(id)) => format!("<{id}>"),
        (None, None) => String::new(),
    }
}

impl Compound {
    /// Logs the actions that the file service has noted, and each refusal.
    pub(super) fn audit(&self, share: &Share, (asked, mut audited): (&Asked, Vec<Audited>), status: Status) {
        let is_refused = status.fault() == Some(Fault::Denied);
        if is_refused && audited.is_empty() && share.config().audit {
            let subject = if asked.to.is_some() { &self.saved } else { &self.current };
            let to = asked.to.as_ref().map(|to| path_of(self.current.as_ref(), Some(to)));
            audited.push(Audited { action: asked.action, path: path_of(subject.as_ref(), asked.name.as_ref()), to });
        }
        for audited in audited.iter().filter(|audited| is_refused || audited.action != Audited::OPEN) {
            self.log(&share.config().name, audited, status);
        }
    }

    pub(super) fn log_refused_connect(&self, share: &ShareSpec, status: Status) {
        if share.audit {
            self.log(&share.name, &Audited { action: "connect", path: String::new(), to: None }, status);
        }
    }

    /// Writes one line.
    fn log(&self, share: &str, audited: &Audited, status: Status) {
        let current = self.current.as_ref();
        let user = current.and_then(|file| file.export.as_ref()).map_or(&self.credential, |export| &export.credential);
        let home = current.and_then(|file| file.inode.as_ref()?.share.home());
        let (user, result) = (user.name(), if status == Status::OK { "ok" } else { status.name() });
        audited.log_with_home((share, home.as_deref()), (&user, &self.peer.client.to_string()), result);
    }
}
