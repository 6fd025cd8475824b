//! Makes, takes over and deletes the computer account, with the rights of an administrator (MS-WKST 3.2.4.13.2). Each error is a sentence for operators.

mod ping;

use std::time::Duration;

use base64::prelude::{BASE64_STANDARD, Engine as _};
use futures::StreamExt as _;
use identity::domain::controller::{Controller, Entry};
use identity::domain::{Account, NewPassword, now};
use terms::text;

pub(crate) use self::ping::Ping;
use crate::locate::{Locator, Wanted, is_host_name};

/// How far Kerberos lets two clocks differ, in seconds.
const SKEW_MAX: u64 = 300;
const SEARCH_WITHIN: Duration = Duration::from_secs(15);
/// Bits of userAccountControl (MS-ADTS 2.2.16).
const DISABLED: u32 = 0x2;
const WORKSTATION: u32 = 0x1000;
/// An account with this bit gets tickets without groups.
const NO_AUTH_DATA: u32 = 0x200_0000;
/// A read-only controller has the bit of a workstation too.
const PARTIAL_SECRETS: u32 = 0x400_0000;
/// msDS-SupportedEncryptionTypes: both kinds of AES.
const AES: &str = "24";
/// The GUID by which a domain names its container for new computers (MS-ADTS 6.1.1.4).
const COMPUTERS: &str = "B:32:AA312825768811D1ADED00C04FD8D5CD:";

/// An administrator who has logged on to a writable controller.
#[derive(Debug)]
pub struct Administrator {
    controller: Controller,
    ping: Ping,
    realm: String,
    principal: String,
}

/// A join that has changed nothing yet.
#[derive(Debug)]
pub struct JoinPlan {
    pub account: Account,
    /// The distinguished name of the account.
    pub place: String,
    /// The directory has the account already.
    pub exists: bool,
    change: Change,
}

/// LDIF that has a password.
struct Change(String);

impl std::fmt::Debug for Change {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.write_str("Change")
    }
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

impl Administrator {
    /// Finds a controller that takes changes, and checks the clock. It needs no password, so an operator learns of such a fault first.
    pub async fn find(wanted: &Wanted, user: &str) -> Result<Administrator, String> {
        let (realm, mut problems) = (wanted.realm.clone(), Vec::new());
        let mut hosts = Locator::default().directories(wanted).await?;
        while let Some(host) = hosts.next().await {
            let Ok(host) = host.map_err(|why| problems.push(why)) else { continue };
            let controller = Controller::new(&realm, &host)?;
            let ping = match Ping::of(&controller, &realm).await {
                Ok(ping) if ping.is_writable => ping,
                outcome => {
                    problems.push(format!("{host}: {}", outcome.err().unwrap_or_else(|| "it is read-only".to_owned())));
                    continue;
                }
            };
            let skew = controller.time().await.map_err(|why| format!("{host}: {why}"))?.abs_diff(now());
            if skew >= SKEW_MAX {
                return Err(format!(
                    "the clocks of this machine and of {host} differ by {skew} s, and Kerberos allows {SKEW_MAX}: synchronise them with NTP"
                ));
            }
            let user = user.trim().rsplit('\\').next().unwrap_or_default();
            let (name, of) = user.rsplit_once('@').unwrap_or((user, &realm));
            let principal = format!("{name}@{}", of.to_uppercase());
            return Ok(Administrator { controller, ping, realm, principal });
        }
        Err(format!("no controller of {realm} can be used: {}", problems.join("; ")))
    }

    pub fn principal(&self) -> &str {
        &self.principal
    }

    /// Tries the password once, at one controller.
    pub async fn log_on(&self, password: &str) -> Result<(), String> {
        let (principal, host) = (&self.principal, self.controller.host());
        self.controller.log_on_as(principal, password).await.map_err(|why| {
            let causes = [
                ("Password incorrect", "the password is wrong"),
                ("Preauthentication failed", "the password is wrong"),
                ("not found in Kerberos database", "the domain has no such user"),
                ("credentials have been revoked", "the account is disabled or locked out"),
                ("Password has expired", "the password has expired"),
                ("Cannot read password", "the password has expired"),
            ];
            let cause = causes.into_iter().find(|(said, _)| why.contains(said)).map_or(&*why, |(_, cause)| cause);
            format!("{principal} cannot log on at {host}: {cause}")
        })
    }

