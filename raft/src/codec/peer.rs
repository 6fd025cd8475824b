//! What nodes say to each other about the log and about elections.

use bytes::Bytes;
use prost::Message;

use super::error::CodecError;
use super::has_at_most;
use super::ids::{LogIdRecord, VoteRecord};
use super::membership::MembershipRecord;
use crate::types::{Batch, LogEntry, LogId, TypeConfig, Vote};

/// The most fields of an append, each entry being one: the leader sends at most 4096 entries at a time.
const APPEND_FIELDS_MAX: usize = 16 << 10;

type AppendRequest = openraft::raft::AppendEntriesRequest<TypeConfig>;
type AppendResult = openraft::raft::AppendResult<TypeConfig>;
type AppendError = openraft::raft::AppendError<TypeConfig>;
type VoteRequest = openraft::raft::VoteRequest<TypeConfig>;
type VoteResponse = openraft::raft::VoteResponse<TypeConfig>;
type TransferRequest = openraft::raft::TransferLeaderRequest<TypeConfig>;
type TransferResponse = openraft::raft::TransferLeaderResponse<TypeConfig>;
type TransferError = openraft::raft::TransferLeaderError<TypeConfig>;
type Payload = openraft::type_config::alias::EntryPayloadOf<TypeConfig>;

/// One log entry on its way. Blank if it has neither content.
#[derive(Clone, PartialEq, Message)]
pub(crate) struct EntryRecord {
    #[prost(message, optional, tag = "1")]
    id: Option<LogIdRecord>,
    #[prost(bytes = "bytes", optional, tag = "2")]
    batch: Option<Bytes>,
    #[prost(message, optional, tag = "3")]
    membership: Option<MembershipRecord>,
}

/// Entries to append, or none for a heartbeat.
#[derive(Clone, PartialEq, Message)]
pub(crate) struct AppendRecord {
    #[prost(message, optional, tag = "1")]
    vote: Option<VoteRecord>,
    #[prost(message, optional, tag = "2")]
    previous: Option<LogIdRecord>,
    #[prost(message, optional, tag = "3")]
    committed: Option<LogIdRecord>,
    #[prost(message, repeated, tag = "4")]
    entries: Vec<EntryRecord>,
}

/// What became of an append: matched up to an entry (or to nothing at all), unless there is a conflict or a higher vote.
#[derive(Clone, PartialEq, Message)]
pub(crate) struct AppendedRecord {
    #[prost(message, optional, tag = "1")]
    matched: Option<LogIdRecord>,
    #[prost(message, optional, tag = "2")]
    conflict: Option<LogIdRecord>,
    #[prost(message, optional, tag = "3")]
    higher: Option<VoteRecord>,
}

/// A candidate's request, for a vote and for a pre-vote.
#[derive(Clone, PartialEq, Message)]
pub(crate) struct CanvassRecord {
    #[prost(message, optional, tag = "1")]
    vote: Option<VoteRecord>,
    #[prost(message, optional, tag = "2")]
    last: Option<LogIdRecord>,
    /// A leader has handed over to the candidate. Builds up to commit 4926a1a4 send and read only this flag.
    #[prost(bool, tag = "3")]
    transfer: bool,
    /// The vote of the leader that has handed over.
    #[prost(message, optional, tag = "4")]
    transfer_from: Option<VoteRecord>,
}

/// The answer to a candidate.
#[derive(Clone, PartialEq, Message)]
pub(crate) struct BallotRecord {
    #[prost(message, optional, tag = "1")]
    vote: Option<VoteRecord>,
    #[prost(message, optional, tag = "2")]
    last: Option<LogIdRecord>,
    #[prost(bool, tag = "3")]
    granted: bool,
}

/// Leadership is handed over.
#[derive(Clone, PartialEq, Message)]
pub(crate) struct HandoverRecord {
    #[prost(message, optional, tag = "1")]
    from: Option<VoteRecord>,
    #[prost(uint64, tag = "2")]
    to: u64,
    #[prost(message, optional, tag = "3")]
    last: Option<LogIdRecord>,
}

/// Whether it was taken: not, if the vote or the log is not what the leader expected.
#[derive(Clone, PartialEq, Message)]
pub(crate) struct TakenRecord {
    #[prost(message, optional, tag = "1")]
    expected_vote: Option<VoteRecord>,
    #[prost(message, optional, tag = "2")]
    actual_vote: Option<VoteRecord>,
    #[prost(bool, tag = "3")]
    log_not_flushed: bool,
    #[prost(message, optional, tag = "4")]
    expected_log: Option<LogIdRecord>,
    #[prost(message, optional, tag = "5")]
    actual_log: Option<LogIdRecord>,
}

/// The leader's vote: the head of a snapshot, and the answer to one.
#[derive(Clone, PartialEq, Message)]
pub(crate) struct SnapshotVoteRecord {
    #[prost(message, optional, tag = "1")]
    vote: Option<VoteRecord>,
}

/// Up to where a reader must have applied.
#[derive(Clone, Copy, PartialEq, Message)]
pub(crate) struct ReadIndexRecord {
    #[prost(uint64, tag = "1")]
    pub(crate) index: u64,
}

