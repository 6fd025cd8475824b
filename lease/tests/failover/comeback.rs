//! How the model clients leave, come back, reconnect their opens and answer breaks.

use lease::{
    Action, Caching, Command, ConnectionId, EarlyCommand, FailoverCommand, OldHandle, Open, Outcome, Reconnect, Rejection,
};

use crate::client::{Handle, Kind, Link, Lock, file_key, lease_key};
use crate::world::{Answer, FILES, World};

/// After this many milliseconds an orphan may be lost. Other clients wait for five seconds.
const RECLAIMED_WITHIN: u64 = 4500;

impl World {
    pub(crate) fn handle(&mut self, client: usize, file: usize) -> &mut Handle {
        self.clients[client].handles.get_mut(&file).expect("the client has the file open")
    }

    pub(crate) fn server_of(&self, client: usize) -> usize {
        self.clients[client].link.expect("the client is connected").server
    }

    /// The client loses its connection. One in five stays away for longer than the break timeout.
    pub(crate) fn leave(&mut self, client: usize) -> Link {
        let stays_away = self.rng.percent(20);
        let absence = if stays_away { 40_000 + self.rng.below(150_000) } else { self.rng.below(3000) };
        if stays_away {
            self.mark("long absences");
        }
        let leaver = &mut self.clients[client];
        leaver.acts_at = self.now + absence;
        for handle in leaver.handles.values_mut() {
            handle.is_connected = false;
            handle.may_be_lost |= stays_away;
        }
        leaver.link.take().expect("the client was connected")
    }

    /// Does what a client does without its programs.
    pub(crate) fn tend_client(&mut self, client: usize) {
        let Self { now, clients, .. } = self;
        // A lazy client would never reclaim an orphan in time, so its orphans get no excuse.
        if clients[client].kind != Kind::LazyLinux {
            for handle in clients[client].handles.values_mut() {
                handle.may_be_lost |= handle.orphaned_at.is_some_and(|at| *now > at + RECLAIMED_WITHIN);
            }
        }
        if self.now < self.clients[client].acts_at {
            return;
        }
        if self.clients[client].link.is_none() {
            self.come_back(client);
        } else if self.clients[client].kind != Kind::LazyLinux
            && let Some((&file, _)) = self.clients[client].handles.iter().find(|(_, handle)| !handle.is_connected)
        {
            self.reconnect(client, file);
            self.pause_reconnects(client);
        }
    }

    /// A client that stalls between two reconnects may lose opens, but none with a lock.
    fn pause_reconnects(&mut self, client: usize) {
        let stalls = self.rng.percent(30);
        self.clients[client].acts_at = self.now + if stalls { 6000 } else { self.rng.below(1500) };
        if stalls && !self.clients[client].is_linux() {
            for handle in self.clients[client].handles.values_mut().filter(|handle| !handle.is_connected) {
                handle.may_be_lost |= handle.lock == Lock::None;
            }
        }
    }

    fn come_back(&mut self, client: usize) {
        let running: Vec<usize> = (0..self.servers.len()).filter(|server| self.servers[*server].is_running).collect();
        let server = self.rng.pick(&running).unwrap();
        let connection = ConnectionId::new(self.servers[server].sequence);
        let returner = &self.clients[client];
        let share = returner.share();
        let start = Command::StartSession {
            client: returner.guid,
            connection,
            user: Some("ann".into()),
            previous: returner.session,
            id: None,
        };
        let Ok(Outcome::SessionStarted { session }) = self.call(server, start) else { panic!("the logon has failed") };
        // Before its tree connect a client drops each break.
        let guid = self.clients[client].guid;
        self.breaks.retain(|sent| sent.client != guid);
        let returner = &mut self.clients[client];
        returner.session = Some(session);
        returner.link = Some(Link { server, connection });
        returner.acts_at = self.now + self.rng.below(1000);
        if self.state.needs_return(session, share) {
            self.call(server, Action::Failover(FailoverCommand::Return { session, share })).unwrap();
        }
    }

