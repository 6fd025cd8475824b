//! NTLM for users of the domain: a controller checks the client's response (MS-APDS 3.1.5.2).

use std::net::SocketAddr;

use lease::case::same;
use rpc::proto::v1 as pb;
use terms::status::NtStatus;

use super::{Acceptor, Framing, State};
use crate::Sid;
use crate::auth::kerberos::Member;
use crate::auth::ntlm::{Authenticated, Challenged, GUEST};
use crate::auth::{AuthError, Identity, Step, Users, nt_hash, spnego};
use crate::domain::Account;

/// The refusals that a client is told as they are, so that its user learns what to do. Any other would tell which users exist.
const CAUSES: [(u32, &str); 10] = [
    (0xC000_005E, "no domain controller answers"),
    (0xC000_006E, "a policy of the domain forbids this logon"),
    (0xC000_006F, "the user may not log on at this hour"),
    (0xC000_0070, "the user may not log on from this workstation"),
    (0xC000_0071, "the password has expired"),
    (0xC000_0072, "the account is disabled"),
    (0xC000_018D, "the domain does not accept the computer account"),
    (0xC000_0193, "the account has expired"),
    (0xC000_0224, "the user has to change the password first"),
    (0xC000_0234, "the account is locked out"),
];
/// The statuses that the leader gives a logon which no controller has checked.
const UNCHECKED: [u32; 2] = [NO_LOGON_SERVERS.0, 0xC000_018D];
const NO_LOGON_SERVERS: NtStatus = NtStatus(0xC000_005E);
const WRONG_PASSWORD: NtStatus = NtStatus(0xC000_006A);

/// Whose user a client names.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum Claim {
    Server,
    Domain,
    /// The client has named no domain that the server knows, and the server has no such user.
    Unclear,
}

impl Acceptor {
    /// Takes a [`step`](Self::step) that may ask a domain controller, and logs the cause if the client is refused.
    pub async fn advance(&mut self, client: &str, token: &[u8], users: &Users) -> Result<Step, NtStatus> {
        let (mut status, mut step) = (NtStatus::LOGON_FAILURE, Ok(Step::Continue { token: Vec::new() }));
        match self.gather(token) {
            Ok(Some(whole)) => {
                self.verdict = self.ask_controller(client, &whole, users).await;
                let refusal = self.verdict.as_ref().map(|verdict| verdict.status);
                status = refusal.filter(|status| CAUSES.iter().any(|(known, _)| known == status)).map_or(status, NtStatus);
                step = self.take_token(&whole, users);
            }
            Ok(None) => {}
            Err(error) => step = Err(error),
        }
        if let Some(domain) = &self.domain
            && let State::Kerberos(ticket) = &mut self.state
            && let Err(error) = domain.add_host_ids(ticket).await
        {
            self.problem = Some(error.to_string());
            self.state = State::Start;
            status = NO_LOGON_SERVERS;
            step = Err(AuthError::LogonFailure);
        }
        self.log(client, &step);
        if let Some((domain, member)) = self.domain.as_ref().zip(self.member()).filter(|(_, member)| !member.groups.is_empty())
            && let Err(error) = domain.provide_ids(std::iter::once(&member.sid).chain(&member.groups)).await
        {
            tracing::warn!(
                client,
                user = self.domain_user(),
                error,
                "a user logs on without the Unix ids that the id map still lacks"
            );
        }
        step.map_err(|error| if error == AuthError::Malformed { NtStatus::INVALID_PARAMETER } else { status })
    }

    /// None unless the token is the answer to a challenge, and its user is the domain's.
    async fn ask_controller(&self, client: &str, token: &[u8], users: &Users) -> Option<pb::LogonVerdict> {
        let (membership, State::Challenged(ntlm, framing)) = (self.domain.as_ref()?.membership(), &self.state) else { return None };
        let message = match framing {
            Framing::Raw => token,
            Framing::Spnego(_) => spnego::decode_response(token).ok()?.token?,
        };
        let logon = ntlm.network_logon(message)?;
        let claim = self.claim(membership.account.as_ref()?, &logon, users, |hash| ntlm.is_proved_by(message, hash));
        let may_be_guest = claim == Claim::Unclear && users.is_guest(&logon.user);
        let address = client.parse().map(|socket: SocketAddr| socket.ip()).or_else(|_| client.parse()).ok();
        let verdict = membership.node.as_ref().filter(|_| claim != Claim::Server)?.check_logon(address, logon).await;
        // A name that nobody knows is a guest's, as without a domain. No other refusal makes a guest.
        (!may_be_guest || verdict.status != NtStatus::NO_SUCH_USER.0).then_some(verdict)
    }

    fn claim(&self, account: &Account, logon: &pb::NetworkLogon, users: &Users, proves: impl Fn(&[u8; 16]) -> bool) -> Claim {
        let names = |names: &[&str]| names.iter().any(|name| same(name, &logon.domain));
        let is_server = names(&[".", self.names.netbios(), &account.name]) || account.hosts.iter().any(|host| names(&[host]));
        if same(&logon.user, GUEST) && proves(&nt_hash("")) {
            Claim::Server
        } else if names(&[&account.domain, &account.realm]) {
            Claim::Domain
        } else if is_server {
            Claim::Server
        } else if let Some((_, hash)) = users.find(&logon.user) {
            // A local user's typing error must not count towards the lockout of a namesake. Any other name may be that of a trusted domain.
            if names(&["", "WORKGROUP", &logon.workstation]) || proves(&hash) { Claim::Server } else { Claim::Domain }
        } else if logon.user.contains('@') {
            Claim::Domain
        } else {
            Claim::Unclear
        }
    }

    /// Ends NTLM with a controller's verdict.
    pub(super) fn take_verdict(
        &mut self,
        ntlm: &Challenged,
        message: &[u8],
        verdict: pb::LogonVerdict,
    ) -> Result<Authenticated, AuthError> {
        let pb::LogonVerdict { status, problem, domain, user, sid, groups, session_key } = verdict;
        let groups = groups.iter().map(|group| Sid::decode(group)).collect::<Option<Vec<Sid>>>();
        let (0, Some(sid), Some(groups), Ok(key)) = (status, Sid::decode(&sid), groups, session_key.try_into()) else {
            self.problem = Some(if UNCHECKED.contains(&status) && !problem.is_empty() {
                problem
            } else {
                format!("{} {problem}", refusal_cause(NtStatus(status))).trim_end().to_owned()
            });
            return Err(AuthError::LogonFailure);
        };
        let client = ntlm.admit(message, Identity::User(sid.to_string()), key).map_err(|error| self.refuse_ntlm(error))?;
        let member = Member { sid, domain, name: user, groups, host_ids: Vec::new(), is_unknown_to_host: false };
        self.domain.iter().for_each(|domain| domain.remember_user(&member, false));
        self.checked = Some(member);
        Ok(client)
    }
}

pub(in crate::auth) fn refusal_cause(status: NtStatus) -> String {
    let others = [(WRONG_PASSWORD.0, "wrong password"), (NtStatus::NO_SUCH_USER.0, "unknown user")];
    let known = CAUSES.into_iter().chain(others).find(|(known, _)| *known == status.0);
    format!("the domain controller refuses: {}", known.map_or_else(|| status.to_string(), |(_, cause)| cause.to_owned()))
}
