//! What operators ask.

mod audit;
mod breakage;
mod clients;
mod contended;
mod failover;
mod list;
mod locks;
mod members;
mod operator;
mod servers;
mod status;
mod who;

use std::sync::Arc;

use futures::stream::BoxStream;
use futures::{StreamExt, stream};
use raft::store::SnapshotFile;
use raft::types::Member;
use raft::{Coordinator, MembershipError, Probed};
use tokio::sync::mpsc;
use tokio_stream::wrappers::{BroadcastStream, ReceiverStream};
use tokio_util::sync::CancellationToken;
use tonic::{Request, Response, Status};

use crate::convert;
use crate::events::Event;
use crate::proto::v1 as pb;
use crate::server::{ServeOptions, access};
use crate::status as table;
pub use audit::AuditedCommand;
pub use breakage::Breakage;

/// Pieces of a snapshot, of half a mebibyte each, that are read before they are asked for.
const PIECES_WAITING_MAX: usize = 4;

/// The administration service.
#[derive(Clone)]
pub(crate) struct Admin {
    coordinator: Coordinator,
    options: Arc<ServeOptions>,
    shutdown: CancellationToken,
}

/// The node's `AdminService`, for calls from its own process. Such calls need no connection.
pub fn own_admin_service(coordinator: Coordinator, options: &ServeOptions) -> impl pb::admin_service_server::AdminService + use<> {
    Admin::new(coordinator, options, CancellationToken::new())
}

impl Admin {
    pub(crate) fn new(coordinator: Coordinator, options: &ServeOptions, shutdown: CancellationToken) -> Admin {
        Admin { coordinator, options: Arc::new(options.clone()), shutdown }
    }

    /// Has work go on if whoever asked for it gives up: nothing stays half done, and the audit log hears of it.
    async fn to_the_end<T, W>(&self, work: impl FnOnce(Admin) -> W) -> Result<T, Status>
    where
        T: Send + 'static,
        W: Future<Output = Result<T, Status>> + Send + 'static,
    {
        access::for_caller(work(self.clone())).await
    }

    /// Carries out a change of the membership or of leadership, for at most the time that a call may take, and tells the audit log.
    async fn change(&self, what: String, change: impl Future<Output = Result<(), MembershipError>>) -> Result<(), Status> {
        let why = match tokio::time::timeout(self.options.admin_timeout, change).await {
            Ok(Ok(())) => {
                AuditedCommand::new(&self.options.events, "")?.done(&what, None);
                return Ok(());
            }
            Ok(Err(why)) => why,
            Err(_) => MembershipError::Unknown,
        };
        let refusal = table::membership(&why);
        // Another node is asked.
        if !matches!(why, MembershipError::NotLeader { .. }) {
            AuditedCommand::new(&self.options.events, "")?.failed(&what, &refusal);
        }
        Err(refusal)
    }

    async fn drain_pool(&self, drained: bool) {
        if let Some(pool) = &self.options.pool {
            pool.drain(drained).await;
        }
    }

    /// Has this node lead nobody and serve no SMB server, or takes that back.
    async fn drain(&self, resume: bool, until_resume: bool) -> Result<pb::DrainNodeResponse, Status> {
        let _alone = self.options.readiness.draining.lock().await;
        let own = self.options.node;
        let was_until_resume = self.options.readiness.is_drained_until_resume();
        // A pod drains itself before each stop, and that must not shorten an operator's drain.
        let until_resume = !resume && (until_resume || was_until_resume);
        let what = if resume {
            format!("let {own} serve again")
        } else if until_resume {
            format!("drain {own} until it is resumed")
        } else {
            format!("drain {own}")
        };
        self.options.note_drain(until_resume).await?;
        let mut leader = self.coordinator.leader();
        let led = leader.borrow().as_ref().is_some_and(|(leader, _)| *leader == own);
        // Addresses go first, while the node's SMB server is still attached here and the leader does not change.
        self.drain_pool(!resume).await;
        if let Err(refusal) = self.change(what, self.coordinator.may_lead(resume)).await {
            // Where nobody else can lead, it goes on as before.
            self.coordinator.may_lead(true).await.ok();
            let before = *self.options.readiness.drained().borrow();
            self.drain_pool(before).await;
            self.options.note_drain(was_until_resume).await?;
            return Err(refusal);
        }
        self.options.readiness.drain(!resume);
        if led && !resume {
            // Whoever stops the node next wants to know who leads.
            members::next_leader(&mut leader, own, self.options.admin_timeout).await.ok();
        }
        let leader = leader.borrow().as_ref().map(|(leader, _)| leader.get());
        Ok(pb::DrainNodeResponse { node: own.get(), leader, until_resume })
    }
}

