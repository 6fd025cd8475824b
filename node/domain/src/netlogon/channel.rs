//! One secure channel to one controller, and its calls (MS-NRPC 3.4.5).

use std::net::SocketAddr;

use identity::domain::{Account, now, verdict_in};
use identity::ndr::Field::{Counted, Null, Number, Text};
use identity::ndr::{Reader, Writer};
use rpc::proto::v1 as pb;
use terms::status::NtStatus;
use terms::text;
use tokio::net::TcpStream;

use super::Failure;
use crate::dcerpc::{Connection, DAMAGED, NETLOGON};
use crate::locate::connect;
use crate::seal::{Seal, SessionKey};

const REQUEST_CHALLENGE: u16 = 4;
const GET_CAPABILITIES: u16 = 21;
const AUTHENTICATE_3: u16 = 26;
const PASSWORD_SET_2: u16 = 30;
const SAM_LOGON_EX: u16 = 39;
/// WorkstationSecureChannel.
const OF_MEMBER: usize = 2;
/// The options that a member of Windows offers (MS-NRPC 3.1.4.2), and of those AES and secure RPC.
const OFFERED: u32 = 0x612f_ffff;
const NEEDED: u32 = 0x4100_0000;
/// NetlogonNetworkTransitiveInformation, and NetlogonValidationSamInfo4.
const LEVEL: u16 = 6;
/// ParameterControl: computers and controllers may log on too.
const ANY_ACCOUNT: u32 = 0x820;
const NO_TRUST_SAM_ACCOUNT: NtStatus = NtStatus(0xC000_018B);

#[derive(Debug)]
pub(super) struct Channel {
    pub(super) host: String,
    /// The realm and the name of the account.
    pub(super) of: (String, String),
    connection: Connection<TcpStream>,
    key: SessionKey,
    /// ClientStoredCredential (MS-NRPC 3.1.4.5).
    credential: [u8; 8],
    options: u32,
}

/// Splits the results of a call from the NTSTATUS at their end.
fn with_status(results: &[u8]) -> Result<(Reader<'_>, NtStatus), String> {
    let (rest, status) = results.split_last_chunk().ok_or(DAMAGED)?;
    Ok((Reader::new(rest), NtStatus(u32::from_le_bytes(*status))))
}

fn succeeded(results: &[u8]) -> Result<Reader<'_>, String> {
    match with_status(results)? {
        (results, NtStatus::SUCCESS) => Ok(results),
        (_, status) => Err(format!("it has answered with {status}")),
    }
}

/// The first arguments of the calls that name the account.
fn naming(host: &str, name: &str) -> Writer {
    Writer::default()
        .structure(&[Text(format!("\\\\{host}"))])
        .text(&format!("{name}$\0"))
        .short(OF_MEMBER)
        .text(&format!("{name}\0"))
}

impl Channel {
    /// Proves that the node knows the account's password, and has the controller prove the same. That ends the account's previous channel.
    pub(super) async fn open((host, address): (&str, SocketAddr), account: &Account, hash: &[u8; 16]) -> Result<Channel, Failure> {
        let (name, own) = (&account.name, rand::random::<[u8; 8]>());
        let mut plain = Connection::bind(connect(address).await?, NETLOGON, None).await?;
        let asked = Writer::default().structure(&[Text(format!("\\\\{host}"))]).text(&format!("{name}\0")).bytes(&own);
        let results = plain.call(REQUEST_CHALLENGE, asked).await?;
        let theirs = succeeded(&results)?.bytes(8).and_then(|bytes| bytes.try_into().ok()).ok_or(DAMAGED.to_owned())?;
        let key = SessionKey::new(hash, own, theirs);
        let results = plain.call(AUTHENTICATE_3, naming(host, name).bytes(&key.encrypt(own)).u32(OFFERED)).await?;
        let (proof, options) = match with_status(&results)? {
            (mut results, NtStatus::SUCCESS) => results.bytes(8).zip(results.u32()).ok_or(DAMAGED.to_owned())?,
            (_, NtStatus::ACCESS_DENIED) => {
                return Err(Failure::Refused(format!("{name}$ has another password there, or is disabled")));
            }
            (_, NO_TRUST_SAM_ACCOUNT) => return Err(Failure::Refused(format!("{name}$ is deleted or disabled there"))),
            (_, status) => return Err(format!("it has answered with {status}").into()),
        };
        if proof != key.encrypt(theirs) || options & NEEDED != NEEDED {
            return Err("it does not know the account's password, or offers no AES".to_owned().into());
        }
        // NL_AUTH_MESSAGE with both short names. Samba takes it only on a new connection.
        let message = Writer::default().u32(0).u32(3).bytes(format!("{}\0{name}\0", account.domain).as_bytes());
        let connection = Connection::bind(connect(address).await?, NETLOGON, Some((Seal::new(key, true), message.0))).await?;
        let of = (account.realm.clone(), name.clone());
        let mut channel = Channel { host: host.to_owned(), of, connection, key, credential: key.encrypt(own), options };
        channel.confirm().await?;
        Ok(channel)
    }

