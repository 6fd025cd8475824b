//! The sessions and open files of all nodes, for an administrator who manages them through one of the SMB servers.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

use files::{ClusterOpen, ClusterSession, Console};
use futures::future::{BoxFuture, join_all};
use lease::{OpenId, View};
use raft::{Consistency, MemberStatus};
use rpc::proto::v1 as pb;
use rpc::proto::v1::console_service_server::ConsoleService;
use smb::DIALECT_NAMES;
use tenure_catalog::quoted;
use tenure_sdk::AdminError;
use tonic::{Request, Response, Status};

use super::CatalogNode;
use super::service::{Answer, Service};

/// How long a node may take for a page, or to end sessions.
const ANSWER_WITHIN: Duration = Duration::from_secs(4);
const OPENS_PER_PAGE: u32 = 5000;
/// The opens that one listing may have of one node, and the sessions.
const LISTED_MAX: usize = 200_000;

#[derive(Debug)]
pub(super) struct ForAdministrators(pub(super) Arc<CatalogNode>);

fn sentence(status: &Status) -> String {
    status.message().to_owned()
}

impl CatalogNode {
    /// Asks each member. One that does not answer is left out, since it is most likely down and has no clients.
    async fn ask_all<T, F: Future<Output = Result<Vec<T>, AdminError>>>(
        &self,
        ask: impl Fn(MemberStatus) -> F,
    ) -> Result<Vec<T>, String> {
        let (members, mut all) = (self.members().await.map_err(|status| sentence(&status))?, Vec::new());
        for (member, answer) in members.iter().zip(join_all(members.iter().cloned().map(ask)).await) {
            match answer {
                Ok(entries) if entries.len() > LISTED_MAX => {
                    return Err(format!("{} has more than {LISTED_MAX}: name a user or a folder", member.node));
                }
                Ok(entries) => all.extend(entries),
                Err(error) => {
                    tracing::warn!(node = %member.node, %error, "a list for an administrator lacks the clients of a node");
                }
            }
        }
        Ok(all)
    }

    fn own_opens(&self, wanted: &pb::ListOwnOpensRequest) -> Vec<pb::OpenFile> {
        // A node may have very many.
        tokio::task::block_in_place(|| self.clients().map(|clients| clients.smb.opens(wanted)).unwrap_or_default())
    }

    async fn opens_of(&self, member: MemberStatus, wanted: &pb::ListOwnOpensRequest) -> Result<Vec<pb::OpenFile>, AdminError> {
        let (others, mut opens) = (self.others.clone().within(ANSWER_WITHIN), Vec::<pb::OpenFile>::new());
        loop {
            let request = pb::ListOwnOpensRequest {
                after: opens.last().map_or(0, |last| last.id),
                page_size: OPENS_PER_PAGE,
                ..wanted.clone()
            };
            let page = if member.node == self.config.node {
                self.own_opens(&request)
            } else {
                others.list_own_opens(&member.member.address, request).await?.opens
            };
            let is_last = page.len() < OPENS_PER_PAGE as usize;
            opens.extend(page);
            if is_last || opens.len() > LISTED_MAX {
                return Ok(opens);
            }
        }
    }

    /// The opens that wait for their client to reconnect.
    pub(crate) async fn kept_files(&self) -> Result<Vec<pb::OpenFile>, Status> {
        let kept = self
            .coordinator
            .look(Consistency::Linearizable, View::kept_opens)
            .await
            .map_err(|why| rpc::status::unavailable(&why))?;
        // The table knows a user of the domain by the SID.
        let users: Vec<String> = kept.iter().map(|open| open.user.as_deref().unwrap_or_default().to_owned()).collect();
        let names = match &self.options.names {
            Some(names) if !users.is_empty() => names.names(users.clone()).await,
            Some(_) | None => users.clone(),
        };
        let kept = kept.into_iter().zip(users.into_iter().zip(names)).filter_map(|(open, (user, name))| {
            let share = self.front.as_ref()?.shares.of_volume(open.file.volume)?.config();
            let (user, path) = (if name.is_empty() { user } else { name }, format!("{}\\{}", share.name, open.name));
            Some(pb::OpenFile { id: open.id.get(), user, path, access: open.access })
        });
        Ok(kept.collect())
    }

