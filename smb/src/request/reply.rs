//! Responses: linked into a compound, signed by the channel, sealed by the session (MS-SMB2 3.3.4.1).

use std::sync::Arc;

use files::budget::Memory;
use lease::SessionId;

use super::once::Records;
use super::{Context, Related};
use crate::connection::{Connection, Held, Underway};
use crate::crypto::{Opener, Signer};
use crate::inbound::Seals;
use crate::life::OpeningGuard;
use crate::server_identity::LISTED_WHOLE;
use crate::session::Session;
use crate::wire::error::ErrorResponse;
use crate::wire::header::HEADER_LENGTH;
use crate::wire::{Command, Header, HeaderFlags, NtStatus, Target, frame};

/// The offset of the FileId's volatile half in the response to a CREATE (MS-SMB2 2.2.14).
const VOLATILE_ID_AT: usize = HEADER_LENGTH + 72;

/// An answer that is ready but for its signature.
#[derive(Debug)]
struct Reply {
    message: Vec<u8>,
    signed_by: Option<Arc<Signer>>,
    /// Breaks of what it tells of wait until it is among what is sent.
    opening: Option<OpeningGuard>,
}

/// What the requests of one frame pass on, each to the next.
#[derive(Debug)]
pub(crate) struct Compound {
    pub(super) related: Related,
    pub(super) records: Records,
    /// Sealed by this session.
    pub(super) sealed: Option<Arc<Session>>,
    /// Holds up what comes behind the frame on its connection.
    pub(super) underway: Option<Underway>,
    /// The node's memory for the answers. A READ keeps it while it waits for other clients.
    pub(super) memory: Memory,
    /// The answers so far. They go out before a later request waits.
    replies: Vec<Reply>,
}

impl Compound {
    pub(crate) fn new(sealed: Option<Arc<Session>>, underway: Underway, memory: Memory) -> Compound {
        Compound {
            related: Related::default(),
            records: Records::default(),
            sealed,
            underway: Some(underway),
            memory,
            replies: Vec::new(),
        }
    }

    pub(super) fn has_replies(&self) -> bool {
        !self.replies.is_empty()
    }

    /// True if the answers so far are more than one frame can carry.
    pub(crate) fn is_too_long(&self) -> bool {
        frame::prefix(self.replies.iter().map(|reply| reply.message.len()).sum()).is_err()
    }

    /// Sends the answers, and then lets those go on that have waited for them.
    pub(crate) fn send(self, connection: &Connection) {
        let (held, others) = self.underway.map(|underway| (underway.held, (underway.names, underway.unanswered))).unzip();
        connection.send_replies(self.replies, self.sealed.as_ref(), (held, self.memory));
        drop((others, self.records));
    }
}

impl Context {
    /// Puts the header in front of a handler's body, or makes an error response.
    pub(crate) fn respond(&mut self, answered: Result<NtStatus, NtStatus>, mut out: Vec<u8>) -> Vec<u8> {
        let status = answered.unwrap_or_else(|status| {
            out.truncate(HEADER_LENGTH);
            ErrorResponse::default().encode(&mut out);
            status
        });
        // What is related to a request that has no session has none either, and is refused (smb2.compound.invalid1, invalid2).
        let has_session = self.session.is_some() || self.header.command == Command::SessionSetup;
        self.compound.related.session_id = if has_session { self.header.session_id } else { 0 };
        if let Target::Sync { tree_id, .. } = self.header.target {
            self.compound.related.tree_id = tree_id;
        }
        let credits = if self.is_async() { 0 } else { self.connection.grant_credits(self.header.credits) };
        let mut head = Vec::with_capacity(HEADER_LENGTH);
        self.header.response(status, credits).encode(&mut head);
        out.splice(..HEADER_LENGTH, head);
        out
    }

    /// Ends the request, and adds its response to those of its frame. `alone` says that the frame has no other request.
    pub(crate) fn finish(mut self, mut message: Vec<u8>, alone: bool) -> Compound {
        self.connection.end_request(self.header.message_id);
        let mut signed_by = self.signer.take().filter(|_| self.header.flags.contains(HeaderFlags::SIGNED));
        // The hash is over what is sent: the answer to the first message of a connection that is being bound is signed.
        if let Some(signer) =
            signed_by.take_if(|_| alone && self.compound.sealed.is_none() && self.header.command == Command::SessionSetup)
        {
            sign(&signer, &mut message);
        }
        self.hash_response(&message);
        self.compound.replies.push(Reply { message, signed_by, opening: self.opening });
        self.compound
    }

