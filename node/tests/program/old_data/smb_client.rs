//! A client of SMB 3.0.2 that logs on as a user and reads metadata. `smb::client` does neither.

use std::io::{Read as _, Write as _};
use std::net::TcpStream;

use hmac::{Hmac, KeyInit as _, Mac as _};
use lease::{Caching, ClientGuid, CreateGuid, LeaseKey};
use md5::Md5;
use smb_wire::wire::buffer::BufferResponse;
use smb_wire::wire::close::{CloseFlags, CloseRequest};
use smb_wire::wire::create::contexts::{DurableFlags, DurableReconnectV2};
use smb_wire::wire::create::{
    AccessMask, CreateContexts, CreateDisposition, CreateOptions, CreateRequest, CreateResponse, FileAttributes, ShareAccess,
};
use smb_wire::wire::frame::{MESSAGE_LENGTH_MAX, PREFIX_LENGTH, message_length, prefix};
use smb_wire::wire::lease_context::{LeaseContext, LeaseContextV2, LeaseFlags};
use smb_wire::wire::negotiate::{Capabilities, Dialect, NegotiateRequest, NegotiateResponse, SecurityMode};
use smb_wire::wire::query_info::{QueryInfoFlags, QueryInfoRequest};
use smb_wire::wire::read::{ReadFlags, ReadRequest, ReadResponse};
use smb_wire::wire::session_setup::{SessionSetupFlags, SessionSetupRequest, SessionSetupResponse};
use smb_wire::wire::tree_connect::{TreeConnectFlags, TreeConnectRequest};
use smb_wire::wire::{Command, FileId, Header, HeaderFlags, NtStatus, Target};

use crate::common::PATIENCE;

/// The first message of a logon (MS-NLMP 2.2.1.1).
const NTLM_NEGOTIATE: &[u8] = b"NTLMSSP\0\x01\0\0\0\x05\x02\x08\xa0\0\0\0\0\0\0\0\0\0\0\0\0\0\0\0\0";
/// Where the fields of an `AUTHENTICATE_MESSAGE` without a version and a MIC begin.
const NTLM_FIELDS_AT: usize = 64;
const CAPABILITIES: Capabilities = Capabilities::LEASING.union(Capabilities::PERSISTENT_HANDLES);
/// The most bytes that one credit pays for.
const ANSWER_BYTES_MAX: u32 = 1 << 16;
/// The kinds of information (MS-SMB2 2.2.37).
const OF_FILE: u8 = 1;
const OF_SECURITY: u8 = 3;
const OWNER_GROUP_AND_DACL: u32 = 7;

/// A connection with one session on one share.
pub(super) struct SmbClient {
    stream: TcpStream,
    message_id: u64,
    session_id: u64,
    tree_id: u32,
    pub(super) server_guid: [u8; 16],
}

impl SmbClient {
    /// A node that does not serve yet refuses or drops the connection, which gives
    /// `STATUS_FILE_NOT_AVAILABLE`.
    pub(super) fn connect(address: &str, guid: ClientGuid, user: &str, password: &str, share: &str) -> Result<SmbClient, NtStatus> {
        let stream = TcpStream::connect(address).map_err(lost)?;
        stream.set_nodelay(true).map_err(lost)?;
        stream.set_read_timeout(Some(PATIENCE)).map_err(lost)?;
        let mut client = SmbClient { stream, message_id: 0, session_id: 0, tree_id: 0, server_guid: [0; 16] };

        let negotiate = NegotiateRequest {
            security_mode: SecurityMode::SIGNING_ENABLED,
            capabilities: CAPABILITIES,
            client_guid: guid,
            dialects: vec![Dialect::SMB_3_0_2],
            contexts: Vec::new(),
        };
        let answer = client.ask(Command::Negotiate, |message| negotiate.encode(message))?;
        client.server_guid = NegotiateResponse::decode(&answer).expect("a response").server_guid;

        let answer = client.set_up_session(NTLM_NEGOTIATE)?;
        let challenge = SessionSetupResponse::decode(&answer).expect("a challenge").security_buffer;
        client.set_up_session(&authenticate(user, password, challenge))?;

        let tree = TreeConnectRequest { flags: TreeConnectFlags::empty(), path: format!(r"\\nas\{share}") };
        client.ask(Command::TreeConnect, |message| tree.encode(message))?;
        Ok(client)
    }

