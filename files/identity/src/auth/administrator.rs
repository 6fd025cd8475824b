//! Checks a typed password and the user's role, for the pages in the browser.

use std::cmp::Reverse;
use std::net::IpAddr;
use std::sync::Arc;

use rpc::proto::v1 as pb;
use terms::status::NtStatus;

use super::acceptor::{filetime_now, refusal_cause};
use super::kerberos::Member;
use super::ntlm::{PasswordLogon, hmac_md5, hmac_md5_state};
use super::{USER_NAME_CHARS_MAX, nt_hash};
use crate::domain::{Domain, Query};
use crate::{Accounts, Sid, Token};

/// An administrator who has proved a password.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Administrator {
    /// The name, as `alice` or `EXAMPLE\alice`.
    pub name: String,
    /// The fact on which the logon rests: a digest of a local user's password, or the SID that
    /// makes a user of the domain an administrator.
    pub valid_by: String,
}

/// A user's role in the administration pages.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub enum PageRole {
    /// The user may only read.
    Viewer,
    /// The user may also close files, and give ordinary users new passwords.
    HelpDesk,
    /// The user may change everything.
    Administrator,
}

/// The users and groups that have a role in the pages without being administrators.
#[derive(Debug, Clone, Default)]
pub struct Staff {
    /// They have [`PageRole::Viewer`].
    pub viewers: Vec<Sid>,
    /// They have [`PageRole::HelpDesk`].
    pub help_desk: Vec<Sid>,
}

/// Why a logon is refused. The text is for the audit log, since it tells which users exist.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
pub enum LogonRefusal {
    /// Neither the server nor a domain can check this name.
    #[error("the user is unknown or disabled")]
    Unknown,
    /// A local user's password is wrong.
    #[error("wrong password")]
    WrongPassword,
    /// The password is right, but the user lacks the role.
    #[error("the user is no administrator")]
    NoAdministrator,
    /// A controller can check a typed password only with NTLM.
    #[error("the domain's key ntlm is off")]
    NtlmIsOff,
    /// A controller has refused, or none has answered.
    #[error("{0}")]
    ByDomain(String),
}

/// True if a typed password has this NT hash.
pub fn is_password(typed: &str, hash: &[u8; 16]) -> bool {
    // The library compares two codes in constant time.
    hmac::Mac::verify_slice(hmac_md5_state(hash, &[]), &hmac_md5(&nt_hash(typed), &[])).is_ok()
}

fn digest(hash: &[u8; 16]) -> String {
    format!("{:032x}", u128::from_be_bytes(hmac_md5(hash, &[b"administrator"])))
}

fn role_of(token: &Token, staff: &Staff) -> Option<PageRole> {
    let is_in = |list: &[Sid]| list.iter().any(|sid| token.is(sid.as_bytes()));
    if token.is_administrator() {
        Some(PageRole::Administrator)
    } else if is_in(&staff.help_desk) {
        Some(PageRole::HelpDesk)
    } else if is_in(&staff.viewers) {
        Some(PageRole::Viewer)
    } else {
        None
    }
}

/// The role that this SID alone gives a user of the domain.
fn role_by_sid(domain: &Domain, sid: &Sid, staff: &Staff) -> Option<PageRole> {
    let member = Member {
        sid: sid.clone(),
        domain: String::new(),
        name: String::new(),
        groups: Vec::new(),
        host_ids: Vec::new(),
        is_unknown_to_host: false,
    };
    role_of(&domain.token(Arc::new(member)), staff)
}

impl Administrator {
    /// Checks the password of a user who has a role. A name without a domain means the local
    /// account, if there is one.
    pub async fn log_on(
        accounts: Accounts<'_>,
        client: IpAddr,
        name: &str,
        password: &str,
        staff: &Staff,
    ) -> Result<Administrator, LogonRefusal> {
        if name.is_empty() || name.chars().count() > USER_NAME_CHARS_MAX || name.contains('\0') {
            return Err(LogonRefusal::Unknown);
        }
        if accounts.users.account(&Query::Name { domain: String::new(), name: name.to_owned() }).is_none() {
            let domain = accounts.domain().ok_or(LogonRefusal::Unknown)?;
            return Administrator::of_domain(&domain, client, name, &nt_hash(password), staff).await;
        }
        let (name, hash) = accounts.users.find(name).ok_or(LogonRefusal::Unknown)?;
        if !is_password(password, &hash) {
            return Err(LogonRefusal::WrongPassword);
        }
        Some(Administrator { name, valid_by: digest(&hash) })
            .filter(|user| user.role(accounts, staff).is_some())
            .ok_or(LogonRefusal::NoAdministrator)
    }

    async fn of_domain(
        domain: &Domain,
        client: IpAddr,
        name: &str,
        hash: &[u8; 16],
        staff: &Staff,
    ) -> Result<Administrator, LogonRefusal> {
        let membership = domain.membership();
        let (account, node) = membership.account.as_ref().zip(membership.node.as_ref()).ok_or(LogonRefusal::Unknown)?;
        if !domain.allows_ntlm() {
            return Err(LogonRefusal::NtlmIsOff);
        }
        let (user_domain, user) = name.split_once('\\').unwrap_or((if name.contains('@') { "" } else { &account.domain }, name));
        let logon = PasswordLogon { user, domain: user_domain, hash, server: account, now: filetime_now() }.logon();
        let pb::LogonVerdict { status, problem, domain: user_domain, user, sid, groups, session_key: _ } =
            node.check_logon(Some(client), logon).await;
        if status != 0 {
            return Err(LogonRefusal::ByDomain(if problem.is_empty() { refusal_cause(NtStatus(status)) } else { problem }));
        }
        let sids = std::iter::once(&sid).chain(&groups).filter_map(|sid| Sid::decode(sid));
        let with_roles = sids.filter_map(|sid| Some((role_by_sid(domain, &sid, staff)?, sid)));
        // Of the SIDs with the highest role, the first one counts.
        let (_, valid_by) = with_roles.min_by_key(|(role, _)| Reverse(*role)).ok_or(LogonRefusal::NoAdministrator)?;
        Ok(Administrator { name: format!("{user_domain}\\{user}"), valid_by: valid_by.to_string() })
    }

    /// The user's present role. None once the catalog has taken the role, the password or the
    /// account away.
    pub fn role(&self, accounts: Accounts<'_>, staff: &Staff) -> Option<PageRole> {
        if let Ok(sid) = self.valid_by.parse() {
            return role_by_sid(&accounts.domain()?, &sid, staff);
        }
        let (_, hash) = accounts.users.find(&self.name)?;
        if digest(&hash) != self.valid_by {
            return None;
        }
        role_of(&accounts.users.known(&self.name)?, staff)
    }
}
