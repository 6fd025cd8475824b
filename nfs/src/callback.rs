//! The back channel of a session (RFC 8881, 2.10.3.1 and 20). The server calls the client through a connection that the client has opened.

use std::net::IpAddr;
use std::sync::{Arc, Weak};
use std::time::Duration;

use parking_lot::Mutex;

use crate::client::ClientId;
use crate::connection::Peer;
use crate::handle::FileHandle;
use crate::onc::{AUTH_NONE, AUTH_SYS, RPCSEC_GSS};
use crate::op::CallbackOp;
use crate::session::SessionId;
use crate::state::StateId;
use crate::status::{Result, Status};
use crate::xdr::{Reader, Writer};

/// A connection on which the client does not answer for so long counts as broken.
const ANSWER_WITHIN: Duration = Duration::from_secs(10);
/// The flags of SEQUENCE that make a client bind a connection again, and make a new session.
const PATH_DOWN_FOR_SESSION: u32 = 0x200;
const FAULT: u32 = 0x400;

/// The RPC program that a client serves, and the opaque_auth that it wants in each call. None if it accepts no flavor that the server has.
#[derive(Debug, Clone, Default)]
pub(crate) struct Program {
    pub(crate) number: u32,
    pub(crate) credential: Option<Vec<u8>>,
}

impl Program {
    /// Reads the program's number, and the credentials that the client accepts (callback_sec_parms4).
    pub(crate) fn decode(from: &mut Reader) -> Result<Program> {
        let one = |from: &mut Reader| {
            let (flavor, mut body, mut credential) = (from.u32()?, Vec::new(), Vec::new());
            match flavor {
                AUTH_NONE => {}
                AUTH_SYS => {
                    body.u32(from.u32()?).bytes(&from.bytes(255)?).u32(from.u32()?).u32(from.u32()?);
                    let gids = from.list(16, Reader::u32)?;
                    gids.iter().fold(body.count(gids.len()), |body, gid| body.u32(*gid));
                }
                // Linux offers AUTH_SYS even on a mount with Kerberos, and refuses RPCSEC_GSS.
                RPCSEC_GSS => return from.u32().and_then(|_| from.bytes(1024)).and_then(|_| from.bytes(1024)).map(|_| None),
                _ => return Err(Status::BADXDR),
            }
            credential.u32(flavor).bytes(&body);
            Ok(Some(credential))
        };
        Ok(Program { number: from.u32()?, credential: from.list(16, one)?.into_iter().flatten().next() })
    }
}

/// A request to a client.
#[derive(Debug, Clone, Copy)]
pub(crate) enum Callback<'a> {
    Recall(StateId, FileHandle),
    /// The lock that this owner waits for is free.
    NotifyLock(FileHandle, ClientId, &'a [u8]),
}

#[derive(Debug, Default)]
struct Path {
    program: Program,
    peers: Vec<Weak<Peer>>,
    /// The client has bound a connection at some time, so it expects callbacks.
    was_bound: bool,
    /// The client counts the callbacks differently.
    is_out_of_step: bool,
}

impl Path {
    fn peer(&self) -> Option<Arc<Peer>> {
        let is_usable = self.program.credential.is_some() && !self.is_out_of_step;
        self.peers.iter().rev().filter_map(Weak::upgrade).find(|peer| is_usable && peer.is_open())
    }
}

#[derive(Debug)]
pub(crate) struct BackChannel {
    minor_version: u32,
    path: Mutex<Path>,
    /// The sequence number of the last callback in the only slot.
    slot: tokio::sync::Mutex<u32>,
}

impl BackChannel {
    pub(crate) fn new(minor_version: u32, program: Program) -> BackChannel {
        BackChannel { minor_version, path: Path { program, ..Path::default() }.into(), slot: 0.into() }
    }

    pub(crate) fn set_program(&self, program: Program) {
        self.path.lock().program = program;
    }

    /// Begins or ends the use of a connection for callbacks.
    pub(crate) fn bind(&self, peer: &Arc<Peer>, is_used: bool) {
        let mut path = self.path.lock();
        path.peers.retain(|other| other.upgrade().is_some_and(|other| other.is_open() && !Arc::ptr_eq(&other, peer)));
        path.peers.extend(is_used.then(|| Arc::downgrade(peer)));
        path.was_bound |= is_used;
    }

    /// Gives up the connections from an address that the client has left. They still look open,
    /// because the client could not close them.
    pub(crate) fn unbind_from(&self, address: IpAddr) {
        self.path.lock().peers.retain(|peer| peer.upgrade().is_some_and(|peer| peer.client.ip() != address));
    }

    pub(crate) fn is_up(&self) -> bool {
        self.path.lock().peer().is_some()
    }

    pub(crate) fn was_bound(&self) -> bool {
        self.path.lock().was_bound
    }

    /// The flags of SEQUENCE that ask the client to repair the channel.
    pub(crate) fn flags(&self) -> u32 {
        let path = self.path.lock();
        match path.was_bound && path.program.credential.is_some() && path.peer().is_none() {
            true if path.is_out_of_step => FAULT,
            true => PATH_DOWN_FOR_SESSION,
            false => 0,
        }
    }

    /// Returns the client's result. None if the client has not carried the callback out, as far as the server knows.
    pub(crate) async fn call(&self, session: SessionId, callback: Callback<'_>) -> Option<Status> {
        let mut last = self.slot.lock().await;
        let (peer, program) = {
            let path = self.path.lock();
            (path.peer()?, path.program.clone())
        };
        let (xid, number, mut out) = (rand::random(), last.wrapping_add(1), Vec::new());
        // The record mark, and a call of CB_COMPOUND without a verifier.
        [0, xid, 0, 2, program.number, 1, 1].into_iter().fold(&mut out, Writer::u32).fixed(&program.credential?).u64(0);
        out.bytes(&[]).u32(self.minor_version).u32(0).count(2);
        out.u32(CallbackOp::Sequence.code()).fixed(&session).u32(number).u32(0).u32(0).flag(false).count(0);
        match callback {
            Callback::Recall(state, file) => {
                state.encode(out.u32(CallbackOp::Recall.code()));
                out.flag(false).bytes(&file.encode())
            }
            Callback::NotifyLock(file, client, owner) => {
                out.u32(CallbackOp::NotifyLock.code()).bytes(&file.encode()).u64(client.number).bytes(owner)
            }
        };
        let Some(reply) = peer.call(xid, out, ANSWER_WITHIN).await else {
            // The next callback has the same number. If the client has got this one, it says so then.
            self.bind(&peer, false);
            return None;
        };
        match results(reply).ok()? {
            (Status::OK, status) => {
                *last = number;
                return Some(status);
            }
            (Status::RETRY_UNCACHED_REP | Status::SEQ_FALSE_RETRY, _) => *last = number,
            (Status::SEQ_MISORDERED, _) => self.path.lock().is_out_of_step = true,
            _ => {}
        }
        None
    }
}

/// The results of CB_SEQUENCE and of the whole callback, from a reply behind its xid and type.
fn results(mut reply: Reader) -> Result<(Status, Status)> {
    let (is_denied, _flavor, _verifier, failure) = (reply.u32()?, reply.u32()?, reply.bytes(400)?, reply.u32()?);
    Status::SERVERFAULT.when(is_denied != 0 || failure != 0)?;
    let (status, _tag, count) = (Status(reply.u32()?), reply.bytes(1024)?, reply.u32()?);
    Ok((if count == 0 { status } else { reply.u32().and_then(|_| reply.u32()).map(Status)? }, status))
}
