//! The computer account of a Samba server that is a member of a domain. The cluster takes it over with the password that it has.

use std::path::Path;

use identity::Sid;
use identity::domain::{Account, Secret, now};
use rpc::proto::v1::JoinStep;
use tenure_catalog::from_hex;
use tenure_common::exit::Failure;
use tenure_domain::{computer_name, realm};
use toml::{Table, Value};

use super::config::{Parameters, run};
use crate::catalog::{Changing, cluster_for_secrets};
use crate::domain::{describe, take_step};

/// The encryption type whose key is the NT hash.
const RC4: u16 = 23;

/// The value of the first field with this name in a dump of `net`, without its quotes.
fn field<'a>(dump: &'a str, name: &str) -> Option<&'a str> {
    let values = dump.lines().filter_map(|line| line.split_once(" : ")).filter(|(key, _)| key.trim() == name);
    values.map(|(_, value)| value.trim().trim_matches('\'')).find(|value| *value != "*")
}

/// The text after the line that begins with a name.
fn after<'a>(dump: &'a str, name: &str) -> Option<&'a str> {
    let line = dump.lines().find(|line| line.trim_start().starts_with(name))?;
    Some(dump.split_once(line)?.1)
}

/// The keys of one password. A key's bytes are in lines such as `[0000] EF DB 82 F6 3F AA 95 51   11 5F 6A 4B 15 EF 44 65   ....?..Q`.
fn secret(dump: &str) -> Option<Secret> {
    let key = |part: &str| {
        let kind = field(part, "keytype")?
            .rsplit_once('(')?
            .1
            .trim_end_matches(')')
            .parse()
            .ok()
            .filter(|kind| [17, 18].contains(kind))?;
        let rows = after(part, "value")?.lines().skip(1).take_while(|line| line.starts_with('['));
        let bytes = rows.flat_map(|row| row.split_whitespace().skip(1).take(16)).map(|byte| from_hex::<1>(byte).map(|[byte]| byte));
        Some((kind, bytes.collect::<Option<Vec<u8>>>()?))
    };
    let hash = from_hex::<16>(field(dump, "hash")?)?;
    Some(Secret::of_keys(
        dump.split("struct secrets_domain_info1_kerberos_key").skip(1).filter_map(key).chain([(RC4, hash.to_vec())]),
    ))
}

/// Reads the output of `net primarytrust dumpinfo`.
pub(super) fn account_in(dump: &str, further_hosts: &[String]) -> Option<Account> {
    let (realm, name) =
        (realm(field(after(dump, "dns_domain:")?, "string")?).ok()?, computer_name(field(dump, "account_name")?).ok()?);
    // A change that Samba has not finished comes before the current password.
    let (before, older) = dump.split_once(" old_password ")?;
    let current = before.rsplit_once("struct secrets_domain_info1_password")?.1;
    let changed =
        chrono::NaiveDateTime::parse_from_str(field(dump, "password_last_change")?.trim_end_matches(" UTC"), "%a %b %e %T %Y");
    let mut account = Account {
        domain: field(after(dump, "domain_info:")?, "string")?.to_owned(),
        sid: field(dump, "sid")?.parse().ok()?,
        hosts: [format!("{name}.{realm}")].iter().chain(further_hosts).map(|host| host.to_lowercase()).collect(),
        site: String::new(),
        controller: String::new(),
        current: secret(current)?,
        changed: changed.ok().and_then(|time| time.and_utc().timestamp().try_into().ok()).unwrap_or_default(),
        pending: None,
        change_id: 0,
        former: Vec::new(),
        realm,
        name,
    };
    if let Some(former) = secret(older.split(" older_password ").next()?) {
        account.retire(former, now());
    }
    Some(account)
}

pub(super) fn read(file: &Path, server: Parameters<'_>) -> Result<Account, String> {
    let dump = run("net", file, &["primarytrust", "dumpinfo", "--force"])?;
    account_in(&dump, &server.list("additional dns hostnames"))
        .ok_or_else(|| "net primarytrust dumpinfo shows no account of Active Directory".to_owned())
}

/// Has the cluster take the account over. Returns true if it had not joined before.
pub(super) async fn take_over(account: &Account, how: &Changing) -> Result<bool, Failure> {
    let cluster = cluster_for_secrets(&how.remote)?;
    let is_new = describe(&cluster).await?.account.is_empty();
    take_step(&cluster, if how.dry_run { JoinStep::Check } else { JoinStep::Adopt }, account).await.map(|_| is_new)
}

/// The keys of the domain that keep Samba's administrators. Without that group, smbd has Domain Admins, as the cluster does.
pub(super) fn administrators(file: &Path) -> Table {
    let of_domains = |members: String| {
        members.lines().filter(|sid| sid.parse().is_ok_and(|sid: Sid| sid.is_of_domain())).map(Value::from).collect()
    };
    let members: Option<Vec<Value>> = run("net", file, &["groupmap", "listmem", "S-1-5-32-544"]).ok().map(of_domains);
    members.map(|members| ("administrators".to_owned(), members.into())).into_iter().collect()
}

/// Two programs that change one account's password lock each other out.
pub(super) fn warning(server: Parameters<'_>) -> Option<String> {
    (!server.is("machine password timeout", &["0"])).then(|| {
        "winbind changes the password of the computer account, and then nobody can log on at the nodes. Stop winbind, or set \
         machine password timeout = 0 in smb.conf"
            .to_owned()
    })
}
