//! CREATE that takes back an open which waits for its client (MS-SMB2 3.3.5.9.7, 3.3.5.9.12).

use std::sync::Arc;

use super::Step;
use super::breaks::hold_of;
use super::grant::granted;
use crate::caching::Caching;
use crate::command::{LeaseRequest, Reconnect};
use crate::id::{ClientGuid, FileKey, OpenId, RequestId, ServerId, SessionId};
use crate::levels::STRANDED_OPENS_SINCE;
use crate::oplock::OplockLevel;
use crate::outcome::{Grant, Outcome, Rejection};
use crate::range::LockOwner;
use crate::state::{
    Answer, Deleting, File, Handle, HoldId, Keyed, Locks, News, OpenRecord, Standing, State, StrandedStage, Survival,
};

/// Whether two users are the same: nobody in particular is nobody else.
pub(super) fn same_user(one: Option<&Arc<str>>, other: Option<&Arc<str>>) -> bool {
    one.is_some() && one == other
}

/// Whether a lease context, or none, says of an open what is true of it (LS-164). A lease is its client's alone; an oplock goes with the open.
fn fits_lease(file: &File, open: &OpenRecord, client: ClientGuid, context: Option<LeaseRequest>) -> bool {
    match (open.key(), context) {
        (None, None) => true,
        (Some(key), Some(context)) => {
            let v2 = open.hold().and_then(|hold| file.hold(hold)).is_some_and(|hold| hold.v2.is_some());
            open.client == client && key == context.key && v2 == context.v2.is_some()
        }
        (Some(_), None) | (None, Some(_)) => false,
    }
}

/// Whether a reconnect means this open, by all that makes it one that is not there if it does not fit (LS-164, LS-166).
fn check_open(
    file: &File,
    open: &OpenRecord,
    handle: &Handle,
    client: ClientGuid,
    asked: &Reconnect,
    rule_level: u32,
) -> Result<(), Rejection> {
    let none = Err(Rejection::NoSuchDurableOpen);
    let named = match asked.create_guid {
        // What was never given a name has the empty one (MS-SMB2 3.3.5.9.6), which a context of version 2 can say.
        Some(guid) => handle.create_guid.unwrap_or_default() == guid,
        None => !handle.is_persistent(),
    };
    if rule_level >= STRANDED_OPENS_SINCE && handle.is_of_linux() && (handle.stranded.is_some() || asked.persistent) {
        // Linux' reconnect has the persistent flag of its mount and the present lease key of its
        // inode. The table compares neither.
        let is_kept = handle.stranded.is_some() || handle.outlives_caching() || file.handle_caching(open).is_some();
        return if named && is_kept && open.client == client { Ok(()) } else { none };
    }
    if !named || handle.survival.is_none() || handle.is_persistent() && !asked.persistent {
        return none;
    }
    if asked.persistent && !handle.is_persistent() {
        return Err(Rejection::InvalidParameter);
    }
    let caches_handle =
        handle.survival != Some(Survival::Durable) || handle.stranded.is_some() || file.handle_caching(open).is_some();
    if caches_handle && fits_lease(file, open, client, asked.lease) { Ok(()) } else { none }
}

/// Whether the path of the CREATE has to mean the file: what is on its way out may have lost its path (LS-165).
fn check_path(file: &File, open: &OpenRecord, asked: &Reconnect) -> Result<(), Rejection> {
    let going = open.delete_on_close || matches!(file.deleting(), Some(Deleting::Pending { .. }));
    if open.key().is_none() || going || asked.file.as_ref() == Some(file.key()) { Ok(()) } else { Err(Rejection::InvalidParameter) }
}

impl State {
    /// The open without a session that a reconnect names: by its id, or by its CreateGuid if that is not known (LS-166).
    fn adrift(&self, asked: &Reconnect) -> Option<(&File, &OpenRecord)> {
        if let Some(borrowed) = asked.open.and_then(|open| self.borrowed_open(asked.session, open)) {
            return Some(borrowed);
        }
        let by_id = asked.open.filter(|open| self.index().adrift.contains_key(open));
        let open = by_id.or_else(|| {
            let unknown = asked.persistent && asked.open.is_none_or(|open| open.get() == 0 || open.get() > self.meta().opens);
            let guid = asked.create_guid.filter(|_| unknown)?;
            self.called(guid).map(|(_, open)| open.id).find(|open| self.index().adrift.contains_key(open))
        })?;
        self.adrift_open(open)
    }

    /// The file of the open that a reconnect names, and the paths by which its client may know it.
    #[doc(hidden)]
    pub fn paths_for_reconnect(&self, asked: &Reconnect) -> Option<(FileKey, Vec<Arc<str>>)> {
        let (file, open) = self.adrift(asked)?;
        let mut paths = self.paths_of(file.key());
        paths.extend(file.handle(open.id)?.former_path.clone());
        Some((file.key().clone(), paths))
    }

