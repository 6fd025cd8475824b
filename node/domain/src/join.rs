//! Makes, takes over and deletes the computer account, with the rights of an administrator (MS-WKST 3.2.4.13.2). Each error is a sentence for operators.

mod attributes;
mod owner;
mod user;
mod zone;

use std::collections::BTreeSet;
use std::net::SocketAddr;
use std::time::Duration;

use base64::prelude::{BASE64_STANDARD, Engine as _};
use identity::domain::controller::{Controller, Entry, KERBEROS_PORT};
use identity::domain::{Account, NewPassword, now};
use terms::text;

pub use self::attributes::complete_as_computer;
use self::attributes::{ATTRIBUTES, Changes, has_service, is_member, services_of};
pub use self::owner::ForeignOwner;
pub use self::zone::Registration;
use crate::locate::{Located, Locator, Wanted, connect, is_host_name};

/// How far Kerberos lets two clocks differ, in seconds.
const SKEW_MAX: u64 = 300;
const SEARCH_WITHIN: Duration = Duration::from_secs(15);
const CONNECT_WITHIN: Duration = Duration::from_secs(2);
/// The controllers that a join tries, of those that answer a ping.
const TRIED_MAX: usize = 4;
/// Result codes of LDAP (RFC 4511, 4.1.9).
const REFERRAL: u8 = 10;
const NO_SUCH_OBJECT: u8 = 32;
const INSUFFICIENT_ACCESS: u8 = 50;
/// The GUID by which a domain names its container for new computers (MS-ADTS 6.1.1.4).
const COMPUTERS: &str = "B:32:AA312825768811D1ADED00C04FD8D5CD:";

/// An administrator who has logged on to a writable controller.
#[derive(Debug)]
pub struct Administrator {
    controller: Controller,
    located: Located,
    realm: String,
    user: user::User,
}

/// A join that has changed nothing yet.
#[derive(Debug)]
pub struct JoinPlan {
    pub account: Account,
    /// The distinguished name of the account.
    pub place: String,
    /// The directory has the account already.
    pub exists: bool,
    /// The parts of the join that are left out, as sentences for operators.
    pub warnings: Vec<String>,
    /// The service names that the account needs.
    services: Vec<String>,
    changes: Changes,
}

/// Why a change of the directory has failed.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
pub enum NotMade {
    /// The controller has refused it, so nothing has changed.
    #[error("{0}")]
    Refused(String),
    /// The controller has not answered, and may have made it.
    #[error("{0}")]
    Unknown(String),
}

/// A realm as people write it, in capitals.
pub fn realm(text: &str) -> Result<String, String> {
    let realm = text.trim().trim_end_matches('.').to_ascii_uppercase();
    if is_host_name(&realm) { Ok(realm) } else { Err("write the DNS name of the domain, as in example.net".to_owned()) }
}

/// The name of a computer as people write it, in capitals and without `$`.
pub fn computer_name(text: &str) -> Result<String, String> {
    let name = text.trim().trim_end_matches('$').to_ascii_uppercase();
    let fits = name.len() <= 15 && is_host_name(&name) && !name.contains('.') && name.contains(|c: char| c.is_ascii_alphabetic());
    if fits { Ok(name) } else { Err("write at most 15 letters, digits and hyphens, as in nas".to_owned()) }
}

/// A line of LDIF. In Base64, no value can begin another line.
fn line(name: &str, value: impl AsRef<[u8]>) -> String {
    format!("{name}:: {}\n", BASE64_STANDARD.encode(value))
}

/// Fails unless a controller's port of Kerberos is open, and its clock agrees with this machine's.
async fn check_kerberos(located: &Located, controller: &Controller) -> Result<(), String> {
    let connected = tokio::time::timeout(CONNECT_WITHIN, connect(SocketAddr::new(located.address, KERBEROS_PORT))).await;
    connected.map_err(|_| format!("no answer on port {KERBEROS_PORT} within {CONNECT_WITHIN:?}"))??;
    match controller.time().await?.abs_diff(now()) {
        ..SKEW_MAX => Ok(()),
        skew => Err(format!(
            "its clock and this machine's differ by {skew} s, and Kerberos allows {SKEW_MAX}: synchronise them with NTP"
        )),
    }
}

