//! Puts the files into quarantine that a server loses without its own word, and carries out the orders of a fence.

use std::collections::BTreeSet;
use std::sync::Arc;
use std::time::Duration;

use super::Step;
use crate::fencing::{FenceOrder, FencePhase, Writes};
use crate::id::{FileKey, OpenId, ServerId, SessionId};
use crate::levels::{FIRM_CUSTODY_SINCE, OUTAGES_SINCE};
use crate::promise::Subject;
use crate::state::{FenceRecord, FenceSlot, File, Keyed, OpenRecord, Scope, Session};

/// After a quarantine of this length, orphans get their full time again.
const LONG_QUARANTINE: Duration = Duration::from_secs(60);

/// True if a server can change the file through this open. A lock of the nodes is an open with the right to delete.
///
/// Clients keep folders open with all rights. The names in a folder are guarded by its lock and by intents.
fn can_change(file: &File, open: &OpenRecord) -> bool {
    open.access.changes_file() && !file.directory() || open.delete_on_close
}

impl Step<'_> {
    pub(super) fn fence(&mut self, server: ServerId, order: &FenceOrder) {
        let (phase, fences) = self.state.fence_phase(server);
        match order {
            FenceOrder::Declare(mounts) if order.fits(server) => self.declare(server, mounts),
            FenceOrder::Abandon(connection) => {
                let sessions: Vec<SessionId> = self.state.index().sessions_of(server, Some(*connection)).collect();
                self.quarantine_sessions(&sessions);
            }
            FenceOrder::Begin if phase != FencePhase::UnderWay => self.set_phase(server, FencePhase::UnderWay, fences + 1),
            FenceOrder::Release { through, except } => {
                let except: BTreeSet<Scope> = except.iter().map(|file| Scope::File(Subject::file(file))).collect();
                // The table cannot tell whether an excepted file lies in a folder that was lent.
                let keeps_entries = !except.is_empty() && self.state.rule_level() >= FIRM_CUSTODY_SINCE;
                let is_kept = |scope| except.contains(&scope) || keeps_entries && matches!(scope, Scope::Entries(_));
                self.end_quarantine(server, |number, scope| number <= *through && !is_kept(scope));
                if phase == FencePhase::UnderWay && except.is_empty() {
                    self.set_phase(server, FencePhase::Armed, fences);
                }
            }
            FenceOrder::Fenced if phase == FencePhase::UnderWay => {
                self.lose_doubted_writes(server);
                self.lose_writes_of_sessions(server);
                self.end_quarantine(server, |_, _| true);
                self.set_phase(server, FencePhase::Fenced, fences);
            }
            FenceOrder::NoteWrites(writes, opens) if order.fits(server) => {
                for open in opens {
                    self.note_writes(server, open, *writes);
                }
            }
            FenceOrder::LoseWrites => self.lose_doubted_writes(server),
            FenceOrder::Declare(_) | FenceOrder::Begin | FenceOrder::Fenced | FenceOrder::NoteWrites(..) => {}
        }
        self.resume();
    }

    fn declare(&mut self, server: ServerId, mounts: &[Arc<[u8]>]) {
        let (phase, fences) = self.state.fence_phase(server);
        if phase == FencePhase::UnderWay || self.state.has_lost_incarnation(server) {
            return;
        }
        let slots = self.state.fence_records_of(server).map(|(slot, _)| slot);
        for slot in slots.filter(|slot| matches!(slot, FenceSlot::Mount(_))).collect::<Vec<_>>() {
            self.state.set_fence_record((server, slot), None);
        }
        for (number, mount) in (0..).zip(mounts) {
            self.state.set_fence_record((server, FenceSlot::Mount(number)), Some(FenceRecord::Mount(Arc::clone(mount))));
        }
        self.set_phase(server, FencePhase::Armed, fences);
    }

    fn set_phase(&mut self, server: ServerId, phase: FencePhase, fences: u64) {
        self.state.set_fence_record((server, FenceSlot::Phase), Some(FenceRecord::Phase(phase, fences)));
    }

    /// A server's incarnation is about to end, and its calls may not have returned.
    pub(super) fn quarantine_incarnation(&mut self, server: ServerId) {
        let known = self.state.server(server).filter(|known| known.is_alive() && self.state.has_remote_mounts(server));
        let Some(incarnation) = known.map(|known| known.incarnation) else { return };
        let sessions: Vec<SessionId> = self.state.index().sessions_of(server, None).collect();
        self.quarantine_sessions(&sessions);
        let intents = self.state.intents().filter(|(request, _)| request.server == server);
        let mut scopes: Vec<Scope> = intents.flat_map(|(_, intent)| Scope::of_intent(intent)).collect();
        for (folder, _) in self
            .state
            .lent_folders()
            .filter(|(folder, holder)| *holder == server && self.state.may_have_unreported_changes_in(*folder))
        {
            scopes.extend([Scope::File, Scope::Entries].map(|scope| scope(Subject::file(&folder.key()))));
        }
        for scope in scopes.into_iter().chain([Scope::Incarnation(incarnation)]) {
            self.quarantine(server, scope);
        }
    }

    /// Sessions are about to end, and their servers may have calls under way for them.
    pub(super) fn quarantine_sessions(&mut self, sessions: &[SessionId]) {
        let is_remote =
            |id: &&SessionId| self.state.session(**id).is_some_and(|known| self.state.has_remote_mounts(known.server()));
        let opens = sessions.iter().filter(is_remote).flat_map(|session| self.state.index().opens_of(*session));
        let opens = opens.filter_map(|(open, hash)| Some((open, self.state.file_of_open(open, hash)?.key().clone())));
        let mut opens: Vec<_> = opens.collect();
        opens.sort();
        for (open, file) in opens {
            self.quarantine_open(&file, open);
        }
    }

    /// An open is about to end, and its server may have a call under way for it.
    pub(super) fn quarantine_open(&mut self, file: &FileKey, open: OpenId) {
        let session = self.state.file(file).and_then(|record| record.open(open).filter(|open| can_change(record, open))?.session);
        let server = session.and_then(|session| self.state.session(session)).map(Session::server);
        if let Some(server) = server.filter(|server| self.state.has_remote_mounts(*server)) {
            self.quarantine(server, Scope::File(Subject::file(file)));
            if self.state.writes_of(file, open) == Some(Writes::Unstored) {
                self.state.set_writes(file, open, Writes::Doubted(server));
            }
        }
    }

    /// A scope that is in quarantine already gets a new number, since the server's answer for the old one is outdated.
    pub(super) fn quarantine(&mut self, server: ServerId, scope: Scope) {
        if let Some(number) = self.state.index().quarantined.get(&(scope, server)).copied() {
            self.state.set_fence_record((server, FenceSlot::Quarantined(number)), None);
        }
        let (number, now) = (self.state.meta().breaks + 1, self.state.now());
        self.state.meta_mut().breaks = number;
        self.state.set_fence_record((server, FenceSlot::Quarantined(number)), Some(FenceRecord::Quarantined(scope, now)));
    }

    /// Ends the chosen records of a server's quarantine, and wakes all parked requests.
    pub(super) fn end_quarantine(&mut self, server: ServerId, ends: impl Fn(u64, Scope) -> bool) {
        let is_ended = |(slot, record): &(FenceSlot, &FenceRecord)| matches!((slot, record), (FenceSlot::Quarantined(number), FenceRecord::Quarantined(scope, _)) if ends(*number, *scope));
        let slots: Vec<FenceSlot> = self.state.fence_records_of(server).filter(is_ended).map(|(slot, _)| slot).collect();
        if !slots.is_empty() {
            self.wake.extend(self.state.index().parked.values().cloned());
        }
        // Only a long quarantine counts. Otherwise clients that often move would keep orphans for
        // ever.
        let is_long = |record: (FenceSlot, &FenceRecord)| {
            is_ended(&record)
                && matches!(record.1, FenceRecord::Quarantined(_, since) if self.state.now().since(*since) >= LONG_QUARANTINE)
        };
        if self.state.fence_records_of(server).any(is_long) {
            self.renew_orphans(server);
        }
        for slot in slots {
            if let Some(FenceRecord::Quarantined(Scope::File(subject), since)) = self.state.set_fence_record((server, slot), None)
                && self.state.rule_level() >= OUTAGES_SINCE
            {
                for stream in self.state.index().streams_of(subject.file_key()).collect::<Vec<_>>() {
                    // A fence or `LoseWrites` has already marked the lost writes. So the server has
                    // synced each open that is still in doubt.
                    self.end_doubt(server, &stream, Writes::Unstored);
                    self.make_up_for_quarantine(&stream, self.state.now().since(since));
                }
            }
        }
    }
}
