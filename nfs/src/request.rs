//! Checks a call's credential, runs the call, and protects its reply.

use std::io;
use std::sync::Arc;

use files::budget::Memory;
use identity::domain::Domain;

use crate::compound::{self, Arguments};
use crate::connection::Peer;
use crate::credential::Credential;
use crate::gss::{Procedure, Refused, Verified};
use crate::life::Life;
use crate::onc::{self, Auth, AuthError, Call};
use crate::v3;
use crate::xdr::Reader;

/// A call whose credential the server has checked.
#[derive(Debug)]
pub(crate) enum Request {
    /// The header alone has decided on this reply.
    Answered(Vec<u8>),
    Plain {
        xid: u32,
        credential: Credential,
    },
    V3(Box<v3::Request>),
    Logon {
        xid: u32,
        domain: Domain,
    },
    Protected {
        xid: u32,
        is_null: bool,
        call: Verified,
    },
}

impl Request {
    /// Checks a credential. The connection's reader calls this, so sequence numbers come in order.
    ///
    /// A replay must get no reply, and a client of NFSv4 repeats a call only on a new connection.
    /// So a replay is an error, which ends the connection (RFC 8881, 2.9.2).
    pub(crate) fn check(life: &Life, peer: &Peer, call: Call, body: &Reader) -> io::Result<Request> {
        let Call { xid, is_null, auth, of_v3 } = call;
        if let Some(procedure) = of_v3 {
            let checked = v3::Request::check(life, peer, xid, procedure, auth, body.clone());
            return Ok(checked.map_or_else(Request::Answered, |request| Request::V3(Box::new(request))));
        }
        let header = match auth {
            Auth::Plain(credential) => return Ok(Request::Plain { xid, credential }),
            Auth::Gss(header) => header,
        };
        let Some(domain) = life.kerberos_domain() else { return Ok(Request::Answered(onc::denied(xid, AuthError::BadCredential))) };
        if header.procedure == Procedure::Init {
            return Ok(Request::Logon { xid, domain });
        }
        match life.contexts.verify(&header) {
            Ok(call) => Ok(Request::Protected { xid, is_null, call }),
            Err(Refused::Denied(error)) => Ok(Request::Answered(onc::denied(xid, error))),
            Err(Refused::Replay) => Err(io::Error::other("a call has a used or outdated sequence number of RPCSEC_GSS")),
        }
    }

    /// Returns the reply, and the memory that counts until the reply is sent. None if the client
    /// has to send the same request again.
    pub(crate) async fn answer(
        self,
        life: Arc<Life>,
        peer: Arc<Peer>,
        body: Reader,
        length: usize,
    ) -> Option<(Vec<u8>, Option<Memory>)> {
        Some(match self {
            Request::V3(request) => return Box::pin(request.answer(life, peer)).await,
            Request::Answered(reply) => (reply, None),
            Request::Plain { xid, credential } => {
                Box::pin(compound::run(life, peer, credential, Arguments { xid, from: body, length })).await
            }
            Request::Logon { xid, domain } => (Box::pin(life.contexts.create(&domain, peer.client.ip(), xid, body)).await, None),
            // Linux does not protect the empty arguments of RPCSEC_GSS_DESTROY.
            Request::Protected { xid, is_null: true, call } => (call.reply(onc::success(xid)).await, None),
            Request::Protected { xid, call, .. } => {
                let (plain, memory) = match call.arguments(body).await {
                    Some(from) => Box::pin(compound::run(life, peer, call.credential(), Arguments { xid, from, length })).await,
                    None => (onc::garbage(xid), None),
                };
                (call.reply(plain).await, memory)
            }
        })
    }
}
