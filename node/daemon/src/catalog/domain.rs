//! The cluster as a member of its domain. Each node serves the domain's users, and the leader alone talks to a controller as the computer account.
//!
//! | module | the leader |
//! | --- | --- |
//! | `joining` | makes an account the cluster's |
//! | `password` | changes its password |
//! | `health` | checks that the controllers accept it |
//! | `ids` | extends the id map |
//! | `logons` | has a controller check the logons that the nodes pass on |
//! | `trusts` | looks up the accounts of trusted domains |

mod health;
mod ids;
mod joining;
mod logons;
mod password;
mod service;
mod trusts;

use std::net::IpAddr;
use std::sync::Arc;
use std::time::Duration;

use futures::future::BoxFuture;
use identity::Sid;
use identity::domain::{Account, Domain, Keytab, Membership, Node};
use lease::Catalog;
use rpc::proto::v1 as pb;
use rpc::proto::v1::ask_leader_request::Request;
use rpc::proto::v1::ask_leader_response::Response;
use tenure_catalog::{Kind, Record, account, keytab, sid_map};
use tenure_domain::{Controller, Netlogon, Turns, Wanted};
use tenure_sdk::AdminError;
use tokio::time::{Instant, sleep};
use tonic::{Code, Status};

pub(super) use self::ids::host_ids;
use tenure_common::catalog_files;

use super::{CatalogNode, Front};

/// How long a node looks for a leader that takes a request, and the pause between two tries.
const LEADER_WITHIN: Duration = Duration::from_secs(5);
const RETRY_PAUSE: Duration = Duration::from_millis(50);
/// How long the leader may take for a request.
const WORK_WITHIN: Duration = Duration::from_secs(90);
/// The pause between two rounds of the leader's recurring work.
const ROUND: Duration = Duration::from_secs(1);

/// The node's state as a member.
#[derive(Debug, Default)]
pub(super) struct Member {
    netlogon: Netlogon,
    turns: Arc<Turns>,
    /// Held from a look at the controller's password until the catalog has what follows from it.
    changing: tokio::sync::Mutex<()>,
    health: health::Health,
    ids: ids::Ids,
}

/// The node as its SMB server sees it.
#[derive(Debug)]
struct ForUsers(Arc<CatalogNode>);

impl Node for ForUsers {
    fn check_logon(&self, client: Option<IpAddr>, logon: pb::NetworkLogon) -> BoxFuture<'_, pb::LogonVerdict> {
        Box::pin(self.0.pass_logon_on(client, logon))
    }

    fn provide_ids(&self, sids: Vec<Sid>) -> BoxFuture<'_, Result<(), String>> {
        Box::pin(async move { self.0.provide_ids(sids).await.map_err(|status| status.message().to_owned()) })
    }

    fn find_controller(&self, except: Vec<String>) -> BoxFuture<'_, Result<Controller, String>> {
        Box::pin(async move {
            let (_, wanted) = self.0.credentials(&self.0.applied()).ok_or("the cluster is in no domain")?;
            self.0.member.netlogon.locator.controller(&Wanted { except, ..wanted }).await
        })
    }

    fn translate(&self, accounts: Vec<String>) -> BoxFuture<'_, Result<Vec<pb::TranslatedAccount>, String>> {
        Box::pin(async move { self.0.ask_for_accounts(accounts).await.map_err(|status| status.message().to_owned()) })
    }
}

/// Why an answer of the leader is not the expected one.
fn problem(answer: Result<Response, Status>) -> String {
    answer.err().map_or_else(|| "it has answered another request".to_owned(), |status| status.message().to_owned())
}

fn not_leading() -> Status {
    Status::unavailable("the node does not lead")
}

fn not_joined() -> Status {
    Status::failed_precondition("the cluster has joined no domain: run tenure domain join")
}

/// The controllers that the catalog allows for an account.
fn wanted(catalog: &Catalog, account: &Account) -> Wanted {
    Wanted::of(account, Record::single(catalog, Kind::Domain).list("controllers"))
}

impl CatalogNode {
    /// Starts the leader's recurring work.
    pub(super) fn keep_membership(self: &Arc<Self>) {
        // A domain in the node's file needs the node even while the catalog is empty.
        if let Some(of_file) = self.front.as_ref().and_then(|front| front.domain.as_ref()) {
            of_file.set_membership(Membership { node: Some(Arc::new(ForUsers(Arc::clone(self)))), ..Membership::default() });
        }
        tokio::spawn(Arc::clone(self).keep_password());
        tokio::spawn(Arc::clone(self).keep_checking());
        tokio::spawn(Arc::clone(self).keep_copies());
    }

    pub(crate) fn leads(&self) -> bool {
        self.coordinator.leader().borrow().as_ref().is_some_and(|(leader, _)| *leader == self.config.node)
    }

    /// The domain that the node's SMB server uses.
    pub(super) fn domain_in_use(&self) -> Option<Domain> {
        self.front.as_ref().and_then(|front| front.users.domain().or_else(|| front.domain.clone()))
    }

    /// The keys and the controllers of the catalog's domain, or else of the one in the node's file.
    fn credentials(&self, catalog: &Catalog) -> Option<(Arc<Keytab>, Wanted)> {
        let of_catalog =
            keytab(catalog).map(|keys| (Arc::new(keys), Record::single(catalog, Kind::Domain).list("controllers").to_vec()));
        let of_file = || self.front.as_ref()?.domain.as_ref().map(|domain| (domain.keytab(), domain.config().controllers.clone()));
        let (keys, named) = of_catalog.or_else(of_file)?;
        let wanted = account(catalog)
            .map_or_else(|| Wanted { realm: keys.realm(), ..Wanted::default() }, |account| Wanted::of(&account, &[]));
        Some((keys, Wanted { named, ..wanted }))
    }

