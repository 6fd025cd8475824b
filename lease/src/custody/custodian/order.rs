//! Keeps a server's early answers and its requests to the log in order where both are about one thing.

use std::collections::{BTreeMap, BTreeSet, VecDeque};
use std::time::Duration;

use super::{Custodian, CustodyAction, Stage};
use crate::action::Action;
use crate::command::{Command, Open, Operation};
use crate::custody::{CustodyCommand, EarlyCommand, Folder};
use crate::failover::FailoverCommand;
use crate::id::{ConnectionId, CreateGuid, FileId, LeaseKey, OpenId, Sequence, SessionId};
use crate::intent::IntentCommand;
use crate::mutation::Mutation;
use crate::outcome::{Outcome, Rejection};
use crate::range::{Lock, Unlock};

/// Subjects of answered requests that are remembered. A copy of the table that is older than all of them is not used.
const ANSWERED_MAX: usize = 1024;

/// A thing that a request or an early open is about. Volumes and clients are left out: to take two things for one only costs an early answer.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub(super) enum Subject {
    File(FileId),
    Lease(LeaseKey),
    Guid(CreateGuid),
    Open(OpenId),
    Folder(Folder),
    Session(SessionId),
    Connection(ConnectionId),
    Server,
}

/// The server's requests to the log.
#[derive(Debug, Default)]
pub(super) struct Requests {
    pending: BTreeMap<Sequence, Pending>,
    about: BTreeSet<(Subject, Sequence)>,
    /// The pending requests to borrow a folder.
    borrows: BTreeSet<(Folder, Sequence)>,
    held: Vec<Sequence>,
    /// The subjects of the last answers with their log indexes, ascending.
    answered: VecDeque<(u64, Subject)>,
    /// The last index that has left `answered`.
    forgotten: u64,
}

#[derive(Debug)]
enum Pending {
    Borrow(Folder),
    Return(Folder),
    /// The record or the close of an early open.
    Early(OpenId),
    Other(Vec<Subject>),
}

/// The subjects that an early open shares with no other open.
pub(super) fn names_of(open: &Open) -> Vec<Subject> {
    let lease = open.lease.map(|lease| Subject::Lease(lease.key));
    [Some(Subject::File(open.file.file)), lease, open.create_guid().map(Subject::Guid)].into_iter().flatten().collect()
}

fn subjects_of(command: &Command) -> Vec<Subject> {
    let with_target = |subject, operation: &Operation| {
        let folder = if let Operation::Rename { parent, .. } | Operation::Link { parent } = operation { *parent } else { None };
        let replaced = if let Operation::Rename { replaces, .. } = operation { *replaces } else { None };
        folder.into_iter().chain(replaced).map(Subject::File).chain([subject]).collect()
    };
    match command {
        Command::Open(open) => names_of(open),
        Command::Operate { open, operation, .. } => with_target(Subject::Open(*open), operation),
        // A server's own promise forbids none of its early answers.
        Command::ForeignAccess(access) if crate::Subject::of_key(&access.file).is_some() => Vec::new(),
        Command::ForeignAccess(access) => with_target(Subject::File(access.file.file), &access.operation),
        Command::Close { open, .. }
        | Command::CloseWritten { open, .. }
        | Command::MakeResilient { open, .. }
        | Command::AcknowledgeOplock { open, .. }
        | Command::ReturnDelegation { open, .. }
        | Command::Lock(Lock { open, .. })
        | Command::Unlock(Unlock { open, .. }) => vec![Subject::Open(*open)],
        Command::Reconnect(asked) => asked.open.map(Subject::Open).into_iter().collect(),
        Command::Deleted { file } | Command::DeclineDeletion { file } => vec![Subject::File(file.file)],
        Command::Acknowledge { key, .. } | Command::Release { key, .. } | Command::Undeliverable { key, .. } => {
            vec![Subject::Lease(*key)]
        }
        Command::EndSession { session } => vec![Subject::Session(*session)],
        Command::StartSession { previous, .. } => previous.map(Subject::Session).into_iter().collect(),
        Command::Disconnect { connection } => vec![Subject::Connection(*connection)],
        Command::StopServer => vec![Subject::Server],
        // For a lock of NFS the table recalls the server's own folders too.
        Command::NfsLock(_)
        | Command::NfsUnlock(_)
        | Command::ReleaseNfsClient { .. }
        | Command::DeclareGrace { .. }
        | Command::EndGrace { .. }
        | Command::Cancel { .. }
        | Command::Custody(_)
        | Command::StartServer { .. }
        | Command::RenewServer
        | Command::ServerDied { .. }
        | Command::OfferAddresses(_)
        | Command::AcceptFreeUse
        | Command::Tick
        | Command::Configure(_)
        | Command::RaiseRules { .. }
        | Command::BreakLease { .. }
        | Command::Evict { .. }
        | Command::MoveAddress { .. } => Vec::new(),
    }
}

