//! The gRPC services of `catalog.proto`.

use std::sync::Arc;

use lease::{CatalogKey, OpenId, Order};
use rpc::AuditedCommand;
use rpc::limits::CATALOG_MESSAGE_BYTES_MAX;
use rpc::proto::v1 as pb;
use rpc::proto::v1::budget_service_server::BudgetServiceServer;
use rpc::proto::v1::catalog_service_server::{CatalogService, CatalogServiceServer};
use rpc::proto::v1::certificate_service_server::CertificateServiceServer;
use rpc::proto::v1::change_catalog_request::Change;
use rpc::proto::v1::console_service_server::ConsoleServiceServer;
use rpc::proto::v1::domain_service_server::DomainServiceServer;
use rpc::proto::v1::file_server_service_server::{FileServerService, FileServerServiceServer};
use rpc::proto::v1::help_desk_service_server::HelpDeskServiceServer;
use rpc::proto::v1::management_service_server::ManagementServiceServer;
use rpc::proto::v1::member_service_server::{MemberService, MemberServiceServer};
use rpc::proto::v1::netlogon_service_server::NetlogonServiceServer;
use rpc::proto::v1::node_task_service_server::NodeTaskServiceServer;
use rpc::proto::v1::plan_service_server::PlanServiceServer;
use rpc::proto::v1::rate_service_server::RateServiceServer;
use rpc::proto::v1::traffic_service_server::TrafficServiceServer;
use rpc::proto::v1::trust_service_server::TrustServiceServer;
use rpc::tls::Role;
use tenure_catalog::plan::is_warning;
use tenure_catalog::{Draft, Kind, Record, Type, document, key, quoted, truth};
use tonic::service::Routes;
use tonic::{Request, Response, Status};

use super::{CatalogNode, aside};

/// Records in one page.
const RECORDS_PER_PAGE: usize = 5000;

pub(crate) type Answer<T> = Result<Response<T>, Status>;

#[derive(Debug, Clone)]
pub(crate) struct Service(pub(crate) Arc<CatalogNode>);

impl CatalogNode {
    /// These services, and those of the domain, certificates, rate limits and traffic.
    pub(crate) fn routes(self: &Arc<Self>) -> Routes {
        let service = Service(Arc::clone(self));
        Routes::new(CatalogServiceServer::new(service.clone()).max_decoding_message_size(CATALOG_MESSAGE_BYTES_MAX))
            .add_service(MemberServiceServer::new(service.clone()).max_decoding_message_size(CATALOG_MESSAGE_BYTES_MAX))
            .add_service(PlanServiceServer::new(service.clone()).max_decoding_message_size(CATALOG_MESSAGE_BYTES_MAX))
            .add_service(CertificateServiceServer::new(service.clone()))
            .add_service(DomainServiceServer::new(service.clone()))
            .add_service(NetlogonServiceServer::new(service.clone()))
            .add_service(ConsoleServiceServer::new(service.clone()))
            .add_service(ManagementServiceServer::new(service.clone()))
            .add_service(HelpDeskServiceServer::new(service.clone()))
            .add_service(NodeTaskServiceServer::new(service.clone()))
            .add_service(RateServiceServer::new(service.clone()))
            .add_service(BudgetServiceServer::new(service.clone()))
            .add_service(TrustServiceServer::new(service.clone()))
            .add_service(TrafficServiceServer::new(service.clone()))
            .add_service(FileServerServiceServer::new(service))
    }

    /// Carries out `ReadCatalog`. The first page also has the shares and addresses of the node's file, while those count.
    async fn read(&self, request: pb::ReadCatalogRequest) -> Result<pb::ReadCatalogResponse, Status> {
        let (kind, catalog) = (Kind::named(&request.kind)?, self.newest().await?);
        let files_imported = Record::single(&catalog, Kind::Cluster).flag(key::FILES_IMPORTED);
        let mut of_files = [self.file_shares(), self.file_addresses()].concat();
        of_files.retain(|record| {
            record.kind == kind && !files_imported && request.page_token.is_empty() && catalog.get(record.place()).is_none()
        });
        let first = u128::from_str_radix(&request.page_token, 16).map(CatalogKey).ok().filter(|key| key.kind() == kind as u8);
        if first.is_none() && !request.page_token.is_empty() {
            return Err(Status::invalid_argument("page_token: no page has named it"));
        }
        aside(move || {
            let (mut records, mut next_page_token) = (Vec::new(), String::new());
            if request.name.is_empty() {
                let mut stored = catalog.from(first.unwrap_or(CatalogKey::first_of(kind as u8)));
                records.extend(stored.by_ref().take(RECORDS_PER_PAGE).filter_map(|(_, bytes)| Record::decode(kind, bytes)));
                next_page_token.extend(stored.next().map(|(key, _)| format!("{:x}", key.0)));
            } else {
                of_files.retain(|record| record.place() == kind.place(request.name.trim()));
                records.extend(Record::find(&catalog, kind, request.name.trim()));
                for group in records.iter_mut().filter(|_| kind == Kind::Group) {
                    let mut members: Vec<String> =
                        Draft::new(catalog.clone()).members(&group.name).into_iter().map(|user| user.name).collect();
                    members.sort_unstable();
                    group.set_list("members", members);
                }
            }
            let from_files = of_files.iter().map(|record| record.name.clone()).collect();
            let records = records.into_iter().chain(of_files).map(|record| record.without_secrets().into_message()).collect();
            pb::ReadCatalogResponse { records, next_page_token, files_imported, from_files }
        })
        .await
    }