#[tonic::async_trait]
impl pb::admin_service_server::AdminService for Admin {
    async fn status(&self, _: Request<pb::StatusRequest>) -> Result<Response<pb::StatusResponse>, Status> {
        let status = self.coordinator.status().await.map_err(|why| table::unavailable(&why))?;
        Ok(Response::new(status::status_to(&status, &self.coordinator, &self.options)))
    }

    async fn list_leases(&self, request: Request<pb::ListLeasesRequest>) -> Result<Response<pb::ListLeasesResponse>, Status> {
        list::list(&self.coordinator, &request.into_inner()).await.map(Response::new)
    }

    async fn get_lease(&self, request: Request<pb::GetLeaseRequest>) -> Result<Response<pb::GetLeaseResponse>, Status> {
        list::get(&self.coordinator, &request.into_inner()).await.map(Response::new)
    }

    async fn who_has_file(&self, request: Request<pb::WhoHasFileRequest>) -> Result<Response<pb::WhoHasFileResponse>, Status> {
        who::who(&self.coordinator, request.into_inner()).await.map(Response::new)
    }

    async fn list_locks(&self, request: Request<pb::ListLocksRequest>) -> Result<Response<pb::ListLocksResponse>, Status> {
        locks::list(&self.coordinator, &request.into_inner()).await.map(Response::new)
    }

    async fn list_clients(&self, request: Request<pb::ListClientsRequest>) -> Result<Response<pb::ListClientsResponse>, Status> {
        clients::list(&self.coordinator, &request.into_inner()).await.map(Response::new)
    }

    async fn break_lease(&self, request: Request<pb::BreakLeaseRequest>) -> Result<Response<pb::BreakLeaseResponse>, Status> {
        operator::break_lease(&self.coordinator, &self.options.events, &request.into_inner()).await.map(Response::new)
    }

    async fn evict_client(&self, request: Request<pb::EvictClientRequest>) -> Result<Response<pb::EvictClientResponse>, Status> {
        operator::evict(&self.coordinator, &self.options.events, &request.into_inner()).await.map(Response::new)
    }

    async fn state_hash(&self, _: Request<pb::StateHashRequest>) -> Result<Response<pb::StateHashResponse>, Status> {
        let (applied_index, hash) = self.coordinator.state_hash().await.map_err(|why| table::unavailable(&why))?;
        Ok(Response::new(pb::StateHashResponse { node: self.options.node.get(), applied_index, hash: hash.to_string() }))
    }

    async fn add_member(&self, request: Request<pb::AddMemberRequest>) -> Result<Response<pb::AddMemberResponse>, Status> {
        let pb::AddMemberRequest { node, address } = request.into_inner();
        let node = convert::node_id("node", node)?;
        self.check_member_address(&address).await?;
        let what = format!("add {node} at {address}");
        self.to_the_end(|this| async move { this.change(what, this.coordinator.add_learner(node, Member { address })).await })
            .await?;
        Ok(Response::new(pb::AddMemberResponse {}))
    }

