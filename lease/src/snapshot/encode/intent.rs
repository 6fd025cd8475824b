//! Granted intents, to and from records.

use std::sync::Arc;

use prost::Message;

use crate::id::{Incarnation, RequestId, Sequence, ServerId};
use crate::intent::IntentRecord;
use crate::snapshot::wire::VERSION;
use crate::state::{Granted, Phase};
use crate::time::LogTime;

#[derive(Clone, PartialEq, Eq, Message)]
pub(super) struct GrantedRecord {
    #[prost(uint32, tag = "1")]
    version: u32,
    #[prost(message, optional, tag = "2")]
    intent: Option<IntentRecord>,
    /// Server, incarnation and sequence. Empty for a record that the table has made itself.
    #[prost(uint64, repeated, tag = "3")]
    request: Vec<u64>,
    #[prost(uint64, optional, tag = "4")]
    young_until: Option<u64>,
    #[prost(uint64, optional, tag = "5")]
    in_doubt_until: Option<u64>,
    #[prost(uint64, optional, tag = "6")]
    done_until: Option<u64>,
    #[prost(uint64, optional, tag = "7")]
    deleting_until: Option<u64>,
    #[prost(bool, tag = "8")]
    is_claimed: bool,
}

pub(super) fn encode(Granted { intent, request, phase, is_claimed }: &Granted) -> GrantedRecord {
    let mut record = GrantedRecord {
        version: VERSION,
        intent: Some(IntentRecord::new(intent)),
        request: request.iter().flat_map(|id| [id.server.get(), id.incarnation.get(), id.sequence.get()]).collect(),
        is_claimed: *is_claimed,
        ..GrantedRecord::default()
    };
    match phase {
        Phase::Young(until) => record.young_until = Some(until.as_millis()),
        Phase::Standing => {}
        Phase::InDoubt(until) => record.in_doubt_until = Some(until.as_millis()),
        Phase::Done(until) => record.done_until = Some(until.as_millis()),
        Phase::Deleting(until) => record.deleting_until = Some(until.as_millis()),
    }
    record
}

pub(in crate::snapshot) fn decode(value: &[u8]) -> Option<Granted> {
    let GrantedRecord { version, intent, request, young_until, in_doubt_until, done_until, deleting_until, is_claimed } =
        GrantedRecord::decode(value).ok()?;
    let request = match request[..] {
        [] => None,
        [server, incarnation, sequence] => Some(RequestId {
            server: ServerId::new(server),
            incarnation: Incarnation::new(incarnation),
            sequence: Sequence::new(sequence),
        }),
        _ => return None,
    };
    let phase = match (young_until, in_doubt_until, done_until, deleting_until) {
        (Some(until), None, None, None) => Phase::Young(LogTime::from_millis(until)),
        (None, None, None, None) => Phase::Standing,
        (None, Some(until), None, None) => Phase::InDoubt(LogTime::from_millis(until)),
        (None, None, Some(until), None) => Phase::Done(LogTime::from_millis(until)),
        (None, None, None, Some(until)) => Phase::Deleting(LogTime::from_millis(until)),
        _ => return None,
    };
    (version == VERSION).then_some(Granted { intent: Arc::new(intent?.into_intent()?), request, phase, is_claimed })
}