    fn set_up_session(&mut self, security_buffer: &[u8]) -> Result<Vec<u8>, NtStatus> {
        let request = SessionSetupRequest {
            flags: SessionSetupFlags::empty(),
            security_mode: SecurityMode::SIGNING_ENABLED,
            capabilities: CAPABILITIES,
            previous_session_id: 0,
            security_buffer,
        };
        self.ask(Command::SessionSetup, |message| request.encode(message))
    }

    /// Opens a file, a folder or a stream for reading.
    pub(super) fn open(&mut self, path: &str) -> Result<CreateResponse, NtStatus> {
        self.create(path, CreateContexts::default())
    }

    /// Takes a persistent handle with a lease back.
    pub(super) fn reconnect(
        &mut self,
        path: &str,
        file_id: FileId,
        create_guid: CreateGuid,
        key: LeaseKey,
    ) -> Result<CreateResponse, NtStatus> {
        let v2 = Some(LeaseContextV2::default());
        let lease = Some(LeaseContext { key, state: Caching::RWH.bits(), flags: LeaseFlags::empty(), v2 });
        let durable_reconnect_v2 = Some(DurableReconnectV2 { file_id, create_guid, flags: DurableFlags::PERSISTENT });
        self.create(path, CreateContexts { lease, durable_reconnect_v2, ..CreateContexts::default() })
    }

    fn create(&mut self, path: &str, contexts: CreateContexts<'_>) -> Result<CreateResponse, NtStatus> {
        let request = CreateRequest {
            oplock_level: if contexts.lease.is_some() { lease::OPLOCK_LEVEL_LEASE } else { 0 },
            impersonation_level: 2,
            desired_access: AccessMask::FILE_GENERIC_READ,
            attributes: FileAttributes::empty(),
            share_access: ShareAccess::READ | ShareAccess::WRITE | ShareAccess::DELETE,
            disposition: Some(CreateDisposition::Open),
            options: CreateOptions::empty(),
            name: path.replace('/', "\\"),
            contexts,
        };
        let answer = self.ask(Command::Create, |message| request.encode(message))?;
        Ok(CreateResponse::decode(&answer).expect("a CREATE response"))
    }

    pub(super) fn close(&mut self, file_id: FileId) {
        let request = CloseRequest { flags: CloseFlags::empty(), file_id };
        self.ask(Command::Close, |message| request.encode(message)).expect("the file closes");
    }

    pub(super) fn read(&mut self, file_id: FileId) -> String {
        let request = ReadRequest {
            flags: ReadFlags::empty(),
            length: ANSWER_BYTES_MAX,
            offset: 0,
            file_id,
            minimum_count: 0,
            channel: 0,
            remaining_bytes: 0,
        };
        let answer = self.ask(Command::Read, |message| request.encode(message)).expect("the file can be read");
        let data = ReadResponse::decode(&answer).expect("a READ response").data;
        String::from_utf8_lossy(data).into_owned()
    }

    /// Asks for a class of information of MS-FSCC 2.4.
    pub(super) fn information(&mut self, file_id: FileId, class: u8) -> Result<Vec<u8>, NtStatus> {
        self.query(file_id, OF_FILE, class, 0)
    }

    pub(super) fn security_descriptor(&mut self, file_id: FileId) -> Vec<u8> {
        self.query(file_id, OF_SECURITY, 0, OWNER_GROUP_AND_DACL).expect("the ACL can be read")
    }