    async fn promote_member(
        &self,
        request: Request<pb::PromoteMemberRequest>,
    ) -> Result<Response<pb::PromoteMemberResponse>, Status> {
        let node = convert::node_id("node", request.into_inner().node)?;
        self.to_the_end(|this| async move { this.change(format!("promote {node}"), this.coordinator.promote(node)).await }).await?;
        Ok(Response::new(pb::PromoteMemberResponse {}))
    }

    async fn remove_member(&self, request: Request<pb::RemoveMemberRequest>) -> Result<Response<pb::RemoveMemberResponse>, Status> {
        let node = convert::node_id("node", request.into_inner().node)?;
        self.to_the_end(|this| async move { this.change(format!("remove {node}"), this.coordinator.remove(node)).await }).await?;
        Ok(Response::new(pb::RemoveMemberResponse {}))
    }

    async fn transfer_leadership(
        &self,
        request: Request<pb::TransferLeadershipRequest>,
    ) -> Result<Response<pb::TransferLeadershipResponse>, Status> {
        let to = request.into_inner().to.map(|to| convert::node_id("to", to)).transpose()?;
        let mut leader = self.coordinator.leader();
        let what = to.map_or_else(|| "hand leadership over".to_owned(), |to| format!("hand leadership over to {to}"));
        self.to_the_end(|this| async move { this.change(what, this.coordinator.transfer_leadership(to)).await }).await?;
        let own = self.options.node;
        let leader = match to {
            // It led already.
            Some(to) if to == own => own,
            Some(_) | None => members::next_leader(&mut leader, own, self.options.admin_timeout).await?,
        };
        Ok(Response::new(pb::TransferLeadershipResponse { leader: leader.get() }))
    }

    async fn list_servers(&self, request: Request<pb::ListServersRequest>) -> Result<Response<pb::ListServersResponse>, Status> {
        servers::list(&self.coordinator, request.into_inner()).await.map(Response::new)
    }

    async fn drain_node(&self, request: Request<pb::DrainNodeRequest>) -> Result<Response<pb::DrainNodeResponse>, Status> {
        let pb::DrainNodeRequest { node, resume, until_resume } = request.into_inner();
        let own = self.options.node;
        if node != 0 && node != own.get() {
            return Err(Status::failed_precondition(format!("this node is {own}: send the request to the target node")));
        }
        access::may_drain(own)?;
        self.to_the_end(|this| async move { this.drain(resume, until_resume).await }).await.map(Response::new)
    }

    async fn break_node(&self, request: Request<pb::BreakNodeRequest>) -> Result<Response<pb::BreakNodeResponse>, Status> {
        breakage::ask(&self.options, request.into_inner()).map(Response::new)
    }

    async fn probe_share(&self, request: Request<pb::ProbeShareRequest>) -> Result<Response<pb::ProbeShareResponse>, Status> {
        let Some(shares) = &self.options.shares else { return Ok(Response::new(pb::ProbeShareResponse::default())) };
        shares.probe(request.into_inner()).await.map(Response::new).map_err(Status::unavailable)
    }

    async fn move_address(&self, request: Request<pb::MoveAddressRequest>) -> Result<Response<pb::MoveAddressResponse>, Status> {
        failover::move_address(&self.coordinator, &self.options.events, request.get_ref()).await?;
        Ok(Response::new(pb::MoveAddressResponse {}))
    }

    async fn report_connections(
        &self,
        request: Request<pb::ReportConnectionsRequest>,
    ) -> Result<Response<pb::ReportConnectionsResponse>, Status> {
        failover::note_connections(&self.options, request.get_ref())?;
        Ok(Response::new(pb::ReportConnectionsResponse {}))
    }

    async fn report_death(&self, request: Request<pb::ReportDeathRequest>) -> Result<Response<pb::ReportDeathResponse>, Status> {
        failover::note_death(&self.coordinator, &self.options.events, request.get_ref()).await?;
        Ok(Response::new(pb::ReportDeathResponse {}))
    }