impl Administrator {
    /// Finds a controller that takes changes, and checks the clock. It needs no password, so an operator learns of such a fault first.
    pub async fn find(wanted: &Wanted, user: &str) -> Result<Administrator, String> {
        let (locator, realm, mut problems) = (Locator::default(), wanted.realm.clone(), Vec::new());
        let mut wanted = Wanted { writable: true, ..wanted.clone() };
        while problems.len() < TRIED_MAX
            && let Ok(located) = locator.find(&wanted).await.map_err(|why| problems.push(why.to_string()))
        {
            let controller = located.controller(&realm)?;
            let Err(why) = check_kerberos(&located, &controller).await else {
                return Ok(Administrator {
                    user: user::User::read(user, &realm, &located.ping.domain),
                    controller,
                    located,
                    realm,
                });
            };
            problems.push(format!("{}: {why}", located.ping.host));
            wanted.except.push(located.ping.host);
        }
        Err(format!("no writable controller of {realm} can be used: {}", problems.join("; ")))
    }

    pub fn principal(&self) -> &str {
        &self.user.shown
    }

    async fn find_entries(&self, filter: &str, attributes: &[&str]) -> Result<String, String> {
        let found = self.controller.find(filter, attributes, SEARCH_WITHIN).await;
        found.map_err(|why| format!("{} cannot search the directory at {}: {why}", self.principal(), self.controller.host()))
    }

    /// The entry of the account with this name. It fails for any account but that of a member.
    async fn existing(&self, name: &str) -> Result<Option<String>, String> {
        let found = self.find_entries(&format!("(sAMAccountName={name}$)"), &ATTRIBUTES).await?;
        match Entry::all(&found).next() {
            Some(entry) if !is_member(entry) => Err(format!(
                "{name}$ is the account of a controller, a trust or a user, and not of a member: choose another with --name"
            )),
            entry => Ok(entry.map(|entry| entry.0.to_owned())),
        }
    }

    /// Looks at the directory, and draws a password. `hosts` are further DNS names, and `unit` is where a new account goes.
    pub async fn plan(&self, name: &str, hosts: &[String], unit: Option<&str>) -> Result<JoinPlan, String> {
        let own_host = format!("{name}.{}", self.realm).to_lowercase();
        let others = hosts.iter().map(|host| host.to_lowercase()).filter(|host| *host != own_host);
        let hosts: Vec<String> = std::iter::once(own_host.clone()).chain(others.collect::<BTreeSet<_>>()).collect();
        let top = self.controller.read(&self.controller.base(), &["objectSid", "wellKnownObjects"]).await?;
        let (existing, password) = (self.existing(name).await?, NewPassword::random(&self.realm, name));
        let (existing, quoted) = (existing.as_deref().map(Entry), text::encode(&format!("\"{}\"", password.text)));
        let place = match existing {
            Some(entry) => entry.text("dn").ok_or("the account's name in the directory is no text")?,
            None => format!("CN={name},{}", self.container(Entry(&top), unit)),
        };
        let mut services = services_of(name, &hosts, existing);
        let warnings = self.check_services(name, &mut services).await?;
        let account = Account {
            realm: self.realm.clone(),
            domain: self.located.ping.domain.clone(),
            sid: Entry(&top).sid().ok_or("the controller does not tell the SID of its domain")?,
            name: name.to_owned(),
            hosts,
            site: self.located.ping.site.clone(),
            controller: self.controller.host().to_owned(),
            current: password.secret,
            changed: now(),
            pending: None,
            change_id: 0,
            former: Vec::new(),
        };
        let changes = Changes::new(&account, existing, &services, &quoted);
        Ok(JoinPlan { account, place, exists: existing.is_some(), warnings, services, changes })
    }

