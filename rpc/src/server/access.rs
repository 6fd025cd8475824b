//! Who may call what. What is not allowed here is refused.

use std::net::SocketAddr;
use std::sync::Arc;
use std::task::{Context, Poll};

use futures::future::BoxFuture;
use lease::ServerId;
use raft::types::NodeId;
use tonic::Status;
use tonic::codegen::http::{Request, Response};
use tower::{Layer, Service};

use super::Activity;
use crate::tls::{Caller, Role};

/// Which of a node's listeners a call came in on.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Default)]
pub enum Listener {
    /// The only one: everything is served.
    #[default]
    Only,
    /// That of nodes and SMB servers, beside one of operators: they may only look here.
    Members,
    /// That of operators: nothing else is served.
    Operators,
}

/// Whether a call is served on a listener, to anybody.
fn is_served(listener: Listener, service: &str, call: &str) -> bool {
    match (listener, service) {
        (Listener::Members, "tenure.v1.AdminService" | "tenure.v1.FenceService") => looks(call) || is_of_nodes(call),
        (
            Listener::Members,
            "tenure.v1.CatalogService"
            | "tenure.v1.CertificateService"
            | "tenure.v1.DomainService"
            | "tenure.v1.FileServerService"
            | "tenure.v1.HelpDeskService"
            | "tenure.v1.ManagementService"
            | "tenure.v1.MembershipService"
            | "tenure.v1.PlanService"
            | "tenure.v1.TrafficService",
        ) => looks(call),
        (
            Listener::Operators,
            "tenure.v1.LeaseService"
            | "tenure.v1.IntentService"
            | "tenure.v1.ActionService"
            | "tenure.v1.MemberService"
            | "tenure.v1.RateService"
            | "tenure.v1.BudgetService"
            | "tenure.v1.TrustService"
            | "tenure.v1.StorageService"
            | "tenure.v1.ChangeService"
            | "tenure.v1.ConsoleService"
            | "tenure.v1.NodeTaskService"
            | "tenure.v1.NetlogonService"
            | "tenure.peer.v1.PeerService",
        ) => false,
        (Listener::Only | Listener::Members | Listener::Operators, _) => true,
    }
}

/// True for the calls of the operators' services that only nodes make.
fn is_of_nodes(call: &str) -> bool {
    matches!(call, "ProbeShare" | "ReportConnections" | "ReportDeath" | "AwaitCalls")
}

/// Whether a call of an operator changes nothing.
fn looks(call: &str) -> bool {
    matches!(
        call,
        "Status"
            | "ListLeases"
            | "GetLease"
            | "WhoHasFile"
            | "ListLocks"
            | "ListClients"
            | "ListContendedFiles"
            | "ListServers"
            | "LookUpSids"
            | "StateHash"
            | "ProbePeers"
            | "WatchEvents"
            | "ReadCatalog"
            | "ListCatalogChanges"
            | "DescribeFileServer"
            | "ListSessions"
            | "ListSessionTraffic"
            | "ListClientTraffic"
            | "DescribeFencing"
            | "ListCertificates"
            | "DescribeDomain"
            | "LookUpIds"
            | "SummarizeShares"
            | "ListShareUsage"
            | "ListShareSnapshots"
            | "ListOpenFiles"
            | "DescribeWebAdmin"
            | "ExplainAccess"
            | "SearchOpenFiles"
            | "ReadTrafficHistory"
            | "SearchVersions"
            | "SearchAudit"
            | "ReadSpaceUse"
    )
}

