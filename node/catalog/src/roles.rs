//! The roles of the pages in the browser: administrators, the help desk and viewers.

use identity::auth::Staff;
use identity::{Sid, Token};
use lease::Catalog;

use super::accounts::{ADMINISTRATORS, group_sids};
use super::key::Key;
use super::shares::listed_sid;
use super::{Draft, Kind, Record, Refusal, key};

/// The rule level from which all members know the key `help_desk`.
pub const HELP_DESK_SINCE: u32 = 28;
/// The server's keys that give a role.
pub(super) const ROLES: [&Key; 2] = [key::VIEWERS, key::HELP_DESK];

/// The users and groups that have a role through one of the server's keys.
pub fn staff_of(catalog: &Catalog) -> Staff {
    let server = Record::single(catalog, Kind::Server);
    let sids = |role: &Key| server.list(role).iter().filter_map(|name| listed_sid(&server, catalog, name)).collect();
    Staff { viewers: sids(key::VIEWERS), help_desk: sids(key::HELP_DESK) }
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
            Some(before) => {
                Draft::new(self.base.clone()).is_enabled_administrator(&before)
                    && self.get(Kind::User, author).is_none_or(|user| !self.is_enabled_administrator(&user))
            }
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

    /// Refuses a user whose password the help desk may not set. Whoever sets a password can log on
    /// with it, so the user must have no role, and must be able to log on already.
    pub fn check_ordinary_user(&self, name: &str) -> Result<(), Refusal> {
        let user = self.existing(Kind::User, name)?;
        let refuse = |why: &str| Err(Refusal::Conflict(format!("Only an administrator can set the password of {user}, who {why}")));
        if user.flag(key::DISABLED) || user.text("password_hash").is_none() {
            return refuse("is disabled or has never had one");
        }
        // The token also has the groups that contain every user, such as Everyone.
        let sid = user.parsed("sid").unwrap_or_else(|| Sid::of_name(&user.name));
        let token = Token::of_user(sid, &group_sids(self, &user));
        let names_user = |record: &Record, list: &Key| {
            record.list(list).iter().filter_map(|name| listed_sid(record, self, name)).any(|sid| token.is(sid.as_bytes()))
        };
        let server = self.single(Kind::Server);
        if token.is_administrator() || ROLES.iter().any(|role| names_user(&server, role)) {
            return refuse("has a role in these pages");
        }
        let has_id_of_root = ["uid", "gid"].iter().any(|id| user.parsed(id) == Some(0_u32));
        if has_id_of_root || self.all(Kind::Share).iter().any(|share| names_user(share, key::ADMINS)) {
            return refuse("acts as root on a share");
        }
        Ok(())
    }
}
