//! Decides a cluster's health. `judge` is the one source for `status`, `doctor`, `upgrade check`,
//! the pages, the probe `/healthz` and the alert `TenureDegraded`.

mod cluster;
mod fences;
mod next_step;
mod node;
mod rule_level;
mod shares;
mod stopping;

use std::collections::{BTreeMap, BTreeSet};

use raft::types::NodeId;
use serde::Serialize;
use tenure_sdk::AdminError;

pub use self::next_step::AFTER_A_LOSS;
pub use self::node::{LAG_MAX, SLOW, judge_expiry};
pub use self::shares::{LISTED_MAX, works};
pub use self::stopping::losses_by_a_stop;
use super::ClusterReport;
use super::survey::Answers;
use crate::exit::Failure;
use crate::output::some_of;

/// How bad a finding is.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Serialize)]
#[serde(rename_all = "lowercase")]
pub enum Verdict {
    /// As it should be.
    Ok,
    /// Look at it soon.
    Warning,
    /// Something does not work.
    Bad,
}

/// The result of one check.
#[derive(Debug, Clone, PartialEq, Eq, Serialize)]
pub struct Finding {
    pub verdict: Verdict,
    /// The node, as `n2`, or `cluster`.
    pub subject: String,
    /// The name of the check.
    pub check: &'static str,
    pub found: String,
    /// The operator's next step, unless `found` has it already.
    #[serde(skip_serializing_if = "Option::is_none")]
    next_step: Option<String>,
    /// The finding as a sentence for `status` and the pages. Without one, only `doctor` shows it.
    #[serde(skip)]
    notice: Option<String>,
    /// The sentence for the status page, if the notice may name a user or a file.
    #[serde(skip)]
    nameless_notice: Option<String>,
    /// Set if the finding makes the cluster degraded, with the node, share or address concerned.
    #[serde(skip)]
    trouble: Option<(Trouble, String)>,
}

/// The reasons for which a cluster is degraded, in the order of the first line of `status`.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
enum Trouble {
    AwaitsRuleLevel,
    Down,
    /// The leader hears the node, and the caller does not.
    OutOfReach,
    Incomplete,
    BadMount,
    Unserved,
    OnlyOnDrained,
    AddressUnheld,
    Hangs,
    Fence,
    Domain,
    Full,
    LogDiskFull,
    CertificateExpired,
}

impl Trouble {
    fn phrase(self, items: &str) -> String {
        match self {
            Trouble::AwaitsRuleLevel => format!("no client is served by {items}"),
            Trouble::Down => format!("{items} down"),
            Trouble::OutOfReach => format!("no answer here from {items}"),
            Trouble::Incomplete => format!("no full report from {items}"),
            Trouble::BadMount => format!("a share has a BAD mount on {items}"),
            Trouble::Unserved => format!("a share is not served by {items}"),
            Trouble::OnlyOnDrained => format!("only drained nodes have {items}"),
            Trouble::AddressUnheld => format!("no node has {items}"),
            Trouble::Hangs => format!("the storage hangs on {items}"),
            Trouble::Fence | Trouble::Domain => items.to_owned(),
            Trouble::Full => format!("a share is full ({items})"),
            Trouble::LogDiskFull => format!("the log's disk is full on {items}"),
            Trouble::CertificateExpired => format!("the certificate has expired on {items}"),
        }
    }
}

impl Finding {
    pub fn new(verdict: Verdict, subject: &str, check: &'static str, found: String) -> Finding {
        Finding {
            verdict,
            subject: subject.to_owned(),
            check,
            found,
            next_step: None,
            notice: None,
            nameless_notice: None,
            trouble: None,
        }
    }

    pub fn of_node(verdict: Verdict, node: u64, check: &'static str, found: String) -> Finding {
        Finding::new(verdict, &NodeId::new(node).to_string(), check, found)
    }

    pub fn of_cluster(verdict: Verdict, check: &'static str, found: String) -> Finding {
        Finding::new(verdict, "cluster", check, found)
    }

    /// Warns that `topic` was not checked, because a call to the node has failed.
    ///
    /// A refusal gives no warning. It means that the node is too old for the call, or that the
    /// caller may not make it.
    pub fn of_failed_call(node: u64, topic: &str, error: AdminError) -> Option<Finding> {
        if matches!(error, AdminError::Refused(_)) {
            return None;
        }
        Some(Finding::of_node(Verdict::Warning, node, "report", format!("cannot check {topic}: {}", Failure::unanswered(error))))
    }

    /// Has `status` and the pages show this sentence, unless all is in order.
    fn with_notice(self, sentence: String) -> Finding {
        Finding { notice: (self.verdict != Verdict::Ok).then_some(sentence), ..self }
    }

    /// Has the status page show this sentence in place of the notice, since nobody logs on there.
    fn in_public(self, sentence: String) -> Finding {
        Finding { nameless_notice: Some(sentence), ..self }
    }

    fn public_notice(&self) -> Option<&str> {
        let notice = self.notice.as_deref()?;
        Some(self.nameless_notice.as_deref().unwrap_or(notice))
    }