    /// Runs an operator's command to its end even if the caller leaves, and tells the audit log of it.
    pub(crate) async fn audited<T: Send + 'static, F: Future<Output = Result<T, Status>> + Send + 'static>(
        self: &Arc<Self>,
        (what, reason): (String, String),
        command: impl FnOnce(Arc<Self>) -> F + Send + 'static,
    ) -> Answer<T> {
        let node = Arc::clone(self);
        let running = rpc::for_caller(async move {
            let audit = AuditedCommand::new(&node.options.events, &reason)?;
            command(Arc::clone(&node)).await.inspect(|_| audit.done(&what, None)).inspect_err(|why| audit.failed(&what, why))
        });
        running.await.map(Response::new)
    }
}

/// A change in words, with its keys. Only flags have their values, since others may be secret.
pub(super) fn described(change: Option<&Change>) -> String {
    let of = |verb: &str, record: &pb::CatalogRecord| {
        let kind = Kind::named(&record.kind).ok();
        let key_of = |setting: &pb::CatalogSetting| {
            let (key, of_type) = kind?.key(setting.key.trim_end_matches(['+', '-'])).ok()?;
            // Without a flag's value, the log could not tell a disabled user from an enabled one.
            let value = setting.values.first().filter(|_| matches!(of_type, Type::Flag(_))).and_then(|value| truth(value).ok());
            Some(value.map_or_else(|| key.to_owned(), |value| format!("{key}={value}")))
        };
        let keys: Vec<String> = record.settings.iter().filter_map(key_of).take(32).collect();
        let name = if record.name.is_empty() { String::new() } else { format!(" {}", quoted(&record.name)) };
        format!(
            "{verb} {}{name}{}",
            kind.map_or("record", Kind::name),
            if keys.is_empty() { String::new() } else { format!(" ({})", keys.join(", ")) }
        )
    };
    match change {
        Some(Change::Add(record)) => of("add", record),
        Some(Change::Set(record)) => of("set", record),
        Some(Change::Remove(record)) => of("remove", record),
        Some(Change::Document(_)) => "apply a file to the catalog".to_owned(),
        Some(Change::ImportFiles(_)) => "import the nodes' files into the catalog".to_owned(),
        None => "change the catalog".to_owned(),
    }
}

#[tonic::async_trait]
impl CatalogService for Service {
    async fn read_catalog(&self, request: Request<pb::ReadCatalogRequest>) -> Answer<pb::ReadCatalogResponse> {
        self.0.read(request.into_inner()).await.map(Response::new)
    }

    async fn export_catalog(&self, request: Request<pb::ExportCatalogRequest>) -> Answer<pb::ExportCatalogResponse> {
        let secrets = request.into_inner().secrets;
        let export = move |node: Arc<CatalogNode>| async move {
            if secrets {
                if rpc::caller().roles.is_some_and(|roles| !roles.contains(&Role::Admin)) {
                    return Err(Status::permission_denied("only the role admin may export secrets"));
                }
                node.require_privacy().await?;
            }
            let catalog = node.newest().await?;
            aside(move || pb::ExportCatalogResponse { document: document::write(&catalog, secrets) }).await
        };
        if secrets {
            return self.0.audited(("export the catalog with its secrets".to_owned(), String::new()), export).await;
        }
        export(Arc::clone(&self.0)).await.map(Response::new)
    }

    async fn change_catalog(&self, request: Request<pb::ChangeCatalogRequest>) -> Answer<pb::ChangeCatalogResponse> {
        let request = pb::ChangeWithPlanRequest { change: Some(request.into_inner()), ..Default::default() };
        let pb::ChangeWithPlanResponse { outcome, plan, .. } = self.0.change_for_command(request).await?;
        let mut outcome = outcome.unwrap_or_default();
        outcome.warnings.extend(plan.into_iter().filter(is_warning).map(|step| step.text));
        Ok(Response::new(outcome))
    }

