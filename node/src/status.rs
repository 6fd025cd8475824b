//! The state of a running cluster: which node leads, how far the others lag, and how many failures it survives.
//!
//! The commands and the status page both ask the nodes through this module.

pub(crate) mod addresses;
pub(crate) mod domain;
pub(crate) mod fences;
pub(crate) mod file_path;
pub(crate) mod nodes;
pub(crate) mod overview;
pub(crate) mod session_traffic;
pub(crate) mod sessions;
pub(crate) mod survey;

use std::time::Duration;

use rpc::{ENDANGERS_DATA, HANGS, Ready};
use serde::Serialize;

use self::domain::DomainReport;
use self::fences::FenceReport;
use crate::output::{Report, count, roughly, table};

/// The cluster as one node sees it.
#[derive(Debug, Clone, PartialEq, Eq, Serialize)]
pub(crate) struct ClusterReport {
    /// The sentence that an operator reads first.
    pub(crate) summary: String,
    /// The cluster's id.
    pub(crate) cluster: String,
    /// The node that answered.
    pub(crate) answered_by: String,
    /// Whether that node belongs to a formed cluster.
    pub(crate) formed: bool,
    /// The leader, as `n2`.
    pub(crate) leader: Option<String>,
    /// The term.
    pub(crate) term: u64,
    /// How the leader came to lead, if it took over from another.
    pub(crate) failover: Option<FailoverReport>,
    /// How many voters may fail before the cluster stops; absent if nobody leads.
    pub(crate) survives_failures: Option<u64>,
    /// The members, in order of their ids.
    pub(crate) members: Vec<MemberReport>,
    /// The nodes that files wait for, or that the leader fences.
    pub(crate) fences: Vec<FenceReport>,
    /// The computer account, if the cluster is in a domain.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub(crate) domain: Option<DomainReport>,
    /// What the table holds.
    pub(crate) table: TableReport,
    /// Log time, in milliseconds.
    pub(crate) log_time_ms: u64,
}

/// One member.
#[derive(Debug, Clone, PartialEq, Eq, Serialize)]
pub(crate) struct MemberReport {
    /// Its id, as `n2`.
    pub(crate) node: String,
    /// Where it is reached.
    pub(crate) address: String,
    /// `leader`, `voter` or `learner`.
    pub(crate) role: String,
    /// Whether it answered.
    pub(crate) up: bool,
    /// The last position of the log in its table; absent if it does not answer.
    pub(crate) applied_index: Option<u64>,
    /// How many entries that is behind what the cluster has committed.
    pub(crate) lag: Option<u64>,
    /// The version that it runs.
    pub(crate) version: Option<String>,
    /// Whether it serves: `ready`, or why not.
    pub(crate) serving: Option<String>,
    /// How long it has been running, in milliseconds.
    pub(crate) uptime_ms: Option<u64>,
    /// The SMB servers that are attached to it, as `srv4`.
    pub(crate) attached: Vec<String>,
    /// The shares for which its configuration names a folder.
    pub(crate) shares: Vec<ShareReport>,
    /// The addresses of the pool in its configuration.
    pub(crate) addresses: Vec<addresses::MemberAddress>,
}

/// One share on one member.
#[derive(Debug, Clone, PartialEq, Eq, Serialize)]
pub(crate) struct ShareReport {
    /// The share's name.
    pub(crate) name: String,
    /// Clients can connect to it through this member.
    pub(crate) served: bool,
    /// Why it is not served. If it is served: warnings.
    pub(crate) problems: Vec<String>,
}

impl MemberReport {
    /// Whether an operator has drained it.
    pub(crate) fn is_drained(&self) -> bool {
        self.serving == Some(Ready::Drained.to_string())
    }
}

/// A node has taken leadership over.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize)]
pub(crate) struct FailoverReport {
    /// How long the leader before had been silent, in milliseconds.
    pub(crate) took_ms: u64,
    /// How long ago it was, in milliseconds.
    pub(crate) ago_ms: u64,
}

