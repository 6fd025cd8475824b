//! The domain that a server is in: its keytab, the SIDs of its users, and names for SIDs.

mod account;
mod check;
pub mod controller;
mod files;
mod groups;
pub mod idmap;
mod keytab;
mod membership;
mod names;
pub mod program;
mod trusts;
mod unix_realm;
pub mod winbind;

use std::collections::BTreeSet;
use std::path::PathBuf;
use std::sync::atomic::AtomicU64;
use std::sync::{Arc, OnceLock};
use std::time::{Duration, Instant, SystemTime, UNIX_EPOCH};

use moka::sync::Cache;
use parking_lot::Mutex;
use tokio::sync::watch;

pub use self::account::{Account, NewPassword, Secret};
pub use self::check::Finding;
use self::controller::Controller;
use self::files::Files;
pub use self::files::{SidPair, sid_pairs};
pub use self::keytab::Keytab;
use self::membership::{ASKED_MAX, ASKS_AGAIN_AFTER};
pub use self::membership::{Membership, Node, SidMap};
pub use self::names::{Named, Query, SidType, account_domain, look_up};
pub use self::trusts::TRANSLATED_MAX;
pub use self::unix_realm::NameServiceError;
use crate::Sid;
pub use crate::auth::kerberos::verdict_in;
use crate::auth::kerberos::{self, Accepted, KerberosError, Replays};

/// How often the node looks whether the keytab or the SID map has changed.
const LOOK_EVERY: Duration = Duration::from_secs(1);
/// The controllers that one request goes to, one after the other.
const CONTROLLERS_TRIED_MAX: usize = 4;

/// The table `[smb.domain]` of the configuration.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct DomainConfig {
    /// The keys of the computer account that all nodes share.
    pub keytab: PathBuf,
    /// Clients may also log on with NTLM, as users of the file or anonymously.
    pub ntlm: bool,
    /// The file that gives users and groups of the domain further SIDs.
    pub sid_map: Option<PathBuf>,
    /// DNS names of the domain controllers that are asked for names.
    pub controllers: Vec<String>,
    /// The winbind of this machine is asked for names.
    pub winbind: bool,
}

/// A domain. Clones share it.
#[derive(Debug, Clone)]
pub struct Domain(Arc<Inner>);

// Each of its locks guards a cache.
impl std::panic::UnwindSafe for Domain {}
impl std::panic::RefUnwindSafe for Domain {}

#[derive(Debug)]
struct Inner {
    config: DomainConfig,
    files: watch::Sender<Arc<Files>>,
    membership: watch::Sender<Arc<Membership>>,
    /// It changes with the files and the membership.
    version: AtomicU64,
    /// The SIDs for which the leader has lately found no id.
    without_id: Cache<Sid, ()>,
    replays: Replays,
    names: Mutex<names::Cache>,
    /// The DNS name of the forest, once the directory has told it.
    forest: OnceLock<String>,
    /// Held during a lookup by another program. It has the time of the last failure.
    asking: tokio::sync::Mutex<Option<Instant>>,
    /// The cause of the last lookup's failure. None after a lookup that has worked.
    lookup_problem: Mutex<Option<String>>,
    trusts: trusts::Trusts,
}

/// Seconds since 1970.
pub fn now() -> u64 {
    SystemTime::now().duration_since(UNIX_EPOCH).unwrap_or_default().as_secs()
}

impl Domain {
    /// Reads the keytab and the SID map. The error is a sentence for operators.
    pub fn load(config: DomainConfig) -> Result<Domain, String> {
        let files = watch::Sender::new(Arc::new(Files::read(&config)?));
        let (membership, replays, names, forest, asking, lookup_problem, trusts) = Default::default();
        let without_id = Cache::builder().max_capacity(ASKED_MAX).time_to_live(ASKS_AGAIN_AFTER).build();
        let version = membership::new_version().into();
        Ok(Domain(Arc::new(Inner {
            config,
            files,
            membership,
            version,
            without_id,
            replays,
            names,
            forest,
            asking,
            lookup_problem,
            trusts,
        })))
    }