/// Whether a call may be made by somebody in this role.
fn allows(role: Role, service: &str, call: &str) -> bool {
    match service {
        "grpc.health.v1.Health" | "grpc.reflection.v1.ServerReflection" => true,
        "tenure.peer.v1.PeerService"
        | "tenure.v1.MemberService"
        | "tenure.v1.RateService"
        | "tenure.v1.BudgetService"
        | "tenure.v1.TrustService"
        | "tenure.v1.StorageService"
        | "tenure.v1.ChangeService"
        | "tenure.v1.ConsoleService"
        | "tenure.v1.NodeTaskService"
        | "tenure.v1.NetlogonService" => {
            matches!(role, Role::Node(_))
        }
        "tenure.v1.CertificateService" if looks(call) => matches!(role, Role::Admin | Role::Viewer),
        "tenure.v1.CertificateService" => matches!(call, "RevokeCertificate" | "RotateAuthority") && role == Role::Admin,
        "tenure.v1.DomainService" if looks(call) => matches!(role, Role::Admin | Role::Viewer | Role::Node(_)),
        "tenure.v1.DomainService" => matches!(call, "JoinDomain" | "ChangeAccountPassword") && role == Role::Admin,
        // ExportCatalog looks at the role again before it shows secrets.
        "tenure.v1.CatalogService" if matches!(call, "ReadCatalog" | "ExportCatalog") => matches!(role, Role::Admin | Role::Viewer),
        "tenure.v1.CatalogService" => matches!(call, "ChangeCatalog" | "CreateToken" | "GetBackupKey") && role == Role::Admin,
        "tenure.v1.PlanService" if looks(call) => matches!(role, Role::Admin | Role::Viewer),
        "tenure.v1.PlanService" => call == "ChangeWithPlan" && role == Role::Admin,
        "tenure.v1.HelpDeskService" if looks(call) => matches!(role, Role::Admin | Role::Viewer | Role::Node(_)),
        // The present password gives the right to this change.
        "tenure.v1.HelpDeskService" if call == "ChangeOwnPassword" => matches!(role, Role::Admin | Role::Viewer),
        "tenure.v1.HelpDeskService" => matches!(call, "CreateShare" | "RestoreFile") && role == Role::Admin,
        // The status page of a node shows the whole cluster.
        "tenure.v1.FileServerService" | "tenure.v1.FenceService" | "tenure.v1.TrafficService" | "tenure.v1.ManagementService"
            if looks(call) =>
        {
            matches!(role, Role::Admin | Role::Viewer | Role::Node(_))
        }
        "tenure.v1.FileServerService" => matches!(call, "CloseOpen" | "TakeSnapshot") && role == Role::Admin,
        "tenure.v1.ManagementService" => {
            matches!(call, "DeleteShareSnapshot" | "EndUserSessions" | "SetWebAdmin") && role == Role::Admin
        }
        "tenure.v1.MembershipService" => call == "SetMemberAddress" && role == Role::Admin,
        // A node enters in the log whatever it wants; that of its SMB front end needs no certificate of its own.
        "tenure.v1.LeaseService" | "tenure.v1.IntentService" | "tenure.v1.ActionService" => {
            matches!(role, Role::Server(_) | Role::Node(_))
        }
        "tenure.v1.FileService" => call == "FindFile" && matches!(role, Role::Admin | Role::Viewer | Role::Node(_)),
        // Nodes ask each other who they are before there is a cluster.
        "tenure.v1.AdminService" if call == "Status" => true,
        "tenure.v1.ShareService" if call == "DescribeShares" => matches!(role, Role::Admin | Role::Viewer),
        "tenure.v1.ShareService" => matches!(call, "CompareUsers" | "TakeProbeTurn") && matches!(role, Role::Node(_)),
        "tenure.v1.AdminService" if looks(call) => matches!(role, Role::Admin | Role::Viewer),
        "tenure.v1.AdminService" | "tenure.v1.FenceService" if is_of_nodes(call) => matches!(role, Role::Node(_)),
        "tenure.v1.FenceService" => matches!(call, "TestFence" | "ConfirmFence") && role == Role::Admin,
        // Which nodes it may drain is looked at in the call.
        "tenure.v1.AdminService" if call == "DrainNode" => matches!(role, Role::Admin | Role::Node(_)),
        "tenure.v1.AdminService" => {
            let known = matches!(
                call,
                "BreakLease"
                    | "BreakNode"
                    | "EvictClient"
                    | "MoveAddress"
                    | "AddMember"
                    | "PromoteMember"
                    | "RemoveMember"
                    | "TransferLeadership"
                    | "SaveSnapshot"
            );
            known && role == Role::Admin
        }
        _ => false,
    }
}

/// The call that is being answered.
#[derive(Clone)]
struct Call {
    caller: Caller,
    /// The administrator's name, if a password has proved it. A certificate names only roles.
    person: Option<Arc<str>>,
    /// Counts refusals.
    activity: Activity,
}

tokio::task_local! {
    static CALL: Call;
}

/// Who makes the call that is being answered.
pub fn caller() -> Caller {
    CALL.try_with(|call| call.caller.clone()).unwrap_or_default()
}

/// The caller's name in the audit log.
pub fn caller_name() -> String {
    CALL.try_with(|call| Some(format!("user {}", call.person.as_ref()?))).ok().flatten().unwrap_or_else(|| caller().names())
}

/// The administrator in a browser who makes the call. None for the caller of a command.
pub fn calling_person() -> Option<String> {
    CALL.try_with(|call| call.person.as_deref().map(str::to_owned)).ok().flatten()
}

/// Runs work with the role admin, for an administrator whose password the node has checked.
pub fn as_administrator<F: Future>(name: &str, from: SocketAddr, work: F) -> impl Future<Output = F::Output> + use<F> {
    let caller = Caller { address: Some(from), roles: Some(Arc::new([Role::Admin])), operator_key: None };
    CALL.scope(Call { caller, person: Some(name.into()), activity: Activity::default() }, work)
}

