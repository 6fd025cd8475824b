//! An entry of the log, and the kinds of request that it can carry.

use std::fmt;

use crate::command::{Command, Request};
use crate::custody::EarlyCommand;
use crate::failover::FailoverCommand;
use crate::intent::IntentCommand;
use crate::levels::{DELEGATIONS_SINCE, FIRM_CUSTODY_SINCE, INTENTS_SINCE, REQUEST_KEYS_SINCE, STRANDED_OPENS_SINCE};
use crate::nfs::NfsCommand;
use crate::time::LogTime;

/// Anything that the log can ask of the table: a [`Command`], or a newer kind of request.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum Action {
    /// A command of rule levels 1 to 11.
    Command(Command),
    /// A request about a change of names.
    Intent(IntentCommand),
    /// A request of an NFS server, from rule level 18.
    Nfs(NfsCommand),
    /// A request about early answers, from rule level 22.
    #[doc(hidden)]
    Early(EarlyCommand),
    /// A request about stranded opens, from rule level 27.
    #[doc(hidden)]
    Failover(FailoverCommand),
}

/// One entry of the log, for [`State::apply_action`](crate::State::apply_action).
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct ActionEntry {
    /// When the leader stamped it. Entries of two proposers may be out of order, so the table takes
    /// the maximum.
    pub at: LogTime,
    /// The request, by which the table recognises a repeat. None in the cluster's own entries.
    pub request: Option<Request>,
    /// The action that it asks for.
    pub action: Action,
}

impl Action {
    /// The rule level that brought it. A node that does not know that level cannot read a log that
    /// has it.
    pub fn rule_level(&self) -> u32 {
        match self {
            Action::Command(command) => command.rule_level(),
            Action::Intent(IntentCommand::Intend(intent)) => intent.rule_level(),
            Action::Intent(IntentCommand::Repeat(_)) => REQUEST_KEYS_SINCE,
            Action::Intent(_) => INTENTS_SINCE,
            Action::Nfs(NfsCommand::Nlm { .. }) => crate::levels::NLM_RECORDS_SINCE,
            Action::Nfs(_) => DELEGATIONS_SINCE,
            Action::Early(EarlyCommand::BorrowForClient { .. }) | Action::Failover(_) => STRANDED_OPENS_SINCE,
            Action::Early(_) => FIRM_CUSTODY_SINCE,
        }
    }
}

impl From<Command> for Action {
    fn from(command: Command) -> Action {
        Action::Command(command)
    }
}

impl From<IntentCommand> for Action {
    fn from(command: IntentCommand) -> Action {
        Action::Intent(command)
    }
}

impl From<NfsCommand> for Action {
    fn from(command: NfsCommand) -> Action {
        Action::Nfs(command)
    }
}

impl ActionEntry {
    /// An entry with these fields.
    pub fn new(at: LogTime, request: Option<Request>, action: Action) -> ActionEntry {
        ActionEntry { at, request, action }
    }
}

impl fmt::Display for Action {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Action::Command(command) => command.fmt(f),
            Action::Nfs(command) => command.fmt(f),
            Action::Early(command) => command.fmt(f),
            Action::Failover(command) => command.fmt(f),
            Action::Intent(IntentCommand::Repeat(command)) => command.fmt(f),
            Action::Intent(IntentCommand::Accept) => f.write_str("accept intents"),
            Action::Intent(IntentCommand::Intend(intent)) => write!(f, "intend to {intent}"),
            Action::Intent(IntentCommand::Settle { intent, settlement }) => write!(f, "settle {intent} as {settlement:?}"),
            Action::Intent(IntentCommand::Resolve { number, done }) => write!(f, "resolve intent {number}, done: {done}"),
            Action::Intent(IntentCommand::KeepAtClose { session, open }) => write!(f, "keep at the close of {open} in {session}"),
        }
    }
}
