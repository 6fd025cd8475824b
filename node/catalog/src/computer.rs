//! The computer account as a record. It is no key of the domain, because only the cluster may change it: an old export must not bring an old password back.

use identity::domain::{Account, DomainConfig, Keytab, NewPassword, Secret};
use lease::Catalog;

use super::{Draft, Kind, Record, Refusal, from_hex, hex};

/// The name of the record of a join that is under way. That of the cluster's account is empty.
const STAGED: &str = "joining";
/// The id map of a cluster that has never asked its hosts for the ids of a domain.
const DEFAULT_SCHEME: &str = "autorid 2000000-49999999 size=100000";
const DOMAIN_ADMINS: u32 = 512;

/// As `18:KEY 23:KEY`.
fn secret_text(secret: &Secret) -> String {
    secret.0.iter().map(|(kind, key)| format!("{kind}:{}", hex(key))).collect::<Vec<_>>().join(" ")
}

fn secret_in(text: &str) -> Option<Secret> {
    let key = |word: &str| {
        let (kind, key) = word.split_once(':')?;
        Some((kind.parse().ok()?, from_hex::<32>(key).map(Vec::from).or_else(|| from_hex::<16>(key).map(Vec::from))?))
    };
    text.split(' ').map(key).collect::<Option<Vec<_>>>().map(Secret::of_keys)
}

pub fn account_record(account: &Account) -> Record {
    let Account { realm, domain, sid, name, hosts, site, controller, current, changed, pending, change_id, former } = account;
    let record = Record::new(Kind::Computer, "").with("realm", realm).with("domain", domain).with("sid", sid).with("name", name);
    let record = record.with("site", site).with("controller", controller).with("current", secret_text(current));
    let mut record = record.with("changed", changed).with("change_id", change_id);
    record.set_list("hosts", hosts.clone());
    record.set_list("pending", pending.iter().flat_map(|new| [new.text.clone(), secret_text(&new.secret)]).collect());
    record.set_list("former", former.iter().map(|(until, secret)| format!("{until} {}", secret_text(secret))).collect());
    record
}

/// None if the record is damaged.
pub fn account_in(record: &Record) -> Option<Account> {
    let text = |key| record.text(key).map(str::to_owned);
    let former = |line: &String| line.split_once(' ').and_then(|(until, secret)| Some((until.parse().ok()?, secret_in(secret)?)));
    Some(Account {
        realm: text("realm")?,
        domain: text("domain")?,
        sid: record.parsed("sid")?,
        name: text("name")?,
        hosts: record.list("hosts").to_vec(),
        site: text("site")?,
        controller: text("controller")?,
        current: secret_in(record.text("current")?)?,
        changed: record.parsed("changed")?,
        pending: match record.list("pending") {
            [text, secret] => Some(NewPassword { text: text.clone(), secret: secret_in(secret)? }),
            _ => None,
        },
        change_id: record.parsed("change_id")?,
        former: record.list("former").iter().map(former).collect::<Option<_>>()?,
    })
}

/// The account of a cluster that has joined.
pub fn account(catalog: &Catalog) -> Option<Account> {
    account_in(&Record::find(catalog, Kind::Computer, "")?)
}

/// The account of a join that is under way.
pub fn staged_account(catalog: &Catalog) -> Option<Account> {
    account_in(&Record::find(catalog, Kind::Computer, STAGED)?)
}

impl Draft {
    pub fn computer(&self) -> Option<Account> {
        account_in(&self.get(Kind::Computer, "")?)
    }

    pub fn stage(&mut self, account: &Account) {
        let mut record = account_record(account);
        STAGED.clone_into(&mut record.name);
        self.put(record);
    }

    /// Forgets the staged account, unless it is that of another join.
    pub fn unstage(&mut self, account: &Account) {
        if staged_account(&self.base).is_some_and(|staged| staged.current == account.current) {
            self.delete(Kind::Computer, STAGED);
        }
    }

    pub(super) fn forget_computer(&mut self) {
        self.delete(Kind::Computer, "");
        self.delete(Kind::Computer, STAGED);
    }