    /// The CreateOptions of the open that a reconnect names.
    #[doc(hidden)]
    pub fn options_for_reconnect(&self, asked: &Reconnect) -> Option<u32> {
        let (file, open) = self.adrift(asked)?;
        Some(file.handle(open.id)?.options)
    }

    fn reconnectable(&self, client: ClientGuid, asked: &Reconnect) -> Result<(FileKey, OpenId), Rejection> {
        let Some((file, open)) = self.adrift(asked) else {
            let is_lost = asked.open.is_some_and(|open| self.has_lost(client, open));
            return Err(if is_lost { Rejection::FileForcedClosed } else { Rejection::NoSuchDurableOpen });
        };
        let handle = file.handle(open.id).ok_or(Rejection::NoSuchDurableOpen)?;
        check_open(file, open, handle, client, asked, self.rule_level())?;
        // Another client may have renamed the file of a stranded open.
        if handle.stranded.is_none() {
            check_path(file, open, asked)?;
        }
        if !same_user(handle.owner.as_ref(), self.user(asked.session).as_ref()) {
            return Err(Rejection::AccessDenied);
        }
        if handle.stranded.is_some_and(|stranded| stranded.stage == StrandedStage::Lost) {
            return Err(Rejection::FileForcedClosed);
        }
        Ok((file.key().clone(), open.id))
    }
}