impl Requests {
    /// True if a copy of the table at this log index has all requests of the server about these subjects.
    pub(super) fn are_applied(&self, subjects: &[Subject], index: u64) -> bool {
        let pending =
            |subject: &Subject| self.about.range((*subject, Sequence::new(0))..).next().is_some_and(|(first, _)| first == subject);
        let mut later = self.answered.iter().rev().take_while(|(at, _)| *at > index);
        let fresh = index >= self.forgotten && !later.any(|(_, subject)| subjects.contains(subject));
        (fresh || Mutation::TrustsOldTable.is_on()) && !subjects.iter().any(pending)
    }

    pub(super) fn has_pending_borrow(&self, folder: Folder) -> bool {
        self.borrows.range((folder, Sequence::new(0))..).next().is_some_and(|(first, _)| *first == folder)
    }

    fn insert(&mut self, sequence: Sequence, request: Pending) {
        if let Pending::Borrow(folder) = request {
            self.borrows.insert((folder, sequence));
        }
        self.pending.insert(sequence, request);
    }

    fn remove(&mut self, sequence: Sequence) -> Option<Pending> {
        let request = self.pending.remove(&sequence)?;
        if let Pending::Borrow(folder) = request {
            self.borrows.remove(&(folder, sequence));
        }
        Some(request)
    }

    pub(super) fn note_answered(&mut self, subjects: Vec<Subject>, index: u64) {
        let index = self.answered.back().map_or(index, |(last, _)| index.max(*last));
        self.answered.extend(subjects.into_iter().map(|subject| (index, subject)));
        let surplus = self.answered.len().saturating_sub(ANSWERED_MAX);
        self.forgotten = self.answered.drain(..surplus).next_back().map_or(self.forgotten, |(index, _)| index);
    }
}

impl Custodian {
    /// Notes a request to the log. False if it must not be sent before [`CustodyAction::Release`].
    pub fn admit(&mut self, sequence: Sequence, action: &Action) -> bool {
        match action {
            Action::Command(command) => self.admit_command(sequence, command),
            Action::Intent(command) => self.admit_intent(sequence, command),
            Action::Early(command) => self.admit_early(sequence, command),
            Action::Failover(command) => self.admit_failover(sequence, *command),
            Action::Nfs(_) => true,
        }
    }

    fn admit_command(&mut self, sequence: Sequence, command: &Command) -> bool {
        if let Some(own) = self.as_own(command) {
            self.requests.insert(sequence, own);
            return true;
        }
        self.admit_about(sequence, subjects_of(command))
    }

    fn admit_intent(&mut self, sequence: Sequence, command: &IntentCommand) -> bool {
        let subjects = match command {
            IntentCommand::Intend(intent) => {
                let files = [intent.file.file].into_iter().chain(intent.replaced().map(|file| file.file));
                let entered = intent.new_name().map(|name| name.folder);
                // Any early open may lie below a folder that gets another name.
                let all = (intent.is_folder && entered.is_some()).then_some(Subject::Server);
                files.chain(entered).map(Subject::File).chain(all).collect()
            }
            IntentCommand::KeepAtClose { open, .. } => vec![Subject::Open(*open)],
            IntentCommand::Accept | IntentCommand::Settle { .. } | IntentCommand::Resolve { .. } | IntentCommand::Repeat(_) => {
                Vec::new()
            }
        };
        self.admit_about(sequence, subjects)
    }

