//! A request of any kind, in the words of the protocol files.

use crate::proto::v1 as pb;
use crate::proto::v1::action_request::Command as ActionWire;
use crate::proto::v1::intent_request::Command as IntentWire;
use crate::proto::v1::request::Command as Wire;

/// A request that the server sends to its node.
#[derive(Debug, Clone, PartialEq)]
pub(crate) enum Outgoing {
    Command(Wire),
    Intent(IntentWire),
    Action(ActionWire),
}

impl Outgoing {
    pub(crate) fn command(&self) -> Option<&Wire> {
        if let Outgoing::Command(command) = self { Some(command) } else { None }
    }

    pub(crate) fn encoded_len(&self) -> usize {
        match self {
            Outgoing::Command(command) => command.encoded_len(),
            Outgoing::Intent(command) => command.encoded_len(),
            Outgoing::Action(command) => command.encoded_len(),
        }
    }

    /// True if the table may park it, so that it has no answer for as long as other clients like.
    pub(crate) fn may_wait(&self) -> bool {
        matches!(self, Outgoing::Intent(IntentWire::Intend(_)) | Outgoing::Action(ActionWire::IntendWithKey(_)))
            || self.command().is_some_and(crate::pending::may_wait)
    }

    /// Appends it to a message.
    pub(crate) fn append_to(&self, sequence: u64, message: &mut pb::AttachWithActionsRequest) {
        match self.clone() {
            Outgoing::Command(command) => {
                message.message.get_or_insert_default().requests.push(pb::Request { sequence, command: Some(command) });
            }
            Outgoing::Intent(command) => message.intents.push(pb::IntentRequest { sequence, command: Some(command) }),
            Outgoing::Action(command) => message.actions.push(pb::ActionRequest { sequence, command: Some(command) }),
        }
    }
}

impl From<Wire> for Outgoing {
    fn from(command: Wire) -> Outgoing {
        Outgoing::Command(command)
    }
}

impl From<IntentWire> for Outgoing {
    fn from(command: IntentWire) -> Outgoing {
        Outgoing::Intent(command)
    }
}