    async fn look_up_sids(&self, request: Request<pb::LookUpSidsRequest>) -> Result<Response<pb::LookUpSidsResponse>, Status> {
        let Some(names) = &self.options.names else { return Ok(Response::new(pb::LookUpSidsResponse::default())) };
        Ok(Response::new(pb::LookUpSidsResponse { names: names.names(request.into_inner().sids).await }))
    }

    async fn probe_peers(&self, _: Request<pb::ProbePeersRequest>) -> Result<Response<pb::ProbePeersResponse>, Status> {
        let peers = self.coordinator.probe().await;
        let peers = peers.into_iter().map(|Probed { node, answer }| pb::ProbedPeer {
            node: node.get(),
            round_trip_us: answer.as_ref().ok().map(|(took, _)| u64::try_from(took.as_micros()).unwrap_or(u64::MAX)),
            error: answer.err().map(|error| error.to_string()).unwrap_or_default(),
        });
        Ok(Response::new(pb::ProbePeersResponse { node: self.options.node.get(), peers: peers.collect() }))
    }

    async fn list_contended_files(
        &self,
        request: Request<pb::ListContendedFilesRequest>,
    ) -> Result<Response<pb::ListContendedFilesResponse>, Status> {
        Ok(Response::new(contended::list(&self.options.contention, request.into_inner())?))
    }

    type WatchEventsStream = BoxStream<'static, Result<pb::WatchEventsResponse, Status>>;

    async fn watch_events(&self, request: Request<pb::WatchEventsRequest>) -> Result<Response<Self::WatchEventsStream>, Status> {
        let (past, coming) = self.options.events.watch();
        let past = stream::iter(past);
        let events = if request.into_inner().past_only {
            past.boxed()
        } else {
            // Who reads too slowly misses the oldest.
            past.chain(BroadcastStream::new(coming).filter_map(|event| std::future::ready(event.ok()))).boxed()
        };
        let events = events.map(|event| Ok(event_to(&event))).take_until(self.shutdown.clone().cancelled_owned());
        Ok(Response::new(events.boxed()))
    }

    type SaveSnapshotStream = BoxStream<'static, Result<pb::SaveSnapshotResponse, Status>>;

    async fn save_snapshot(&self, request: Request<pb::SaveSnapshotRequest>) -> Result<Response<Self::SaveSnapshotStream>, Status> {
        let written = self.coordinator.save(list::consistency(request.into_inner().stale)).await;
        let written = written.map_err(|why| table::unavailable(&why))?;
        let (sender, pieces) = mpsc::channel(PIECES_WAITING_MAX);
        // Who asks has the beginning of an answer at once: a large table takes a while to write.
        tokio::spawn(async move {
            let file = match written.await {
                Ok(file) => file,
                Err(error) => {
                    let why = Status::failed_precondition(format!("the snapshot could not be written: {error}"));
                    // Who asked for it may be gone.
                    return drop(sender.send(Err(why)).await);
                }
            };
            drop(tokio::task::spawn_blocking(move || send(&file, &sender)));
        });
        Ok(Response::new(ReceiverStream::new(pieces).boxed()))
    }
}

/// Sends a snapshot in pieces, until nobody takes them any more. Blocks.
fn send(file: &SnapshotFile, to: &mpsc::Sender<Result<pb::SaveSnapshotResponse, Status>>) {
    let size = file.size();
    for piece in file.chunks() {
        let piece = match piece {
            Ok(piece) => Ok(pb::SaveSnapshotResponse { piece: piece.into(), size }),
            Err(error) => Err(Status::data_loss(format!("the snapshot could not be read: {error}"))),
        };
        if to.blocking_send(piece).is_err() {
            return;
        }
    }
}

fn event_to(event: &Event) -> pb::WatchEventsResponse {
    pb::WatchEventsResponse { unix_ms: event.unix_millis(), kind: event.kind.into(), text: event.text.as_ref().to_owned() }
}
