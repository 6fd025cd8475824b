//! NFS 3 (RFC 1813), and the programs that go with it. All of them share the port of NFS 4.
//!
//! | program | module | state |
//! | --- | --- | --- |
//! | NFS | [`files`] | none that a client relies on: any node answers any request |
//! | NFSACL | [`files`], [`acl`] | none |
//! | MOUNT | [`mount`] | none |
//! | NLM, NSM | [`locks`] | locks, waits and deny modes are in the lease table, so a failover needs no reclaim |
//! | the port mapper | [`portmap`] | none |

mod acl;
mod attributes;
mod callback;
mod discovery;
mod files;
mod locks;
mod machine;
mod mount;
mod opens;
mod own_writes;
mod portmap;
mod replies;
mod rpcbind;
mod serving;
#[cfg(test)]
mod tests;

use std::net::SocketAddr;
use std::ops::RangeInclusive;
use std::sync::Arc;

use ::files::budget::Memory;
use xxhash_rust::xxh3::Xxh3;

pub(crate) use self::discovery::Discovery;
pub(crate) use self::locks::{Followers, LockOrder};
pub(crate) use self::machine::Machines;
pub(crate) use self::portmap::PORTMAP_PORT;
use self::serving::Incoming;
use crate::connection::Peer;
use crate::credential::Credential;
use crate::life::Life;
use crate::onc::{self, Auth, AuthError};
use crate::status::Status;
use crate::xdr::Reader;

/// The bytes of a request that go into its hash. Only a WRITE has more, and its XID, file and
/// offset tell it from others.
const HASHED_BYTES_MAX: usize = 8192;

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Program {
    Portmap = 100_000,
    Nfs = 100_003,
    Mount = 100_005,
    Nlm = 100_021,
    Nsm = 100_024,
    Acl = 100_227,
}

impl Program {
    pub(crate) fn with_number(number: u32) -> Option<Program> {
        let all = [Program::Portmap, Program::Nfs, Program::Mount, Program::Nlm, Program::Nsm, Program::Acl];
        all.into_iter().find(|program| program.number() == number)
    }

    fn number(self) -> u32 {
        self as u32
    }

    fn versions(self) -> RangeInclusive<u32> {
        match self {
            Program::Portmap => 2..=4,
            Program::Nfs => 3..=4,
            Program::Mount | Program::Acl => 3..=3,
            Program::Nlm => 4..=4,
            Program::Nsm => 1..=1,
        }
    }
}

#[derive(Debug, Clone, Copy)]
pub(crate) struct Procedure {
    pub(crate) program: Program,
    pub(crate) version: u32,
    pub(crate) number: u32,
}

impl Procedure {
    /// True if the call may come from a client that no share admits. Programs such as `showmount` use
    /// no privileged port, and MOUNT has an error of its own for a stranger.
    pub(crate) fn is_open_to_stranger(self, life: &Life, client: SocketAddr) -> bool {
        match self.program {
            _ if self.number == 0 => true,
            Program::Portmap | Program::Mount | Program::Nsm => true,
            Program::Nlm => locks::is_release(self.number) && life.takes_releases_from(client),
            Program::Nfs | Program::Acl => false,
        }
    }
}

/// The reason for which a call has no [`Operation`].
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Undecodable {
    Version,
    Procedure,
    Arguments,
}

impl From<Status> for Undecodable {
    fn from(_: Status) -> Undecodable {
        Undecodable::Arguments
    }
}

impl Undecodable {
    fn reply(self, xid: u32, program: Program) -> Vec<u8> {
        match self {
            Undecodable::Version => onc::no_version(xid, &program.versions()),
            Undecodable::Procedure => onc::no_procedure(xid),
            Undecodable::Arguments => onc::garbage(xid),
        }
    }
}

#[derive(Debug)]
pub(crate) enum Operation {
    Null,
    Portmap(portmap::Query),
    Mount(mount::Query),
    File(files::Request),
    Lock(locks::Request),
    Reboot(locks::Reboot),
}

