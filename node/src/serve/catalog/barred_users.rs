//! Closes the disconnected opens of disabled and removed users.
//!
//! Each node ends such a user's sessions. A disconnected open has no session, and would keep other
//! users from its file until its timeout.

use lease::{Catalog, Order, View, case};
use raft::Consistency;
use rpc::proto::v1::change_catalog_request::Change;
use tenure_catalog::{Kind, Record, key};
use tonic::Status;

use super::CatalogNode;

const ORDERS_PER_CALL: usize = 256;

impl CatalogNode {
    /// `before` and `after` are the catalog around a change. If another node has made the change,
    /// `before` already lacks a removed user, and only `change` has the name.
    pub(super) async fn close_opens_of_barred_users(
        &self,
        change: &Change,
        before: &Catalog,
        after: &Catalog,
    ) -> Result<(), Status> {
        let kept =
            self.coordinator.look(Consistency::Stale, View::kept_opens).await.map_err(|why| rpc::status::unavailable(&why))?;
        let was_user = |name: &str| {
            matches!(change, Change::Remove(record) if record.kind == Kind::User.name() && case::same(&record.name, name))
                || Record::find(before, Kind::User, name).is_some()
        };
        let is_barred = |name: &str| match Record::find(after, Kind::User, name) {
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
