//! One entry of the lease table, and who asked for it.

use lease::{
    Action, ActionEntry, FailoverCommand, Incarnation, IntentCommand, LogTime, NfsCommand, NoticeNumber, Request, RequestId,
    Sequence, ServerId,
};

use super::command::CommandRecord;
use super::early::EarlyRecord;
use crate::codec::CodecError;

/// One entry of the lease table, as it is written.
#[derive(Clone, PartialEq, prost::Message)]
pub(super) struct EntryRecord {
    /// Log time, milliseconds.
    #[prost(uint64, tag = "1")]
    at: u64,
    /// Who asked; absent for the cluster's own entries.
    #[prost(message, optional, tag = "2")]
    request: Option<RequestRecord>,
    /// What is asked.
    #[prost(
        oneof = "CommandRecord",
        tags = "16, 17, 18, 19, 20, 21, 22, 23, 24, 25, 26, 27, 28, 29, 30, 31, 32, 33, 34, 35, 36, 37, 38, 39, 40, 41, 42, 43, 44, 45, 46, 47, 48, 49, 50, 51, 52, 53, 54, 55"
    )]
    command: Option<CommandRecord>,
    /// See [`IntentCommand::to_bytes`] (rule level 12).
    #[prost(bytes = "vec", optional, tag = "56")]
    intent: Option<Vec<u8>>,
    /// See [`NfsCommand::to_bytes`] (rule level 18).
    #[prost(bytes = "vec", optional, tag = "57")]
    nfs: Option<Vec<u8>>,
    #[prost(oneof = "EarlyRecord", tags = "58, 59, 60, 61")]
    early: Option<EarlyRecord>,
    /// See [`FailoverCommand::to_bytes`] (rule level 27).
    #[prost(bytes = "vec", optional, tag = "62")]
    failover: Option<Vec<u8>>,
}

/// The name of a request, and what its server still cares about, as it is written.
#[derive(Clone, Copy, PartialEq, Eq, prost::Message)]
pub(super) struct RequestRecord {
    /// The server.
    #[prost(uint64, tag = "1")]
    server: u64,
    /// Its life.
    #[prost(uint64, tag = "2")]
    incarnation: u64,
    /// Which of its requests.
    #[prost(uint64, tag = "3")]
    sequence: u64,
    /// The lowest sequence that may still be retried.
    #[prost(uint64, tag = "4")]
    floor: u64,
    /// The highest notice that the server has.
    #[prost(uint64, tag = "5")]
    notices_seen: u64,
}

impl From<&Request> for RequestRecord {
    fn from(request: &Request) -> RequestRecord {
        let Request { id: RequestId { server, incarnation, sequence }, floor, notices_seen } = *request;
        RequestRecord {
            server: server.get(),
            incarnation: incarnation.get(),
            sequence: sequence.get(),
            floor: floor.get(),
            notices_seen: notices_seen.get(),
        }
    }
}

impl From<RequestRecord> for Request {
    fn from(record: RequestRecord) -> Request {
        let RequestRecord { server, incarnation, sequence, floor, notices_seen } = record;
        Request {
            id: RequestId {
                server: ServerId::new(server),
                incarnation: Incarnation::new(incarnation),
                sequence: Sequence::new(sequence),
            },
            floor: Sequence::new(floor),
            notices_seen: NoticeNumber::new(notices_seen),
        }
    }
}

impl From<&ActionEntry> for EntryRecord {
    fn from(ActionEntry { at, request, action }: &ActionEntry) -> EntryRecord {
        let request = request.as_ref().map(RequestRecord::from);
        let mut record = EntryRecord { at: at.as_millis(), request, ..EntryRecord::default() };
        match action {
            Action::Command(command) => record.command = Some(command.into()),
            Action::Intent(command) => record.intent = Some(command.to_bytes()),
            Action::Nfs(command) => record.nfs = Some(command.to_bytes()),
            Action::Early(command) => record.early = Some(command.into()),
            Action::Failover(command) => record.failover = Some(command.to_bytes()),
        }
        record
    }
}

impl TryFrom<EntryRecord> for ActionEntry {
    type Error = CodecError;

    fn try_from(record: EntryRecord) -> Result<ActionEntry, CodecError> {
        let EntryRecord { at, request, command, intent, nfs, early, failover } = record;
        let action = match (command, intent, nfs, early, failover) {
            (Some(command), None, None, None, None) => Some(Action::Command(command.try_into()?)),
            (None, Some(bytes), None, None, None) => IntentCommand::from_bytes(&bytes).map(Action::from),
            (None, None, Some(bytes), None, None) => NfsCommand::from_bytes(&bytes).map(Action::from),
            (None, None, None, Some(early), None) => Some(Action::Early(early.try_into()?)),
            (None, None, None, None, Some(bytes)) => FailoverCommand::from_bytes(&bytes).map(Action::Failover),
            // An unknown command of a newer version reads as none at all.
            _ => None,
        };
        let action = action.ok_or(CodecError::Missing("command"))?;
        Ok(ActionEntry::new(LogTime::from_millis(at), request.map(Request::from), action))
    }
}

#[cfg(test)]
mod tests {
    use lease::{ConnectionId, OpenId, SessionId, ShareId};
    use prost::Message as _;

    use super::*;

    #[test]
    fn each_failover_command_is_read_as_it_was_written() {
        let session = SessionId::new(u64::MAX);
        let open = OpenId::new(2);
        let commands = [
            FailoverCommand::Accept,
            FailoverCommand::HandOver(ConnectionId::new(3)),
            FailoverCommand::Return { session, share: ShareId::new(4) },
            FailoverCommand::Borrow { session, open },
            FailoverCommand::GiveBack { session, open },
            FailoverCommand::Lose { session, open },
        ];
        for command in commands {
            let entry = ActionEntry::new(LogTime::from_millis(7), None, Action::Failover(command));
            let bytes = EntryRecord::from(&entry).encode_to_vec();
            assert_eq!(ActionEntry::try_from(EntryRecord::decode(&*bytes).unwrap()).unwrap(), entry);
        }
    }
}