    /// Gives the SMB server the catalog's domain, and returns it. The loaded one stays if it can, because it remembers the tickets that it has seen.
    pub(super) fn follow_domain(&self, front: &Front, catalog: &Catalog) -> Option<Domain> {
        let (record, keys) = (Record::find(catalog, Kind::Domain, ""), keytab(catalog).map(Arc::new));
        let stored = catalog_files::store_domain(&self.config.data, record.as_ref().zip(keys.as_deref()));
        let loaded = stored.map_err(|error| error.to_string()).and_then(|()| {
            let Some(config) = catalog_files::domain(&self.config) else { return Ok(None) };
            match front.users.domain().filter(|domain| *domain.config() == config) {
                Some(domain) => domain.reload().map(|()| Some(domain)),
                None => Domain::load(config).map(Some),
            }
        });
        let domain = loaded.unwrap_or_else(|error| {
            tracing::error!(error, "cannot use the domain of the catalog; the previous settings stay in use, with the new keys");
            front.users.domain().filter(|_| record.is_some())
        });
        let node = || self.itself.upgrade().map(|node| Arc::new(ForUsers(node)) as Arc<dyn Node>);
        let ids = self.member.ids.map(catalog);
        if let Some(of_file) = &front.domain {
            of_file.set_membership(Membership { ids: Arc::clone(&ids), node: node(), ..Membership::default() });
        }
        let membership = Membership { account: account(catalog), keytab: keys, sid_map: sid_map(catalog), ids, node: node() };
        domain.inspect(|domain| domain.set_membership(membership))
    }

    /// Has the leader carry out a request that may be repeated.
    async fn ask_leader(self: &Arc<Self>, request: Request) -> Result<Response, Status> {
        let request = &request;
        self.at_leader(|address| async move {
            match address {
                None => self.lead(request.clone()).await,
                Some(address) => self.unless_deposed(self.ask_at(&address, request.clone())).await,
            }
        })
        .await
    }

    async fn ask_at(&self, address: &str, request: Request) -> Result<Response, Status> {
        let others = self.others.clone().within(WORK_WITHIN);
        let answer = others.ask_leader(address, pb::AskLeaderRequest { request: Some(request) }).await.map_err(status_of)?;
        answer.response.ok_or_else(|| Status::internal("no answer"))
    }

    /// Gives up a call to the leader when the leadership changes.
    async fn unless_deposed<T>(&self, call: impl Future<Output = Result<T, Status>>) -> Result<T, Status> {
        let mut leaders = self.coordinator.leader();
        leaders.mark_unchanged();
        tokio::select! {
            answer = call => answer,
            _ = leaders.changed() => Err(Status::deadline_exceeded("the leader has changed")),
        }
    }

    /// Makes a call with the leader's address, or with none if this node leads. The call is
    /// repeated for some seconds while it ends with `Unavailable` or `DeadlineExceeded`.
    async fn at_leader<T, F: Future<Output = Result<T, Status>>>(&self, call: impl Fn(Option<String>) -> F) -> Result<T, Status> {
        let mut deadline = None;
        loop {
            let leader = self.coordinator.leader().borrow().clone();
            let answer = match leader {
                None => Err(Status::unavailable("the cluster has no leader")),
                Some((leader, member)) => call((leader != self.config.node).then_some(member.address)).await,
            };
            let may_repeat =
                answer.as_ref().is_err_and(|status| matches!(status.code(), Code::Unavailable | Code::DeadlineExceeded));
            if !may_repeat || Instant::now() >= *deadline.get_or_insert_with(|| Instant::now() + LEADER_WITHIN) {
                return answer;
            }
            sleep(RETRY_PAUSE).await;
        }
    }

    /// Carries out `AskLeader`. The work goes on if the caller leaves, so that no call to a controller is cut off.
    async fn lead(self: &Arc<Self>, request: Request) -> Result<Response, Status> {
        if !self.leads() {
            return Err(not_leading());
        }
        let (node, is_logon) = (Arc::clone(self), matches!(request, Request::Logon(_)));
        let work = async move {
            Ok(match request {
                Request::Logon(logon) => Response::Logon(node.check_logon(&logon).await?),
                Request::Ids(wanted) => {
                    Response::Ids(node.extend_ids(wanted.sids.iter().filter_map(|sid| Sid::decode(sid)).collect()).await?)
                }
                Request::Describe(_) => Response::Describe(node.describe_domain().await),
                Request::Join(request) => Response::Join(node.take_join_step(request).await?),
                Request::ChangePassword(request) => Response::ChangePassword(node.change_password_on_command(request.id).await?),
            })
        };
        // A controller may have seen a logon whose task has ended early, so no node may repeat it.
        rpc::for_caller(Box::pin(work)).await.map_err(|status| if is_logon { Status::aborted(status.message()) } else { status })
    }
}

fn status_of(error: AdminError) -> Status {
    match error {
        AdminError::Unavailable(why) => Status::unavailable(why),
        AdminError::Unknown(why) => Status::deadline_exceeded(why),
        AdminError::Refused(why) => Status::failed_precondition(why),
        AdminError::Invalid(why) => Status::invalid_argument(why),
    }
}