    /// Notes in the unsent response to the related CREATE that this response has the whole listing.
    /// Any node can then tell the client that no entry is left.
    pub(crate) fn mark_as_listed_whole(&mut self) {
        let is_related = self.header.flags.contains(HeaderFlags::RELATED);
        // After an interim response, the client would get the handle without the entries.
        let Some(reply) = self.compound.replies.last_mut().filter(|_| is_related && self.last) else { return };
        let is_of_create = Header::decode(&reply.message).is_ok_and(|header| header.command == Command::Create);
        if let Some(volatile) = reply.message.get_mut(VOLATILE_ID_AT..).and_then(<[u8]>::first_chunk_mut).filter(|_| is_of_create) {
            *volatile = (u64::from_le_bytes(*volatile) | LISTED_WHOLE).to_le_bytes();
        }
    }

    /// True if the client may be told that the request waits (MS-SMB2 3.3.4.2). In the midst of a compound only CREATE says so, and SET_INFO never, as
    /// with Windows (smb2.compound_async).
    pub(super) fn has_interim(&self) -> bool {
        self.header.command != Command::SetInfo && (self.last || self.header.command == Command::Create)
    }

    /// Sends the answers so far and STATUS_PENDING, unless the client has had that.
    pub(super) fn send_interim(&mut self) {
        let Target::Sync { tree_id, .. } = self.header.target else { return };
        // What is related to it follows it there.
        self.compound.related.tree_id = tree_id;
        let (async_id, sealed) = (self.connection.make_async(self.header.message_id), self.compound.sealed.as_ref());
        self.connection.send_replies(std::mem::take(&mut self.compound.replies), sealed, Held::default());
        let credits = self.connection.grant_credits(self.header.credits);
        self.header.target = Target::Async { async_id };
        let mut message = Vec::new();
        self.header.response(NtStatus::PENDING, credits).encode(&mut message);
        ErrorResponse::default().encode(&mut message);
        self.connection.send_replies(vec![Reply { message, signed_by: None, opening: None }], sealed, Held::default());
    }

    /// Takes a response into the hash of 3.1.1: that of NEGOTIATE, and those of a logon after which another step follows (MS-SMB2 3.3.5.4,
    /// 3.3.5.5).
    fn hash_response(&self, response: &[u8]) {
        if self.header.command == Command::Negotiate {
            // One that was refused leaves no trace: the next begins anew.
            if self.connection.negotiated().is_none() {
                return;
            }
            self.connection.preauth.lock().update(response);
        } else if self.header.command == Command::SessionSetup {
            let mut setups = self.connection.setups.lock();
            if let Some(setup) = setups.get_mut(&SessionId::new(self.header.session_id)) {
                setup.preauth.update(response);
            }
        }
    }
}

impl Seals for Session {
    fn session_id(&self) -> u64 {
        self.id.get()
    }

    fn opener(&self) -> Option<&Opener> {
        Some(&self.keys.encryption.as_ref()?.opener)
    }
}

impl Connection {
    /// Links, signs, seals and sends what is ready.
    fn send_replies(&self, mut replies: Vec<Reply>, sealed: Option<&Arc<Session>>, held: Held) {
        let openings: Vec<OpeningGuard> = replies.iter_mut().filter_map(|reply| reply.opening.take()).collect();
        // The end of a connection cancels its requests. Their errors must not reach the client,
        // which would not repeat a request that has an answer.
        if self.has_ended() {
            return;
        }
        if openings.iter().any(OpeningGuard::is_outdated) {
            // The host took too long to open the file. When the client connects again it is told what it has then.
            tracing::info!(
                client = self.peer,
                "dropping the connection: a lease or oplock changed before its CREATE response was sent"
            );
            self.hand_over();
            return;
        }
        let (mut messages, signers): (Vec<_>, Vec<_>) = replies.into_iter().map(|reply| (reply.message, reply.signed_by)).unzip();
        frame::link(&mut messages);
        if sealed.is_none() {
            for (message, signer) in messages.iter_mut().zip(&signers) {
                if let Some(signer) = signer {
                    sign(signer, message);
                }
            }
        }
        let bytes = if let [only] = messages.as_mut_slice() { std::mem::take(only) } else { messages.concat() };
        if bytes.is_empty() {
            return;
        }
        let encryption = sealed.and_then(|session| session.keys.encryption.as_ref());
        let frame = encryption.map(|encryption| encryption.sealer.lock().seal(&bytes));
        let sent = match frame {
            None => self.send_frame(bytes, held),
            Some(Ok(frame)) => self.send_frame(frame, held),
            // No nonce is left: nothing may be sent any more under this key (MS-SMB2 3.3.4.1.4).
            Some(Err(_)) => {
                self.hand_over();
                return;
            }
        };
        // A client that is gone needs no answer.
        sent.ok();
    }
}

fn sign(signer: &Signer, message: &mut [u8]) {
    signer.sign(message).expect("what is sent has a header");
}
