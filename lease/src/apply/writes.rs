//! Decides which durable opens have lost writes with their machine (rule level 19,
//! docs/outages.md).

use super::Step;
use crate::custody::Folder;
use crate::fencing::{Writes, WrittenOpen};
use crate::id::{FileKey, OpenId, ServerId, SessionId};
use crate::state::{Custody, FenceRecord, Keyed, Scope};

impl Step<'_> {
    /// Applies a server's report of one open's writes.
    pub(super) fn note_writes(&mut self, server: ServerId, WrittenOpen { file, open, session }: &WrittenOpen, reported: Writes) {
        let Some(known) = self.state.writes_of(file, *open) else {
            if reported == Writes::Lost {
                self.lose_unrecorded_writes(|folder, custody| folder.key() == *file || custody.with_recorded(*open).is_some());
            }
            return;
        };
        let present_session = self.state.file(file).and_then(|file| file.open(*open)?.session);
        let applies = match (known, reported) {
            // Another session may have written since the server's sync.
            (Writes::Unstored, Writes::Stored) => present_session.is_none() || present_session == *session,
            (Writes::Doubted(doubted), Writes::Stored) => doubted == server,
            (Writes::Stored, Writes::Unstored) | (_, Writes::Lost) => true,
            _ => false,
        };
        if applies {
            self.state.set_writes(file, *open, reported);
        }
    }

    /// Quarantines the files to which a session has unstored writes. The session is about to end,
    /// and its server has had no chance to sync them.
    pub(super) fn quarantine_unstored(&mut self, session: SessionId) {
        let mut opens = self.unstored_opens_of(session);
        opens.sort();
        for (file, open) in opens {
            self.quarantine_open(&file, open);
        }
    }

    fn unstored_opens_of(&self, session: SessionId) -> Vec<(FileKey, OpenId)> {
        let opens = self
            .state
            .index()
            .opens_of(session)
            .filter_map(|(open, hash)| Some((self.state.file_of_open(open, hash)?.key(), open)));
        let unstored = opens.filter(|(file, open)| self.state.writes_of(file, *open) == Some(Writes::Unstored));
        unstored.map(|(file, open)| (file.clone(), open)).collect()
    }

    /// Sets `outcome` for each open of a stream whose writes through this server are in doubt.
    pub(super) fn end_doubt(&mut self, server: ServerId, stream: &FileKey, outcome: Writes) {
        let doubted = self.state.file(stream).map(|file| self.state.opens_with_writes(file, Writes::Doubted(server)));
        for open in doubted.unwrap_or_default() {
            self.state.set_writes(stream, open, outcome);
        }
    }

    /// Marks each open as damaged that has left this server with unstored writes.
    pub(super) fn lose_doubted_writes(&mut self, server: ServerId) {
        let file = |(_, record): (_, &FenceRecord)| {
            if let FenceRecord::Quarantined(Scope::File(subject), _) = record { Some(subject.file_key()) } else { None }
        };
        let files = self.state.fence_records_of(server).filter_map(file);
        for stream in files.flat_map(|file| self.state.index().streams_of(file)).collect::<Vec<_>>() {
            self.end_doubt(server, &stream, Writes::Lost);
        }
        let has_orphans = |custody: &Custody| custody.firm.as_ref().is_some_and(|firm| firm.has_orphans);
        self.lose_unrecorded_writes(|_, custody| custody.server == server && has_orphans(custody));
    }

    /// Marks each open as damaged that has unstored writes and is still on this fenced server.
    pub(super) fn lose_writes_of_sessions(&mut self, server: ServerId) {
        let opens = self.state.index().sessions_of(server, None).flat_map(|session| self.unstored_opens_of(session));
        for (file, open) in opens.collect::<Vec<_>>() {
            self.state.set_writes(&file, open, Writes::Lost);
        }
        self.lose_unrecorded_writes(|_, custody| custody.server == server);
    }

    /// Marks the unrecorded opens of the chosen custodies as damaged.
    fn lose_unrecorded_writes(&mut self, is_chosen: impl Fn(Folder, &Custody) -> bool) {
        let written = self.state.custodies().filter(|(_, custody)| custody.firm.is_some() && custody.allows_changes());
        let chosen = written.filter(|(folder, custody)| is_chosen(*folder, custody)).map(|(folder, _)| folder);
        for folder in chosen.collect::<Vec<_>>() {
            self.state.edit_firm(folder, |firm| firm.has_lost_writes = true);
            // Later opens under this custody would count as damaged too.
            self.recall_folder(folder);
        }
    }

    /// Marks an early open as damaged, if its writes were lost before the table knew the open.
    pub(super) fn inherit_lost_writes(&mut self, folder: Folder, file: &FileKey, open: OpenId) {
        let firm = self.state.custody_record(folder).and_then(|custody| custody.firm.as_ref());
        if firm.is_some_and(|firm| firm.has_lost_writes) && self.state.writes_of(file, open).is_some() {
            self.state.set_writes(file, open, Writes::Lost);
        }
    }
}