/// How much of each thing the table holds.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, Serialize)]
pub(crate) struct TableReport {
    /// Leases.
    pub(crate) leases: u64,
    /// Leases with a break in flight.
    pub(crate) breaks_in_flight: u64,
    /// Opens that wait for one.
    pub(crate) parked_opens: u64,
    /// Opens.
    pub(crate) opens: u64,
    /// Opens through which SMB servers read, or read and write, without asking.
    pub(crate) used_freely: u64,
    /// Files.
    pub(crate) files: u64,
    /// Sessions.
    pub(crate) sessions: u64,
    /// Clients.
    pub(crate) clients: u64,
    /// SMB servers.
    pub(crate) servers: u64,
}

/// How far the leader reaches, in its own words: operators may not reach every node that it does.
#[derive(Debug, Clone, Copy, Default)]
pub(crate) struct Reach {
    /// How many voters it hears of.
    pub(crate) heard: usize,
    /// How many may fail, while the voters are being changed.
    pub(crate) spare: Option<u64>,
}

/// How many voters may still fail: a majority of all voters must be left of those that are up.
pub(crate) fn survives(voters: usize, up: usize) -> Option<u64> {
    let quorum = voters / 2 + 1;
    up.checked_sub(quorum).and_then(|spare| u64::try_from(spare).ok())
}

impl ClusterReport {
    /// True if a node leads, no member is down, each serves its shares without a defect, each address of the pool has a node, and the domain accepts the cluster.
    pub(crate) fn is_healthy(&self) -> bool {
        self.survives_failures.is_some()
            && self.members.iter().all(|member| member.up)
            && self.without_share().is_empty()
            && self.with_problem(ENDANGERS_DATA).is_empty()
            && self.with_problem(HANGS).is_empty()
            && self.fences.is_empty()
            && self.pool().unheld().is_empty()
            && self.domain_headline().is_none()
    }

    fn domain_headline(&self) -> Option<&'static str> {
        self.domain.as_ref()?.headline
    }

    /// The members that do not serve one of their shares.
    fn without_share(&self) -> Vec<&str> {
        let lacks = |member: &&MemberReport| member.shares.iter().any(|share| !share.served);
        self.members.iter().filter(lacks).map(|member| member.node.as_str()).collect()
    }

    /// The members that report a share problem whose text begins with `start`.
    fn with_problem(&self, start: &str) -> Vec<&str> {
        let has_it = |member: &&MemberReport| {
            member.shares.iter().flat_map(|share| &share.problems).any(|problem| problem.starts_with(start))
        };
        self.members.iter().filter(has_it).map(|member| member.node.as_str()).collect()
    }

    /// A line for each problem that a member has with a share.
    pub(crate) fn share_problems(&self) -> Vec<String> {
        let mut lines = Vec::new();
        for MemberReport { node, shares, .. } in &self.members {
            for ShareReport { name, served, problems } in shares {
                let how = if *served { "has a warning about" } else { "does not serve" };
                for problem in problems {
                    lines.push(if problem.starts_with(ENDANGERS_DATA) || *served && problem.starts_with(HANGS) {
                        format!("BAD: {node} serves share '{name}', but {problem}")
                    } else {
                        format!("{node} {how} share '{name}': {problem}")
                    });
                }
            }
        }
        lines
    }

    /// How many voters answer.
    pub(crate) fn voters_up(&self) -> usize {
        self.members.iter().filter(|member| member.up && member.role != "learner").count()
    }

    /// The sentence for what is known.
    pub(crate) fn sum_up(&mut self, reach: Reach) {
        let voters: Vec<&MemberReport> = self.members.iter().filter(|member| member.role != "learner").collect();
        let up = voters.iter().filter(|member| member.up).count();
        let down: Vec<&str> = self.members.iter().filter(|member| !member.up).map(|member| member.node.as_str()).collect();
        let seen = survives(voters.len(), up);
        let survives = self.leader.as_ref().and_then(|_| seen.or_else(|| survives(voters.len(), reach.heard)));
        self.survives_failures = survives.map(|survives| survives.min(reach.spare.unwrap_or(u64::MAX)));
        self.summary = if !self.formed {
            format!("{} belongs to no cluster yet: it waits to be formed or added", self.answered_by)
        } else if let (Some(leader), Some(survives)) = (&self.leader, self.survives_failures) {
            let health = match down.join(" and ") {
                _ if self.is_healthy() => "Healthy".to_owned(),
                none if none.is_empty() && !self.fences.is_empty() => "Degraded".to_owned(),
                none if none.is_empty() && !self.with_problem(ENDANGERS_DATA).is_empty() => {
                    format!("Degraded, a share has a BAD mount on {}", self.with_problem(ENDANGERS_DATA).join(" and "))
                }
                none if none.is_empty() && self.without_share().is_empty() && self.pool().unheld().is_empty() => {
                    "Degraded".to_owned()
                }
                none if none.is_empty() && self.without_share().is_empty() => {
                    format!("Degraded, no node has {}", self.pool().unheld().join(" and "))
                }
                none if none.is_empty() => format!("Degraded, a share is not served by {}", self.without_share().join(" and ")),
                down if seen.is_some() => format!("Degraded, {down} down"),
                down => format!("Degraded, no answer here from {down}"),
            };
            let hung = self.with_problem(HANGS).join(" and ");
            let health = if hung.is_empty() { health } else { format!("{health}, the storage hangs on {hung}") };
            let health = self.fences.iter().fold(health, |health, fence| format!("{health}, {}", fence.headline()));
            let health = self.domain_headline().into_iter().fold(health, |health, headline| format!("{health}, {headline}"));
            let failures = match survives {
                0 => "survives no failure".to_owned(),
                number => format!("survives {}", count(number, "failure")),
            };
            let failover = self.failover.map_or_else(String::new, |FailoverReport { took_ms, ago_ms }| {
                format!(", last failover {} ago took {took_ms} ms", roughly(Duration::from_millis(ago_ms)))
            });
            format!(
                "{health}: {leader} leads in term {}, {up} of {} up, {failures}{failover}",
                self.term,
                count_voters(voters.len())
            )
        } else {
            // A leader does not notice at once that no node follows it any more.
            let leader =
                self.leader.as_ref().map_or_else(|| "no leader".to_owned(), |leader| format!("leader {leader} has no majority"));
            format!("Not serving: {leader}, {up} of {} up, and {} are needed", count_voters(voters.len()), voters.len() / 2 + 1)
        };
    }
}

