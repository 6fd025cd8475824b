//! The state of a running cluster: its shares, its nodes, and how many failures it survives.
//!
//! The commands and the status page both ask the nodes through this module.

pub mod addresses;
pub mod audit;
pub mod domain;
pub mod drain;
pub mod fences;
pub mod file_path;
pub mod hashes;
pub mod health;
pub mod leases;
pub mod nodes;
pub mod overview;
pub mod past;
pub mod session_traffic;
pub mod sessions;
pub mod shares;
pub mod survey;
pub mod tasks;
pub mod unfenced;

use std::time::Duration;

use rpc::Ready;
use serde::Serialize;

use self::domain::DomainReport;
use self::fences::FenceReport;
use self::health::{Health, Verdict};
use self::shares::ClusterShare;
use self::survey::Answers;
use crate::exit::Failure;
use crate::output::{Report, count, roughly, some_of, table};

/// The cluster as one node sees it.
#[derive(Debug, Clone, PartialEq, Eq, Serialize)]
pub struct ClusterReport {
    /// The sentence that an operator reads first.
    pub summary: String,
    /// The cluster's id.
    pub cluster: String,
    /// The node that answered.
    pub(crate) answered_by: String,
    /// Whether that node belongs to a formed cluster.
    pub formed: bool,
    /// The leader, as `n2`.
    pub leader: Option<String>,
    /// The term.
    pub term: u64,
    /// How the leader came to lead, if it took over from another.
    pub(crate) failover: Option<FailoverReport>,
    /// How many voters may fail before the cluster stops; absent if nobody leads.
    pub survives_failures: Option<u64>,
    /// The members, in order of their ids.
    pub members: Vec<MemberReport>,
    /// The shares, by name.
    pub shares: Vec<ClusterShare>,
    #[serde(rename = "problems")]
    pub health: Health,
    /// The nodes that files wait for, or that the leader fences.
    pub fences: Vec<FenceReport>,
    /// The computer account, if the cluster is in a domain.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub domain: Option<DomainReport>,
    /// What the table holds.
    pub table: TableReport,
    /// Log time, in milliseconds.
    pub log_time_ms: u64,
}

/// One member.
#[derive(Debug, Clone, PartialEq, Eq, Serialize)]
pub struct MemberReport {
    /// Its id, as `n2`.
    pub node: String,
    /// Where it is reached.
    pub address: String,
    /// `leader`, `voter` or `learner`.
    pub role: String,
    /// Whether it answered.
    pub up: bool,
    /// The last position of the log in its table; absent if it does not answer.
    pub applied_index: Option<u64>,
    /// How many entries that is behind what the cluster has committed.
    pub lag: Option<u64>,
    /// The version that it runs.
    pub version: Option<String>,
    /// Whether it serves: `ready`, or why not.
    pub serving: Option<String>,
    /// True if it is drained, and stays so through a restart.
    pub drained_until_resume: bool,
    /// How long it has been running, in milliseconds.
    pub uptime_ms: Option<u64>,
    /// The SMB servers that are attached to it, as `srv4`.
    pub attached: Vec<String>,
    /// The shares for which its configuration names a folder.
    pub shares: Vec<ShareReport>,
    /// The addresses of the pool in its configuration.
    pub addresses: Vec<addresses::MemberAddress>,
}

/// One share on one member.
#[derive(Debug, Clone, PartialEq, Eq, Serialize)]
pub struct ShareReport {
    /// The share's name.
    pub name: String,
    /// Clients can connect to it through this member.
    pub served: bool,
    /// Why it is not served. If it is served: warnings.
    pub problems: Vec<String>,
}

impl MemberReport {
    /// Whether an operator has drained it.
    pub fn is_drained(&self) -> bool {
        self.serving == Some(Ready::Drained.to_string())
    }

    /// The end of its drain, as words that follow "is drained".
    pub fn end_of_drain(&self) -> &'static str {
        drain::end_in_words(self.drained_until_resume)
    }

    /// The role, with a remark if the member is drained or down.
    pub fn role_and_state(&self) -> String {
        match self.is_drained() {
            true if self.drained_until_resume => format!("{} (drained until resume)", self.role),
            true => format!("{} (drained)", self.role),
            false if self.up => self.role.clone(),
            false => format!("{} (down)", self.role),
        }
    }
}

