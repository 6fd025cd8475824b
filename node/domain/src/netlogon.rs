//! The Netlogon channel of a cluster. A controller keeps one for each computer account, so only the leader opens it.

mod channel;
pub(crate) mod logon;
pub(crate) mod lsa;
mod open;

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

use identity::domain::{Account, NewPassword, Secret};
use parking_lot::Mutex;
use rpc::proto::v1 as pb;
use tokio::sync::Semaphore;
use tokio::time::{Instant, timeout};

use self::channel::{Channel, NewestKey};
pub use self::open::may_lag;
use self::open::{open, open_at};
use crate::dcerpc::CallError;
use crate::locate::{Locator, Wanted};

const NO_LOGON_SERVERS: u32 = 0xC000_005E;
const TRUSTED_RELATIONSHIP_FAILURE: u32 = 0xC000_018D;
/// After a failure to open a channel, logons fail at once for this time.
const FAILURE_LASTS: Duration = Duration::from_secs(1);
/// After a failure to reach a second controller, the first one's verdicts stand for this time.
const FALLBACK_FAILURE_LASTS: Duration = Duration::from_secs(30);
/// The channels on which a call is tried, as long as no controller has carried it out.
const ATTEMPTS_MAX: usize = 3;
/// Calls that are under way, each on its own connection. The nodes' turns keep a cluster below it.
const CALLS_MAX: usize = 512;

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

impl From<CallError> for Failure {
    fn from(error: CallError) -> Failure {
        Failure::Unreachable(error.to_string())
    }
}

#[derive(Debug)]
pub struct Netlogon {
    pub locator: Locator,
    main: Slot,
    /// The channel to another controller, for the logons that the first one cannot decide.
    fallback: Slot,
    calls: Semaphore,
    /// The key at each controller, by its DNS name.
    keys: Mutex<BTreeMap<String, NewestKey>>,
}

/// The place of a channel that many calls share.
#[derive(Debug, Default)]
struct Slot {
    /// The channel, and the criteria that chose its controller.
    channel: Mutex<Option<(Arc<Channel>, Wanted)>>,
    /// Held while a channel is opened. It has the last failure, with its time.
    opening: tokio::sync::Mutex<Option<(Failure, Instant)>>,
    failure_lasts: Duration,
}

impl Slot {
    fn get(&self, account: &Account, wanted: &Wanted) -> Option<Arc<Channel>> {
        let slot = self.channel.lock();
        let (channel, from) = slot.as_ref()?;
        let fits = (&from.realm, &from.named, &from.except) == (&wanted.realm, &wanted.named, &wanted.except);
        (fits && channel.serves(account)).then(|| Arc::clone(channel))
    }

    fn put(&self, channel: Channel, wanted: &Wanted) -> Arc<Channel> {
        Arc::clone(&self.channel.lock().insert((Arc::new(channel), wanted.clone())).0)
    }
}

/// The end of a call at one controller.
struct Answer<T> {
    host: String,
    outcome: Result<T, CallError>,
}

impl<T> Answer<T> {
    fn result(self) -> Result<T, Failure> {
        self.outcome.map_err(|why| format!("{}: {why}", self.host).into())
    }
}

async fn within<T, E: From<String>>(limit: Duration, call: impl Future<Output = Result<T, E>>) -> Result<T, E> {
    timeout(limit, call).await.unwrap_or_else(|_| Err(format!("no answer within {limit:?}").into()))
}

impl Default for Netlogon {
    fn default() -> Netlogon {
        let [main, fallback] =
            [FAILURE_LASTS, FALLBACK_FAILURE_LASTS].map(|failure_lasts| Slot { failure_lasts, ..Slot::default() });
        Netlogon { locator: Locator::default(), main, fallback, calls: Semaphore::new(CALLS_MAX), keys: Mutex::default() }
    }
}

impl Netlogon {
    /// Has a controller check a logon. No password is checked twice, because each wrong one counts
    /// towards a lockout.
    pub async fn check_logon(&self, account: &Account, wanted: &Wanted, logon: &pb::NetworkLogon) -> pb::LogonVerdict {
        let check = |channel: Arc<Channel>| async move { channel.check_logon(logon).await };
        let (undecided, host) = match self.call(&self.main, account, wanted, check).await {
            Ok(Answer { outcome: Ok(checked), host }) if !checked.is_final => (checked.verdict, host),
            Ok(Answer { outcome: Err(CallError::NotRun(why)), host }) => {
                (Netlogon::unchecked(&format!("{host}: {why}").into()), host)
            }
            answer => {
                return answer
                    .and_then(Answer::result)
                    .map_or_else(|failure| Netlogon::unchecked(&failure), |checked| checked.verdict);
            }
        };
        // A read-only controller may lack the user's password.
        let other = Wanted { except: vec![host], writable: true, ..wanted.clone() };
        match self.call(&self.fallback, account, &other, check).await.and_then(Answer::result) {
            Ok(checked) => checked.verdict,
            Err(Failure::Unreachable(why) | Failure::Refused(why)) => {
                let problem = format!("{} (no second controller could be asked: {why})", undecided.problem);
                pb::LogonVerdict { problem: problem.trim_start().to_owned(), ..undecided }
            }
        }
    }