    fn query(&mut self, file_id: FileId, info_type: u8, class: u8, additional: u32) -> Result<Vec<u8>, NtStatus> {
        let flags = QueryInfoFlags::empty();
        let request =
            QueryInfoRequest { info_type, class, output_length: ANSWER_BYTES_MAX, additional, flags, file_id, input: &[] };
        let answer = self.ask(Command::QueryInfo, |message| request.encode(message))?;
        Ok(BufferResponse::decode(&answer).expect("a QUERY_INFO response").data.to_vec())
    }

    /// Sends a request, and returns its final response.
    fn ask(&mut self, command: Command, body: impl FnOnce(&mut Vec<u8>)) -> Result<Vec<u8>, NtStatus> {
        let header = Header {
            credit_charge: 1,
            status: NtStatus::SUCCESS,
            command,
            credits: 8,
            flags: HeaderFlags::empty(),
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
        let length = prefix(message.len()).expect("a request is short");
        self.stream.write_all(&[&length[..], &message].concat()).map_err(lost)?;

        loop {
            let message = self.receive().map_err(lost)?;
            let answer = Header::decode(&message).expect("a header");
            if answer.message_id != header.message_id || answer.status == NtStatus::PENDING {
                continue;
            }
            if answer.status != NtStatus::SUCCESS && answer.status != NtStatus::MORE_PROCESSING_REQUIRED {
                return Err(answer.status);
            }
            self.session_id = answer.session_id;
            self.tree_id = answer.target.tree_id().unwrap_or(self.tree_id);
            return Ok(message);
        }
    }

    fn receive(&mut self) -> std::io::Result<Vec<u8>> {
        let mut head = [0; PREFIX_LENGTH];
        self.stream.read_exact(&mut head)?;
        let mut message = vec![0; message_length(head, MESSAGE_LENGTH_MAX).expect("a length")];
        self.stream.read_exact(&mut message)?;
        Ok(message)
    }
}

fn lost(_: std::io::Error) -> NtStatus {
    NtStatus::FILE_NOT_AVAILABLE
}

fn utf16(text: &str) -> Vec<u8> {
    text.encode_utf16().flat_map(u16::to_le_bytes).collect()
}

fn hmac_md5(key: &[u8], message: &[u8]) -> [u8; 16] {
    let mac = Hmac::<Md5>::new_from_slice(key).expect("HMAC takes keys of any length");
    mac.chain_update(message).finalize().into_bytes().into()
}

/// The `AUTHENTICATE_MESSAGE` that answers a challenge with NTLMv2 (MS-NLMP 2.2.1.3 and 3.3.2).
fn authenticate(user: &str, password: &str, challenge: &[u8]) -> Vec<u8> {
    let number = |at: usize| usize::from(u16::from_le_bytes([challenge[at], challenge[at + 1]]));
    let target_info = &challenge[number(44)..][..number(40)];
    // The versions of the response and its time precede the client's nonce.
    let blob = [&[1, 1][..], &[0; 14], b"a nonce!", &[0; 4], target_info, &[0; 4]].concat();
    let key = hmac_md5(&identity::auth::nt_hash(password), &utf16(&user.to_uppercase()));
    let proof = hmac_md5(&key, &[&challenge[24..32], &blob].concat());

    // The fields are the LM response, the NT response, the domain, the user, the machine and the
    // session key.
    let fields = [vec![0; 24], [&proof[..], &blob].concat(), Vec::new(), utf16(user), Vec::new(), Vec::new()];
    let mut message = b"NTLMSSP\0\x03\0\0\0".to_vec();
    let mut at = NTLM_FIELDS_AT;
    for field in &fields {
        message.extend(u16::try_from(field.len()).expect("a field is short").to_le_bytes().repeat(2));
        message.extend(u32::try_from(at).expect("a message is short").to_le_bytes());
        at += field.len();
    }
    let flags = &NTLM_NEGOTIATE[12..16];
    [&message, flags, &fields.concat()].concat()
}
