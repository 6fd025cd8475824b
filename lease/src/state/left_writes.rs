//! Finds the writes of an open that has lost its session, and that its client has not reconnected.

use std::sync::Arc;

use super::{FenceSlot, FirmStage, Keyed, State};
use crate::fencing::Writes;
use crate::id::{FileKey, OpenId, SessionId};

/// The place or the fate of the writes through such an open.
#[doc(hidden)]
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum LeftWrites {
    /// They are in this file, which has this path.
    InFile(FileKey, Arc<str>),
    /// The open is an orphan, so they are in some file of this folder, which has this path.
    InFolder(FileKey, Arc<str>),
    /// The open's last server may still store them or lose them.
    InDoubt,
    /// They may be lost.
    Lost,
}

impl State {
    /// None unless the open is an orphan, or is kept for the client of this session.
    #[doc(hidden)]
    pub fn left_writes(&self, session: SessionId, open: OpenId) -> Option<LeftWrites> {
        let Some(hash) = self.index().adrift.get(&open) else { return self.writes_of_orphan(open) };
        let file = self.file_of_open(open, *hash)?;
        (file.open(open)?.client == self.session(session)?.client).then(|| match self.writes_of(file.key(), open) {
            Some(Writes::Lost) => LeftWrites::Lost,
            Some(Writes::Doubted(_)) => LeftWrites::InDoubt,
            Some(Writes::Unstored | Writes::Stored) | None => LeftWrites::InFile(file.key().clone(), Arc::clone(file.name())),
        })
    }

    fn writes_of_orphan(&self, open: OpenId) -> Option<LeftWrites> {
        let (folder, custody) = self.custodies().find(|(_, custody)| custody.with_recorded(open).is_some())?;
        let firm = custody.firm.as_ref()?;
        // The orphan's file is unknown, so each quarantine of its server may be about it.
        let has_quarantine = self.fence_records_of(custody.server).any(|(slot, _)| matches!(slot, FenceSlot::Quarantined(_)));
        Some(if firm.has_lost_writes {
            LeftWrites::Lost
        } else if has_quarantine || !custody.is_in(FirmStage::Ended) {
            LeftWrites::InDoubt
        } else {
            LeftWrites::InFolder(folder.key(), Arc::clone(&firm.path))
        })
    }
}