    fn admit_early(&mut self, sequence: Sequence, command: &EarlyCommand) -> bool {
        match command {
            EarlyCommand::Borrow { folder, .. } | EarlyCommand::BorrowForClient { folder, .. } => {
                self.borrows_firmly = true;
                self.requests.insert(sequence, Pending::Borrow(*folder));
                true
            }
            EarlyCommand::Report(_) => true,
            EarlyCommand::Reclaim { open, .. } => self.admit_about(sequence, names_of(open)),
        }
    }

    fn admit_failover(&mut self, sequence: Sequence, command: FailoverCommand) -> bool {
        let subjects = match command {
            FailoverCommand::HandOver(connection) => vec![Subject::Connection(connection)],
            // The table has each open that these name, so no early answer is about it.
            FailoverCommand::Accept
            | FailoverCommand::Return { .. }
            | FailoverCommand::Borrow { .. }
            | FailoverCommand::GiveBack { .. }
            | FailoverCommand::Lose { .. } => Vec::new(),
        };
        self.admit_about(sequence, subjects)
    }

    fn admit_about(&mut self, sequence: Sequence, subjects: Vec<Subject>) -> bool {
        for subject in &subjects {
            self.requests.about.insert((*subject, sequence));
            self.await_opens(*subject);
            if let Subject::File(file) = subject {
                self.private.remove(*file);
            }
        }
        self.requests.insert(sequence, Pending::Other(subjects));
        let held = self.has_to_wait(sequence) && !Mutation::OvertakesEarlyAnswers.is_on();
        self.requests.held.extend(held.then_some(sequence));
        !held
    }

    /// Recognises a request that belongs to custody itself.
    fn as_own(&self, command: &Command) -> Option<Pending> {
        if let Command::Close { open, .. } | Command::CloseWritten { open, .. } = command {
            return (self.opens.get(open)?.stage == Stage::Closing).then_some(Pending::Early(*open));
        }
        let Command::Custody(command) = command else { return None };
        Some(match command {
            CustodyCommand::Borrow(folder) => Pending::Borrow(*folder),
            CustodyCommand::Record(early) => Pending::Early(early.id),
            CustodyCommand::Return(folder) => Pending::Return(*folder),
        })
    }

    /// A request has its answer, from this log index. It was first sent at `sent`.
    pub fn answered(&mut self, sequence: Sequence, sent: Duration, index: u64, answer: &Result<Outcome, Rejection>) {
        self.heard = self.heard.max(sent);
        match self.requests.remove(sequence) {
            // The server has missed that the folder was lent, and so has no ids for it.
            Some(Pending::Borrow(folder)) if answer.is_ok() && !self.folders.contains_key(&folder) => self.give_back(folder),
            Some(Pending::Borrow(folder)) => self.return_if_recorded(folder),
            None => {}
            Some(Pending::Return(folder)) => drop(self.folders.remove(&folder)),
            Some(Pending::Early(open)) => self.recorded(open, index, answer),
            Some(Pending::Other(subjects)) => {
                for subject in &subjects {
                    self.requests.about.remove(&(*subject, sequence));
                }
                self.requests.note_answered(subjects, index);
            }
        }
    }

    fn has_to_wait(&self, sequence: Sequence) -> bool {
        let Some(Pending::Other(subjects)) = self.requests.pending.get(&sequence) else { return false };
        subjects.iter().any(|subject| self.opens_about(*subject).next().is_some())
    }

    pub(super) fn release_held(&mut self) {
        let (held, free): (Vec<Sequence>, Vec<Sequence>) = self.requests.held.iter().partition(|held| self.has_to_wait(**held));
        self.requests.held = held;
        self.actions.extend(free.into_iter().map(CustodyAction::Release));
    }
}
