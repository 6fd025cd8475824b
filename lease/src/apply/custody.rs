//! Lending a folder, recalling it, and recording the opens that its server has answered.

use super::Step;
use super::grant::grant_alone;
use super::policy::{lease_asked, oplock_asked, through_share, undisputed};
use crate::command::{DurableRequest, ForeignAccess, Open};
use crate::custody::{CustodyChange, CustodyCommand, EarlyGrant, EarlyOpen, Folder};
use crate::effect::Effect;
use crate::id::{ClientGuid, OpenId, RequestId, ServerId, VolumeId};
use crate::levels::FIRM_CUSTODY_SINCE;
use crate::limits::{CUSTODY, OPENS_PER_CUSTODY};
use crate::mutation::Mutation;
use crate::oplock::OplockLevel;
use crate::outcome::{Outcome, Rejection};
use crate::state::{Answer, Custody, Deleting, File, Firm, FirmStage, HoldId, Needs, RepeatGuard, State};
use crate::vocabulary::Opening;

/// A server opens a folder early only while it has fewer opens than this, because the check reads each of them.
const LISTINGS_MAX: usize = 64;

impl Open {
    /// False if the answer depends on more than the file, or has to survive the server.
    pub(super) fn can_be_early(&self) -> bool {
        let persistent = matches!(self.durable, Some(DurableRequest::V2 { persistent: true, .. }));
        let finds_another = self.replay || self.only_replay || self.app.is_some();
        let leases_folder = self.directory && self.lease_context().is_some();
        !persistent && !finds_another && !leases_folder && !self.is_nfs() && self.file.stream.is_none()
    }
}

impl State {
    /// The grant for an open of a file that nobody uses. None if the log has to decide. Only a [`Custodian`](crate::Custodian) knows whether this
    /// copy of the table is new enough to act on.
    pub fn early_grant(&self, open: &Open) -> Option<EarlyGrant> {
        let grant = self.grant_for_only_open(open)?;
        let Some(Custody { server, firm: Some(firm), .. }) = self.custody(grant.folder) else { return Some(grant) };
        if open.may_change() && !firm.for_changes || !firm.has_entry_at(&open.name) {
            return None;
        }
        self.firm_grant(grant).filter(|grant| !self.has_to_name_client(grant, *server))
    }

    pub(super) fn grant_for_only_open(&self, open: &Open) -> Option<EarlyGrant> {
        let folder = Folder::beside(&open.file, open.parent?);
        let session = self.session(open.session).filter(|session| !session.evicted)?;
        let (client, connection) = (session.client, session.route.connection);
        self.check_open(open).and(self.room_for_open(client)).and(self.check_grace(folder.volume, false, false)).ok()?;
        let available = self.share(open.share_id).is_some_and(|share| share.continuously_available);
        let listed = |file: &File| {
            open.only_lists() && file.opens().len() < LISTINGS_MAX && file.parked().is_empty() && file.is_only_listed()
        };
        let unused = self.is_unused(&open.file) || self.file(&open.file).is_some_and(listed);
        let unused = unused && (open.only_lists() || !self.others_may_cache(&open.file, session.route.server));
        let unused = unused && self.intent_before_open(open, true).is_none();
        let simple = open.can_be_early() && unused && self.has_new_names(open, client);
        let oplock = if open.directory { OplockLevel::None } else { oplock_asked(self, open, client) };
        // A client's own write breaks its level II oplock.
        if available || !simple || !self.room_for_lease(client) || oplock == OplockLevel::LevelII {
            return None;
        }
        let mut open = Open { oplock, ..through_share(self, open).into_owned() };
        let asked = lease_asked(self, &open, client).map(|asked| undisputed(self, &open, asked));
        open.lease = asked.or(open.lease);
        let lease = asked.map(|asked| grant_alone(&open, client, asked));
        let durable =
            self.handle_for(Opening::new(&open, self.rule_level()), lease.as_ref(), oplock).and_then(|handle| handle.durable());
        if let (Some(DurableRequest::V2 { timeout, .. }), Some(durable)) = (&mut open.durable, durable) {
            // The default may change before the open is recorded.
            *timeout = durable.timeout;
        }
        Some(EarlyGrant { folder, open, client, connection, lease, durable, is_firm: false, sealer: None })
    }

