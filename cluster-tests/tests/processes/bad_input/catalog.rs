//! Requests to the services of the catalog that no command of `tenure` would send.

use anyhow::{Context as _, Result, ensure};
use cluster_tests::cluster::{Cluster, Options};
use rpc::proto::v1;
use rpc::proto::v1::catalog_service_client::CatalogServiceClient;
use rpc::proto::v1::certificate_service_client::CertificateServiceClient;
use rpc::proto::v1::change_catalog_request::Change;
use rpc::proto::v1::console_service_client::ConsoleServiceClient;
use rpc::proto::v1::domain_service_client::DomainServiceClient;
use rpc::proto::v1::fence_service_client::FenceServiceClient;
use rpc::proto::v1::file_server_service_client::FileServerServiceClient;
use rpc::proto::v1::help_desk_service_client::HelpDeskServiceClient;
use rpc::proto::v1::member_service_client::MemberServiceClient;
use rpc::proto::v1::netlogon_service_client::NetlogonServiceClient;
use rpc::proto::v1::plan_service_client::PlanServiceClient;
use rpc::proto::v1::trust_service_client::TrustServiceClient;
use tonic::{Code, Status};

fn record(kind: &str, name: &str, key: &str, values: &[&str]) -> v1::CatalogRecord {
    let setting = v1::CatalogSetting { key: key.to_owned(), values: values.iter().map(|value| (*value).to_owned()).collect() };
    v1::CatalogRecord { kind: kind.to_owned(), name: name.to_owned(), settings: vec![setting] }
}

fn is_refused<T>(answer: Result<T, Status>, code: Code, cause: &str) -> Result<()> {
    let refusal = answer.err().with_context(|| format!("{cause}: was accepted"))?;
    ensure!(refusal.code() == code && refusal.message().contains(cause), "{cause}: {refusal:?}");
    Ok(())
}

#[tokio::test]
async fn a_request_without_sense_is_refused_and_leaves_the_catalog_alone() -> Result<()> {
    let cluster = Cluster::start(Options { nodes: 1, ..Options::default() }).await?;
    let mut catalog = CatalogServiceClient::connect(cluster.endpoint(0)).await?;
    let request = |change| v1::ChangeCatalogRequest { change, ..Default::default() };
    let nothing = || request(Some(Change::Set(record("server", "", "encrypt", &["false"]))));
    let before = catalog.change_catalog(nothing()).await?.into_inner().version;
    for (change, cause) in [
        (None, "change"),
        (Some(Change::Add(v1::CatalogRecord::default())), "kind"),
        // Only the nodes write these two kinds.
        (Some(Change::Set(record("authority", "", "key", &["x"]))), "kind"),
        (Some(Change::Add(record("token", "a", "until", &["1"]))), "kind"),
        (Some(Change::Add(record("share", "", "comment", &["x"]))), "name"),
        (Some(Change::Add(record("share", "a", "", &["x"]))), "key"),
        (Some(Change::Add(record("share", "a", "audit", &["true", "false"]))), "audit"),
        (Some(Change::Add(record("share", "a", "path", &["/srv/a\0b"]))), "path"),
        (Some(Change::Document("\0".to_owned())), "line 1"),
    ] {
        is_refused(catalog.change_catalog(request(change)).await, Code::InvalidArgument, cause)?;
    }
    for (kind, page_token, cause) in [("authority", "", "kind"), ("user", "0", "page_token"), ("user", "z", "page_token")] {
        let read = v1::ReadCatalogRequest { kind: kind.to_owned(), page_token: page_token.to_owned(), ..Default::default() };
        is_refused(catalog.read_catalog(read).await, Code::InvalidArgument, cause)?;
    }
    let mut plans = PlanServiceClient::connect(cluster.endpoint(0)).await?;
    is_refused(plans.change_with_plan(v1::ChangeWithPlanRequest::default()).await, Code::InvalidArgument, "change")?;
    let undo = v1::ChangeWithPlanRequest { change: Some(request(None)), undo: u64::MAX, ..Default::default() };
    is_refused(plans.change_with_plan(undo).await, Code::FailedPrecondition, "change")?;
    let mut help_desk = HelpDeskServiceClient::connect(cluster.endpoint(0)).await?;
    is_refused(help_desk.create_share(v1::CreateShareRequest::default()).await, Code::InvalidArgument, "change")?;
    is_refused(help_desk.explain_access(v1::ExplainAccessRequest::default()).await, Code::InvalidArgument, "user")?;
    let close = v1::CloseOpenRequest { open: u64::MAX, reason: String::new() };
    let mut fences = FenceServiceClient::connect(cluster.endpoint(0)).await?;
    is_refused(fences.test_fence(v1::TestFenceRequest::default()).await, Code::InvalidArgument, "node")?;
    let confirm = v1::ConfirmFenceRequest { node: u64::MAX, reason: String::new() };
    is_refused(fences.confirm_fence(confirm).await, Code::FailedPrecondition, "fence")?;
    is_refused(FileServerServiceClient::connect(cluster.endpoint(0)).await?.close_open(close).await, Code::NotFound, "open")?;
    let mut certificates = CertificateServiceClient::connect(cluster.endpoint(0)).await?;
    for (id, node, code, cause) in [
        ("", 0, Code::InvalidArgument, "id"),
        ("z", 0, Code::InvalidArgument, "id"),
        ("", 7, Code::FailedPrecondition, "plain text"),
    ] {
        let revoke = v1::RevokeCertificateRequest { id: id.to_owned(), node, ..Default::default() };
        is_refused(certificates.revoke_certificate(revoke).await, code, cause)?;
    }
    is_refused(certificates.rotate_authority(v1::RotateAuthorityRequest::default()).await, Code::FailedPrecondition, "plain text")?;
    let orders = v1::EnterOrdersRequest { orders: vec![vec![0xff; 9]] };
    let entered = MemberServiceClient::connect(cluster.endpoint(0)).await?.enter_orders(orders).await;
    is_refused(entered, Code::InvalidArgument, "orders")?;
    ensure!(catalog.change_catalog(nothing()).await?.into_inner().version == before);
    cluster.done();
    Ok(())
}

