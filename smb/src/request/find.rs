//! Which session a request came in, and whether that has signed it (MS-SMB2 3.3.5.2.4, 3.3.5.2.9).

use std::sync::Arc;

use lease::SessionId;

use super::Context;
use crate::connection::Connection;
use crate::crypto::Signer;
use crate::life::Life;
use crate::session::Session;
use crate::wire::lock::{LockFlags, LockRequest};
use crate::wire::{Command, Header, HeaderFlags, NtStatus, Target};

impl Context {
    /// Finds the session and the tree, and checks the signature (MS-SMB2 3.3.5.2.4, 3.3.5.2.9, 3.3.5.2.11).
    pub(crate) fn find_session(&mut self, message: &[u8]) -> Result<(), NtStatus> {
        if self.header.flags.contains(HeaderFlags::RELATED) {
            if self.compound.related.session_id == 0 {
                return Err(NtStatus::INVALID_PARAMETER);
            }
            self.header.session_id = self.compound.related.session_id;
            if let Target::Sync { tree_id, .. } = &mut self.header.target {
                *tree_id = self.compound.related.tree_id;
            }
        }
        if self.header.command == Command::SessionSetup {
            return self.find_logon(message);
        }
        if self.header.command == Command::Negotiate
            || self.header.command == Command::Echo && self.header.session_id == 0
            || self.header.command == Command::Ioctl && self.header.session_id == 0 && self.life.config.test_controls
        {
            return Ok(());
        }
        let id = SessionId::new(self.header.session_id);
        let Some(session) = self.life.session(id) else {
            self.note_signer(self.connection.past_signer(id), message);
            return Err(NtStatus::USER_SESSION_DELETED);
        };
        if let Some(channel) = session.channel(self.connection.id) {
            return self.take_session(session, channel.signer, message);
        }
        self.note_signer(session.signer_of_binds(), message);
        Err(NtStatus::USER_SESSION_DELETED)
    }

    /// Notes the session that a request came in, if it may have come in it.
    fn take_session(&mut self, session: Arc<Session>, signer: Arc<Signer>, message: &[u8]) -> Result<(), NtStatus> {
        match &self.compound.sealed {
            Some(by) if by.id != session.id => return Err(NtStatus::ACCESS_DENIED),
            Some(_) => {}
            None => check_signature(&session, self.signer.insert(signer), &self.header, message)?,
        }
        let expired = session.has_expired() && !outlasts_ticket(self.header.command, message);
        self.session = Some(session);
        if expired { Err(NtStatus::NETWORK_SESSION_EXPIRED) } else { Ok(()) }
    }

    /// Finds the session of a SESSION_SETUP, if it is about one that exists. One that a connection is not bound to yet signs what is to bind it;
    /// what is not signed so is not about it (MS-SMB2 3.3.5.5).
    fn find_logon(&mut self, message: &[u8]) -> Result<(), NtStatus> {
        let id = SessionId::new(self.header.session_id);
        let Some(session) = self.life.session(id) else {
            // A client that requires signing would not believe an unsigned USER_SESSION_DELETED.
            self.note_signer(self.connection.past_signer(id), message);
            return Ok(());
        };
        if let Some(channel) = session.channel(self.connection.id) {
            return self.take_session(session, channel.signer, message);
        }
        self.note_signer(session.signer_of_binds(), message);
        Ok(())
    }

    /// Notes who has signed what came, be it in a session that has ended or that the connection is not bound to: the answer is signed likewise.
    fn note_signer(&mut self, signer: Option<Arc<Signer>>, message: &[u8]) {
        self.signer = signer.filter(|signer| self.header.flags.contains(HeaderFlags::SIGNED) && signer.verify(message));
    }

    /// True if the next request is as well protected as this one.
    pub(crate) fn is_next_authentic(&self) -> bool {
        let is_signed =
            || self.signer.as_ref().zip(self.following.first()).is_some_and(|(signer, (_, message))| signer.verify(message));
        self.compound.sealed.is_some() || !self.header.flags.contains(HeaderFlags::SIGNED) || is_signed()
    }

    /// Whether a request to bind its connection is signed by the session that it names.
    pub(crate) fn is_signed(&self) -> bool {
        self.signer.is_some()
    }
}

/// True for the requests with which a client logs on again, gives something up or tests the connection (MS-SMB2 3.3.5.2.9).
fn outlasts_ticket(command: Command, message: &[u8]) -> bool {
    let unlocks = |request: LockRequest| request.locks.first().is_some_and(|lock| lock.flags.contains(LockFlags::UNLOCK));
    matches!(command, Command::SessionSetup | Command::Logoff | Command::Close | Command::Echo)
        || command == Command::Lock && LockRequest::decode(message).is_ok_and(unlocks)
}

/// Checks that who has to sign has signed (MS-SMB2 3.3.5.2.4).
pub(crate) fn check_signature(session: &Session, signer: &Signer, header: &Header, message: &[u8]) -> Result<(), NtStatus> {
    if header.flags.contains(HeaderFlags::SIGNED) {
        return if signer.verify(message) { Ok(()) } else { Err(NtStatus::ACCESS_DENIED) };
    }
    if session.signing_required { Err(NtStatus::ACCESS_DENIED) } else { Ok(()) }
}

/// A session of this connection.
pub(crate) fn session_of(life: &Life, connection: &Connection, id: u64) -> Option<Arc<Session>> {
    life.session(SessionId::new(id)).filter(|session| session.channel(connection.id).is_some())
}

/// Who may seal what comes on this connection. The keys of who has not said who he is are as good as none: alone on a connection he seals nothing
/// (smb2.session.anon-encryption1, -3).
pub(crate) fn sealing_session(life: &Life, connection: &Connection, id: u64) -> Option<Arc<Session>> {
    session_of(life, connection, id).filter(|session| !session.is_anonymous() || life.has_user(connection.id))
}
