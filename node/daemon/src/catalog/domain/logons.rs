//! A logon with NTLM on its way from any node to the leader, and from there to a controller.

use std::net::IpAddr;
use std::sync::Arc;
use std::time::Duration;

use rpc::proto::v1 as pb;
use rpc::proto::v1::ask_leader_request::Request;
use rpc::proto::v1::ask_leader_response::Response;
use tenure_catalog::account;
use tenure_domain::{Failure, Netlogon};
use tenure_sdk::AdminError;
use tokio::time::timeout;
use tonic::{Code, Status};

use super::{CatalogNode, not_joined, problem, status_of, wanted};

/// How long a logon may take, with the wait for its turn. Windows gives up after 60 s.
const LOGON_WITHIN: Duration = Duration::from_secs(50);

impl CatalogNode {
    /// Waits for the client's turn, and has the leader ask a controller.
    pub(super) async fn pass_logon_on(self: &Arc<Self>, client: Option<IpAddr>, logon: pb::NetworkLogon) -> pb::LogonVerdict {
        let membership = self.domain_in_use().map(|domain| domain.membership());
        let domain = membership.and_then(|membership| self.member.turns.foreign_domain(membership.account.as_ref()?, &logon));
        let answer = async {
            let turn = self
                .member
                .turns
                .take_in_network(client.map(files::budget::host), client.map(files::budget::network), domain)
                .await;
            let node = Arc::clone(self);
            // The turn lasts until the verdict, or a client could get more turns by hanging up.
            rpc::for_caller(Box::pin(async move {
                let _turn = turn;
                let answer = node.at_leader(|address| node.send_logon(address, Request::Logon(logon.clone()))).await;
                if let Ok(Response::Logon(verdict)) = &answer {
                    node.member.turns.learn(&logon, verdict);
                }
                answer
            }))
            .await
        };
        let why = match timeout(LOGON_WITHIN, answer).await {
            Ok(Ok(Response::Logon(verdict))) => return verdict,
            Ok(other) => format!("no verdict came from the leader: {}", problem(other)),
            Err(_) => format!("this logon and those before it have taken over {LOGON_WITHIN:?}"),
        };
        Netlogon::unchecked(&Failure::Unreachable(why))
    }

    /// Ends with `Aborted` if the answer is lost, so that no controller sees the logon twice.
    async fn send_logon(self: &Arc<Self>, leader: Option<String>, logon: Request) -> Result<Response, Status> {
        let Some(address) = leader else { return self.lead(logon).await };
        self.unless_deposed(self.probe_leader(&address)).await?;
        let answer = self.ask_at(&address, logon).await;
        answer.map_err(|status| if status.code() == Code::DeadlineExceeded { Status::aborted(status.message()) } else { status })
    }

    /// A kept connection looks alive for a while after its machine has died. An empty request finds
    /// that out before a logon is lost on it. Every version refuses such a request as invalid.
    async fn probe_leader(&self, address: &str) -> Result<(), Status> {
        match self.others.ask_leader(address, pb::AskLeaderRequest::default()).await {
            Ok(_) | Err(AdminError::Invalid(_)) => Ok(()),
            Err(error) => Err(status_of(error)),
        }
    }

    /// The leader's part.
    pub(super) async fn check_logon(&self, logon: &pb::NetworkLogon) -> Result<pb::LogonVerdict, Status> {
        let catalog = self.applied();
        let account = account(&catalog).ok_or_else(not_joined)?;
        Ok(self.member.netlogon.check_logon(&account, &wanted(&catalog, &account), logon).await)
    }
}