    async fn all_opens(&self, wanted: pb::ListOwnOpensRequest) -> Result<Vec<ClusterOpen>, String> {
        let live = self.ask_all(|member| self.opens_of(member, &wanted)).await?;
        let kept = self.kept_files().await.map_err(|status| sentence(&status))?.into_iter();
        let locks = self.coordinator.look(Consistency::Stale, View::lock_counts).await.map_err(|why| why.to_string())?;
        let by_id: BTreeMap<u64, pb::OpenFile> =
            kept.filter(|open| files::is_wanted(&wanted, open)).chain(live).map(|open| (open.id, open)).collect();
        Ok(by_id.into_iter().map(|(id, open)| (open, locks.get(&OpenId::new(id)).copied().unwrap_or_default())).collect())
    }

    pub(crate) async fn sessions_of(&self, member: MemberStatus) -> Result<Vec<ClusterSession>, AdminError> {
        let sessions = if member.node == self.config.node {
            self.clients().map(|clients| clients.smb.sessions(0, usize::MAX)).unwrap_or_default()
        } else {
            tenure_common::status::sessions::of_node(&self.others.clone().within(ANSWER_WITHIN), &member.member.address, LISTED_MAX)
                .await?
        };
        let is_of_smb = |session: &pb::SessionEntry| DIALECT_NAMES.iter().any(|(_, name)| *name == session.dialect);
        Ok(sessions.into_iter().filter(is_of_smb).map(|session| (member.node.get(), session)).collect())
    }

    async fn end_own(&self, sessions: &[u64]) {
        if let Some(clients) = self.clients() {
            clients.smb.end(sessions).await;
        }
    }

    pub(crate) async fn end_sessions(&self, sessions: &[ClusterSession]) -> Result<(), Status> {
        let others = self.others.clone().within(ANSWER_WITHIN);
        let end = async |member: MemberStatus| {
            let own: Vec<u64> =
                sessions.iter().filter(|(node, _)| *node == member.node.get()).map(|(_, session)| session.id).collect();
            if member.node == self.config.node {
                self.end_own(&own).await;
            } else if !own.is_empty() {
                let ended = others.end_own_sessions(&member.member.address, pb::EndOwnSessionsRequest { sessions: own }).await;
                ended.map_err(|error| Status::unavailable(format!("{}: {error}", member.node)))?;
            }
            Ok(())
        };
        join_all(self.members().await?.into_iter().map(end)).await.into_iter().collect()
    }
}

impl Console for ForAdministrators {
    fn sessions(&self) -> BoxFuture<'_, Result<Vec<ClusterSession>, String>> {
        Box::pin(self.0.ask_all(|member| self.0.sessions_of(member)))
    }

    fn opens(&self, wanted: pb::ListOwnOpensRequest) -> BoxFuture<'_, Result<Vec<ClusterOpen>, String>> {
        Box::pin(self.0.all_opens(wanted))
    }

    fn close(&self, open: pb::OpenFile, by: String) -> BoxFuture<'_, Result<(), String>> {
        let id = OpenId::new(open.id);
        let what = format!("close open {id} of {} on {}", quoted(&open.user), quoted(&open.path));
        Box::pin(async move {
            let closed = self.0.audited((what, by), move |node| async move { node.close(id).await }).await;
            closed.map(drop).map_err(|status| sentence(&status))
        })
    }

    fn end(&self, sessions: Vec<ClusterSession>, by: String) -> BoxFuture<'_, Result<(), String>> {
        const NAMED_MAX: usize = 20;
        let named: Vec<String> =
            sessions.iter().take(NAMED_MAX).map(|(_, one)| format!("{} at {}", quoted(&one.user), one.address)).collect();
        let what = format!("end {}: {}", tenure_common::output::count(sessions.len() as u64, "session"), named.join(", "));
        Box::pin(async move {
            let ended = self.0.audited((what, by), |node| async move { node.end_sessions(&sessions).await }).await;
            ended.map(drop).map_err(|status| sentence(&status))
        })
    }
}

#[tonic::async_trait]
impl ConsoleService for Service {
    async fn list_own_opens(&self, request: Request<pb::ListOwnOpensRequest>) -> Answer<pb::ListOwnOpensResponse> {
        let request = request.into_inner();
        let opens = self.0.own_opens(&pb::ListOwnOpensRequest { page_size: request.page_size.min(OPENS_PER_PAGE), ..request });
        Ok(Response::new(pb::ListOwnOpensResponse { opens }))
    }

    async fn end_own_sessions(&self, request: Request<pb::EndOwnSessionsRequest>) -> Answer<pb::EndOwnSessionsResponse> {
        self.0.end_own(&request.into_inner().sessions).await;
        Ok(Response::new(pb::EndOwnSessionsResponse {}))
    }
}
