//! The lines of a file of users.

use std::collections::{BTreeMap, BTreeSet};

use lease::case;
use xxhash_rust::xxh3::xxh3_128;

use super::{DirectoryUser, USER_NAME_CHARS_MAX, UsersError, ntlm};
use crate::{Sid, Token};

/// Adds an example to the description of a fault.
macro_rules! or_as_in {
    ($what:literal) => {
        concat!($what, "; a right line is alice:0123456789abcdef0123456789abcdef, and tenure user add alice writes it")
    };
}

/// The users of one version of the file.
#[derive(Default)]
pub(super) struct UserList {
    /// By the name in capitals.
    by_name: BTreeMap<String, User>,
    /// The keys of `by_name`.
    by_sid: BTreeMap<Sid, String>,
    /// A hash of the file's text. A node looks at the file every few seconds, and parses it only if this has changed.
    digest: u128,
}

/// One that can log on.
pub(super) struct User {
    /// As it is written.
    pub(super) name: String,
    pub(super) hash: [u8; 16],
    pub(super) token: Token,
    /// The groups that the file puts him in.
    groups: Vec<Sid>,
}

/// A user for people to look at: without the hash, which is as good as the password.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Account {
    /// As it is written.
    pub name: String,
    /// The SID by which access lists name the user.
    pub sid: String,
    /// The groups that the file puts him in.
    pub groups: Vec<String>,
}

/// A line without what does not matter: spaces at its ends, and a comment. A `#` in a name is part of the name.
pub(super) fn content(line: &str) -> &str {
    let line = line.trim();
    if line.starts_with('#') {
        return "";
    }
    let (name, rest) = line.split_at(line.find(':').unwrap_or(line.len()));
    let comment = rest.match_indices('#').find(|(place, _)| rest[..*place].ends_with(char::is_whitespace));
    line[..comment.map_or(line.len(), |(place, _)| name.len() + place)].trim_end()
}

/// The SID of a user whose line names none. Stored access lists have it, so it keeps the capitals with which it was first derived.
pub fn sid_of_user(name: &str) -> Sid {
    Sid::of_name(&ntlm::unicode_upper(name))
}

/// The SID of a user for whom [`sid_of_user`] gives that of an earlier line, as with names that differ in a micro sign and a Greek mu.
pub(super) fn second_sid(name: &str) -> Sid {
    Sid::of_name(&format!("second:{}", case::fold(name)))
}

impl User {
    pub(super) fn with_hash(&self) -> DirectoryUser {
        DirectoryUser::new(self.name.clone(), self.hash, self.token.user().clone(), self.groups.clone())
    }

    pub(super) fn account(&self) -> Account {
        let groups = self.groups.iter().map(ToString::to_string).collect();
        Account { name: self.name.clone(), sid: self.token.user().to_string(), groups }
    }
}

impl PartialEq for UserList {
    fn eq(&self, other: &UserList) -> bool {
        self.digest == other.digest
    }
}

impl UserList {
    pub(super) fn parse(text: &str) -> Result<UserList, UsersError> {
        let mut table = UserList { digest: xxh3_128(text.as_bytes()), ..UserList::default() };
        let mut derived = BTreeSet::new();
        for (index, line) in text.lines().enumerate() {
            table.add_line(content(line), &mut derived).map_err(|what| UsersError::Line { path: None, line: index + 1, what })?;
        }
        Ok(table)
    }

    /// True if the table was parsed from this text.
    pub(super) fn is_of(&self, text: &str) -> bool {
        self.digest == xxh3_128(text.as_bytes())
    }

    pub(super) fn len(&self) -> usize {
        self.by_name.len()
    }

    pub(super) fn find(&self, name: &str) -> Option<&User> {
        self.by_name.get(&case::fold(name))
    }

    pub(super) fn find_sid(&self, sid: &Sid) -> Option<&User> {
        self.by_name.get(self.by_sid.get(sid)?)
    }

    pub(super) fn users(&self) -> impl Iterator<Item = &User> {
        self.by_name.values()
    }

    pub(super) fn accounts(&self) -> Vec<Account> {
        self.by_name.values().map(User::account).collect()
    }

    /// `derived` has the SIDs that earlier lines have got from their names.
    fn add_line(&mut self, line: &str, derived: &mut BTreeSet<Sid>) -> Result<(), &'static str> {
        if line.is_empty() {
            return Ok(());
        }
        let fields: Vec<&str> = line.split(':').map(str::trim).collect();
        let (name, hash, sid, groups) = match fields[..] {
            [name, hash] => (name, hash, "", ""),
            [name, hash, sid] => (name, hash, sid, ""),
            [name, hash, sid, groups] => (name, hash, sid, groups),
            // smbpasswd: name, uid, LM hash, NT hash, flags, time of the last change.
            [name, _uid, _lm, hash, account, ..] => {
                if account.contains(['D', 'N']) || hash.starts_with("XXXX") {
                    return Ok(());
                }
                (name, hash, "", "")
            }
            _ => return Err(or_as_in!("it is neither name:hash nor a line of smbpasswd")),
        };
        if name.is_empty() || name.chars().count() > USER_NAME_CHARS_MAX || name.chars().any(char::is_control) {
            return Err(or_as_in!("the name is empty, too long or not text"));
        }
        let hash = from_hex(hash).ok_or(or_as_in!("the NT hash is not 32 hexadecimal digits"))?;
        let sids: Result<Vec<Sid>, _> =
            groups.split(',').map(str::trim).filter(|group| !group.is_empty()).map(str::parse).collect();
        let own = if sid.is_empty() {
            let own = sid_of_user(name);
            Ok(if derived.insert(own.clone()) { own } else { second_sid(name) })
        } else {
            sid.parse()
        };
        let (Ok(own), Ok(groups)) = (own, sids) else {
            return Err(
                "after the hash come the user's SID, which is optional, and the group SIDs, as in alice:<hash>::S-1-5-32-544",
            );
        };
        self.by_sid.insert(own.clone(), case::fold(name));
        let token = Token::of_user(own, &groups);
        match self.by_name.insert(case::fold(name), User { name: name.to_owned(), hash, token, groups }) {
            Some(_) => Err("the user is there twice: delete one of the two lines"),
            None => Ok(()),
        }
    }
}

fn from_hex(text: &str) -> Option<[u8; 16]> {
    data_encoding::HEXLOWER_PERMISSIVE.decode(text.as_bytes()).ok()?.try_into().ok()
}
