//! A small client: what the demonstration and the tests show the server with. It knows one dialect (3.0.2), is anonymous, signs nothing, and has
//! one request at a time on its connection.

use std::collections::VecDeque;
use std::io;
use std::net::SocketAddr;

use lease::{Caching, ClientGuid, CreateGuid, LeaseKey};
use tokio::io::{AsyncReadExt as _, AsyncWriteExt as _};
use tokio::net::TcpStream;

use crate::wire::change_notify::{ChangeNotifyFlags, ChangeNotifyRequest, CompletionFilter};
use crate::wire::close::{CloseFlags, CloseRequest};
use crate::wire::create::contexts::{DurableFlags, DurableReconnectV2, DurableRequestV2};
use crate::wire::create::{
    AccessMask, CreateContexts, CreateDisposition, CreateOptions, CreateRequest, CreateResponse, FileAttributes, ShareAccess,
};
use crate::wire::frame::{MESSAGE_LENGTH_MAX, PREFIX_LENGTH, message_length, prefix};
use crate::wire::header::UNSOLICITED;
use crate::wire::lease_context::{LeaseContext, LeaseContextV2, LeaseFlags};
use crate::wire::lock::{LockElement, LockFlags, LockRequest};
use crate::wire::negotiate::{Capabilities, Dialect, NegotiateRequest, NegotiateResponse, SecurityMode};
use crate::wire::oplock_break::{BreakNotification, LeaseAck, LeaseBreak};
use crate::wire::read::{ReadFlags, ReadRequest, ReadResponse};
use crate::wire::session_setup::{SessionSetupFlags, SessionSetupRequest};
use crate::wire::tree_connect::{ShareCapabilities, TreeConnectFlags, TreeConnectRequest, TreeConnectResponse};
use crate::wire::write::{WriteFlags, WriteRequest};
use crate::wire::{Command, FileId, Header, HeaderFlags, NtStatus, Target, WireError};

/// The first message of an NTLM logon: Unicode, and nothing else of note (MS-NLMP 2.2.1.1).
const NTLM_NEGOTIATE: &[u8] = b"NTLMSSP\0\x01\0\0\0\x05\x02\x08\xa0\0\0\0\0\0\0\0\0\0\0\0\0\0\0\0\0";
/// What the client says that it can.
const CAPABILITIES: Capabilities = Capabilities::LEASING
    .union(Capabilities::LARGE_MTU)
    .union(Capabilities::DIRECTORY_LEASING)
    .union(Capabilities::PERSISTENT_HANDLES);
/// It could sign, and does not.
const SIGNING: SecurityMode = SecurityMode::SIGNING_ENABLED;
/// Credits asked for with each request.
const CREDITS: u16 = 32;

/// Why a client was not answered as it wished.
#[derive(Debug, thiserror::Error)]
pub enum ClientError {
    /// The connection is gone.
    #[error("the connection is lost: {0}")]
    Io(#[from] io::Error),
    /// The server said no.
    #[error("{command:?} was answered {status}")]
    Status {
        /// What was asked.
        command: Command,
        /// What was answered.
        status: NtStatus,
    },
    /// What the server said can not be read.
    #[error("the server's answer can not be read: {0}")]
    Wire(#[from] WireError),
}

/// How a client asks for an open that outlives its connection.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Handle {
    /// Not at all.
    Plain,
    /// Durable, or persistent on a share that is continuously available.
    Kept(CreateGuid),
    /// The one that it had, again.
    Again(CreateGuid, FileId),
}

/// A connection with one session, on one share.
#[derive(Debug)]
pub struct Client {
    stream: TcpStream,
    message_id: u64,
    session_id: u64,
    tree_id: u32,
    server_guid: [u8; 16],
    breaks: VecDeque<LeaseBreak>,
    /// A CHANGE_NOTIFY has been answered.
    has_heard: bool,
    /// The share is continuously available, so its kept opens are persistent.
    is_available: bool,
}

impl Client {
    /// Connects and agrees on a dialect: a server that answers this takes clients.
    pub async fn greet(address: SocketAddr, guid: ClientGuid) -> Result<Client, ClientError> {
        Client::negotiate(TcpStream::connect(address).await?, guid).await
    }

