//! The Netlogon channel of a cluster. A controller keeps one for each computer account, so only the leader opens it.

mod channel;

use std::net::SocketAddr;
use std::time::Duration;

use futures::StreamExt as _;
use identity::domain::{Account, NewPassword, Secret};
use rpc::proto::v1 as pb;
use terms::status::NtStatus;
use tokio::sync::Mutex;
use tokio::time::{Instant, timeout};

use self::channel::Channel;
pub(crate) use self::channel::verdict_of;
use crate::dcerpc::netlogon_port;
use crate::locate::{Locator, Wanted};

const MAPPER_PORT: u16 = 135;
const NO_LOGON_SERVERS: u32 = 0xC000_005E;
const TRUSTED_RELATIONSHIP_FAILURE: u32 = 0xC000_018D;
/// How long a logon waits for the logons before it, and how long a controller may take for it. It may have to ask another domain.
const TURN_WITHIN: Duration = Duration::from_secs(5);
const VERDICT_WITHIN: Duration = Duration::from_secs(5);
/// How long a controller may take to open a channel, and to confirm one.
const OPEN_WITHIN: Duration = Duration::from_secs(3);
const CONFIRM_WITHIN: Duration = Duration::from_secs(1);
const PASSWORD_WITHIN: Duration = Duration::from_secs(10);
/// A channel that was idle for longer is confirmed before a logon. A logon itself cannot be sent again.
const TRUSTED_FOR: Duration = Duration::from_secs(1);
/// After a failure to open a channel, logons fail at once for this time.
const FAILURE_LASTS: Duration = Duration::from_secs(1);
/// The controllers that are asked for a channel, of those that answer.
const TRIED_MAX: usize = 3;
/// The passwords that are tried: the current one, a pending one, and the last one, which a controller that lags still has.
const SECRETS_MAX: usize = 3;

/// Why there is no channel, as a sentence for operators.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
pub enum Failure {
    #[error("no domain controller answers: {0}")]
    Unreachable(String),
    #[error("the domain controller does not accept the computer account: {0}")]
    Refused(String),
}

impl From<String> for Failure {
    fn from(why: String) -> Failure {
        Failure::Unreachable(why)
    }
}

#[derive(Debug, Default)]
pub struct Netlogon {
    pub locator: Locator,
    /// One call at a time. A call takes the channel out, so that one which is given up leaves no half-read connection behind.
    state: Mutex<State>,
}

#[derive(Debug, Default)]
struct State {
    /// With the time of its last answer.
    channel: Option<(Channel, Instant)>,
    failure: Option<(Failure, Instant)>,
}

async fn within<T, E: From<String>>(limit: Duration, call: impl Future<Output = Result<T, E>>) -> Result<T, E> {
    timeout(limit, call).await.unwrap_or_else(|_| Err(format!("no answer within {limit:?}").into()))
}

impl Netlogon {
    /// Has a controller check a logon. No controller sees it twice, because each wrong password counts towards a lockout.
    pub async fn check_logon(&self, (account, wanted): (&Account, &Wanted), logon: &pb::NetworkLogon) -> pb::LogonVerdict {
        let checked = async {
            let turn = timeout(TURN_WITHIN, self.state.lock()).await;
            let mut state = turn.map_err(|_| format!("the logons before this one have taken over {TURN_WITHIN:?}"))?;
            for _ in 0..2 {
                let mut channel = self.take_channel(&mut state, (account, wanted)).await?;
                let verdict =
                    within(VERDICT_WITHIN, channel.check_logon(logon)).await.map_err(|why| format!("{}: {why}", channel.host))?;
                // That status is about the channel, which another program has replaced. The controller has not looked at the password.
                if verdict.status != NtStatus::ACCESS_DENIED.0 {
                    state.channel = Some((channel, Instant::now()));
                    return Ok(verdict);
                }
            }
            Err(Failure::Refused("it denies the check of a logon".to_owned()))
        };
        checked.await.unwrap_or_else(|failure| Netlogon::unchecked(&failure))
    }

    /// The verdict on a logon that no controller has checked.
    pub fn unchecked(failure: &Failure) -> pb::LogonVerdict {
        let status = if let Failure::Refused(_) = failure { TRUSTED_RELATIONSHIP_FAILURE } else { NO_LOGON_SERVERS };
        pb::LogonVerdict { status, problem: failure.to_string(), ..Default::default() }
    }