impl Operation {
    pub(crate) fn decode(procedure: Procedure, from: &mut Reader) -> Result<Operation, Undecodable> {
        let Procedure { program, version, number } = procedure;
        if !program.versions().contains(&version) {
            return Err(Undecodable::Version);
        }
        Ok(match (program, number) {
            (_, 0) => Operation::Null,
            (Program::Portmap, _) => Operation::Portmap(portmap::Query::decode(version, number, from)?),
            (Program::Mount, _) => Operation::Mount(mount::Query::decode(number, from)?),
            (Program::Nfs, _) => Operation::File(files::Request::decode(number, from)?),
            (Program::Acl, _) => Operation::File(files::Request::decode_acl(number, from)?),
            (Program::Nlm, locks::FREE_ALL) => Operation::Reboot(locks::Reboot::decode_free_all(from)?),
            (Program::Nlm, _) => Operation::Lock(locks::Request::decode(number, from)?),
            (Program::Nsm, locks::SM_NOTIFY) => Operation::Reboot(locks::Reboot::decode_notify(from)?),
            (Program::Nsm, _) => return Err(Undecodable::Procedure),
        })
    }
}

/// A decoded call.
#[derive(Debug)]
pub(crate) struct Request {
    xid: u32,
    credential: Credential,
    operation: Operation,
    /// A repeat of the call has the same hash, at any node.
    hash: u64,
    /// The place of a lock request among those of its process.
    turn: Option<locks::Turn>,
}

impl Request {
    /// The connection's reader calls this, so lock requests get their turns in the order in which
    /// they came. The error is the whole reply.
    pub(crate) fn check(
        life: &Life,
        peer: &Peer,
        xid: u32,
        procedure: Procedure,
        auth: Auth,
        mut body: Reader,
    ) -> Result<Request, Vec<u8>> {
        let client = peer.client.ip();
        if (procedure.program == Program::Portmap) != (peer.server_port == PORTMAP_PORT) {
            return Err(onc::no_program(xid));
        }
        // A client first probes for the versions. Any other request names a share, which decides.
        // A stranger gets as far as MOUNT, whose refusal its client can explain.
        let is_probe = procedure.program == Program::Nfs && procedure.number == 0;
        if is_probe && !life.offers_nfs3_to(client) && life.exports_any_to(peer.client) {
            if procedure.version == 3 {
                life.warn_of_nfs3(client, None);
            }
            return Err(onc::no_version(xid, &(4..=4)));
        }
        let Auth::Plain(credential) = auth else { return Err(onc::denied(xid, AuthError::BadCredential)) };
        let mut hash = Xxh3::new();
        hash.update([xid, procedure.number, credential.claimed_uid()].map(u32::to_be_bytes).as_flattened());
        hash.update(&body.rest()[..body.rest().len().min(HASHED_BYTES_MAX)]);
        let operation = Operation::decode(procedure, &mut body).map_err(|fault| fault.reply(xid, procedure.program))?;
        let turn =
            if let Operation::Lock(request) = &operation { Some(life.lock_order.enter(client, request.process())) } else { None };
        Ok(Request { xid, credential, operation, hash: hash.digest(), turn })
    }

    /// Returns the reply, and the memory that counts until the reply is sent. None if the client
    /// has to send the same request again.
    pub(crate) async fn answer(self, life: Arc<Life>, peer: Arc<Peer>) -> Option<(Vec<u8>, Option<Memory>)> {
        let Request { xid, credential, operation, hash, turn } = self;
        let incoming = Incoming { life, peer, credential: Arc::new(credential), xid, hash };
        let results = match operation {
            Operation::Null => Vec::new(),
            Operation::Portmap(query) => query.answer(incoming.life.config.listen, incoming.peer.server),
            Operation::Mount(query) => Box::pin(query.answer(&incoming)).await?,
            Operation::File(request) => return Box::pin(request.answer(&incoming)).await,
            Operation::Lock(request) => Box::pin(request.answer(&incoming, turn)).await?,
            Operation::Reboot(reboot) => {
                incoming.life.note_reboot(incoming.peer.client, &reboot).await.ok()?;
                Vec::new()
            }
        };
        Some(([onc::success(xid), results].concat(), None))
    }
}
