//! Decides between a stranded open and the requests that it is in the way of (rule level 27,
//! docs/stranded.md).
//!
//! A client may have forgotten a stranded open: Linux sends no CLOSE for one, and any client's last
//! CLOSE may have died with its server. So the table asks the client, and goes by its answer.

use std::sync::Arc;
use std::time::Duration;

use super::Step;
use super::breaks::hold_of;
use crate::command::{Access, Operation};
use crate::effect::{Break, Effect};
use crate::id::{FileKey, Generation, OpenId};
use crate::levels::STRANDED_OPENS_SINCE;
use crate::limits::RECONNECT_AWAITED;
use crate::mutation::Mutation;
use crate::outcome::Rejection;
use crate::state::{File, Handle, Hold, HoldId, LeaseId, OpenRecord, Standing, StrandedStage, Waiting};
use crate::time::LogTime;

/// The shortest time to a deadline. The next entry then acts on it.
const AT_ONCE: Duration = Duration::from_millis(1);

/// A stranded open that is in the way of a request, and that no break can remove.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(super) struct Blocker {
    pub(super) file: FileKey,
    pub(super) open: OpenId,
    /// The answer to the request if the open stays. None if the open does not block the request,
    /// and the table only checks whether it is forgotten.
    pub(super) refusal: Option<Rejection>,
}

/// The table's verdict on the stranded opens that block a request.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(super) enum Blockers {
    /// None is in the way.
    Clear,
    /// The table has closed some, so the request has to be checked again.
    Closed,
    /// The request has to wait until their clients have been asked.
    ToAsk(Vec<Blocker>),
}

impl File {
    /// True if a break or a deletion waits for this open. A break that another open can answer does
    /// not count.
    pub(super) fn holds_up_break_or_deletion(&self, open: &OpenRecord) -> bool {
        let is_breaking = |id: HoldId| self.hold(id).and_then(Hold::breaking).is_some();
        let holds_up_break = open.hold().is_some_and(|id| is_breaking(id) && self.are_all_stranded_under(id, |_| true));
        holds_up_break || self.deleting().is_some()
    }

    /// True if the table can learn within a moment whether the client knows this stranded open.
    pub(super) fn can_ask_about(&self, open: OpenId) -> bool {
        let keeps_locks = self.has_locks_of(open) && !Mutation::LockGivesWay.is_on();
        self.stranded(open).is_some_and(|stranded| stranded.is_back) && !keeps_locks
    }

    pub(super) fn has_waiting_locks(&self) -> bool {
        self.parked().iter().any(|parked| matches!(parked.waiting, Waiting::Lock(_) | Waiting::NfsLock(_)))
    }

    fn stranded_under(&self, hold: HoldId) -> Vec<OpenId> {
        if !self.has_stranded_opens() {
            return Vec::new();
        }
        self.opens_under(hold).map(|open| open.id).filter(|open| self.stranded(*open).is_some()).collect()
    }
}

