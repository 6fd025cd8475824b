//! The leader extends the id map: it gives out the slots of `autorid`, and copies the ids of `ad` from the directory.
//!
//! Both go through the log. So all nodes have the same numbers, and keep them while no controller answers.

use std::collections::BTreeSet;
use std::sync::Arc;
use std::time::Duration;

use futures::FutureExt as _;
use futures::future::{BoxFuture, Shared};
use identity::Sid;
use identity::domain::idmap::IdMap;
use identity::domain::{Query, SidType};
use identity::unix::UnixId;
use lease::Catalog;
use parking_lot::Mutex;
use rpc::proto::v1 as pb;
use rpc::proto::v1::ask_leader_request::Request;
use rpc::proto::v1::ask_leader_response::Response;
use tenure_catalog::{Draft, HostIds, Kind, id_map, quoted};
use tenure_domain::ids_in_directory;
use tokio::sync::Semaphore;
use tokio::time::{Instant, sleep};
use tonic::Status;

use super::{CatalogNode, ROUND, problem};
use crate::catalog::aside;

const COPY_EVERY: Duration = Duration::from_secs(300);
/// After a failure, no logon waits for the directory for this time.
const FAILURE_LASTS: Duration = Duration::from_secs(15);
/// The searches that run at a time, and the accounts in one lookup of an operator.
const SEARCHES_MAX: usize = 4;
const LOOKUPS_MAX: usize = 10_000;
const DOMAIN_USERS: u32 = 513;

#[derive(Debug)]
pub(super) struct Ids {
    /// The last id map, with its catalog. A large one takes long to read.
    known: Mutex<(Catalog, Arc<IdMap>)>,
    searches: Semaphore,
    failure: Mutex<Option<(Instant, String)>>,
    /// Collects the SIDs for this node's next request to the leader.
    next: Mutex<Option<Batch>>,
    /// Limits this node's requests that are under way.
    requests: Semaphore,
}

/// One request to the leader for the SIDs of several clients.
#[derive(Debug)]
struct Batch {
    sids: BTreeSet<Sid>,
    outcome: Shared<BoxFuture<'static, Result<(), Status>>>,
}

impl Default for Ids {
    fn default() -> Ids {
        let (known, failure, next) = Default::default();
        Ids { known, searches: Semaphore::new(SEARCHES_MAX), failure, next, requests: Semaphore::new(SEARCHES_MAX) }
    }
}

impl Ids {
    pub(super) fn map(&self, catalog: &Catalog) -> Arc<IdMap> {
        let (of, map) = self.known.lock().clone();
        if ![Kind::Idmap, Kind::DirectoryIds].iter().any(|kind| catalog.may_differ(&of, *kind as u8)) {
            return map;
        }
        let map = tokio::task::block_in_place(|| id_map(catalog)).map_or_else(
            |why| {
                tracing::error!(why, "cannot use the id map of the catalog; the previous one stays in use");
                map
            },
            Arc::new,
        );
        *self.known.lock() = (catalog.clone(), Arc::clone(&map));
        map
    }
}

/// The machine's own accounts. Its name service is not asked, since that may list the domain's. It blocks.
pub(in crate::catalog) fn host_ids() -> HostIds {
    // A container may have neither file.
    let texts =
        ["/etc/passwd", "/etc/group"].map(|file| String::from_utf8_lossy(&std::fs::read(file).unwrap_or_default()).into_owned());
    let account = |line: &str| Some((line.split(':').nth(2)?.parse().ok()?, line.split(':').next()?.to_owned()));
    texts.iter().flat_map(|text| text.lines().filter_map(account)).collect()
}