    /// Fails if the cluster is in another domain, or has joined under another name. `keytab` is the one that its nodes use.
    pub fn check_join(&self, new: &Account, keytab: Option<&Keytab>) -> Result<(), Refusal> {
        match (self.computer(), keytab.map(Keytab::realm)) {
            (Some(old), _) if (&old.realm, &old.name, &old.sid) != (&new.realm, &new.name, &new.sid) => Err(Refusal::Conflict(
                format!("the cluster has joined {} ({}) as {}$: run tenure domain leave first", old.realm, old.sid, old.name),
            )),
            (None, Some(realm)) if !realm.eq_ignore_ascii_case(&new.realm) => Err(Refusal::Conflict(format!(
                "the cluster has a keytab of {realm}: run tenure domain remove first, and take [smb.domain] out of the nodes' files"
            ))),
            _ => Ok(()),
        }
    }

    /// Makes an account the cluster's. Tickets for the keys that the nodes have used so far go on working.
    ///
    /// `of_file` is the domain in the node's file, whose settings the catalog takes over.
    pub fn join(&mut self, mut account: Account, (keytab, of_file): (Option<&Keytab>, Option<&DomainConfig>), with_ids: bool) {
        let (old, known, now) = (self.computer(), self.get(Kind::Domain, ""), account.changed);
        self.unstage(&account);
        match &old {
            Some(old) => {
                account.former.extend(old.former.iter().filter(|(_, secret)| *secret != account.current).cloned());
                old.secrets().for_each(|secret| account.retire(secret.clone(), now));
                account.hosts.extend(old.hosts.iter().filter(|host| !account.hosts.contains(host)).cloned().collect::<Vec<_>>());
            }
            None => keytab.into_iter().for_each(|keytab| account.retire(keytab.secret(), now)),
        }
        let mut domain = known.clone().unwrap_or_else(|| Record::new(Kind::Domain, "")).with("realm", &account.realm);
        if let Some(file) = of_file.filter(|_| known.is_none()) {
            domain.set_list("controllers", file.controllers.clone());
            domain.set_list("ntlm", (!file.ntlm).then(|| false.to_string()).into_iter().collect());
            domain.set_list("winbind", file.winbind.then(|| true.to_string()).into_iter().collect());
        }
        domain.set_list("keytab", Vec::new());
        if let Some(sid) = account.sid.with(DOMAIN_ADMINS).filter(|_| old.is_none() && domain.text("administrators").is_none()) {
            let name = format!("{}\\Domain Admins", account.domain);
            domain = domain.with("resolved", format!("{name}={sid}")).with("administrators", name);
        }
        // The files of a cluster that was in the domain before have the numbers of its hosts.
        if with_ids && keytab.is_none() && self.get(Kind::Idmap, "").is_none() {
            self.put(Record::new(Kind::Idmap, "").with("schemes", DEFAULT_SCHEME));
        }
        self.put(domain);
        self.put(account_record(&account));
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// The log stores this form, so it must stay readable.
    #[test]
    fn an_account_is_read_as_it_was_stored() {
        let (key, hash) = ("ab".repeat(32), "cd".repeat(16));
        let mut record = Record::new(Kind::Computer, "");
        for (name, values) in [
            ("realm", "EXAMPLE.NET"),
            ("domain", "EXAMPLE"),
            ("sid", "S-1-5-21-1-2-3"),
            ("name", "NAS"),
            ("hosts", "nas.example.net|files.example.net"),
            ("site", ""),
            ("controller", "dc1.example.net"),
            ("current", &format!("18:{key} 23:{hash}")),
            ("changed", "1800000000"),
            ("change_id", "7"),
            ("pending", &format!("next|23:{hash}")),
            ("former", &format!("1800000100 18:{key}")),
        ] {
            record.set_list(name, values.split('|').map(str::to_owned).collect());
        }
        let account = account_in(&record).unwrap();
        assert_eq!(
            (account.current.nt_hash(), account.secrets().count(), account.former[0].0),
            (Some([0xcd; 16]), 3, 1_800_000_100)
        );
        assert_eq!(account_record(&account), record);
        assert!(record.has_secret() && record.without_secrets().has_defaults());
    }
}
