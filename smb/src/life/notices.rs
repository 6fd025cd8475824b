//! What the lease table tells this server unasked: breaks to send and connections to drop.

use std::collections::VecDeque;
use std::collections::btree_map::{BTreeMap, Entry};
use std::sync::Arc;
use std::time::Duration;

use files::{Notice, Notices};
use lease::{Break, Caching, ConnectionId, Epoch, LeaseKey, OplockBreak};
use parking_lot::Mutex;
use tokio::time::timeout;

use super::Life;
use super::channels::Subject;
use super::opening::Lease;
use crate::connection::Unanswered;
use crate::open::{Open, SentBreak};
use crate::wire::header::Header;
use crate::wire::oplock_break::{self as wire, LeaseBreakFlags};

/// How long a break waits for responses that should come before it. Such a request may be waiting itself, for longer than that.
const RESPONSE_FIRST: Duration = Duration::from_millis(50);
/// How long it waits for the response of a CREATE that the table has granted, and that the host is still busy with, if the client has the lease from
/// before: it goes on caching meanwhile.
const HOST_WITHIN: Duration = Duration::from_secs(5);

/// Breaks that are held back for responses.
pub(super) type HeldBreaks = Mutex<BTreeMap<Line, VecDeque<HeldBreak>>>;

/// Breaks that stay in order.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub(super) enum Line {
    /// Those of a connection, of which none waits for long.
    Connection(ConnectionId),
    /// Those of a lease that the host is still busy with: breaks of other leases do not wait behind them.
    Lease(Lease),
}

/// A break that is held back.
#[derive(Debug)]
pub(super) struct HeldBreak {
    notice: Break,
    /// The log index that it came from.
    index: u64,
    /// The responses that its connection gets before it.
    answered: Option<Unanswered>,
}

impl Life {
    /// Carries out what the table says, until the life ends. Then no client may have a connection any more.
    pub(crate) async fn heed(self: Arc<Self>, mut notices: Notices) {
        while let Some(notice) = notices.recv().await {
            match notice {
                Notice::Break(notice, index) => self.tell_break(notice, index),
                Notice::OplockBreak(notice) => self.tell_oplock_break(notice),
                // The session of the service's own locks has no socket, and its other locks have to stay.
                Notice::EarlyOpenLost(connection) => {
                    self.connections_of(connection).iter().for_each(|connection| connection.hand_over());
                }
                Notice::Evicted(connection) => self.end_connection(connection),
                Notice::LeaseRevoked(lease, index) => {
                    self.opening.note_lease(lease, index);
                    self.told(lease.0, lease.1);
                }
                // No client is told: an acknowledgement that comes late is refused.
                Notice::OplockRevoked((session, open), index) => self.opening.note_oplock(session, open, index),
                Notice::ShareWithdrawn => self.drop_clients_of_withdrawn_shares(),
            }
        }
        self.drop_connections();
    }

    /// Sends a lease break notification (MS-SMB2 2.2.23.2), behind the response of an open that was granted the lease just now: a client that
    /// has not heard of a lease can not give it up. And behind what else its connection has asked for and is about to be told: whose own doing
    /// broke a directory's lease hears first that it is done.
    fn tell_break(self: &Arc<Self>, notice: Break, index: u64) {
        let (connection, lease) = (notice.to.connection, (notice.client, notice.key));
        let answered = self.connection(connection).and_then(|connection| connection.awaiting());
        let mut held = self.held.lock();
        let line = if held.contains_key(&Line::Lease(lease)) { Line::Lease(lease) } else { Line::Connection(connection) };
        match held.entry(line) {
            Entry::Occupied(mut behind) => behind.get_mut().push_back(HeldBreak { notice, index, answered }),
            Entry::Vacant(first) => {
                if answered.is_none() && !self.opening.asks(lease) {
                    drop(held);
                    self.send_break(&notice, index);
                } else {
                    first.insert(VecDeque::from([HeldBreak { notice, index, answered }]));
                    tokio::spawn(Arc::clone(self).tell_held(connection));
                }
            }
        }
    }

    /// The next break of a line, which ends with the last.
    fn next_held(&self, line: Line) -> Option<HeldBreak> {
        let mut held = self.held.lock();
        let next = held.get_mut(&line).and_then(VecDeque::pop_front);
        if next.is_none() {
            held.remove(&line);
        }
        next
    }

    /// Sends the breaks of a connection that are held back for responses, until none is.
    async fn tell_held(self: Arc<Self>, connection: ConnectionId) {
        while let Some(HeldBreak { notice, index, answered }) = self.next_held(Line::Connection(connection)) {
            let lease = (notice.client, notice.key);
            let responses = async {
                self.opening.until(|| !self.opening.asks(lease)).await;
                if let Some(answered) = answered {
                    answered.wait().await;
                }
            };
            let late = timeout(RESPONSE_FIRST, responses).await.is_err() && self.opening.has_granted(lease);
            if late || self.is_aside(lease) {
                self.set_aside(lease, HeldBreak { notice, index, answered: None });
            } else {
                // If the request is not answered yet it waits for something else, and its client has the lease from before.
                self.send_break(&notice, index);
            }
        }
    }

    /// Whether breaks of this lease wait for a host that takes long.
    fn is_aside(&self, lease: Lease) -> bool {
        self.held.lock().contains_key(&Line::Lease(lease))
    }

