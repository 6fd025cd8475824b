//! Requests about early answers (rule level 22).

use lease::{EarlyCommand, EarlyNames, OpenId, Seal};

use super::field::BadField;
use super::ids::{file_key, file_key_to, name, not_zero};
use super::open::{open_from, open_to};
use crate::proto::v1 as pb;
use crate::proto::v1::action_request::Command as Wire;

/// The command of a request over the stream.
pub fn early_command_from(command: Option<&Wire>) -> Result<EarlyCommand, BadField> {
    Ok(match command.ok_or_else(|| BadField::new("command", "is missing, or of a kind that this node does not know"))? {
        Wire::BorrowFirmly(pb::BorrowFirmly { folder, path, for_changes }) => {
            EarlyCommand::Borrow { folder: file_key(folder.as_ref())?.into(), path: name("path", path)?, for_changes: *for_changes }
        }
        Wire::ReportEarlyNames(pb::ReportEarlyNames { made, lost }) => {
            EarlyCommand::Report(EarlyNames { made: made.clone(), lost: lost.clone() })
        }
        Wire::ReclaimOpen(asked) => {
            let pb::ReclaimOpen { id, seal, open } = &**asked;
            EarlyCommand::Reclaim {
                id: OpenId::new(not_zero("id", *id)?),
                seal: u16::try_from(*seal).ok().map(Seal).ok_or_else(|| BadField::new("seal", "has more than 16 bits"))?,
                open: Box::new(open_from(open.as_ref().ok_or_else(|| BadField::missing("open"))?)?),
            }
        }
    })
}

/// The command for the wire. None if this version of the SDK does not know it.
pub(crate) fn early_command_to(command: EarlyCommand) -> Option<Wire> {
    Some(match command {
        EarlyCommand::Borrow { folder, path, for_changes } => {
            Wire::BorrowFirmly(pb::BorrowFirmly { folder: Some(file_key_to(&folder.key())), path: path.to_string(), for_changes })
        }
        EarlyCommand::Report(EarlyNames { made, lost }) => Wire::ReportEarlyNames(pb::ReportEarlyNames { made, lost }),
        EarlyCommand::Reclaim { id, seal, open } => {
            Wire::ReclaimOpen(Box::new(pb::ReclaimOpen { id: id.get(), seal: seal.0.into(), open: Some(open_to(*open)) }))
        }
        _ => return None,
    })
}
