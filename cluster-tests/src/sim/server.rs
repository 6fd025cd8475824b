//! A model SMB server: it is attached to some node, renews its life, repeats what has no answer under the same name, passes breaks on, and drops
//! its clients' connections when it cannot know any more that it lives.

mod caching;
mod deliver;
mod freely;
mod life;
mod notices;
mod sdk;

use std::sync::Arc;
use std::time::Duration;

use lease::mutation::Mutation;
use lease::{Break, ClientGuid, Command, ConnectionId, Incarnation, RequestId, ServerId};
use parking_lot::Mutex;
use raft::{Answer, Attachment, Coordinator, Reporter};
use tokio::sync::{Notify, mpsc};

use super::clock::Clock;
use super::dice::Dice;
use super::net;
use super::world::{Phase, World};
pub use life::Origin;
use life::{Life, Pending};

/// What a server looks for, it looks for this often.
const LOOK: Duration = Duration::from_millis(20);
/// A node that does not take a server for so long is given up.
const SILENCE: Duration = Duration::from_millis(300);
/// So is one that delivers nothing for this share of the server's time to live, though lives are renewed more often than that: it may belong to no cluster.
const UNANSWERED: f64 = 0.67;
/// The share of its time to live that a server leaves unused: for clocks that differ, and for what is under way.
const MARGIN: f64 = 0.1;
/// Messages that may wait for a client.
const MESSAGES_MAX: usize = 4096;

/// What a client hears from its server, in this order.
#[derive(Debug, Clone)]
pub enum Message {
    /// The answer to the request that it gave this number.
    Answer {
        /// The number.
        tag: u64,
        /// What came of it.
        answer: Answer,
    },
    /// A lease break notification.
    Break(Break),
}

/// A model SMB server.
#[derive(Debug)]
pub struct Server {
    world: Arc<World>,
    id: ServerId,
    clock: Clock,
    life: Mutex<Life>,
    /// There is something to be sent.
    ready: Notify,
}

/// Where a server is attached.
#[derive(Debug)]
struct Seat {
    node: net::Life,
    coordinator: Coordinator,
    reporter: Reporter,
}

impl Server {
    /// A server that has not lived yet.
    pub fn new(world: &Arc<World>, id: u64) -> Arc<Server> {
        let mut dice = Dice::new(world.options.seed, 200 + id);
        let drift = world.options.drift;
        let clock = Clock::new(Duration::from_secs(dice.between(0, 1_000_000)), dice.pick(&[1.0 - drift, 1.0, 1.0 + drift]));
        let life = Mutex::new(Life::none());
        Arc::new(Server { world: Arc::clone(world), id: ServerId::new(id), clock, life, ready: Notify::new() })
    }

    /// Its process dies, and is started again.
    pub fn crash(&self) {
        let mut life = self.life.lock();
        let was_over = std::mem::replace(&mut life.over, true);
        let incarnation = Incarnation::new(life.incarnation);
        drop(life);
        if !was_over {
            self.world.tell(|judge| judge.witness.lost((self.id, incarnation)));
        }
        self.ready.notify_one();
    }

    /// It looks for another node.
    pub fn move_on(&self) {
        self.life.lock().moving = true;
        self.ready.notify_one();
    }

    /// A client connects; it hears from the server through what is returned. None while the server takes nobody.
    pub fn connect(&self) -> Option<(ConnectionId, mpsc::Receiver<Message>)> {
        let mut life = self.life.lock();
        if life.over || life.fence.is_none_or(|fence| self.clock.now() >= fence) {
            return None;
        }
        let (to_client, heard) = mpsc::channel(MESSAGES_MAX);
        life.connections_made += 1;
        let connection = ConnectionId::new((self.id.get() << 32) + (life.number << 16) + life.connections_made);
        life.connections.insert(connection, to_client);
        Some((connection, heard))
    }

    /// A client asks something, and gives it a number. What comes through a lost connection is dropped.
    pub fn ask(self: &Arc<Self>, connection: ConnectionId, client: ClientGuid, tag: u64, command: Command) {
        if !self.life.lock().connections.contains_key(&connection) || self.serve_freely(connection, client, tag, &command) {
            return;
        }
        let mut life = self.life.lock();
        if life.connections.contains_key(&connection) {
            let id = life.ask(self.id, self.clock.now(), Origin::Client { connection, client, tag }, command);
            drop(life);
            self.sent(id);
        }
    }

