//! Entries out of bytes: mostly about what is there, in any order, and with any field odd now and then.

use std::time::Duration;

use fuzz_input::Dice;
use lease::{
    ActionEntry, Caching, ClientGuid, Command, ConnectionId, Effect, FileId, Incarnation, LeaseKey, LogTime, NfsClient,
    NoticeNumber, OpenId, Outcome, Request, RequestId, Sequence, ServerId, SessionId, Settings, ShareId, ShareSettings, State,
    VolumeId,
};

use self::commands::{file, number};

#[path = "commands.rs"]
mod commands;

/// Servers, clients and lease keys: few, so that they meet.
const FEW: u8 = 3;

/// The last sessions are asked for: those before are over, most of them.
const SESSIONS_LAST: usize = 4;

/// Only servers live so long: no leap goes there.
const FAR: Duration = Duration::from_secs(400);

/// Writes entries, and knows of those before as much as servers do.
#[derive(Debug, Default)]
pub(crate) struct Author {
    entered: Vec<ActionEntry>,
    /// Each with its server.
    sessions: Vec<(SessionId, ServerId)>,
}

impl Author {
    /// The next entry.
    pub(crate) fn write(&mut self, dice: &mut Dice<'_>, state: &State) -> ActionEntry {
        let kind = dice.byte();
        let again = if kind >= 250 { dice.any(&self.entered) } else { None };
        let entry = again.unwrap_or_else(|| {
            let (server, mut command) = self.command(kind, dice, state);
            // A server whose life is over mostly begins the next one first.
            if !state.servers().any(|known| known.id == server && known.until.is_some()) && !dice.seldom() {
                command = Command::StartServer { ttl: Duration::from_secs(600) };
            }
            let own = command.is_internal();
            // Nobody's command of a server, and a server's of the cluster's own, are for once.
            let asked = own == dice.seldom();
            ActionEntry::new(when(dice, state), asked.then(|| self.request(server, dice, state)), command.into())
        });
        self.entered.push(entry.clone());
        entry
    }

    /// Takes note of what servers would remember.
    pub(crate) fn read(&mut self, effects: &[Effect]) {
        for effect in effects {
            if let Effect::Reply { to, outcome: Ok(Outcome::SessionStarted { session }) } = effect {
                self.sessions.push((*session, to.server));
            }
        }
    }

    fn request(&self, server: ServerId, dice: &mut Dice<'_>, state: &State) -> Request {
        let known = state.servers().find(|known| known.id == server);
        let known = known.map_or(1, |known| known.incarnation.get().saturating_add(known.until.is_none().into()));
        let next = self.entered.len() as u64 + 1;
        let odd = dice.seldom();
        let incarnation = Incarnation::new(if odd { known.wrapping_add(number(dice)) } else { known });
        let sequence = Sequence::new(if odd && dice.flip() { number(dice) } else { next });
        let floor = Sequence::new(if dice.seldom() { next.saturating_sub(number(dice)) } else { 0 });
        let notices_seen = NoticeNumber::new(if dice.seldom() { number(dice) } else { 0 });
        Request { id: RequestId { server, incarnation, sequence }, floor, notices_seen }
    }

    /// Some session and its server; mostly one that there is.
    fn seat(&self, dice: &mut Dice<'_>) -> (SessionId, ServerId) {
        let last = &self.sessions[self.sessions.len().saturating_sub(SESSIONS_LAST)..];
        let known = if dice.seldom() { None } else { dice.any(last) };
        known.unwrap_or_else(|| (SessionId::new(number(dice)), server(dice)))
    }

    /// Some open, its session and its server; mostly one that there is.
    fn open(&self, dice: &mut Dice<'_>, state: &State) -> (SessionId, OpenId, ServerId) {
        let opens: Vec<_> = state.opens().map(|open| (open.id, open.session)).collect();
        let (by, of) = self.seat(dice);
        match dice.any(&opens) {
            Some((open, Some(session))) if !dice.seldom() => {
                let server = self.sessions.iter().find(|(known, _)| *known == session).map_or(of, |(_, server)| *server);
                (session, open, server)
            }
            Some((open, _)) => (by, open, of),
            None => (by, OpenId::new(number(dice)), of),
        }
    }

    fn command(&self, kind: u8, dice: &mut Dice<'_>, state: &State) -> (ServerId, Command) {
        match kind {
            0..8 => (server(dice), Command::Tick),
            8..36 => (server(dice), about_lives(kind, dice)),
            36..106 => {
                let (session, by) = self.seat(dice);
                (by, commands::open(session, dice))
            }
            106..112 => {
                let (session, by) = self.seat(dice);
                let (_, open, _) = self.open(dice, state);
                (by, commands::reconnect(session, open, dice))
            }
            112..184 => {
                let (session, open, by) = self.open(dice, state);
                (by, commands::through_open((session, open), dice, state))
            }
            184..210 => (server(dice), commands::about_lease(dice, state)),
            210..240 => (server(dice), commands::foreign(dice)),
            _ => (server(dice), self.about_requests(dice, state)),
        }
    }

