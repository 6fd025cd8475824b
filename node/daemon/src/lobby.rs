//! Before a cluster exists: the node answers who it is, asks the others, and speaks no Raft.

use std::collections::BTreeMap;
use std::pin::Pin;
use std::time::Duration;

use raft::types::NodeId;
use rpc::Tls;
use rpc::proto::v1 as pb;
use rpc::proto::v1::admin_service_server::{AdminService, AdminServiceServer};
use tenure_common::exit::Failure;
use tenure_common::status::nodes;
use tenure_sdk::Admin;
use tokio_stream::Stream;
use tokio_util::sync::CancellationToken;
use tonic::transport::Server;
use tonic::{Request, Response, Status};

use super::forming::Said;

/// How long another node may take to say who it is.
const ANSWER_WITHIN: Duration = Duration::from_secs(1);
/// How many may ask at a time.
const CONNECTIONS_MAX: usize = 256;

/// Answers [`AdminService::status`] and nothing else.
#[derive(Clone)]
pub(super) struct Lobby {
    pub(super) node: NodeId,
    pub(super) cluster: String,
    pub(super) tls: Option<Tls>,
}

impl Lobby {
    /// Serves until `left`.
    pub(super) async fn serve(self, listener: tokio::net::TcpListener, left: CancellationToken) -> Result<(), Failure> {
        let incoming = rpc::incoming(listener, CONNECTIONS_MAX, self.tls.clone());
        Server::builder()
            // Other nodes keep their connections, and one that has died must not hold up the end.
            .http2_keepalive_interval(Some(ANSWER_WITHIN))
            .http2_keepalive_timeout(Some(ANSWER_WITHIN))
            .add_service(AdminServiceServer::new(self))
            .serve_with_incoming_shutdown(incoming, left.cancelled_owned())
            .await
            .map_err(|error| Failure::Refused(format!("cannot serve: {error}")))
    }
}

/// What every other call is answered with.
fn not_formed() -> Status {
    Status::unavailable("this node belongs to no cluster yet")
}

#[tonic::async_trait]
impl AdminService for Lobby {
    type SaveSnapshotStream = Pin<Box<dyn Stream<Item = Result<pb::SaveSnapshotResponse, Status>> + Send>>;
    type WatchEventsStream = Pin<Box<dyn Stream<Item = Result<pb::WatchEventsResponse, Status>> + Send>>;

    async fn status(&self, _: Request<pb::StatusRequest>) -> Result<Response<pb::StatusResponse>, Status> {
        Ok(Response::new(pb::StatusResponse {
            node: self.node.get(),
            cluster: self.cluster.clone(),
            formed: false,
            ready: false,
            version: env!("CARGO_PKG_VERSION").to_owned(),
            ..pb::StatusResponse::default()
        }))
    }

    async fn list_leases(&self, _: Request<pb::ListLeasesRequest>) -> Result<Response<pb::ListLeasesResponse>, Status> {
        Err(not_formed())
    }

    async fn list_locks(&self, _: Request<pb::ListLocksRequest>) -> Result<Response<pb::ListLocksResponse>, Status> {
        Err(not_formed())
    }

    async fn get_lease(&self, _: Request<pb::GetLeaseRequest>) -> Result<Response<pb::GetLeaseResponse>, Status> {
        Err(not_formed())
    }

    async fn who_has_file(&self, _: Request<pb::WhoHasFileRequest>) -> Result<Response<pb::WhoHasFileResponse>, Status> {
        Err(not_formed())
    }

    async fn list_clients(&self, _: Request<pb::ListClientsRequest>) -> Result<Response<pb::ListClientsResponse>, Status> {
        Err(not_formed())
    }

    async fn break_lease(&self, _: Request<pb::BreakLeaseRequest>) -> Result<Response<pb::BreakLeaseResponse>, Status> {
        Err(not_formed())
    }

    async fn evict_client(&self, _: Request<pb::EvictClientRequest>) -> Result<Response<pb::EvictClientResponse>, Status> {
        Err(not_formed())
    }

    async fn state_hash(&self, _: Request<pb::StateHashRequest>) -> Result<Response<pb::StateHashResponse>, Status> {
        Err(not_formed())
    }

