//! Custody of folders.

use lease::{Command, CustodyChange, CustodyCommand, EarlyOpen, Folder, OpenId};

use super::field::BadField;
use super::ids::{file_id, file_key, file_key_to, not_zero};
use super::open::{open_from, open_to};
use crate::proto::v1 as pb;
use crate::proto::v1::request::Command as Wire;

pub(super) fn about_folder(folder: Option<&pb::FileKey>, command: fn(Folder) -> CustodyCommand) -> Result<Command, BadField> {
    Ok(Command::Custody(command(file_key(folder)?.into())))
}

pub(super) fn record_from(pb::RecordOpen { id, folder, open, written, deleting }: &pb::RecordOpen) -> Result<Command, BadField> {
    Ok(Command::Custody(CustodyCommand::Record(Box::new(EarlyOpen {
        id: OpenId::new(not_zero("id", *id)?),
        folder: file_id("folder", folder)?,
        open: open_from(open.as_ref().ok_or_else(|| BadField::missing("open"))?)?,
        written: *written,
        deleting: *deleting,
    }))))
}

pub(super) fn custody_to(command: &CustodyCommand) -> Wire {
    match command {
        CustodyCommand::Borrow(folder) => Wire::BorrowFolder(pb::BorrowFolder { folder: Some(file_key_to(&folder.key())) }),
        CustodyCommand::Return(folder) => Wire::ReturnFolder(pb::ReturnFolder { folder: Some(file_key_to(&folder.key())) }),
        CustodyCommand::Record(early) => {
            let EarlyOpen { id, folder, open, written, deleting } = EarlyOpen::clone(early);
            Wire::RecordOpen(pb::RecordOpen {
                id: id.get(),
                folder: folder.to_bytes().to_vec(),
                open: Some(open_to(open)),
                written,
                deleting,
            })
        }
    }
}

pub(super) fn change_to(folder: Folder, change: CustodyChange) -> pb::Custody {
    let first_open = match change {
        CustodyChange::Lent { first_open } => Some(first_open.get()),
        CustodyChange::Recalled => None,
    };
    pb::Custody { folder: Some(file_key_to(&folder.key())), first_open }
}

pub(super) fn change_from(pb::Custody { folder, first_open }: &pb::Custody) -> Option<(Folder, CustodyChange)> {
    let change = first_open.map_or(CustodyChange::Recalled, |first| CustodyChange::Lent { first_open: OpenId::new(first) });
    Some((file_key(folder.as_ref()).ok()?.into(), change))
}
