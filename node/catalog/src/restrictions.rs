//! Refuses a change after which a restriction of a user would hold over SMB, and not over NFS.
//!
//! NFS without Kerberos knows a user only by a uid. A user without one passes for a stranger there.

use files::{NfsSecurity, ShareSpec};

use super::access::{Both, Clients, Judge, Level, Person, UNLISTED_ID, Way, names, restricting_lists};
use super::{Draft, Kind, Record, Refusal, key, quoted};

/// A share that NFS clients can use without Kerberos.
struct Export<'a> {
    judge: &'a Judge,
    spec: ShareSpec,
    clients: Vec<Clients>,
}

impl<'a> Export<'a> {
    fn of(judge: &'a Judge, share: &Record) -> Option<Export<'a>> {
        share.text(key::NFS)?;
        let spec = judge.spec(share).filter(|spec| spec.nfs_security == NfsSecurity::Sys)?;
        Some(Export { judge, clients: Clients::of(Both { old: None, new: Some(&spec) }), spec })
    }

    /// True if the user is restricted, and gets more over NFS than the restriction leaves.
    fn misses(&self, Person { token, .. }: &Person) -> bool {
        if !token.is_barred() && !restricting_lists(&self.spec).iter().any(|list| names(list, token)) {
            return false;
        }
        let meant = Level::by_lists(&self.spec, token);
        let on_client = Person::with_ids(token.uid().unwrap_or(UNLISTED_ID), token.gids());
        let mut rights =
            self.clients.iter().filter_map(|clients| self.judge.rights(&self.spec, &on_client, Way::Nfs(clients.address)));
        rights.any(|rights| rights.level > meant)
    }
}

impl Draft {
    /// Refuses only what this change brings about, so that an older catalog can still be changed.
    ///
    /// `host_knows` says whether the host gives a name a uid. The lists bind that uid too.
    pub fn check_restrictions(&self, host_knows: impl Fn(&str) -> Result<bool, Refusal>) -> Result<(), Refusal> {
        let judges = Judge::before_and_after(self);
        let has_changed_group = self.changed_of(Kind::Group).any(|(before, _)| before.is_some());
        let mut exports = Vec::new();
        let mut concerns_all_users = false;
        for share in self.all_with(Kind::Share, key::NFS) {
            let Some(new) = Export::of(&judges.new, &share) else { continue };
            let before = Record::find(&self.base, Kind::Share, &share.name);
            concerns_all_users |= has_changed_group || before.as_ref() != Some(&share);
            exports.push((before.and_then(|before| Export::of(&judges.old, &before)), new));
        }
        if exports.is_empty() {
            return Ok(());
        }
        let has_lists = exports.iter().any(|(_, new)| restricting_lists(&new.spec).iter().any(|list| !list.is_empty()));
        let users = if concerns_all_users {
            self.all_with(Kind::User, if has_lists { "" } else { key::DISABLED.name })
        } else {
            self.changed_of(Kind::User).filter_map(|(_, after)| after.cloned()).collect()
        };
        for user in users.iter().filter(|user| user.text("uid").is_none() && (has_lists || user.flag(key::DISABLED))) {
            let Both { old: before, new: Some(after) } = judges.map(|judge| judge.user(&user.name)) else { continue };
            // Disabling a user is a new restriction, whatever the lists have missed before.
            let before = before.filter(|before| before.token.is_barred() || !after.token.is_barred());
            for (old, new) in &exports {
                if !new.misses(&after) || old.as_ref().zip(before.as_ref()).is_some_and(|(old, before)| old.misses(before)) {
                    continue;
                }
                if !user.flag(key::DISABLED) && host_knows(&user.name)? {
                    break;
                }
                return Err(refusal(user, &new.spec.name));
            }
        }
        Ok(())
    }
}

fn refusal(user: &Record, share: &str) -> Refusal {
    let (name, share) = (quoted(&user.name), quoted(share));
    let restriction = if user.flag(key::DISABLED) { "the key disabled" } else { "the share's lists" };
    Refusal::Conflict(format!(
        "{user} has no uid, so {restriction} would not bind it on share {share} over NFS. Give it the uid that its machines send, \
         or else an unused one: tenure user set {name} uid=N. Or give the share nfs_security=krb5"
    ))
}
