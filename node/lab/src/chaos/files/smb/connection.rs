//! One connection of SMB 3.0.2 with a session on one share.

use std::collections::VecDeque;
use std::io;
use std::ops::Range;

use lease::ClientGuid;
use smb_wire::wire::negotiate::{Capabilities, Dialect, NegotiateRequest, SecurityMode};
use smb_wire::wire::session_setup::{SessionSetupFlags, SessionSetupRequest, SessionSetupResponse};
use smb_wire::wire::tree_connect::{TreeConnectFlags, TreeConnectRequest};
use smb_wire::wire::{Command, Header, HeaderFlags, NtStatus, Target};

use super::super::actor::Actor;
use super::super::link::Link;
use super::logon;

const CAPABILITIES: Capabilities = Capabilities::LEASING
    .union(Capabilities::LARGE_MTU)
    .union(Capabilities::DIRECTORY_LEASING)
    .union(Capabilities::PERSISTENT_HANDLES);
/// Each request of a compound begins at a multiple of this.
const ALIGNMENT: usize = 8;
/// Where a header has the distance to the next request of its compound.
const NEXT_COMMAND: Range<usize> = 20..24;

/// A command, and a function that appends the body of the request to its header.
pub(super) type Request<'a> = (Command, &'a (dyn Fn(&mut Vec<u8>) + Sync));

#[derive(Debug)]
pub(super) struct Connection {
    link: Link,
    /// The answers of a compound that no caller has taken yet.
    answers: VecDeque<(Header, Vec<u8>)>,
    message_id: u64,
    session_id: u64,
    tree_id: u32,
}

impl Connection {
    /// Logs on, and connects to the share. The new session replaces `session`, and its id is stored there.
    pub(super) async fn open(actor: &Actor, client_guid: ClientGuid, session: &mut u64) -> io::Result<Connection> {
        let (address, run) = (actor.smb_address(), &actor.world.run);
        let link = run.links.connect(address).await?;
        let mut connection = Connection { link, answers: VecDeque::new(), message_id: 0, session_id: 0, tree_id: 0 };
        let (security_mode, capabilities, dialects) = (SecurityMode::SIGNING_ENABLED, CAPABILITIES, vec![Dialect::SMB_3_0_2]);
        let negotiate = NegotiateRequest { security_mode, capabilities, client_guid, dialects, contexts: Vec::new() };
        connection.set_up((Command::Negotiate, &|message| negotiate.encode(message))).await?;
        let answer = connection.set_up_session(logon::NEGOTIATE, *session).await?;
        let challenge = SessionSetupResponse::decode(&answer).map_err(io::Error::other)?.security_buffer;
        let users = &run.cluster.users;
        let user = if actor.is_stranger { &users.stranger } else { &users.owner };
        let proof = logon::authenticate(user, &users.nt_hash, challenge).ok_or(io::ErrorKind::InvalidData)?;
        connection.set_up_session(&proof, *session).await?;
        *session = connection.session_id;
        let path = format!(r"\\{}\{}", address.ip(), actor.world.share);
        let tree = TreeConnectRequest { flags: TreeConnectFlags::empty(), path };
        let (header, _) = connection.set_up((Command::TreeConnect, &|message| tree.encode(message))).await?;
        connection.tree_id = header.target.tree_id().unwrap_or_default();
        Ok(connection)
    }

    async fn set_up_session(&mut self, security_buffer: &[u8], previous_session_id: u64) -> io::Result<Vec<u8>> {
        let (flags, security_mode, capabilities) = (SessionSetupFlags::empty(), SecurityMode::SIGNING_ENABLED, CAPABILITIES);
        let setup = SessionSetupRequest { flags, security_mode, capabilities, previous_session_id, security_buffer };
        let (header, answer) = self.set_up((Command::SessionSetup, &|message| setup.encode(message))).await?;
        self.session_id = header.session_id;
        Ok(answer)
    }

    async fn set_up(&mut self, request: Request<'_>) -> io::Result<(Header, Vec<u8>)> {
        let id = self.send(&[request], false).await?.start;
        loop {
            let (header, message) = self.receive().await?;
            match header.status {
                status if header.message_id != id || status == NtStatus::PENDING => {}
                NtStatus::SUCCESS | NtStatus::MORE_PROCESSING_REQUIRED => return Ok((header, message)),
                status => return Err(io::Error::other(format!("{:?} was answered {status}", request.0))),
            }
        }
    }

    pub(super) fn has_ended(&mut self) -> bool {
        self.link.has_ended()
    }

    /// Sends one request, or several as a related compound. Returns their message ids.
    pub(super) async fn send(&mut self, requests: &[Request<'_>], is_replay: bool) -> io::Result<Range<u64>> {
        let (first, mut frame) = (self.message_id, Vec::new());
        for (place, (command, body)) in requests.iter().enumerate() {
            let replay = if is_replay { HeaderFlags::REPLAY } else { HeaderFlags::empty() };
            let header = Header {
                credit_charge: 1,
                status: NtStatus::SUCCESS,
                command: *command,
                credits: 8,
                flags: if place > 0 { replay | HeaderFlags::RELATED } else { replay },
                next_command: 0,
                message_id: self.message_id,
                target: Target::Sync { process_id: 0, tree_id: self.tree_id },
                session_id: self.session_id,
                signature: [0; 16],
            };
            self.message_id += 1;
            let mut message = Vec::new();
            header.encode(&mut message);
            body(&mut message);
            if place + 1 < requests.len() {
                message.resize(message.len().next_multiple_of(ALIGNMENT), 0);
                let length = u32::try_from(message.len()).map_err(io::Error::other)?;
                message[NEXT_COMMAND].copy_from_slice(&length.to_le_bytes());
            }
            frame.append(&mut message);
        }
        self.link.send(0, &frame).await?;
        Ok(first..self.message_id)
    }

    /// The next message of the server. A caller that stops waiting loses no bytes.
    pub(super) async fn receive(&mut self) -> io::Result<(Header, Vec<u8>)> {
        loop {
            if let Some(answer) = self.answers.pop_front() {
                return Ok(answer);
            }
            let mut frame = self.link.receive().await?;
            while !frame.is_empty() {
                let header = Header::decode(&frame).map_err(io::Error::other)?;
                let length = Some(header.next_command as usize).filter(|next| (1..frame.len()).contains(next));
                let rest = frame.split_off(length.unwrap_or(frame.len()));
                self.answers.push_back((header, std::mem::replace(&mut frame, rest)));
            }
        }
    }
}
