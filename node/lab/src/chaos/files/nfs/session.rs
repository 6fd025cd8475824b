//! The connection and the session of the NFS client, and the callbacks that the server sends over them.

use std::io;

use tokio::time::timeout;

use super::super::actor::{ADMIT_WITHIN, Route};
use super::super::check::Rule;
use super::Nfs;
use super::wire::{self, Operations, Results, status_name};

/// The flags of SEQUENCE that say that the server cannot call the client back.
const PATH_DOWN: u32 = 0x201;
/// The flags of SEQUENCE that say that the server has revoked an open, a lock or a delegation.
const REVOKED: u32 = 0x78;
/// The flag of `CREATE_SESSION` that asks for callbacks on the same connection.
const BACK_CHANNEL: u32 = 2;
/// The type of a message of ONC RPC that is no call.
const REPLY: u32 = 1;

/// The answer to `EXCHANGE_ID`.
#[derive(Debug, Clone, Copy)]
pub(super) struct Registration {
    client_id: u64,
    /// The sequence number of the next `CREATE_SESSION`.
    sequence: u32,
}

/// A session with one slot.
#[derive(Debug, Clone, Copy)]
pub(super) struct Session {
    id: [u8; 16],
    /// The sequence number of the next request. It stays until that request has a reply.
    sequence: u32,
}

fn refused(what: &str, status: u32) -> io::Error {
    io::Error::other(format!("{what} was answered {}", status_name(status)))
}

impl Nfs {
    /// Ends the connection. A client of the pool keeps its session, so that a node that has stayed replays its reply.
    pub(in super::super) fn leave_node(&mut self) {
        self.link = None;
        if self.actor.route != Route::Pool {
            (self.session, self.registration) = (None, None);
            self.actor.move_on();
        }
    }

    /// Ends the connection while a request has no answer. Like Linux, the client first repeats that
    /// in its old session, because the next node could not tell it from a new request otherwise.
    pub(super) fn leave_node_with_session(&mut self) {
        let session = self.session;
        self.leave_node();
        self.session = session;
    }

    /// Starts again as after a reboot, so that the next node ends the client's old sessions.
    pub(in super::super) fn reboot(&mut self) {
        (self.link, self.session, self.registration) = (None, None, None);
        (self.file, self.delegation, self.verifier) = (None, None, rand::random());
    }

    /// Tries once to connect to the client's present address, and to make a session unless it has one.
    pub(in super::super) async fn try_connect(&mut self) -> io::Result<()> {
        if self.link.is_none() {
            self.link = Some(self.actor.world.run.links.connect(self.actor.nfs_address()).await?);
        }
        if self.session.is_some() {
            return Ok(());
        }
        let made = async { timeout(ADMIT_WITHIN, self.make_session()).await? }.await;
        self.session.take_if(|_| made.is_err());
        made
    }

    /// Like Linux, the client first tries the id that it has. The next node finds its opens and locks by that id.
    async fn make_session(&mut self) -> io::Result<()> {
        let Registration { client_id, sequence } =
            if let Some(known) = self.registration { known } else { self.register().await? };
        let flags = if self.takes_callbacks { BACK_CHANNEL } else { 0 };
        let channel = [0, wire::MESSAGE_BYTES_MAX, wire::MESSAGE_BYTES_MAX, 8192, 16, 1, 0];
        let create = Operations::default().then(wire::CREATE_SESSION).long(client_id).words(&[sequence, flags]);
        // The program number of the callbacks follows the channels. Callbacks need no credentials.
        let (status, mut results) = self.compound(&create.words(&channel).words(&channel).words(&[0x4000_0000, 1, 0])).await?;
        self.registration.take_if(|_| ["STALE_CLIENTID", "SEQ_MISORDERED"].contains(&status_name(status).as_str()));
        let id = results.of(wire::CREATE_SESSION).and_then(Results::fixed).ok_or_else(|| refused("CREATE_SESSION", status))?;
        self.registration = Some(Registration { client_id, sequence: sequence.wrapping_add(1) });
        self.session = Some(Session { id, sequence: 1 });
        match self.in_sequence(&Operations::default().then(wire::RECLAIM_COMPLETE).words(&[0])).await? {
            (status, Some(_)) if status == 0 || status_name(status) == "COMPLETE_ALREADY" => Ok(()),
            (status, _) => Err(refused("RECLAIM_COMPLETE", status)),
        }
    }

