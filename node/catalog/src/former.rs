//! Remembers the names and the Unix ids of removed accounts. Files go on naming those accounts, so
//! no later one may get their identities unawares.

use identity::Sid;
use identity::auth::sid_of_user;
use identity::unix::{NOBODY, UnixId};
use lease::case;

use super::accounts::{ADMINISTRATORS, unix_id};
use super::{Draft, Kind, Record, key};

/// The key with the number of times that an account of a name was removed.
const REMOVALS: &str = "removals";
/// The key with the SID of the removed account.
pub(super) const HOLDER: &str = "holder";

/// The SID of the first account with a name. A user gets the one that a file of users would give,
/// so that access lists go on working.
fn first_sid(account: &Record) -> String {
    match (account.kind == Kind::User, case::same(&account.name, ADMINISTRATORS.0)) {
        (true, _) => sid_of_user(&account.name).to_string(),
        (false, true) => ADMINISTRATORS.1.to_owned(),
        (false, false) => Sid::of_name(&format!("group:{}", case::fold(&account.name))).to_string(),
    }
}

fn accounts(records: &[Record]) -> impl Iterator<Item = &Record> {
    records.iter().filter(|record| matches!(record.kind, Kind::User | Kind::Group))
}

/// The record under `name` that remembers this account.
fn remembering(name: String, account: &Record) -> Record {
    Record::new(Kind::Former, name).with(HOLDER, account.text("sid").unwrap_or_default())
}

impl Draft {
    /// The SID for an account whose operator names none.
    pub(super) fn new_sid(&self, account: &Record) -> String {
        let first = first_sid(account);
        match self.former_namesake(account).and_then(|former| former.parsed::<u64>(REMOVALS)) {
            Some(removals) => Sid::of_name(&format!("again:{removals}:{first}")).to_string(),
            None => first,
        }
    }

    /// The trace of the last removed account with this one's name.
    pub(super) fn former_namesake(&self, account: &Record) -> Option<Record> {
        self.get(Kind::Former, &first_sid(account))
    }

    /// The trace of the last removed account with this id. Its key `account` has the name.
    pub(super) fn former_holder(&self, id: UnixId) -> Option<Record> {
        self.get(Kind::Former, &id.sid().to_string())
    }

    /// Makes sure that later accounts with the names of these get other SIDs.
    pub(super) fn retire_names(&mut self, removed: &[Record]) {
        for account in accounts(removed) {
            let first = first_sid(account);
            // That group is built in, and outlasts its record.
            if first != ADMINISTRATORS.1 {
                let earlier: u64 = self.former_namesake(account).and_then(|former| former.parsed(REMOVALS)).unwrap_or_default();
                let mut former = remembering(first, account).with(REMOVALS, earlier + 1);
                former.set_list(key::DISABLED, account.list(key::DISABLED).to_vec());
                self.put(former);
            }
        }
    }

    /// Notes the ids of removed accounts. NFS refuses such a uid while no user has it.
    pub(super) fn retire_ids(&mut self, removed: &[Record]) {
        for account in accounts(removed) {
            // Every machine has root and nobody, so their ids are no person's.
            if let Some(id) = unix_id(account).filter(|id| ![0, NOBODY].contains(&id.number())) {
                self.put(remembering(id.sid().to_string(), account).with("account", &account.name));
            }
        }
    }

    /// Frees each id that an operator takes from an account which stays.
    pub(super) fn release_ids(&mut self) {
        let mut released = Vec::new();
        for (before, after) in self.changed_of(Kind::User).chain(self.changed_of(Kind::Group)) {
            if let (Some(id), Some(after)) = (before.as_ref().and_then(unix_id), after)
                && unix_id(after) != Some(id)
            {
                released.push(id);
            }
        }
        for id in released {
            self.delete(Kind::Former, &id.sid().to_string());
        }
    }
}