    /// The verdict on a logon that no controller has checked.
    pub fn unchecked(failure: &Failure) -> pb::LogonVerdict {
        let status = if let Failure::Refused(_) = failure { TRUSTED_RELATIONSHIP_FAILURE } else { NO_LOGON_SERVERS };
        pb::LogonVerdict { status, problem: failure.to_string(), ..Default::default() }
    }

    /// Looks up names and SIDs, also of trusted domains. Each gets one entry.
    pub async fn translate(
        &self,
        account: &Account,
        wanted: &Wanted,
        accounts: &[String],
    ) -> Result<Vec<pb::TranslatedAccount>, Failure> {
        self.call(&self.main, account, wanted, |channel| async move { channel.translate(accounts).await }).await?.result()
    }

    /// Makes a call on a slot's channel, and on a new channel if the call was not carried out.
    async fn call<T, F: Future<Output = Result<T, CallError>>>(
        &self,
        slot: &Slot,
        account: &Account,
        wanted: &Wanted,
        call: impl Fn(Arc<Channel>) -> F,
    ) -> Result<Answer<T>, Failure> {
        let (_place, mut attempts) = (self.calls.acquire().await, 0);
        loop {
            let channel = self.channel(slot, account, wanted).await?;
            attempts += 1;
            match call(Arc::clone(&channel)).await {
                Err(CallError::NotRun(_)) if attempts < ATTEMPTS_MAX => channel.retire(),
                outcome => return Ok(Answer { host: channel.service.host.clone(), outcome }),
            }
        }
    }

    async fn channel(&self, slot: &Slot, account: &Account, wanted: &Wanted) -> Result<Arc<Channel>, Failure> {
        if let Some(channel) = slot.get(account, wanted) {
            return Ok(channel);
        }
        let mut last_failure = slot.opening.lock().await;
        if let Some(opened_meanwhile) = slot.get(account, wanted) {
            return Ok(opened_meanwhile);
        } else if let Some((failure, _)) = last_failure.as_ref().filter(|(_, since)| since.elapsed() < slot.failure_lasts) {
            return Err(failure.clone());
        }
        let opened = Box::pin(open(self, account, wanted, &account.secrets().collect::<Vec<_>>())).await;
        *last_failure = opened.as_ref().err().map(|failure| (failure.clone(), Instant::now()));
        Ok(slot.put(opened?, wanted))
    }

    /// Opens a new channel with one of these passwords. Returns the controller that has accepted
    /// it.
    ///
    /// An open channel shows nothing: it outlasts a new password and the deletion of its account.
    pub async fn verify(&self, account: &Account, wanted: &Wanted, secrets: &[&Secret]) -> Result<String, Failure> {
        let mut last_failure = self.main.opening.lock().await;
        let opened = Box::pin(open(self, account, wanted, secrets)).await;
        if !wanted.writable && secrets.contains(&&account.current) {
            // The logons that have waited meanwhile need not repeat this search.
            *last_failure = opened.as_ref().err().map(|failure| (failure.clone(), Instant::now()));
        }
        Ok(self.adopt(opened?, wanted))
    }

    /// Makes a new channel the main one, unless it was opened for a change of the password at
    /// another controller. Returns the channel's controller.
    fn adopt(&self, channel: Channel, wanted: &Wanted) -> String {
        let host = channel.service.host.clone();
        let replaces_main = self.main.channel.lock().as_ref().is_some_and(|(old, _)| old.service.host == host);
        if replaces_main || !wanted.writable {
            self.main.put(channel, wanted);
        }
        host
    }

    /// Fails unless the Netlogon service of a controller can be reached. It opens no channel.
    pub async fn probe(&self, wanted: &Wanted) -> Result<(), Failure> {
        Box::pin(open::probe(self, wanted)).await
    }

    /// Gives a controller the new password, and returns that controller. After an error, the
    /// controller may have either password.
    pub async fn set_password(&self, account: &Account, wanted: &Wanted, new: &NewPassword) -> Result<String, String> {
        let _alone = self.main.opening.lock().await;
        let opened = Box::pin(open(self, account, wanted, &account.secrets().collect::<Vec<_>>())).await;
        let channel = opened.map_err(|failure| failure.to_string())?;
        let set = channel.set_password(&new.text).await;
        // A controller can change the password and answer with an error, so only a new channel tells.
        let hash = new.secret.nt_hash();
        let mut verified = open_at(&channel.service, account, hash.as_slice()).await;
        // A late request of a former leader, or of an abandoned attempt, can replace the new key.
        for _ in 1..ATTEMPTS_MAX {
            if set.is_ok() && matches!(verified, Err(Failure::Unreachable(_))) {
                verified = open_at(&channel.service, account, hash.as_slice()).await;
            }
        }
        match (verified, set) {
            (Ok(verified), _) => Ok(self.adopt(verified, wanted)),
            (Err(_), Err(why)) => Err(format!("{} has not taken it: {why}", channel.service.host)),
            (Err(failure), Ok(())) => Err(format!("{}: {failure}", channel.service.host)),
        }
    }

    /// Closes the channels. A node that no longer leads has no use for them.
    pub fn close(&self) {
        for slot in [&self.main, &self.fallback] {
            *slot.channel.lock() = None;
        }
    }
}