    /// A controller issues no ticket for a service name that two accounts have. A taken name of NFS
    /// is left out with a warning, because SMB works without it.
    async fn check_services(&self, name: &str, services: &mut Vec<String>) -> Result<Vec<String>, String> {
        let any = services.iter().map(|service| format!("(servicePrincipalName={service})")).collect::<Vec<_>>().concat();
        let found = self
            .find_entries(&format!("(&(|{any})(!(sAMAccountName={name}$)))"), &["sAMAccountName", "servicePrincipalName"])
            .await?;
        let conflict = |other: Entry<'_>| {
            let taken: Vec<String> = services.extract_if(.., |service| has_service(other, service)).collect();
            let conflict = format!(
                "the account {:?} has the service name {}: remove it there with samba-tool spn or setspn, or choose another name",
                other.text("sAMAccountName").unwrap_or_default(),
                taken.join(" and ")
            );
            if taken.iter().all(|service| service.starts_with("nfs/")) {
                Ok(format!("NFS cannot use Kerberos, because {conflict}"))
            } else {
                Err(conflict)
            }
        };
        Entry::all(&found).map(conflict).collect()
    }

    /// The distinguished name of an organisational unit, or of the domain's own place for new computers.
    fn container(&self, top: Entry<'_>, unit: Option<&str>) -> String {
        let base = self.controller.base();
        match unit.map(str::trim) {
            Some(unit) if unit.to_uppercase().contains("DC=") => unit.to_owned(),
            Some(unit) if unit.contains('=') => format!("{unit},{base}"),
            Some(path) => path
                .split('/')
                .filter(|part| !part.is_empty())
                .fold(base, |above, part| format!("OU={},{above}", part.replace(',', "\\,"))),
            None => {
                let mut known = top.values("wellKnownObjects").filter_map(|value| String::from_utf8(value).ok());
                known
                    .find_map(|value| Some(value.strip_prefix(COMPUTERS)?.to_owned()))
                    .unwrap_or_else(|| format!("CN=Computers,{base}"))
            }
        }
    }

    /// Gives the account its password. A user with few rights leaves some attributes to
    /// [`Administrator::complete`].
    pub async fn carry_out(&self, plan: &JoinPlan) -> Result<(), NotMade> {
        let verb = if plan.exists { "change" } else { "make" };
        match self.change(verb, &plan.place, &plan.changes.full).await {
            Err(NotMade::Refused(_)) => self.change(verb, &plan.place, &plan.changes.minimal).await,
            made => made,
        }
    }

    /// The distinguished name of the account. None if the directory has none.
    pub async fn place_of(&self, name: &str) -> Result<Option<String>, String> {
        Ok(self.existing(name).await?.and_then(|entry| Entry(&entry).text("dn")))
    }

    pub async fn delete(&self, place: &str) -> Result<(), NotMade> {
        self.change("delete", place, "changetype: delete\n").await
    }

    async fn change(&self, verb: &str, place: &str, ldif: &str) -> Result<(), NotMade> {
        let Err(why) = self.controller.change(&(line("dn", place) + ldif)).await else { return Ok(()) };
        let (principal, host) = (self.principal(), self.controller.host());
        Err(match result_code(&why) {
            Some(INSUFFICIENT_ACCESS) => NotMade::Refused(format!(
                "{principal} lacks the right to {verb} {place}: name a user of Domain Admins, or one who manages that unit"
            )),
            Some(NO_SUCH_OBJECT) if verb == "make" => {
                NotMade::Refused(format!("the directory has no organisational unit for {place}: check --ou"))
            }
            Some(_) => NotMade::Refused(format!("{host} refuses to let {principal} {verb} {place}: {why}")),
            None => NotMade::Unknown(format!("{host} has not answered the request to {verb} {place}: {why}")),
        })
    }
}

/// OpenLDAP prints the controller's result code in brackets. The codes of its own failures, as of a
/// lost connection, are negative.
fn result_code(error: &str) -> Option<u8> {
    error.split(['(', ')']).nth(1)?.parse().ok()
}