    /// True if the controller has closed the connection, as far as the node can tell without a call.
    pub(super) fn is_closed(&self) -> bool {
        !self.connection.stream.try_read(&mut [0]).is_err_and(|error| error.kind() == std::io::ErrorKind::WouldBlock)
    }

    /// Adds to the credential, and returns that encrypted.
    fn advance(&mut self, by: u32) -> [u8; 8] {
        let [a, b, c, d, ..] = self.credential;
        self.credential[..4].copy_from_slice(&u32::from_le_bytes([a, b, c, d]).wrapping_add(by).to_le_bytes());
        self.key.encrypt(self.credential)
    }

    /// Makes a call with an authenticator between these arguments, and checks that of the controller. Returns the results after it.
    async fn authenticated(&mut self, operation: u16, Writer(mut before): Writer, after: &[u8]) -> Result<Vec<u8>, String> {
        let time = u32::try_from(now()).unwrap_or(u32::MAX);
        before.resize(before.len().next_multiple_of(4), 0);
        let arguments = Writer(before).bytes(&self.advance(time)).u32(time).bytes(after);
        let results = self.connection.call(operation, arguments).await?;
        let proof = succeeded(&results)?.bytes(12).ok_or(DAMAGED)?;
        if proof.starts_with(&self.advance(1)) { Ok(results[12..].to_vec()) } else { Err(DAMAGED.to_owned()) }
    }

    /// Checks that the channel still holds, and that nobody has changed the options on their way (MS-NRPC 3.4.5.2.11).
    pub(super) async fn confirm(&mut self) -> Result<(), String> {
        let names = Writer::default().text(&format!("\\\\{}\0", self.host)).structure(&[Text(self.of.1.clone())]);
        let results = self.authenticated(GET_CAPABILITIES, names, &Writer(vec![0; 12]).u32(1).0).await?;
        let agrees = results.starts_with(&Writer::default().u32(1).u32(self.options).0);
        if agrees { Ok(()) } else { Err("somebody has changed the options of the channel on their way".to_owned()) }
    }

    /// After an error, the controller may have either password.
    pub(super) async fn set_password(&mut self, password: &str) -> Result<(), String> {
        // NL_TRUST_PASSWORD: random bytes, the password, and its length.
        let (mut buffer, bytes) = (rand::random::<[u8; 516]>(), text::encode(password));
        let end = [&bytes[..], &Writer::default().count(bytes.len()).0].concat();
        let start = buffer.len().checked_sub(end.len()).ok_or("the password is too long")?;
        buffer[start..].copy_from_slice(&end);
        self.authenticated(PASSWORD_SET_2, naming(&self.host, &self.of.1), &self.key.encrypt(buffer)).await.map(drop)
    }

    /// After an error, the controller may have counted a wrong password.
    pub(super) async fn check_logon(&mut self, logon: &pb::NetworkLogon) -> Result<pb::LogonVerdict, String> {
        let pb::NetworkLogon { domain, user, workstation, challenge, response } = logon.clone();
        let half = |at: usize| challenge.get(at..).and_then(|bytes| Reader::new(bytes).u32()).unwrap_or_default();
        let length = u32::try_from(response.len()).unwrap_or_default() & 0xffff;
        // NETLOGON_NETWORK_INFO. The numbers after the challenge are the lengths and the pointer of the response, whose bytes come last.
        let identity = [Counted(domain), Number(ANY_ACCOUNT), Null, Null, Counted(user), Counted(workstation)];
        let responses = [Number(half(0)), Number(half(4)), Number(length * 0x1_0001), Number(1), Number(0), Null];
        let arguments = Writer::default().structure(&[Text(format!("\\\\{}", self.host))]).structure(&[Text(self.of.1.clone())]);
        let arguments = arguments.short(LEVEL.into()).short(LEVEL.into()).pointer().structure(&[identity, responses].concat());
        let arguments = arguments.u32(length).u32(0).u32(length).bytes(&response).bytes(&[0][..response.len() % 2]);
        verdict_of(&self.connection.call(SAM_LOGON_EX, arguments.short(LEVEL.into()).u32(0)).await?)
    }
}

/// Reads the results of NetrLogonSamLogonEx.
pub(crate) fn verdict_of(results: &[u8]) -> Result<pb::LogonVerdict, String> {
    match with_status(results)? {
        (mut results, NtStatus::SUCCESS) => {
            let has_user = results.u16() == Some(LEVEL) && results.pointer() == Some(true);
            Ok(verdict_in(&mut results).filter(|_| has_user).ok_or(DAMAGED)?)
        }
        (_, NtStatus(status)) => Ok(pb::LogonVerdict { status, ..Default::default() }),
    }
}
