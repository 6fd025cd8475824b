//! What the node tells.

use std::time::Instant;

use lease::{Outcome, Rejection, Sequence, Subject};

use super::{Ended, Fence, SILENCE_MIN, Session};
use crate::convert::{self, Told, file_key, told};
use crate::pending::{Asker, Pending, as_answer};
use crate::proto::v1 as pb;
use crate::proto::v1::delivery::What;
use crate::proto::v1::request::Command as Wire;
use crate::reply::Reply;
use crate::{CallError, Notice};

impl Session {
    /// The node said something.
    pub(super) fn on_message(&mut self, message: pb::AttachResponse) {
        let now = Instant::now();
        self.last_message = now;
        for delivery in message.deliveries {
            let index = delivery.index;
            self.seen_index = self.seen_index.max(index);
            let Some(told) = told(self.options.server, self.incarnation, delivery) else {
                tracing::warn!(server = %self.options.server, index, "ignoring a delivery that the SDK cannot decode");
                continue;
            };
            if matches!(told, Told::Break(_) | Told::OplockBreak(_) | Told::Recall(_)) {
                // Another client waits, and a deferred close may end its wait.
                self.table.send_deferred();
            }
            match told {
                Told::Reply { sequence, answer } => self.on_reply(index, sequence, answer),
                Told::Parked { sequence } => self.on_parked(index, sequence),
                Told::Break(notice) => self.outlet.give_break(index, notice),
                Told::Revoked(revoked) => self.outlet.give_revoked(index, revoked),
                Told::OplockBreak(notice) => self.outlet.give_oplock_break(index, notice),
                Told::OplockRevoked(revoked) => self.outlet.give_oplock_revoked(index, revoked),
                Told::Recall(recall) => self.outlet.give_recall(index, recall),
                Told::DelegationRevoked(revoked) => self.outlet.give_delegation_revoked(index, revoked),
                Told::Delete(deletion) => self.outlet.give_deletion(index, deletion),
                Told::Evicted(evicted) => self.outlet.give_evicted(index, evicted),
                Told::FreeUse { connection, session, open, file, free } => match Subject::of_key(&file) {
                    Some(subject) => self.free.lock().promises.granted(index, subject),
                    None => self.free.lock().opens.begin(open, (connection, session), file, free),
                },
                Told::FreeUseEnds { file, notice } => self.end_use(file.as_ref(), notice),
                Told::Custody((folder, change)) => {
                    tracing::debug!(folder = %folder.key(), %change, "custody of a folder changes");
                    self.custodian.with(|custodian, now| custodian.change(index, folder, change, now));
                }
                Told::Failure { sequence, reason, message } => self.on_failure(sequence, reason, message, now),
            }
        }
        self.accept_use();
    }

    /// A request waits.
    fn on_parked(&mut self, index: u64, sequence: u64) {
        self.settle(sequence, None);
        if let Some(place) = self.table.mark_parked(sequence) {
            place.send(Notice::Answer(pb::Delivery { index, what: Some(What::Parked(pb::Parked { sequence })) }));
        }
    }

    /// A request has no answer.
    fn on_failure(&mut self, sequence: u64, reason: pb::FailureReason, message: String, now: Instant) {
        match reason {
            pb::FailureReason::Invalid => {
                if let Some(pending) = self.table.remove(sequence) {
                    self.settle(sequence, None);
                    self.tell_custodian(sequence, None, 0, &Err(Rejection::InvalidParameter));
                    refuse(sequence, pending.asker, message);
                }
            }
            pb::FailureReason::Unspecified
            | pb::FailureReason::Unavailable
            | pb::FailureReason::OutcomeUnknown
            | pb::FailureReason::Busy => {
                tracing::debug!(sequence, message, "the node could not complete a request; the SDK will retry");
                self.table.mark_failed(sequence, now);
            }
        }
    }

    /// A request is answered.
    fn on_reply(&mut self, index: u64, sequence: u64, outcome: Result<Outcome, Rejection>) {
        // A request that was sent twice is answered twice.
        let Some(pending) = self.table.remove(sequence) else { return };
        self.silence = SILENCE_MIN;
        self.drop_unrecalled_grants(&pending.command);
        // The refusal of an ended life proves no contact: the table sends that life no recalls.
        let has_ended = matches!(outcome, Err(Rejection::StaleIncarnation { .. }));
        self.settle(sequence, pending.first_sent.filter(|_| !has_ended).map(|sent| (index, sent)));
        if self.alive_until.is_some() && has_ended {
            self.ended = Some(Ended::Fenced);
        }
        self.tell_custodian(sequence, pending.first_sent.filter(|_| self.ended.is_none()), index, &outcome);
        match &outcome {
            Ok(Outcome::Alive { .. }) => self.on_alive(&pending),
            Ok(Outcome::Stopped) => self.ended = Some(Ended::Stopped),
            Ok(Outcome::Deleted) => self.on_deleted(&pending),
            Ok(_) | Err(_) => {}
        }
        let Pending { asker, command, may_have_overtaken, .. } = pending;
        match asker {
            Asker::Caller { answer, .. } => {
                let is_in_doubt = matches!(outcome, Err(Rejection::SharingViolation | Rejection::AccessDenied))
                    && (may_have_overtaken || self.free.lock().promises.has_overtaken(Sequence::new(sequence)));
                let result = if is_in_doubt {
                    Err(CallError::Unavailable("the request was refused, but it may have overtaken a close".to_owned()))
                } else {
                    as_answer(index, outcome)
                };
                // If the caller has gone, what was granted comes back.
                answer.send(Reply::new(result, (sequence, &command), &self.returns)).ok();
            }
            Asker::Listener { answer, .. } => {
                let reply = convert::reply_to(Sequence::new(sequence), &outcome);
                answer.send(Notice::Answer(pb::Delivery { index, what: Some(What::Reply(reply)) }));
            }
            Asker::Renewal | Asker::Nobody => {}
        }
    }

    /// The life has begun or was renewed.
    fn on_alive(&mut self, pending: &Pending) {
        let Some(sent) = pending.first_sent else { return };
        let until = sent + self.options.ttl.saturating_sub(self.options.margin());
        if self.alive_until.is_none_or(|current| current < until) {
            self.alive_until = Some(until);
            self.fence.send_replace(Fence::Until(until));
        }
    }

    /// It is known that the server has deleted a file: if it has to delete one with this key again, that is another.
    fn on_deleted(&mut self, pending: &Pending) {
        if let Some(Wire::ReportDeleted(pb::ReportDeleted { file })) = pending.command.command()
            && let Ok(file) = file_key(file.as_ref())
        {
            self.outlet.deleted(&file);
        }
    }
}

/// Tells who asked that the request makes no sense.
pub(super) fn refuse(sequence: u64, asker: Asker, why: String) {
    match asker {
        // The caller may have gone.
        Asker::Caller { answer, .. } => drop(answer.send(Reply::from(Err(CallError::Invalid(why))))),
        Asker::Listener { answer, .. } => {
            answer.send(Notice::Answer(convert::failure(sequence, pb::FailureReason::Invalid, why)));
        }
        Asker::Renewal | Asker::Nobody => {}
    }
}
