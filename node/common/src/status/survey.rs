//! The cluster as all its nodes see it.

use std::collections::BTreeMap;
use std::time::Duration;

use futures::future::{OptionFuture, join, join_all};
use lease::ServerId;
use raft::types::NodeId;
use rpc::proto::v1 as pb;
use tenure_sdk::{Admin, AdminError};

use super::addresses::MemberAddress;
use super::domain::DomainReport;
use super::fences::FenceReport;
use super::health::{Finding, Health};
use super::shares::ClusterShare;
use super::{ClusterReport, FailoverReport, MemberReport, Reach, ShareReport, TableReport, nodes};
use crate::exit::Failure;

/// How long a node may take before it counts as down.
pub const UP_WITHIN: Duration = Duration::from_secs(1);

/// The answers of the nodes that are up, by the nodes' ids.
#[derive(Debug, Clone, Default)]
pub struct Answers {
    pub statuses: BTreeMap<u64, pb::StatusResponse>,
    pub fencing: BTreeMap<u64, pb::DescribeFencingResponse>,
    pub shares: BTreeMap<u64, pb::SummarizeSharesResponse>,
    pub domain: Option<DomainReport>,
    /// The warning that the leader has failed to describe the domain.
    pub domain_warning: Option<Finding>,
    /// Why a node that is up has not described its fences or its space.
    pub incomplete: BTreeMap<u64, String>,
}

impl Answers {
    /// Asks these nodes at once.
    pub async fn of_nodes(cluster: &Admin, addresses: &BTreeMap<u64, String>) -> Answers {
        let ask = |id: u64, address: String| async move {
            // Another node may have taken the address over.
            let status = cluster.status_of(&address).await.ok().filter(|status| status.node == id)?;
            // An older node may not know the further calls, and would log them as an intrusion.
            let is_current = status.rule_level_max >= lease::SERVING_SINCE;
            let has_shares = is_current && !status.shares.is_empty();
            let fencing = OptionFuture::from(is_current.then(|| cluster.describe_fencing(&address, pb::DescribeFencingRequest {})));
            let shares = OptionFuture::from(has_shares.then(|| cluster.summarize_shares(&address, pb::SummarizeSharesRequest {})));
            Some((join(fencing, shares).await, status))
        };
        let asked: Vec<_> = addresses.iter().map(|(id, address)| ask(*id, address.clone())).collect();
        let mut answers = Answers::default();
        for ((fencing, shares), status) in join_all(asked).await.into_iter().flatten() {
            let (id, fencing, shares) = (status.node, fencing.transpose(), shares.transpose());
            // A refusal means that the caller may not make the call.
            let mut errors = fencing.as_ref().err().into_iter().chain(shares.as_ref().err());
            if let Some(error) = errors.find(|error| status.formed && !matches!(error, AdminError::Refused(_))) {
                answers.incomplete.insert(id, Failure::unanswered(error.clone()).to_string());
            }
            answers.fencing.extend(fencing.ok().flatten().map(|fencing| (id, fencing)));
            answers.shares.extend(shares.ok().flatten().map(|shares| (id, shares)));
            answers.statuses.insert(id, status);
        }
        answers
    }

    /// Adds the leader's report on the domain.
    pub async fn with_domain(self, cluster: &Admin, addresses: &BTreeMap<u64, String>) -> Answers {
        let Some((node, address)) = leader(&self.statuses).and_then(|leader| addresses.get_key_value(&leader.node)) else {
            return self;
        };
        match cluster.describe_domain(address, pb::DescribeDomainRequest {}).await {
            Ok(described) => Answers { domain: DomainReport::of(described), ..self },
            Err(error) => Answers { domain_warning: Finding::of_failed_call(*node, "the domain", error), ..self },
        }
    }
}

/// Asks any node who the members are, then each of them how it is. What the leader says of the cluster counts, if it answers.
pub async fn survey(cluster: &Admin, timeout: Duration) -> Result<ClusterReport, Failure> {
    ask(cluster, timeout).await.map(|(report, _)| report)
}

/// The same, with what each node that is up says of itself.
pub async fn ask(cluster: &Admin, timeout: Duration) -> Result<(ClusterReport, BTreeMap<u64, pb::StatusResponse>), Failure> {
    let Survey { report, answers, .. } = Survey::take(cluster, UP_WITHIN.min(timeout)).await?;
    Ok((report, answers.statuses))
}

/// A command's survey, with the means to ask the same nodes more.
pub struct Survey {
    pub report: ClusterReport,
    pub answers: Answers,
    /// The addresses of the nodes that have answered.
    pub addresses: BTreeMap<u64, String>,
    /// A client that is connected to these nodes.
    pub connected: Admin,
}