/// A node has taken leadership over.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize)]
pub struct FailoverReport {
    /// How long the leader before had been silent, in milliseconds.
    pub took_ms: u64,
    /// How long ago it was, in milliseconds.
    pub(crate) ago_ms: u64,
}

/// How much of each thing the table holds.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, Serialize)]
pub struct TableReport {
    /// Leases.
    pub leases: u64,
    /// Leases with a break in flight.
    pub breaks_in_flight: u64,
    /// Opens that wait for one.
    pub parked_opens: u64,
    /// Opens.
    pub opens: u64,
    /// Opens through which SMB servers read, or read and write, without asking.
    pub used_freely: u64,
    /// Files.
    pub files: u64,
    /// Sessions, without those in which the nodes lock folders.
    pub sessions: u64,
    /// Clients, without the nodes themselves.
    pub clients: u64,
    /// SMB servers.
    pub servers: u64,
}

/// How far the leader reaches, in its own words: operators may not reach every node that it does.
#[derive(Debug, Clone, Copy, Default)]
pub struct Reach {
    /// How many voters it hears of.
    pub heard: usize,
    /// How many may fail, while the voters are being changed.
    pub(crate) spare: Option<u64>,
}

/// How many voters may still fail: a majority of all voters must be left of those that are up.
pub(crate) fn survives(voters: usize, up: usize) -> Option<u64> {
    let quorum = voters / 2 + 1;
    up.checked_sub(quorum).and_then(|spare| u64::try_from(spare).ok())
}

impl ClusterReport {
    /// True if nodes wait for the rule level, and no older node serves in their place.
    pub fn awaits_rule_level(&self) -> bool {
        let has_state = |state: Ready| self.members.iter().any(|member| member.serving == Some(state.to_string()));
        has_state(Ready::AwaitsRuleLevel) && !has_state(Ready::Yes)
    }

    /// True if a majority follows a leader, and no finding makes the cluster degraded.
    pub fn is_healthy(&self) -> bool {
        self.survives_failures.is_some() && self.health.troubles().is_empty()
    }

    fn voters(&self) -> usize {
        self.members.iter().filter(|member| member.role != "learner").count()
    }

    /// How many voters answer.
    pub fn voters_up(&self) -> usize {
        self.members.iter().filter(|member| member.up && member.role != "learner").count()
    }

    /// Judges the cluster, and fills in the summary.
    fn sum_up(&mut self, reach: Reach, answers: &Answers) {
        let (voters, up) = (self.voters(), self.voters_up());
        let survives = self.leader.as_ref().and_then(|_| survives(voters, up).or_else(|| survives(voters, reach.heard)));
        self.survives_failures = survives.map(|survives| survives.min(reach.spare.unwrap_or(u64::MAX)));
        self.health = health::judge(self, answers, identity::domain::now());
        // Without a majority no share is served. An election only delays clients.
        if survives.is_none() && up <= voters / 2 {
            self.shares.iter_mut().for_each(ClusterShare::mark_unserved);
            self.health.drop_served_shares();
        }
        self.summary = if !self.formed {
            format!("{} belongs to no cluster yet: it waits to be formed or added", self.answered_by)
        } else if let (Some(leader), Some(survives)) = (&self.leader, self.survives_failures) {
            let failover = self.failover.map_or_else(String::new, |FailoverReport { took_ms, ago_ms }| {
                format!(", last failover {} ago took {took_ms} ms", roughly(Duration::from_millis(ago_ms)))
            });
            let (state, term, failures) = (self.state(), self.term, count_failures(survives));
            format!("{state}: {leader} leads in term {term}, {up} of {} up, survives {failures}{failover}", count_voters(voters))
        } else {
            // A leader does not notice at once that no node follows it any more.
            let leader =
                self.leader.as_ref().map_or_else(|| "no leader".to_owned(), |leader| format!("leader {leader} has no majority"));
            format!("Not serving: {leader}, {up} of {} up, and {} are needed", count_voters(voters), voters / 2 + 1)
        };
    }

