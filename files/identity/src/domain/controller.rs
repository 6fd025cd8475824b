//! Asks a domain controller over LDAP, as the computer account.

use base64::prelude::{BASE64_STANDARD, Engine as _};
use der::asn1::{AnyRef, GeneralizedTime};
use tempfile::TempDir;
use tokio::process::Command;

use super::program::run;
use super::{Domain, Named, Query, SidType};
use crate::Sid;

/// Accounts in one search. Its filter has to fit one argument of a program.
const QUERIES_AT_ONCE: usize = 50;

pub(super) struct Controller<'a> {
    domain: &'a Domain,
    host: &'a str,
    /// It has the configuration of Kerberos and the tickets, so that those of the machine do not matter.
    folder: TempDir,
}

impl<'a> Controller<'a> {
    pub(super) fn new(domain: &'a Domain, host: &'a str) -> Result<Controller<'a>, String> {
        let realm = domain.realm();
        let config = format!(
            "[libdefaults]\ndefault_realm = {realm}\ndns_canonicalize_hostname = false\nrdns = false\n[realms]\n{realm} = {{\nkdc = {host}\n}}\n"
        );
        let folder =
            tempfile::tempdir().and_then(|folder| std::fs::write(folder.path().join("krb5.conf"), config).map(|()| folder));
        Ok(Controller { domain, host, folder: folder.map_err(|error| format!("no temporary folder can be written: {error}"))? })
    }

    fn command(&self, program: &str) -> Command {
        let (mut command, folder) = (Command::new(program), self.folder.path());
        command.env("KRB5_CONFIG", folder.join("krb5.conf")).env("KRB5CCNAME", folder.join("tickets")).env("LDAPNOINIT", "1");
        command
    }

    pub(super) async fn log_on(&self) -> Result<&Controller<'a>, String> {
        run(self.command("kinit").args(["-k", "-t"]).arg(&self.domain.0.config.keytab).arg(self.domain.account()), "krb5-user")
            .await?;
        Ok(self)
    }

    /// Gets a ticket for a service, and opens it with the keytab.
    pub(super) async fn try_service(&self, service: &str) -> Result<String, String> {
        run(self.command("kvno").arg("-k").arg(&self.domain.0.config.keytab).arg(service), "krb5-user").await
    }

    async fn search(&self, arguments: &[&str]) -> Result<String, String> {
        let common = ["-LLL", "-o", "ldif-wrap=no", "-H", &format!("ldap://{}", self.host)];
        run(self.command("ldapsearch").args(common).args(arguments), "ldap-utils and libsasl2-modules-gssapi-mit").await
    }

    /// The controller's clock, in seconds since 1970. It needs no logon.
    pub(super) async fn time(&self) -> Result<u64, String> {
        let entry = self.search(&["-x", "-s", "base", "-b", "", "currentTime"]).await?;
        let read = || {
            let whole_seconds = [attribute(&entry, "currentTime")?.get(..14)?, b"Z"].concat();
            AnyRef::new(der::Tag::GeneralizedTime, &whole_seconds).ok()?.decode_as::<GeneralizedTime>().ok()
        };
        Ok(read().ok_or("it does not tell its time")?.to_unix_duration().as_secs())
    }

    /// The DNS name of the controller's forest. It needs no logon.
    pub(super) async fn forest(&self) -> Result<String, String> {
        let entry = self.search(&["-x", "-s", "base", "-b", "", "rootDomainNamingContext"]).await?;
        Ok(forest_in(&entry).ok_or("the controller does not name its forest")?)
    }

    /// The accounts of the controller's own domain that have one of these SIDs or names, each with its userPrincipalName.
    pub(super) async fn look_up(&self, queries: &[&Query]) -> Result<Vec<(Named, Option<String>)>, String> {
        let (base, (domain, _)) = (format!("DC={}", self.domain.realm().replace('.', ",DC=")), self.domain.identity());
        let named = |entry: &str| {
            let text = |name| String::from_utf8(attribute(entry, name)?).ok();
            // MS-SAMR 2.2.1.9.
            let kind = match text("sAMAccountType")?.parse::<u32>().ok()? >> 28 {
                1 => SidType::Group,
                2 => SidType::Alias,
                _ => SidType::User,
            };
            let sid = Sid::decode(&attribute(entry, "objectSid")?).filter(|sid| sid.to_string().starts_with("S-1-5-21-"))?;
            Some((Named { sid, domain: domain.clone(), name: text("sAMAccountName")?, kind }, text("userPrincipalName")))
        };
        let (filters, mut found): (Vec<String>, _) = (queries.iter().copied().filter_map(filter).collect(), Vec::new());
        for filters in filters.chunks(QUERIES_AT_ONCE) {
            let any = format!("(|{})", filters.concat());
            let search = [
                "-Q",
                "-N",
                "-Y",
                "GSSAPI",
                "-O",
                "minssf=1",
                "-b",
                &base,
                &any,
                "objectSid",
                "sAMAccountName",
                "sAMAccountType",
                "userPrincipalName",
            ];
            found.extend(self.search(&search).await?.split("\n\n").filter_map(named));
        }
        Ok(found)
    }
}

/// Turns `DC=example,DC=net` in a root DSE into `example.net` (MS-ADTS 3.1.1.3.2).
fn forest_in(entry: &str) -> Option<String> {
    let root = String::from_utf8(attribute(entry, "rootDomainNamingContext")?).ok()?;
    Some(root.split(',').map(|part| Some(part.split_once('=')?.1.trim())).collect::<Option<Vec<_>>>()?.join("."))
}

/// Each byte of a name is escaped, since a client has chosen it (RFC 4515, section 3).
fn filter(query: &Query) -> Option<String> {
    let escaped = |text: &str| text.bytes().map(|byte| format!("\\{byte:02x}")).collect::<Vec<_>>().concat();
    match query {
        Query::Sid(sid) => sid.to_string().starts_with("S-1-5-21-").then(|| format!("(objectSid={sid})")),
        Query::Name { domain, name } => {
            let principal = format!("{name}@{domain}");
            (!name.is_empty() && !principal.contains(char::is_control))
                .then(|| format!("(sAMAccountName={})(userPrincipalName={})", escaped(name), escaped(&principal)))
        }
    }
}

/// The value of an attribute in an entry of LDIF (RFC 2849).
fn attribute(entry: &str, name: &str) -> Option<Vec<u8>> {
    let value = entry.lines().find_map(|line| line.strip_prefix(name)?.strip_prefix(':'))?;
    value.strip_prefix(": ").map_or_else(|| Some(value.trim_start().into()), |encoded| BASE64_STANDARD.decode(encoded).ok())
}

#[cfg(test)]
mod tests {
    #[test]
    fn the_forest_of_a_child_domain_is_the_root_domain() {
        let entry = "dn:\ndefaultNamingContext: DC=child,DC=example,DC=net\nrootDomainNamingContext: DC=example,DC=net\n";
        assert_eq!(super::forest_in(entry).as_deref(), Some("example.net"));
        assert_eq!(super::forest_in("dn:\n"), None);
    }
}
