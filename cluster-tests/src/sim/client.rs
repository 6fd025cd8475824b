//! A model SMB client: it opens files with leases, believes what the protocol lets it believe, answers breaks in good time, late, twice, wrongly or
//! never, loses its connection, and comes back for its durable opens.

mod breaks;
mod learn;
mod wish;

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

use lease::{ClientGuid, Command, ConnectionId, CreateGuid, FileKey, Generation, LeaseKey, OpenId, SessionId};
use tokio::sync::mpsc;

pub(super) use self::wish::file;
use super::dice::Dice;
use super::server::{Message, Server};
use super::world::{Phase, World};

/// How long a client waits for a lock before it cancels.
const PATIENCE: Duration = Duration::from_millis(800);

/// What a client has open.
#[derive(Debug, Clone)]
struct Here {
    file: FileKey,
    key: Option<LeaseKey>,
    /// It reads or writes data.
    data: bool,
    /// By this it is found again when the connection was lost, if it is durable.
    create_guid: Option<CreateGuid>,
}

/// What a request was about.
#[derive(Debug, Clone)]
enum About {
    Session,
    Open {
        here: Here,
    },
    Reconnect {
        here: Here,
    },
    Data(OpenId),
    Other,
    Close,
    /// The acknowledgement of a break with this state, and whether that is too much.
    Acknowledge,
    Release,
}

/// An acknowledgement that is to be sent.
#[derive(Debug, Clone)]
struct Due {
    at: Duration,
    key: LeaseKey,
    generation: Generation,
    state: u32,
}

/// The request that a client waits for.
#[derive(Debug)]
struct Asked {
    tag: u64,
    /// When it was sent, or cancelled.
    since: Duration,
}

/// A connection to a server.
struct Link {
    server: Arc<Server>,
    connection: ConnectionId,
    heard: mpsc::Receiver<Message>,
    session: Option<SessionId>,
}

/// A model SMB client.
pub struct Client {
    world: Arc<World>,
    number: u64,
    guid: ClientGuid,
    dice: Dice,
    servers: Vec<Arc<Server>>,
    opens: BTreeMap<OpenId, Here>,
    /// The open through which it reads and writes for a while, and how often it still does.
    busy: Option<(OpenId, u64)>,
    /// Durable opens of a connection that was lost.
    kept: Vec<(OpenId, Here)>,
    tags: u64,
    about: BTreeMap<u64, (About, Duration)>,
    asked: Option<Asked>,
    due: Vec<Due>,
    /// How the last break of each lease is answered.
    acknowledged: BTreeMap<LeaseKey, Due>,
    think_until: Duration,
    /// When it connected last.
    connected: Duration,
    /// The session that it had last.
    previous: Option<SessionId>,
}

impl Client {
    /// A client that has not connected yet.
    pub fn new(world: &Arc<World>, number: u64, servers: &[Arc<Server>]) -> Client {
        let guid = ClientGuid::from_u128(u128::from(number % world.options.guids) + 1);
        Client {
            world: Arc::clone(world),
            number,
            guid,
            dice: Dice::new(world.options.seed, 400 + number),
            servers: servers.to_vec(),
            opens: BTreeMap::new(),
            busy: None,
            kept: Vec::new(),
            tags: 0,
            about: BTreeMap::new(),
            asked: None,
            due: Vec::new(),
            acknowledged: BTreeMap::new(),
            think_until: Duration::ZERO,
            connected: Duration::ZERO,
            previous: None,
        }
    }

    fn trace(&self, what: impl FnOnce() -> String) {
        self.world.trace(format_args!("client{}", self.number), what);
    }

    /// Lives until everything is quiet. Says through `done` when it has finished what it was at.
    pub async fn run(mut self, done: mpsc::Sender<u64>) {
        let mut told = false;
        while self.world.phase() < Phase::Quiet {
            let server = self.dice.pick(&self.servers);
            if let Some((connection, heard)) = server.connect() {
                self.trace(|| format!("connects: {connection}"));
                self.connected = self.world.now();
                let mut link = Link { server, connection, heard, session: None };
                let start = self.start_session(connection);
                self.ask(&link, About::Session, start);
                self.serve(&mut link, &done, &mut told).await;
                self.lose(&link);
            }
            tokio::time::sleep(self.dice.around(Duration::from_millis(20))).await;
        }
    }