    /// Reconnects an open unless it is connected. False if the program has got an error.
    pub(crate) fn reconnect(&mut self, client: usize, file: usize) -> bool {
        let Some(handle) = self.clients[client].handles.get(&file).cloned() else { return false };
        if handle.is_connected {
            return true;
        }
        self.mark("reconnects");
        let mut answer = self.ask_back(client, &handle);
        if let (Err(Rejection::NoSuchDurableOpen), Some(seal)) = (&answer, handle.seal) {
            let open = Box::new(Open { session: self.clients[client].session(), ..handle.request.clone() });
            let reclaim = Action::Early(EarlyCommand::Reclaim { id: handle.id, seal, open });
            loop {
                match self.call(self.server_of(client), reclaim.clone()) {
                    // The cluster has not noticed the death of the open's last server yet.
                    Err(Rejection::FileNotAvailable) => {
                        self.vouch_for(client);
                        self.await_servers();
                    }
                    Ok(_) => break self.mark("reclaims"),
                    Err(_) => break,
                }
            }
            answer = self.ask_back(client, &handle);
            if answer == Err(Rejection::NoSuchDurableOpen) && self.state.is_contested_orphan(handle.id) {
                answer = Err(Rejection::FileForcedClosed);
            }
        }
        let Some(Outcome::Reconnected { lease, .. }) = self.check_comeback(client, file, answer) else { return false };
        let handle = self.handle(client, file);
        handle.is_connected = true;
        handle.may_be_lost = false;
        handle.orphaned_at = None;
        self.set_caching(client, file, lease.map_or(Caching::None, |grant| grant.state));
        true
    }

    /// A server tells the table that its client is not silent, but waits for a reconnect.
    fn vouch_for(&mut self, client: usize) {
        let (session, share) = (self.clients[client].session(), self.clients[client].share());
        if self.state.awaits_sign_from(session) {
            self.call(self.server_of(client), Action::Failover(FailoverCommand::Return { session, share })).unwrap();
        }
    }

    fn ask_back(&mut self, client: usize, handle: &Handle) -> Answer {
        let asker = &self.clients[client];
        let reconnect = Reconnect {
            session: asker.session(),
            open: Some(handle.id),
            file: Some(handle.request.file.clone()),
            create_guid: handle.create_guid(),
            persistent: matches!(asker.kind, Kind::Linux | Kind::PersistentMac),
            lease: handle.request.lease,
        };
        self.call(self.server_of(client), Command::Reconnect(reconnect))
    }

    /// Judges the answer to a request for an old open. After a refusal the program closes its file.
    fn check_comeback(&mut self, client: usize, file: usize, answer: Answer) -> Option<Outcome> {
        let handle = self.handle(client, file).clone();
        let refusal = match answer {
            Ok(outcome) => {
                assert!(!handle.has_to_fail, "client {client} is not told that another has got file {file}");
                return Some(outcome);
            }
            Err(refusal) => refusal,
        };
        assert!(handle.may_be_lost, "client {client} has come back in time, and loses file {file}: {refusal}");
        // After "not found" Linux opens the file anew. That is harmless only for an orphan that
        // nobody else has used.
        let is_silent = self.clients[client].is_linux() && refusal == Rejection::NoSuchDurableOpen;
        let is_untouched = handle.orphaned_at.is_some()
            && !handle.has_to_fail
            && handle.cached.is_none_or(|version| version == self.versions[file]);
        assert!(!is_silent || is_untouched, "client {client} opens file {file} anew, and tells no program");
        self.mark("losses reported");
        self.clients[client].handles.remove(&file);
        None
    }

