//! One life of a model SMB server: what it has asked, whom it serves, and until when it may.

use std::collections::{BTreeMap, BTreeSet, VecDeque};
use std::time::Duration;

use lease::{
    Action, Break, ClientGuid, Command, ConnectionId, Generation, Incarnation, LeaseKey, NoticeNumber, OpenId, Promises, Request,
    RequestId, Sequence, ServerId,
};
use tenure_sdk::{FreeUses, PendingCall};
use tokio::sync::mpsc;

use super::Message;

/// Who asked.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Origin {
    /// The server, about its own life, at this time of its clock.
    Life {
        /// When it was first sent.
        sent: Duration,
    },
    /// The server itself.
    Server,
    /// A client that was served without asking: a write of its is done, and the table has to hear of that.
    Written {
        /// Its connection.
        connection: ConnectionId,
        /// The number that it gave its request.
        tag: u64,
        /// What was written through.
        open: OpenId,
    },
    /// A client.
    Client {
        /// Its connection.
        connection: ConnectionId,
        /// What it calls itself.
        client: ClientGuid,
        /// The number that it gave its request.
        tag: u64,
    },
}

/// A request without an answer.
#[derive(Debug, Clone)]
pub(super) struct Pending {
    pub(super) request: Request,
    pub(super) command: Command,
    pub(super) origin: Origin,
    pub(super) sent: bool,
    pub(super) parked: bool,
    /// When it was made, by the server's clock.
    pub(super) asked: Duration,
}

impl Pending {
    pub(super) fn is_of(&self, connection: ConnectionId, tag: u64) -> bool {
        matches!(self.origin, Origin::Client { connection: by, tag: number, .. } if by == connection && number == tag)
    }

    /// Whether it opens something under this lease, and is on its way.
    fn opens(&self, owner: (ClientGuid, LeaseKey)) -> bool {
        let lease = if let Command::Open(open) = &self.command {
            open.lease
        } else if let Command::Reconnect(reconnect) = &self.command {
            reconnect.lease
        } else {
            None
        };
        let key = lease.map(|lease| lease.key);
        let client = if let Origin::Client { client, .. } = self.origin { Some(client) } else { None };
        !self.parked && key == Some(owner.1) && client == Some(owner.0)
    }
}

/// One life of a server.
#[derive(Debug)]
pub(super) struct Life {
    /// Counts the lives of the server.
    pub(super) number: u64,
    /// What the lease table knows this life by.
    pub(super) incarnation: u64,
    next: u64,
    pub(super) over: bool,
    /// It is to look for another node.
    pub(super) moving: bool,
    pub(super) pending: BTreeMap<Sequence, Pending>,
    /// The highest place in the log that it was told of.
    pub(super) seen: u64,
    pub(super) notices_seen: NoticeNumber,
    /// Until then, by its own clock, it knows that it lives.
    pub(super) fence: Option<Duration>,
    renewed: Duration,
    pub(super) connections: BTreeMap<ConnectionId, mpsc::Sender<Message>>,
    pub(super) connections_made: u64,
    /// Breaks that wait for the response of an open under the same lease, and since when.
    pub(super) held: VecDeque<(Duration, Break)>,
    pub(super) told: BTreeSet<(Generation, ConnectionId)>,
    /// Breaks that it was not told of yet, with the end of the log and the time when that was found.
    pub(super) missing: BTreeMap<Generation, (u64, Duration)>,
    /// What it may do without asking, if it asks by itself.
    pub(super) free: FreeUses<Duration>,
    /// The server's promises, unless the SDK keeps them.
    pub(super) promises: Promises<Duration>,
    /// It has said that it knows what that is.
    pub(super) uses_freely: bool,
    /// By this it asks, if not by itself.
    pub(super) sdk: Option<tenure_sdk::Server>,
    /// What was asked by it and is not waited for yet.
    pub(super) calls: Vec<PendingCall>,
}

impl Life {
    /// No life at all.
    pub(super) fn none() -> Life {
        Life {
            number: 0,
            incarnation: 0,
            next: 1,
            over: true,
            moving: false,
            pending: BTreeMap::new(),
            seen: 0,
            notices_seen: NoticeNumber::default(),
            fence: None,
            renewed: Duration::ZERO,
            connections: BTreeMap::new(),
            connections_made: 0,
            held: VecDeque::new(),
            told: BTreeSet::new(),
            missing: BTreeMap::new(),
            free: FreeUses::default(),
            promises: Promises::default(),
            uses_freely: false,
            sdk: None,
            calls: Vec::new(),
        }
    }

    /// The life after another; perhaps one that the SDK has begun, and knows the end of.
    pub(super) fn after(before: &Life, sdk: Option<&tenure_sdk::Server>) -> Life {
        let number = before.number + 1;
        let incarnation = sdk.map_or(number, |sdk| sdk.incarnation().get());
        Life { number, incarnation, over: false, fence: sdk.map(|_| Duration::MAX), sdk: sdk.cloned(), ..Life::none() }
    }

    /// Nothing is asked any more.
    pub(super) fn leave_sdk(&mut self) {
        self.sdk = None;
        self.calls.clear();
    }

    /// Takes up a request.
    pub(super) fn ask(&mut self, server: ServerId, now: Duration, origin: Origin, command: Command) -> RequestId {
        let command = self.give_up_use(command);
        let (sequence, floor) = if let Some(sdk) = &self.sdk {
            let call = sdk.begin_call(&command).expect("clients ask for nothing that is the cluster's own");
            let sequence = call.request().sequence;
            self.calls.push(call);
            // Where it is repeated past the SDK, that may still care about all others.
            (sequence, Sequence::new(1))
        } else {
            let sequence = Sequence::new(self.next);
            self.next += 1;
            (sequence, self.pending.keys().next().copied().unwrap_or(sequence))
        };
        let id = RequestId { server, incarnation: Incarnation::new(self.incarnation), sequence };
        let request = Request { id, floor, notices_seen: self.notices_seen };
        self.pending.insert(sequence, Pending { request, command, origin, sent: false, parked: false, asked: now });
        id
    }

    /// What has not been sent to the node at hand.
    pub(super) fn unsent(&mut self) -> Vec<(Request, Action)> {
        let unsent = self.pending.values_mut().filter(|pending| !pending.sent);
        unsent
            .map(|pending| {
                pending.sent = true;
                (pending.request, pending.command.clone().into())
            })
            .collect()
    }

    /// All that has no answer is to be sent once more.
    pub(super) fn unsend(&mut self) {
        self.pending.values_mut().for_each(|pending| pending.sent = false);
    }

    /// Whether it is time to renew the life; if so, it is taken as done.
    pub(super) fn renewal(&mut self, now: Duration, every: Duration) -> bool {
        let due = self.fence.is_some() && now.saturating_sub(self.renewed) >= every;
        if due {
            self.renewed = now;
        }
        due
    }

    /// True if its promises need a new contact with the cluster, and no request is on its way.
    pub(super) fn needs_contact_for_promises(&mut self, now: Duration) -> bool {
        self.promises.tick(now) && self.pending.values().all(|pending| pending.parked)
    }

    /// Whether an open under this lease is on its way.
    pub(super) fn is_opening(&self, owner: (ClientGuid, LeaseKey)) -> bool {
        self.pending.values().any(|pending| pending.opens(owner))
    }
}
