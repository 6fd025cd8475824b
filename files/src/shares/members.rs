//! Asks the other members of the cluster which shares they have.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::{Duration, Instant};

use futures::future::join_all;
use lease::ShareId;
use rpc::NearTable;
use rpc::proto::v1 as pb;
use storage::fold;
use tenure_sdk::Admin;

use super::Shares;

/// How long a member may take before it counts as silent.
const ANSWER_WITHIN: Duration = Duration::from_secs(1);
/// The pause between two rounds while a share is not served or a member is silent. It grows with the time since a share was added, from the first to the second.
const PAUSE_UNSETTLED: (Duration, Duration) = (Duration::from_millis(50), Duration::from_secs(1));
/// The pause otherwise.
const PAUSE_SETTLED: Duration = Duration::from_secs(3);

/// Another member.
#[derive(Debug)]
pub struct Member {
    /// Its node id, as `n2`.
    pub name: String,
    pub(crate) address: String,
    /// None if it has not answered.
    pub status: Option<pb::StatusResponse>,
    /// The positions of its shares in the status.
    by_id: BTreeMap<u64, usize>,
    by_name: BTreeMap<String, usize>,
}

impl Member {
    pub(super) fn new(name: String, address: String, status: Option<pb::StatusResponse>) -> Member {
        let shares = || status.iter().flat_map(|status| &status.shares).enumerate();
        let by_id = shares().map(|(position, share)| (share.id, position)).collect();
        let by_name = shares().map(|(position, share)| (fold(&share.name), position)).collect();
        Member { name, address, status, by_id, by_name }
    }

    /// The state of a share on this member.
    pub(super) fn share(&self, id: ShareId) -> Option<&pb::ShareStatus> {
        self.status.as_ref()?.shares.get(*self.by_id.get(&id.get())?)
    }

    /// The same by its name, in whatever case.
    pub(super) fn share_named(&self, name: &str) -> Option<&pb::ShareStatus> {
        self.status.as_ref()?.shares.get(*self.by_name.get(&fold(name))?)
    }

    /// The states of all its shares.
    pub(super) fn shares(&self) -> impl Iterator<Item = &pb::ShareStatus> {
        self.status.iter().flat_map(|status| &status.shares)
    }
}

/// All other members. None while this node belongs to no cluster.
pub(crate) type Members = Option<Arc<[Member]>>;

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
        let settled = all_answer && shares.iter().all(|slot| slot.state.borrow().served.is_some());
        let pause = if settled { PAUSE_SETTLED } else { (begun.elapsed() / 10).clamp(PAUSE_UNSETTLED.0, PAUSE_UNSETTLED.1) };
        if tokio::time::timeout(pause, shares.members_wanted.notified()).await.is_ok() {
            begun = Instant::now();
        }
    }
}