    fn about_requests(&self, dice: &mut Dice<'_>, state: &State) -> Command {
        let parked: Vec<Sequence> =
            self.entered.iter().filter_map(|entry| entry.request).map(|request| request.id.sequence).rev().take(8).collect();
        match dice.below(8) {
            0..4 => Command::Cancel { sequence: dice.any(&parked).unwrap_or_default() },
            4 => Command::Deleted { file: file(dice) },
            5 => Command::Evict { client: client(dice) },
            6 => {
                let (client, key) = commands::lease(dice, state);
                Command::BreakLease { client, key, into: Caching::requested(dice.byte().into()) }
            }
            _ if dice.seldom() => Command::RaiseRules { level: 1 + u32::from(dice.flip()) },
            _ => Command::Configure(settings(dice)),
        }
    }
}

fn when(dice: &mut Dice<'_>, state: &State) -> LogTime {
    let now = state.now();
    match dice.byte() {
        // A leap of time ends every life: rarely, or there would be nothing left to look at.
        255 => LogTime::from_millis(dice.edge()),
        240..255 => state.next_deadline().filter(|at| at.since(now) < FAR).unwrap_or(now),
        220..240 => now.after(Duration::from_millis(u64::from(dice.byte()) * 20)),
        210..220 => LogTime::from_millis(now.as_millis().saturating_sub(dice.byte().into())),
        _ => now,
    }
}

fn about_lives(kind: u8, dice: &mut Dice<'_>) -> Command {
    let connection = ConnectionId::new(u64::from(dice.below(4)));
    match kind {
        8..12 => Command::StartServer { ttl: time(dice) },
        12..15 => Command::RenewServer,
        15 => Command::AcceptFreeUse,
        16 => Command::StopServer,
        17 => Command::EndSession { session: SessionId::new(number(dice)) },
        18..20 => Command::Disconnect { connection },
        _ => Command::StartSession {
            client: client(dice),
            connection,
            user: dice.one(&[Some("u1"), Some("u1"), Some("u2"), Some(""), None]).map(Into::into),
            previous: dice.seldom().then(|| SessionId::new(number(dice))),
            id: dice.seldom().then(|| SessionId::new(SessionId::CHOSEN_MIN.get().wrapping_add(number(dice)))),
        },
    }
}

fn server(dice: &mut Dice<'_>) -> ServerId {
    ServerId::new(u64::from(dice.below(FEW)))
}

fn client(dice: &mut Dice<'_>) -> ClientGuid {
    ClientGuid::from_u128(dice.below(FEW).into())
}

fn key(dice: &mut Dice<'_>) -> LeaseKey {
    LeaseKey::from_u128(dice.below(FEW).into())
}

fn nfs_client(dice: &mut Dice<'_>) -> NfsClient {
    NfsClient::from_u128(dice.below(FEW).into())
}

fn volume(dice: &mut Dice<'_>) -> VolumeId {
    VolumeId::new(u64::from(dice.seldom()))
}

fn parent(dice: &mut Dice<'_>) -> Option<FileId> {
    dice.one(&[None, Some(2), Some(2), Some(3)]).map(FileId::from_u128)
}

/// Mostly so many seconds.
fn time(dice: &mut Dice<'_>) -> Duration {
    match dice.byte() {
        0 => Duration::ZERO,
        1 => Duration::MAX,
        2 => Duration::from_millis(dice.edge()),
        seconds => Duration::from_secs(seconds.into()),
    }
}

fn settings(dice: &mut Dice<'_>) -> Settings {
    let shares = (0..u64::from(dice.below(4))).map(|id| (ShareId::new(id), share(dice))).collect();
    Settings {
        break_timeout: time(dice),
        persistent_lease_break_timeout: time(dice),
        persistent_oplock_break_timeout: time(dice),
        recall_timeout: time(dice),
        durable_timeout: time(dice),
        timeouts_until_barred: dice.below(4).into(),
        barred_for: time(dice),
        shares,
    }
}

fn share(dice: &mut Dice<'_>) -> ShareSettings {
    let flags = dice.byte();
    let mut maybe = || dice.flip().then(|| time(dice));
    ShareSettings {
        force_level2_oplock: flags & 1 > 0,
        restrict_exclusive_opens: flags & 2 > 0,
        force_shared_delete: flags & 4 > 0,
        continuously_available: flags & 8 > 0,
        scale_out: flags & 16 > 0,
        stages_share_epoch: flags & 32 > 0,
        break_timeout: maybe(),
        persistent_lease_break_timeout: maybe(),
        persistent_oplock_break_timeout: maybe(),
        durable_timeout: maybe(),
    }
}
