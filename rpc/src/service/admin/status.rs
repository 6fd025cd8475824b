//! The status, for the wire.

use std::time::{Duration, UNIX_EPOCH};

use raft::{Coordinator, Counts, Failover, MemberStatus, Role, Status, Times};

use crate::proto::v1 as pb;
use crate::server::ServeOptions;

/// What a node knows of the cluster and of itself.
pub(super) fn status_to(status: &Status, coordinator: &Coordinator, options: &ServeOptions) -> pb::StatusResponse {
    let Status {
        node,
        cluster,
        formed,
        leader,
        term,
        members,
        last_log,
        committed,
        applied,
        now_millis,
        hash,
        rule_level,
        rule_level_max,
        counts,
        survives_failures,
        voters_change,
    } = status;
    let (data_free_bytes, data_size_bytes) = options.disk().unwrap_or_default();
    pb::StatusResponse {
        node: node.get(),
        cluster: cluster.to_string(),
        formed: *formed,
        leader: leader.map(raft::NodeId::get),
        term: *term,
        members: members.iter().map(member_to).collect(),
        applied_index: applied.unwrap_or(0),
        committed_index: committed.unwrap_or(0),
        last_log_index: last_log.unwrap_or(0),
        log_time_ms: *now_millis,
        counts: Some(counts_to(counts)),
        state_hash: hash.to_string(),
        survives_failures: u32::try_from(*survives_failures).unwrap_or(u32::MAX),
        version: options.version.clone(),
        ready: true,
        serving: options.readiness.watch().borrow().to_string(),
        attached: options.activity.attached().into_iter().map(lease::ServerId::get).collect(),
        uptime_ms: millis(options.activity.begun().elapsed()),
        failover: coordinator.failover().map(failover_to),
        certificate_expires: options.tls.as_ref().map(|tls| tls.expires().duration_since(UNIX_EPOCH).unwrap_or_default().as_secs()),
        data_free_bytes,
        data_size_bytes,
        sync: Some(latency_to(coordinator.sync_gauge().times())),
        commit: Some(latency_to(&coordinator.commit_times())),
        grant: Some(latency_to(options.activity.grants())),
        rule_level: *rule_level,
        rule_level_max: *rule_level_max,
        voters_change: *voters_change,
        shares: options.shares.iter().flat_map(|shares| shares.statuses()).collect(),
        reports_shares: true,
        awaits_shares: options.shares.as_ref().is_some_and(|shares| shares.are_awaited()),
        drained_until_resume: options.readiness.is_drained_until_resume(),
        witness: options.witness.clone(),
        addresses: options.pool.iter().flat_map(|pool| pool.statuses()).collect(),
    }
}

fn failover_to(Failover { took, at }: Failover) -> pb::Failover {
    pb::Failover { took_ms: millis(took), ago_ms: millis(at.elapsed()) }
}

fn latency_to(times: &Times) -> pb::Latency {
    let micros = |share| u64::try_from(times.quantile(share).as_micros()).unwrap_or(u64::MAX);
    pb::Latency { count: times.count(), p50_us: micros(0.5), p99_us: micros(0.99) }
}

fn millis(duration: Duration) -> u64 {
    u64::try_from(duration.as_millis()).unwrap_or(u64::MAX)
}

/// A member.
fn member_to(member: &MemberStatus) -> pb::MemberStatus {
    let MemberStatus { node, member, role, matched, lag, reachable } = member;
    let role = match role {
        Role::Leader => pb::MemberRole::Leader,
        Role::Voter => pb::MemberRole::Voter,
        Role::Learner => pb::MemberRole::Learner,
    };
    pb::MemberStatus {
        node: node.get(),
        address: member.address.clone(),
        role: role.into(),
        matched_index: *matched,
        lag: *lag,
        reachable: *reachable,
    }
}

/// What the table holds.
fn counts_to(counts: &Counts) -> pb::Counts {
    let Counts { files, opens, adrift, locks, leases, breaking, parked, sessions, clients, servers, free_reads, free_writes } =
        *counts;
    pb::Counts {
        files: files as u64,
        opens: opens as u64,
        leases: leases as u64,
        breaking: breaking as u64,
        parked: parked as u64,
        sessions: sessions as u64,
        clients: clients as u64,
        servers: servers as u64,
        locks: locks as u64,
        adrift: adrift as u64,
        free_reads: free_reads as u64,
        free_writes: free_writes as u64,
    }
}
