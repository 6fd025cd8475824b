//! Asks the other members of the cluster which shares they have, and how much of the lease table
//! their clients use (docs/budgets.md).

use std::collections::BTreeMap;
use std::sync::atomic::Ordering;
use std::time::{Duration, Instant};

use futures::future::join_all;
use rpc::NearTable;
use rpc::proto::v1 as pb;
use tenure_sdk::Admin;
use tokio::time::sleep;

use super::members::{Member, Members};
use super::shares::Shares;

/// How long a member may take before it counts as silent.
const ANSWER_WITHIN: Duration = Duration::from_secs(1);
/// The pause between two rounds while a share is not served or a member is silent. It grows with the time since a share was added, from the first to the second.
const PAUSE_UNSETTLED: (Duration, Duration) = (Duration::from_millis(50), Duration::from_secs(1));
/// The pause otherwise.
const PAUSE_SETTLED: Duration = Duration::from_secs(3);
/// The interval between background counts of the table. While the table is large, the node also
/// polls the other nodes at this interval.
const LOOK_EVERY: Duration = Duration::from_millis(500);
/// How often the node polls the other nodes while the table is small. An operator can change a
/// node's memory limit at any time.
const ASK_EVERY: Duration = Duration::from_secs(5);

/// Asks them in rounds, and publishes the answers of each round.
pub(super) async fn follow(shares: &Shares, near: &NearTable, others: &Admin) {
    let (others, mut begun) = (&others.clone().within(ANSWER_WITHIN), Instant::now());
    loop {
        let ask = |(name, address): (String, String)| async move {
            let status = others.status_of(&address).await.ok().filter(|status| status.formed);
            Member::new(name, address, status)
        };
        let members: Members = match near.other_members().await {
            Some(members) => Some(join_all(members.into_iter().map(ask)).await.into()),
            None => None,
        };
        let all_answer = members.as_ref().is_some_and(|members| members.iter().all(|member| member.status.is_some()));
        shares.members.send_replace(members);
        shares.fencing.do_all_members_answer.store(all_answer, Ordering::Relaxed);
        let settled = all_answer && shares.iter().all(|slot| slot.state.borrow().served.is_some());
        let pause = if settled { PAUSE_SETTLED } else { (begun.elapsed() / 10).clamp(PAUSE_UNSETTLED.0, PAUSE_UNSETTLED.1) };
        if tokio::time::timeout(pause, shares.members_wanted.notified()).await.is_ok() {
            begun = Instant::now();
        }
    }
}

impl Shares {
    /// Tracks the table's size and polls the other nodes' reports, until the future is dropped.
    pub(super) async fn follow_table_use(&self, near: &NearTable, others: &Admin) {
        let (others, mut asked) = (&others.clone().within(LOOK_EVERY), BTreeMap::<String, Instant>::new());
        let budget = &self.table_budget;
        loop {
            if let Some(service) = self.service() {
                budget.count(near, service.id()).await;
            }
            let (members, is_large) = (self.members().unwrap_or_default(), budget.is_large());
            let is_member = |name: &str| members.iter().any(|member| member.name == name);
            asked.retain(|name, at| !is_large && at.elapsed() < ASK_EVERY && is_member(name));
            let due: Vec<_> = members.iter().filter(|member| !asked.contains_key(&member.name)).collect();
            let answers = join_all(due.iter().map(|member| others.report_table_use(&member.address, pb::ReportTableUseRequest {})));
            let mut reports = Vec::new();
            for (member, answer) in due.iter().zip(answers.await) {
                if answer.is_ok() {
                    asked.insert(member.name.clone(), Instant::now());
                }
                reports.push((member.name.as_str(), answer.ok()));
            }
            budget.note_reports(reports.into_iter(), is_member);
            sleep(LOOK_EVERY).await;
        }
    }

    /// The answer to another node's `ReportTableUse`.
    pub fn table_use(&self) -> pb::ReportTableUseResponse {
        self.table_budget.report()
    }

    /// The bytes of the lease table at the last count, and the table's budget.
    pub fn table_in_use(&self) -> (u64, u64) {
        self.table_budget.in_use()
    }
}
