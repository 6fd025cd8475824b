//! Checks after a drain that another node still serves, and that the drained node may stop.

use std::time::Duration;

use rpc::Ready;
use tokio::time::{Instant, sleep};

use super::{ClusterReport, MemberReport};
use crate::exit::Failure;

/// How long the nodes may take to show a drain or its end. A drained leader first hands over.
const SHOWN_WITHIN: Duration = Duration::from_secs(4);
const SURVEY_PAUSE: Duration = Duration::from_millis(100);

/// The end of a drain, as words that follow "is drained".
pub fn end_in_words(until_resume: bool) -> &'static str {
    if until_resume { "until it is resumed, also through a restart" } else { "until it is resumed or restarts" }
}

/// Tells the operator that a node of an older version has drained in its own way.
pub fn too_old_to_stay_drained(node: &str) -> String {
    format!("{node} is drained only until it restarts, because its version knows no longer drain")
}

impl MemberReport {
    pub fn is_in_service(&self) -> bool {
        self.up && self.serving == Some(Ready::Yes.to_string())
    }
}

impl ClusterReport {
    pub fn member(&self, node: &str) -> Option<&MemberReport> {
        self.members.iter().find(|member| member.node == node)
    }

    /// True if the cluster would lose its majority if this node stopped. None while nobody leads.
    pub fn needs_for_majority(&self, node: &str) -> Option<bool> {
        let is_voter = self.member(node).is_some_and(|member| member.role != "learner");
        if !is_voter || self.members.len() == 1 {
            return Some(false);
        }
        self.survives_failures.map(|spare| spare == 0)
    }
}

/// Surveys the cluster until a condition holds. When the time is over, it returns the last report,
/// even if the condition is false. None if a survey fails.
pub async fn survey_until<F: Future<Output = Option<ClusterReport>>>(
    survey: impl Fn() -> F,
    holds: impl Fn(&ClusterReport) -> bool,
) -> Option<ClusterReport> {
    let deadline = Instant::now() + SHOWN_WITHIN;
    loop {
        let report = survey().await?;
        if holds(&report) || Instant::now() > deadline {
            return Some(report);
        }
        sleep(SURVEY_PAUSE).await;
    }
}

/// Fails if no other node serves after this one's drain. The caller then resumes the node.
///
/// Two drains at once both pass the check before them. Here each waits until its own drain shows,
/// and only then looks at the others, so at least one of the two sees both.
pub async fn check_after_drain<F: Future<Output = Option<ClusterReport>>>(
    node: &str,
    survey: impl Fn() -> F,
) -> Result<Option<ClusterReport>, Failure> {
    let shows_drain = |report: &ClusterReport| report.member(node).is_none_or(|member| member.is_drained() || !member.up);
    if survey_until(&survey, shows_drain).await.is_none() {
        return Ok(None);
    }
    // During an election the other nodes are up but not ready, and the check has to wait.
    let is_decided = |report: &ClusterReport| {
        report.members.len() == 1
            || report.survives_failures.is_some() && report.members.iter().any(MemberReport::is_in_service)
            || report.check_drain(node, true).is_err()
    };
    let report = survey_until(&survey, is_decided).await;
    report.as_ref().map_or(Ok(()), |report| report.check_drain(node, true))?;
    Ok(report)
}

/// Tells the operator that the last serving node is still drained, because its resume has failed.
pub fn stays_drained(node: &str, why: &str) -> String {
    format!("no other node serves, and {node} could not be resumed: {why}. Run: tenure node resume {node}")
}
