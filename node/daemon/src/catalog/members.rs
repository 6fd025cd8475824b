//! Asks all members about a change: before it whether they can follow it, and after it whether they do.

use std::sync::Arc;
use std::time::Duration;

use futures::future::join_all;
use lease::ServerInfo;
use raft::types::NodeId;
use raft::{Consistency, MemberStatus};
use rpc::proto::v1 as pb;
use tenure_catalog::{Draft, Kind, Record, Refusal};
use tenure_sdk::AdminError;
use tokio::time::{Instant, sleep, timeout};
use tonic::Status;

use super::CatalogNode;

/// How long a change waits for a member that serves clients. One that is cut off from the log stops serving sooner.
const ANSWER_WITHIN: Duration = Duration::from_secs(12);
/// How long it waits for a member that serves none. That member catches up before it serves again.
const IDLE_ANSWER_WITHIN: Duration = Duration::from_millis(300);
/// A member that is cut off has stopped serving after this time.
const STOPS_WITHIN: Duration = Duration::from_secs(8);
const RETRY_PAUSE: Duration = Duration::from_millis(100);
/// Warnings about shares in one answer.
const PROBLEMS_MAX: usize = 50;

/// The outcome of a call to a member.
enum Heard<T> {
    Answer(T),
    /// It has not answered, and serves no client.
    Idle,
    /// It has not answered, and may serve clients.
    Silent,
}

impl CatalogNode {
    pub(crate) async fn members(&self) -> Result<Vec<MemberStatus>, Status> {
        self.coordinator.status().await.map(|status| status.members).map_err(|why| rpc::status::unavailable(&why))
    }

    /// Repeats a call to a member until that answers, or its SMB server has left the table.
    async fn ask<T, F: Future<Output = Result<T, AdminError>>>(
        &self,
        (node, members): (NodeId, &Arc<[NodeId]>),
        call: impl Fn() -> F,
    ) -> Heard<T> {
        let answered = async {
            loop {
                match call().await {
                    Ok(answer) => return answer,
                    Err(error) => {
                        tracing::debug!(%node, %error, "a member has not answered a question about the catalog");
                    }
                }
                sleep(RETRY_PAUSE).await;
            }
        };
        let idle = async {
            sleep(IDLE_ANSWER_WITHIN).await;
            let begun = Instant::now();
            while self.may_serve(node, Arc::clone(members), begun.elapsed() < STOPS_WITHIN).await {
                sleep(RETRY_PAUSE).await;
            }
        };
        let heard = async {
            tokio::select! {
                answer = answered => Heard::Answer(answer),
                () = idle => Heard::Idle,
            }
        };
        timeout(ANSWER_WITHIN, heard).await.unwrap_or(Heard::Silent)
    }

    /// True while the table counts the member's SMB server as alive. By default that server has the member's number.
    ///
    /// If the table knows no such server, `smb.server` may name another. With `any_other`, each server that has no member's number counts then.
    pub(crate) async fn may_serve(&self, node: NodeId, members: Arc<[NodeId]>, any_other: bool) -> bool {
        let coordinator = self.coordinator.clone();
        let is_alive = move |state: &lease::State| {
            let is_of = |server: &ServerInfo, node: NodeId| server.id.get() == node.get();
            let is_other = |server: ServerInfo| server.until.is_some() && !members.iter().any(|member| is_of(&server, *member));
            state
                .servers()
                .find(|server| is_of(server, node))
                .map_or_else(|| any_other && state.servers().any(is_other), |own| own.until.is_some())
        };
        // In a task of its own, because openraft logs an error for a question that is given up.
        !matches!(tokio::spawn(async move { coordinator.read(Consistency::Stale, is_alive).await }).await, Ok(Ok(false)))
    }

    /// Fails if a member that answers cannot follow these records. Returns warnings.
    pub(super) async fn check_with_members(self: &Arc<Self>, records: Vec<Record>, draft: &Draft) -> Result<Vec<String>, Status> {
        let needs_server = records.iter().any(|record| record.kind == Kind::Address || record.text("path").is_some());
        let records = Some(pb::CatalogRecords { records: records.into_iter().map(Record::into_message).collect() });
        let (files_imported, replaced) = (draft.files_imported(), draft.replaced_shares());
        let (request, others) =
            (&pb::CheckChangeRequest { records, files_imported, replaced }, &self.others.clone().within(ANSWER_WITHIN));
        let members = self.members().await?;
        let ids = &members.iter().map(|member| member.node).collect();
        let ask = |member: MemberStatus| async move {
            let heard = if member.node == self.config.node {
                Heard::Answer(self.check_change(request.clone()).await)
            } else {
                self.ask((member.node, ids), || others.check_change(&member.member.address, request.clone())).await
            };
            if let Heard::Answer(answer) = heard { Some((member.node, answer)) } else { None }
        };
        let answers: Vec<_> = join_all(members.into_iter().map(ask)).await.into_iter().flatten().collect();
        if let Some((node, answer)) = answers.iter().find(|(_, answer)| !answer.refusal.is_empty()) {
            return Err(Refusal::Conflict(format!("on {node}, {}", answer.refusal)).into());
        }
        let is_unserved = needs_server && answers.iter().all(|(_, answer)| !answer.serves_smb);
        Ok(is_unserved
            .then(|| "no node that has answered runs an SMB server: set smb.listen in their configurations".to_owned())
            .into_iter()
            .collect())
    }

    /// Waits until each member follows the catalog, or serves no client. Returns their problems, and the members that may lag behind.
    pub(crate) async fn await_members(&self, request: pb::AwaitCatalogRequest) -> (Vec<String>, Vec<String>) {
        let (request, others) = (&request, &self.others.clone().within(ANSWER_WITHIN));
        let Ok(members) = self.members().await else { return (Vec::new(), vec!["another node".to_owned()]) };
        let ids = &members.iter().map(|member| member.node).collect();
        let ask = |member: MemberStatus| async move {
            let heard = if member.node == self.config.node {
                self.await_catalog(request.clone()).await.map_or(Heard::Silent, Heard::Answer)
            } else {
                self.ask((member.node, ids), || others.await_catalog(&member.member.address, request.clone())).await
            };
            (member.node, heard)
        };
        let (mut problems, mut lagging) = (Vec::new(), Vec::new());
        for (node, heard) in join_all(members.into_iter().map(ask)).await {
            match heard {
                Heard::Answer(answer) => problems.extend(answer.problems.into_iter().map(|problem| format!("{node} {problem}"))),
                Heard::Idle => {}
                Heard::Silent => lagging.push(node.to_string()),
            }
        }
        problems.truncate(PROBLEMS_MAX);
        (problems, lagging)
    }
}
