//! Who a session is, as access lists see him (MS-DTYP 2.5.2).

use std::collections::BTreeSet;

use super::sid::{ADMINISTRATORS, ANONYMOUS, AUTHENTICATED_USERS, EVERYONE, NETWORK, Sid, USERS};

/// A user, and the groups that he is in.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Token {
    user: Sid,
    groups: BTreeSet<Vec<u8>>,
}

impl Token {
    /// Who has not said who he is. He is not part of "everyone", as on Windows.
    pub fn anonymous() -> Token {
        Token { user: Sid::from_bytes(&ANONYMOUS), groups: [NETWORK.to_vec()].into() }
    }

    /// A user of the file or of the domain, with these groups.
    pub fn of_user(user: Sid, groups: &[Sid]) -> Token {
        let known = [&EVERYONE[..], &AUTHENTICATED_USERS, &NETWORK, &USERS];
        Token { user, groups: known.into_iter().chain(groups.iter().map(Sid::as_bytes)).map(<[u8]>::to_vec).collect() }
    }

    /// Who owns what he makes.
    pub fn user(&self) -> &Sid {
        &self.user
    }

    /// Whether an entry for this SID is for him.
    pub fn is(&self, sid: &[u8]) -> bool {
        self.user.as_bytes() == sid || self.groups.contains(sid)
    }

    /// Whether he may make this one the owner of a file: himself, a group that he is in, and for administrators anybody.
    pub fn may_assign(&self, owner: &[u8]) -> bool {
        self.is(owner) || self.is_administrator()
    }

    /// Whether he has not said who he is.
    pub fn is_anonymous(&self) -> bool {
        self.user.as_bytes() == ANONYMOUS
    }

    /// Whether he has the privileges of administrators: SeSecurityPrivilege, SeTakeOwnershipPrivilege, SeBackupPrivilege, SeRestorePrivilege.
    pub fn is_administrator(&self) -> bool {
        self.is(&ADMINISTRATORS)
    }
}
