//! One secure channel to one controller, and its calls (MS-NRPC 3.4.5).
//!
//! A channel is a session key. Any number of connections can be sealed with that key, and each call
//! has a connection to itself, so that a slow call holds up no other.

use std::net::{IpAddr, SocketAddr};
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::Duration;

use identity::domain::{Account, now};
use identity::ndr::Field::Text;
use identity::ndr::{Reader, Writer};
use parking_lot::Mutex;
use rpc::proto::v1 as pb;
use terms::status::NtStatus;
use terms::text;
use tokio::net::TcpStream;
use tokio::time::Instant;

use super::logon::{self, Checked, SAM_LOGON_EX, verdict_of};
use super::{Failure, lsa, within};
use crate::dcerpc::{CallError, Connection, DAMAGED, LSA, NETLOGON, Syntax, damaged, port_of};
use crate::locate::connect;
use crate::seal::{Seal, SessionKey};

const MAPPER_PORT: u16 = 135;
/// How long a controller may take to accept a connection, and to confirm a channel.
const BIND_WITHIN: Duration = Duration::from_secs(3);
const CONFIRM_WITHIN: Duration = Duration::from_secs(2);
/// How long a controller may take for a logon or a lookup. It may have to ask another domain.
const ANSWER_WITHIN: Duration = Duration::from_secs(10);
/// A channel that was silent for longer is confirmed before a logon, which cannot be sent again.
const CONFIRM_AFTER: Duration = Duration::from_secs(1);
/// A connection that was idle for longer is not used, because a firewall may have forgotten it.
const IDLE_FOR_MAX: Duration = Duration::from_secs(30);
const IDLE_CONNECTIONS_MAX: usize = 32;

const REQUEST_CHALLENGE: u16 = 4;
const GET_CAPABILITIES: u16 = 21;
const AUTHENTICATE_3: u16 = 26;
const PASSWORD_SET_2: u16 = 30;
/// WorkstationSecureChannel.
const OF_MEMBER: usize = 2;
/// The options that a member of Windows offers (MS-NRPC 3.1.4.2), and of those AES and secure RPC.
const OFFERED: u32 = 0x612f_ffff;
const NEEDED: u32 = 0x4100_0000;
const NO_TRUST_SAM_ACCOUNT: NtStatus = NtStatus(0xC000_018B);

/// The Netlogon service of a controller.
#[derive(Debug, Clone)]
pub(super) struct Service {
    pub(super) host: String,
    pub(super) address: SocketAddr,
    pub(super) newest_key: NewestKey,
}

/// The session key with which a controller unseals new connections. The lock is held from a
/// challenge to its response, because a controller also keeps only the account's newest challenge.
pub(super) type NewestKey = Arc<tokio::sync::Mutex<Option<SessionKey>>>;

#[derive(Debug)]
pub(super) struct Channel {
    pub(super) service: Service,
    /// The short name of the domain.
    domain: String,
    /// The name of the account, without the `$`.
    computer: String,
    key: SessionKey,
    options: u32,
    /// Each authenticator follows from the one before, so the calls that have one take turns.
    credential: tokio::sync::Mutex<Credential>,
    /// The connections without a call, each with the time of its last answer. The newest is last.
    idle: Mutex<Vec<(Connection<TcpStream>, Instant)>>,
    answered: Mutex<Instant>,
    is_retired: AtomicBool,
}

/// ClientStoredCredential (MS-NRPC 3.1.4.5).
#[derive(Debug)]
struct Credential([u8; 8]);

impl Credential {
    fn advance(&mut self, by: u32) -> [u8; 8] {
        let [a, b, c, d, ..] = self.0;
        self.0[..4].copy_from_slice(&u32::from_le_bytes([a, b, c, d]).wrapping_add(by).to_le_bytes());
        self.0
    }
}

/// Asks a controller's endpoint mapper where an interface listens.
pub(super) async fn address_of(interface: Syntax, controller: IpAddr) -> Result<SocketAddr, String> {
    let port = async { port_of(interface, connect(SocketAddr::new(controller, MAPPER_PORT)).await?).await };
    let port = tokio::time::timeout(BIND_WITHIN, port).await;
    Ok(SocketAddr::new(controller, port.map_err(|_| format!("no answer on port {MAPPER_PORT} within {BIND_WITHIN:?}"))??))
}

