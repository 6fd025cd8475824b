//! The attributes of the computer account, and the changes that write them.
//!
//! An administrator writes all in one change. A user with fewer rights sets the password, and the
//! computer then writes the rest itself, which every domain allows.

use std::collections::{BTreeMap, BTreeSet};

use identity::domain::controller::{Controller, Entry};
use identity::domain::{Account, Keytab};

use super::{Administrator, JoinPlan, NotMade, SEARCH_WITHIN, line};
use crate::locate::{is_host_name, is_same_host};

const CONTROL: &str = "userAccountControl";
const SERVICES: &str = "servicePrincipalName";
const HOST: &str = "dNSHostName";
const FURTHER_HOSTS: &str = "msDS-AdditionalDnsHostName";
const ENCRYPTION_TYPES: &str = "msDS-SupportedEncryptionTypes";
pub(super) const ATTRIBUTES: [&str; 4] = [CONTROL, SERVICES, HOST, ENCRYPTION_TYPES];

/// Bits of userAccountControl (MS-ADTS 2.2.16).
const DISABLED: u32 = 0x2;
const PASSWORD_NOT_REQUIRED: u32 = 0x20;
const WORKSTATION: u32 = 0x1000;
/// An account with this bit gets tickets without groups.
const NO_AUTH_DATA: u32 = 0x200_0000;
/// A read-only controller has the bit of a workstation too.
const PARTIAL_SECRETS: u32 = 0x400_0000;
/// Both kinds of AES, as encryption types.
const AES: u32 = 24;

/// Two changes in LDIF, either of which gives the account its password.
pub(super) struct Changes {
    /// The change with all attributes.
    pub(super) full: String,
    /// The change that needs the fewest rights.
    pub(super) minimal: String,
}

impl std::fmt::Debug for Changes {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        // Passwords stay out of logs.
        f.write_str("Changes")
    }
}

fn number(entry: Entry<'_>, name: &str) -> u32 {
    entry.text(name).and_then(|bits| bits.parse().ok()).unwrap_or_default()
}

pub(super) fn is_member(entry: Entry<'_>) -> bool {
    number(entry, CONTROL) & (WORKSTATION | PARTIAL_SECRETS) == WORKSTATION
}

pub(super) fn has_service(entry: Entry<'_>, service: &str) -> bool {
    entry.values(SERVICES).any(|known| known.eq_ignore_ascii_case(service.as_bytes()))
}

fn host_of(service: &str) -> &str {
    service.split_once('/').map_or(service, |(_, host)| host)
}

/// The service names of a computer. The hosts of an earlier join also get one for NFS.
pub(super) fn services_of(name: &str, hosts: &[String], existing: Option<Entry<'_>>) -> Vec<String> {
    let short = Some(name).filter(|name| !hosts.contains(&name.to_lowercase()));
    let names: Vec<&str> = hosts.iter().map(String::as_str).chain(short).collect();
    let earlier: BTreeSet<String> = existing
        .into_iter()
        .flat_map(|entry| entry.values(SERVICES))
        .filter_map(|service| Some(String::from_utf8(service).ok()?.to_lowercase().strip_prefix("cifs/")?.to_owned()))
        .filter(|host| is_host_name(host) && !names.iter().any(|name| is_same_host(name, host)))
        .collect();
    let services = names.iter().flat_map(|host| ["host", "cifs", "nfs"].map(|class| format!("{class}/{host}")));
    services.chain(earlier.iter().map(|host| format!("nfs/{host}"))).collect()
}

/// One step of a modification. Empty if there are no values.
pub(super) fn step(verb: &str, name: &str, values: impl IntoIterator<Item = impl AsRef<[u8]>>) -> String {
    let lines: String = values.into_iter().map(|value| line(name, value)).collect();
    if lines.is_empty() { lines } else { format!("{verb}: {name}\n{lines}-\n") }
}

pub(super) fn modification(steps: &[String]) -> String {
    format!("changetype: modify\n{}", steps.concat())
}

impl Changes {
    pub(super) fn new(account: &Account, existing: Option<Entry<'_>>, services: &[String], password: &[u8]) -> Changes {
        existing
            .map_or_else(|| addition(account, services, password), |entry| takeover(entry, &account.hosts[0], services, password))
    }
}

