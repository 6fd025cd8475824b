//! Talks to a domain controller over Kerberos and LDAP, as the computer account or as an administrator.

use std::collections::BTreeSet;
use std::net::{IpAddr, SocketAddr};
use std::process::Command;
use std::time::Duration;

use base64::prelude::{BASE64_STANDARD, Engine as _};
use der::asn1::{AnyRef, GeneralizedTime};
use tempfile::TempDir;

use super::program::{ANSWER_WITHIN, run, run_with};
use super::{Keytab, Named, Query, SidType};
use crate::Sid;
use crate::auth::kerberos::{KeytabEntry, keytab_entry};

/// Accounts in one search. Its filter has to fit one argument of a program.
pub const QUERIES_AT_ONCE: usize = 50;
const KERBEROS: &str = "krb5-user";
const LDAP: &str = "ldap-utils and libsasl2-modules-gssapi-mit";
/// The options of a logon with the ticket. The connection is encrypted, since it may carry a password.
const SEALED: [&str; 6] = ["-Q", "-N", "-Y", "GSSAPI", "-O", "minssf=56"];
/// How long a controller may take for a password or a change.
const CHANGE_WITHIN: Duration = Duration::from_secs(20);
pub const LDAP_PORT: u16 = 389;
pub const KERBEROS_PORT: u16 = 88;
/// The passwords of the computer account that are tried: the current one, a pending one, and
/// former ones, which a controller has until it replicates.
pub const SECRETS_MAX: usize = 4;
/// `kinit` prints one of these for a wrong key.
pub const WRONG_KEY: [&str; 2] = ["Preauthentication failed", "Password incorrect"];

/// A user who logs on with a password.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Principal {
    /// As `alice@EXAMPLE.NET`.
    pub name: String,
    /// The text after `@` is no realm, and the controller finds the user's domain (RFC 6806, 5).
    pub is_enterprise: bool,
}

#[derive(Debug)]
pub struct Controller {
    realm: String,
    host: String,
    /// Without an address, each program asks DNS for the host, and waits for a dead name server.
    address: Option<IpAddr>,
    /// It has the configuration of Kerberos and the tickets, so that those of the machine do not matter. Only its owner can enter it.
    folder: TempDir,
}

/// An entry of LDIF (RFC 2849) whose lines are not folded.
#[derive(Debug, Clone, Copy)]
pub struct Entry<'a>(pub &'a str);

impl<'a> Entry<'a> {
    /// The entries in the output of a search. Referrals and notes on pages are comments there.
    pub fn all(output: &'a str) -> impl Iterator<Item = Entry<'a>> {
        output.split("\n\n").map(Entry).filter(|entry| entry.value("dn").is_some())
    }

    pub fn values(self, name: &str) -> impl Iterator<Item = Vec<u8>> {
        let lines = self.0.lines().filter_map(|line| line.split_once(':')).filter(move |(key, _)| key.eq_ignore_ascii_case(name));
        lines.filter_map(|(_, value)| {
            value.strip_prefix(": ").map_or_else(|| Some(value.trim_start().into()), |encoded| BASE64_STANDARD.decode(encoded).ok())
        })
    }

    pub fn value(self, name: &str) -> Option<Vec<u8>> {
        self.values(name).next()
    }

    pub fn text(self, name: &str) -> Option<String> {
        String::from_utf8(self.value(name)?).ok()
    }

    /// None unless the entry has the SID of a domain, or of an account in one.
    pub fn sid(self) -> Option<Sid> {
        Sid::decode(&self.value("objectSid")?).filter(Sid::is_of_domain)
    }

    /// The kind of an account (MS-SAMR 2.2.1.9).
    pub fn kind(self) -> Option<SidType> {
        Some(match self.text("sAMAccountType")?.parse::<u32>().ok()? >> 28 {
            1 => SidType::Group,
            2 => SidType::Alias,
            _ => SidType::User,
        })
    }
}

impl Controller {
    pub fn new(realm: &str, host: &str, address: Option<IpAddr>) -> Result<Controller, String> {
        let kdc = with_port(host, address, KERBEROS_PORT);
        // kinit would try a wrong password again at a master KDC that DNS names.
        let config = format!(
            "[libdefaults]\ndefault_realm = {realm}\ndns_canonicalize_hostname = false\nrdns = false\nqualify_shortname = \"\"\n\
             udp_preference_limit = 1\n[realms]\n{realm} = {{\nkdc = {kdc}\nmaster_kdc = {kdc}\n}}\n"
        );
        let folder = tempfile::Builder::new().permissions(std::os::unix::fs::PermissionsExt::from_mode(0o700)).tempdir();
        let controller = Controller { realm: realm.to_owned(), host: host.to_owned(), address, folder: folder.map_err(no_folder)? };
        std::fs::write(controller.folder.path().join("krb5.conf"), config).map_err(no_folder)?;
        Ok(controller)
    }