/// Has work for a caller go on if he gives up, under his name.
pub async fn for_caller<T: Send + 'static>(work: impl Future<Output = Result<T, Status>> + Send + 'static) -> Result<T, Status> {
    let done = match CALL.try_with(Clone::clone) {
        Ok(call) => tokio::spawn(CALL.scope(call, work)),
        Err(_) => tokio::spawn(work),
    };
    done.await.unwrap_or_else(|_| Err(Status::unavailable("the node is stopping")))
}

/// Refuses a call on behalf of an SMB server by anybody who has proven to be somebody else, and is no node either.
pub(crate) fn speaks_for_server(server: ServerId) -> Result<(), Status> {
    speaks(|role| role == Role::Server(server) || matches!(role, Role::Node(_)), || format!("speak for {server}"))
}

/// Refuses a call on behalf of a node by anybody who has proven to be somebody else.
pub(crate) fn speaks_for_node(node: NodeId) -> Result<(), Status> {
    speaks(|role| role == Role::Node(node), || format!("speak for {node}"))
}

/// Refuses to drain a node to anybody but operators and the node itself.
pub(crate) fn may_drain(node: NodeId) -> Result<(), Status> {
    speaks(|role| role == Role::Node(node) || role == Role::Admin, || format!("drain {node}"))
}

fn speaks(may: impl Fn(Role) -> bool, what: impl Fn() -> String) -> Result<(), Status> {
    match caller().roles {
        Some(roles) if !roles.iter().any(|role| may(*role)) => {
            let refusal = refused(&roles, &what());
            // Outside of a call there is nobody to refuse.
            CALL.try_with(|call| call.activity.refuse()).ok();
            tracing::warn!(target: "audit", from = caller().place(), reason = refusal.message(), "refused");
            Err(refusal)
        }
        Some(_) | None => Ok(()),
    }
}

fn refused(roles: &[Role], what: &str) -> Status {
    let roles: Vec<String> = roles.iter().map(ToString::to_string).collect();
    if roles.is_empty() {
        return Status::permission_denied(crate::tls::REVOKED);
    }
    Status::permission_denied(format!("the certificate of the caller says {}, who may not {what}", roles.join(", ")))
}

/// Lets through what may be called.
#[derive(Debug, Clone)]
pub(crate) struct Access {
    pub(super) listener: Listener,
    /// Counts what was refused.
    pub(super) activity: Activity,
}

impl<S> Layer<S> for Access {
    type Service = Guarded<S>;

    fn layer(&self, service: S) -> Guarded<S> {
        Guarded { access: self.clone(), service }
    }
}

/// Services behind an [`Access`].
#[derive(Debug, Clone)]
pub(crate) struct Guarded<S> {
    access: Access,
    service: S,
}

impl Access {
    fn check(&self, caller: &Caller, path: &str) -> Result<(), Status> {
        let Some((service, call)) = path.trim_start_matches('/').split_once('/') else {
            return Err(Status::unimplemented("there is no such call"));
        };
        if !is_served(self.listener, service, call) {
            let where_else = if self.listener == Listener::Members { "operators" } else { "nodes and SMB servers" };
            return Err(Status::permission_denied(format!("{call} is served on the listener of {where_else}, and not here")));
        }
        match &caller.roles {
            Some(roles) if !roles.iter().any(|role| allows(*role, service, call)) => Err(refused(roles, &format!("call {call}"))),
            Some(_) | None => Ok(()),
        }
    }
}

impl<S, B, R> Service<Request<B>> for Guarded<S>
where
    S: Service<Request<B>, Response = Response<R>>,
    S::Future: Send + 'static,
    S::Error: Send + 'static,
    R: Default + Send + 'static,
{
    type Response = Response<R>;
    type Error = S::Error;
    type Future = BoxFuture<'static, Result<Response<R>, S::Error>>;

    fn poll_ready(&mut self, context: &mut Context<'_>) -> Poll<Result<(), S::Error>> {
        self.service.poll_ready(context)
    }

    fn call(&mut self, request: Request<B>) -> Self::Future {
        let caller = request.extensions().get::<Caller>().cloned().unwrap_or_default();
        if let Err(refusal) = self.access.check(&caller, request.uri().path()) {
            self.access.activity.refuse();
            tracing::warn!(target: "audit", from = caller.place(), call = request.uri().path(), reason = refusal.message(), "refused");
            return Box::pin(std::future::ready(Ok(refusal.into_http())));
        }
        Box::pin(CALL.scope(Call { caller, person: None, activity: self.access.activity.clone() }, self.service.call(request)))
    }
}

#[cfg(test)]
mod tests;