/// With only the machine account quota, a new account may have six attributes, and service names
/// only for its own name (MS-ADTS 3.1.1.5.2.2).
fn addition(account: &Account, services: &[String], password: &[u8]) -> Changes {
    let (name, host) = (&account.name, &account.hosts[0]);
    let (own, further): (Vec<&String>, Vec<&String>) =
        services.iter().partition(|service| [name, host].iter().any(|own| is_same_host(own, host_of(service))));
    let lines = |services: Vec<&String>| services.iter().map(|service| line(SERVICES, service)).collect::<String>();
    let minimal = [
        "changetype: add\n".to_owned(),
        line("objectClass", "computer"),
        line("sAMAccountName", format!("{name}$")),
        line(CONTROL, WORKSTATION.to_string()),
        line(HOST, host),
        line("unicodePwd", password),
        lines(own),
    ]
    .concat();
    Changes { full: [minimal.clone(), lines(further), line(ENCRYPTION_TYPES, AES.to_string())].concat(), minimal }
}

/// Writes only what differs, because a user who may reset a password need not have any other right.
fn takeover(entry: Entry<'_>, host: &str, services: &[String], password: &[u8]) -> Changes {
    let set = |name, value: u32| step("replace", name, (number(entry, name) != value).then(|| value.to_string()));
    let (usable, password) = (number(entry, CONTROL) & !(DISABLED | NO_AUTH_DATA), step("replace", "unicodePwd", [password]));
    let full = modification(&[
        set(CONTROL, usable & !PASSWORD_NOT_REQUIRED),
        set(ENCRYPTION_TYPES, AES),
        step("replace", HOST, entry.value(HOST).is_none().then_some(host)),
        step("add", SERVICES, services.iter().filter(|service| !has_service(entry, service))),
        password.clone(),
    ]);
    Changes { full, minimal: modification(&[set(CONTROL, usable), password]) }
}

/// Empty if the account gets tickets with AES already.
fn step_to_aes(entry: Entry<'_>) -> String {
    step("replace", ENCRYPTION_TYPES, (number(entry, ENCRYPTION_TYPES) & AES == 0).then(|| AES.to_string()))
}

/// Has the computer write the attributes that Kerberos needs for its own name. The leader does so
/// if the operator's command is lost.
pub async fn complete_as_computer(controller: &Controller, account: &Account) -> Result<(), String> {
    controller.log_on(&Keytab::read(account.keytab(None))?).await?;
    let found = controller.find(&format!("(sAMAccountName={}$)", account.name), &ATTRIBUTES, SEARCH_WITHIN).await?;
    let entry = Entry::all(&found).next().ok_or("the directory does not show the account")?;
    let own_host = account.hosts.get(..1).unwrap_or_default();
    let steps = [
        step_to_aes(entry),
        step("replace", HOST, own_host.iter().filter(|_| entry.value(HOST).is_none())),
        step("add", SERVICES, services_of(&account.name, own_host, None).iter().filter(|service| !has_service(entry, service))),
    ];
    for step in steps.into_iter().filter(|step| !step.is_empty()) {
        controller.change_by_file(&(line("dn", entry.value("dn").unwrap_or_default()) + &modification(&[step]))).await?;
    }
    Ok(())
}

