//! The cluster as a node sees it for its pages, probes and metrics.
//!
//! The node answers for itself from memory. A call to its own port can time out on a busy machine,
//! and the node would then report itself as down.

use std::collections::BTreeMap;
use std::sync::Arc;

use raft::types::NodeId;
use rpc::proto::v1 as pb;
use rpc::proto::v1::admin_service_server::AdminService as _;
use tenure_common::status::ClusterReport;
use tenure_common::status::domain::DomainReport;
use tenure_common::status::overview::{self, Overview};
use tenure_common::status::survey::{Answers, UP_WITHIN, report};
use tonic::{Request, Status};

use super::fencing::FenceNode;

#[derive(Debug, Clone)]
pub(super) struct Surveyor(pub(super) Arc<FenceNode>);

impl Surveyor {
    /// The address of each member, by its id.
    pub(super) async fn addresses(&self) -> Result<BTreeMap<u64, String>, Status> {
        Ok(self.0.catalog.members().await?.into_iter().map(|member| (member.node.get(), member.member.address)).collect())
    }

    /// This node's status, and the answers of all nodes.
    async fn answers(&self) -> Result<(pb::StatusResponse, Answers), Status> {
        let (node, mut others) = (&self.0.catalog, self.addresses().await?);
        let id = node.config.node.get();
        others.remove(&id);
        let mut answers = Answers::of_nodes(&node.others.clone().within(UP_WITHIN), &others).await;
        let service = rpc::own_admin_service(node.coordinator.clone(), &node.options);
        let own = service.status(Request::new(pb::StatusRequest {})).await?.into_inner();
        answers.statuses.insert(id, own.clone());
        answers.fencing.insert(id, self.0.describe().await);
        answers.shares.insert(id, node.summarize_shares());
        Ok((own, answers))
    }

    pub(super) async fn survey(&self) -> Result<ClusterReport, Status> {
        self.survey_with_clients().await.map(|(report, _)| report)
    }

    /// Also returns the number of SMB sessions and NFS clients of each node that answers, by its name.
    pub(super) async fn survey_with_clients(&self) -> Result<(ClusterReport, BTreeMap<String, u64>), Status> {
        let (own, answers) = self.answers().await?;
        let clients = answers.shares.iter().map(|(node, summary)| (NodeId::new(*node).to_string(), summary.sessions)).collect();
        let quick = self.0.catalog.others.clone().within(UP_WITHIN);
        Ok((report(own, &answers.with_domain(&quick, &self.addresses().await?).await), clients))
    }

    /// The number of reasons why the cluster is degraded. Only the leader counts them, so that a
    /// scrape of all nodes costs one survey.
    pub(super) async fn trouble_count(&self) -> Result<usize, Status> {
        if !self.0.catalog.leads() {
            return Ok(0);
        }
        let (own, answers) = self.answers().await?;
        // A new check of the domain for each scrape would load the controllers.
        let domain = DomainReport::of(self.0.catalog.domain_as_last_checked());
        let report = report(own, &Answers { domain, ..answers });
        Ok(report.health.troubles().len() + usize::from(report.survives_failures.is_none()))
    }

    pub(super) async fn overview(&self, sessions_max: usize) -> Result<Overview, Status> {
        let node = &self.0.catalog;
        Ok(overview::of_nodes(&node.others, &self.addresses().await?, Some(node.describe()), sessions_max).await)
    }
}