impl Survey {
    pub async fn take(cluster: &Admin, up_within: Duration) -> Result<Survey, Failure> {
        let (first, mut addresses) = nodes::members(cluster).await.map_err(Failure::unanswered)?;
        let connected = cluster.clone().keeping_connections().within(up_within);
        let answers = Answers::of_nodes(&connected, &addresses).await.with_domain(&connected, &addresses).await;
        addresses.retain(|node, _| answers.statuses.contains_key(node));
        Ok(Survey { report: report(first, &answers), answers, addresses, connected })
    }
}

/// The node that says that it leads, in the newest term. A deposed leader that has not noticed yet is in an older one.
pub fn leader(answers: &BTreeMap<u64, pb::StatusResponse>) -> Option<&pb::StatusResponse> {
    answers.values().filter(|answer| answer.leader == Some(answer.node)).max_by_key(|answer| answer.term)
}

/// Combines the answers. Without a leader, `first` names the members.
pub fn report(first: pb::StatusResponse, all: &Answers) -> ClusterReport {
    let (answers, leader) = (&all.statuses, leader(&all.statuses));
    let own_clients = all.shares.values().filter(|node| node.has_internal_session).count() as u64;
    let known = leader.cloned().unwrap_or(first);
    let committed = answers.values().map(|answer| answer.committed_index).max().unwrap_or(known.committed_index);
    let members = known.members.iter().map(|member| member_report(member, answers.get(&member.node), committed)).collect();
    let counts = known.counts.unwrap_or_default();
    let mut report = ClusterReport {
        summary: String::new(),
        cluster: known.cluster,
        answered_by: NodeId::new(known.node).to_string(),
        formed: known.formed,
        leader: leader.map(|leader| NodeId::new(leader.node).to_string()),
        term: known.term,
        failover: known.failover.map(|failover| FailoverReport { took_ms: failover.took_ms, ago_ms: failover.ago_ms }),
        survives_failures: None,
        members,
        shares: ClusterShare::all(all),
        // Only the leader knows why a fence has failed.
        fences: leader.and_then(|leader| all.fencing.get(&leader.node)).map(FenceReport::all).unwrap_or_default(),
        domain: all.domain.clone(),
        health: Health::default(),
        table: TableReport {
            leases: counts.leases,
            breaks_in_flight: counts.breaking,
            parked_opens: counts.parked,
            opens: counts.opens,
            used_freely: counts.free_reads + counts.free_writes,
            files: counts.files,
            sessions: counts.sessions.saturating_sub(own_clients),
            clients: counts.clients.saturating_sub(own_clients),
            servers: counts.servers,
        },
        log_time_ms: known.log_time_ms,
    };
    report.sum_up(leader.map(Reach::of).unwrap_or_default(), all);
    report
}

impl Reach {
    /// The state of the voters, as the leader reports it.
    fn of(leader: &pb::StatusResponse) -> Reach {
        let voters = leader.members.iter().filter(|member| member.role() != pb::MemberRole::Learner);
        Reach {
            heard: voters.filter(|member| member.reachable == Some(true)).count(),
            spare: leader.voters_change.then_some(leader.survives_failures.into()),
        }
    }
}

fn member_report(member: &pb::MemberStatus, answer: Option<&pb::StatusResponse>, committed: u64) -> MemberReport {
    let role = match member.role() {
        pb::MemberRole::Learner => "learner",
        pb::MemberRole::Leader if answer.is_some_and(|answer| answer.leader == Some(answer.node)) => "leader",
        pb::MemberRole::Voter | pb::MemberRole::Leader | pb::MemberRole::Unspecified => "voter",
    };
    MemberReport {
        node: NodeId::new(member.node).to_string(),
        address: member.address.clone(),
        role: role.to_owned(),
        up: answer.is_some(),
        applied_index: answer.map(|answer| answer.applied_index),
        lag: answer.map(|answer| committed.saturating_sub(answer.applied_index)),
        version: answer.map(|answer| answer.version.clone()),
        serving: answer.map(|answer| answer.serving.clone()),
        drained_until_resume: answer.is_some_and(|answer| answer.drained_until_resume),
        uptime_ms: answer.map(|answer| answer.uptime_ms),
        attached: answer.iter().flat_map(|answer| &answer.attached).map(|server| ServerId::new(*server).to_string()).collect(),
        shares: answer.iter().flat_map(|answer| &answer.shares).map(share_report).collect(),
        addresses: answer.iter().flat_map(|answer| &answer.addresses).filter_map(MemberAddress::of).collect(),
    }
}

fn share_report(share: &pb::ShareStatus) -> ShareReport {
    ShareReport { name: share.name.clone(), served: share.served, problems: share.problems.clone() }
}