    /// Reads both files again whenever they have changed, for as long as this is polled.
    pub async fn follow(self) {
        let mut logged = None;
        loop {
            tokio::time::sleep(LOOK_EVERY).await;
            let config = self.0.config.clone();
            let Ok(read) = tokio::task::spawn_blocking(move || Files::read(&config)).await else { return };
            let problem = read.as_ref().err().cloned();
            match read {
                Ok(files) if files != *self.files() => {
                    self.0.files.send_replace(Arc::new(files));
                    self.note_change();
                    tracing::info!("the keytab or the SID map has changed and was reloaded for new logons");
                }
                Err(error) if problem != logged => {
                    tracing::error!(error, "cannot reload the keytab or the SID map; the previous ones stay in use");
                }
                Ok(_) | Err(_) => {}
            }
            logged = problem;
        }
    }

    /// Reads both files again now. It blocks.
    pub fn reload(&self) -> Result<(), String> {
        self.0.files.send_replace(Arc::new(Files::read(&self.0.config)?));
        self.note_change();
        Ok(())
    }

    /// Its settings.
    pub fn config(&self) -> &DomainConfig {
        &self.0.config
    }

    fn files(&self) -> Arc<Files> {
        Arc::clone(&self.0.files.borrow())
    }

    pub(crate) fn allows_ntlm(&self) -> bool {
        self.0.config.ntlm
    }

    pub fn keytab(&self) -> Arc<Keytab> {
        self.membership().keytab.clone().unwrap_or_else(|| Arc::clone(&self.files().keytab))
    }

    /// The DNS names that clients of SMB ask tickets for.
    pub fn hosts(&self) -> BTreeSet<String> {
        self.keytab()
            .services()
            .iter()
            .filter_map(|service| service.split(['/', '@']).nth(1))
            .filter(|host| host.contains('.'))
            .map(str::to_owned)
            .collect()
    }

    /// The Kerberos realm of the computer account.
    pub fn realm(&self) -> String {
        self.keytab().realm()
    }

    pub(crate) fn accept(&self, token: &[u8]) -> Result<Accepted, KerberosError> {
        let accepted = kerberos::accept(token, &self.keytab().entries, &self.0.replays, now())?;
        self.remember_user(&accepted.member, accepted.realm.eq_ignore_ascii_case(&self.realm()));
        Ok(accepted)
    }

    /// Makes a request at one controller after the other, until it works. None if there is nobody
    /// to ask.
    async fn at_any_controller<T, F: Future<Output = Result<T, String>>>(
        &self,
        must_ask: bool,
        request: impl Fn(Controller) -> F,
    ) -> Result<Option<T>, String> {
        let (mut tried, mut problems) = (Vec::new(), Vec::new());
        while let Some(found) = self.next_controller(must_ask, &tried).await {
            let Ok(controller) = found.map_err(|why| problems.push(why)) else { break };
            let host = controller.host().to_owned();
            match request(controller).await {
                Ok(answer) => return Ok(Some(answer)),
                Err(why) => problems.push(format!("{host}: {why}")),
            }
            tried.push(host);
        }
        if problems.is_empty() { Ok(None) } else { Err(problems.join("; ")) }
    }

    /// A node with only a keytab and no configured controller looks in DNS only if it `must_ask`.
    async fn next_controller(&self, must_ask: bool, tried: &[String]) -> Option<Result<Controller, String>> {
        let (named, membership) = (&self.0.config.controllers, self.membership());
        let Some(node) = &membership.node else { return Some(Controller::new(&self.realm(), named.get(tried.len())?, None)) };
        let may_ask = must_ask || membership.account.is_some() || !named.is_empty();
        if may_ask && tried.len() < CONTROLLERS_TRIED_MAX { Some(node.find_controller(tried.to_vec()).await) } else { None }
    }
}
