//! Answers "why can't this user open this file?".
//!
//! The file service judges the share's keys and the file's permissions. This module finds the user
//! and the share, and adds what other clients' opens and locks forbid.

mod conflicts;

use std::net::IpAddr;
use std::time::Duration;

use files::Connecting;
use identity::domain::{Query, SidType, look_up};
use identity::{Accounts, Token};
use rpc::proto::v1 as pb;
use tenure_catalog::{Kind, Record, key, quoted};
use tonic::{Code, Status};

use super::status_of;
use crate::catalog::{CatalogNode, Front};

/// How long the storage and the domain may take together.
const EXPLAINED_WITHIN: Duration = Duration::from_secs(25);
/// How long another node may take for the whole answer.
const FORWARDED_WITHIN: Duration = Duration::from_secs(35);
const ACTIONS: [&str; 3] = ["read", "write", "delete"];

/// A user as a logon would find them now.
struct User {
    /// As `ann` or `EXAMPLE\ann`.
    name: String,
    /// None if the user cannot log on.
    token: Option<Token>,
}

/// Finds a user of the catalog, of the node's file or of the domain.
async fn find_user(accounts: Accounts<'_>, written: &str) -> Result<User, Status> {
    let unknown = || Status::not_found(format!(r"there is no user {}. Write a user of the domain as EXAMPLE\ann", quoted(written)));
    let query = Query::of_name(written);
    let Some(named) = look_up(accounts, std::slice::from_ref(&query), false).await.pop().flatten() else {
        let problem = accounts.domain().and_then(|domain| domain.lookup_problem(&query));
        let unanswered = |why| Status::failed_precondition(format!("cannot look up {} in the domain: {why}", quoted(written)));
        return Err(problem.map_or_else(unknown, unanswered));
    };
    if named.kind != SidType::User {
        return Err(Status::invalid_argument(format!("{} is a group: name one of its users", quoted(written))));
    }
    if accounts.users.account(&Query::Sid(named.sid.clone())).is_some() {
        return Ok(User { token: accounts.users.known(&named.name), name: named.name });
    }
    let name = format!("{}\\{}", named.domain, named.name);
    let token = accounts.domain().ok_or_else(unknown)?.token_from_directory(&named).await;
    let token = token.map_err(|why| Status::failed_precondition(format!("cannot read the groups of {}: {why}", quoted(&name))))?;
    Ok(User { name, token })
}

/// Returns a sentence for each key of the share that restricts clients regardless of their user.
fn demands_on_clients(share: &Record) -> Vec<String> {
    let mut notes = Vec::new();
    if share.flag(key::ENCRYPT) {
        notes.push("The share has encrypt=true, so it refuses a client that cannot encrypt.".to_owned());
    }
    if share.text(key::NFS).is_some() {
        notes.push(format!(
            "This answer is for SMB. NFS clients are also bound by the key nfs: {}.",
            share.list(key::NFS).join(" ")
        ));
    }
    notes
}

/// Turns each `yes` into `partly` if the share admits only some addresses.
fn depend_on_address(share: &Record, verdicts: &mut [pb::AccessVerdict]) {
    if share.text(key::HOSTS).is_none() {
        return;
    }
    let hosts = share.list(key::HOSTS).join(", ");
    for verdict in verdicts.iter_mut().filter(|verdict| verdict.verdict != "no") {
        verdict.reason = format!("It depends on the address: the key hosts admits only {hosts}. From there: {}", verdict.reason);
        "partly".clone_into(&mut verdict.verdict);
    }
}

impl CatalogNode {
    /// Carries out `ExplainAccess`.
    pub(crate) async fn explain_access(&self, request: pb::ExplainAccessRequest) -> Result<pb::ExplainAccessResponse, Status> {
        if request.user.trim().is_empty() {
            return Err(Status::invalid_argument(r"name a user, as ann or EXAMPLE\ann"));
        }
        let address = match request.address.trim() {
            "" => None,
            written => {
                let wrong = |_| Status::invalid_argument(format!("{} is no IP address, such as 10.0.0.7", quoted(written)));
                Some(written.parse::<IpAddr>().map_err(wrong)?.to_canonical())
            }
        };
        let (share, path) = self.share_and_path(&request.path, request.user.trim()).await?;
        let front = self.front().filter(|front| front.shares.named(&share.name).is_some_and(|slot| slot.is_working()));
        let Some(front) = front else { return self.forward_explanation(request).await };
        let explained = Box::pin(self.explain_here(front, (&share, &path), request.user.trim(), address));
        let hangs = |_| Status::failed_precondition("the storage or the domain does not answer: tenure doctor says which");
        tokio::time::timeout(EXPLAINED_WITHIN, explained).await.map_err(hangs)?
    }

    async fn explain_here(
        &self,
        front: &Front,
        (share, path): (&Record, &str),
        user: &str,
        address: Option<IpAddr>,
    ) -> Result<pb::ExplainAccessResponse, Status> {
        let user = find_user(front.accounts(), user).await?;
        let mut notes = demands_on_clients(share);
        let whole = format!("{}/{}", share.name, path.replace('\\', "/"));
        notes.push(format!("This is about {}.", whole.trim_end_matches('/')));
        if let Some(record) = Record::find(&self.applied(), Kind::User, &user.name) {
            let groups = if record.list("groups").is_empty() { "no group".to_owned() } else { record.list("groups").join(", ") };
            notes.insert(0, format!("{} is in {groups}.", user.name));
        }
        let Some(token) = &user.token else {
            let refusal = |action: &str| pb::AccessVerdict {
                action: action.to_owned(),
                verdict: "no".to_owned(),
                cause: "account".to_owned(),
                reason: "The account cannot log on: it is disabled, locked or expired, or has no password.".to_owned(),
            };
            return Ok(pb::ExplainAccessResponse { verdicts: ACTIONS.map(refusal).into(), notes });
        };
        let served = front.shares.named(&share.name).and_then(|slot| slot.served_now());
        let served = served.ok_or_else(|| Status::failed_precondition("the node has just stopped serving the share: try again"))?;
        let client = Connecting { token, user: &user.name, home: None, accounts: front.accounts() };
        let explained = served.explain_access(client, address, path).await;
        let mut explained =
            explained.map_err(|error| Status::failed_precondition(format!("cannot read the file's permissions: {error}")))?;
        if let Some(file) = explained.file {
            self.apply_conflicts(front.accounts(), file, &mut explained.verdicts).await?;
        }
        if address.is_none() {
            depend_on_address(share, &mut explained.verdicts);
        }
        Ok(pb::ExplainAccessResponse { verdicts: explained.verdicts, notes })
    }

    /// Asks the other members in turn, because this node does not serve the share.
    async fn forward_explanation(&self, request: pb::ExplainAccessRequest) -> Result<pb::ExplainAccessResponse, Status> {
        if request.is_forwarded {
            return Err(Status::unavailable("the node does not serve the share"));
        }
        let request = pb::ExplainAccessRequest { is_forwarded: true, ..request };
        let others = self.others.clone().within(FORWARDED_WITHIN);
        for member in self.members().await?.iter().filter(|member| member.node != self.config.node) {
            match others.explain_access(&member.member.address, request.clone()).await.map_err(status_of) {
                Err(status) if matches!(status.code(), Code::Unavailable | Code::DeadlineExceeded) => {}
                answer => return answer,
            }
        }
        Err(Status::failed_precondition("no reachable node serves the share: tenure doctor says why"))
    }
}
