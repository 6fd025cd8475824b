//! An open that a server has answered early, as it is written.

use lease::{CustodyCommand, EarlyOpen, FileKey, Folder, OpenId};

use super::command::CommandRecord;
use super::open::{FileKeyRecord, OpenRecord};
use crate::codec::CodecError;

/// See [`EarlyOpen`].
#[derive(Clone, PartialEq, prost::Message)]
pub struct EarlyOpenRecord {
    #[prost(uint64, tag = "1")]
    id: u64,
    #[prost(message, required, tag = "2")]
    folder: FileKeyRecord,
    #[prost(message, required, tag = "3")]
    open: OpenRecord,
    #[prost(bool, tag = "4")]
    written: bool,
    #[prost(bool, tag = "5")]
    deleting: bool,
}

impl From<&CustodyCommand> for CommandRecord {
    fn from(command: &CustodyCommand) -> CommandRecord {
        match command {
            CustodyCommand::Borrow(folder) => CommandRecord::BorrowFolder((&folder.key()).into()),
            CustodyCommand::Return(folder) => CommandRecord::ReturnFolder((&folder.key()).into()),
            CustodyCommand::Record(early) => {
                let EarlyOpen { id, folder, ref open, written, deleting } = **early;
                let folder = (&Folder::beside(&open.file, folder).key()).into();
                CommandRecord::RecordOpen(Box::new(EarlyOpenRecord { id: id.get(), folder, open: open.into(), written, deleting }))
            }
        }
    }
}

pub(super) fn folder_from(record: FileKeyRecord) -> Result<Folder, CodecError> {
    FileKey::try_from(record).map(Folder::from)
}

pub(super) fn record_from(
    EarlyOpenRecord { id, folder, open, written, deleting }: EarlyOpenRecord,
) -> Result<CustodyCommand, CodecError> {
    let early = EarlyOpen { id: OpenId::new(id), folder: folder_from(folder)?.id, open: open.try_into()?, written, deleting };
    Ok(CustodyCommand::Record(Box::new(early)))
}