/// What a node is able to do.
#[derive(Clone, Copy, PartialEq, Message)]
pub(crate) struct DescriptionRecord {
    #[prost(uint32, tag = "1")]
    pub(crate) rule_level: u32,
}

/// A message between nodes, as bytes and back.
pub(crate) trait PeerMessage: Sized {
    /// The bytes.
    fn encode(&self) -> Bytes;
    /// The message, if the bytes are one.
    fn decode(bytes: Bytes) -> Result<Self, CodecError>;
}

fn vote(record: Option<VoteRecord>) -> Result<Vote, CodecError> {
    record.ok_or(CodecError::Missing("vote"))?.try_into()
}

fn log_id(record: Option<LogIdRecord>) -> Result<Option<LogId>, CodecError> {
    record.map(LogId::try_from).transpose()
}

fn log_id_record(id: Option<&LogId>) -> Option<LogIdRecord> {
    id.map(LogIdRecord::from)
}

impl From<&LogEntry> for EntryRecord {
    fn from(entry: &LogEntry) -> EntryRecord {
        let LogEntry { log_id, payload } = entry;
        let (batch, membership) = match payload {
            Payload::Blank => (None, None),
            Payload::Normal(Batch(bytes)) => (Some(bytes.clone()), None),
            Payload::Membership(membership) => (None, Some(MembershipRecord::from(membership))),
        };
        EntryRecord { id: Some(LogIdRecord::from(log_id)), batch, membership }
    }
}

impl EntryRecord {
    fn into_entry(self) -> Result<LogEntry, CodecError> {
        let EntryRecord { id, batch, membership } = self;
        let log_id = log_id(id)?.ok_or(CodecError::Missing("log id"))?;
        let payload = match (batch, membership) {
            (None, None) => Payload::Blank,
            (Some(bytes), None) => Payload::Normal(Batch(bytes)),
            (None, Some(membership)) => Payload::Membership(membership.try_into()?),
            (Some(_), Some(_)) => return Err(CodecError::Inconsistent("an entry has two payloads".to_owned())),
        };
        Ok(LogEntry { log_id, payload })
    }
}

/// Refuses entries that do not follow one another: the log would have a hole, and the node would have to stop.
fn check_order(mut previous: Option<LogId>, entries: &[LogEntry]) -> Result<(), CodecError> {
    for entry in entries {
        let next = previous.map_or(0, |id| id.index + 1);
        if entry.log_id.index != next || previous.is_some_and(|id| id.leader_id > entry.log_id.leader_id) {
            return Err(CodecError::Inconsistent(format!("entry {} does not follow the one before it", entry.log_id)));
        }
        previous = Some(entry.log_id);
    }
    Ok(())
}

impl PeerMessage for AppendRequest {
    fn encode(&self) -> Bytes {
        let AppendRequest { vote, prev_log_id, entries, leader_commit } = self;
        let record = AppendRecord {
            vote: Some(VoteRecord::from(vote)),
            previous: log_id_record(prev_log_id.as_ref()),
            committed: log_id_record(leader_commit.as_ref()),
            entries: entries.iter().map(EntryRecord::from).collect(),
        };
        record.encode_to_vec().into()
    }

    fn decode(bytes: Bytes) -> Result<AppendRequest, CodecError> {
        if !has_at_most(APPEND_FIELDS_MAX, &bytes) {
            return Err(CodecError::Inconsistent(format!("an append of more than {APPEND_FIELDS_MAX} entries")));
        }
        let AppendRecord { vote: by, previous, committed, entries } = AppendRecord::decode(bytes)?;
        let previous = log_id(previous)?;
        let entries: Vec<LogEntry> = entries.into_iter().map(EntryRecord::into_entry).collect::<Result<_, _>>()?;
        check_order(previous, &entries)?;
        Ok(AppendRequest { vote: vote(by)?, prev_log_id: previous, entries, leader_commit: log_id(committed)? })
    }
}

impl PeerMessage for AppendResult {
    fn encode(&self) -> Bytes {
        let mut record = AppendedRecord::default();
        match self {
            Ok(matched) => record.matched = log_id_record(matched.as_ref()),
            // The hint is not sent. Without it, the leader finds the common entry by bisection.
            Err(AppendError::Conflict { log_id, hint: _ }) => record.conflict = Some(LogIdRecord::from(log_id)),
            Err(AppendError::HigherVote(vote)) => record.higher = Some(VoteRecord::from(vote)),
        }
        record.encode_to_vec().into()
    }

    fn decode(bytes: Bytes) -> Result<AppendResult, CodecError> {
        let AppendedRecord { matched, conflict, higher } = AppendedRecord::decode(bytes)?;
        Ok(match (conflict, higher) {
            (None, None) => Ok(log_id(matched)?),
            (Some(at), None) => Err(AppendError::Conflict { log_id: at.try_into()?, hint: None }),
            (None, Some(vote)) => Err(AppendError::HigherVote(vote.try_into()?)),
            (Some(_), Some(_)) => return Err(CodecError::Inconsistent("an append with two results".to_owned())),
        })
    }
}