    async fn negotiate(stream: TcpStream, guid: ClientGuid) -> Result<Client, ClientError> {
        stream.set_nodelay(true)?;
        let (message_id, session_id, tree_id, server_guid, breaks, has_heard, is_available) = Default::default();
        let mut client = Client { stream, message_id, session_id, tree_id, server_guid, breaks, has_heard, is_available };
        let (security_mode, capabilities, dialects) = (SIGNING, CAPABILITIES, vec![Dialect::SMB_3_0_2]);
        let negotiate = NegotiateRequest { security_mode, capabilities, client_guid: guid, dialects, contexts: Vec::new() };
        let response = client.ask(Command::Negotiate, |message| negotiate.encode(message)).await?;
        client.server_guid = NegotiateResponse::decode(&response)?.server_guid;
        Ok(client)
    }

    /// The ServerGuid that the server has sent.
    pub fn server_guid(&self) -> [u8; 16] {
        self.server_guid
    }

    /// Connects, logs on as nobody, and connects to a share. `previous` is the session that this one takes the place of, as of a client that has
    /// lost its connection and comes back.
    pub async fn connect(address: SocketAddr, guid: ClientGuid, share: &str, previous: Option<u64>) -> Result<Client, ClientError> {
        Client::over(TcpStream::connect(address).await?, guid, share, previous).await
    }

    /// Logs on and connects to the share, over a connection that the caller has made.
    pub async fn over(stream: TcpStream, guid: ClientGuid, share: &str, previous: Option<u64>) -> Result<Client, ClientError> {
        let address = stream.peer_addr()?;
        let mut client = Client::negotiate(stream, guid).await?;
        let (security_mode, capabilities) = (SIGNING, CAPABILITIES);
        let previous_session_id = previous.unwrap_or_default();
        for token in [NTLM_NEGOTIATE, &ntlm_anonymous()] {
            let flags = SessionSetupFlags::empty();
            let setup = SessionSetupRequest { flags, security_mode, capabilities, previous_session_id, security_buffer: token };
            client.ask(Command::SessionSetup, |message| setup.encode(message)).await?;
        }
        let tree = TreeConnectRequest { flags: TreeConnectFlags::empty(), path: format!(r"\\{}\{share}", address.ip()) };
        let response = client.ask(Command::TreeConnect, |message| tree.encode(message)).await?;
        client.is_available =
            TreeConnectResponse::decode(&response)?.capabilities.contains(ShareCapabilities::CONTINUOUS_AVAILABILITY);
        Ok(client)
    }

    /// Opens a file for reading and writing, creating it if need be, and asks for RWH with a lease of version 2. Waits while the server does.
    pub async fn open(&mut self, name: &str, key: LeaseKey, handle: Handle) -> Result<CreateResponse, ClientError> {
        self.open_for(name, Some((key, Caching::RWH)), handle).await
    }

    /// The same, asking to cache this or nothing.
    pub async fn open_for(
        &mut self,
        name: &str,
        lease: Option<(LeaseKey, Caching)>,
        handle: Handle,
    ) -> Result<CreateResponse, ClientError> {
        let access = AccessMask::FILE_GENERIC_READ | AccessMask::FILE_GENERIC_WRITE;
        self.open_as(name, (access, CreateOptions::NON_DIRECTORY_FILE), lease, handle).await
    }