    /// A client cancels what it asked under this number.
    pub fn cancel(&self, connection: ConnectionId, tag: u64) {
        let mut life = self.life.lock();
        let asked = life.pending.iter().find(|(_, pending)| pending.is_of(connection, tag)).map(|(sequence, _)| *sequence);
        if let Some(sequence) = asked {
            let id = life.ask(self.id, self.clock.now(), Origin::Server, Command::Cancel { sequence });
            drop(life);
            self.sent(id);
        }
    }

    /// A client is gone.
    pub fn hang_up(&self, connection: ConnectionId) {
        let mut life = self.life.lock();
        if life.connections.remove(&connection).is_some() {
            let id = life.ask(self.id, self.clock.now(), Origin::Server, Command::Disconnect { connection });
            drop(life);
            self.sent(id);
        }
    }

    fn sent(&self, id: RequestId) {
        self.world.tell(|judge| judge.sent(self.world.now(), id));
        self.ready.notify_one();
    }

    /// Lives, again and again.
    pub async fn run(self: Arc<Server>) {
        let mut dice = Dice::new(self.world.options.seed, 300 + self.id.get());
        loop {
            if self.world.options.grpc {
                self.live_on_sdk(&mut dice).await;
            } else {
                self.live(&mut dice).await;
            }
            self.world.trace(self.id, || "its life is over".to_owned());
            // Its clients see their connections lost at this moment.
            self.life.lock().connections.clear();
            // Some are back before anybody has missed them, and some are not.
            let down = if dice.chance(0.3) { self.world.options.ttl * 2 } else { Duration::from_millis(100) };
            tokio::time::sleep(dice.around(down)).await;
        }
    }

    /// Lives once.
    async fn live(self: &Arc<Server>, dice: &mut Dice) {
        self.begin(None, dice);
        while !self.is_over() {
            let nodes: Vec<_> = self.world.running().into_iter().filter(|(node, _)| !self.world.net.is_frozen(node.0)).collect();
            if let Some((node, coordinator)) = dice.any(&nodes) {
                self.attach(node, coordinator, dice).await;
            }
            tokio::time::sleep(dice.time(Duration::from_millis(1), LOOK)).await;
        }
    }

    /// Begins a new life, unless the SDK has. Some of what the last one had asked and got no answer to is still under way.
    fn begin(self: &Arc<Server>, sdk: Option<&tenure_sdk::Server>, dice: &mut Dice) {
        let mut life = self.life.lock();
        let next = Life::after(&life, sdk);
        let before = std::mem::replace(&mut *life, next);
        if sdk.is_none() {
            let ttl = self.world.options.ttl;
            let id = life.ask(self.id, self.clock.now(), Origin::Life { sent: self.clock.now() }, Command::StartServer { ttl });
            drop(life);
            self.sent(id);
        }
        for ghost in before.pending.into_values().filter(|_| self.world.phase() == Phase::Faults).take(2) {
            tokio::spawn(Arc::clone(self).haunt(ghost, dice.time(Duration::ZERO, self.world.options.ttl)));
        }
    }

    /// A request of a life that is over arrives late.
    async fn haunt(self: Arc<Server>, ghost: Pending, wait: Duration) {
        tokio::time::sleep(wait).await;
        self.world.mark("requests of an earlier life");
        self.repeat(ghost).await;
    }

    /// Asks once more, under the same name, through any node.
    async fn repeat(&self, Pending { request, command, .. }: Pending) {
        let Some((node, coordinator)) = self.world.running().into_iter().next_back() else { return };
        if let Ok(answered) = coordinator.submit(request, command).await
            // What a dead node would have sent is lost.
            && self.world.net.lives(node)
        {
            self.world.tell(|judge| judge.answered(self.world.now(), request.id, Some(answered.index), &answered.answer));
        }
    }

