//! What operators ask, from a tool's side.

mod call;
mod catalog;
mod change;
mod connections;
mod look;
mod shares;

use std::sync::Arc;
use std::sync::atomic::AtomicUsize;
use std::time::Duration;

use futures::future::BoxFuture;
use futures::{FutureExt as _, TryFutureExt as _};
use lease::NodeId;
use lease::{Caching, ClientGuid, FileKey, LeaseKey, ServerId};
use tokio::time::{Instant, sleep};
use tonic::Streaming;

use crate::convert;
use crate::dialer::Dialer;
use crate::proto::v1 as pb;

/// The pause before a node that could not answer is asked again.
const RETRY_PAUSE: Duration = Duration::from_millis(100);

/// Why an operator's call failed.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
pub enum AdminError {
    /// No node answered in time, or none that could.
    #[error("no node could answer in time: {0}")]
    Unavailable(String),
    /// The cluster refuses, with its reason.
    #[error("{0}")]
    Refused(String),
    /// The call makes no sense; the text names the field.
    #[error("{0}")]
    Invalid(String),
    /// No answer came in time: a change may or may not have been made. Look at the status.
    #[error("no answer in time; the change may still be carried out: {0}")]
    Unknown(String),
}

/// Which leases to list. What is none lets all through.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct LeaseFilter {
    /// Only leases of this client.
    pub client: Option<ClientGuid>,
    /// Only leases on this file; on all its streams if none is named.
    pub file: Option<FileKey>,
    /// Only leases whose client is reached through this server.
    pub server: Option<ServerId>,
    /// Only leases with a break in flight.
    pub breaking: bool,
    /// Only leases that have been held for longer.
    pub older_than: Option<Duration>,
    /// Answer from a node's table as it is.
    pub stale: bool,
}

/// Which byte-range locks to list. What is none lets all through.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct LockFilter {
    /// Only locks of this client.
    pub client: Option<ClientGuid>,
    /// Only locks on this file; on all its streams if none is named.
    pub file: Option<FileKey>,
    /// Only locks that are waited for.
    pub waiting: bool,
    /// Answer from a node's table as it is.
    pub stale: bool,
}

/// What a call comes to, in a while.
pub type Asked<'a, T> = BoxFuture<'a, Result<T, AdminError>>;

/// One page of a list of locks.
pub type LockPage = pb::ListLocksResponse;

/// One page of a list.
pub type LeasePage = pb::ListLeasesResponse;

/// An operator's client. It asks the nodes in order, the next one too if one takes long, and has the leader make changes.
#[derive(Debug, Clone)]
pub struct Admin {
    endpoints: Vec<String>,
    timeout: Duration,
    dialer: Option<Dialer>,
    kept: Option<connections::Kept>,
    /// The place of the endpoint that has answered last.
    answered: Arc<AtomicUsize>,
}

impl Admin {
    /// A client of the cluster with these nodes, whose calls take at most `timeout`. Connects when called.
    pub fn new(endpoints: impl IntoIterator<Item = impl Into<String>>, timeout: Duration) -> Admin {
        Admin {
            endpoints: endpoints.into_iter().map(Into::into).collect(),
            timeout,
            dialer: None,
            kept: None,
            answered: Arc::default(),
        }
    }

    /// The same with connections that are made in another way, as [`Tls::dialer`](crate::Tls::dialer) does.
    #[must_use]
    pub fn through(self, dialer: Option<Dialer>) -> Admin {
        Admin { dialer, ..self }
    }

    /// The same with another limit for each call.
    #[must_use]
    pub fn within(self, timeout: Duration) -> Admin {
        Admin { timeout, ..self }
    }

    /// The nodes that are asked.
    pub fn endpoints(&self) -> &[String] {
        &self.endpoints
    }

