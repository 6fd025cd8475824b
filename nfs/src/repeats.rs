//! Tells a repeated change of names from a new one. After a failover a client repeats its unanswered requests in a new session, under new numbers.
//!
//! The table remembers each change under a hash of its request, until the node knows that the client has the reply.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::{Duration, Instant};

use bytes::Bytes;
use files::budget::{Charged, Client, Kept};
use lease::{NfsRequest, RequestKey};
use xxhash_rust::xxh3::{Xxh3, xxh3_64_with_seed};

use crate::attributes::ACL;
use crate::client::ClientId;
use crate::credential::Credential;
use crate::decode::{OnFile, Operation, Sequence};
use crate::handle::FileHandle;
use crate::op::Op;
use crate::session::SessionId;
use crate::status::{Result, Status};
use crate::xdr::Writer;

/// A client repeats its requests as soon as it has its new session.
const REPEATED_WITHIN: Duration = Duration::from_secs(5);
/// Linux pauses for up to 15 s before it repeats a request that has got DELAY.
const RETRIED_WITHIN: Duration = Duration::from_secs(20);
/// A client that still sends requests so long after a reply has got that reply.
const ARRIVED_AFTER: Duration = Duration::from_secs(1);
const EARLY_MAX: usize = 4096;

/// The name under which the table remembers an operation. None if a second try of it gives the same result anyway.
pub(crate) fn request_of(
    client: ClientId,
    sender: &Credential,
    operation: &Operation,
    (saved, current): (Option<FileHandle>, FileHandle),
) -> Option<NfsRequest> {
    let Operation::File(operation) = operation else { return None };
    let none = &Bytes::new();
    #[expect(clippy::wildcard_enum_match_arm, reason = "no other operation changes a name")]
    let (op, saved, names) = match operation {
        OnFile::Create { name, target, .. } => (Op::Create, None, [name, target]),
        OnFile::Link(name) => (Op::Link, saved, [name, none]),
        // Linux chooses a new verifier for each try. Only a file of the first try gets the ACL.
        OnFile::Open(open) if open.create.as_ref().is_some_and(|how| how.guarded || how.attributes.mask & ACL != 0) => {
            (Op::Open, None, [open.name.as_ref()?, none])
        }
        OnFile::Remove(name) => (Op::Remove, None, [name, none]),
        OnFile::Rename(old, new) => (Op::Rename, saved, [old, new]),
        _ => return None,
    };
    let (mut head, mut hash) = (Vec::new(), Xxh3::new());
    head.u32(op.code()).fixed(&client.boot()).bytes(&saved.map(FileHandle::encode).unwrap_or_default()).bytes(&current.encode());
    for part in [head.count(names[0].len()).as_slice(), names[0], names[1]] {
        hash.update(part);
    }
    Some(NfsRequest::new(client.in_table(), sender.tied_to_user(hash.digest())))
}

/// The number under which the table finds the changes of a compound. A client that has got no reply
/// sends the compound again with the same session, slot and sequence number (RFC 8881, 2.10.6.2).
pub(crate) fn slot_of(sent_as: Sequence) -> u64 {
    xxh3_64_with_seed(&sent_as.session, u64::from(sent_as.slot) << u32::BITS | u64::from(sent_as.number))
}

/// The key of an operation whose repeat must not touch a name. A creation has none, because its
/// repeat finds the entry of the first try.
pub(crate) fn key_of(op: Op, request: NfsRequest, sent_as: Sequence) -> Option<RequestKey> {
    let key = RequestKey { client: request.client.guid(), hash: request.hash, slot: slot_of(sent_as), session: None };
    matches!(op, Op::Link | Op::Remove | Op::Rename).then_some(key)
}

/// The changes of one client at this node.
#[derive(Debug, Default)]
pub(crate) struct Repeats {
    /// Until this time, a request may be the repeat of one that the client's former node has got.
    expected_until: Option<Instant>,
    /// The requests that have come before that time, or that a fence has interrupted.
    /// Each is true once it has a result other than DELAY.
    early: BTreeMap<u64, (bool, Charged)>,
    unconfirmed: Vec<Unconfirmed>,
}

/// A request whose reply may not have reached the client.
#[derive(Debug)]
struct Unconfirmed {
    request: NfsRequest,
    slot: (SessionId, u32),
    answered: Instant,
    _charged: Charged,
}

impl Repeats {
    pub(crate) fn note_taken_over(&mut self, now: Instant) {
        self.expected_until = Some(now + REPEATED_WITHIN);
    }

