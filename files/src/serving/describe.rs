//! Describes a node's shares and users, so that `tenure doctor` can compare the nodes.

use std::collections::BTreeMap;

use futures::future::join_all;
use policy::ShareConfig;
use rpc::proto::v1 as pb;

use super::shares::Running;
use super::users::UserBuckets;
use super::{Shares, Slot};

impl Shares {
    /// The space of each share. `connections` has the clients of each share by its id.
    pub fn summary(&self, connections: &BTreeMap<u64, u64>) -> pb::SummarizeSharesResponse {
        let shares = self.iter().map(|slot| pb::ShareSummary {
            name: slot.config().name.clone(),
            space: slot.space(),
            read_only: slot.config().read_only || slot.served_now().is_some_and(|share| share.volume.is_read_only()),
            connections: connections.get(&slot.config().share.get()).copied().unwrap_or_default(),
        });
        let has_internal_session = self.service().is_some_and(|service| service.has_own_session());
        pb::SummarizeSharesResponse { shares: shares.collect(), sessions: 0, has_internal_session }
    }

    pub(super) async fn description(&self) -> pb::DescribeSharesResponse {
        let shares = self.iter().map(|slot| slot.description()).collect();
        pb::DescribeSharesResponse { serves_smb: true, shares, user_differences: self.user_differences().await.unwrap_or_default() }
    }

    /// None until the SMB server has started.
    pub(super) async fn user_buckets(&self) -> Option<UserBuckets> {
        let users = self.running.get()?.users.clone();
        tokio::task::spawn_blocking(move || UserBuckets::of(&users)).await.ok()
    }

    /// Each pair of nodes is compared once, by the node with the earlier name. A member that does not answer is left out.
    async fn user_differences(&self) -> Option<Vec<String>> {
        let (Running { node, others, .. }, members, own) = (self.running.get()?, self.members()?, &self.user_buckets().await?);
        let compared = members.iter().filter(|member| member.name > *node && member.status.is_some()).map(|member| async move {
            own.difference(&member.name, &others.compare_users(&member.address, own.request()).await.ok()?)
        });
        Some(join_all(compared).await.into_iter().flatten().collect())
    }
}

impl Slot {
    fn description(&self) -> pb::ShareDescription {
        let spec = self.config();
        let ShareConfig {
            name,
            path,
            volume: _,
            share,
            anonymous,
            read_only,
            follow_symlinks,
            hide_if_denied,
            early_answers: _,
            continuously_available,
            scale_out,
        } = &spec.config;
        let settings = [
            ("id", share.get().to_string()),
            ("path", path.display().to_string()),
            ("anonymous", anonymous.to_string()),
            ("read_only", read_only.to_string()),
            ("follow_symlinks", follow_symlinks.to_string()),
            ("hide_if_denied", hide_if_denied.to_string()),
            ("early_answers", spec.answers_early().to_string()),
            ("continuously_available", continuously_available.to_string()),
            ("scale_out", scale_out.to_string()),
        ];
        let settings = settings.into_iter().chain(spec.further_settings.clone()).map(|(key, value)| (key.to_owned(), value));
        pb::ShareDescription { name: name.clone(), settings: settings.collect(), space: self.space() }
    }
}
