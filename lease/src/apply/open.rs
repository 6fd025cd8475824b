//! CREATE (MS-SMB2 3.3.5.9; MS-FSA 2.1.5.1.2): share modes, breaks and the grant as one step.

use super::Step;
use super::delegation::grant_delegation;
use super::demand::{Demands, Taken, Taker};
use super::free::Wanted;
use super::grant::{grant, grant_oplock, will_cache};
use super::park::Wait;
use super::policy::{delegation_asked, lease_asked, oplock_asked, through_share, undisputed};
use super::sharing::demands_of_open;
use crate::command::{Delegation, Disposition, LeaseRequest, Open};
use crate::free::FreeUse;
use crate::id::{ClientGuid, LeaseKey, OpenId, RequestId, SessionId};
use crate::levels::FREE_USE_BESIDE_NFS_SINCE;
use crate::limits::opens_per_file_max;
use crate::oplock::OplockLevel;
use crate::outcome::{Limit, Outcome, Rejection};
use crate::state::{Answer, File, Handle, HoldId, Keyed, Needs, OpenRecord, Scope, Session, State, Under, Waiting};
use crate::vocabulary::Opening;

/// The key of the directory lease that what is done through this open does not break: only a lease context has one (LS-130).
pub(super) fn parent_key(open: &Open) -> Option<LeaseKey> {
    open.lease.and_then(|lease| lease.v2).and_then(|v2| v2.parent)
}

impl State {
    /// Refuses an open that is invalid whatever the table holds.
    pub(super) fn check_open(&self, open: &Open) -> Result<(), Rejection> {
        self.check_names(&open.name, &open.file)?;
        let asked = [open.lease.is_some(), open.oplock != OplockLevel::None, open.delegation.is_some()];
        let several = asked.into_iter().filter(|asked| *asked).count() > 1;
        if !open.access.is_valid() || !open.share.is_valid() || several { Err(Rejection::InvalidParameter) } else { Ok(()) }
    }
}

