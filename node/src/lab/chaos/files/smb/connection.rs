//! One connection of SMB 3.0.2 with an anonymous session on the share.

use std::io;
use std::net::SocketAddr;

use lease::ClientGuid;
use smb::wire::frame::{MESSAGE_LENGTH_MAX, PREFIX_LENGTH, message_length, prefix};
use smb::wire::negotiate::{Capabilities, Dialect, NegotiateRequest, SecurityMode};
use smb::wire::session_setup::{SessionSetupFlags, SessionSetupRequest};
use smb::wire::tree_connect::{TreeConnectFlags, TreeConnectRequest};
use smb::wire::{Command, Header, HeaderFlags, NtStatus, Target};
use tokio::io::{AsyncReadExt as _, AsyncWriteExt as _};
use tokio::net::TcpStream;

use super::super::actor::SHARE;

const CAPABILITIES: Capabilities = Capabilities::LEASING
    .union(Capabilities::LARGE_MTU)
    .union(Capabilities::DIRECTORY_LEASING)
    .union(Capabilities::PERSISTENT_HANDLES);
/// The first message of an NTLM logon (MS-NLMP 2.2.1.1).
const NTLM_NEGOTIATE: &[u8] = b"NTLMSSP\0\x01\0\0\0\x05\x02\x08\xa0\0\0\0\0\0\0\0\0\0\0\0\0\0\0\0\0";

/// Appends the body of a request to its header.
pub(super) type Body<'a> = &'a (dyn Fn(&mut Vec<u8>) + Sync);

#[derive(Debug)]
pub(super) struct Connection {
    stream: TcpStream,
    /// Received bytes that are no whole message yet.
    inbox: Vec<u8>,
    message_id: u64,
    session_id: u64,
    tree_id: u32,
}

impl Connection {
    /// Logs on, and connects to the share. The new session replaces `session`, and its id is stored there.
    pub(super) async fn open(address: SocketAddr, client_guid: ClientGuid, session: &mut u64) -> io::Result<Connection> {
        let stream = TcpStream::connect(address).await?;
        stream.set_nodelay(true)?;
        let mut connection = Connection { stream, inbox: Vec::new(), message_id: 0, session_id: 0, tree_id: 0 };
        let (security_mode, capabilities, dialects) = (SecurityMode::SIGNING_ENABLED, CAPABILITIES, vec![Dialect::SMB_3_0_2]);
        let negotiate = NegotiateRequest { security_mode, capabilities, client_guid, dialects, contexts: Vec::new() };
        connection.set_up(Command::Negotiate, &|message| negotiate.encode(message)).await?;
        // An anonymous AUTHENTICATE_MESSAGE has six empty fields, and then its flags (MS-NLMP 2.2.1.3).
        let anonymous = [&b"NTLMSSP\0\x03\0\0\0"[..], &[0, 0, 0, 0, 64, 0, 0, 0].repeat(6), &[1, 0x0a, 0, 0]].concat();
        for security_buffer in [NTLM_NEGOTIATE, &anonymous] {
            let (flags, previous_session_id) = (SessionSetupFlags::empty(), *session);
            let setup = SessionSetupRequest { flags, security_mode, capabilities, previous_session_id, security_buffer };
            connection.session_id = connection.set_up(Command::SessionSetup, &|message| setup.encode(message)).await?.session_id;
        }
        *session = connection.session_id;
        let tree = TreeConnectRequest { flags: TreeConnectFlags::empty(), path: format!(r"\\{}\{SHARE}", address.ip()) };
        let header = connection.set_up(Command::TreeConnect, &|message| tree.encode(message)).await?;
        connection.tree_id = header.target.tree_id().unwrap_or_default();
        Ok(connection)
    }

    async fn set_up(&mut self, command: Command, body: Body<'_>) -> io::Result<Header> {
        let id = self.send(command, false, body).await?;
        loop {
            let (header, _) = self.receive().await?;
            match header.status {
                status if header.message_id != id || status == NtStatus::PENDING => {}
                NtStatus::SUCCESS | NtStatus::MORE_PROCESSING_REQUIRED => return Ok(header),
                status => return Err(io::Error::other(format!("{command:?} was answered {status}"))),
            }
        }
    }

    /// Sends a request, and returns its message id.
    pub(super) async fn send(&mut self, command: Command, is_replay: bool, body: Body<'_>) -> io::Result<u64> {
        let header = Header {
            credit_charge: 1,
            status: NtStatus::SUCCESS,
            command,
            credits: 8,
            flags: if is_replay { HeaderFlags::REPLAY } else { HeaderFlags::empty() },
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
        let frame = [&prefix(message.len()).map_err(io::Error::other)?, message.as_slice()].concat();
        self.stream.write_all(&frame).await?;
        Ok(header.message_id)
    }

    /// The next message of the server. A caller that stops waiting loses no bytes.
    pub(super) async fn receive(&mut self) -> io::Result<(Header, Vec<u8>)> {
        loop {
            if let Some(head) = self.inbox.first_chunk() {
                let end = PREFIX_LENGTH + message_length(*head, MESSAGE_LENGTH_MAX).map_err(io::Error::other)?;
                if self.inbox.len() >= end {
                    let message = self.inbox[PREFIX_LENGTH..end].to_vec();
                    self.inbox.drain(..end);
                    return Ok((Header::decode(&message).map_err(io::Error::other)?, message));
                }
            }
            self.inbox.reserve(4096);
            if self.stream.read_buf(&mut self.inbox).await? == 0 {
                return Err(io::ErrorKind::UnexpectedEof.into());
            }
        }
    }
}
