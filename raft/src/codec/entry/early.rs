//! An [`EarlyCommand`], as it is written (rule level 22).

use lease::{ClientGuid, EarlyCommand, EarlyNames, OpenId, Seal};

use super::custody::folder_from;
use super::open::{FileKeyRecord, OpenRecord};
use crate::codec::CodecError;

#[derive(Clone, PartialEq, prost::Oneof)]
pub(super) enum EarlyRecord {
    #[prost(message, tag = "58")]
    Borrow(Box<BorrowRecord>),
    #[prost(message, tag = "59")]
    Report(Box<ReportRecord>),
    #[prost(message, tag = "60")]
    Reclaim(Box<ReclaimRecord>),
    /// Rule level 27.
    #[prost(message, tag = "61")]
    BorrowForClient(Box<BorrowForClientRecord>),
}

#[derive(Clone, PartialEq, prost::Message)]
pub(super) struct BorrowForClientRecord {
    #[prost(message, required, tag = "1")]
    borrow: BorrowRecord,
    #[prost(bytes = "vec", tag = "2")]
    client: Vec<u8>,
    #[prost(bool, tag = "3")]
    gets_no_durable_opens: bool,
    #[prost(bool, tag = "4")]
    may_repeat: bool,
}

#[derive(Clone, PartialEq, prost::Message)]
pub(super) struct BorrowRecord {
    #[prost(message, required, tag = "1")]
    folder: FileKeyRecord,
    #[prost(string, tag = "2")]
    path: String,
    #[prost(bool, tag = "3")]
    for_changes: bool,
}

#[derive(Clone, PartialEq, prost::Message)]
pub(super) struct ReportRecord {
    #[prost(fixed64, repeated, tag = "1")]
    made: Vec<u64>,
    #[prost(fixed64, repeated, tag = "2")]
    lost: Vec<u64>,
}

#[derive(Clone, PartialEq, prost::Message)]
pub(super) struct ReclaimRecord {
    #[prost(uint64, tag = "1")]
    id: u64,
    #[prost(uint32, tag = "2")]
    seal: u32,
    #[prost(message, required, tag = "3")]
    open: OpenRecord,
}

impl From<&EarlyCommand> for EarlyRecord {
    fn from(command: &EarlyCommand) -> EarlyRecord {
        match command.clone() {
            EarlyCommand::Borrow { folder, path, for_changes } => {
                EarlyRecord::Borrow(Box::new(BorrowRecord { folder: (&folder.key()).into(), path: path.to_string(), for_changes }))
            }
            EarlyCommand::BorrowForClient { folder, path, for_changes, client, may_reclaim, may_repeat } => {
                let borrow = BorrowRecord { folder: (&folder.key()).into(), path: path.to_string(), for_changes };
                let client = client.to_bytes().to_vec();
                EarlyRecord::BorrowForClient(Box::new(BorrowForClientRecord {
                    borrow,
                    client,
                    gets_no_durable_opens: !may_reclaim,
                    may_repeat,
                }))
            }
            EarlyCommand::Report(EarlyNames { made, lost }) => EarlyRecord::Report(Box::new(ReportRecord { made, lost })),
            EarlyCommand::Reclaim { id, seal, open } => {
                EarlyRecord::Reclaim(Box::new(ReclaimRecord { id: id.get(), seal: seal.0.into(), open: (&*open).into() }))
            }
        }
    }
}

impl TryFrom<EarlyRecord> for EarlyCommand {
    type Error = CodecError;

    fn try_from(record: EarlyRecord) -> Result<EarlyCommand, CodecError> {
        Ok(match record {
            EarlyRecord::Borrow(record) => {
                let BorrowRecord { folder, path, for_changes } = *record;
                EarlyCommand::Borrow { folder: folder_from(folder)?, path: path.into(), for_changes }
            }
            EarlyRecord::BorrowForClient(record) => {
                let BorrowRecord { folder, path, for_changes } = record.borrow;
                let client = record.client.try_into().ok().map(ClientGuid::from_bytes).ok_or(CodecError::Missing("client"))?;
                EarlyCommand::BorrowForClient {
                    folder: folder_from(folder)?,
                    path: path.into(),
                    for_changes,
                    client,
                    may_reclaim: !record.gets_no_durable_opens,
                    may_repeat: record.may_repeat,
                }
            }
            EarlyRecord::Report(record) => {
                let ReportRecord { made, lost } = *record;
                EarlyCommand::Report(EarlyNames { made, lost })
            }
            EarlyRecord::Reclaim(record) => {
                let ReclaimRecord { id, seal, open } = *record;
                let seal = u16::try_from(seal).ok().ok_or(CodecError::Missing("seal"))?;
                EarlyCommand::Reclaim { id: OpenId::new(id), seal: Seal(seal), open: Box::new(open.try_into()?) }
            }
        })
    }
}

#[cfg(test)]
mod tests {
    use lease::{Action, ActionEntry, FileKey, LogTime, Open};
    use prost::Message as _;

    use super::super::record::EntryRecord;
    use super::*;

    #[test]
    fn each_command_is_read_as_it_was_written() {
        let commands = [
            EarlyCommand::Borrow { folder: FileKey::default().into(), path: "a".into(), for_changes: true },
            EarlyCommand::BorrowForClient {
                folder: FileKey::default().into(),
                path: "a".into(),
                for_changes: false,
                client: ClientGuid::from_bytes([7; 16]),
                may_reclaim: false,
                may_repeat: true,
            },
            EarlyCommand::Report(EarlyNames { made: vec![1], lost: vec![2, u64::MAX] }),
            EarlyCommand::Reclaim {
                id: OpenId::new(3),
                seal: Seal(u16::MAX),
                open: Box::new(Open { name: "b".into(), ..Open::default() }),
            },
        ];
        for command in commands {
            let entry = ActionEntry::new(LogTime::from_millis(7), None, Action::Early(command));
            let bytes = EntryRecord::from(&entry).encode_to_vec();
            assert_eq!(ActionEntry::try_from(EntryRecord::decode(&*bytes).unwrap()).unwrap(), entry);
        }
    }
}
