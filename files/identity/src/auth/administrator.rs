//! Checks an administrator's typed password, for the pages in the browser.

use std::net::IpAddr;
use std::sync::Arc;

use rpc::proto::v1 as pb;
use terms::status::NtStatus;

use super::acceptor::{filetime_now, refusal_cause};
use super::kerberos::Member;
use super::ntlm::{PasswordLogon, hmac_md5, hmac_md5_state};
use super::{USER_NAME_CHARS_MAX, nt_hash};
use crate::domain::{Domain, Query};
use crate::{Accounts, Sid};

/// An administrator who has proved a password.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Administrator {
    /// The name, as `alice` or `EXAMPLE\alice`.
    pub name: String,
    /// The fact on which the logon rests: a digest of a local user's password, or the SID that
    /// makes a user of the domain an administrator.
    pub valid_by: String,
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

fn digest(hash: &[u8; 16]) -> String {
    format!("{:032x}", u128::from_be_bytes(hmac_md5(hash, &[b"administrator"])))
}

/// True if this SID alone makes a user of the domain an administrator.
fn confers_role(domain: &Domain, sid: &Sid) -> bool {
    let member = Member {
        sid: sid.clone(),
        domain: String::new(),
        name: String::new(),
        groups: Vec::new(),
        host_ids: Vec::new(),
        is_unknown_to_host: false,
    };
    domain.token(Arc::new(member)).is_administrator()
}

impl Administrator {
    /// Checks a password. A name without a domain means the local account, if there is one.
    pub async fn log_on(accounts: Accounts<'_>, client: IpAddr, name: &str, password: &str) -> Result<Administrator, LogonRefusal> {
        if name.is_empty() || name.chars().count() > USER_NAME_CHARS_MAX || name.contains('\0') {
            return Err(LogonRefusal::Unknown);
        }
        let typed = nt_hash(password);
        if accounts.users.account(&Query::Name { domain: String::new(), name: name.to_owned() }).is_none() {
            return Administrator::of_domain(&accounts.domain().ok_or(LogonRefusal::Unknown)?, client, name, &typed).await;
        }
        let (name, hash) = accounts.users.find(name).ok_or(LogonRefusal::Unknown)?;
        // The library compares two codes in constant time.
        hmac::Mac::verify_slice(hmac_md5_state(&hash, &[]), &hmac_md5(&typed, &[])).map_err(|_| LogonRefusal::WrongPassword)?;
        Some(Administrator { name, valid_by: digest(&hash) })
            .filter(|user| user.is_valid(accounts))
            .ok_or(LogonRefusal::NoAdministrator)
    }

    async fn of_domain(domain: &Domain, client: IpAddr, name: &str, hash: &[u8; 16]) -> Result<Administrator, LogonRefusal> {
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
        let mut sids = std::iter::once(&sid).chain(&groups).filter_map(|sid| Sid::decode(sid));
        let valid_by = sids.find(|sid| confers_role(domain, sid)).ok_or(LogonRefusal::NoAdministrator)?;
        Ok(Administrator { name: format!("{user_domain}\\{user}"), valid_by: valid_by.to_string() })
    }

    /// False once the catalog has taken the role, the password or the account away.
    pub fn is_valid(&self, accounts: Accounts<'_>) -> bool {
        if let Ok(sid) = self.valid_by.parse() {
            return accounts.domain().is_some_and(|domain| confers_role(&domain, &sid));
        }
        accounts.users.find(&self.name).is_some_and(|(_, hash)| digest(&hash) == self.valid_by)
            && accounts.users.known(&self.name).is_some_and(|token| token.is_administrator())
    }
}