    async fn find_entries(&self, filter: &str, attributes: &[&str]) -> Result<String, String> {
        let found = self.controller.find(filter, attributes, SEARCH_WITHIN).await;
        found.map_err(|why| format!("{} cannot search the directory at {}: {why}", self.principal, self.controller.host()))
    }

    /// The entry of the account with this name. It fails for any account but that of a member.
    async fn existing(&self, name: &str) -> Result<Option<String>, String> {
        let attributes = ["userAccountControl", "servicePrincipalName", "dNSHostName", "msDS-SupportedEncryptionTypes"];
        let found = self.find_entries(&format!("(sAMAccountName={name}$)"), &attributes).await?;
        match Entry::all(&found).next() {
            Some(entry) if control(entry) & (WORKSTATION | PARTIAL_SECRETS) != WORKSTATION => Err(format!(
                "{name}$ is the account of a controller, a trust or a user, and not of a member: choose another with --name"
            )),
            entry => Ok(entry.map(|entry| entry.0.to_owned())),
        }
    }

    /// Looks at the directory, and draws a password. `hosts` are further DNS names, and `unit` is where a new account goes.
    pub async fn plan(&self, name: &str, hosts: &[String], unit: Option<&str>) -> Result<JoinPlan, String> {
        let own_host = format!("{name}.{}", self.realm).to_lowercase();
        let others = hosts.iter().map(|host| host.to_lowercase()).filter(|host| *host != own_host);
        let hosts: Vec<String> =
            std::iter::once(own_host.clone()).chain(others.collect::<std::collections::BTreeSet<_>>()).collect();
        let names = || hosts.iter().map(String::as_str).chain(Some(name).filter(|name| !hosts.contains(&name.to_lowercase())));
        let services: Vec<String> = names().flat_map(|host| [format!("host/{host}"), format!("cifs/{host}")]).collect();
        self.check_services(name, &services).await?;
        let top = self.controller.top(&["objectSid", "wellKnownObjects"]).await?;
        let (existing, password) = (self.existing(name).await?, NewPassword::random(&self.realm, name));
        let (existing, quoted) = (existing.as_deref().map(Entry), text::encode(&format!("\"{}\"", password.text)));
        let place = match existing {
            Some(entry) => entry.text("dn").ok_or("the account's name in the directory is no text")?,
            None => format!("CN={name},{}", self.container(Entry(&top), unit)),
        };
        let change = existing
            .map_or_else(|| addition(name, &own_host, &services, &quoted), |entry| takeover(entry, &own_host, &services, &quoted));
        let account = Account {
            realm: self.realm.clone(),
            domain: self.ping.domain.clone(),
            sid: Entry(&top).sid().ok_or("the controller does not tell the SID of its domain")?,
            name: name.to_owned(),
            hosts,
            site: self.ping.site.clone(),
            controller: self.controller.host().to_owned(),
            current: password.secret,
            changed: now(),
            pending: None,
            change_id: 0,
            former: Vec::new(),
        };
        Ok(JoinPlan { account, change: Change(line("dn", &place) + &change), place, exists: existing.is_some() })
    }