    async fn take_channel(&self, state: &mut State, (account, wanted): (&Account, &Wanted)) -> Result<Channel, Failure> {
        let is_allowed = |host: &String| wanted.named.is_empty() || wanted.named.contains(host);
        if let Some((mut channel, used)) = state.channel.take()
            && (&channel.of.0, &channel.of.1) == (&account.realm, &account.name)
            && is_allowed(&channel.host)
            && !channel.is_closed()
            && (used.elapsed() < TRUSTED_FOR || within(CONFIRM_WITHIN, channel.confirm()).await.is_ok())
        {
            return Ok(channel);
        }
        if let Some((failure, _)) = state.failure.as_ref().filter(|(_, since)| since.elapsed() < FAILURE_LASTS) {
            return Err(failure.clone());
        }
        let opened = self.open((account, wanted), &account.secrets().collect::<Vec<_>>()).await;
        opened.inspect_err(|failure| state.failure = Some((failure.clone(), Instant::now())))
    }

    /// Opens a channel to the first controller that accepts one of these passwords.
    async fn open(&self, (account, wanted): (&Account, &Wanted), secrets: &[&Secret]) -> Result<Channel, Failure> {
        let hashes: Vec<[u8; 16]> = secrets.iter().filter_map(|secret| secret.nt_hash()).take(SECRETS_MAX).collect();
        let mut reached = self.locator.reach(wanted, MAPPER_PORT, netlogon_port).await?;
        let (mut problems, mut refusal, mut tried) = (Vec::new(), None, 0);
        while tried < TRIED_MAX
            && let Some(outcome) = reached.next().await
        {
            let Ok((host, address, port)) = outcome.map_err(|why| problems.push(why)) else { continue };
            tried += 1;
            for hash in &hashes {
                match within(OPEN_WITHIN, Channel::open((&host, SocketAddr::new(address, port)), account, hash)).await {
                    Ok(channel) => return Ok(channel),
                    Err(Failure::Refused(why)) => refusal = Some(Failure::Refused(format!("{host} says that {why}"))),
                    Err(Failure::Unreachable(why)) => {
                        problems.push(format!("{host}: {why}"));
                        // It may have the password that it was not asked about.
                        refusal = None;
                        break;
                    }
                }
            }
        }
        Err(refusal.unwrap_or_else(|| Failure::Unreachable(problems.join("; "))))
    }

    /// Opens a new channel with one of these passwords, and keeps it for logons. Returns the controller that has accepted it.
    ///
    /// An open channel shows nothing: it outlasts a new password and the deletion of its account.
    pub async fn verify(&self, member: (&Account, &Wanted), secrets: &[&Secret]) -> Result<String, Failure> {
        let mut state = self.state.lock().await;
        let channel = self.open(member, secrets).await?;
        let host = channel.host.clone();
        *state = State { channel: Some((channel, Instant::now())), failure: None };
        Ok(host)
    }

    /// Fails unless the Netlogon service of a controller can be reached. It opens no channel.
    pub async fn probe(&self, wanted: &Wanted) -> Result<(), Failure> {
        let (mut reached, mut problems) = (self.locator.reach(wanted, MAPPER_PORT, netlogon_port).await?, Vec::new());
        while let Some(outcome) = reached.next().await {
            let Ok((host, address, port)) = outcome.map_err(|why| problems.push(why)) else { continue };
            match within(OPEN_WITHIN, crate::locate::connect(SocketAddr::new(address, port))).await {
                Ok(_) => return Ok(()),
                Err(why) => problems.push(format!("{host}: port {port}: {why}")),
            }
        }
        Err(problems.join("; ").into())
    }

    /// Gives a controller the new password, and returns the controller that has it. After an error, it may have either.
    pub async fn set_password(&self, (account, wanted): (&Account, &Wanted), new: &NewPassword) -> Result<String, String> {
        let (host, set) = {
            let mut state = self.state.lock().await;
            let mut channel = self.take_channel(&mut state, (account, wanted)).await.map_err(|failure| failure.to_string())?;
            let set = within(PASSWORD_WITHIN, channel.set_password(&new.text)).await;
            (channel.host, set)
        };
        // A controller can change the password and answer with an error, so only a new channel tells.
        let verified = self.verify((account, &Wanted { first: host.clone(), ..wanted.clone() }), &[&new.secret]).await;
        verified.map_err(|failure| set.map_or_else(|why| format!("{host} has not taken it: {why}"), |()| failure.to_string()))
    }

    /// Closes the channel. A node that no longer leads has no use for it.
    pub fn close(&self) {
        if let Ok(mut state) = self.state.try_lock() {
            state.channel = None;
        }
    }
}