impl Step<'_> {
    /// Closes the blockers that give way, and refuses the request for one that stays.
    pub(super) fn judge_blockers(&mut self, blockers: Vec<Blocker>) -> Result<Blockers, Rejection> {
        let mut yielding = Vec::new();
        let mut to_ask = Vec::new();
        for blocker in blockers {
            let Some(record) = self.state.file(&blocker.file) else { continue };
            let Some(stranded) = record.stranded(blocker.open) else { continue };
            // An older answer proves nothing, because the client may have closed the file since.
            let has_answered = self.retried_ticket.is_some_and(|ticket| ticket <= stranded.answered_up_to);
            if stranded.stage.gives_way() {
                yielding.push(blocker);
            } else if record.can_ask_about(blocker.open) && !has_answered {
                to_ask.push(blocker);
            } else if let Some(refusal) = blocker.refusal {
                return Err(refusal);
            }
        }
        if !to_ask.is_empty() {
            return Ok(Blockers::ToAsk(to_ask));
        }
        for Blocker { file, open, .. } in &yielding {
            self.close_stranded(file, *open);
        }
        Ok(if yielding.is_empty() { Blockers::Clear } else { Blockers::Closed })
    }

    /// Takes the locks of the opens that give way, if the table checks this operation against
    /// locks.
    pub(super) fn free_yielding_locks_for(&mut self, file: &FileKey, operation: &Operation) {
        if matches!(operation, Operation::Read { range: Some(_) } | Operation::Write { range: Some(_) }) {
            self.free_yielding_locks(file);
        }
    }

    /// Takes the locks of the opens that give way, because they could be in another request's way.
    pub(super) fn free_yielding_locks(&mut self, file: &FileKey) {
        let Some(record) = self.state.file(file).filter(|record| record.locks().is_some()) else { return };
        let gives_way = |open: &OpenId| record.stranded(*open).is_some_and(|stranded| stranded.stage.gives_way());
        let opens: Vec<OpenId> = record.stranded_opens().filter(gives_way).filter(|open| record.has_locks_of(*open)).collect();
        for open in opens {
            self.take_rights(file, open);
        }
    }

    /// Asks Linux whether it still has the file open in which its stranded opens have locks. It
    /// sends neither an unlock nor a CLOSE for a file that a program closes during a failover.
    pub(super) fn ask_about_locks(&mut self, file: &FileKey) {
        let opens = self.state.file(file).into_iter().flat_map(File::stranded_opens);
        for open in opens.collect::<Vec<_>>() {
            self.ask_about_locks_of(file, open);
        }
    }

    fn ask_about_locks_of(&mut self, file: &FileKey, open: OpenId) {
        let Some(record) = self.state.file(file) else { return };
        let Some(HoldId::Lease(lease)) = record.open(open).and_then(OpenRecord::hold) else { return };
        let is_back = record.stranded(open).is_some_and(|stranded| stranded.is_back && stranded.stage == StrandedStage::Protected);
        if is_back && record.has_locks_of_linux(open) {
            self.set_stage(file, open, StrandedStage::Asked);
            self.probe(file, lease);
        }
    }

    /// Asks about each stranded open of a file for which a break or a deletion waits.
    pub(super) fn ask_about_needed_opens(&mut self, file: &FileKey, under: Option<HoldId>) {
        let Some(record) = self.state.file(file) else { return };
        let opens = match under {
            _ if record.deleting().is_some() => record.stranded_opens().collect(),
            Some(hold) => record.stranded_under(hold),
            None => Vec::new(),
        };
        for open in opens {
            self.ask_if_needed(file, open);
        }
    }

    pub(super) fn ask_if_needed(&mut self, file: &FileKey, open: OpenId) {
        if self.state.file(file).is_some_and(File::has_waiting_locks) {
            self.ask_about_locks_of(file, open);
        }
        if self
            .state
            .file(file)
            .is_some_and(|record| record.open(open).is_some_and(|known| record.holds_up_break_or_deletion(known)))
        {
            self.ask_about(file, open);
        }
    }

    /// Gives the client of a stranded open a moment to show that it knows the open. Linux
    /// acknowledges a break, and other clients reconnect the open.
    pub(super) fn ask_about(&mut self, file: &FileKey, open: OpenId) {
        let Some(record) = self.state.file(file) else { return };
        let Some(stranded) = record.stranded(open) else { return };
        if stranded.stage.gives_way() {
            self.bring_deadline_forward(file, open, LogTime::ZERO);
        } else if stranded.stage == StrandedStage::Protected && record.can_ask_about(open) {
            let is_of_linux = record.handle(open).is_some_and(Handle::is_of_linux);
            let hold = record.open(open).and_then(OpenRecord::hold);
            self.set_stage(file, open, StrandedStage::Asked);
            if is_of_linux && let Some(HoldId::Lease(lease)) = hold {
                self.probe(file, lease);
            }
        }
    }

    pub(super) fn bring_deadline_forward(&mut self, file: &FileKey, open: OpenId, to: LogTime) {
        let to = to.max(self.state.now().after(AT_ONCE));
        self.state.edit_file(file).edit_handle(open, |handle| handle.until = handle.until.map(|until| until.min(to)));
    }

    /// Sends a break that takes nothing, unless a real one runs. Linux acknowledges it if any
    /// program has the file open.
    pub(super) fn probe(&mut self, file: &FileKey, lease: LeaseId) {
        let id = HoldId::Lease(lease);
        let Some(record) = self.state.file(file) else { return };
        let Some(to) = self.state.route_of(record, id) else { return };
        let name = Arc::clone(record.name());
        let mut hold = hold_of(self, file, id);
        if hold.breaking().is_some() {
            return;
        }
        hold.generation = self.next_generation();
        self.effects.push(Effect::Break(Break {
            to,
            client: lease.client,
            key: lease.key,
            file: file.clone(),
            name,
            from: hold.current(),
            into: hold.current(),
            epoch: hold.epoch(),
            ack_by: Some(self.state.now().after(RECONNECT_AWAITED)),
            generation: hold.generation,
            notice: None,
        }));
        self.state.put_hold(file, hold);
    }

    /// Tells a client again of a running break, and starts its clock again. The client may have
    /// ignored that break, because it had not reconnected its open (MS-SMB2 3.2.5.19.2).
    pub(super) fn repeat_break(&mut self, file: &FileKey, id: HoldId) {
        self.tell_break_anew(file, id, true);
    }

    /// Repeats a break that Linux has ignored. It does that if the answer to one of its opens has
    /// overtaken the break, because that answer has the break's epoch.
    pub(super) fn repeat_ignored_break(&mut self, file: &FileKey, id: HoldId) {
        let Some(record) = self.state.file(file).filter(|_| self.state.rule_level() >= STRANDED_OPENS_SINCE) else { return };
        if record.opens_under(id).any(|open| record.handle(open.id).is_some_and(Handle::is_of_linux)) {
            self.tell_break_anew(file, id, false);
        }
    }

    fn tell_break_anew(&mut self, file: &FileKey, id: HoldId, restarts_clock: bool) {
        let Some(to) = self.state.file(file).and_then(|record| self.state.route_of(record, id)) else { return };
        let mut hold = hold_of(self, file, id);
        let Some(breaking) = hold.breaking().copied() else { return };
        hold.generation = self.next_generation();
        hold.bump_epoch();
        let ack_by = breaking.ack_by().filter(|_| !restarts_clock).unwrap_or_else(|| self.ack_by(file, id));
        hold.standing = Standing::Breaking(breaking.due(Some(ack_by)));
        self.tell_breaking(file, &hold, to);
        self.state.put_hold(file, hold);
    }

    fn next_generation(&mut self) -> Generation {
        let number = self.state.meta().breaks + 1;
        self.state.meta_mut().breaks = number;
        Generation::new(number)
    }

    /// Notes that a client has acknowledged a break of this lease. True if an open under the lease
    /// is stranded.
    pub(super) fn note_answer_under(&mut self, file: &FileKey, hold: HoldId) -> bool {
        let opens = self.state.file(file).map(|record| record.stranded_under(hold)).unwrap_or_default();
        let ticket = self.state.meta().tickets;
        for open in &opens {
            self.edit_stranded(file, *open, |stranded| stranded.note_answer(ticket));
            self.protect(file, *open);
        }
        !opens.is_empty()
    }

    /// The client of a stranded open has given no sign in time. The open loses what other requests
    /// wait for.
    pub(super) fn give_way(&mut self, file: &FileKey, open: OpenId) {
        let Some(record) = self.state.file(file) else { return };
        let Some(stranded) = record.stranded(open) else { return };
        let is_of_linux = record.handle(open).is_some_and(Handle::is_of_linux);
        let hold = record.open(open).and_then(OpenRecord::hold);
        let has_waiting_locks = record.has_waiting_locks();
        let is_needed = record.open(open).is_some_and(|known| record.holds_up_break_or_deletion(known));
        if record.deleting().is_some() || is_needed && !is_of_linux {
            return self.close_stranded(file, open);
        }
        let stage = if stranded.stage == StrandedStage::Lost { StrandedStage::Lost } else { StrandedStage::Yielding };
        self.set_stage(file, open, stage);
        if has_waiting_locks {
            self.free_yielding_locks(file);
        }
        if let Some(hold) = hold {
            self.move_break_on(file, hold);
        }
    }

    /// Acts on a break that a stranded open's client has not answered.
    fn move_break_on(&mut self, file: &FileKey, hold: HoldId) {
        let Some(record) = self.state.file(file) else { return };
        if record.hold(hold).and_then(Hold::breaking).is_none() {
            return;
        }
        if record.are_all_stranded_under(hold, |stranded| stranded.stage.gives_way()) {
            self.revoke(hold);
        } else if !record.are_all_stranded_under(hold, |_| true) {
            // Linux ignores a break while no program has the file open. It may have opened the file
            // since, and can then answer.
            self.repeat_ignored_break(file, hold);
        }
    }

    /// Takes the rights of the stranded opens under a hold whose write caching the table revokes.
    /// Their client may have cached writes and locks.
    pub(super) fn lose_cache_under(&mut self, file: &FileKey, hold: HoldId) {
        let Some(record) = self.state.file(file) else { return };
        if record.hold(hold).is_none_or(|known| !known.current().writes()) || Mutation::HidesLostCache.is_on() {
            return;
        }
        for open in record.stranded_under(hold) {
            self.take_rights(file, open);
        }
    }

    /// Takes the locks and the access of a stranded open, so that its program gets an error.
    fn take_rights(&mut self, file: &FileKey, open: OpenId) {
        if !self.state.file(file).and_then(|record| record.handle(open)).is_some_and(Handle::is_of_linux) {
            // Other clients report a reconnect that finds nothing.
            return self.close_stranded(file, open);
        }
        let mut edit = self.state.edit_file(file);
        edit.remove_locks_of(open);
        edit.edit_open(open, |known| known.access = Access(0));
        self.set_stage(file, open, StrandedStage::Lost);
        self.wake.insert(file.clone());
    }
}
