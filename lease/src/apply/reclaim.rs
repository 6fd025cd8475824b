//! Gives orphans back to their clients (rule level 22, docs/stranded.md).
//!
//! An orphan is an early open that has lost its session before its server could record it. Its
//! client has the only copy, and repeats the open's name, rights and lease in a reconnect
//! (MS-SMB2 3.2.4.4).

use super::Step;
use super::handle::Loss;
use super::policy::through_share;
use crate::caching::Caching;
use crate::command::{Disposition, DurableRequest, LeaseRequest, LeaseRequestV2, Open};
use crate::custody::{Folder, Seal};
use crate::fencing::Writes;
use crate::id::{ClientGuid, Epoch, FileId, FileKey, OpenId, RequestId, ServerId};
use crate::limits::{DURABLE_TIMEOUT_MAX, RECLAIMS_AWAITED};
use crate::mutation::Mutation;
use crate::oplock::OplockLevel;
use crate::outcome::{Outcome, Rejection};
use crate::promise::Subject;
use crate::state::{Answer, Custody, FenceSlot, File, FileUse, FirmStage, Hold, HoldId, Needs, Scope, Standing};
use crate::vocabulary::Opening;

/// Rebuilds an orphan's first request from its reconnect.
fn as_granted(open: &Open) -> Open {
    // A grant adds one to the epoch. Linux sends 0 in place of the epoch that it knows.
    let before_grant = |v2: LeaseRequestV2| LeaseRequestV2 { epoch: Epoch::new(v2.epoch.get().saturating_sub(1)), ..v2 };
    let lease = open.lease.map(|lease| LeaseRequest { state: Caching::RWH, v2: lease.v2.map(before_grant), ..lease });
    // A reconnect does not repeat the timeout. A long one delays no other client.
    let v2 = |create_guid| DurableRequest::V2 { create_guid, timeout: DURABLE_TIMEOUT_MAX, persistent: false };
    let durable = Some(open.create_guid().map_or(DurableRequest::V1, v2));
    Open { lease, durable, disposition: Disposition::Keep, created: false, delete_on_close: false, ..open.clone() }
}

