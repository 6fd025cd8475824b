//! Tells a repeated change of names from a new one. After a failover a client repeats its unanswered requests in a new session, under new numbers.
//!
//! The table remembers each change under a hash of its request, until the node knows that the client has the reply.

use std::collections::BTreeMap;
use std::time::{Duration, Instant};

use bytes::Bytes;
use lease::NfsRequest;
use xxhash_rust::xxh3::Xxh3;

use crate::client::ClientId;
use crate::decode::{OnFile, Operation, Sequence};
use crate::handle::FileHandle;
use crate::op::Op;
use crate::session::SessionId;
use crate::status::Status;
use crate::xdr::Writer;

/// A client repeats its requests as soon as it has its new session.
const REPEATED_WITHIN: Duration = Duration::from_secs(5);
/// A client that still sends requests so long after a reply has got that reply.
const ARRIVED_AFTER: Duration = Duration::from_secs(1);
const EARLY_MAX: usize = 4096;

/// The name under which the table remembers an operation. None if a second try of it gives the same result anyway.
pub(crate) fn request_of(
    client: ClientId,
    operation: &Operation,
    (saved, current): (Option<FileHandle>, FileHandle),
) -> Option<NfsRequest> {
    let Operation::File(operation) = operation else { return None };
    let none = &Bytes::new();
    #[expect(clippy::wildcard_enum_match_arm, reason = "no other operation changes a name")]
    let (op, saved, names) = match operation {
        OnFile::Create { name, target, .. } => (Op::Create, None, [name, target]),
        OnFile::Link(name) => (Op::Link, saved, [name, none]),
        // Linux chooses a new verifier for each try.
        OnFile::Open(open) if open.create.as_ref().is_some_and(|how| how.guarded) => (Op::Open, None, [open.name.as_ref()?, none]),
        OnFile::Remove(name) => (Op::Remove, None, [name, none]),
        OnFile::Rename(old, new) => (Op::Rename, saved, [old, new]),
        _ => return None,
    };
    let (mut head, mut hash) = (Vec::new(), Xxh3::new());
    head.u32(op.code()).fixed(&client.boot()).bytes(&saved.map(FileHandle::encode).unwrap_or_default()).bytes(&current.encode());
    for part in [head.count(names[0].len()).as_slice(), names[0], names[1]] {
        hash.update(part);
    }
    Some(NfsRequest::new(client.in_table(), hash.digest()))
}

/// The changes of one client at this node.
#[derive(Debug, Default)]
pub(crate) struct Repeats {
    /// The node has taken the client over at this time.
    pub(crate) since: Option<Instant>,
    /// The requests that have come soon after that. Each is true once it has a result other than DELAY.
    early: BTreeMap<u64, bool>,
    /// The requests whose replies may not have reached the client, by their slots.
    unconfirmed: Vec<((SessionId, u32), Instant, NfsRequest)>,
}

impl Repeats {
    /// True if another node may have carried this request out.
    pub(crate) fn may_be_repeated(&mut self, request: NfsRequest) -> bool {
        if self.since.is_some_and(|since| since.elapsed() < REPEATED_WITHIN) && self.early.len() < EARLY_MAX {
            self.early.entry(request.hash).or_insert(false);
        }
        self.early.get(&request.hash) == Some(&false)
    }

    pub(crate) fn note_answered(&mut self, request: NfsRequest, sent_as: Sequence, status: Status) {
        if status != Status::DELAY {
            self.early.entry(request.hash).and_modify(|is_answered| *is_answered = true);
            // The client has the reply to an earlier request of this kind, and one record in the table stands for both now.
            self.unconfirmed.retain(|(.., other)| *other != request);
            self.unconfirmed.push(((sent_as.session, sent_as.slot), Instant::now(), request));
        }
    }

    /// The requests whose replies the client has got, as its new request shows.
    pub(crate) fn confirmed_by(&mut self, new: Sequence) -> Vec<NfsRequest> {
        let has_arrived =
            |(slot, since, _): &mut (_, Instant, _)| *slot == (new.session, new.slot) || since.elapsed() > ARRIVED_AFTER;
        self.unconfirmed.extract_if(.., has_arrived).map(|(.., request)| request).collect()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_the_first_answer_after_a_take_over_can_be_that_of_a_repeat() {
        let remove = |name: &'static str| {
            request_of(ClientId(7), &Operation::File(OnFile::Remove(name.into())), (None, FileHandle::Root)).unwrap()
        };
        let sent_as = |slot| Sequence { session: [0; 16], number: 1, slot, cache: true };
        let mut repeats = Repeats { since: Some(Instant::now()), ..Repeats::default() };
        assert!(repeats.may_be_repeated(remove("a")));
        repeats.note_answered(remove("a"), sent_as(0), Status::DELAY);
        repeats.since = None;
        assert!(repeats.may_be_repeated(remove("a")) && !repeats.may_be_repeated(remove("b")));
        repeats.note_answered(remove("a"), sent_as(0), Status::OK);
        assert!(!repeats.may_be_repeated(remove("a")));
        assert_eq!(repeats.confirmed_by(sent_as(0)), [remove("a")]);
        assert_eq!(repeats.confirmed_by(sent_as(0)), []);
    }
}