    /// Opens a file with these access rights and create options.
    pub async fn open_as(
        &mut self,
        name: &str,
        (desired_access, options): (AccessMask, CreateOptions),
        lease: Option<(LeaseKey, Caching)>,
        handle: Handle,
    ) -> Result<CreateResponse, ClientError> {
        let v2 = Some(LeaseContextV2::default());
        let lease = lease.map(|(key, state)| LeaseContext { key, state: state.bits(), flags: LeaseFlags::empty(), v2 });
        let flags = if self.is_available { DurableFlags::PERSISTENT } else { DurableFlags::empty() };
        let (durable_v2, durable_reconnect_v2) = match handle {
            Handle::Plain => (None, None),
            Handle::Kept(create_guid) => (Some(DurableRequestV2 { timeout: 0, flags, create_guid }), None),
            Handle::Again(create_guid, file_id) => (None, Some(DurableReconnectV2 { file_id, create_guid, flags })),
        };
        let request = CreateRequest {
            oplock_level: if lease.is_some() { lease::OPLOCK_LEVEL_LEASE } else { 0 },
            impersonation_level: 2,
            desired_access,
            attributes: FileAttributes::empty(),
            share_access: ShareAccess::READ | ShareAccess::WRITE | ShareAccess::DELETE,
            disposition: Some(CreateDisposition::OpenIf),
            options,
            name: name.to_owned(),
            contexts: CreateContexts { lease, durable_v2, durable_reconnect_v2, ..CreateContexts::default() },
        };
        let message = self.ask(Command::Create, |message| request.encode(message)).await?;
        Ok(CreateResponse::decode(&message)?)
    }

    /// Reads so many bytes, or what there is of them.
    pub async fn read(&mut self, file_id: FileId, offset: u64, length: u32) -> Result<Vec<u8>, ClientError> {
        let flags = ReadFlags::empty();
        let request = ReadRequest { flags, length, offset, file_id, minimum_count: 0, channel: 0, remaining_bytes: 0 };
        let message = self.ask(Command::Read, |message| request.encode(message)).await?;
        Ok(ReadResponse::decode(&message)?.data.to_vec())
    }

    /// Writes, and waits until the server answers for it.
    pub async fn write(&mut self, file_id: FileId, offset: u64, data: &[u8]) -> Result<(), ClientError> {
        let flags = WriteFlags::empty();
        let request = WriteRequest { offset, file_id, channel: 0, remaining_bytes: 0, flags, data };
        self.ask(Command::Write, |message| request.encode(message)).await?;
        Ok(())
    }

    /// Locks bytes for this open alone; fails at once if others have locked some of them.
    pub async fn lock(&mut self, file_id: FileId, offset: u64, length: u64) -> Result<(), ClientError> {
        let locks = vec![LockElement { offset, length, flags: LockFlags::EXCLUSIVE | LockFlags::FAIL_IMMEDIATELY }];
        let request = LockRequest { sequence_number: 0, sequence_index: 0, file_id, locks };
        self.ask(Command::Lock, |message| request.encode(message)).await?;
        Ok(())
    }

    /// Closes an open.
    pub async fn close(&mut self, file_id: FileId) -> Result<(), ClientError> {
        let request = CloseRequest { flags: CloseFlags::empty(), file_id };
        self.ask(Command::Close, |message| request.encode(message)).await?;
        Ok(())
    }

    /// Asks to hear of new and deleted names in a folder. [`next_news`](Client::next_news) has the answer.
    pub async fn watch(&mut self, file_id: FileId) -> Result<(), ClientError> {
        let filter = CompletionFilter::FILE_NAME | CompletionFilter::DIR_NAME;
        let request = ChangeNotifyRequest { flags: ChangeNotifyFlags::empty(), output_length: 4096, file_id, filter };
        self.send(Command::ChangeNotify, |message| request.encode(message)).await.map(drop)
    }

    /// Takes up one message that the client has not waited for. Returns its lease break, and whether a watch has been answered.
    pub async fn next_news(&mut self) -> Result<(Option<LeaseBreak>, bool), ClientError> {
        if self.breaks.is_empty() && !self.has_heard {
            let message = self.receive().await?;
            self.hear(&message)?;
        }
        Ok((self.breaks.pop_front(), std::mem::take(&mut self.has_heard)))
    }