/// True if the controller has closed the connection, as far as the node can tell without a call.
fn is_closed(connection: &Connection<TcpStream>) -> bool {
    !connection.stream.try_read(&mut [0]).is_err_and(|error| error.kind() == std::io::ErrorKind::WouldBlock)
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
    pub(super) async fn open(service: &Service, account: &Account, hash: &[u8; 16]) -> Result<Channel, Failure> {
        let (host, name, own) = (&service.host, &account.name, rand::random::<[u8; 8]>());
        let mut plain = Connection::bind(connect(service.address).await?, NETLOGON, None).await?;
        let asked = Writer::default().structure(&[Text(format!("\\\\{host}"))]).text(&format!("{name}\0")).bytes(&own);
        let mut newest_key = service.newest_key.lock().await;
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
        *newest_key = Some(key);
        drop(newest_key);
        let channel = Channel {
            service: service.clone(),
            domain: account.domain.clone(),
            computer: name.clone(),
            key,
            options,
            credential: Credential(key.encrypt(own)).into(),
            idle: Mutex::default(),
            answered: Instant::now().into(),
            is_retired: false.into(),
        };
        channel.confirm(&mut *channel.credential.lock().await).await?;
        Ok(channel)
    }

    /// Makes later calls open a new channel. The calls that are under way go on.
    pub(super) fn retire(&self) {
        self.is_retired.store(true, Ordering::Relaxed);
    }

    pub(super) fn serves(&self, account: &Account) -> bool {
        self.computer == account.name && !self.is_retired.load(Ordering::Relaxed)
    }

    /// Makes a sealed connection.
    async fn bind(&self, interface: Syntax, address: SocketAddr) -> Result<Connection<TcpStream>, CallError> {
        // NL_AUTH_MESSAGE with both short names. Samba takes it only on a new connection.
        let message = Writer::default().u32(0).u32(3).bytes(format!("{}\0{}\0", self.domain, self.computer).as_bytes());
        let bound =
            async { Connection::bind(connect(address).await?, interface, Some((Seal::new(self.key, true), message.0))).await };
        let connection = within(BIND_WITHIN, bound).await.map_err(CallError::NotRun)?;
        let is_newest = *self.service.newest_key.lock().await == Some(self.key);
        if is_newest { Ok(connection) } else { Err(CallError::NotRun("a newer channel has replaced this one".to_owned())) }
    }

    fn take_idle(&self) -> Option<Connection<TcpStream>> {
        let mut idle = self.idle.lock();
        idle.retain(|(connection, since)| since.elapsed() < IDLE_FOR_MAX && !is_closed(connection));
        idle.pop().map(|(connection, _)| connection)
    }

    /// A failed or cancelled call closes its connection, on which an answer may still arrive.
    async fn call(&self, operation: u16, arguments: Writer) -> Result<Vec<u8>, CallError> {
        let mut connection = match self.take_idle() {
            Some(connection) => connection,
            None => self.bind(NETLOGON, self.service.address).await?,
        };
        let results = within(ANSWER_WITHIN, connection.call(operation, arguments)).await?;
        *self.answered.lock() = Instant::now();
        let mut idle = self.idle.lock();
        if idle.len() < IDLE_CONNECTIONS_MAX {
            idle.push((connection, Instant::now()));
        }
        Ok(results)
    }

    /// Makes a call with an authenticator between these arguments, and checks the controller's
    /// authenticator. Returns the results that follow it.
    async fn authenticated(
        &self,
        credential: &mut Credential,
        operation: u16,
        Writer(mut before): Writer,
        after: &[u8],
    ) -> Result<Vec<u8>, String> {
        let time = u32::try_from(now()).unwrap_or(u32::MAX);
        before.resize(before.len().next_multiple_of(4), 0);
        let arguments = Writer(before).bytes(&self.key.encrypt(credential.advance(time))).u32(time).bytes(after);
        let results = self.call(operation, arguments).await?;
        let proof = succeeded(&results)?.bytes(12).ok_or(DAMAGED)?;
        if proof.starts_with(&self.key.encrypt(credential.advance(1))) {
            Ok(results[12..].to_vec())
        } else {
            Err(DAMAGED.to_owned())
        }
    }

    /// Checks that the channel still holds, and that nobody has changed the options on their way
    /// (MS-NRPC 3.4.5.2.11).
    async fn confirm(&self, credential: &mut Credential) -> Result<(), String> {
        let names = Writer::default().text(&format!("\\\\{}\0", self.service.host)).structure(&[Text(self.computer.clone())]);
        let results = self.authenticated(credential, GET_CAPABILITIES, names, &Writer(vec![0; 12]).u32(1).0).await?;
        let agrees = results.starts_with(&Writer::default().u32(1).u32(self.options).0);
        if agrees { Ok(()) } else { Err("somebody has changed the options of the channel on their way".to_owned()) }
    }

    /// One confirmation serves all calls that wait for it.
    async fn confirm_if_silent(&self) -> Result<(), CallError> {
        let confirmed = async {
            let mut credential = self.credential.lock().await;
            let is_silent = self.answered.lock().elapsed() >= CONFIRM_AFTER;
            if is_silent { self.confirm(&mut credential).await } else { Ok(()) }
        };
        within(CONFIRM_WITHIN, confirmed).await.map_err(CallError::NotRun)
    }

    /// After an error, the controller may have either password.
    pub(super) async fn set_password(&self, password: &str) -> Result<(), String> {
        // NL_TRUST_PASSWORD: random bytes, the password, and its length.
        let (mut buffer, bytes) = (rand::random::<[u8; 516]>(), text::encode(password));
        let end = [&bytes[..], &Writer::default().count(bytes.len()).0].concat();
        let start = buffer.len().checked_sub(end.len()).ok_or("the password is too long")?;
        buffer[start..].copy_from_slice(&end);
        let (mut credential, names) = (self.credential.lock().await, naming(&self.service.host, &self.computer));
        self.authenticated(&mut credential, PASSWORD_SET_2, names, &self.key.encrypt(buffer)).await.map(drop)
    }

    pub(super) async fn check_logon(&self, logon: &pb::NetworkLogon) -> Result<Checked, CallError> {
        self.confirm_if_silent().await?;
        let results = self.call(SAM_LOGON_EX, logon::arguments(&self.service.host, &self.computer, logon)).await?;
        let checked = verdict_of(&results).ok_or_else(damaged)?;
        // That status is about the channel, which a newer one has replaced. The controller has not
        // looked at the password.
        if checked.verdict.status == NtStatus::ACCESS_DENIED.0 {
            return Err(CallError::NotRun("it denies the check of a logon".to_owned()));
        }
        Ok(checked)
    }

    pub(super) async fn translate(&self, accounts: &[String]) -> Result<Vec<pb::TranslatedAccount>, CallError> {
        self.confirm_if_silent().await?;
        let mut connection = self.bind(LSA, address_of(LSA, self.service.address.ip()).await?).await?;
        within(ANSWER_WITHIN, lsa::translate(&mut connection, accounts)).await
    }
}
