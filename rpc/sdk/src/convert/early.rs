//! The requests of `action.proto`: about early answers (rule level 22), stranded opens and
//! repeats (rule level 27).

use lease::{Action, ConnectionId, EarlyCommand, EarlyNames, FailoverCommand, IntentCommand, OpenId, Seal, SessionId, ShareId};

use super::field::BadField;
use super::ids::{client_guid, file_key, file_key_to, name, not_zero};
use super::open::{open_from, open_to};
use crate::proto::v1 as pb;
use crate::proto::v1::action_request::Command as Wire;

/// The action of any request of `action.proto`.
#[doc(hidden)]
pub fn newer_action_from(command: Option<&Wire>) -> Result<Action, BadField> {
    Ok(match command.ok_or_else(|| BadField::new("command", "is missing, or of a kind that this node does not know"))? {
        Wire::BorrowFirmly(pb::BorrowFirmly { folder, path, for_changes }) => Action::Early(EarlyCommand::Borrow {
            folder: file_key(folder.as_ref())?.into(),
            path: name("path", path)?,
            for_changes: *for_changes,
        }),
        Wire::BorrowForClient(pb::BorrowForClient { borrow, client, gets_no_durable_opens, may_repeat }) => {
            let pb::BorrowFirmly { folder, path, for_changes } = borrow.as_ref().ok_or_else(|| BadField::missing("borrow"))?;
            Action::Early(EarlyCommand::BorrowForClient {
                folder: file_key(folder.as_ref())?.into(),
                path: name("path", path)?,
                for_changes: *for_changes,
                client: client_guid(client)?,
                may_reclaim: !gets_no_durable_opens,
                may_repeat: *may_repeat,
            })
        }
        Wire::ReportEarlyNames(pb::ReportEarlyNames { made, lost }) => {
            Action::Early(EarlyCommand::Report(EarlyNames { made: made.clone(), lost: lost.clone() }))
        }
        Wire::ReclaimOpen(asked) => {
            let pb::ReclaimOpen { id, seal, open } = &**asked;
            Action::Early(EarlyCommand::Reclaim {
                id: OpenId::new(not_zero("id", *id)?),
                seal: u16::try_from(*seal).ok().map(Seal).ok_or_else(|| BadField::new("seal", "has more than 16 bits"))?,
                open: Box::new(open_from(open.as_ref().ok_or_else(|| BadField::missing("open"))?)?),
            })
        }
        Wire::AcceptStrandedOpens(pb::AcceptStrandedOpens {}) => Action::Failover(FailoverCommand::Accept),
        Wire::HandOver(pb::HandOver { connection }) => Action::Failover(FailoverCommand::HandOver(ConnectionId::new(*connection))),
        Wire::ReturnToShare(pb::ReturnToShare { session, share }) => {
            Action::Failover(FailoverCommand::Return { session: SessionId::new(*session), share: ShareId::new(*share) })
        }
        Wire::BorrowOpen(pb::OpenOfSession { session, open }) => {
            Action::Failover(FailoverCommand::Borrow { session: SessionId::new(*session), open: OpenId::new(*open) })
        }
        Wire::GiveOpenBack(pb::OpenOfSession { session, open }) => {
            Action::Failover(FailoverCommand::GiveBack { session: SessionId::new(*session), open: OpenId::new(*open) })
        }
        Wire::LoseOpen(pb::OpenOfSession { session, open }) => {
            Action::Failover(FailoverCommand::Lose { session: SessionId::new(*session), open: OpenId::new(*open) })
        }
        Wire::IntendWithKey(bytes) => {
            let command = IntentCommand::from_bytes(bytes).filter(|command| matches!(command, IntentCommand::Intend(_)));
            command.ok_or_else(|| BadField::new("intend_with_key", "is no intent"))?.into()
        }
        Wire::AboutRepeat(bytes) => {
            let command = IntentCommand::from_bytes(bytes).filter(|command| matches!(command, IntentCommand::Repeat(_)));
            command.ok_or_else(|| BadField::new("about_repeat", "is of a kind that this node does not know"))?.into()
        }
    })
}

/// The command for the wire.
pub(crate) fn early_command_to(command: EarlyCommand) -> Wire {
    match command {
        EarlyCommand::Borrow { folder, path, for_changes } => {
            Wire::BorrowFirmly(pb::BorrowFirmly { folder: Some(file_key_to(&folder.key())), path: path.to_string(), for_changes })
        }
        EarlyCommand::BorrowForClient { folder, path, for_changes, client, may_reclaim, may_repeat } => {
            let borrow = pb::BorrowFirmly { folder: Some(file_key_to(&folder.key())), path: path.to_string(), for_changes };
            Wire::BorrowForClient(pb::BorrowForClient {
                borrow: Some(borrow),
                client: client.to_bytes().to_vec(),
                gets_no_durable_opens: !may_reclaim,
                may_repeat,
            })
        }
        EarlyCommand::Report(EarlyNames { made, lost }) => Wire::ReportEarlyNames(pb::ReportEarlyNames { made, lost }),
        EarlyCommand::Reclaim { id, seal, open } => {
            Wire::ReclaimOpen(Box::new(pb::ReclaimOpen { id: id.get(), seal: seal.0.into(), open: Some(open_to(*open)) }))
        }
    }
}

/// The command for the wire. None if this version of the SDK does not know it.
pub(crate) fn failover_command_to(command: FailoverCommand) -> Option<Wire> {
    let open_of = |session: SessionId, open: OpenId| pb::OpenOfSession { session: session.get(), open: open.get() };
    Some(match command {
        FailoverCommand::Accept => Wire::AcceptStrandedOpens(pb::AcceptStrandedOpens {}),
        FailoverCommand::HandOver(connection) => Wire::HandOver(pb::HandOver { connection: connection.get() }),
        FailoverCommand::Return { session, share } => {
            Wire::ReturnToShare(pb::ReturnToShare { session: session.get(), share: share.get() })
        }
        FailoverCommand::Borrow { session, open } => Wire::BorrowOpen(open_of(session, open)),
        FailoverCommand::GiveBack { session, open } => Wire::GiveOpenBack(open_of(session, open)),
        FailoverCommand::Lose { session, open } => Wire::LoseOpen(open_of(session, open)),
        _ => return None,
    })
}