impl Step<'_> {
    /// Refuses, or gives the open to the session and tells its client of the break that waited for it. Nothing is checked that was checked
    /// when it was opened, and nothing is granted (LS-169).
    pub(super) fn reconnect(&mut self, id: RequestId, asked: &Reconnect) -> Option<Answer> {
        let client = match self.session_of(id, asked.session) {
            Ok(session) => session.client,
            Err(rejection) => return Some(Err(rejection)),
        };
        let (file, open) = match self.state.reconnectable(client, asked) {
            Ok(found) => found,
            Err(rejection) => {
                // After "not found" a client goes on to its next open, so that counts as progress.
                // No other refusal counts as progress, because Linux repeats such a reconnect.
                if rejection == Rejection::NoSuchDurableOpen {
                    self.note_reconnect(client);
                }
                return Some(Err(rejection));
            }
        };
        let unheard = self.unheard_break(id.server, &file, open);
        self.take_back(&file, open, asked.session, client);
        self.catch_up(&file, open, asked.lease);
        // The client has to have its handle back before it is told that it loses caching.
        self.reply(id, Ok(self.reconnected(&file, open)));
        match unheard {
            Some(hold) => self.repeat_break(&file, hold),
            None => self.tell_waiting(&file, open),
        }
        None
    }

    /// The hold of an open without a session, if its client may not have acted on a running break.
    pub(super) fn unheard_break(&self, server: ServerId, file: &FileKey, open: OpenId) -> Option<HoldId> {
        let record = self.state.file(file)?;
        let hold = record.hold(record.open(open)?.hold()?)?;
        hold.breaking()?;
        let is_of_linux = record.handle(open).is_some_and(Handle::is_of_linux);
        let is_first = record.opens_under(hold.id).all(|other| other.session.is_none());
        let may_have_missed = is_of_linux || is_first || record.stranded(open).is_some();
        // Without a route, `tell_waiting` still starts the break's clock.
        let can_be_told = !matches!(hold.id, HoldId::Lease(lease) if self.state.route(lease.client).is_none());
        (self.state.strands_opens(server) && !hold.id.is_delegation() && may_have_missed && can_be_told).then_some(hold.id)
    }

    /// The answer for a session that has got an open back.
    pub(super) fn reconnected(&self, file: &FileKey, open: OpenId) -> Outcome {
        let record = self.state.file(file).expect("an open has a file");
        let handle = record.handle(open).expect("only an open with a handle is kept");
        let durable = handle.durable().expect("only what survives can be taken back");
        let before = Box::new(record.opened_as(open).expect("the open has a handle"));
        let (mut lease, oplock) = self.caching_of(file, open);
        if let Some(lease) = &mut lease
            && lease.state.writes()
            && self.state.keeps_for_linux(handle.options)
            && record.locks().is_none()
        {
            // Linux reconnects to write its cache back during a break. If the answer has the flag
            // BREAK_IN_PROGRESS, Linux never sends the locks that it has cached. Without the flag
            // it goes on caching writes, and sends its locks when the table repeats the break.
            lease.breaking = false;
        }
        Outcome::Reconnected { open, lease, oplock, durable, before }
    }

    /// Gives an open that waits for its client to a session.
    pub(super) fn take_back(&mut self, file: &FileKey, open: OpenId, session: SessionId, client: ClientGuid) {
        let handle = self.state.file(file).and_then(|record| record.handle(open));
        let stranded = handle.and_then(|handle| handle.stranded);
        let is_asked = stranded.is_some_and(|stranded| stranded.stage == StrandedStage::Asked);
        // Linux may reconnect an open only when a program uses it. Such a reconnect does not mean
        // that more will follow.
        if is_asked || !handle.is_some_and(Handle::is_reconnected_lazily) {
            self.note_reconnect(client);
        }
        if stranded.is_some() {
            // Requests may wait for this sign of the client.
            self.wake.insert(file.clone());
        }
        let mut edit = self.state.edit_file(file);
        edit.set_session(open, Some(session), client);
        edit.edit_handle(open, |handle| {
            handle.until = None;
            handle.stranded = None;
        });
        self.give_up_reads(file, open);
    }

    /// The first to come back to a lease without H finds it as if it was granted anew: where the client is ahead of the table, the epoch goes on
    /// from the client's, and reads that are given count (LS-126). One with H was kept, and tells the epoch that it had.
    fn catch_up(&mut self, file: &FileKey, open: OpenId, asked: Option<LeaseRequest>) {
        let Some(record) = self.state.file(file) else { return };
        let hold = record.open(open).and_then(OpenRecord::hold).and_then(|hold| record.hold(hold));
        let Some(hold) = hold.filter(|hold| !hold.current().handles()) else { return };
        let known = asked.and_then(|asked| asked.v2).map(|v2| v2.epoch);
        let Some(known) = known.filter(|known| hold.epoch().is_some_and(|epoch| known.is_newer_than(epoch))) else { return };
        if record.opens_under(hold.id).filter(|other| other.id != open).any(|other| other.session.is_some()) {
            return;
        }
        let mut hold = hold.clone();
        hold.set_epoch(if hold.current() == Caching::R { known.next() } else { known });
        self.state.put_hold(file, hold);
    }

    /// What an open caches now, as a CREATE response says it.
    pub(super) fn caching_of(&self, file: &FileKey, open: OpenId) -> (Option<Grant>, OplockLevel) {
        let record = self.state.file(file);
        let hold = record.and_then(|record| record.open(open)).and_then(OpenRecord::hold);
        match hold.zip(record).and_then(|(hold, record)| record.hold(hold)) {
            Some(hold) if hold.id.is_oplock() => (None, OplockLevel::of(hold.current())),
            hold => (hold.and_then(granted), OplockLevel::None),
        }
    }

    /// Tells the client of an open that it has back of the break that waited for it.
    pub(super) fn tell_waiting(&mut self, file: &FileKey, open: OpenId) {
        let hold = self.state.file(file).and_then(|record| record.open(open)).and_then(OpenRecord::hold);
        match hold {
            Some(hold) if self.state.file(file).is_some_and(|record| record.is_lasting_delegation(hold)) => {
                self.tell_recalled(file, hold);
            }
            Some(hold) => self.resume_break(file, hold),
            None => {}
        }
    }

    /// Tells the new server of a delegation that the table has recalled or revoked it. The recall keeps its deadline.
    fn tell_recalled(&mut self, file: &FileKey, id: HoldId) {
        let Some(to) = self.state.file(file).and_then(|record| self.state.route_of(record, id)) else { return };
        let mut hold = hold_of(self, file, id);
        self.tell_breaking(file, &hold, to);
        if hold.current() == Caching::None {
            self.number_notice(&mut hold, to, News::Revoked);
            self.tell_notice(file, &hold);
            self.state.put_hold(file, hold);
        }
    }

    /// Who comes back to an open with locks on a share that is continuously available caches no reads on: only with W does a client keep locks
    /// to itself, and others may have read or written meanwhile (LS-172).
    fn give_up_reads(&mut self, file: &FileKey, open: OpenId) {
        let Some(record) = self.state.file(file) else { return };
        let Some(through) = record.open(open) else { return };
        let share = self.state.share(through.share_id).is_some_and(|share| share.continuously_available && !share.scale_out);
        let locked = record.locks().is_some_and(|locks: &Locks| locks.len_of(LockOwner::Open(open)) > 0);
        let hold = through.hold().and_then(|hold| record.hold(hold));
        let reads = |state: Caching| matches!(state, Caching::R | Caching::RH);
        let Some(hold) = hold.filter(|hold| matches!(hold.id, HoldId::Lease(_)) && reads(hold.current()) && locked && share) else {
            return;
        };
        let mut hold = hold.clone();
        hold.standing = Standing::Settled(Caching::None);
        hold.bump_epoch();
        self.state.put_hold(file, hold);
        self.wake.insert(file.clone());
    }
}