    /// Notes that a request has got DELAY because its share is not served. The node has not seen
    /// the request's change, so it goes on expecting repeats.
    pub(crate) fn note_unserved(&mut self, now: Instant) {
        self.expected_until = self.expected_until.filter(|until| now < *until).map(|_| now + RETRIED_WITHIN);
    }

    /// True if another node may have carried this request out.
    pub(crate) fn may_be_repeated(&mut self, request: NfsRequest, machine: &Arc<Client>) -> Result<bool> {
        let is_early = self.expected_until.is_some_and(|until| Instant::now() < until);
        if is_early && self.early.len() < EARLY_MAX && !self.early.contains_key(&request.hash) {
            self.early.insert(request.hash, (false, machine.charge(Kept::NfsRecord(0))?));
        }
        Ok(self.early.get(&request.hash).is_some_and(|(is_answered, _)| !is_answered))
    }

    /// Notes that a fence has failed the request, which may have made its change. The client
    /// repeats the request, and may do that at this node.
    pub(crate) fn note_interrupted(&mut self, request: NfsRequest, machine: &Arc<Client>) {
        // If the table still remembers an equal earlier request, the repeat would claim its success.
        if self.unconfirmed.iter().all(|other| other.request != request) {
            self.early.extend(machine.charge_if_room(Kept::NfsRecord(0)).map(|charged| (request.hash, (false, charged))));
        }
    }

    pub(crate) fn note_answered(&mut self, request: NfsRequest, sent_as: Sequence, status: Status, charged: Charged) {
        if status != Status::DELAY {
            self.early.entry(request.hash).and_modify(|(is_answered, _)| *is_answered = true);
            // The client has the reply to an earlier request of this kind, and one record in the table stands for both now.
            self.unconfirmed.retain(|other| other.request != request);
            let (slot, answered) = ((sent_as.session, sent_as.slot), Instant::now());
            self.unconfirmed.push(Unconfirmed { request, slot, answered, _charged: charged });
        }
    }

    /// The requests whose replies the client has got, as its new request shows.
    pub(crate) fn confirmed_by(&mut self, new: Sequence) -> Vec<NfsRequest> {
        let has_arrived = |sent: &mut Unconfirmed| sent.slot == (new.session, new.slot) || sent.answered.elapsed() > ARRIVED_AFTER;
        self.unconfirmed.extract_if(.., has_arrived).map(|sent| sent.request).collect()
    }

    /// All requests that the table still remembers, for a client that has ended.
    pub(crate) fn take_unconfirmed(&mut self) -> Vec<NfsRequest> {
        self.unconfirmed.drain(..).map(|sent| sent.request).collect()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn repeats_are_expected_until_the_share_is_served_but_not_again_at_a_later_outage() {
        let (begun, mut repeats) = (Instant::now(), Repeats::default());
        let at = |seconds| begun + Duration::from_secs(seconds);
        repeats.note_taken_over(at(0));
        repeats.note_unserved(at(1));
        repeats.note_unserved(at(16));
        assert_eq!(repeats.expected_until, Some(at(36)));
        repeats.note_unserved(at(60));
        assert_eq!(repeats.expected_until, None);
    }

    #[test]
    fn only_the_first_answer_after_a_take_over_can_be_that_of_a_repeat() {
        let remove = |name: &'static str| {
            let (client, sender) = (ClientId { namespace: 0, number: 7 }, Credential::Sys { uid: 0, gids: vec![0] });
            request_of(client, &sender, &Operation::File(OnFile::Remove(name.into())), (None, FileHandle::Root)).unwrap()
        };
        let sent_as = |slot| Sequence { session: [0; 16], number: 1, slot, cache: true };
        let machine = &Client::at([127, 0, 0, 1].into());
        let charge = || machine.charge(Kept::NfsChange).unwrap();
        let mut repeats = Repeats::default();
        repeats.note_taken_over(Instant::now());
        assert!(repeats.may_be_repeated(remove("a"), machine).unwrap());
        repeats.note_answered(remove("a"), sent_as(0), Status::DELAY, charge());
        repeats.expected_until = None;
        assert!(repeats.may_be_repeated(remove("a"), machine).unwrap() && !repeats.may_be_repeated(remove("b"), machine).unwrap());
        repeats.note_answered(remove("a"), sent_as(0), Status::OK, charge());
        assert!(!repeats.may_be_repeated(remove("a"), machine).unwrap());
        assert_eq!(repeats.confirmed_by(sent_as(0)), [remove("a")]);
        assert_eq!(repeats.confirmed_by(sent_as(0)), []);
        repeats.note_interrupted(remove("b"), machine);
        assert!(repeats.may_be_repeated(remove("b"), machine).unwrap());
    }
}