    /// A controller issues no ticket for a service name that two accounts have.
    async fn check_services(&self, name: &str, services: &[String]) -> Result<(), String> {
        let any = services.iter().map(|service| format!("(servicePrincipalName={service})")).collect::<Vec<_>>().concat();
        let found = self
            .find_entries(&format!("(&(|{any})(!(sAMAccountName={name}$)))"), &["sAMAccountName", "servicePrincipalName"])
            .await?;
        let Some(other) = Entry::all(&found).next() else { return Ok(()) };
        let taken: Vec<&str> = services.iter().filter(|service| has_service(other, service)).map(String::as_str).collect();
        Err(format!(
            "the account {:?} has the service name {}: remove it there with samba-tool spn or setspn, or choose another name",
            other.text("sAMAccountName").unwrap_or_default(),
            taken.join(" and ")
        ))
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

    /// Makes the account with its service names and its password, in one change.
    pub async fn carry_out(&self, plan: &JoinPlan) -> Result<(), NotMade> {
        self.change(if plan.exists { "change" } else { "make" }, &plan.place, &plan.change.0).await
    }

    /// The distinguished name of the account. None if the directory has none.
    pub async fn place_of(&self, name: &str) -> Result<Option<String>, String> {
        Ok(self.existing(name).await?.and_then(|entry| Entry(&entry).text("dn")))
    }

    pub async fn delete(&self, place: &str) -> Result<(), NotMade> {
        self.change("delete", place, &(line("dn", place) + "changetype: delete\n")).await
    }

    async fn change(&self, verb: &str, place: &str, ldif: &str) -> Result<(), NotMade> {
        let Err(why) = self.controller.change(ldif).await else { return Ok(()) };
        let (principal, host) = (&self.principal, self.controller.host());
        // OpenLDAP prints the result code in brackets. Those of its own failures, as of a lost connection, are negative.
        let code = why.split(['(', ')']).nth(1).and_then(|code| code.parse::<u8>().ok());
        Err(match code {
            Some(50) => NotMade::Refused(format!(
                "{principal} lacks the right to {verb} {place}: name a user of Domain Admins, or one who manages that unit"
            )),
            Some(32) if verb == "make" => {
                NotMade::Refused(format!("the directory has no organisational unit for {place}: check --ou"))
            }
            Some(_) => NotMade::Refused(format!("{host} refuses to let {principal} {verb} {place}: {why}")),
            None => NotMade::Unknown(format!("{host} has not answered the request to {verb} {place}: {why}")),
        })
    }
}

fn control(entry: Entry<'_>) -> u32 {
    entry.text("userAccountControl").and_then(|bits| bits.parse().ok()).unwrap_or_default()
}

fn has_service(entry: Entry<'_>, service: &str) -> bool {
    entry.values("servicePrincipalName").any(|known| known.eq_ignore_ascii_case(service.as_bytes()))
}

fn addition(name: &str, host: &str, services: &[String], password: &[u8]) -> String {
    let attributes = [
        ("objectClass", "computer"),
        ("sAMAccountName", &format!("{name}$")),
        ("userAccountControl", &WORKSTATION.to_string()),
        ("dNSHostName", host),
        ("msDS-SupportedEncryptionTypes", AES),
    ];
    let services = services.iter().map(|service| ("servicePrincipalName", &**service));
    let lines: String = attributes.into_iter().chain(services).map(|(name, value)| line(name, value)).collect();
    format!("changetype: add\n{lines}{}", line("unicodePwd", password))
}

/// Writes only what differs, because a user who may reset a computer's password need not have any other right.
fn takeover(entry: Entry<'_>, host: &str, services: &[String], password: &[u8]) -> String {
    let replace = |name: &str, value: &[u8]| format!("replace: {name}\n{}-\n", line(name, value));
    let usable = (control(entry) & !(DISABLED | NO_AUTH_DATA)).to_string();
    let wanted = [("userAccountControl", &*usable), ("msDS-SupportedEncryptionTypes", AES)];
    let differing = wanted.into_iter().filter(|(name, value)| entry.text(name).as_deref() != Some(value));
    let host = entry.value("dNSHostName").is_none().then_some(("dNSHostName", host));
    let mut change: String = differing.chain(host).map(|(name, value)| replace(name, value.as_bytes())).collect();
    let new: String = services
        .iter()
        .filter(|service| !has_service(entry, service))
        .map(|service| line("servicePrincipalName", service))
        .collect();
    change.extend((!new.is_empty()).then(|| format!("add: servicePrincipalName\n{new}-\n")));
    format!("changetype: modify\n{change}{}", replace("unicodePwd", password))
}
