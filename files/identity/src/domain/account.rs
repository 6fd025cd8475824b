//! The computer account of a cluster that has joined a domain, and the keys of its passwords.

use std::collections::BTreeSet;
use std::fmt;

use rand::distr::{Alphanumeric, SampleString as _};

use crate::Sid;
use crate::auth::kerberos::{keys_of_password, keytab_entry};
use crate::auth::nt_hash;

/// The encryption type whose key is the NT hash. Only Netlogon uses it.
const RC4: u16 = 23;
/// As long as the passwords that Windows gives its own account.
const PASSWORD_CHARS: usize = 120;
/// How long the nodes accept tickets for a former password, in seconds. A service ticket lasts ten hours by default.
const FORMER_LASTS: u64 = 48 * 3600;

/// The keys of one password, each with its encryption type.
#[derive(Clone, PartialEq, Eq)]
pub struct Secret(pub BTreeSet<(u16, Vec<u8>)>);

/// A password that the controller may not have yet.
#[derive(Clone, PartialEq, Eq)]
pub struct NewPassword {
    /// A controller needs it in clear text.
    pub text: String,
    /// Its keys.
    pub secret: Secret,
}

/// The account that all nodes share.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Account {
    /// As `EXAMPLE.NET`.
    pub realm: String,
    /// The short name of the domain, as `EXAMPLE`.
    pub domain: String,
    /// The SID of the domain.
    pub sid: Sid,
    /// As `NAS`, without the `$`.
    pub name: String,
    /// The DNS names that clients ask tickets for.
    pub hosts: Vec<String>,
    /// The site whose controllers are asked first. It may be empty.
    pub site: String,
    /// The controller that has taken the last password. It is asked first, because replication to the others lags.
    pub controller: String,
    /// The password that the controllers are known to have.
    pub current: Secret,
    /// When the cluster got that password, in seconds since 1970.
    pub changed: u64,
    /// The password of a change that is under way.
    pub pending: Option<NewPassword>,
    /// The id of the last change that an operator has asked for.
    pub change_id: u64,
    /// Earlier passwords, the newest first, each with the time until which its tickets are accepted.
    pub former: Vec<(u64, Secret)>,
}

impl fmt::Debug for Secret {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        // Keys stay out of logs.
        f.write_str("Secret")
    }
}

impl fmt::Debug for NewPassword {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("NewPassword")
    }
}

impl Secret {
    /// Takes keys that were derived elsewhere.
    pub fn of_keys(keys: impl IntoIterator<Item = (u16, Vec<u8>)>) -> Secret {
        Secret(keys.into_iter().collect())
    }

    /// The keys that a controller derives for a computer (MS-KILE 3.1.1.2). It takes some milliseconds.
    fn of_password(realm: &str, name: &str, password: &str) -> Secret {
        let salt = format!("{}host{}.{}", realm.to_uppercase(), name.to_lowercase(), realm.to_lowercase());
        Secret::of_keys(keys_of_password(password, &salt).into_iter().chain([(RC4, nt_hash(password).to_vec())]))
    }

    /// None for the keys of a keytab.
    pub fn nt_hash(&self) -> Option<[u8; 16]> {
        self.0.iter().find(|(kind, _)| *kind == RC4)?.1[..].try_into().ok()
    }
}

impl NewPassword {
    /// Draws a password for the computer of this name.
    pub fn random(realm: &str, name: &str) -> NewPassword {
        let text = Alphanumeric.sample_string(&mut rand::rng(), PASSWORD_CHARS);
        NewPassword { secret: Secret::of_password(realm, name, &text), text }
    }
}

impl Account {
    /// The passwords that a controller may have, the most likely first.
    pub fn secrets(&self) -> impl Iterator<Item = &Secret> {
        let pending = self.pending.iter().map(|pending| &pending.secret);
        std::iter::once(&self.current).chain(pending).chain(self.former.iter().map(|(_, secret)| secret))
    }

    /// Accepts tickets for a password that is replaced now, for as long as they can last.
    pub fn retire(&mut self, secret: Secret, now: u64) {
        if self.secrets().all(|known| *known != secret) {
            self.former.insert(0, (now + FORMER_LASTS, secret));
        }
    }

    /// The bytes of a keytab with all passwords, and with a further one.
    ///
    /// Its versions are not those of the controller: a node tries each key, and `kinit` takes the highest, which is the current one.
    pub fn keytab(&self, further: Option<&Secret>) -> Vec<u8> {
        let (account, secrets) = (format!("{}$", self.name), self.secrets().chain(further).collect::<Vec<_>>());
        let services = self.hosts.iter().flat_map(|host| [vec!["cifs", host], vec!["host", host], vec!["nfs", host]]);
        let highest = u32::try_from(secrets.len()).unwrap_or(u32::MAX);
        let of_account = (1..=highest).rev().zip(secrets).map(|(version, secret)| (vec![&*account], version, secret));
        let mut bytes = vec![5, 2];
        for (parts, version, secret) in of_account.chain(services.map(|parts| (parts, highest, &self.current))) {
            for (kind, key) in secret.0.iter().filter(|(kind, _)| *kind != RC4) {
                bytes.extend(keytab_entry((&parts, &self.realm), version, (*kind, key)));
            }
        }
        bytes
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::domain::Keytab;

    #[test]
    fn the_keytab_has_every_password_and_the_current_one_has_the_highest_version() {
        let secret = |byte| Secret::of_keys([(18, vec![byte; 32]), (RC4, vec![byte; 16])]);
        let mut account = Account {
            realm: "EXAMPLE.NET".to_owned(),
            domain: "EXAMPLE".to_owned(),
            sid: "S-1-5-21-1-2-3".parse().unwrap(),
            name: "NAS".to_owned(),
            hosts: vec!["nas.example.net".to_owned()],
            site: String::new(),
            controller: String::new(),
            current: secret(1),
            changed: 0,
            pending: Some(NewPassword { text: "next".to_owned(), secret: secret(2) }),
            change_id: 0,
            former: Vec::new(),
        };
        for byte in [3, 1, 3] {
            account.retire(secret(byte), 0);
        }
        let keytab = Keytab::read(account.keytab(Some(&secret(4)))).unwrap();
        let own: Vec<_> = keytab.entries.iter().filter(|entry| entry.principal == "NAS$@EXAMPLE.NET").collect();
        assert_eq!(
            own.iter().map(|entry| (entry.version, entry.key.as_bytes()[0])).collect::<Vec<_>>(),
            [(4, 1), (3, 2), (2, 3), (1, 4)]
        );
        assert!(keytab.services().contains("cifs/nas.example.net@EXAMPLE.NET"));
        assert!(!format!("{account:?}").contains("next"));
    }
}