impl Administrator {
    /// Writes the attributes that the account still lacks. Returns a warning for each that fails.
    pub async fn complete(&self, plan: &JoinPlan) -> Vec<String> {
        let (account, place, mut warnings) = (&plan.account, &plan.place, Vec::new());
        let found = match self.controller.read(place, &ATTRIBUTES).await {
            Ok(found) => found,
            Err(why) => return vec![format!("cannot read {place} again: {why}. Run tenure domain check")],
        };
        let entry = Entry(&found);
        if !step_to_aes(entry).is_empty()
            && let Err(why) = self.change_as_computer_or_user(account, place, &modification(&[step_to_aes(entry)])).await
        {
            warnings.push(format!("Kerberos fails until an administrator sets {ENCRYPTION_TYPES} of the account to {AES}: {why}"));
        }
        let set_host = modification(&[step("replace", HOST, &account.hosts[..1])]);
        if entry.value(HOST).is_none()
            && let Err(why) = self.change_as_computer_or_user(account, place, &set_host).await
        {
            warnings.push(format!("the account has no {HOST}: {why}"));
        }
        let mut lacking = BTreeMap::<&str, Vec<&str>>::new();
        for service in plan.services.iter().filter(|service| !has_service(entry, service)) {
            lacking.entry(host_of(service)).or_default().push(service);
        }
        for (host, services) in lacking {
            if let Err(why) = self.add_services(plan, host, &services).await {
                warnings.push(format!(
                    "clients get no tickets for {} until an administrator adds each, as with setspn -S {} {}: {why}",
                    services.join(", "),
                    services[0],
                    account.name
                ));
            }
        }
        warnings
    }

    /// A validated write takes only service names for the account's own DNS names
    /// (MS-ADTS 3.1.1.5.3.1.1.4). So after a refusal, the host first becomes such a name.
    async fn add_services(&self, plan: &JoinPlan, host: &str, services: &[&str]) -> Result<(), NotMade> {
        let change = async |step| self.change_as_computer_or_user(&plan.account, &plan.place, &modification(&[step])).await;
        match change(step("add", SERVICES, services)).await {
            Err(NotMade::Refused(_)) if host.contains('.') => change(step("add", FURTHER_HOSTS, [host])).await?,
            ended => return ended,
        }
        // Windows has added some service names along with the DNS name.
        let found = self.controller.read(&plan.place, &ATTRIBUTES).await.map_err(NotMade::Unknown)?;
        let rest = step("add", SERVICES, services.iter().filter(|service| !has_service(Entry(&found), service)));
        if rest.is_empty() { Ok(()) } else { change(rest).await }
    }

    /// Makes a change as the computer, or else as the user. The error is that of the user.
    pub(super) async fn change_as_computer_or_user(&self, account: &Account, place: &str, change: &str) -> Result<(), NotMade> {
        let as_computer = async {
            let (controller, keytab) = (self.located.controller(&self.realm)?, Keytab::read(account.keytab(None))?);
            controller.log_on(&keytab).await?.change(&(line("dn", place) + change)).await
        };
        if as_computer.await.is_ok() { Ok(()) } else { self.change("change", place, change).await }
    }
}

#[cfg(test)]
mod tests {
    use identity::domain::Secret;

    use super::*;

    #[test]
    fn the_minimal_addition_is_what_the_machine_account_quota_allows() {
        let account = Account {
            realm: "EXAMPLE.NET".to_owned(),
            domain: "EXAMPLE".to_owned(),
            sid: "S-1-5-21-1-2-3".parse().unwrap(),
            name: "NAS".to_owned(),
            hosts: vec!["nas.example.net".to_owned(), "files.example.net".to_owned()],
            site: String::new(),
            controller: String::new(),
            current: Secret::of_keys([]),
            changed: 0,
            pending: None,
            change_id: 0,
            former: Vec::new(),
        };
        let Changes { full, minimal } = addition(&account, &services_of("NAS", &account.hosts, None), b"password");
        let names: BTreeSet<&str> = minimal.lines().skip(1).filter_map(|line| line.split(':').next()).collect();
        assert_eq!(names, [HOST, SERVICES, CONTROL, "unicodePwd", "objectClass", "sAMAccountName"].into());
        assert!(has_service(Entry(&minimal), "nfs/nas.example.net") && !has_service(Entry(&minimal), "cifs/files.example.net"));
        assert!(has_service(Entry(&full), "cifs/files.example.net") && step_to_aes(Entry(&full)).is_empty());
    }

    #[test]
    fn a_second_join_gives_earlier_hosts_a_name_for_nfs() {
        let entry =
            Entry("servicePrincipalName: CIFS/Files.example.net\nservicePrincipalName: cifs/nas\nservicePrincipalName: cifs/*)");
        assert_eq!(services_of("NAS", &[], Some(entry)), ["host/NAS", "cifs/NAS", "nfs/NAS", "nfs/files.example.net"]);
    }
}
