//! Carrying out one entry.
//!
//! The order of effects is part of the interface: first what expired, by deadline; then what the command did to others, then what
//! that set free (files in order, in each first in first out), and the command's own reply last. The one exception is an
//! acknowledgement: its reply comes first, since the response has to be on the wire before the next stage of the break (LS-102).

mod abandoned;
mod access;
mod acknowledge;
mod address;
mod app;
mod breaks;
mod cancel;
mod close;
mod contain;
mod custody;
mod delegation;
mod delete;
mod demand;
mod doubt;
mod evict;
mod expire;
mod failover;
mod fence;
mod firm;
mod forgotten;
mod free;
mod grace;
mod grant;
mod handle;
mod intend;
mod kept;
mod lapse;
mod limits;
mod lock;
mod nfs;
mod nfs_lock;
mod nlm;
mod open;
mod operate;
mod oplock;
mod order;
mod overwrite;
mod parent;
mod park;
mod policy;
mod promise;
mod readdress;
mod reclaim;
mod reconnect;
mod release;
mod repeated_lock;
mod repeats;
mod replay;
mod request;
mod resume;
mod rivals;
mod server;
mod session;
mod settle;
mod sharing;
mod stranded;
mod streams;
mod timeout;
mod undeliverable;
mod unreachable;
mod writes;

use std::collections::{BTreeSet, VecDeque};

use crate::action::{Action, ActionEntry};
use crate::command::{Command, Request};
use crate::effect::Effect;
use crate::id::{FileKey, RequestId, SessionId};
use crate::mutation::Mutation;
use crate::state::{Answer, State};
use crate::time::LogTime;
use crate::vocabulary::Decoded;

pub(crate) use breaks::{told_breaking, told_notice};
#[cfg(test)]
pub(crate) use contain::give_up_caching;
pub(crate) use delete::told_deletion;
pub(crate) use evict::told_evicted;

/// One entry being carried out.
struct Step<'a> {
    state: &'a mut State,
    effects: Vec<Effect>,
    /// Files on which a break was resolved or an owner has gone: their parked opens may go on.
    wake: BTreeSet<FileKey>,
    /// What is to be taken from others when the command has done what it does.
    claims: VecDeque<parent::Claim>,
    /// Sessions of which their own servers have said that they end: no open of theirs is used any more.
    given_up: BTreeSet<SessionId>,
    /// The ticket of the parked request that the table is trying again.
    retried_ticket: Option<u64>,
}

impl Step<'_> {
    fn new(state: &mut State) -> Step<'_> {
        Step {
            state,
            effects: Vec::new(),
            wake: BTreeSet::new(),
            claims: VecDeque::new(),
            given_up: BTreeSet::new(),
            retried_ticket: None,
        }
    }
}

impl State {
    /// Carries out one entry: log time goes on to the entry's, everything due by then expires, then the command is carried out.
    ///
    /// A command of a server that is not named by a [`Request`] does nothing, and neither does one of the cluster's
    /// that is: it is answered with `InvalidParameter`.
    #[must_use]
    pub fn apply_action(&mut self, entry: &ActionEntry) -> Vec<Effect> {
        let effects = self.apply_unchecked(entry);
        self.contain_violations(effects)
    }

    /// Applies an entry like [`apply_action`](State::apply_action), but checks no invariants.
    pub(crate) fn apply_unchecked(&mut self, ActionEntry { at, request, action }: &ActionEntry) -> Vec<Effect> {
        let mut step = Step::at(self, *at);
        match (request, action) {
            (_, Action::Command(command)) => step.command(request.as_ref(), command),
            (Some(request), Action::Intent(command)) => step.request(request, Decoded::Intent(command)),
            (Some(request), Action::Nfs(command)) => step.request(request, Decoded::Nfs(command)),
            (Some(request), Action::Early(command)) => step.request(request, Decoded::Early(command)),
            (Some(request), Action::Failover(command)) => step.request(request, Decoded::Failover(*command)),
            (None, Action::Intent(_) | Action::Nfs(_) | Action::Early(_) | Action::Failover(_)) => (),
        }
        step.effects
    }
}