impl Step<'_> {
    /// Answers, or parks the open and says so.
    pub(super) fn open(&mut self, id: RequestId, open: Opening<'_>) -> Option<Answer> {
        let client = match self.validate(id, &open) {
            Ok(client) => client,
            Err(rejection) => return Some(Err(rejection)),
        };
        let adjusted = through_share(self.state, open.open);
        let (open, opening) = (&*adjusted, Opening { open: &adjusted, ..open });
        match self.replay(id, open, client) {
            Err(rejection) => return Some(Err(rejection)),
            Ok(true) => return None,
            Ok(false) if open.only_replay => return Some(Err(Rejection::NoSuchDurableOpen)),
            Ok(false) => (),
        }
        if let Err(rejection) = self.take_over(open, client) {
            return Some(Err(rejection));
        }
        // The file is there already, whatever comes of the open.
        if open.created {
            self.tell_parent(open);
            self.state.note_reported(&open.file, open.parent);
            self.note_new_entry(id, open, client);
        }
        let attempted = self.attempt_open(id, opening, client, false);
        attempted.map_err(|wait| self.park_for(id, &open.file, Some(client), Waiting::Open(open.clone()), wait)).ok()
    }

    /// Tries an open once the intents and the promises of other servers have ended that are in its way. The error is what it waits for.
    pub(super) fn attempt_open(
        &mut self,
        id: RequestId,
        opening: Opening<'_>,
        client: ClientGuid,
        parked: bool,
    ) -> Result<Answer, Wait> {
        let open = opening.open;
        if self.state.is_quarantined(|| Scope::of_open(open)) {
            return self.wait_in_line(open, (client, parked), Wait::default());
        }
        self.welcome_opener(open.session, &open.file);
        if let Some(number) = self.state.intent_before_open(open, parked) {
            return self.wait_in_line(open, (client, parked), Wait::for_intent(number));
        }
        if let Some(behind) = self.recall_promises(id.server, |state| state.subjects_of_open(open)) {
            return self.wait_in_line(open, (client, parked), Some(behind).into());
        }
        let answer = self.attempt(id, opening, client, parked)?;
        if answer.is_ok() {
            self.promise_opened(id, open);
        }
        Ok(answer)
    }

    /// Makes room for an open that has to wait, or refuses it.
    fn wait_in_line(&mut self, open: &Open, (client, parked): (ClientGuid, bool), wait: Wait) -> Result<Answer, Wait> {
        self.make_line((&open.file, &open.name, open.directory), Some(client), parked).err().map(Err).ok_or(wait)
    }

    fn validate(&self, id: RequestId, open: &Open) -> Result<ClientGuid, Rejection> {
        let client = self.session_of(id, open.session)?.client;
        self.state.check_open(open).map(|()| client)
    }

    /// Tries an open: the whole check, from the beginning, each time (LS-046). An error means that it has to wait for breaks, which now
    /// run.
    fn attempt(&mut self, id: RequestId, opening: Opening<'_>, client: ClientGuid, parked: bool) -> Result<Answer, Wait> {
        let open = opening.open;
        let mut needs = Needs::of_open(open).asked_by(Some(client));
        needs.lease = open.lease.map(|lease| (client, lease.key));
        if parked && open.created && open.file.stream.is_none() {
            // Another client may have opened the new file early while this request has waited.
            needs.used[0] = Some(open.file.file);
        }
        needs.itself.take_if(|_| self.state.joins_known_lease(open, client, id.server));
        if open.delete_on_close {
            self.close_own_kept_opens(&open.file, Some(client));
        }
        // A request that has waited counts as one that came within a grace period.
        if self.state.check_grace(open.file.volume, open.reclaim, parked).is_ok() && self.recall_for(id, needs) {
            return self.wait_in_line(open, (client, parked), Wait::default());
        }
        let kept = self.state.check_kept_from(open, client).inspect_err(|_| self.expect_persistent_reconnects(&open.file));
        if let Err(rejection) = kept.and_then(|()| self.state.check_grace(open.file.volume, open.reclaim, parked)) {
            return Ok(Err(rejection));
        }
        let asked = lease_asked(self.state, open, client);
        let own = asked.map(|lease| HoldId::lease(client, lease.key));
        // A context that is ignored, as one of version 1 on a directory, may still not name a key that is another file's: Windows looks at the
        // key first.
        let named = open.lease.and_then(|lease| self.state.file_of_hold(HoldId::lease(client, lease.key)));
        if named.is_some_and(|file| *file.key() != open.file) {
            return Ok(Err(Rejection::KeyOnOtherFile));
        }
        let by = Taker { client: Some(client), nfs: open.is_nfs(), parked };
        match self.take(&open.file, by, |state| state.demands_across_streams(open)) {
            Err(rejection) => return Ok(Err(rejection)),
            Ok(Taken::Waits(behind)) => return self.wait_in_line(open, (client, parked), behind.into()),
            Ok(Taken::All) => (),
        }
        let taken = self.take(&open.file, by, |state| {
            state.room_for_open(client)?;
            let file = state.file(&open.file);
            file.map_or(Ok(()), |file| within_limits(file, open, state.rule_level()))?;
            state.check_streams(open)?;
            let Some(file) = file else { return Ok(Demands::default()) };
            let mut demands = demands_of_open(file, open, file.own(Some(client), own))?;
            if open.delete_on_close {
                demands.ask_about_stranded(file);
            }
            Ok(demands)
        });
        let waits = match taken {
            Err(rejection) => return Ok(Err(rejection)),
            Ok(taken) => taken != Taken::All,
        };
        // One lease more than a client can have is none, and the open succeeds without (MS-SMB2 3.3.5.9.8 leaves it to the server).
        let known = own.is_some_and(|own| self.state.hold(own).is_some());
        let asked = asked.filter(|_| known || self.state.room_for_lease(client)).map(|asked| undisputed(self.state, open, asked));
        match self.free_for(opening, client, asked, waits, parked) {
            Err(rejection) => Ok(Err(rejection)),
            Ok(false) => Err(Wait::default()),
            Ok(true) if waits => Err(Wait::default()),
            Ok(true) => Ok(Ok(self.succeed(opening, client, asked))),
        }
    }

    /// Ends the free use that is in the way of what an open will cache, at the same time as the breaks that it has to wait for. Whether there is none.
    fn free_for(
        &mut self,
        open: Opening<'_>,
        client: ClientGuid,
        asked: Option<LeaseRequest>,
        waits: bool,
        parked: bool,
    ) -> Result<bool, Rejection> {
        let used = |record: &File| record.tally().free_reads_and_writes() != (0, 0);
        if !self.state.file(&open.file).is_some_and(used) && !self.state.awaits_return(&open.file, None) {
            return Ok(true);
        }
        let own = asked.map(|lease| HoldId::lease(client, lease.key));
        let will_cache = will_cache(self.state, open, client, asked);
        // After the breaks somebody else has the file open still, and nobody caches writes.
        let will_cache = if waits { will_cache.0.without_writes() } else { will_cache.1 };
        // A write under the client's delegation breaks the client's lease, so the free use of that open has to end too.
        let spared = Some(client).filter(|_| self.state.rule_level() < FREE_USE_BESIDE_NFS_SINCE);
        let own = self.state.file(&open.file).map(|record| record.own(spared, own)).unwrap_or_default();
        let asking = self.state.session(open.session).map(Session::server);
        if !self.end_free_use(&open.file, own, asking, Wanted::Caching(will_cache)) {
            return Ok(true);
        }
        if !parked {
            self.state.room_in_line(&open.file, Some(client))?;
        }
        // The file may be known for nothing but that somebody could still be using it.
        self.state.know_file(&open.file, &open.name, open.directory);
        Ok(false)
    }

    fn succeed(&mut self, open: Opening<'_>, client: ClientGuid, asked: Option<LeaseRequest>) -> Outcome {
        let id = OpenId::new(self.state.meta().opens + 1);
        self.state.meta_mut().opens = id.get();
        let oplock = oplock_asked(self.state, &open, client);
        let delegation = delegation_asked(self.state, open, client);
        self.add_open(id, open, client, (asked, oplock, delegation), Some(open.session))
    }

    /// Adds an open with as much of this caching as it can have beside the others. The server of
    /// the session `served_by` may get free use of it.
    pub(super) fn add_open(
        &mut self,
        id: OpenId,
        opening: Opening<'_>,
        client: ClientGuid,
        (asked, oplock, delegation): (Option<LeaseRequest>, OplockLevel, Option<Delegation>),
        served_by: Option<SessionId>,
    ) -> Outcome {
        let open = opening.open;
        let Open { session, file, name, directory, access, share, disposition, parent, delete_on_close, .. } = open;
        let now = self.state.granted_at();
        let frees = self.state.frees(served_by).filter(|to| !self.state.awaits_return(file, Some(to.server)));
        let mut edit = self.state.know_file(file, name, *directory);
        if *disposition != Disposition::Keep {
            // No data is left, so no lock is on any (LS-035).
            edit.set_allocation(0);
        }
        let lease = asked.map(|asked| grant(&mut edit, HoldId::lease(client, asked.key), asked, now));
        let oplock = grant_oplock(&mut edit, id, oplock, now);
        let delegation = delegation.and_then(|asked| grant_delegation(&mut edit, id, client, asked, now));
        let under = match asked {
            Some(asked) => Under::Lease(asked.key),
            None if delegation.is_some() => Under::Delegation,
            None if oplock == OplockLevel::None => Under::Nothing,
            None => Under::Oplock,
        };
        let mut record = OpenRecord {
            id,
            session: Some(*session),
            client,
            under,
            access: *access,
            share: *share,
            share_id: open.share_id,
            parent: *parent,
            parent_key: parent_key(open),
            modified: false,
            resized: false,
            delete_on_close: *delete_on_close,
            free: None,
            unseen: false,
            nfs: open.is_nfs(),
        };
        record.free = frees.and_then(|_| edit.file().free_use(&record));
        record.unseen = record.free == Some(FreeUse::Write);
        edit.add_open(record);
        if let Some((to, free)) = frees.zip(record.free) {
            self.tell_free_use(file, to, *session, id, free);
        }
        if *disposition != Disposition::Keep {
            self.tell_parent(open);
        }
        let handle = self.state.handle_for(opening, lease.as_ref(), oplock);
        let durable = handle.as_ref().and_then(Handle::durable);
        if let Some(handle) = handle {
            self.state.edit_file(file).put_handle(id, handle);
        }
        Outcome::Opened { open: id, lease, oplock, delegation, durable, before: None }
    }

    /// The open changes what its directory lists.
    fn tell_parent(&mut self, open: &Open) {
        self.child_changed(&open.file, open.parent, parent_key(open));
    }
}

fn within_limits(file: &File, open: &Open, rule_level: u32) -> Result<(), Rejection> {
    if file.directory() != open.directory {
        return Err(Rejection::InvalidParameter);
    }
    // Before anything else is looked at, and before anybody is broken in vain (LS-142).
    file.deleting().map_or(Ok(()), |deleting| Err(deleting.refusal()))?;
    if file.opens().len() >= opens_per_file_max(rule_level) {
        return Err(Rejection::LimitReached(Limit::OpensPerFile));
    }
    Ok(())
}
