//! The lines of a share's audit log for the operations of NFS 4.

use bytes::Bytes;
use files::{Audited, Share};

use super::Compound;
use crate::audit::{self, Sender};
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

fn path_of(file: Option<&super::Current>, name: Option<&Bytes>) -> String {
    let inode = file.and_then(|file| file.inode.as_ref());
    audit::path_of(inode, file.and_then(|file| file.handle.file()), name.map(Bytes::as_ref))
}

impl Compound {
    pub(super) fn audit(&self, share: &Share, (asked, audited): (&Asked, Vec<Audited>), status: Status) {
        let name_request = || {
            let subject = if asked.to.is_some() { &self.saved } else { &self.current };
            let to = asked.to.as_ref().map(|to| path_of(self.current.as_ref(), Some(to)));
            Audited { action: asked.action, path: path_of(subject.as_ref(), asked.name.as_ref()), to }
        };
        let config = share.config();
        if config.audits() {
            self.sender().log_request(&config, audited, status, name_request);
        }
    }

    pub(super) fn sender(&self) -> Sender<'_> {
        let current = self.current.as_ref();
        let user = current.and_then(|file| file.export.as_ref()).map_or(&self.credential, |export| &export.credential);
        let home = current.and_then(|file| file.inode.as_ref()?.share.home());
        Sender { shares: &self.life.shares, user, address: self.peer.client, home }
    }
}
