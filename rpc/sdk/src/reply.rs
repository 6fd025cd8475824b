//! An answer on its way to who asked.

use lease::Outcome;
use tokio::sync::mpsc;
use tokio::sync::mpsc::error::TrySendError;

use super::pending::Answer;
use crate::outgoing::Outgoing;
use crate::proto::v1 as pb;
use crate::proto::v1::action_request::Command as ActionWire;
use crate::proto::v1::intent_request::Command as IntentWire;
use crate::proto::v1::request::Command as Wire;

/// What a request came to. If nobody takes it, what the cluster has granted is given back.
#[derive(Debug)]
pub(super) struct Reply {
    answer: Answer,
    grant: Option<Grant>,
}

/// Something that would stay granted if its caller had gone.
#[derive(Debug)]
struct Grant {
    /// The command that gives it back.
    back: Option<Outgoing>,
    /// Where that is sent.
    returns: mpsc::Sender<Outgoing>,
}

impl Reply {
    /// The answer to a command. What is given back is told to `returns`.
    pub(super) fn new(answer: Answer, (sequence, command): (u64, &Outgoing), returns: &mpsc::Sender<Outgoing>) -> Reply {
        let back = answer.as_ref().ok().and_then(|(_, outcome)| match command {
            Outgoing::Command(command) => back(command, outcome).map(Outgoing::from),
            Outgoing::Intent(IntentWire::Intend(_)) | Outgoing::Action(ActionWire::IntendWithKey(_)) => {
                Some(IntentWire::Settle(pb::Settle { intent: sequence, done: Some(false) }).into())
            }
            Outgoing::Intent(IntentWire::Delegate(pb::Delegate { session, .. })) => {
                let Outcome::Opened { open, .. } = outcome else { return None };
                Some(Wire::Close(pb::Close { session: *session, open: open.get() }).into())
            }
            Outgoing::Intent(_) | Outgoing::Action(_) => None,
        });
        Reply { grant: back.map(|back| Grant { back: Some(back), returns: returns.clone() }), answer }
    }

    /// Takes the answer, and with it what was granted.
    pub(super) fn take(self) -> Answer {
        if let Some(mut grant) = self.grant {
            grant.back = None;
        }
        self.answer
    }
}

/// An answer with which nothing is granted.
impl From<Answer> for Reply {
    fn from(answer: Answer) -> Reply {
        Reply { answer, grant: None }
    }
}

impl Drop for Grant {
    fn drop(&mut self) {
        if let Some(back) = self.back.take() {
            match self.returns.try_send(back) {
                // If the life has ended, nothing is granted any more.
                Ok(()) | Err(TrySendError::Closed(_)) => {}
                Err(TrySendError::Full(_)) => tracing::warn!("return queue full: an abandoned grant stays until its session ends"),
            }
        }
    }
}

/// The command that gives back what this one has got.
fn back(command: &Wire, outcome: &Outcome) -> Option<Wire> {
    match (command, outcome) {
        // A replay may have found an open that its client has.
        (Wire::Open(pb::Open { replay: true, .. }), _) => None,
        // A later replay may find an SMB open by its CreateGuid. NFS has no such replay, and its
        // lasting opens always set `delegation`.
        (Wire::Open(open @ pb::Open { durable: Some(pb::DurableContext { v2: Some(_) }), .. }), _)
            if open.delegation() == pb::Delegation::Unspecified =>
        {
            None
        }
        (Wire::Open(pb::Open { session, .. }), Outcome::Opened { open, .. }) => {
            Some(Wire::Close(pb::Close { session: *session, open: open.get() }))
        }
        // With a sequence its client may ask again, and must find it locked.
        (Wire::Lock(pb::Lock { session, open, locks, sequence: None, .. }), Outcome::Locked) => {
            let ranges = locks.iter().filter_map(|lock| lock.range).collect();
            Some(Wire::Unlock(pb::Unlock { session: *session, open: *open, ranges, sequence: None }))
        }
        (_, Outcome::SessionStarted { session }) => Some(Wire::EndSession(pb::EndSession { session: session.get() })),
        _ => None,
    }
}

#[cfg(test)]
mod tests;