    /// The next lease break that the server tells of.
    pub async fn next_break(&mut self) -> Result<LeaseBreak, ClientError> {
        loop {
            if let Some(notice) = self.breaks.pop_front() {
                return Ok(notice);
            }
            let message = self.receive().await?;
            self.hear(&message)?;
        }
    }

    /// Acknowledges a break as it asks.
    pub async fn acknowledge(&mut self, notice: &LeaseBreak) -> Result<(), ClientError> {
        let ack = LeaseAck { key: notice.key, state: notice.new };
        self.ask(Command::OplockBreak, |message| ack.encode(message)).await?;
        Ok(())
    }

    /// Waits until the server drops the connection, whatever it says before.
    pub async fn until_dropped(&mut self) {
        while self.receive().await.is_ok() {}
    }

    /// The session.
    pub fn session_id(&self) -> u64 {
        self.session_id
    }

    /// Sends a request, and returns its id.
    async fn send(&mut self, command: Command, body: impl FnOnce(&mut Vec<u8>)) -> Result<u64, ClientError> {
        let message_id = self.message_id;
        self.message_id += 1;
        let header = Header {
            credit_charge: 1,
            status: NtStatus::SUCCESS,
            command,
            credits: CREDITS,
            flags: HeaderFlags::empty(),
            next_command: 0,
            message_id,
            target: Target::Sync { process_id: 0, tree_id: self.tree_id },
            session_id: self.session_id,
            signature: [0; 16],
        };
        let mut message = Vec::new();
        header.encode(&mut message);
        body(&mut message);
        let frame = [&prefix(message.len())?, message.as_slice()].concat();
        self.stream.write_all(&frame).await?;
        Ok(message_id)
    }

    /// Sends a request and waits for its final response.
    async fn ask(&mut self, command: Command, body: impl FnOnce(&mut Vec<u8>)) -> Result<Vec<u8>, ClientError> {
        let message_id = self.send(command, body).await?;
        loop {
            let message = self.receive().await?;
            let header = Header::decode(&message)?;
            if header.message_id == UNSOLICITED || header.command == Command::ChangeNotify {
                self.hear(&message)?;
                continue;
            }
            if header.message_id != message_id || header.status == NtStatus::PENDING {
                continue;
            }
            if command == Command::SessionSetup {
                self.session_id = header.session_id;
            }
            if let (Command::TreeConnect, Some(tree_id)) = (command, header.target.tree_id()) {
                self.tree_id = tree_id;
            }
            return match header.status {
                NtStatus::SUCCESS => Ok(message),
                NtStatus::MORE_PROCESSING_REQUIRED if command == Command::SessionSetup => Ok(message),
                status => Err(ClientError::Status { command, status }),
            };
        }
    }

    fn hear(&mut self, message: &[u8]) -> Result<(), ClientError> {
        let header = Header::decode(message)?;
        if header.command == Command::ChangeNotify {
            self.has_heard |= header.status != NtStatus::PENDING;
        } else if let BreakNotification::Lease(notice) = BreakNotification::decode(message)? {
            self.breaks.push_back(notice);
        }
        Ok(())
    }

    async fn receive(&mut self) -> Result<Vec<u8>, ClientError> {
        let mut head = [0; PREFIX_LENGTH];
        self.stream.read_exact(&mut head).await?;
        let mut message = vec![0; message_length(head, MESSAGE_LENGTH_MAX)?];
        self.stream.read_exact(&mut message).await?;
        Ok(message)
    }
}

/// The last message of an NTLM logon of nobody: no name, no answer to the challenge (MS-NLMP 2.2.1.3).
fn ntlm_anonymous() -> Vec<u8> {
    let mut message = b"NTLMSSP\0\x03\0\0\0".to_vec();
    // Six empty fields, each of which lies behind the fixed part.
    for _ in 0..6 {
        message.extend_from_slice(&[0, 0, 0, 0, 64, 0, 0, 0]);
    }
    // NTLMSSP_NEGOTIATE_UNICODE, _NTLM and _ANONYMOUS.
    message.extend_from_slice(&0x0000_0A01_u32.to_le_bytes());
    message
}