fn count_voters(number: usize) -> String {
    count(u64::try_from(number).unwrap_or(u64::MAX), "voter")
}

fn or_dash<T: ToString>(value: Option<T>) -> String {
    value.map_or_else(|| "-".to_owned(), |value| value.to_string())
}

/// The members as a table.
fn listed(members: &[MemberReport]) -> String {
    let rows = members.iter().map(|member| {
        vec![
            member.node.clone(),
            member.address.clone(),
            match member.is_drained() {
                true => format!("{} (drained)", member.role),
                false if member.up => member.role.clone(),
                false => format!("{} (down)", member.role),
            },
            or_dash(member.applied_index),
            or_dash(member.lag),
            or_dash(member.version.as_ref()),
        ]
    });
    table(&["NODE", "ADDRESS", "ROLE", "APPLIED#", "LAG#", "VERSION"], rows)
}

/// See `tenure member list`.
#[derive(Debug, Clone, PartialEq, Eq, Serialize)]
pub(crate) struct MembersReport {
    members: Vec<MemberReport>,
    /// The report of a node that belongs to no cluster yet.
    #[serde(skip)]
    summary: String,
}

impl From<ClusterReport> for MembersReport {
    fn from(ClusterReport { members, summary, .. }: ClusterReport) -> MembersReport {
        MembersReport { members, summary }
    }
}

impl Report for MembersReport {
    fn for_people(&self) -> String {
        if self.members.is_empty() { self.summary.clone() } else { listed(&self.members) }
    }
}

impl Report for ClusterReport {
    fn for_people(&self) -> String {
        let mut members = listed(&self.members);
        let problems: Vec<String> = self
            .fences
            .iter()
            .map(ToString::to_string)
            .chain(self.domain.iter().filter_map(|domain| domain.problem.clone()))
            .chain(self.share_problems())
            .collect();
        if !problems.is_empty() {
            members = format!("{members}\n\n{}", problems.join("\n"));
        }
        let held = &self.table;
        format!(
            "{}\n\n{members}\n\n{} on {}, {} in flight, {} parked; {} in {} of {} on {}",
            self.summary,
            count(held.leases, "lease"),
            count(held.files, "file"),
            count(held.breaks_in_flight, "break"),
            count(held.parked_opens, "open"),
            count(held.opens, "open"),
            count(held.sessions, "session"),
            count(held.clients, "client"),
            count(held.servers, "SMB server"),
        )
    }
}

#[cfg(test)]
mod tests;
