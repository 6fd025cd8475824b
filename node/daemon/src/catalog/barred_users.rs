//! Closes the disconnected opens of disabled and removed users.
//!
//! Each node ends such a user's sessions. A disconnected open has no session, and would keep other
//! users from its file until its timeout.

use std::sync::Arc;
use std::time::Duration;

use lease::{Catalog, Order, View, case};
use raft::Consistency;
use rpc::proto::v1::change_catalog_request::Change;
use tenure_catalog::{Kind, Record, key};
use tokio::time::sleep;
use tonic::Status;

use super::CatalogNode;

const ORDERS_PER_CALL: usize = 256;
const RETRY_PAUSE: Duration = Duration::from_secs(1);

impl CatalogNode {
    /// Closes barred users' disconnected opens after each change of the users. At its start, the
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
            if applied.wait_for(|next| next.may_differ(&last_checked, Kind::User as u8)).await.is_err() {
                return;
            }
        }
    }

    /// Closes the opens of users who are disabled, or have been removed since the catalog `before`.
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
        let barred: Vec<_> = kept.iter().filter(|open| open.user.as_deref().is_some_and(is_barred)).map(|open| open.id).collect();
        for opens in barred.chunks(ORDERS_PER_CALL) {
            self.enter(opens.iter().copied().map(Order::CloseKept).collect()).await.map_err(Status::deadline_exceeded)?;
        }
        Ok(())
    }
}