    /// Ends the notices with the next step. Whatever degrades the cluster gets a notice.
    fn with_next_step(mut self) -> Finding {
        if self.degrades() && self.notice.is_none() {
            let on_node = if self.subject == "cluster" { String::new() } else { format!("on {}, ", self.subject) };
            self.notice = Some(format!("{on_node}{}", self.found));
        }
        let Some(step) = next_step::of(&self) else { return self };
        for sentence in [&mut self.notice, &mut self.nameless_notice].into_iter().flatten() {
            *sentence = format!("{}. {step}", sentence.trim_end_matches('.'));
        }
        Finding { next_step: Some(step), ..self }
    }

    fn degrading(self, trouble: Trouble, item: impl Into<String>) -> Finding {
        Finding { trouble: Some((trouble, item.into())), ..self }
    }

    fn degrading_if_bad(self, trouble: Trouble, item: impl Into<String>) -> Finding {
        if self.verdict == Verdict::Bad { self.degrading(trouble, item) } else { self }
    }

    /// True if the finding makes the cluster degraded.
    pub fn degrades(&self) -> bool {
        self.trouble.is_some()
    }
}

/// All findings on a cluster, except for its majority.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct Health {
    /// The worst are first.
    pub findings: Vec<Finding>,
}

/// Judges a cluster by its nodes' answers. `now` is in seconds since 1970.
pub(super) fn judge(report: &ClusterReport, answers: &Answers, now: u64) -> Health {
    let mut findings = rule_level::check_rule_level(report, &answers.statuses);
    findings.extend(cluster::check_cluster(report));
    for (id, status) in &answers.statuses {
        findings.extend(node::check_node(status, now));
        // A node checks its shares only once the rule level lets it serve.
        if !rule_level::awaits_rule_level(status) {
            findings.extend(shares::of_node(status, answers.shares.get(id)));
        }
    }
    findings.extend(answers.fencing.values().flat_map(fences::of_node));
    findings.extend(answers.domain_warning.clone());
    for (id, why) in &answers.incomplete {
        let finding = Finding::of_node(Verdict::Warning, *id, "report", format!("its fences or its space are unknown: {why}"));
        findings.push(finding.degrading(Trouble::Incomplete, NodeId::new(*id).to_string()));
    }
    findings.sort_by_key(|finding| std::cmp::Reverse(finding.verdict));
    Health { findings: findings.into_iter().map(Finding::with_next_step).collect() }
}

impl Health {
    /// Removes the findings that report a share as served and in order.
    pub(super) fn drop_served_shares(&mut self) {
        self.findings.retain(|finding| finding.check != "share" || finding.verdict != Verdict::Ok);
    }

    /// One phrase for each reason why the cluster is degraded.
    pub fn troubles(&self) -> Vec<String> {
        let mut items = BTreeMap::<Trouble, BTreeSet<&str>>::new();
        for (trouble, item) in self.findings.iter().filter_map(|finding| finding.trouble.as_ref()) {
            items.entry(*trouble).or_default().insert(item);
        }
        items.into_iter().map(|(trouble, items)| trouble.phrase(&some_of(items))).collect()
    }

    /// The first sentences for `status` and the pages, each once.
    pub fn notices(&self) -> Vec<(Verdict, String)> {
        self.first_sentences(|finding| finding.notice.as_deref())
    }

    /// Like [`notices`](Self::notices), without the names of users and files.
    pub fn public_notices(&self) -> Vec<(Verdict, String)> {
        self.first_sentences(Finding::public_notice)
    }

    fn first_sentences(&self, sentence_of: fn(&Finding) -> Option<&str>) -> Vec<(Verdict, String)> {
        const SHOWN_MAX: usize = 12;
        let mut seen = BTreeSet::new();
        let all = self.findings.iter().filter_map(|finding| Some((finding.verdict, sentence_of(finding)?)));
        let mut distinct = all.filter(|(_, sentence)| seen.insert(*sentence));
        let mut shown: Vec<_> =
            distinct.by_ref().take(SHOWN_MAX).map(|(verdict, sentence)| (verdict, sentence.to_owned())).collect();
        shown.extend(distinct.next().map(|(verdict, _)| (verdict, format!("tenure doctor shows {} more", distinct.count() + 1))));
        shown
    }
}

/// JSON has the findings that are not in order.
impl Serialize for Health {
    fn serialize<S: serde::Serializer>(&self, serializer: S) -> Result<S::Ok, S::Error> {
        serializer.collect_seq(self.findings.iter().filter(|finding| finding.verdict != Verdict::Ok))
    }
}

/// The verdict on free space, and the free percentage. None if the size is unknown.
fn judge_free_space(free: u64, size: u64) -> Option<(Verdict, u128)> {
    let percent = (u128::from(free) * 100).checked_div(size.into())?;
    let verdict = match percent {
        0..3 => Verdict::Bad,
        3..15 => Verdict::Warning,
        _ => Verdict::Ok,
    };
    Some((verdict, percent))
}
