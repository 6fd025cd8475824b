//! Who a session is, as access lists see him (MS-DTYP 2.5.2).

use std::collections::BTreeSet;
use std::hash::{Hash as _, Hasher};
use std::sync::Arc;

use super::auth::kerberos::Member;
use super::sid::{ADMINISTRATORS, ANONYMOUS, AUTHENTICATED_USERS, EVERYONE, NETWORK, Sid, USERS};
use super::unix::{NOBODY, UnixId};

/// A user, and the groups that he is in.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Token {
    user: Sid,
    groups: BTreeSet<Vec<u8>>,
    uid: Option<u32>,
    /// The first is the primary group.
    gids: Vec<u32>,
    /// The user who has logged on, if that user is squashed.
    logon: Option<Box<Token>>,
    member: OfDomain,
    only_reads: bool,
    is_barred: bool,
}

/// The user and the groups that a controller has named, and a version of the domain's settings. The server rebuilds the token when those change.
#[derive(Debug, Clone, Default)]
struct OfDomain(Option<(Arc<Member>, u64)>);

/// Two tokens with the same SIDs and ids are equal, wherever they come from.
impl PartialEq for OfDomain {
    fn eq(&self, _: &OfDomain) -> bool {
        true
    }
}

impl Eq for OfDomain {}

impl Token {
    /// Who has not said who he is. He is not part of "everyone", as on Windows.
    pub fn anonymous() -> Token {
        Token {
            user: Sid::from_bytes(&ANONYMOUS),
            groups: [NETWORK.to_vec()].into(),
            uid: None,
            gids: Vec::new(),
            logon: None,
            member: OfDomain::default(),
            only_reads: false,
            is_barred: false,
        }
    }

    /// A user of the file or of the domain, with these groups.
    pub fn of_user(user: Sid, groups: &[Sid]) -> Token {
        let known = [&EVERYONE[..], &AUTHENTICATED_USERS, &NETWORK, &USERS];
        let ids: Vec<UnixId> = [&user].into_iter().chain(groups).filter_map(|sid| UnixId::of(sid.as_bytes())).collect();
        let groups = known.into_iter().chain(groups.iter().map(Sid::as_bytes)).map(<[u8]>::to_vec).collect();
        Token { user, groups, ..Token::anonymous() }.with_ids(&ids)
    }

    /// A guest on a share with Unix permissions: `nobody`, who is part of "everyone", as under smbd.
    pub fn of_guest() -> Token {
        Token::anonymous().with_group(&Sid::from_bytes(&EVERYONE)).with_ids(&[UnixId::User(NOBODY), UnixId::Group(NOBODY)])
    }

    /// The token of an account to which a share squashes a user. The share's lists bind both.
    #[must_use]
    pub fn standing_in_for(self, user: Token) -> Token {
        Token { logon: Some(Box::new(user)), ..self }
    }

    /// This token, and that of the squashed user for whom it stands, if there is one.
    pub fn with_logon(&self) -> impl Iterator<Item = &Token> {
        std::iter::once(self).chain(self.logon.as_deref())
    }

    /// The token of a user whose machine may change nothing.
    #[must_use]
    pub fn for_reading(self) -> Token {
        Token { only_reads: true, ..self }
    }

    /// True for a token from [`for_reading`](Token::for_reading).
    pub fn only_reads(&self) -> bool {
        self.only_reads
    }

    /// The token of a user whom no share may let in.
    #[must_use]
    pub fn barred(self) -> Token {
        Token { is_barred: true, ..self }
    }

    /// True for a token from [`barred`](Token::barred).
    pub fn is_barred(&self) -> bool {
        self.is_barred
    }

    /// Hashes the SIDs and the ids, by which permissions judge the user.
    pub fn hash_identity(&self, hasher: &mut impl Hasher) {
        (self.user.as_bytes(), &self.groups, self.uid, &self.gids).hash(hasher);
    }

    pub(crate) fn of_member(self, member: Arc<Member>, version: u64) -> Token {
        Token { member: OfDomain(Some((member, version))), ..self }
    }

    pub(crate) fn member(&self) -> Option<&(Arc<Member>, u64)> {
        self.member.0.as_ref()
    }

    /// The groups that a controller of Active Directory has named at the logon, the primary one first. Empty for any other user.
    pub fn domain_groups(&self) -> &[Sid] {
        self.member().map_or(&[], |(member, _)| &member.groups)
    }

    /// True for a user of a Unix realm who has got no ids, as happens while sssd is stopped.
    pub fn has_unknown_ids(&self) -> bool {
        self.member().is_some_and(|(member, _)| member.is_unknown_to_host)
    }

    /// True for a user of a Unix realm whom the host has given ids.
    pub fn has_ids_of_host(&self) -> bool {
        self.member().is_some_and(|(member, _)| !member.host_ids.is_empty())
    }

    pub(crate) fn groups(&self) -> impl Iterator<Item = Sid> {
        self.groups.iter().map(|sid| Sid::from_bytes(sid))
    }

    /// The token with one more group.
    #[must_use]
    pub fn with_group(mut self, group: &Sid) -> Token {
        self.groups.insert(group.as_bytes().to_vec());
        self
    }

    /// The token with more Unix ids. A uid that it has stays, and the first of these groups becomes its primary group.
    #[must_use]
    pub fn with_ids(mut self, ids: &[UnixId]) -> Token {
        let mut gids = Vec::new();
        for id in ids {
            self.groups.insert(id.sid().as_bytes().to_vec());
            match *id {
                UnixId::User(uid) => self.uid = self.uid.or(Some(uid)),
                UnixId::Group(gid) => gids.push(gid),
            }
        }
        self.gids.splice(..0, gids);
        self
    }

    /// The user's uid, if the catalog, the file of users or the host has given one.
    pub fn uid(&self) -> Option<u32> {
        self.uid
    }

    /// The user's Unix groups. The first is the primary group.
    pub fn gids(&self) -> &[u32] {
        &self.gids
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
