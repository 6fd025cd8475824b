//! An entry with any action. One with a [`lease::Command`] has the bytes of an [`EntryRecord`].

use lease::{Action, ActionEntry, Entry, FailoverCommand, IntentCommand, LogTime, NfsCommand, Request};

use super::command::CommandRecord;
use super::early::EarlyRecord;
use super::record::{EntryRecord, RequestRecord};
use crate::codec::CodecError;

/// [`EntryRecord`] is public and takes no new fields. An older version reads an entry with an intent as one without a command, and stops.
#[derive(Clone, PartialEq, prost::Message)]
pub(super) struct ActionRecord {
    #[prost(uint64, tag = "1")]
    at: u64,
    #[prost(message, optional, tag = "2")]
    request: Option<RequestRecord>,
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

impl TryFrom<&ActionEntry> for ActionRecord {
    type Error = CodecError;

    fn try_from(entry: &ActionEntry) -> Result<ActionRecord, CodecError> {
        let request = entry.request.as_ref().map(RequestRecord::from);
        let mut record = ActionRecord { at: entry.at.as_millis(), request, ..ActionRecord::default() };
        match &entry.action {
            Action::Command(command) => record.command = Some(command.into()),
            Action::Intent(command) => record.intent = Some(command.to_bytes()),
            Action::Nfs(command) => record.nfs = Some(command.to_bytes()),
            Action::Early(command) => record.early = Some(command.try_into()?),
            Action::Failover(command) => record.failover = Some(command.to_bytes()),
            _ => return Err(CodecError::Missing("command")),
        }
        Ok(record)
    }
}

impl TryFrom<ActionRecord> for ActionEntry {
    type Error = CodecError;

    fn try_from(
        ActionRecord { at, request, command, intent, nfs, early, failover }: ActionRecord,
    ) -> Result<ActionEntry, CodecError> {
        let action = match (command, intent, nfs, early, failover) {
            (command, None, None, None, None) => {
                return Entry::try_from(EntryRecord { at, request, command }).map(ActionEntry::from);
            }
            (None, Some(bytes), None, None, None) => IntentCommand::from_bytes(&bytes).map(Action::from),
            (None, None, Some(bytes), None, None) => NfsCommand::from_bytes(&bytes).map(Action::from),
            (None, None, None, Some(early), None) => Some(Action::Early(early.try_into()?)),
            (None, None, None, None, Some(bytes)) => FailoverCommand::from_bytes(&bytes).map(Action::Failover),
            _ => None,
        };
        Ok(ActionEntry::new(LogTime::from_millis(at), request.map(Request::from), action.ok_or(CodecError::Missing("command"))?))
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
            let bytes = ActionRecord::try_from(&entry).unwrap().encode_to_vec();
            assert_eq!(ActionEntry::try_from(ActionRecord::decode(&*bytes).unwrap()).unwrap(), entry);
        }
    }
}