    fn start_session(&mut self, connection: ConnectionId) -> Command {
        // Who comes back says which session he had, as a rule (MS-SMB2 3.2.4.2.3).
        let previous = self.previous.filter(|_| self.dice.chance(0.8));
        // A durable open belongs to its user.
        Command::StartSession { client: self.guid, connection, user: Some("user".into()), previous, id: None }
    }

    /// Does its work over one connection, until that is lost or given up.
    async fn serve(&mut self, link: &mut Link, done: &mpsc::Sender<u64>, told: &mut bool) {
        while self.world.phase() < Phase::Quiet {
            let wake = self.next_moment().saturating_sub(self.world.now());
            tokio::select! {
                biased;
                message = link.heard.recv() => match message {
                    Some(Message::Answer { tag, answer }) => self.answered(link, tag, &answer),
                    Some(Message::Break(notice)) => self.broken(&notice),
                    None => return,
                },
                () = tokio::time::sleep(wake) => {
                    self.acknowledge_due(link);
                    if !self.act(link) {
                        return;
                    }
                }
            }
            if self.is_done() && !std::mem::replace(told, true) {
                // The one who counts waits for all.
                done.send(self.number).await.ok();
            }
        }
    }

    /// Whether the client has finished what it was at, and has nothing any more.
    fn is_done(&self) -> bool {
        self.world.phase() >= Phase::Healing && self.asked.is_none() && self.opens.is_empty() && self.kept.is_empty()
    }

    fn next_moment(&self) -> Duration {
        let due = self.due.iter().map(|due| due.at).min();
        let patience = self.asked.as_ref().map(|asked| asked.since + PATIENCE);
        let think = if self.asked.is_none() { Some(self.think_until) } else { None };
        let least = self.world.now() + Duration::from_millis(1);
        [due, patience, think].into_iter().flatten().min().unwrap_or(least + PATIENCE).max(least)
    }

    /// Sends a request, and remembers what it is about.
    fn ask(&mut self, link: &Link, about: About, command: Command) -> u64 {
        self.tags += 1;
        let tag = self.tags;
        self.trace(|| format!("asks {tag}: {command:?}"));
        self.about.insert(tag, (about, self.world.now()));
        link.server.ask(link.connection, self.guid, tag, command);
        tag
    }

    /// Sends a request, and does nothing else until it is answered.
    fn ask_and_wait(&mut self, link: &Link, about: About, command: Command) {
        let tag = self.ask(link, about, command);
        self.asked = Some(Asked { tag, since: self.world.now() });
    }

    /// Does what time asks for. `false` if the connection is given up.
    fn act(&mut self, link: &Link) -> bool {
        let now = self.world.now();
        if let Some(asked) = &mut self.asked {
            // A request that got lost on its way may be carried out after its cancellation, and is cancelled again.
            if now >= asked.since + PATIENCE {
                asked.since = now;
                link.server.cancel(link.connection, asked.tag);
            }
            return true;
        }
        if now < self.think_until {
            return true;
        }
        self.think_until = now + self.dice.around(self.world.options.think);
        let Some(session) = link.session else { return true };
        if self.world.phase() >= Phase::Healing {
            self.finish(link, session);
            return true;
        }
        self.wish(link, session)
    }

    /// The connection is lost, or given up: nothing that it was good for is believed in any more.
    fn lose(&mut self, link: &Link) {
        self.trace(|| "has lost its connection".to_owned());
        link.server.hang_up(link.connection);
        for (open, here) in std::mem::take(&mut self.opens) {
            self.world.tell(|judge| judge.beliefs.closed(open));
            if here.create_guid.is_some() {
                self.kept.push((open, here));
            }
        }
        self.about.clear();
        self.asked = None;
        self.due.clear();
    }
}