impl Step<'_> {
    /// Begins an entry: log time goes on to the entry's, and everything expires that is due by then.
    fn at(state: &mut State, at: LogTime) -> Step<'_> {
        let mut step = Step::new(state);
        let now = step.state.now().max(at);
        step.state.meta_mut().now = now;
        step.expire();
        step
    }

    fn command(&mut self, request: Option<&Request>, command: &Command) {
        match (request, command) {
            (Some(request), command) => self.request(request, Decoded::new(command, self.state.rule_level())),
            (None, Command::Configure(settings)) => self.state.configure_below_catalog(settings.clone()),
            (None, Command::RaiseRules { level }) => self.state.raise_rules(*level),
            (None, Command::BreakLease { client, key, into }) => self.break_lease(*client, *key, *into),
            (None, Command::Evict { client }) => self.evict(*client),
            (None, Command::MoveAddress { address, to }) => self.move_address(*address, *to),
            (None, _) => (),
        }
    }

    /// Carries out a request that is carried out for the first time. Without an answer it is parked, or answered already.
    fn carry_out(&mut self, id: RequestId, request: Decoded<'_>) -> Option<Answer> {
        match request {
            Decoded::Open(open) => self.open(id, open),
            Decoded::RequestPromise(subject, folder) => Some(self.promise(id, subject, folder)),
            Decoded::RecallFolders(volume) => self.recall_folders(id, volume),
            Decoded::Intent(command) => self.carry_out_intent(id, command),
            Decoded::Nfs(command) => Some(self.carry_out_nfs(id, command)),
            Decoded::Early(command) => Some(self.carry_out_early(id, command)),
            Decoded::Failover(command) => Some(self.carry_out_failover(id, command)),
            Decoded::Plain(command) => self.carry_out_plain(id, command),
        }
    }

    fn carry_out_plain(&mut self, id: RequestId, command: &Command) -> Option<Answer> {
        match command {
            Command::DeclineDeletion { .. } | Command::OfferAddresses(_) | Command::ServerDied { .. } | Command::Custody(_)
                if self.state.rule_level() < command.rule_level() =>
            {
                Some(Err(crate::Rejection::InvalidParameter))
            }
            Command::Tick
            | Command::Configure(_)
            | Command::RaiseRules { .. }
            | Command::BreakLease { .. }
            | Command::MoveAddress { .. }
            | Command::Evict { .. } => Some(Err(crate::Rejection::InvalidParameter)),
            Command::StartServer { ttl } => Some(self.renew_server(id, Some(*ttl))),
            Command::RenewServer => Some(self.renew_server(id, None)),
            Command::StopServer => Some(Ok(self.stop_server(id))),
            Command::ServerDied { removed } => Some(Ok(self.server_died(id.server, removed))),
            Command::OfferAddresses(offer) => Some(self.offer_addresses(id, offer)),
            Command::Custody(command) => Some(self.custody(id, command)),
            Command::AcceptFreeUse => Some(self.accept_free_use(id)),
            Command::StartSession { client, connection, user, previous, id: chosen } => {
                Some(self.start_session(id, (*client, *connection), user.as_ref(), *previous, *chosen))
            }
            Command::EndSession { session } => Some(self.end_session(id, *session)),
            Command::Disconnect { connection } => {
                Some(Ok(self.disconnect(id, *connection, self.state.loss_of_connection_to(id.server))))
            }
            Command::Open(_) => unreachable!("an open is decoded with its features"),
            Command::Reconnect(asked) => self.reconnect(id, asked),
            Command::MakeResilient { session, open, timeout } => Some(self.make_resilient(id, *session, *open, *timeout)),
            Command::Deleted { file } => Some(Ok(self.deleted(file))),
            Command::DeclineDeletion { file } => Some(Ok(self.decline_deletion(id.server, file))),
            Command::Close { session, open } => Some(self.close(id, *session, *open, false)),
            Command::CloseWritten { session, open } => Some(self.close(id, *session, *open, true)),
            Command::Operate { session, open, operation } => self.operate(id, *session, *open, operation),
            Command::ReturnDelegation { session, open } => self.return_delegation(id, *session, *open),
            Command::ForeignAccess(access) => self.access(id, access),
            Command::NfsLock(lock) => self.nfs_lock(id, lock),
            Command::NfsUnlock(unlock) => Some(self.nfs_unlock(id, unlock)),
            Command::ReleaseNfsClient { client } => Some(Ok(self.release_nfs_client(*client))),
            Command::Lock(lock) => self.lock(id, lock),
            Command::Unlock(unlock) => Some(self.unlock(id, unlock)),
            Command::Acknowledge { client, key, state, generation } => self.acknowledge(id, (*client, *key), *state, *generation),
            Command::AcknowledgeOplock { session, open, level, generation } => {
                self.acknowledge_oplock(id, (*session, *open), *level, *generation)
            }
            Command::DeclareGrace { volume, duration } => Some(self.declare_grace(*volume, *duration)),
            Command::EndGrace { volume } => Some(Ok(self.end_grace(*volume))),
            Command::Release { client, key } => Some(self.release(*client, *key)),
            Command::Cancel { sequence } => Some(Ok(self.cancel(id, *sequence))),
            Command::Undeliverable { connection, client, key, generation } => {
                Some(Ok(self.undeliverable(id, *connection, (*client, *key), *generation)))
            }
        }
    }

    /// Answers a request, and remembers what.
    fn reply(&mut self, to: RequestId, answer: Answer) {
        // An ended life is told, in case somebody still listens, but it can not ask again.
        let current = self.state.server(to.server).is_some_and(|server| server.incarnation == to.incarnation);
        if current && !Mutation::ForgetsAnswers.is_on() {
            self.state.remember(to, answer.clone());
        }
        self.effects.push(Effect::Reply { to, outcome: answer });
    }
}