impl CatalogNode {
    /// Has the leader extend the id map for these SIDs, or for the whole of the cluster's own domain. Returns the version of the catalog afterwards.
    pub(in crate::catalog) async fn ask_for_ids(self: &Arc<Self>, sids: &[Sid]) -> Result<u64, Status> {
        match self.ask_leader(Request::Ids(pb::WantedIds { sids: sids.iter().map(|sid| sid.as_bytes().to_vec()).collect() })).await
        {
            Ok(Response::Ids(version)) => Ok(version),
            other => Err(Status::failed_precondition(problem(other))),
        }
    }

    /// Ends when this node's id map has these SIDs, as far as the leader can give them ids. A burst
    /// of logons shares a few requests.
    pub(super) fn provide_ids(self: &Arc<Self>, sids: Vec<Sid>) -> Shared<BoxFuture<'static, Result<(), Status>>> {
        let mut next = self.member.ids.next.lock();
        let batch = next.get_or_insert_with(|| {
            let outcome = Arc::clone(self).send_batch().boxed().shared();
            // The node must not stop between two steps of a change when the clients give up.
            tokio::spawn(outcome.clone());
            Batch { sids: BTreeSet::new(), outcome }
        });
        batch.sids.extend(sids);
        batch.outcome.clone()
    }

    async fn send_batch(self: Arc<Self>) -> Result<(), Status> {
        let _place = self.member.ids.requests.acquire().await;
        let sids: Vec<Sid> = self.member.ids.next.lock().take().into_iter().flat_map(|batch| batch.sids).collect();
        let version = self.ask_for_ids(&sids).await?;
        self.await_catalog(pb::AwaitCatalogRequest { version, shares: Vec::new() }).await.map(drop)
    }

    /// The SID of the cluster's own domain.
    pub(in crate::catalog) async fn own_domain(&self) -> Option<Sid> {
        if let Some(account) = tenure_catalog::account(&self.applied()) {
            return Some(account.sid);
        }
        let domain = self.domain_in_use()?;
        domain.find(&[Query::of_name(&domain.realm())]).await;
        domain.identity().1
    }

    pub(super) async fn extend_ids(&self, sids: Vec<Sid>) -> Result<u64, Status> {
        let (mut catalog, is_whole) = (self.newest().await?, sids.is_empty());
        let map = self.member.ids.map(&catalog);
        let own = if is_whole { self.own_domain().await.and_then(|domain| domain.with(DOMAIN_USERS)) } else { None };
        let (in_directory, others): (Vec<Sid>, Vec<Sid>) =
            sids.into_iter().chain(own).filter(|sid| map.lacks(sid)).partition(|sid| map.is_in_directory(sid));
        // The SIDs may be those of several users, so a failure of one scheme must not skip the
        // other.
        let mut assigned = Ok(catalog.clone());
        if !others.is_empty() {
            assigned = self.edit_ids(move |draft| Ok(draft.assign_slots(&others, &host_ids())?)).await;
        }
        if is_whole && map.uses_directory() {
            catalog = self.copy_ids(&[]).await?;
        } else if !in_directory.is_empty() {
            catalog = self.copy_ids(&in_directory).await?;
        }
        Ok(catalog.version().max(assigned?.version()))
    }

    async fn edit_ids(&self, edit: impl Fn(&mut Draft) -> Result<(), Status> + Send + Sync + 'static) -> Result<Catalog, Status> {
        let edit = Arc::new(edit);
        let prepare = |mut draft: Draft| {
            let edit = Arc::clone(&edit);
            async move { aside(move || edit(&mut draft).map(|()| (draft, ()))).await? }
        };
        Ok(self.transact(rand::random(), prepare).await?.0)
    }

    /// Copies the ids of these accounts from the directory, or of all if none is named.
    async fn copy_ids(&self, sids: &[Sid]) -> Result<Catalog, Status> {
        let (ids, are_all) = (&self.member.ids, sids.is_empty());
        let failed =
            |why: &str| Status::failed_precondition(format!("the leader cannot read uids and gids from the directory: {why}"));
        let turn = ids.searches.acquire().await;
        if let Some((_, why)) = ids.failure.lock().as_ref().filter(|(since, _)| !are_all && since.elapsed() < FAILURE_LASTS) {
            return Err(failed(why));
        }
        let search = async {
            let (keys, wanted) = self.credentials(&self.applied()).ok_or("the cluster is in no domain")?;
            ids_in_directory(&self.member.netlogon.locator.logged_on(&wanted, &keys).await?, sids).await
        };
        let found = search.await;
        drop(turn);
        *ids.failure.lock() = found.as_ref().err().map(|why| (Instant::now(), why.clone()));
        let found = found.map_err(|why| failed(&why))?;
        let store = move |draft: &mut Draft| {
            draft.store_copies(found.clone(), are_all);
            Ok(())
        };
        self.edit_ids(store).await
    }

    /// Runs until the process ends. It brings changed and removed numbers into the catalog.
    pub(super) async fn keep_copies(self: Arc<Self>) {
        let mut next = Instant::now();
        loop {
            sleep(ROUND).await;
            if self.leads() && Instant::now() >= next && self.member.ids.map(&self.applied()).uses_directory() {
                let copied = self
                    .copy_ids(&[])
                    .await
                    .inspect_err(|status| tracing::warn!("{}; the last ones stay in use", status.message()));
                next = Instant::now() + if copied.is_ok() { COPY_EVERY } else { COPY_EVERY / 5 };
            }
        }
    }

    /// Carries out `LookUpIds`. It changes nothing, so an account whose slot is not given out yet has no id.
    pub(super) async fn look_up_ids(&self, accounts: &[String]) -> Result<Vec<pb::AccountIds>, Status> {
        if accounts.len() > LOOKUPS_MAX {
            return Err(Status::invalid_argument(format!("accounts: at most {LOOKUPS_MAX} can be looked up at once")));
        }
        let map = self.member.ids.map(&self.newest().await?);
        let query = |text: &String| {
            // Unicode would turn the user weiß into the user WEISS.
            let text = text.trim().to_ascii_uppercase();
            match text.split_once([':', '=']).and_then(|(kind, number)| Some((kind, number.parse().ok()?))) {
                Some(("UID", uid)) => map.sid(UnixId::User(uid)).map(Query::Sid),
                Some(("GID", gid)) => map.sid(UnixId::Group(gid)).map(Query::Sid),
                _ => Some(text.parse().map_or_else(|_| Query::of_name(&text), Query::Sid)),
            }
        };
        let queries: Vec<Option<Query>> = accounts.iter().map(query).collect();
        let mut found = Vec::new();
        if let Some(domain) = self.domain_in_use() {
            for queries in queries.iter().flatten().cloned().collect::<Vec<_>>().chunks(500) {
                for (query, named) in queries.iter().zip(domain.find(queries).await) {
                    if let (Query::Name { name, .. }, None, Some(why)) = (query, &named, domain.lookup_problem(query)) {
                        return Err(Status::failed_precondition(format!("cannot look up {} in its domain: {why}", quoted(name))));
                    }
                    found.push(named);
                }
            }
        }
        let mut found = found.into_iter();
        let entry = |query: Option<Query>| {
            let (query, named) = query.map(|query| (query, found.next().flatten()))?;
            let sid = if let Query::Sid(sid) = query { sid } else { named.as_ref()?.sid.clone() };
            let is_group = named.as_ref().is_some_and(|named| named.kind != SidType::User);
            let id = |as_user| map.ids(&sid).into_iter().find(|id| id.is_user() == as_user).map(UnixId::number);
            let name = named.map(|named| format!("{}\\{}", named.domain, named.name)).unwrap_or_default();
            Some(pb::AccountIds { name, uid: id(true).filter(|_| !is_group), gid: id(false), sid: sid.to_string() })
        };
        Ok(queries.into_iter().map(entry).map(Option::unwrap_or_default).collect())
    }
}