    pub fn host(&self) -> &str {
        &self.host
    }

    /// The distinguished name of the domain.
    pub fn base(&self) -> String {
        format!("DC={}", self.realm.to_lowercase().replace('.', ",DC="))
    }

    fn command(&self, program: &str) -> Command {
        let (mut command, folder) = (Command::new(program), self.folder.path());
        command.env("KRB5_CONFIG", folder.join("krb5.conf")).env("KRB5CCNAME", folder.join("tickets")).env("LDAPNOINIT", "1");
        // The programs still resolve this machine's own name, and the controllers of other domains.
        command.env("KRB5_KTNAME", folder.join("keytab")).env("RES_OPTIONS", "timeout:1");
        command
    }

    fn url(&self) -> String {
        format!("ldap://{}", with_port(&self.host, self.address, LDAP_PORT))
    }

    /// Gets the tickets for LDAP as the computer account.
    pub async fn log_on(&self, keytab: &Keytab) -> Result<&Controller, String> {
        self.prove_key(keytab).await?;
        self.fetch_ldap_ticket().await.map(|()| self)
    }

    /// Gets a first ticket as the computer account, with the newest key that the controller
    /// accepts.
    pub async fn prove_key(&self, keytab: &Keytab) -> Result<(), String> {
        std::fs::write(self.folder.path().join("keytab"), keytab.bytes()).map_err(no_folder)?;
        let (account, file, mut outcome) = (keytab.account(), self.folder.path().join("version"), Ok(String::new()));
        let own: Vec<&KeytabEntry> = keytab.entries.iter().filter(|entry| entry.principal == account).collect();
        let versions: BTreeSet<u32> = own.iter().map(|entry| entry.version).collect();
        for version in versions.into_iter().rev().take(SECRETS_MAX) {
            // kinit tries only the highest version in its keytab.
            std::fs::write(&file, keytab_of_version(&own, version)).map_err(no_folder)?;
            let mut kinit = self.command("kinit");
            kinit.args(["-k", "-t"]).arg(&file).args(["--", &account]);
            outcome = run(kinit, KERBEROS).await;
            if !outcome.as_ref().is_err_and(|why| WRONG_KEY.iter().any(|said| why.contains(said))) {
                break;
            }
        }
        outcome.map(drop)
    }

    /// Gets a ticket for ten minutes. The password goes to the program's input, where no other user
    /// can see it.
    pub async fn log_on_as(&self, principal: &Principal, password: &str) -> Result<(), String> {
        let mut kinit = self.command("kinit");
        kinit.args(principal.is_enterprise.then_some("-E")).args(["-l", "10m", "--", &principal.name]);
        run_with(kinit, KERBEROS, (&format!("{password}\n"), CHANGE_WITHIN)).await?;
        self.fetch_ldap_ticket().await
    }

