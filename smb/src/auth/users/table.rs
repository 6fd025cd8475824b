//! The lines of a file of users.

use std::collections::BTreeMap;

use super::{USER_NAME_CHARS_MAX, UsersError, ntlm};
use crate::security::{Sid, Token};

/// Adds an example to the description of a fault.
macro_rules! or_as_in {
    ($what:literal) => {
        concat!($what, "; a right line is alice:0123456789abcdef0123456789abcdef, and tenure user add alice writes it")
    };
}

/// The users of one version of the file.
#[derive(Clone, Default, PartialEq, Eq)]
pub(super) struct Table {
    /// By the name in capitals.
    by_name: BTreeMap<String, User>,
}

/// One that can log on.
#[derive(Clone, PartialEq, Eq)]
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

impl Table {
    pub(super) fn parse(text: &str) -> Result<Table, UsersError> {
        let mut table = Table::default();
        for (index, line) in text.lines().enumerate() {
            table.add_line(content(line)).map_err(|what| UsersError::Line { path: None, line: index + 1, what })?;
        }
        Ok(table)
    }

    pub(super) fn len(&self) -> usize {
        self.by_name.len()
    }

    pub(super) fn find(&self, name: &str) -> Option<&User> {
        self.by_name.get(&ntlm::upper(name))
    }

    pub(super) fn accounts(&self) -> Vec<Account> {
        let account = |user: &User| Account {
            name: user.name.clone(),
            sid: user.token.user().to_string(),
            groups: user.groups.iter().map(ToString::to_string).collect(),
        };
        self.by_name.values().map(account).collect()
    }

    fn add_line(&mut self, line: &str) -> Result<(), &'static str> {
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
        let own = if sid.is_empty() { Ok(Sid::of_name(&ntlm::upper(name))) } else { sid.parse() };
        let (Ok(own), Ok(groups)) = (own, sids) else {
            return Err(
                "after the hash come the user's SID, which is optional, and the group SIDs, as in alice:<hash>::S-1-5-32-544",
            );
        };
        let token = Token::of_user(own, &groups);
        match self.by_name.insert(ntlm::upper(name), User { name: name.to_owned(), hash, token, groups }) {
            Some(_) => Err("the user is there twice: delete one of the two lines"),
            None => Ok(()),
        }
    }
}

fn from_hex(text: &str) -> Option<[u8; 16]> {
    let (pairs, rest) = text.as_bytes().as_chunks::<2>();
    let digit = |byte: u8| char::from(byte).to_digit(16).and_then(|digit| u8::try_from(digit).ok());
    let bytes: Option<Vec<u8>> = pairs.iter().map(|[high, low]| Some(digit(*high)? << 4 | digit(*low)?)).collect();
    rest.is_empty().then_some(bytes?)?.try_into().ok()
}