    /// Has a break wait for a host that takes long, and lets those of other leases pass.
    fn set_aside(self: &Arc<Self>, lease: Lease, aside: HeldBreak) {
        match self.held.lock().entry(Line::Lease(lease)) {
            Entry::Occupied(mut behind) => behind.get_mut().push_back(aside),
            Entry::Vacant(first) => {
                first.insert(VecDeque::from([aside]));
                tokio::spawn(Arc::clone(self).tell_aside(lease));
            }
        }
    }

    /// Sends the breaks of a lease once the CREATE that it was granted to is answered. A client that has it from before is told in time all the same;
    /// the response would be wrong then, and is not sent.
    async fn tell_aside(self: Arc<Self>, lease: Lease) {
        while let Some(HeldBreak { notice, index, .. }) = self.next_held(Line::Lease(lease)) {
            let answered = self.opening.until(|| !self.opening.has_granted(lease));
            if self.knows(lease) {
                timeout(HOST_WITHIN, answered).await.ok();
            } else {
                answered.await;
            }
            self.send_break(&notice, index);
        }
    }

    /// Whether a client has heard of a lease: it has something open under it.
    fn knows(&self, (client, key): Lease) -> bool {
        let sessions = self.sessions();
        sessions.of_client(client).any(|session| {
            let mut opens = session.opens_under(key).into_iter();
            opens.any(|open| !self.opening.has_opened(session.id, open))
        })
    }

    fn send_break(self: &Arc<Self>, notice: &Break, index: u64) {
        self.opening.note_lease((notice.client, notice.key), index);
        if notice.ack_by.is_some() {
            let mut told = self.told.lock();
            told.insert((notice.client, notice.key), notice.generation);
        }
        let mut message = Vec::new();
        Header::unsolicited_break().encode(&mut message);
        let mut flags = LeaseBreakFlags::empty();
        flags.set(LeaseBreakFlags::ACK_REQUIRED, notice.ack_by.is_some());
        let (current, new) = (notice.from.bits(), notice.into.bits());
        wire::LeaseBreak { epoch: notice.epoch.unwrap_or_default(), flags, key: notice.key, current, new }.encode(&mut message);
        let acknowledged = notice.ack_by.is_some().then_some(Subject::Lease(notice.client, notice.key));
        if !self.tell(notice.to.connection, message, acknowledged) {
            let (service, notice) = (Arc::clone(&self.service), notice.clone());
            tokio::spawn(async move { service.report_undeliverable(&notice).await });
        } else if acknowledged.is_some() && !self.knows((notice.client, notice.key)) {
            // This node has no open under the lease, so the open is stranded, or has just been closed.
            self.vouch_until_delivered(notice.to.connection, notice.client);
        }
    }

    /// Tells Linux to drop what it has cached under the lease of an open that it has lost. The
    /// table has forgotten that lease and its epoch, and Linux ignores a break with an old epoch.
    pub(crate) fn tell_lost_lease(&self, home: ConnectionId, key: LeaseKey) {
        let mut message = Vec::new();
        Header::unsolicited_break().encode(&mut message);
        wire::LeaseBreak {
            epoch: Epoch::new(u16::MAX),
            flags: LeaseBreakFlags::empty(),
            key,
            current: Caching::RWH.bits(),
            new: 0,
        }
        .encode(&mut message);
        self.tell(home, message, None);
    }

    /// Sends an oplock break notification (MS-SMB2 2.2.23.1), behind the response of the CREATE that the oplock was granted to.
    fn tell_oplock_break(self: &Arc<Self>, notice: OplockBreak) {
        if self.has_heard_of(&notice) {
            self.send_oplock_break(&notice);
            return;
        }
        let life = Arc::clone(self);
        tokio::spawn(async move {
            timeout(HOST_WITHIN, life.opening.until(|| life.has_heard_of(&notice))).await.ok();
            // No client has this oplock from before.
            life.opening.until(|| !life.opening.has_opened(notice.session, notice.open)).await;
            life.send_oplock_break(&notice);
        });
    }

    fn has_heard_of(&self, notice: &OplockBreak) -> bool {
        !self.opening.hides(notice.session, notice.open, self.broken(notice).is_some())
    }

    /// The open whose oplock it is, if requests find it.
    fn broken(&self, notice: &OplockBreak) -> Option<Arc<Open>> {
        self.session(notice.session)?.open(notice.open)
    }

    fn send_oplock_break(self: &Arc<Self>, notice: &OplockBreak) {
        if let Some(open) = self.broken(notice) {
            *open.last_break.lock() = Some(SentBreak { generation: notice.generation, ack_required: notice.ack_by.is_some() });
        }
        let mut message = Vec::new();
        Header::unsolicited_break().encode(&mut message);
        wire::OplockBreak { level: notice.into.to_byte(), file_id: self.identity.file_id(notice.open) }.encode(&mut message);
        let acknowledged = notice.ack_by.is_some().then_some(Subject::Oplock(notice.open));
        if self.tell(notice.to.connection, message, acknowledged) {
            return;
        }
        // No other connection can carry an oplock's break. So this connection counts as lost, and
        // its opens close or wait for their client.
        // A second report of the connection's end could overtake its handover.
        self.connections_of(notice.to.connection).iter().for_each(|connection| connection.end());
    }

    /// Drops a connection with all that its sessions have, or has the table know that it is gone. Does not wait: the notice that the life is
    /// over may be the next.
    fn end_connection(self: &Arc<Self>, id: ConnectionId) {
        let connections = self.connections_of(id);
        for connection in &connections {
            connection.end();
        }
        if connections.is_empty() {
            let life = Arc::clone(self);
            tokio::spawn(async move { life.service.disconnect(id).await });
        }
    }
}
