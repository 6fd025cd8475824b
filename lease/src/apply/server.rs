//! SMB servers and their lives.

use std::collections::{BTreeMap, BTreeSet};
use std::net::IpAddr;
use std::time::Duration;

use super::Step;
use crate::address::Addresses;
use crate::command::Request;
use crate::id::{Incarnation, NoticeNumber, RequestId, Sequence, ServerId, SessionId};
use crate::limits::{SERVER_TTL_MAX, SERVER_TTL_MIN, SERVERS_MAX};
use crate::mutation::Mutation;
use crate::outcome::{Limit, Outcome, Rejection};
use crate::state::{Answer, Answers, Server};

impl Step<'_> {
    /// Begins the life that a request names, after ending an earlier one. An answer means that there is none to begin; without one the
    /// request goes the way of all others.
    pub(super) fn start_life(&mut self, request: &Request, ttl: Duration) -> Option<Answer> {
        let id = request.id;
        let known = self.state.server(id.server).map(|server| server.incarnation);
        if known.is_some_and(|current| current >= id.incarnation) {
            return None;
        }
        if !is_ttl(ttl) {
            return Some(Err(Rejection::InvalidParameter));
        }
        self.state.choose_seed(id);
        let node_removed = self.state.server(id.server).is_some_and(|server| server.node_removed);
        let mut notices = NoticeNumber::new(0);
        let mut returning = BTreeMap::new();
        let mut addresses = Addresses::default();
        if known.is_some() {
            // Another process may still be at it, and use what it had: its opens are not given up by that.
            self.quarantine_incarnation(id.server);
            self.lose_life(id.server, false);
            // The life that was lost may have been told something to the last.
            notices = self.state.server(id.server).map_or(notices, |server| server.notices);
            addresses = self.state.edit_addresses(id.server, std::mem::take);
            returning = self.state.remove_server(id.server);
        } else if !self.make_room() {
            return Some(Err(Rejection::LimitReached(Limit::Servers)));
        }
        let until = Some(self.state.now().after(ttl));
        let floor = Sequence::new(0);
        self.state.add_server(
            id.server,
            Server {
                incarnation: id.incarnation,
                ttl,
                until,
                floor,
                notices,
                uses_freely: false,
                uses_intents: false,
                strands_opens: false,
                node_removed,
                addresses,
                returning: BTreeMap::new(),
                promises: BTreeMap::new(),
                answers: Answers::default(),
            },
        );
        for (number, returning) in returning {
            self.state.add_returning(id.server, number, returning);
        }
        self.take_deletions(id.server);
        None
    }

    /// Whether one more server can be known: one whose life has ended is forgotten for it, the lowest id first.
    fn make_room(&mut self) -> bool {
        if self.state.servers().count() < SERVERS_MAX {
            return true;
        }
        let expired = |loan: &crate::Loan| matches!(loan, crate::Loan::Expiring { until } if *until <= self.state.now());
        let ended = self
            .state
            .server_records()
            .find(|(_, server)| !server.is_alive() && server.addresses.loans.values().all(expired))
            .map(|(id, _)| id);
        ended.inspect(|ended| drop(self.state.remove_server(*ended))).is_some()
    }

    /// The life goes on, and with [`Command::StartServer`](crate::Command::StartServer) at the length it says.
    pub(super) fn renew_server(&mut self, id: RequestId, ttl: Option<Duration>) -> Answer {
        if ttl.is_some_and(|ttl| !is_ttl(ttl)) {
            return Err(Rejection::InvalidParameter);
        }
        let now = self.state.now();
        let until = self.state.edit_server(id.server, |server| {
            server.ttl = ttl.unwrap_or(server.ttl);
            let until = now.after(server.ttl);
            server.until = Some(until);
            until
        });
        self.lend_expired(id.server);
        Ok(Outcome::Alive { until })
    }

    /// The life ends in order, with nothing left undone. That it did is all that is remembered of it.
    pub(super) fn stop_server(&mut self, id: RequestId) -> Outcome {
        self.end_creating(id.server);
        // A server stops after its changes have returned. That says nothing of an earlier incarnation.
        if !self.state.has_lost_incarnation(id.server) {
            self.end_quarantine(id.server, |_, _| true);
        }
        self.end_life(id.server, true);
        Outcome::Stopped
    }

    /// The server's process has ended, so its life is over as if its time to live had run out.
    pub(super) fn server_died(&mut self, server: ServerId, removed: &BTreeSet<IpAddr>) -> Outcome {
        self.forget_loans(server, removed);
        if self.state.has_lost_incarnation(server) {
            // The watcher knows nothing of an earlier process, whose mounts may be gone.
            self.lose_doubted_writes(server);
        }
        // The watcher reports a death only after the last thread has ended, so all calls have returned.
        self.end_quarantine(server, |_, _| true);
        self.lose_life(server, true);
        Outcome::Stopped
    }

    /// Ends the life of a server that was lost: nobody knows what it was about to do. Where its time is over, it uses nothing any more.
    pub(super) fn lose_life(&mut self, server: ServerId, over: bool) {
        let sessions: Vec<SessionId> = self.state.index().sessions_of(server, None).collect();
        self.doubt(&sessions);
        for folder in self.folders_of(server) {
            self.state.edit_firm(folder, |firm| firm.has_orphans = true);
        }
        self.end_life(server, over);
    }

    /// Ends the life of a server: its sessions end, nothing it asked for waits, what it was told is forgotten, and what it had yet to delete
    /// another deletes. It counts as dead from the beginning on: nothing of that falls to itself.
    fn end_life(&mut self, server: ServerId, over: bool) {
        if let Some(until) = self.state.edit_server(server, |server| server.until.take()) {
            self.end_loans(server, until);
        }
        let sessions: Vec<SessionId> = self.state.index().sessions_of(server, None).collect();
        self.end_custodies(server, over);
        self.end_promises(server, over);
        self.doubt_intents(server);
        if over {
            self.given_up.extend(&sessions);
            self.forget_returns(server);
        }
        if !Mutation::DeadServerKeepsOpens.is_on() {
            self.end_sessions(&sessions, self.state.loss_by(server));
        }
        // What waits now belongs to no session, but to the server itself.
        let incarnation = self.state.server(server).map_or_else(Incarnation::default, |server| server.incarnation);
        let parked: Vec<RequestId> = self.state.index().parked_of_life(server, incarnation).collect();
        for request in parked {
            self.end_parked(request);
        }
        self.pass_deletions_on(server);
        self.state.forget_all_answers(server);
    }
}

fn is_ttl(ttl: Duration) -> bool {
    (SERVER_TTL_MIN..=SERVER_TTL_MAX).contains(&ttl)
}