    /// Whether this life is over: it was ended, or may have been.
    fn is_over(&self) -> bool {
        let mut life = self.life.lock();
        let fenced = life.fence.is_some_and(|fence| self.clock.now() >= fence) && !Mutation::FencesNobody.is_on();
        if !life.over && fenced {
            life.over = true;
            self.world.mark("server lives fenced");
        }
        life.over
    }

    async fn attach(self: &Arc<Server>, node: net::Life, coordinator: Coordinator, dice: &mut Dice) {
        let (incarnation, seen) = {
            let mut life = self.life.lock();
            life.moving = false;
            (Incarnation::new(life.incarnation), life.seen)
        };
        // Its clients are dropped in time, also while no node answers.
        let patience = SILENCE.min(self.life.lock().fence.map_or(SILENCE, |fence| fence.saturating_sub(self.clock.now())));
        let attached = tokio::time::timeout(patience, coordinator.attach(self.id, incarnation, seen)).await;
        if let Ok(Ok(attachment)) = attached
            && self.world.net.lives(node)
        {
            self.world.trace(self.id, || format!("{incarnation} attached to {}", node.0));
            let seat = Seat { node, coordinator, reporter: attachment.reporter() };
            self.life.lock().unsend();
            self.serve(&seat, &attachment, dice).await;
        }
    }

    /// Serves its clients through a node, until the node is gone or the life is over.
    async fn serve(self: &Arc<Server>, seat: &Seat, attachment: &Attachment, dice: &mut Dice) {
        let mut look = tokio::time::interval(LOOK);
        let mut heard = self.world.now();
        let mut delivered = heard;
        while !self.is_over() && !self.life.lock().moving && self.world.net.lives(seat.node) {
            if self.world.net.is_frozen(seat.node.0) {
                if self.world.now().saturating_sub(heard) > SILENCE {
                    return;
                }
                look.tick().await;
                continue;
            }
            heard = self.world.now();
            if heard.saturating_sub(delivered) > self.world.options.ttl.mul_f64(UNANSWERED) {
                self.world.trace(self.id, || format!("{} answers nothing", seat.node.0));
                return;
            }
            tokio::select! {
                biased;
                deliveries = attachment.next() => {
                    let Ok(deliveries) = deliveries else { return };
                    tokio::time::sleep(dice.time(self.world.options.delay.0, self.world.options.delay.1)).await;
                    // What a dead node would have sent is lost.
                    if !self.world.net.lives(seat.node) {
                        return;
                    }
                    delivered = self.world.now();
                    for delivery in deliveries {
                        self.deliver(delivery);
                    }
                }
                () = self.ready.notified() => self.send(seat),
                _ = look.tick() => self.look(seat, dice),
            }
        }
    }

    /// Sends what was not sent to this node yet.
    fn send(&self, seat: &Seat) {
        let unsent = self.life.lock().unsent();
        if let Err(error) = seat.coordinator.propose(&seat.reporter, unsent) {
            self.world.trace(self.id, || format!("refused: {error}"));
            self.life.lock().unsend();
        }
    }

    /// Does what time asks for: renews, repeats, and tells breaks that were held back for long enough.
    fn look(self: &Arc<Server>, seat: &Seat, dice: &mut Dice) {
        let now = self.clock.now();
        self.accept_use(seat.coordinator.progress().borrow().rule_level);
        let renewal = self.life.lock().renewal(now, self.world.options.ttl / 5);
        self.use_caches(dice);
        let for_promises = self.life.lock().needs_contact_for_promises(now);
        if renewal || for_promises || self.life.lock().free.needs_contact(now) {
            let id = self.life.lock().ask(self.id, now, Origin::Life { sent: now }, Command::RenewServer);
            self.sent(id);
            self.check_notices();
        }
        self.release_held();
        self.send(seat);
        self.repeat_some(dice);
    }

    /// What is under way arrives twice, now and then.
    fn repeat_some(self: &Arc<Server>, dice: &mut Dice) {
        if dice.chance(self.world.options.duplicates)
            && let Some(pending) = dice.any(&self.life.lock().pending.values().cloned().collect::<Vec<_>>())
        {
            self.world.mark("requests repeated");
            let server = Arc::clone(self);
            tokio::spawn(async move { server.repeat(pending).await });
        }
    }
}