#[tokio::test]
async fn a_request_about_a_domain_or_its_sessions_gets_a_clear_answer_without_one() -> Result<()> {
    let cluster = Cluster::start(Options { nodes: 1, ..Options::default() }).await?;
    let mut domain = DomainServiceClient::connect(cluster.endpoint(0)).await?;
    for account in [None, Some(record("computer", "", "realm", &["A\n[realms]"]))] {
        let join = v1::JoinDomainRequest { step: v1::JoinStep::Adopt.into(), account };
        is_refused(domain.join_domain(join).await, Code::InvalidArgument, "account")?;
    }
    let changed = domain.change_account_password(v1::ChangeAccountPasswordRequest::default()).await;
    is_refused(changed, Code::FailedPrecondition, "joined no domain")?;
    let too_many = v1::LookUpIdsRequest { accounts: vec!["uid:0".to_owned(); 10_001] };
    is_refused(domain.look_up_ids(too_many).await, Code::InvalidArgument, "at most")?;
    let mut leader = NetlogonServiceClient::connect(cluster.endpoint(0)).await?;
    is_refused(leader.ask_leader(v1::AskLeaderRequest::default()).await, Code::InvalidArgument, "request")?;
    let logon = Some(v1::ask_leader_request::Request::Logon(v1::NetworkLogon::default()));
    is_refused(leader.ask_leader(v1::AskLeaderRequest { request: logon }).await, Code::Aborted, "joined no domain")?;
    let mut trusts = TrustServiceClient::connect(cluster.endpoint(0)).await?;
    let too_many = v1::TranslateAccountsRequest { accounts: vec![String::new(); 201] };
    is_refused(trusts.translate_accounts(too_many).await, Code::InvalidArgument, "at most")?;
    let mut console = ConsoleServiceClient::connect(cluster.endpoint(0)).await?;
    console.end_own_sessions(v1::EndOwnSessionsRequest { sessions: vec![0, u64::MAX] }).await?;
    let all = v1::ListOwnOpensRequest { page_size: u32::MAX, ..Default::default() };
    ensure!(console.list_own_opens(all).await?.into_inner().opens.is_empty());
    ensure!(domain.describe_domain(v1::DescribeDomainRequest {}).await?.into_inner().realm.is_empty());
    cluster.done();
    Ok(())
}
