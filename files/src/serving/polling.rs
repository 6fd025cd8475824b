//! Asks the other members of the cluster which shares they have.

use std::sync::atomic::Ordering;
use std::time::{Duration, Instant};

use futures::future::join_all;
use rpc::NearTable;
use tenure_sdk::Admin;

use super::members::{Member, Members};
use super::shares::Shares;

/// How long a member may take before it counts as silent.
const ANSWER_WITHIN: Duration = Duration::from_secs(1);
/// The pause between two rounds while a share is not served or a member is silent. It grows with the time since a share was added, from the first to the second.
const PAUSE_UNSETTLED: (Duration, Duration) = (Duration::from_millis(50), Duration::from_secs(1));
/// The pause otherwise.
const PAUSE_SETTLED: Duration = Duration::from_secs(3);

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
