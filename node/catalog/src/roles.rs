//! The two roles of the pages in the browser: administrators and viewers.

use identity::Sid;
use lease::Catalog;

use super::accounts::{ADMINISTRATORS, group_sids};
use super::shares::listed_sid;
use super::{Draft, Kind, Record, Refusal, key};

/// The users and groups that may read the pages.
pub fn viewer_sids(catalog: &Catalog) -> Vec<Sid> {
    let server = Record::single(catalog, Kind::Server);
    server.list(key::VIEWERS).iter().filter_map(|name| listed_sid(&server, catalog, name)).collect()
}

impl Draft {
    fn is_enabled_administrator(&self, user: &Record) -> bool {
        let can_log_on = !user.flag(key::DISABLED) && user.text("password_hash").is_some();
        can_log_on && group_sids(self, user).iter().any(|sid| sid.to_string() == ADMINISTRATORS.1)
    }

    /// Refuses a change that takes the role from the last administrator. Only the catalog's users
    /// count as others, because the node cannot list the domain's.
    pub fn keep_an_administrator(&self, author: &str) -> Result<(), Refusal> {
        let may_lose_role = match Record::find(&self.base, Kind::User, author) {
            Some(_) => self.get(Kind::User, author).is_none_or(|user| !self.is_enabled_administrator(&user)),
            None => self.changed().any(|(before, _)| before.is_some_and(|before| before.kind == Kind::Domain)),
        };
        if !may_lose_role || self.all(Kind::User).iter().any(|user| self.is_enabled_administrator(user)) {
            return Ok(());
        }
        Err(Refusal::Conflict(
            "You are the last administrator, and this change could lock you out. First add another user to the group administrators"
                .to_owned(),
        ))
    }
}