    async fn add_member(&self, _: Request<pb::AddMemberRequest>) -> Result<Response<pb::AddMemberResponse>, Status> {
        Err(not_formed())
    }

    async fn promote_member(&self, _: Request<pb::PromoteMemberRequest>) -> Result<Response<pb::PromoteMemberResponse>, Status> {
        Err(not_formed())
    }

    async fn remove_member(&self, _: Request<pb::RemoveMemberRequest>) -> Result<Response<pb::RemoveMemberResponse>, Status> {
        Err(not_formed())
    }

    async fn transfer_leadership(
        &self,
        _: Request<pb::TransferLeadershipRequest>,
    ) -> Result<Response<pb::TransferLeadershipResponse>, Status> {
        Err(not_formed())
    }

    async fn list_contended_files(
        &self,
        _: Request<pb::ListContendedFilesRequest>,
    ) -> Result<Response<pb::ListContendedFilesResponse>, Status> {
        Err(not_formed())
    }

    async fn list_servers(&self, _: Request<pb::ListServersRequest>) -> Result<Response<pb::ListServersResponse>, Status> {
        Err(not_formed())
    }

    async fn drain_node(&self, _: Request<pb::DrainNodeRequest>) -> Result<Response<pb::DrainNodeResponse>, Status> {
        Err(not_formed())
    }

    async fn break_node(&self, _: Request<pb::BreakNodeRequest>) -> Result<Response<pb::BreakNodeResponse>, Status> {
        Err(not_formed())
    }

    async fn move_address(&self, _: Request<pb::MoveAddressRequest>) -> Result<Response<pb::MoveAddressResponse>, Status> {
        Err(not_formed())
    }

    async fn report_connections(
        &self,
        _: Request<pb::ReportConnectionsRequest>,
    ) -> Result<Response<pb::ReportConnectionsResponse>, Status> {
        Err(not_formed())
    }

    async fn report_death(&self, _: Request<pb::ReportDeathRequest>) -> Result<Response<pb::ReportDeathResponse>, Status> {
        Err(not_formed())
    }

    async fn look_up_sids(&self, _: Request<pb::LookUpSidsRequest>) -> Result<Response<pb::LookUpSidsResponse>, Status> {
        Err(not_formed())
    }

    async fn probe_peers(&self, _: Request<pb::ProbePeersRequest>) -> Result<Response<pb::ProbePeersResponse>, Status> {
        Err(not_formed())
    }

    async fn probe_share(&self, _: Request<pb::ProbeShareRequest>) -> Result<Response<pb::ProbeShareResponse>, Status> {
        Err(not_formed())
    }

    async fn save_snapshot(&self, _: Request<pb::SaveSnapshotRequest>) -> Result<Response<Self::SaveSnapshotStream>, Status> {
        Err(not_formed())
    }

    async fn watch_events(&self, _: Request<pb::WatchEventsRequest>) -> Result<Response<Self::WatchEventsStream>, Status> {
        Err(not_formed())
    }
}

/// Asks each of these nodes who it is, all at once. Who does not answer is not in the result.
pub(super) async fn ask<K: Ord + Copy + Send + 'static>(cluster: &Admin, others: &BTreeMap<K, String>) -> BTreeMap<K, Said> {
    ask_or_be_refused(cluster, others).await.0
}

/// Asks the other nodes. Returns their answers, and the error of each node that has given none.
pub(super) async fn ask_or_be_refused<K: Ord + Copy + Send + 'static>(
    cluster: &Admin,
    others: &BTreeMap<K, String>,
) -> (BTreeMap<K, Said>, BTreeMap<K, String>) {
    let answers = nodes::statuses(&cluster.clone().within(ANSWER_WITHIN), others).await;
    let refusals = answers.iter().filter_map(|(id, answer)| Some((*id, answer.as_ref().err()?.to_string()))).collect();
    let said = |answer: pb::StatusResponse| Said {
        node: NodeId::new(answer.node),
        cluster: answer.cluster,
        formed: answer.formed,
        ready: answer.ready,
        led: answer.leader.is_some(),
        members: answer.members.iter().map(|member| NodeId::new(member.node)).collect(),
        applied: answer.applied_index,
    };
    (answers.into_iter().filter_map(|(id, answer)| Some((id, said(answer.ok()?)))).collect(), refusals)
}