    /// Gets the ticket for `ldap/HOST`, and files it in the cache as `ldap/ADDRESS`.
    ///
    /// OpenLDAP looks for a ticket under the host of its URL, which is the address. The ticket
    /// itself stays as it is, so only the named controller can open it.
    async fn fetch_ldap_ticket(&self) -> Result<(), String> {
        let Some(address) = self.address else { return Ok(()) };
        let (mut kvno, file) = (self.command("kvno"), self.folder.path().join("tickets"));
        kvno.arg(format!("ldap/{}@{}", self.host, self.realm));
        run(kvno, KERBEROS).await?;
        let (mut cache, by_host) = (std::fs::read(&file).map_err(no_folder)?, cached_name([&self.realm, "ldap", &self.host]));
        let start = cache.windows(by_host.len()).rposition(|name| name == by_host).ok_or("kvno has stored no ticket for LDAP")?;
        // MIT Kerberos maps no address to a realm, so it looks the ticket up with an empty realm.
        cache.splice(start..start + by_host.len(), cached_name(["", "ldap", &address.to_string()]));
        std::fs::write(&file, cache).map_err(no_folder)
    }

    /// Gets a ticket for a service, and opens it with the keytab of the logon.
    pub(super) async fn try_service(&self, service: &str) -> Result<String, String> {
        let mut kvno = self.command("kvno");
        kvno.arg("-k").arg(self.folder.path().join("keytab")).arg(service);
        run(kvno, KERBEROS).await
    }

    async fn search(&self, arguments: &[&[&str]], within: Duration) -> Result<String, String> {
        let mut search = self.command("ldapsearch");
        search.args(["-LLL", "-o", "ldif-wrap=no", "-H", &self.url()]).args(arguments.concat());
        run_with(search, LDAP, ("", within)).await
    }

    /// Reads the root DSE, which needs no logon.
    async fn root(&self, attributes: &[&str]) -> Result<String, String> {
        self.search(&[&["-x", "-s", "base", "-b", ""], attributes], ANSWER_WITHIN).await
    }

    /// Reads the entry with this distinguished name. Of `nTSecurityDescriptor` it asks only for the
    /// owner, because the whole needs a privilege (MS-ADTS 3.1.1.3.4.1.11).
    pub async fn read(&self, entry: &str, attributes: &[&str]) -> Result<String, String> {
        const ONLY_OWNER: [&str; 2] = ["-E", "1.2.840.113556.1.4.801=::MAMCAQE="];
        self.search(&[&SEALED, &ONLY_OWNER, &["-s", "base", "-b", entry], attributes], ANSWER_WITHIN).await
    }

    /// Searches the whole domain, in pages.
    pub async fn find(&self, filter: &str, attributes: &[&str], within: Duration) -> Result<String, String> {
        self.search(&[&SEALED, &["-E", "pr=1000/noprompt", "-b", &self.base(), filter], attributes], within).await
    }

    /// Makes one change, which the controller makes whole or not at all.
    pub async fn change(&self, ldif: &str) -> Result<(), String> {
        let mut modify = self.command("ldapmodify");
        modify.args(["-H", &self.url()]).args(SEALED);
        run_with(modify, LDAP, (ldif, CHANGE_WITHIN)).await.map(drop)
    }

    /// Like [`Self::change`], for a node, whose programs have no input. The change goes through a
    /// file, so it must have no password.
    pub async fn change_by_file(&self, ldif: &str) -> Result<(), String> {
        let (mut modify, file) = (self.command("ldapmodify"), self.folder.path().join("change"));
        std::fs::write(&file, ldif).map_err(no_folder)?;
        modify.args(["-H", &self.url()]).args(SEALED).arg("-f").arg(file);
        run_with(modify, LDAP, ("", CHANGE_WITHIN)).await.map(drop)
    }

    /// The controller's clock, in seconds since 1970.
    pub async fn time(&self) -> Result<u64, String> {
        Ok(time_in(Entry(&self.root(&["currentTime"]).await?)).ok_or("it does not tell its time")?)
    }

    /// The DNS name of the controller's forest.
    pub(super) async fn forest(&self) -> Result<String, String> {
        Ok(forest_in(Entry(&self.root(&["rootDomainNamingContext"]).await?)).ok_or("the controller does not name its forest")?)
    }

