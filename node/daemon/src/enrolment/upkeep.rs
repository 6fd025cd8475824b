//! The recurring work of a cluster that `tenure init` has made: the leader adds and promotes newcomers, and each member keeps its certificates.

use std::sync::Arc;
use std::time::Duration;

use raft::types::{Member, NodeId};
use raft::{MemberStatus, Role};
use tenure_catalog::{Draft, Kind, Record, key};

use super::renewal::Loaded;
use crate::catalog::CatalogNode;

/// The pause between two rounds.
const EVERY: Duration = Duration::from_millis(250);
/// Rounds between two looks at the certificates that have shown nothing to do.
const ROUNDS_PER_LOOK: u32 = 8;
/// More voters would make every entry slower. Five survive the loss of two.
const VOTERS_MAX: usize = 5;
/// How long the leader looks for a newcomer whose node has not started, in seconds.
const NEWCOMER_WAITS: u64 = 7 * 24 * 60 * 60;
/// How long a newcomer may take to answer.
const ANSWER_WITHIN: Duration = Duration::from_secs(1);

impl CatalogNode {
    /// Runs until the process ends. It logs each new problem once.
    pub(crate) async fn keep_up(self: Arc<Self>) {
        let (Some(tls), Some(folder)) = (&self.options.tls, &self.config.tls) else { return };
        let (mut founded, mut logged, mut round, mut seen) = (false, None, 0, lease::Catalog::default());
        let mut loaded = Loaded::default();
        loop {
            tenure_sdk::aligned::sleep_until_next(EVERY).await;
            let Some(leader) = self.coordinator.leader().borrow().as_ref().map(|(leader, _)| *leader) else { continue };
            let work = async {
                if !founded {
                    self.found().await.map_err(|status| status.message().to_owned())?;
                    founded = true;
                }
                let (catalog, mut kept) = (self.applied(), Ok(()));
                let has_changed = [Kind::Authority, Kind::Revoked].iter().any(|kind| catalog.may_differ(&seen, *kind as u8));
                round = if has_changed { 0 } else { (round + 1) % ROUNDS_PER_LOOK };
                if round == 0 {
                    kept = self
                        .keep_certificates(tls, folder, &mut loaded)
                        .await
                        .map_err(|why| format!("cannot renew the certificates: {why}"));
                }
                seen = catalog;
                if leader == self.config.node {
                    self.admit_newcomers().await?;
                    self.lead_certificates().await.map_err(|status| status.message().to_owned())?;
                }
                kept
            };
            match work.await {
                Err(problem) if logged.as_ref() != Some(&problem) => {
                    tracing::warn!("{}; the node tries again", logged.insert(problem));
                }
                Err(_) | Ok(()) => {}
            }
        }
    }

    /// Adds the newcomers whose nodes have started, and gives them votes where that helps.
    async fn admit_newcomers(&self) -> Result<(), String> {
        let newcomers: Vec<Record> = Record::all(&self.applied(), Kind::Newcomer).collect();
        if newcomers.is_empty() {
            return Ok(());
        }
        let members = self.members().await.map_err(|status| status.message().to_owned())?;
        for newcomer in &newcomers {
            let (Ok(node), Some(address)) = (newcomer.name.parse::<NodeId>(), newcomer.text("address")) else { continue };
            let is_late = newcomer.parsed("since") < Some(identity::domain::now() - NEWCOMER_WAITS);
            match (members.iter().any(|member| member.node == node), newcomer.flag(key::ADDED)) {
                (true, true) => {}
                (true, false) => self.replace_newcomer(newcomer, Some(newcomer.clone().with("added", true))).await?,
                // An operator has removed it.
                (false, added) if added || is_late => self.replace_newcomer(newcomer, None).await?,
                (false, _) if Draft::new(self.applied()).has_revoked_maker_of(newcomer) => self.reject_newcomer(node).await?,
                (false, _) => self.add_if_started(node, address).await?,
            }
        }
        let has_joined = |member: &MemberStatus| newcomers.iter().any(|newcomer| newcomer.name == member.node.to_string());
        for node in to_promote(&members, has_joined) {
            self.coordinator.promote(node).await.map_err(|error| format!("cannot make {node} a voter: {error}"))?;
            tracing::info!(%node, "a node that has joined with a token votes now");
        }
        Ok(())
    }

    async fn add_if_started(&self, node: NodeId, address: &str) -> Result<(), String> {
        let status = self.others.clone().within(ANSWER_WITHIN).status_of(address).await;
        if status.is_ok_and(|status| status.node == node.get() && status.ready && !status.formed) {
            let added = self.coordinator.add_learner(node, Member { address: address.to_owned() }).await;
            added.map_err(|error| format!("cannot add {node} at {address}: {error}"))?;
            tracing::info!(%node, address, "a node that has joined with a token is a learner now");
        }
        Ok(())
    }

    /// Revokes the certificate that a machine has got for the token of a revoked key.
    async fn reject_newcomer(&self, node: NodeId) -> Result<(), String> {
        let prepare = |mut draft: Draft| {
            draft.delete(Kind::Newcomer, &node.to_string());
            draft.retire(&self.config.cluster, node);
            std::future::ready(Ok((draft, ())))
        };
        self.transact(rand::random(), prepare).await.map_err(|status| status.message().to_owned())?;
        tracing::warn!(target: "audit", %node, "revoked a node that has not started yet, because the maker of its token is revoked");
        Ok(())
    }

    async fn replace_newcomer(&self, old: &Record, new: Option<Record>) -> Result<(), String> {
        let prepare = |mut draft: Draft| {
            match new.clone() {
                Some(new) => draft.put(new),
                None => draft.delete(Kind::Newcomer, &old.name),
            }
            std::future::ready(Ok((draft, ())))
        };
        self.transact(rand::random(), prepare).await.map(drop).map_err(|status| status.message().to_owned())
    }
}

/// The learners that bring the voters to the next odd number. An even number survives no more failures than one less, and has one more node that can fail.
fn to_promote(members: &[MemberStatus], has_joined: impl Fn(&MemberStatus) -> bool) -> Vec<NodeId> {
    let voters = members.iter().filter(|member| member.role != Role::Learner).count();
    let wanted = if voters % 2 == 0 { 1 } else { 2 };
    let is_ready = |member: &&MemberStatus| {
        member.role == Role::Learner && member.reachable == Some(true) && member.matched.is_some() && has_joined(member)
    };
    let ready: Vec<NodeId> = members.iter().filter(is_ready).map(|member| member.node).take(wanted).collect();
    if ready.len() == wanted && voters + wanted <= VOTERS_MAX { ready } else { Vec::new() }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_voters_stay_an_odd_number_of_at_most_five() {
        // V votes, L is a learner that is up, and l one that is down.
        for (cluster, expected) in [
            ("VL", vec![]),
            ("VLL", vec![2, 3]),
            ("VLl", vec![]),
            ("VVL", vec![3]),
            ("VVVL", vec![]),
            ("VVVlLL", vec![5, 6]),
            ("VVVVVLL", vec![]),
        ] {
            let member = |(node, kind)| MemberStatus {
                node: NodeId::new(node),
                member: Member::default(),
                role: if kind == 'V' { Role::Voter } else { Role::Learner },
                matched: Some(1),
                lag: Some(0),
                reachable: Some(kind != 'l'),
            };
            let members: Vec<MemberStatus> = (1..).zip(cluster.chars()).map(member).collect();
            assert_eq!(to_promote(&members, |_| true).iter().map(|node| node.get()).collect::<Vec<u64>>(), expected, "{cluster}");
        }
    }
}