    /// The summary without the problems that have findings of their own.
    pub fn quorum_summary(&self) -> String {
        let of_degraded = self.summary.strip_prefix(&format!("{}: ", self.state())).filter(|_| !self.is_healthy());
        of_degraded.unwrap_or(&self.summary).to_owned()
    }

    /// `Healthy`, or `Degraded` with the reasons.
    fn state(&self) -> String {
        if self.is_healthy() { "Healthy".to_owned() } else { format!("Degraded, {}", self.health.troubles().join(", ")) }
    }

    /// The first line for people. A cluster with shares is described by its shares, and not by
    /// Raft.
    pub fn headline(&self) -> String {
        let Some(survives) = self.survives_failures.filter(|_| !self.shares.is_empty()) else { return self.summary.clone() };
        let all = count(self.shares.len() as u64, "share");
        let shares = match self.shares.iter().filter(|share| !share.served_by.is_empty()).count() {
            served if served == self.shares.len() => all,
            served => format!("{served} of {all}"),
        };
        let serves = |node: &&String| self.shares.iter().any(|share| share.served_by.contains(node));
        let service = match &self.members.iter().map(|member| &member.node).filter(serves).collect::<Vec<_>>()[..] {
            [] => return format!("{}: no share is served", self.state()),
            [only] => format!("{only} serves {shares}"),
            several => format!("{} serve {shares}", some_of(several.iter().copied())),
        };
        let standby = self.shares.iter().filter_map(|share| (share.served_by.len() as u64).checked_sub(1)).min().unwrap_or(0);
        format!("{}: {service}, and the service survives {}", self.state(), count_failures(survives.min(standby)))
    }

    /// The problems, one in each line.
    pub fn notices(&self) -> String {
        let line = |(verdict, sentence)| format!("{}: {sentence}", if verdict == Verdict::Bad { "BAD" } else { "warning" });
        self.health.notices().into_iter().map(line).collect::<Vec<_>>().join("\n")
    }

    /// Fails if no other node would serve once this one is drained.
    pub fn check_drain(&self, node: &str, may_lose_shares: bool) -> Result<(), Failure> {
        let mut others = self.members.iter().filter(|member| member.node != node);
        if self.members.len() == 1 {
            return Ok(());
        } else if !others.any(|member| member.up && !member.is_drained()) {
            let drained = self.members.iter().find(|member| member.is_drained());
            let advice = drained.map(|member| format!(" (tenure node resume {})", member.node)).unwrap_or_default();
            return Err(Failure::Refused(format!(
                "{node} is the last node that serves: every other node is drained or down{advice}"
            )));
        }
        // A share that no other node lists cannot move, and must not prevent maintenance for good.
        let is_lost = |share: &&ClusterShare| share.served_by == [node] && !share.not_served_by.is_empty();
        match some_of(self.shares.iter().filter(is_lost).map(|share| tenure_catalog::quoted(&share.name))) {
            lost if lost.is_empty() || may_lose_shares => Ok(()),
            lost => Err(Failure::Refused(format!(
                "{node} is the last node that serves {lost}: tenure doctor says why, and tenure node drain --force accepts that"
            ))),
        }
    }
}

fn count_failures(number: u64) -> String {
    if number == 0 { "no failure".to_owned() } else { count(number, "failure") }
}

fn count_voters(number: usize) -> String {
    count(u64::try_from(number).unwrap_or(u64::MAX), "voter")
}

pub fn or_dash<T: ToString>(value: Option<T>) -> String {
    value.map_or_else(|| "-".to_owned(), |value| value.to_string())
}

/// The members as a table.
fn listed(members: &[MemberReport]) -> String {
    let rows = members.iter().map(|member| {
        vec![
            member.node.clone(),
            member.address.clone(),
            member.role_and_state(),
            or_dash(member.applied_index),
            or_dash(member.lag),
            or_dash(member.version.as_ref()),
        ]
    });
    table(&["NODE", "ADDRESS", "ROLE", "APPLIED#", "LAG#", "VERSION"], rows)
}

/// See `tenure member list`.
#[derive(Debug, Clone, PartialEq, Eq, Serialize)]
pub struct MembersReport {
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
        let members = format!("{}\n\n{}", listed(&self.members), self.notices());
        let members = members.trim_end();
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
