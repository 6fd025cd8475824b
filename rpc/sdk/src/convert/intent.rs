//! Requests about changes of names.

use std::sync::Arc;

use lease::{Intent, IntentCommand, NameChange, NewName, OpenId, Settlement};

use super::command::{sequence, session_id};
use super::field::BadField;
use super::ids::{file_id, file_key, file_key_to, name, not_zero};
use crate::proto::v1 as pb;
use crate::proto::v1::intent_request::Command as Wire;

/// The command of a request over the stream.
pub fn intent_command_from(command: Option<&Wire>) -> Result<IntentCommand, BadField> {
    Ok(match command.ok_or_else(|| BadField::new("command", "is missing, or of a kind that this node does not know"))? {
        Wire::Accept(pb::AcceptIntents {}) => IntentCommand::Accept,
        Wire::Intend(intend) => IntentCommand::Intend(Arc::new(intent_from(intend)?)),
        Wire::Settle(pb::Settle { intent, done }) => {
            let settlement = done.map_or(Settlement::Unknown, |done| if done { Settlement::Done } else { Settlement::NotDone });
            IntentCommand::Settle { intent: sequence(*intent)?, settlement }
        }
        Wire::Resolve(pb::Resolve { number, done }) => IntentCommand::Resolve { number: *number, done: *done },
        Wire::KeepAtClose(pb::KeepAtClose { session, open }) => {
            IntentCommand::KeepAtClose { session: session_id(*session)?, open: OpenId::new(not_zero("open", *open)?) }
        }
    })
}

fn intent_from(intend: &pb::Intend) -> Result<Intent, BadField> {
    let pb::Intend { change, file, is_folder, path, folder, session, open, new_name } = intend;
    let new_name_from = |pb::NewName { path, folder, replaces }: &pb::NewName| {
        let replaces = replaces.as_ref().map(|id| file_id("new_name.replaces", id)).transpose()?;
        Ok::<_, BadField>(NewName::new(name("new_name.path", path)?, file_id("new_name.folder", folder)?, replaces))
    };
    let change = match (pb::NameChange::try_from(*change), new_name) {
        (Ok(pb::NameChange::Create), None) => NameChange::Create,
        (Ok(pb::NameChange::Rename), Some(new)) => NameChange::Rename(new_name_from(new)?),
        (Ok(pb::NameChange::Link), Some(new)) => NameChange::Link(new_name_from(new)?),
        (Ok(pb::NameChange::Remove), None) => NameChange::Remove,
        (Ok(pb::NameChange::Unspecified) | Err(_), _) => return Err(BadField::new("change", format!("unknown value {change}"))),
        (Ok(_), _) => return Err(BadField::new("new_name", "must be present for a rename or a link, and absent otherwise")),
    };
    let asked =
        Intent::new(file_key(file.as_ref())?, name("path", path)?, file_id("folder", folder)?, change).of_folder(*is_folder);
    Ok(if *open == 0 { asked } else { asked.through(session_id(*session)?, OpenId::new(*open)) })
}

/// The command for the wire. None if this version of the SDK does not know it.
pub fn intent_command_to(command: &IntentCommand) -> Option<Wire> {
    Some(match command {
        IntentCommand::Accept => Wire::Accept(pb::AcceptIntents {}),
        IntentCommand::Intend(intent) => Wire::Intend(intent_to(intent)?),
        IntentCommand::Settle { intent, settlement } => {
            let done = (*settlement != Settlement::Unknown).then_some(*settlement == Settlement::Done);
            Wire::Settle(pb::Settle { intent: intent.get(), done })
        }
        IntentCommand::Resolve { number, done } => Wire::Resolve(pb::Resolve { number: *number, done: *done }),
        IntentCommand::KeepAtClose { session, open } => {
            Wire::KeepAtClose(pb::KeepAtClose { session: session.get(), open: open.get() })
        }
        _ => return None,
    })
}

fn intent_to(intent: &Intent) -> Option<pb::Intend> {
    let change = match intent.change {
        NameChange::Create => pb::NameChange::Create,
        NameChange::Rename(_) => pb::NameChange::Rename,
        NameChange::Link(_) => pb::NameChange::Link,
        NameChange::Remove => pb::NameChange::Remove,
        _ => return None,
    };
    let (session, open) = intent.through.map_or((0, 0), |(session, open)| (session.get(), open.get()));
    let new_name = intent.new_name().map(|name| pb::NewName {
        path: name.path.to_string(),
        folder: name.folder.to_bytes().to_vec(),
        replaces: name.replaces.map(|id| id.to_bytes().to_vec()),
    });
    let (file, path, folder) = (Some(file_key_to(&intent.file)), intent.path.to_string(), intent.folder.to_bytes().to_vec());
    Some(pb::Intend { change: change.into(), file, is_folder: intent.is_folder, path, folder, session, open, new_name })
}
