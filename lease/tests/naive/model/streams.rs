//! From rule level 12, the deletion of a file concerns all its streams (docs/rules.md, "Deletion").

use std::collections::BTreeSet;

use lease::{FileKey, Open, Rejection, ServerId, Share};

use super::directory::directory;
use super::open::Verdict;
use super::{Claim, Demand, Handle, Model, Rights};

/// The file itself, of which this may be a named stream.
fn whole(stream: &FileKey) -> FileKey {
    directory(stream, stream.file)
}

/// True if `deleter` asks to delete a file, and `keeper` has one of its named streams open without
/// sharing deletion.
fn deletes_under(deleter: (&FileKey, Rights, Share), keeper: (&FileKey, Rights, Share)) -> bool {
    let (file, wants, _) = deleter;
    let (stream, rights, share) = keeper;
    let is_its_stream = stream.stream.is_some() && whole(stream) == *file;
    // An open without access to the data takes no part in share modes (LS-190).
    is_its_stream && wants.deletes() && rights.shares() && share.0 & Share::DELETE == 0
}

impl Model {
    fn streams_share_deletion(&self) -> bool {
        self.level >= 12
    }

    /// True if a named stream of this file is open, which delays the file's deletion.
    pub(super) fn is_kept_by_stream(&self, file: &FileKey) -> bool {
        let is_of_stream = |handle: &Handle| handle.file.stream.is_some() && whole(&handle.file) == *file;
        self.streams_share_deletion() && self.handles.iter().any(is_of_stream)
    }

    /// Checks an open against the opens of the file's other streams. None if there is no conflict.
    pub(super) fn meet_other_streams(&mut self, open: &Open) -> Option<Verdict> {
        if !self.streams_share_deletion() {
            return None;
        }
        if open.file.stream.is_some()
            && let Some(refused) = self.refused_for_deletion(&whole(&open.file))
        {
            return Some(Verdict::Answered(Err(refused)));
        }
        let (demands, behind) = match self.demands_on_other_streams(open) {
            Ok(found) => found,
            Err(refused) => return Some(Verdict::Answered(Err(refused))),
        };
        let behind = behind?;
        let (_, lost) = self.press(demands);
        Some(if lost { self.attempt(open) } else { Verdict::WaitsBehind(behind) })
    }

    /// The later open breaks H of each earlier one that it conflicts with on another stream. Also
    /// returns the first stream that it has to wait for.
    fn demands_on_other_streams(&self, open: &Open) -> Result<(Vec<Demand>, Option<FileKey>), Rejection> {
        let mine = (&open.file, Rights::of(open.access, open.disposition), open.share);
        let mut demands = Vec::new();
        let mut behind = None;
        for other in &self.handles {
            let theirs = (&other.file, other.rights, other.share);
            if deletes_under(mine, theirs) || deletes_under(theirs, mine) {
                // The table breaks a lease here, but no batch oplock (docs/conformance.md).
                let demand = self.ask_to_go(other).filter(|demand| matches!(demand, Demand::Lease { .. }));
                demands.push(demand.ok_or(Rejection::SharingViolation)?);
                behind.get_or_insert_with(|| other.file.clone());
            }
        }
        demands.sort_by_cached_key(|demand| self.place(demand));
        Ok((demands, behind))
    }

    /// If only its streams keep a marked file after this handle, their leases lose H. A cached
    /// handle would keep the file otherwise.
    pub(super) fn claim_stream_handles(&mut self, ended: &Handle) {
        let file = &ended.file;
        let is_marked = self.files.iter().any(|known| known.key == *file && known.delete_pending);
        let is_open = self.handles.iter().any(|handle| handle.file == *file);
        if is_marked && !is_open && self.is_kept_by_stream(file) {
            let streams: BTreeSet<&FileKey> =
                self.handles.iter().map(|handle| &handle.file).filter(|key| whole(key) == *file).collect();
            self.claims.extend(streams.into_iter().map(|stream| Claim::Handles(stream.clone(), (ended.client, None))));
        }
    }

    /// A marked file without opens of its own goes with the last open of its streams.
    pub(super) fn delete_after_stream(&mut self, ended: &Handle, server: ServerId) {
        let file = whole(&ended.file);
        if self.streams_share_deletion() && ended.file != file && self.last_handle_ended(&file, server, false) {
            // That it spares no lease of the directory is a known gap (docs/conformance.md).
            self.child_changed(&file, ended.parent, None);
        }
    }
}