    /// True if the client uses neither the open's lease key nor its CreateGuid.
    pub(super) fn has_new_names(&self, open: &Open, client: ClientGuid) -> bool {
        let mut namesakes = open.create_guid().into_iter().flat_map(|guid| self.called(guid));
        open.lease.is_none_or(|lease| self.hold(HoldId::lease(client, lease.key)).is_none())
            && namesakes.all(|(_, other)| other.client != client)
    }
}

impl Step<'_> {
    pub(super) fn custody(&mut self, id: RequestId, command: &CustodyCommand) -> Answer {
        match command {
            CustodyCommand::Borrow(folder) if self.state.would_lend(*folder, id.server) => Ok(self.lend_folder(id, *folder, None)),
            CustodyCommand::Borrow(_) => Err(Rejection::FileNotAvailable),
            CustodyCommand::Record(early) => self.record(id, early),
            CustodyCommand::Return(folder) => {
                if self.state.custody(*folder).is_some_and(|custody| custody.is_of(id)) {
                    // The server has recorded each change that a client may repeat.
                    self.state.edit_firm(*folder, |firm| firm.repeat_guard = RepeatGuard::default());
                    self.end_custody(*folder);
                }
                Ok(Outcome::Noted)
            }
        }
    }

    pub(super) fn lend_folder(
        &mut self,
        RequestId { server, incarnation, .. }: RequestId,
        folder: Folder,
        firm: Option<Firm>,
    ) -> Outcome {
        let first_open = OpenId::new(self.state.meta().opens + 1);
        self.state.meta_mut().opens += OPENS_PER_CUSTODY;
        self.state.set_custody(folder, Some(Custody { server, incarnation, first_open, recorded: Vec::new(), until: None, firm }));
        self.effects.push(Effect::Custody { to: server, incarnation, folder, change: CustodyChange::Lent { first_open } });
        Outcome::Noted
    }

    /// Records an early open. The table refuses if the custody is over or an invariant would break, and the server then drops the client.
    fn record(&mut self, request: RequestId, EarlyOpen { id, folder, open, written, deleting }: &EarlyOpen) -> Answer {
        let client = self.session_of(request, open.session).map(|session| session.client);
        let client = client.inspect_err(|_| self.note_orphan(request, Folder::beside(&open.file, *folder), open))?;
        self.state.check_open(open)?;
        let parent = open.parent.filter(|_| open.can_be_early()).ok_or(Rejection::InvalidParameter)?;
        let [folder, parent] = [*folder, parent].map(|id| Folder::beside(&open.file, id));
        let own = |folder| self.state.custody(folder).filter(|custody| custody.is_of(request));
        let custody = own(parent).and(own(folder)).and_then(|custody| custody.with_recorded(*id));
        let guarded = open.guards_folder().then(|| Folder::from(open.file.clone()));
        let custody = custody.filter(|_| guarded.is_none_or(|folder| own(folder).is_some())).ok_or(Rejection::FileNotAvailable)?;
        // Requests that wait for the folder may have made the file known.
        let used = |file: &File| {
            !file.opens().is_empty() || file.locks().is_some() || file.deleting().is_some() || file.directory() != open.directory
        };
        if self.state.file(&open.file).is_some_and(|file| used(file) && !(open.only_lists() && file.is_only_listed())) {
            return Err(Rejection::SharingViolation);
        }
        if !self.state.has_new_names(open, client) {
            return Err(Rejection::KeyOnOtherFile);
        }
        self.state.set_custody(folder, Some(custody));
        let opening = Opening::new(open, self.state.rule_level());
        let outcome = self.add_open(*id, opening, client, (open.lease_context(), open.oplock, None), Some(open.session));
        let mut edit = self.state.edit_file(&open.file);
        if *edit.file().name() != open.name {
            edit.rename(&open.name);
        }
        edit.edit_open(*id, |open| open.modified = *written);
        if *deleting && !Mutation::RecordForgetsDeletion.is_on() {
            edit.set_deleting(Some(Deleting::Pending { parent_key: super::open::parent_key(open) }));
        }
        self.inherit_lost_writes(folder, &open.file, *id);
        if let Some(folder) = guarded {
            self.recall_folder(folder);
        }
        self.promise_opened(request, open);
        Ok(outcome)
    }

    /// Answers once no folder of the volume is lent. The request waits like an access that names no folder, since that may need any.
    pub(super) fn recall_folders(&mut self, id: RequestId, volume: VolumeId) -> Option<Answer> {
        self.access(id, &ForeignAccess::recalling_folders(volume))
    }

    /// Recalls the folders that a request needs. True if the request has to wait for one.
    pub(super) fn recall_for(&mut self, request: RequestId, needs: Needs<'_>) -> bool {
        let folders: Vec<Folder> = self.state.lent_among(needs, request).map(|(folder, _)| folder).collect();
        for folder in &folders {
            self.recall_folder(*folder);
        }
        if self.state.awaits_reclaims(needs) {
            return true;
        }
        if folders.is_empty() {
            self.note_used_files(needs);
        }
        !folders.is_empty() && !Mutation::WaitsForNoFolder.is_on()
    }

    pub(super) fn recall_folder(&mut self, folder: Folder) {
        if let Some(custody) = self.state.custody(folder).filter(|custody| custody.until.is_none()).cloned() {
            self.tell_recall(folder, custody);
        }
    }

    fn tell_recall(&mut self, folder: Folder, custody: Custody) {
        let Custody { server: to, incarnation, .. } = custody;
        self.state.set_custody(folder, Some(Custody { until: Some(self.state.now().after(CUSTODY)), ..custody }));
        self.effects.push(Effect::Custody { to, incarnation, folder, change: CustodyChange::Recalled });
    }

    /// Acts on the deadline of a custody.
    pub(super) fn age_custody(&mut self, folder: Folder) {
        let Some(custody) = self.state.custody_record(folder).cloned() else { return };
        if custody.firm.as_ref().is_some_and(|firm| firm.awaits_reclaims) {
            self.keep_for_orphans(folder, custody);
        } else if custody.is_in(FirmStage::Ended) {
            self.expire_orphans(folder, custody);
        } else if custody.firm.is_some() && self.state.is_current(custody.server, custody.incarnation) {
            // The server may have missed the first recall.
            self.tell_recall(folder, custody);
            self.state.edit_firm(folder, |firm| firm.stage = FirmStage::Overdue);
            self.wake.extend(self.state.lines_needing(folder).cloned());
        } else {
            self.end_custody(folder);
        }
    }

    fn end_custody(&mut self, folder: Folder) {
        let has_orphans = self.state.may_have_orphans_in(folder);
        let Some(custody) = self.state.set_custody(folder, None) else { return };
        if custody.until.is_some() {
            self.wake.extend(self.state.lines_needing(folder).cloned());
        }
        if self.state.rule_level() >= FIRM_CUSTODY_SINCE && custody.allows_changes() {
            // A new count makes each server check the names of the opens that it has under way.
            self.state.meta_mut().name_changes += 1;
        }
        if has_orphans {
            self.await_reclaims(folder, custody);
        }
    }

    /// The folders that the newest incarnation of a server has.
    pub(super) fn folders_of(&self, server: ServerId) -> Vec<Folder> {
        let life = self.state.server(server).map(|known| (server, known.incarnation));
        let own = self.state.custodies().filter(|(_, custody)| Some((custody.server, custody.incarnation)) == life);
        own.filter(|(_, custody)| !custody.is_in(FirmStage::Ended)).map(|(folder, _)| folder).collect()
    }

    /// Ends the custodies of a server whose incarnation ends. Unless `over` is true, its process
    /// may still answer clients, so the table recalls the folders and waits for their deadline.
    pub(super) fn end_custodies(&mut self, server: ServerId, over: bool) {
        for folder in self.folders_of(server) {
            if over { self.end_custody(folder) } else { self.recall_folder(folder) }
        }
    }
}