    async fn create_token(&self, _: Request<pb::CreateTokenRequest>) -> Answer<pb::CreateTokenResponse> {
        self.0.audited(("make a join token".to_owned(), String::new()), |node| async move { node.create_token().await }).await
    }

    async fn get_backup_key(&self, request: Request<pb::GetBackupKeyRequest>) -> Answer<pb::GetBackupKeyResponse> {
        let replace = request.into_inner().replace;
        let what = if replace { "replace the backup key" } else { "export the backup key" };
        self.0.audited((what.to_owned(), String::new()), move |node| async move { node.backup_key(replace).await }).await
    }
}

#[tonic::async_trait]
impl FileServerService for Service {
    async fn describe_file_server(&self, _: Request<pb::DescribeFileServerRequest>) -> Answer<pb::DescribeFileServerResponse> {
        Ok(Response::new(self.0.describe()))
    }

    async fn list_sessions(&self, request: Request<pb::ListSessionsRequest>) -> Answer<pb::ListSessionsResponse> {
        let pb::ListSessionsRequest { after, page_size } = request.into_inner();
        Ok(Response::new(pb::ListSessionsResponse {
            sessions: self.0.clients().map(|clients| clients.sessions(after, page_size)).unwrap_or_default(),
        }))
    }

    async fn close_open(&self, request: Request<pb::CloseOpenRequest>) -> Answer<pb::CloseOpenResponse> {
        let pb::CloseOpenRequest { open, reason } = request.into_inner();
        let open = OpenId::new(open);
        let close = move |node: Arc<CatalogNode>| async move { node.close(open).await.map(|file| pb::CloseOpenResponse { file }) };
        self.0.audited((format!("close open {}", lease::nfs3::LockId::name_of(open)), reason), close).await
    }

    async fn take_snapshot(&self, request: Request<pb::TakeSnapshotRequest>) -> Answer<pb::TakeSnapshotResponse> {
        let share = request.into_inner().share;
        let what = format!("take a snapshot of share {}", quoted(&share));
        self.0.audited((what, String::new()), |node| async move { node.take_snapshot(&share).await }).await
    }
}

#[tonic::async_trait]
impl MemberService for Service {
    async fn enter_orders(&self, request: Request<pb::EnterOrdersRequest>) -> Answer<pb::EnterOrdersResponse> {
        let orders: Option<Vec<Order>> = request.into_inner().orders.iter().map(|bytes| Order::from_bytes(bytes)).collect();
        let orders = orders.ok_or_else(|| Status::invalid_argument("orders: this version does not know one of them"))?;
        self.0.coordinator.enter_orders(orders).await.map_err(|why| rpc::status::unavailable(&why))?;
        Ok(Response::new(pb::EnterOrdersResponse {}))
    }

    async fn check_change(&self, request: Request<pb::CheckChangeRequest>) -> Answer<pb::CheckChangeResponse> {
        Ok(Response::new(self.0.check_change(request.into_inner()).await))
    }

    async fn await_catalog(&self, request: Request<pb::AwaitCatalogRequest>) -> Answer<pb::AwaitCatalogResponse> {
        // It goes on if the caller leaves, since the node must not stop between two steps of a change.
        let node = Arc::clone(&self.0);
        rpc::for_caller(async move { node.await_catalog(request.into_inner()).await }).await.map(Response::new)
    }

    async fn read_node_files(&self, _: Request<pb::ReadNodeFilesRequest>) -> Answer<pb::ReadNodeFilesResponse> {
        if self.0.config.smb.as_ref().is_some_and(|smb| smb.users.is_some()) {
            self.0.require_privacy().await?;
        }
        self.0.node_files().await.map(Response::new)
    }

    async fn take_own_snapshot(&self, request: Request<pb::TakeOwnSnapshotRequest>) -> Answer<pb::TakeOwnSnapshotResponse> {
        // It goes on if the caller leaves, so that a leader's death does not kill the command.
        let node = Arc::clone(&self.0);
        let taken = rpc::for_caller(async move { node.take_own(request.into_inner()).await }).await?;
        Ok(Response::new(pb::TakeOwnSnapshotResponse { taken }))
    }

    async fn await_writes(&self, request: Request<pb::AwaitWritesRequest>) -> Answer<pb::AwaitWritesResponse> {
        Ok(Response::new(pb::AwaitWritesResponse { done: self.0.await_writes(request.into_inner().share).await }))
    }

    async fn close_own_open(&self, request: Request<pb::CloseOwnOpenRequest>) -> Answer<pb::CloseOwnOpenResponse> {
        Ok(Response::new(pb::CloseOwnOpenResponse {
            file: self.0.close_own(OpenId::new(request.into_inner().open)).await.unwrap_or_default(),
        }))
    }
}
