//! Closes the disconnected opens of users who are disabled, removed, or kept out of a share.
//!
//! Each node ends such a user's sessions. A disconnected open has no session, and would keep other
//! users from its file until its timeout.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;
use std::time::Duration;

use lease::{Catalog, Order, ShareId, View, case};
use raft::Consistency;
use rpc::proto::v1::change_catalog_request::Change;
use smb::auth::Directory as _;
use tenure_catalog::{Accounts, Kind, Record, key, share_spec};
use tokio::time::sleep;
use tonic::Status;

use super::CatalogNode;

const ORDERS_PER_CALL: usize = 256;
const RETRY_PAUSE: Duration = Duration::from_secs(1);

/// True if a change between these two catalogs may have barred a user.
pub(super) fn may_bar_users(before: &Catalog, after: &Catalog) -> bool {
    [Kind::User, Kind::Group, Kind::Share].into_iter().any(|kind| after.may_differ(before, kind as u8))
}

impl CatalogNode {
    /// Closes barred users' disconnected opens after each change. At its start, the
    /// node does so for disabled users only, because the catalog has no trace of removed ones.
    ///
    /// Every file server does this, because the node that has made the change may die before it
    /// closes them. A second order to close an open has no effect. An open that is disconnected
    /// only later stays until its timeout.
    pub(super) async fn follow_barred_users(self: Arc<Self>) {
        self.catch_up().await;
        let (mut applied, mut last_checked) = (self.applied.clone(), self.applied());
        loop {
            let catalog = self.applied();
            // The SMB server has to forget a removed user first. Otherwise the name would look
            // like one from the node's file of users.
            self.follow_applied().await;
            let mut has_warned = false;
            while let Err(why) = self.close_opens_of_barred_users(&last_checked, None).await {
                if !std::mem::replace(&mut has_warned, true) {
                    tracing::warn!(
                        target: "tenure::serve::catalog::barred_users",
                        why = why.message(),
                        "cannot check for opens of disabled or removed users; the node keeps trying"
                    );
                }
                sleep(RETRY_PAUSE).await;
            }
            last_checked = catalog;
            if applied.wait_for(|next| may_bar_users(&last_checked, next)).await.is_err() {
                return;
            }
        }
    }

    /// Closes the opens of users who are disabled, whom their share's lists keep out, or who have
    /// been removed since the catalog `before`.
    ///
    /// If `change` was resent, `before` may already lack the user whom it removes.
    pub(super) async fn close_opens_of_barred_users(&self, before: &Catalog, change: Option<&Change>) -> Result<(), Status> {
        let kept =
            self.coordinator.look(Consistency::Stale, View::kept_opens).await.map_err(|why| rpc::status::unavailable(&why))?;
        if kept.is_empty() {
            return Ok(());
        }
        // The catalog is read after the opens. Otherwise a user who is enabled again could lose a
        // new open.
        let newest = self.newest().await?;
        let was_user = |name: &str| {
            matches!(change, Some(Change::Remove(record)) if record.kind == Kind::User.name() && case::same(&record.name, name))
                || Record::find(before, Kind::User, name).is_some()
        };
        let is_barred = |name: &str| match Record::find(&newest, Kind::User, name) {
            Some(user) => user.flag(key::DISABLED),
            // The node's file of users may still have that name.
            None => was_user(name) && self.front().is_none_or(|front| front.users.identity(name).is_none()),
        };
        let accounts = Accounts::new(newest.clone(), None);
        let used: BTreeSet<u64> = kept.iter().map(|open| open.share.get()).collect();
        let shares = Record::all(&newest, Kind::Share).filter(|share| share.parsed(key::ID).is_some_and(|id| used.contains(&id)));
        let shares: BTreeMap<_, _> =
            shares.filter_map(|share| share_spec(&share, &newest)).map(|spec| (spec.share, spec)).collect();
        let is_kept_out = |share: ShareId, name: &str| {
            shares.get(&share).zip(accounts.identity(name)).is_some_and(|(share, user)| !share.lists_admit(&user))
        };
        let barred =
            kept.iter().filter(|open| open.user.as_deref().is_some_and(|name| is_barred(name) || is_kept_out(open.share, name)));
        let barred: Vec<_> = barred.map(|open| open.id).collect();
        for opens in barred.chunks(ORDERS_PER_CALL) {
            self.enter(opens.iter().copied().map(Order::CloseKept).collect()).await.map_err(Status::deadline_exceeded)?;
        }
        Ok(())
    }
}
