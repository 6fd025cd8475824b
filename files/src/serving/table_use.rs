//! Tells the other nodes how much of the lease table this node's clients use, and asks them for
//! their use (docs/budgets.md).

use std::collections::BTreeMap;
use std::time::Duration;

use futures::future::join_all;
use rpc::NearTable;
use rpc::proto::v1 as pb;
use tenure_sdk::Admin;
use tokio::time::{Instant, sleep};

use super::Shares;

/// The interval between background counts of the table. While the table is large, the node also
/// polls the other nodes at this interval.
const LOOK_EVERY: Duration = Duration::from_millis(500);
/// How often the node polls the other nodes while the table is small. An operator can change a
/// node's memory limit at any time.
const ASK_EVERY: Duration = Duration::from_secs(5);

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