    /// Sends a lock or an unlock, for which Linux reconnects no open. None if the open is lost.
    pub(crate) fn through_old_handle(
        &mut self,
        client: usize,
        file: usize,
        send: impl FnOnce(&mut World) -> Answer,
    ) -> Option<Answer> {
        let handle = self.handle(client, file).clone();
        let session = self.clients[client].session();
        let server = self.server_of(client);
        if handle.is_connected || !self.clients[client].is_linux() || handle.orphaned_at.is_some() {
            return self.reconnect(client, file).then(|| send(self));
        }
        self.mark("borrowed opens");
        let borrowed = self.call(server, Action::Failover(FailoverCommand::Borrow { session, open: handle.id }));
        self.check_comeback(client, file, borrowed)?;
        let answer = send(self);
        self.call(server, Action::Failover(FailoverCommand::GiveBack { session, open: handle.id })).unwrap();
        Some(answer)
    }

    /// True if the table has closed the open, so that only the client's next request can learn of
    /// that.
    pub(crate) fn is_closed_behind_back(&self, client: usize, handle: &Handle) -> bool {
        let is_lost = matches!(self.state.old_handle(self.clients[client].session(), handle.id), Some(OldHandle::Lost(_)));
        let is_gone = is_lost && !self.state.opens().any(|open| open.id == handle.id);
        handle.may_be_lost && (is_gone || handle.orphaned_at.is_some())
    }

    /// Gives up what a lease no longer allows. False if the program has lost its open on the way.
    fn set_caching(&mut self, client: usize, file: usize, caching: Caching) -> bool {
        self.handle(client, file).caching = caching;
        if !caching.writes() && !self.write_cache_back(client, file) {
            return false;
        }
        if !caching.reads() {
            self.handle(client, file).cached = None;
        }
        true
    }

    /// Sends the cached writes and the cached lock. False if the program has lost its open on the
    /// way.
    pub(crate) fn write_cache_back(&mut self, client: usize, file: usize) -> bool {
        if self.handle(client, file).has_cached_writes && !self.reconnect(client, file) {
            return false;
        }
        // The reconnect may have written the cache back.
        if std::mem::take(&mut self.handle(client, file).has_cached_writes) {
            let version = self.versions[file];
            let handle = self.handle(client, file);
            assert_eq!(handle.cached, Some(version), "client {client} overwrites what another has written to file {file}");
            handle.cached = Some(version + 1);
            self.versions[file] += 1;
        }
        if self.handle(client, file).lock == Lock::Cached && !self.handle(client, file).caching.writes() {
            self.handle(client, file).lock = Lock::Sent;
            let lock = self.lock_request(client, file);
            let server = self.server_of(client);
            self.record_early_opens(server);
            let Some(answer) = self.through_old_handle(client, file, |world| world.call(server, lock)) else { return false };
            assert_eq!(answer, Ok(Outcome::Locked), "client {client} loses its cached lock on file {file}");
        }
        true
    }

    pub(crate) fn deliver_breaks(&mut self) {
        while let Some(sent) = self.breaks.pop_front() {
            let client = self.clients.iter().position(|client| client.guid == sent.client).unwrap();
            let file = (0..FILES).find(|file| file_key(*file) == sent.file).unwrap();
            let hearer = &self.clients[client];
            let is_connected = hearer.link.is_some_and(|link| link.connection == sent.to.connection);
            let Some(handle) =
                hearer.handles.get(&file).filter(|handle| is_connected && (handle.is_connected || hearer.is_linux()))
            else {
                continue;
            };
            let caching = handle.caching.intersection(sent.into);
            if !self.set_caching(client, file, caching) {
                continue;
            }
            // A reconnect on the way has told the client the state before this break.
            let caching = self.handle(client, file).caching.intersection(sent.into);
            if self.set_caching(client, file, caching) && sent.ack_by.is_some() {
                let acknowledge =
                    Command::Acknowledge { client: sent.client, key: lease_key(file), state: caching.bits(), generation: None };
                // The table may have repeated the break, and then refuses one of the two answers.
                self.call(self.server_of(client), acknowledge).ok();
            }
        }
    }
}
