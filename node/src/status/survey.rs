//! The cluster as all its nodes see it.

use std::collections::BTreeMap;
use std::time::Duration;

use lease::ServerId;
use raft::types::NodeId;
use rpc::proto::v1 as pb;
use tenure_sdk::{Admin, AdminError};

use super::addresses::MemberAddress;
use super::domain::DomainReport;
use super::fences::FenceReport;
use super::{ClusterReport, FailoverReport, MemberReport, Reach, ShareReport, TableReport, nodes};
use crate::exit::Failure;

/// How long a node may take before it counts as down.
const UP_WITHIN: Duration = Duration::from_secs(1);

/// Asks any node who the members are, then each of them how it is. What the leader says of the cluster counts, if it answers.
pub(crate) async fn survey(cluster: &Admin, timeout: Duration) -> Result<ClusterReport, Failure> {
    ask(cluster, timeout).await.map(|(report, _)| report)
}

/// The same, with what each node that is up says of itself.
pub(crate) async fn ask(cluster: &Admin, timeout: Duration) -> Result<(ClusterReport, BTreeMap<u64, pb::StatusResponse>), Failure> {
    let (first, addresses) = nodes::members(cluster).await.map_err(Failure::unanswered)?;
    let answers = nodes::statuses(&cluster.clone().within(UP_WITHIN.min(timeout)), &addresses).await;
    let answers: BTreeMap<u64, pb::StatusResponse> =
        answers.into_iter().filter_map(|(id, answer)| Some((id, answer.ok()?))).filter(|(id, answer)| answer.node == *id).collect();
    // Only the leader knows why a fence has failed. One of an older version has none.
    let leader = leader(&answers).and_then(|leader| Some((leader.node, addresses.get(&leader.node)?.clone())));
    let (quick, leaders) = (cluster.clone().within(UP_WITHIN.min(timeout)), leader.into_iter().collect::<BTreeMap<_, _>>());
    let (fencing, domain) = tokio::join!(nodes::fencing(&quick, &leaders), DomainReport::ask(&quick, leaders.values().next()));
    Ok((report(first, &answers, &fencing, domain), answers))
}

/// The node that says that it leads, in the newest term. A deposed leader that has not noticed yet is in an older one.
pub(crate) fn leader(answers: &BTreeMap<u64, pb::StatusResponse>) -> Option<&pb::StatusResponse> {
    answers.values().filter(|answer| answer.leader == Some(answer.node)).max_by_key(|answer| answer.term)
}

/// What the answers come to together.
pub(crate) fn report(
    first: pb::StatusResponse,
    answers: &BTreeMap<u64, pb::StatusResponse>,
    fencing: &BTreeMap<u64, Result<pb::DescribeFencingResponse, AdminError>>,
    domain: Option<DomainReport>,
) -> ClusterReport {
    let leader = leader(answers);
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
        fences: leader.and_then(|leader| fencing.get(&leader.node)?.as_ref().ok()).map(FenceReport::all).unwrap_or_default(),
        domain,
        table: TableReport {
            leases: counts.leases,
            breaks_in_flight: counts.breaking,
            parked_opens: counts.parked,
            opens: counts.opens,
            used_freely: counts.free_reads + counts.free_writes,
            files: counts.files,
            sessions: counts.sessions,
            clients: counts.clients,
            servers: counts.servers,
        },
        log_time_ms: known.log_time_ms,
    };
    report.sum_up(leader.map(Reach::of).unwrap_or_default());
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
        uptime_ms: answer.map(|answer| answer.uptime_ms),
        attached: answer.iter().flat_map(|answer| &answer.attached).map(|server| ServerId::new(*server).to_string()).collect(),
        shares: answer.iter().flat_map(|answer| &answer.shares).map(share_report).collect(),
        addresses: answer.iter().flat_map(|answer| &answer.addresses).filter_map(MemberAddress::of).collect(),
    }
}

fn share_report(share: &pb::ShareStatus) -> ShareReport {
    ShareReport { name: share.name.clone(), served: share.served, problems: share.problems.clone() }
}
