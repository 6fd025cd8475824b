//! The sentence that an operator reads first is right for each state of a cluster.

use super::{Answers, ClusterReport, ClusterShare, FailoverReport, Health, MemberReport, Reach, TableReport, survives};
use crate::output::Report;

fn member(node: &str, role: &str, up: bool) -> MemberReport {
    MemberReport {
        node: node.to_owned(),
        address: format!("{node}:7101"),
        role: role.to_owned(),
        up,
        applied_index: up.then_some(12),
        lag: up.then_some(0),
        version: up.then(|| "0.1.0".to_owned()),
        serving: up.then(|| "ready".to_owned()),
        drained_until_resume: false,
        uptime_ms: up.then_some(1000),
        shares: Vec::new(),
        addresses: Vec::new(),
        attached: Vec::new(),
    }
}

fn report(leader: Option<&str>, members: Vec<MemberReport>) -> ClusterReport {
    let mut report = ClusterReport {
        summary: String::new(),
        cluster: "00".repeat(16),
        answered_by: "n1".to_owned(),
        formed: !members.is_empty(),
        leader: leader.map(str::to_owned),
        term: 3,
        failover: None,
        survives_failures: None,
        members,
        shares: Vec::new(),
        health: Health::default(),
        fences: Vec::new(),
        domain: None,
        table: TableReport { leases: 2, breaks_in_flight: 1, files: 1, ..TableReport::default() },
        log_time_ms: 1500,
    };
    report.sum_up(Reach::default(), &Answers::default());
    report
}

#[test]
fn each_state_has_its_sentence() {
    let three = |third: bool| vec![member("n1", "voter", true), member("n2", "leader", true), member("n3", "voter", third)];
    let two_silent = || vec![member("n1", "voter", false), member("n2", "leader", true), member("n3", "voter", false)];
    for (leader, members, sentence) in [
        (Some("n2"), three(true), "Healthy: n2 leads in term 3, 3 of 3 voters up, survives 1 failure"),
        (Some("n2"), three(false), "Degraded, n3 down: n2 leads in term 3, 2 of 3 voters up, survives no failure"),
        (None, three(false), "Not serving: no leader, 2 of 3 voters up, and 2 are needed"),
        (Some("n2"), two_silent(), "Not serving: leader n2 has no majority, 1 of 3 voters up, and 2 are needed"),
        (Some("n1"), vec![member("n1", "leader", true)], "Healthy: n1 leads in term 3, 1 of 1 voter up, survives no failure"),
        (None, vec![], "n1 belongs to no cluster yet: it waits to be formed or added"),
    ] {
        assert_eq!(report(leader, members).summary, sentence);
    }
}

/// From where an operator is, the other nodes may be out of reach: then the leader knows better.
#[test]
fn a_leader_that_hears_a_majority_serves() {
    let members = vec![member("n1", "voter", false), member("n2", "leader", true), member("n3", "voter", false)];
    let mut report = report(Some("n2"), members);
    report.sum_up(Reach { heard: 3, spare: None }, &Answers::default());
    assert_eq!(report.summary, "Degraded, no answer here from n1 and n3: n2 leads in term 3, 1 of 3 voters up, survives 1 failure");
    report.sum_up(Reach { heard: 1, spare: None }, &Answers::default());
    assert!(report.summary.starts_with("Not serving: leader n2 has no majority"), "{}", report.summary);
}

#[test]
fn a_learner_neither_counts_as_a_voter_nor_hides_that_it_is_down() {
    let members = vec![member("n1", "leader", true), member("n2", "learner", false)];
    assert_eq!(report(Some("n1"), members).summary, "Degraded, n2 down: n1 leads in term 3, 1 of 1 voter up, survives no failure");
}

#[test]
fn what_is_survived_is_what_a_majority_can_spare() {
    for (voters, up, spare) in [(1, 1, Some(0)), (3, 3, Some(1)), (3, 2, Some(0)), (3, 1, None), (4, 4, Some(1)), (5, 5, Some(2))] {
        assert_eq!(survives(voters, up), spare, "{up} of {voters}");
    }
}

#[test]
fn the_table_names_each_member() {
    let text = report(Some("n1"), vec![member("n1", "leader", true), member("n2", "voter", false)]).for_people();
    let lines: Vec<&str> = text.lines().collect();
    assert!(lines[2].starts_with("NODE  ADDRESS"), "{text}");
    assert!(lines[3].starts_with("n1 ") && lines[3].contains("leader"), "{text}");
    assert!(lines[4].starts_with("n2 ") && lines[4].contains("voter (down)"), "{text}");
    assert_eq!(
        lines[6],
        "BAD: n2 does not answer at n2:7101. Start its machine and its service tenure, or mend the network to it."
    );
    assert_eq!(
        lines[8],
        "2 leases on 1 file, 1 break in flight, 0 opens parked; 0 opens in 0 sessions of 0 clients on 0 SMB servers"
    );
}

#[test]
fn a_failover_is_told_with_how_long_it_took_and_how_long_ago_it_was() {
    for (ago_ms, ago) in [(5_000, "5 s"), (600_000, "10 min"), (3 * 3_600_000, "3 h"), (4 * 86_400_000, "4 days")] {
        let mut report = report(Some("n2"), vec![member("n1", "voter", true), member("n2", "leader", true)]);
        report.failover = Some(FailoverReport { took_ms: 310, ago_ms });
        report.sum_up(Reach::default(), &Answers::default());
        assert!(report.summary.ends_with(&format!(", last failover {ago} ago took 310 ms")), "{}", report.summary);
    }
}

#[test]
fn a_share_is_served_through_an_election_but_not_without_a_majority() {
    for (is_second_up, served_by) in [(true, "n1"), (false, "no node")] {
        let members = vec![member("n1", "voter", true), member("n2", "voter", is_second_up), member("n3", "voter", false)];
        let mut report = report(None, members);
        report.shares.push(ClusterShare::default());
        report.shares[0].served_by.push("n1".to_owned());
        report.sum_up(Reach::default(), &Answers::default());
        assert_eq!(report.shares[0].row()[1], served_by);
    }
}
