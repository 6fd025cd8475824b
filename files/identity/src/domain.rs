//! The domain that a server is in: its keytab, the SIDs of its users, and names for SIDs.

mod check;
mod controller;
mod files;
mod forest;
mod names;
mod program;
mod winbind;

use std::collections::BTreeSet;
use std::path::PathBuf;
use std::sync::{Arc, OnceLock};
use std::time::{Duration, Instant, SystemTime, UNIX_EPOCH};

use parking_lot::Mutex;
use tokio::sync::watch;

pub use self::check::Finding;
use self::files::Files;
pub use self::names::{Named, Query, SidType, account_domain, look_up};
use crate::auth::kerberos::{self, Accepted, KerberosError, Member, Replays};
use crate::{Sid, Token};

/// How often the node looks whether the keytab or the SID map has changed.
const LOOK_EVERY: Duration = Duration::from_secs(1);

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
    replays: Replays,
    names: Mutex<names::Cache>,
    /// The DNS name of the forest, once the directory has told it.
    forest: OnceLock<String>,
    /// Held during a lookup by another program. It has the time of the last failure.
    asking: tokio::sync::Mutex<Option<Instant>>,
}

/// Seconds since 1970.
pub fn now() -> u64 {
    SystemTime::now().duration_since(UNIX_EPOCH).unwrap_or_default().as_secs()
}

impl Domain {
    /// Reads the keytab and the SID map. The error is a sentence for operators.
    pub fn load(config: DomainConfig) -> Result<Domain, String> {
        let files = watch::Sender::new(Arc::new(Files::read(&config)?));
        let (replays, names, forest, asking) = Default::default();
        Ok(Domain(Arc::new(Inner { config, files, replays, names, forest, asking })))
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

    /// The principal of the computer account, as `NAS$@EXAMPLE.NET`. Without one in the keytab, its first principal.
    fn account(&self) -> String {
        let files = self.files();
        files
            .keytab
            .iter()
            .map(|entry| &entry.principal)
            .min_by_key(|principal| !principal.contains("$@"))
            .cloned()
            .unwrap_or_default()
    }

    /// The principals in the keytab that clients of SMB ask tickets for.
    fn services(&self) -> BTreeSet<String> {
        let is_of_smb = |principal: &String| ["cifs/", "host/"].iter().any(|class| principal.to_lowercase().starts_with(class));
        self.files().keytab.iter().map(|entry| entry.principal.clone()).filter(is_of_smb).collect()
    }

    /// The DNS names in those principals.
    pub fn hosts(&self) -> BTreeSet<String> {
        self.services()
            .iter()
            .filter_map(|service| service.split(['/', '@']).nth(1))
            .filter(|host| host.contains('.'))
            .map(str::to_owned)
            .collect()
    }

    /// The Kerberos realm of the computer account.
    pub fn realm(&self) -> String {
        self.account().rsplit('@').next().unwrap_or_default().to_owned()
    }

    pub(crate) fn accept(&self, token: &[u8]) -> Result<Accepted, KerberosError> {
        kerberos::accept(token, &self.files().keytab, &self.0.replays, now()).inspect(|accepted| self.remember(accepted))
    }

    /// The SIDs in a user's ticket, and those that the SID map adds.
    pub(crate) fn token(&self, member: &Member) -> Token {
        let files = self.files();
        let mapped = member.groups.iter().chain([&member.sid]).filter_map(|sid| files.sid_map.get(sid)).flatten();
        Token::of_user(member.sid.clone(), &mapped.chain(&member.groups).cloned().collect::<Vec<Sid>>())
    }
}