    /// The accounts of the controller's own domain that have one of these SIDs or names, each with its userPrincipalName.
    pub(super) async fn look_up(&self, domain: &str, queries: &[&Query]) -> Result<Vec<(Named, Option<String>)>, String> {
        let named = |entry: Entry<'_>| {
            let (sid, name, kind) = (entry.sid()?, entry.text("sAMAccountName")?, entry.kind()?);
            Some((Named { sid, domain: domain.to_owned(), name, kind }, entry.text("userPrincipalName")))
        };
        let (filters, mut found): (Vec<String>, _) = (queries.iter().copied().filter_map(filter).collect(), Vec::new());
        for filters in filters.chunks(QUERIES_AT_ONCE) {
            let attributes = ["objectSid", "sAMAccountName", "sAMAccountType", "userPrincipalName"];
            let output = self.find(&format!("(|{})", filters.concat()), &attributes, ANSWER_WITHIN).await?;
            found.extend(Entry::all(&output).filter_map(named));
        }
        Ok(found)
    }
}

fn with_port(host: &str, address: Option<IpAddr>, port: u16) -> String {
    address.map_or_else(|| host.to_owned(), |address| SocketAddr::new(address, port).to_string())
}

/// The realm and the components of a principal, as MIT's credential cache stores them.
fn cached_name(parts: [&str; 3]) -> Vec<u8> {
    parts
        .iter()
        .flat_map(|part| u32::try_from(part.len()).unwrap_or(u32::MAX).to_be_bytes().into_iter().chain(part.bytes()))
        .collect()
}

fn keytab_of_version(entries: &[&KeytabEntry], version: u32) -> Vec<u8> {
    let encoded = entries.iter().filter(|entry| entry.version == version).flat_map(|entry| {
        let (name, realm) = entry.principal.rsplit_once('@').unwrap_or_default();
        keytab_entry((&name.split('/').collect::<Vec<_>>(), realm), version, (entry.key.kind() as u16, entry.key.as_bytes()))
    });
    [5, 2].into_iter().chain(encoded).collect()
}

#[expect(clippy::needless_pass_by_value, reason = "for map_err")]
fn no_folder(error: std::io::Error) -> String {
    format!("no temporary folder can be written: {error}")
}

/// The time in a root DSE, in seconds since 1970.
pub fn time_in(entry: Entry<'_>) -> Option<u64> {
    let whole_seconds = [entry.value("currentTime")?.get(..14)?, b"Z"].concat();
    let time = AnyRef::new(der::Tag::GeneralizedTime, &whole_seconds).ok()?.decode_as::<GeneralizedTime>().ok()?;
    Some(time.to_unix_duration().as_secs())
}

/// Turns `DC=example,DC=net` in a root DSE into `example.net` (MS-ADTS 3.1.1.3.2).
fn forest_in(entry: Entry<'_>) -> Option<String> {
    let root = entry.text("rootDomainNamingContext")?;
    Some(root.split(',').map(|part| Some(part.split_once('=')?.1.trim())).collect::<Option<Vec<_>>>()?.join("."))
}

/// Each byte of a name is escaped, since a client has chosen it (RFC 4515, section 3).
fn filter(query: &Query) -> Option<String> {
    let escaped = |text: &str| text.bytes().map(|byte| format!("\\{byte:02x}")).collect::<Vec<_>>().concat();
    match query {
        Query::Sid(sid) => sid.is_of_domain().then(|| format!("(objectSid={sid})")),
        Query::Name { domain, name } => {
            let principal = format!("{name}@{domain}");
            (!name.is_empty() && !principal.contains(char::is_control))
                .then(|| format!("(sAMAccountName={})(userPrincipalName={})", escaped(name), escaped(&principal)))
        }
    }
}

#[cfg(test)]
mod tests {
    use super::Entry;

    #[test]
    fn the_forest_of_a_child_domain_is_the_root_domain() {
        let entry = "dn:\ndefaultNamingContext: DC=child,DC=example,DC=net\nrootDomainNamingContext: DC=example,DC=net\n";
        assert_eq!(super::forest_in(Entry(entry)).as_deref(), Some("example.net"));
        assert_eq!(super::forest_in(Entry("dn:\n")), None);
    }
}
