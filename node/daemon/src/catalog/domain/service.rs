//! The gRPC services of `domain.proto`.

use std::sync::Arc;

use rpc::proto::v1 as pb;
use rpc::proto::v1::JoinStep;
use rpc::proto::v1::ask_leader_request::Request as Asked;
use rpc::proto::v1::ask_leader_response::Response as Answered;
use rpc::proto::v1::domain_service_server::DomainService;
use rpc::proto::v1::netlogon_service_server::NetlogonService;
use rpc::proto::v1::trust_service_server::TrustService;
use tenure_catalog::{Kind, Record, quoted};
use tonic::{Request, Response, Status};

use crate::catalog::CatalogNode;
use crate::catalog::service::{Answer, Service};

fn unexpected() -> Status {
    Status::internal("the leader has answered another request")
}

#[tonic::async_trait]
impl DomainService for Service {
    async fn describe_domain(&self, request: Request<pb::DescribeDomainRequest>) -> Answer<pb::DescribeDomainResponse> {
        let answer = self.0.ask_leader(Asked::Describe(request.into_inner())).await?;
        if let Answered::Describe(answer) = answer { Ok(Response::new(answer)) } else { Err(unexpected()) }
    }

    async fn join_domain(&self, request: Request<pb::JoinDomainRequest>) -> Answer<pb::JoinDomainResponse> {
        let request = request.into_inner();
        let account = Record::of_message(Kind::Computer, request.account.clone().unwrap_or_default());
        let [name, realm] = ["name", "realm"].map(|key| quoted(account.text(key).unwrap_or_default()));
        let verb = match request.step() {
            JoinStep::Unspecified | JoinStep::Check => "check a join of",
            JoinStep::Stage => "begin to join",
            JoinStep::Finish | JoinStep::Adopt => "join",
            JoinStep::Abort => "give up a join of",
        };
        let step = |node: Arc<CatalogNode>| async move {
            node.require_rule_level().await?;
            node.require_privacy().await?;
            if let Answered::Join(answer) = node.ask_leader(Asked::Join(request)).await? { Ok(answer) } else { Err(unexpected()) }
        };
        self.0.audited((format!("{verb} the domain {realm} as {name}"), String::new()), step).await
    }

    async fn change_account_password(
        &self,
        request: Request<pb::ChangeAccountPasswordRequest>,
    ) -> Answer<pb::ChangeAccountPasswordResponse> {
        // The node repeats the request after the loss of the leader, so it needs an id.
        let id = Some(request.into_inner().id).filter(|id| *id != 0).unwrap_or_else(|| rand::random_range(1..=u64::MAX));
        let change = move |node: Arc<CatalogNode>| async move {
            let answer = node.ask_leader(Asked::ChangePassword(pb::ChangeAccountPasswordRequest { id })).await?;
            if let Answered::ChangePassword(answer) = answer { Ok(answer) } else { Err(unexpected()) }
        };
        self.0.audited(("change the password of the computer account".to_owned(), String::new()), change).await
    }

    async fn look_up_ids(&self, request: Request<pb::LookUpIdsRequest>) -> Answer<pb::LookUpIdsResponse> {
        Ok(Response::new(pb::LookUpIdsResponse { accounts: self.0.look_up_ids(&request.into_inner().accounts).await? }))
    }
}

#[tonic::async_trait]
impl NetlogonService for Service {
    async fn ask_leader(&self, request: Request<pb::AskLeaderRequest>) -> Answer<pb::AskLeaderResponse> {
        let request =
            request.into_inner().request.ok_or_else(|| Status::invalid_argument("request: this version does not know it"))?;
        Ok(Response::new(pb::AskLeaderResponse { response: Some(self.0.lead(request).await?) }))
    }
}

#[tonic::async_trait]
impl TrustService for Service {
    async fn translate_accounts(&self, request: Request<pb::TranslateAccountsRequest>) -> Answer<pb::TranslateAccountsResponse> {
        Ok(Response::new(pb::TranslateAccountsResponse {
            accounts: self.0.translate_accounts(request.into_inner().accounts).await?,
        }))
    }
}
