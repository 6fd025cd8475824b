//! The deletion of a file concerns all its streams (MS-FSA 2.1.5.1.2.1, 2.1.5.5; rule level 12).

use super::Step;
use super::demand::Demands;
use crate::command::{Access, Open, Share};
use crate::id::FileKey;
use crate::levels::STREAMS_SHARE_DELETION_SINCE;
use crate::outcome::Rejection;
use crate::state::{Deleting, File, OpenRecord, Own, Reason, State, directory};

/// True if an open of any stream forbids the deletion of the file.
fn denies_deletion(access: Access, share: Share) -> bool {
    access.takes_part() && share.0 & Share::DELETE == 0
}

/// The unnamed stream of the file that a key names.
fn unnamed(stream: &FileKey) -> FileKey {
    directory(stream, stream.file)
}

impl State {
    /// The known named streams of a file. None below rule level 12, where each stream stands alone.
    fn named_streams(&self, file: &FileKey) -> impl Iterator<Item = &File> {
        let applies = self.rule_level() >= STREAMS_SHARE_DELETION_SINCE && !self.index().streams.is_empty();
        let streams = applies.then(|| self.index().streams_of(unnamed(file)).skip(1)).into_iter().flatten();
        streams.filter_map(|stream| self.file(&stream))
    }

    /// True if a client has a named stream of this file open, so that the file stays.
    pub(crate) fn has_open_streams(&self, file: &FileKey) -> bool {
        file.stream.is_none() && self.named_streams(file).any(|stream| !stream.opens().is_empty())
    }

    /// The file of a named stream, if the table knows it and the rules look at it.
    pub(crate) fn file_of_stream(&self, stream: &FileKey) -> Option<&File> {
        stream.stream.as_ref().filter(|_| self.rule_level() >= STREAMS_SHARE_DELETION_SINCE)?;
        self.file(&unnamed(stream))
    }

    /// A client is about to get the right to delete a file, so each open of a named stream has to share that.
    pub(super) fn demand_streams_share_deletion(&self, demands: &mut Demands, file: &FileKey) -> Result<(), Rejection> {
        self.named_streams(file).try_for_each(|stream| demands.close_all(stream, |open| denies_deletion(open.access, open.share)))
    }

    /// The breaks that an open needs on the other streams of its file.
    pub(super) fn demands_across_streams(&self, open: &Open) -> Result<Demands, Rejection> {
        let (mut demands, access) = (Demands::default(), open.access.widened(open.disposition));
        let fails_anyway = || self.deletes(&open.file) || self.check_streams(open).is_err();
        if let Some(file) = self.file_of_stream(&open.file) {
            file.deleting().map_or(Ok(()), |deleting| Err(deleting.refusal()))?;
            if denies_deletion(access, open.share) {
                demands.close_all(file, |other| other.access.0 & Access::DELETE != 0)?;
            }
        } else if open.file.stream.is_none() && access.0 & Access::DELETE != 0 && !fails_anyway() {
            self.demand_streams_share_deletion(&mut demands, &open.file)?;
        }
        demands.sort();
        Ok(demands)
    }
}

impl Step<'_> {
    /// The last open of a marked file has ended, and its streams keep it. Their clients lose handle caching, so that no cached handle does.
    pub(super) fn claim_streams(&mut self, file: &FileKey) {
        let streams: Vec<FileKey> = self.state.index().streams_of(file.clone()).skip(1).collect();
        for stream in streams {
            self.claim(stream, Own::default(), Reason::Handle);
        }
    }

    /// An open of a named stream has ended. If only it has kept a marked file, a server has to delete that now.
    pub(super) fn delete_after_stream(&mut self, stream: &FileKey, closed: &OpenRecord) {
        let is_due = |file: &File| matches!(file.deleting(), Some(Deleting::Pending { .. })) && file.opens().is_empty();
        let file = unnamed(stream);
        if self.state.file_of_stream(stream).is_some_and(is_due) && !self.state.has_open_streams(&file) {
            self.owe_deletion(&file, None, closed);
            self.child_changed(&file, closed.parent, None);
        }
    }
}