    async fn register(&mut self) -> io::Result<Registration> {
        let owner = format!("{} {}", self.actor.world.run.top, self.actor.name);
        let register = Operations::default().then(wire::EXCHANGE_ID).long(self.verifier).opaque(owner.as_bytes());
        let (status, mut results) = self.compound(&register.words(&[0, 0, 0])).await?;
        let mut decode = || Some(Registration { client_id: results.of(wire::EXCHANGE_ID)?.long()?, sequence: results.word()? });
        decode().ok_or_else(|| refused("EXCHANGE_ID", status))
    }

    /// Returns the status, and the results behind that of SEQUENCE. There are none if SEQUENCE has failed.
    pub(super) async fn in_sequence(&mut self, operations: &Operations) -> io::Result<(u32, Option<Results>)> {
        let Session { id, sequence } = self.session.ok_or(io::ErrorKind::NotConnected)?;
        let all = Operations::default().then(wire::SEQUENCE).fixed(&id).words(&[sequence, 0, 0, 0]);
        let (status, mut results) = self.compound(&all.followed_by(operations)).await?;
        let has_run = results.skip(4).and_then(Results::word) == Some(0);
        let Some(flags) = results.skip(32).and_then(Results::word).filter(|_| has_run) else { return Ok((status, None)) };
        self.session = Some(Session { id, sequence: sequence.wrapping_add(1) });
        if flags & REVOKED != 0 {
            self.actor.note_test(Rule::LostHandle, "", Some("is told that an open, a lock or a delegation is revoked".to_owned()));
        }
        if flags & PATH_DOWN != 0 && self.takes_callbacks {
            let bind = Operations::default().then(wire::BIND_CONN_TO_SESSION).fixed(&id).words(&[3, 0]);
            // The reply above stands. After a refusal the server sets the flag again.
            if self.compound(&bind).await.is_err() {
                self.leave_node();
            }
        }
        Ok((status, Some(results)))
    }

    /// Sends a COMPOUND, and answers callbacks until its reply is there. Returns its status and its results.
    async fn compound(&mut self, operations: &Operations) -> io::Result<(u32, Results)> {
        let (link, xid) = (self.link.as_mut().ok_or(io::ErrorKind::NotConnected)?, rand::random());
        link.send(wire::LAST_FRAGMENT, &operations.call(xid, self.minor_version)).await?;
        loop {
            let mut message = Results::new(link.receive().await?);
            let (number, kind) = message.word().zip(message.word()).ok_or(io::ErrorKind::InvalidData)?;
            if kind != REPLY {
                let recall = Recall::decode(&mut message).ok_or(io::ErrorKind::InvalidData)?;
                let known = self.delegation.as_mut().filter(|delegation| delegation.state[4..] == recall.state[4..]);
                let status = known.map_or(wire::BAD_STATEID, |delegation| {
                    delegation.is_recalled = true;
                    0
                });
                link.send(wire::LAST_FRAGMENT, &recall.reply(number, status)).await?;
            } else if number == xid {
                // The header of the reply precedes the status. The empty tag and the number of results follow it.
                let status = message.skip(16).and_then(Results::word).filter(|_| message.skip(8).is_some());
                return Ok((status.ok_or_else(|| io::Error::other("the server has rejected the call"))?, message));
            }
        }
    }
}

/// A `CB_COMPOUND` with `CB_SEQUENCE` and `CB_RECALL`. The client waits for no lock, so it gets no other callback.
struct Recall {
    /// The session, the sequence number and the slot.
    slot: [u8; 24],
    state: [u8; 16],
}

impl Recall {
    /// Reads a call without credentials or a tag, behind its xid and its type.
    fn decode(call: &mut Results) -> Option<Recall> {
        let slot = (call.skip(48)?.word()? == wire::CB_SEQUENCE).then(|| call.fixed())??;
        let state = (call.skip(12)?.word()? == wire::CB_RECALL).then(|| call.fixed())??;
        Some(Recall { slot, state })
    }

    fn reply(&self, xid: u32, status: u32) -> Vec<u8> {
        let head = Operations::default().words(&[xid, REPLY, 0, 0, 0, 0, status, 0, 2, wire::CB_SEQUENCE, 0]);
        head.fixed(&self.slot).words(&[0, 0, wire::CB_RECALL, status]).into_bytes()
    }
}