    /// The state of the cluster, from the best informed of the nodes that answer at once.
    pub fn status(&self) -> Asked<'_, pb::StatusResponse> {
        async move { self.newest().await.map(|(_, word)| word) }.boxed()
    }

    /// The state of the cluster as each node reports it that answers at once, with its address. The best informed node comes last.
    pub fn statuses(&self) -> Asked<'_, Vec<(String, pb::StatusResponse)>> {
        let words = self.words(Instant::now() + self.timeout);
        words.map_ok(|words| words.into_iter().map(|(place, word)| (self.endpoints[place].clone(), word)).collect()).boxed()
    }

    /// What one node knows.
    pub fn status_of<'a>(&'a self, endpoint: &'a str) -> Asked<'a, pb::StatusResponse> {
        self.at(endpoint, pb::StatusRequest {}, |node, request| node.status(request).boxed())
    }

    /// The hash of one node's table.
    pub fn state_hash<'a>(&'a self, endpoint: &'a str) -> Asked<'a, pb::StateHashResponse> {
        self.at(endpoint, pb::StateHashRequest {}, |node, request| node.state_hash(request).boxed())
    }

    /// One page of leases: `token` is empty for the first, and `next_page_token` of the page before for the others.
    pub fn leases(&self, filter: &LeaseFilter, page_size: u32, token: &str) -> Asked<'_, LeasePage> {
        let LeaseFilter { client, file, server, breaking, older_than, stale } = filter;
        let request = pb::ListLeasesRequest {
            client: client.map(|client| client.to_bytes().to_vec()),
            file: file.as_ref().map(convert::file_key_to),
            server: server.map(ServerId::get),
            breaking: *breaking,
            older_than_ms: older_than.map_or(0, |age| u64::try_from(age.as_millis()).unwrap_or(u64::MAX)),
            page_size,
            page_token: token.to_owned(),
            stale: *stale,
        };
        self.look(request, |node, request| node.list_leases(request).boxed())
    }

    /// One page of byte-range locks, held and waited for: `token` as for leases.
    pub fn locks(&self, filter: &LockFilter, page_size: u32, token: &str) -> Asked<'_, LockPage> {
        let LockFilter { client, file, waiting, stale } = filter;
        let request = pb::ListLocksRequest {
            client: client.map(|client| client.to_bytes().to_vec()),
            file: file.as_ref().map(convert::file_key_to),
            waiting: *waiting,
            page_size,
            page_token: token.to_owned(),
            stale: *stale,
        };
        self.look(request, |node, request| node.list_locks(request).boxed())
    }

    /// One lease, if there is such a one.
    pub fn lease(&self, client: ClientGuid, key: LeaseKey) -> Asked<'_, Option<pb::LeaseEntry>> {
        let request = pb::GetLeaseRequest { client: client.to_bytes().to_vec(), key: key.to_bytes().to_vec(), stale: false };
        self.look(request, |node, request| node.get_lease(request).boxed()).map_ok(|response| response.lease).boxed()
    }

    /// Who has a stream of a file.
    pub fn who_has(&self, file: &FileKey, stale: bool) -> Asked<'_, pb::WhoHasFileResponse> {
        let request = pb::WhoHasFileRequest { file: Some(convert::file_key_to(file)), name: String::new(), stale };
        self.look(request, |node, request| node.who_has_file(request).boxed())
    }

    /// Who has the files with this path.
    pub fn who_has_named(&self, name: &str, stale: bool) -> Asked<'_, pb::WhoHasFileResponse> {
        let request = pb::WhoHasFileRequest { file: None, name: name.to_owned(), stale };
        self.look(request, |node, request| node.who_has_file(request).boxed())
    }

    /// One page of clients: `token` as for leases.
    pub fn clients(&self, stale: bool, page_size: u32, token: &str) -> Asked<'_, pb::ListClientsResponse> {
        let request = pb::ListClientsRequest { page_size, page_token: token.to_owned(), stale };
        self.look(request, |node, request| node.list_clients(request).boxed())
    }

    /// Takes from a lease what it has beyond a state, as a conflict would. The reason is for the audit log.
    pub fn break_lease(&self, client: ClientGuid, key: LeaseKey, into: Caching, reason: &str) -> Asked<'_, pb::BreakLeaseResponse> {
        let (client, key) = (client.to_bytes().to_vec(), key.to_bytes().to_vec());
        let request = pb::BreakLeaseRequest { client, key, state: into.bits(), reason: reason.to_owned() };
        self.change(request, |node, request| node.break_lease(request).boxed())
    }

    /// Closes all that a client has open, and has its servers drop its connections. The reason is for the audit log.
    pub fn evict(&self, client: ClientGuid, reason: &str) -> Asked<'_, pb::EvictClientResponse> {
        let request = pb::EvictClientRequest { client: client.to_bytes().to_vec(), reason: reason.to_owned() };
        self.change(request, |node, request| node.evict_client(request).boxed())
    }

    /// Adds a node as a learner.
    pub fn add_member(&self, node: NodeId, address: &str) -> Asked<'_, ()> {
        let request = pb::AddMemberRequest { node: node.get(), address: address.to_owned() };
        self.change(request, |node, request| node.add_member(request).boxed()).map_ok(drop).boxed()
    }

    /// Makes a learner a voter.
    pub fn promote(&self, node: NodeId) -> Asked<'_, ()> {
        let request = pb::PromoteMemberRequest { node: node.get() };
        self.change(request, |node, request| node.promote_member(request).boxed()).map_ok(drop).boxed()
    }

    /// Removes a member.
    pub fn remove(&self, node: NodeId) -> Asked<'_, ()> {
        let request = pb::RemoveMemberRequest { node: node.get() };
        self.change(request, |node, request| node.remove_member(request).boxed()).map_ok(drop).boxed()
    }

    /// Hands leadership over, to the voter that is furthest if none is named. Returns who leads then.
    pub fn transfer(&self, to: Option<NodeId>) -> Asked<'_, NodeId> {
        let request = pb::TransferLeadershipRequest { to: to.map(NodeId::get) };
        let response = self.change(request, |node, request| node.transfer_leadership(request).boxed());
        response.map_ok(|response| NodeId::new(response.leader)).boxed()
    }

    /// The SMB servers.
    pub fn servers(&self, stale: bool) -> Asked<'_, pb::ListServersResponse> {
        self.look(pb::ListServersRequest { stale }, |node, request| node.list_servers(request).boxed())
    }

    /// Has one node serve nobody any more, or again; `node` is the one that has to be there, if that matters.
    pub fn drain<'a>(&'a self, endpoint: &'a str, node: Option<NodeId>, resume: bool) -> Asked<'a, pb::DrainNodeResponse> {
        let request = pb::DrainNodeRequest { node: node.map_or(0, NodeId::get), resume, until_resume: false };
        self.at(endpoint, request, |node, request| node.drain_node(request).boxed())
    }

    /// Drains one node so that it stays drained through a restart.
    pub fn drain_until_resume<'a>(&'a self, endpoint: &'a str, node: Option<NodeId>) -> Asked<'a, pb::DrainNodeResponse> {
        let request = pb::DrainNodeRequest { node: node.map_or(0, NodeId::get), resume: false, until_resume: true };
        self.at(endpoint, request, |node, request| node.drain_node(request).boxed())
    }

    /// Has one node break itself, or say whether it would.
    pub fn break_node<'a>(&'a self, endpoint: &'a str, request: pb::BreakNodeRequest) -> Asked<'a, ()> {
        self.at(endpoint, request, |node, request| node.break_node(request).boxed()).map_ok(drop).boxed()
    }

    /// The files that clients take from each other most.
    pub fn contended(&self, limit: u32) -> Asked<'_, pb::ListContendedFilesResponse> {
        self.look(pb::ListContendedFilesRequest { limit }, |node, request| node.list_contended_files(request).boxed())
    }

    /// How one node reaches the others.
    pub fn probe<'a>(&'a self, endpoint: &'a str) -> Asked<'a, pb::ProbePeersResponse> {
        self.at(endpoint, pb::ProbePeersRequest {}, |node, request| node.probe_peers(request).boxed())
    }

    /// Has one node change the files that the calling node has prepared in the folder of a share.
    pub fn probe_share<'a>(&'a self, endpoint: &'a str, request: pb::ProbeShareRequest) -> Asked<'a, pb::ProbeShareResponse> {
        self.at(endpoint, request, |node, request| node.probe_share(request).boxed())
    }

    /// Has an address of the pool go to another SMB server. It returns before the address has arrived.
    pub fn move_address(&self, address: std::net::IpAddr, to: ServerId) -> Asked<'_, ()> {
        let request = pb::MoveAddressRequest { address: address.to_string(), server: to.get() };
        self.change(request, |node, request| node.move_address(request).boxed()).map_ok(drop).boxed()
    }

    /// The names that one node knows for SIDs of a domain. An unknown one is empty.
    pub fn look_up_sids<'a>(&'a self, endpoint: &'a str, sids: Vec<String>) -> Asked<'a, Vec<String>> {
        self.at(endpoint, pb::LookUpSidsRequest { sids }, |node, request| node.look_up_sids(request).boxed())
            .map_ok(|found| found.names)
            .boxed()
    }

    /// Tells one node which clients are connected to the calling node's pool addresses.
    pub fn report_connections<'a>(&'a self, endpoint: &'a str, request: pb::ReportConnectionsRequest) -> Asked<'a, ()> {
        self.at(endpoint, request, |node, request| node.report_connections(request).boxed()).map_ok(drop).boxed()
    }

    /// Tells one node that the process of another has ended.
    pub fn report_death<'a>(&'a self, endpoint: &'a str, request: pb::ReportDeathRequest) -> Asked<'a, ()> {
        self.at(endpoint, request, |node, request| node.report_death(request).boxed()).map_ok(drop).boxed()
    }

    /// What has happened lately as one node has seen it, and, unless only the past is wanted, what happens from now on.
    pub fn events<'a>(&'a self, endpoint: &'a str, past_only: bool) -> Asked<'a, Streaming<pb::WatchEventsResponse>> {
        self.at(endpoint, pb::WatchEventsRequest { past_only }, |node, request| node.watch_events(request).boxed())
    }

    /// The same from the best informed node: one that is cut off hears of nothing new.
    pub fn newest_events(&self, past_only: bool) -> Asked<'_, Streaming<pb::WatchEventsResponse>> {
        async move {
            let deadline = Instant::now() + self.timeout;
            loop {
                let (place, _) = self.newest().await?;
                match self.events(&self.endpoints[place], past_only).await {
                    // It has gone since.
                    Err(AdminError::Unavailable(_)) if Instant::now() < deadline => sleep(RETRY_PAUSE).await,
                    answered => return answered,
                }
            }
        }
        .boxed()
    }

    /// The whole lease table as a file, in pieces.
    pub fn save(&self, stale: bool) -> Asked<'_, Streaming<pb::SaveSnapshotResponse>> {
        self.look(pb::SaveSnapshotRequest { stale }, |node, request| node.save_snapshot(request).boxed())
    }
}