impl Step<'_> {
    /// Notes that the record of an early open has come after the end of its session.
    pub(super) fn note_orphan(&mut self, request: RequestId, folder: Folder, open: &Open) {
        if !self.state.custody(folder).is_some_and(|custody| custody.is_of(request) && custody.firm.is_some()) {
            return;
        }
        if open.may_change() && !open.directory && self.state.has_remote_mounts(request.server) {
            // The server may still have a write under way, or in its cache.
            self.quarantine(request.server, Scope::File(Subject::file(&open.file)));
        }
        if open.durable.is_some() && !Mutation::ForgetsOrphanOfLiveServer.is_on() {
            self.state.edit_firm(folder, |firm| firm.has_orphans = true);
        }
        // The server forgets this open, so it must not answer another open of the file early.
        self.recall_folder(folder);
    }

    /// Keeps an ended custody for as long as a durable open can wait for its client. The table does
    /// not lend the folder meanwhile, because it has to see each use of a file.
    pub(super) fn keep_for_orphans(&mut self, folder: Folder, custody: Custody) {
        self.state.set_custody(folder, Some(Custody { until: Some(self.state.now().after(DURABLE_TIMEOUT_MAX)), ..custody }));
        if self.state.custody_record(folder).and_then(|custody| custody.firm.as_ref()).is_some_and(|firm| firm.awaits_reclaims) {
            self.wake.extend(self.state.lines_needing(folder).cloned());
        }
        self.state.edit_firm(folder, |firm| {
            firm.stage = FirmStage::Ended;
            firm.awaits_reclaims = false;
        });
    }

    /// Keeps a custody that has just ended. The table cannot break the lease of an orphan, so other
    /// clients first wait for the reclaims.
    pub(super) fn await_reclaims(&mut self, folder: Folder, custody: Custody) {
        if custody.firm.as_ref().is_none_or(|firm| firm.clients.is_empty()) || Mutation::AwaitsNoReclaims.is_on() {
            return self.keep_for_orphans(folder, custody);
        }
        self.state.set_custody(folder, Some(Custody { until: Some(self.state.now().after(RECLAIMS_AWAITED)), ..custody }));
        self.state.edit_firm(folder, |firm| {
            firm.stage = FirmStage::Ended;
            firm.awaits_reclaims = true;
        });
    }

    pub(super) fn expire_orphans(&mut self, folder: Folder, custody: Custody) {
        if self.state.fence_records_of(custody.server).any(|(slot, _)| matches!(slot, FenceSlot::Quarantined(_))) {
            // No client can go on during the quarantine, so no open may time out.
            self.keep_for_orphans(folder, custody);
        } else {
            self.state.set_custody(folder, None);
        }
    }

    /// Gives the orphans of a server their whole time again, because a quarantine has ended.
    pub(super) fn renew_orphans(&mut self, server: ServerId) {
        let ended = self.state.custodies().filter(|(_, custody)| custody.server == server && custody.is_in(FirmStage::Ended));
        for (folder, custody) in ended.map(|(folder, custody)| (folder, custody.clone())).collect::<Vec<_>>() {
            self.await_reclaims(folder, custody);
        }
    }

    /// Ends the orphans whose leases a request would break.
    pub(super) fn note_used_files(&mut self, needs: Needs<'_>) {
        for file in needs.used.into_iter().flatten().filter(|_| !Mutation::ForgetsUsedFiles.is_on()) {
            let has_orphan =
                |custody: &Custody| custody.firm.as_ref().is_some_and(|firm| firm.has_to_note(FileUse::new(file, needs.lease)));
            let folders = self.state.custodies_for(needs).filter(|(_, custody, _)| has_orphan(custody));
            for folder in folders.map(|(folder, ..)| folder).collect::<Vec<_>>() {
                self.state.edit_firm(folder, |firm| {
                    firm.note(FileUse::new(file, needs.lease));
                    firm.has_rivals |= firm.is_rival(needs.client) && file != FileId::default();
                });
            }
        }
    }

    /// Adds an orphan to the table, as an open that waits for its client.
    pub(super) fn reclaim(&mut self, request: RequestId, id: OpenId, seal: Seal, asked: &Open) -> Answer {
        let client = self.session_of(request, asked.session)?.client;
        let open = &as_granted(&through_share(self.state, asked));
        self.state.check_open(open)?;
        let is_sealed = self.state.sealer_of(open, client).is_some_and(|sealer| sealer.seal(id) == seal);
        let is_genuine = is_sealed && open.can_be_early() && open.lease.is_some();
        let folder = Folder::beside(&open.file, open.parent.filter(|_| is_genuine).ok_or(Rejection::NoSuchDurableOpen)?);
        let custody = self.state.custody_record(folder).and_then(|custody| custody.with_recorded(id));
        let custody = custody.ok_or(Rejection::NoSuchDurableOpen)?;
        if !custody.is_in(FirmStage::Ended) {
            // The server may yet record the open, or write through it.
            self.recall_folder(folder);
            return Err(Rejection::FileNotAvailable);
        }
        let orphan = FileUse::new(open.file.file, open.lease.map(|lease| (client, lease.key)));
        if !custody.firm.as_ref().is_some_and(|firm| firm.may_have_orphan(orphan)) {
            return Err(Rejection::NoSuchDurableOpen);
        }
        self.close_predecessor(&open.file, client, custody.first_open..id);
        self.check_alone(request, open, client)?;
        let server = custody.server;
        self.state.set_custody(folder, Some(custody));
        self.add_open(id, Opening::new(open, self.state.rule_level()), client, (open.lease, OplockLevel::None, None), None);
        self.state.edit_file(&open.file).edit_open(id, |record| record.modified = open.access.writes_data());
        self.use_open(&open.file, id);
        self.lose_open(&open.file, id, Loss::Connection);
        self.inherit_quarantine(server, open, id);
        self.inherit_lost_writes(folder, &open.file, id);
        Ok(Outcome::Noted)
    }

    /// Closes an earlier open of the file that the same client has reclaimed. The server had closed
    /// that open, since an early open is the only one of its file. The client may have missed the
    /// answer.
    fn close_predecessor(&mut self, file: &FileKey, client: ClientGuid, earlier: std::ops::Range<OpenId>) {
        let mut opens = self.state.file(file).into_iter().flat_map(File::opens);
        if let Some(id) = opens.find(|open| open.client == client && earlier.contains(&open.id)).map(|open| open.id) {
            self.close_open(file, id, None);
        }
    }

    /// Fails unless the open can have a lease for writes without any break.
    fn check_alone(&mut self, request: RequestId, open: &Open, client: ClientGuid) -> Result<(), Rejection> {
        // The client may have opened the file again under the same lease before it reconnects.
        let lease = open.lease.map(|lease| HoldId::lease(client, lease.key));
        let is_own = |hold: &Hold| Some(hold.id) == lease && hold.standing == Standing::Settled(Caching::RWH);
        let joins_lease = self.state.file(&open.file).is_some_and(|file| file.holds().iter().any(is_own));
        let is_in_use = |file: &File| {
            let has_others =
                !file.holds().is_empty() || file.locks().is_some() || file.opens().iter().any(|other| !other.access.is_stat());
            has_others && !joins_lease
                || file.directory()
                || file.deleting().is_some()
                || file.tally().conflicts(open.access, open.share)
        };
        let has_new_names = self.state.has_new_names(&Open { lease: open.lease.filter(|_| !joins_lease), ..open.clone() }, client);
        if self.state.file(&open.file).is_some_and(is_in_use) || !has_new_names {
            return Err(Rejection::NoSuchDurableOpen);
        }
        self.state.room_for_open(client)?;
        let is_cached = self.recall_promises(request.server, |state| state.subjects_of_open(open)).is_some();
        if is_cached || self.state.awaits_return(&open.file, None) { Err(Rejection::FileNotAvailable) } else { Ok(()) }
    }

    /// Puts a reclaimed open's file into quarantine while its last server may still write there.
    fn inherit_quarantine(&mut self, server: ServerId, open: &Open, id: OpenId) {
        let holds = |scope: &Scope| self.state.index().quarantined.contains_key(&(*scope, server));
        if open.may_change() && Scope::of_open(open).iter().any(holds) {
            let file = Scope::File(Subject::file(&open.file));
            if !holds(&file) {
                self.quarantine(server, file);
            }
            if self.state.writes_of(&open.file, id).is_some() {
                self.state.set_writes(&open.file, id, Writes::Doubted(server));
            }
        }
    }
}
