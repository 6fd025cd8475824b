//! The accounts of a realm outside Active Directory, such as one of MIT Kerberos or FreeIPA.
//!
//! The host's name service is the directory of such a realm. A user gets the host's uid and gids at
//! the logon, and a name in a list stands for the SID of such an id.

use std::time::Duration;

use lease::case;
use nix::unistd::User;
use tokio::sync::Semaphore;

use super::{Domain, Named, SidType};
use crate::auth::kerberos::Accepted;
use crate::unix::{self, HostError, NOBODY, UnixId};

const LOOKUP_TIMEOUT: Duration = Duration::from_secs(10);
/// Limits the blocking threads that a hanging name service can occupy, because Raft needs them too.
static THREADS: Semaphore = Semaphore::const_new(8);

/// The host cannot tell whether it has an account.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
pub enum NameServiceError {
    /// A lookup has returned an error.
    #[error("the host's name service has failed: {0}")]
    Failed(#[from] HostError),
    /// A lookup hangs.
    #[error("the host's name service has not answered within {LOOKUP_TIMEOUT:?}")]
    Silent,
}

async fn ask_host<T: Send + 'static>(ask: impl FnOnce() -> nix::Result<T> + Send + 'static) -> Result<T, NameServiceError> {
    // A program can check tickets without tokio. It then has no tasks that the lookup could hold up.
    if tokio::runtime::Handle::try_current().is_err() {
        return Ok(ask()?);
    }
    let answer = async {
        let permit = THREADS.acquire().await.ok()?;
        let work = move || {
            let _permit = permit;
            ask()
        };
        tokio::task::spawn_blocking(work).await.ok()
    };
    let answer = tokio::time::timeout(LOOKUP_TIMEOUT, answer).await.ok().flatten();
    Ok(answer.ok_or(NameServiceError::Silent)??)
}

/// False for a principal with an instance, and for a name that the host could take for one of
/// another domain.
fn is_plain(name: &str) -> bool {
    !name.is_empty() && !name.contains(['/', '\\', '@', '\0'])
}

/// The ids of the principal `name`, under the first of these spellings that the host knows. Empty
/// for an unknown user and for root. The call blocks.
fn ids_of_principal(name: &str, spellings: &[String]) -> nix::Result<Vec<UnixId>> {
    for spelling in spellings {
        let Some(user) = unix::found(User::from_name(spelling))? else { continue };
        // LDAP ignores case, but `Alice` is another principal than `alice`.
        if user.uid.is_root() || user.name.split('@').next() != Some(name) {
            break;
        }
        let without_root = |id: UnixId| if id.number() == 0 { UnixId::Group(NOBODY) } else { id };
        return Ok(unix::ids_of(user)?.into_iter().map(without_root).collect());
    }
    Ok(Vec::new())
}

/// The host's user or else group of this name. sssd may know it only with the realm. The call blocks.
fn id_named(name: &str, realm: &str) -> nix::Result<Option<UnixId>> {
    // The name with the realm comes first, as at a logon, so that a local namesake never wins.
    let spellings = [format!("{}@{realm}", name.to_lowercase()), name.to_owned(), name.to_lowercase()];
    for spelling in spellings {
        if let Some((uid, _)) = unix::user_on_host(&spelling)? {
            return Ok(Some(UnixId::User(uid)));
        }
        if let Some(gid) = unix::gid_on_host(&spelling)? {
            return Ok(Some(UnixId::Group(gid)));
        }
    }
    Ok(None)
}

impl Domain {
    /// True if no setting points to Active Directory.
    fn is_unix_realm(&self) -> bool {
        let has_directory = self.config().winbind || !self.config().controllers.is_empty();
        let has_computer_account = self.membership().account.is_some() || self.keytab().account().contains("$@");
        !has_directory && !has_computer_account && self.membership().ids.is_empty()
    }

    /// Gives the user of a ticket the host's ids, if the user is of the server's own Unix realm.
    /// After an error the logon has to fail, because a share may deny one of the unknown groups.
    pub(crate) async fn add_host_ids(&self, ticket: &mut Accepted) -> Result<(), NameServiceError> {
        let name = ticket.member.name.clone();
        if ticket.realm != self.realm() || !is_plain(&name) {
            return Ok(());
        }
        let mut spellings = vec![format!("{name}@{}", ticket.realm)];
        // Try the bare name only for a ticket without SIDs. One with SIDs comes from FreeIPA or
        // Active Directory, and a local account of the same name is then another person.
        if ticket.member.groups.is_empty() {
            spellings.push(name.clone());
        }
        if self.is_unix_realm() {
            ticket.member.host_ids = ask_host(move || ids_of_principal(&name, &spellings)).await?;
        }
        // A share's lists may still name the host's accounts after an id map or controllers were set.
        let needs_host = self.is_unix_realm() || ticket.member.groups.is_empty();
        ticket.member.is_unknown_to_host = needs_host && ticket.member.host_ids.is_empty();
        Ok(())
    }

    /// The host's account for `alice`, `EXAMPLE.NET\alice` or `alice@example.net`. None outside a
    /// Unix realm, and for root.
    pub async fn account_on_host(&self, written: &str) -> Result<Option<Named>, NameServiceError> {
        let (domain, name) = super::names::split_name(written);
        let realm = self.realm();
        let first_label = realm.split('.').next().unwrap_or_default();
        let is_own = ["", &realm, first_label].iter().any(|own| case::same(own, domain));
        if !self.is_unix_realm() || !is_own || !is_plain(name) {
            return Ok(None);
        }
        let name = name.to_owned();
        let find = move || {
            let Some(id) = id_named(&name, &realm)?.filter(|id| id.number() != 0) else { return Ok(None) };
            let kind = if id.is_user() { SidType::User } else { SidType::Group };
            Ok(Some(Named { sid: id.sid(), domain: realm, name, kind }))
        };
        ask_host(find).await
    }
}