impl PeerMessage for VoteRequest {
    fn encode(&self) -> Bytes {
        let VoteRequest { vote, last_log_id, leadership_transfer_from } = self;
        let record = CanvassRecord {
            vote: Some(VoteRecord::from(vote)),
            last: log_id_record(last_log_id.as_ref()),
            transfer: leadership_transfer_from.is_some(),
            transfer_from: leadership_transfer_from.as_ref().map(VoteRecord::from),
        };
        record.encode_to_vec().into()
    }

    fn decode(bytes: Bytes) -> Result<VoteRequest, CodecError> {
        decode_vote_request(bytes, None)
    }
}

/// Decodes a candidate's request for a voter whose present vote is `own_vote`.
///
/// An older candidate does not say which leader has handed over to it. The voter then assumes that it was
/// the leader that it follows. Otherwise each handover to an older node would wait for an election timeout.
pub(crate) fn decode_vote_request(bytes: Bytes, own_vote: Option<Vote>) -> Result<VoteRequest, CodecError> {
    let CanvassRecord { vote: by, last, transfer, transfer_from } = CanvassRecord::decode(bytes)?;
    let leadership_transfer_from = transfer_from.map(Vote::try_from).transpose()?.or(own_vote.filter(|_| transfer));
    Ok(VoteRequest { vote: vote(by)?, last_log_id: log_id(last)?, leadership_transfer_from })
}

impl PeerMessage for VoteResponse {
    fn encode(&self) -> Bytes {
        let VoteResponse { vote, vote_granted, last_log_id } = self;
        let record =
            BallotRecord { vote: Some(VoteRecord::from(vote)), last: log_id_record(last_log_id.as_ref()), granted: *vote_granted };
        record.encode_to_vec().into()
    }

    fn decode(bytes: Bytes) -> Result<VoteResponse, CodecError> {
        let BallotRecord { vote: by, last, granted } = BallotRecord::decode(bytes)?;
        Ok(VoteResponse { vote: vote(by)?, vote_granted: granted, last_log_id: log_id(last)? })
    }
}

impl PeerMessage for TransferRequest {
    fn encode(&self) -> Bytes {
        let record = HandoverRecord {
            from: Some(VoteRecord::from(self.from_leader())),
            to: self.to_node_id().get(),
            last: log_id_record(self.last_log_id()),
        };
        record.encode_to_vec().into()
    }

    fn decode(bytes: Bytes) -> Result<TransferRequest, CodecError> {
        let HandoverRecord { from, to, last } = HandoverRecord::decode(bytes)?;
        Ok(TransferRequest::new(vote(from)?, to.into(), log_id(last)?))
    }
}

impl PeerMessage for TransferResponse {
    fn encode(&self) -> Bytes {
        let mut record = TakenRecord::default();
        match self {
            Ok(()) => {}
            Err(TransferError::VoteChanged { expected, actual }) => {
                record.expected_vote = Some(VoteRecord::from(expected));
                record.actual_vote = Some(VoteRecord::from(actual));
            }
            Err(TransferError::LogNotFlushed { expected, actual }) => {
                record.log_not_flushed = true;
                record.expected_log = log_id_record(expected.as_ref());
                record.actual_log = log_id_record(actual.as_ref());
            }
        }
        record.encode_to_vec().into()
    }

    fn decode(bytes: Bytes) -> Result<TransferResponse, CodecError> {
        let TakenRecord { expected_vote, actual_vote, log_not_flushed, expected_log, actual_log } = TakenRecord::decode(bytes)?;
        Ok(match (expected_vote, actual_vote) {
            _ if log_not_flushed => {
                Err(TransferError::LogNotFlushed { expected: log_id(expected_log)?, actual: log_id(actual_log)? })
            }
            (Some(expected), Some(actual)) => {
                Err(TransferError::VoteChanged { expected: expected.try_into()?, actual: actual.try_into()? })
            }
            (None, None) => Ok(()),
            (Some(_), None) | (None, Some(_)) => return Err(CodecError::Missing("vote")),
        })
    }
}

impl PeerMessage for Vote {
    fn encode(&self) -> Bytes {
        SnapshotVoteRecord { vote: Some(VoteRecord::from(self)) }.encode_to_vec().into()
    }

    fn decode(bytes: Bytes) -> Result<Vote, CodecError> {
        vote(SnapshotVoteRecord::decode(bytes)?.vote)
    }
}

impl PeerMessage for ReadIndexRecord {
    fn encode(&self) -> Bytes {
        self.encode_to_vec().into()
    }

    fn decode(bytes: Bytes) -> Result<ReadIndexRecord, CodecError> {
        Ok(<ReadIndexRecord as Message>::decode(bytes)?)
    }
}

impl PeerMessage for DescriptionRecord {
    fn encode(&self) -> Bytes {
        self.encode_to_vec().into()
    }

    fn decode(bytes: Bytes) -> Result<DescriptionRecord, CodecError> {
        Ok(<DescriptionRecord as Message>::decode(bytes)?)
    }
}

#[cfg(test)]
mod tests;
