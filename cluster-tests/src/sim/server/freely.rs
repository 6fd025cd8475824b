//! What a model SMB server does without asking: it reads and writes through opens as far as the table lets it, and asks about a write again if that ends
//! while it writes.

use std::sync::Arc;
use std::time::Duration;

use lease::limits::FREE_USE;
use lease::{
    ClientGuid, Command, ConnectionId, FileKey, FreeUse, Incarnation, NoticeNumber, OpenId, Operation, Outcome, Route, SessionId,
    Subject,
};

use super::life::{Life, Origin};
use super::{Message, Server};
use crate::sim::options::Fault;
use crate::sim::world::Phase;

/// How long the host takes to write, at most. What takes longer than the server may use files freely is asked about before.
const WRITES_WITHIN: Duration = Duration::from_millis(400);
/// The same where the SDK does not say how long that is: what it keeps of it for this.
const SPARE: Duration = Duration::from_millis(50);
/// Of so many requests of a client one costs its server's life, if it is a write that nobody was asked about.
const CRASHES_EVERY: u64 = 28;

impl Life {
    /// For how long the server may do this without asking; none if it has to ask.
    fn uses(&mut self, open: OpenId, operation: &Operation, now: Duration) -> Option<Duration> {
        if let Some(sdk) = &self.sdk {
            return sdk.uses_freely(open, operation).map(|_| SPARE);
        }
        self.fence.filter(|fence| now < *fence)?;
        self.free.uses(open, operation, now).map(|since| (since + FREE_USE).saturating_sub(now))
    }

    /// What a command ends is not used any more; one that closes what was written without asking says so.
    pub(super) fn give_up_use(&mut self, command: Command) -> Command {
        #[expect(clippy::wildcard_enum_match_arm, reason = "all other commands leave every open as it is")]
        match command {
            Command::Close { session, open } if self.free.close(open) => return Command::CloseWritten { session, open },
            Command::CloseWritten { open, .. } => {
                self.free.close(open);
            }
            Command::EndSession { session } | Command::StartSession { previous: Some(session), .. } => {
                self.free.end_session(session);
            }
            Command::Disconnect { connection } => self.free.disconnect(connection),
            _ => {}
        }
        command
    }
}

impl Server {
    /// Says that it knows what free use is, once the rules do.
    pub(super) fn accept_use(&self, rule_level: u32) {
        let mut life = self.life.lock();
        if rule_level < lease::SERVING_SINCE || life.uses_freely || life.fence.is_none() {
            return;
        }
        life.uses_freely = true;
        let id = life.ask(self.id, self.clock.now(), Origin::Server, Command::AcceptFreeUse);
        drop(life);
        self.sent(id);
    }

    pub(super) fn free_use(&self, to: Route, session: SessionId, open: OpenId, (file, free): (FileKey, FreeUse)) {
        self.life.lock().free.begin(open, (to.connection, session), file, free);
    }

    /// It confirms at once that free use has ended.
    pub(super) fn free_use_ends(&self, file: Option<&FileKey>, notice: NoticeNumber) {
        let mut life = self.life.lock();
        life.free.end(file);
        let subject = file.and_then(Subject::of_key);
        if file.is_none() || subject.is_some() {
            life.promises.recalled(subject, notice);
        }
        let known = life.notices_seen >= notice;
        life.notices_seen = life.notices_seen.max(notice);
        if known {
            return;
        }
        let now = self.clock.now();
        let id = life.ask(self.id, now, Origin::Life { sent: now }, Command::RenewServer);
        drop(life);
        self.world.mark(if subject.is_some() { "promises recalled" } else { "free use ended" });
        self.sent(id);
    }

    /// Does what a client asks for without asking the table, if it may. Whether it has.
    pub(super) fn serve_freely(
        self: &Arc<Self>,
        connection: ConnectionId,
        client: ClientGuid,
        tag: u64,
        command: &Command,
    ) -> bool {
        let Command::Operate { session, open, operation } = command else { return false };
        let (session, open) = (*session, *open);
        let writes = matches!(operation, Operation::Write { .. });
        let mut life = self.life.lock();
        let Some(within) = life.uses(open, operation, self.clock.now()) else { return false };
        let incarnation = Incarnation::new(life.incarnation);
        drop(life);
        self.world.trace(self.id, || format!("uses {open} freely for {client}: {operation}"));
        self.world.mark(if writes { "files written without asking" } else { "files read without asking" });
        self.world.tell(|judge| {
            let verdict = judge.witness.uses((self.id, incarnation), open, writes);
            judge.rule_timely(verdict);
            // The table stops waiting for a silent server after `FREE_USE`. A rival is seldom there
            // at that very moment, so a late use counts as a violation by itself.
            if within.is_zero() {
                judge.rule_timely(Err(format!("free use: {} uses {open} after its time has run out", self.id)));
            }
        });
        if writes {
            tokio::spawn(Arc::clone(self).write(incarnation, (session, open), (connection, tag), within));
        } else {
            self.done(connection, tag);
        }
        true
    }

    /// Writes, and asks again if it had to be asked about meanwhile.
    async fn write(
        self: Arc<Self>,
        life: Incarnation,
        (session, open): (SessionId, OpenId),
        (connection, tag): (ConnectionId, u64),
        within: Duration,
    ) {
        // The time differs from write to write, and the same seed has the same times. Every fourth write takes long.
        let (most, part) = if tag.is_multiple_of(4) { (WRITES_WITHIN, tag / 4 % 8) } else { (SPARE, tag % 8) };
        tokio::time::sleep(within.min(most * u32::try_from(part).unwrap_or_default() / 8)).await;
        let operation = Operation::Write { range: None };
        let mut current = self.life.lock();
        if current.over || current.incarnation != life.get() {
            return;
        }
        let may_still = current.uses(open, &operation, self.clock.now()).is_some();
        let may_crash = self.world.phase() == Phase::Faults && self.world.options.faults.contains(&Fault::ServerCrash);
        // The worst moment: others may have read the file while it was written, and nobody else knows of the write.
        if may_crash && tag.is_multiple_of(if may_still { CRASHES_EVERY } else { 3 }) {
            drop(current);
            self.world.mark("servers lost while they write");
            self.crash();
            return;
        }
        if may_still {
            drop(current);
            self.world.tell(|judge| judge.witness.written((self.id, life), open));
            self.done(connection, tag);
            return;
        }
        let origin = Origin::Written { connection, tag, open };
        let id = current.ask(self.id, self.clock.now(), origin, Command::Operate { session, open, operation });
        drop(current);
        self.world.mark("writes asked about when they were done");
        self.sent(id);
    }

    /// Tells a client that what it asked for is done.
    pub(super) fn done(&self, connection: ConnectionId, tag: u64) {
        if let Some(client) = self.life.lock().connections.get(&connection) {
            // A client that is gone has hung up, or will.
            client.try_send(Message::Answer { tag, answer: Ok(Outcome::Clear) }).ok();
        }
    }
}
