//! Requests about changes of names.

use std::sync::Arc;

use lease::{Action, Intent, IntentCommand, NameChange, NewName, NfsCommand, OpenId, Settlement};

use super::command::{sequence, session_id};
use super::field::BadField;
use super::ids::{file_id, file_key, file_key_to, name, not_zero};
use super::nfs::{delegate_from, made_from, nfs_request_from, nfs_request_to, nlm_from, pass_locks_from};
use crate::proto::v1 as pb;
use crate::proto::v1::intent_request::Command as Wire;

/// The action of a request over the stream.
pub fn action_from(command: Option<&Wire>) -> Result<Action, BadField> {
    Ok(Action::Intent(
        match command.ok_or_else(|| BadField::new("command", "is missing, or of a kind that this node does not know"))? {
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
            Wire::Delegate(asked) => return delegate_from(asked).map(Action::Nfs),
            Wire::PassLocks(asked) => return pass_locks_from(asked).map(Action::Nfs),
            Wire::Made(asked) => return made_from(asked).map(Action::Nfs),
            Wire::Nlm(bytes) => return nlm_from(bytes).map(Action::Nfs),
            Wire::Forget(request) => return Ok(NfsCommand::Forget(nfs_request_from(request)?).into()),
        },
    ))
}

fn intent_from(intend: &pb::Intend) -> Result<Intent, BadField> {
    let pb::Intend { change, file, is_folder, path, folder, session, open, new_name, asked_by } = intend;
    let new_name_from = |pb::NewName { path, folder, replaces }: &pb::NewName| {
        let replaces = replaces.as_ref().map(|id| file_id("new_name.replaces", id)).transpose()?;
        Ok::<_, BadField>(NewName::new(name("new_name.path", path)?, file_id("new_name.folder", folder)?, replaces))
    };
    let change = match (pb::NameChange::try_from(*change), new_name) {
        (Ok(pb::NameChange::Create), None) => NameChange::Create,
        (Ok(pb::NameChange::Rename), Some(new)) => NameChange::Rename(new_name_from(new)?),
        (Ok(pb::NameChange::Link), Some(new)) => NameChange::Link(new_name_from(new)?),
        (Ok(pb::NameChange::Remove), None) => NameChange::Remove,
        (Ok(pb::NameChange::Make), None) => NameChange::Make,
        (Ok(pb::NameChange::Unspecified) | Err(_), _) => return Err(BadField::new("change", format!("unknown value {change}"))),
        (Ok(_), _) => return Err(BadField::new("new_name", "must be present for a rename or a link, and absent otherwise")),
    };
    let asked =
        Intent::new(file_key(file.as_ref())?, name("path", path)?, file_id("folder", folder)?, change).of_folder(*is_folder);
    let asked = asked.asked_by(asked_by.as_ref().map(nfs_request_from).transpose()?);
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
        NameChange::Make => pb::NameChange::Make,
        NameChange::MakeMarked(_) | _ => return None,
    };
    let (session, open) = intent.through.map_or((0, 0), |(session, open)| (session.get(), open.get()));
    let new_name = intent.new_name().map(|name| pb::NewName {
        path: name.path.to_string(),
        folder: name.folder.to_bytes().to_vec(),
        replaces: name.replaces.map(|id| id.to_bytes().to_vec()),
    });
    let (file, path, folder) = (Some(file_key_to(&intent.file)), intent.path.to_string(), intent.folder.to_bytes().to_vec());
    let asked_by = intent.asked_by.map(nfs_request_to);
    Some(pb::Intend { change: change.into(), file, is_folder: intent.is_folder, path, folder, session, open, new_name, asked_by })
}
