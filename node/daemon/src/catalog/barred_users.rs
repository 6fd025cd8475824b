//! Closes the disconnected opens of users who are disabled, removed, or have lost their rights.
//!
//! Each node ends such a user's sessions. A disconnected open has no session, and would keep other
//! users from its file until its timeout.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;
use std::time::Duration;

use files::ShareSpec;
use identity::Token;
use identity::auth::Directory as _;
use lease::{Catalog, Order, ShareId, View, case};
use raft::Consistency;
use rpc::proto::v1::change_catalog_request::Change;
use tenure_catalog::{Accounts, Kind, Record, key, share_spec};
use tokio::time::{Instant, sleep, timeout_at};
use tonic::Status;

use super::CatalogNode;

const ORDERS_PER_CALL: usize = 256;
/// How long the node looks at the permissions of the opens' files.
const FILES_CHECKED_WITHIN: Duration = Duration::from_secs(5);
const RETRY_PAUSE: Duration = Duration::from_secs(1);

/// The users and some shares of one version of the catalog.
struct Rules {
    accounts: Accounts,
    shares: BTreeMap<ShareId, ShareSpec>,
}

impl Rules {
    fn of(catalog: &Catalog, wanted: &BTreeSet<ShareId>) -> Rules {
        let is_wanted = |share: &Record| share.parsed(key::ID).is_some_and(|id| wanted.contains(&ShareId::new(id)));
        let specs = Record::all(catalog, Kind::Share).filter(is_wanted).filter_map(|share| share_spec(&share, catalog));
        Rules { accounts: Accounts::new(catalog.clone(), None), shares: specs.map(|spec| (spec.share, spec)).collect() }
    }

    /// None for a user of the domain, whose groups only a logon shows.
    fn share_and_user(&self, share: ShareId, user: &str) -> Option<(&ShareSpec, Token)> {
        self.shares.get(&share).zip(self.accounts.identity(user))
    }

    fn standing(&self, share: ShareId, user: &str) -> Option<impl PartialEq + use<>> {
        self.share_and_user(share, user).map(|(share, user)| share.standing(&user))
    }
}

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

    /// Closes the opens of users who are disabled, or who have lost their rights or their
    /// accounts since the catalog `before`.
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
        let share_ids: BTreeSet<ShareId> = kept.iter().map(|open| open.share).collect();
        let [old, new] = [before, &newest].map(|catalog| Rules::of(catalog, &share_ids));
        let deadline = Instant::now() + FILES_CHECKED_WITHIN;
        let mut barred = Vec::new();
        for open in &kept {
            let Some(name) = open.user.as_deref() else { continue };
            let has_to_close = is_barred(name)
                || match new.share_and_user(open.share, name) {
                    Some((share, user)) if !share.lists_admit(&user) => true,
                    Some((_, user)) if old.standing(open.share, name) != new.standing(open.share, name) => {
                        let Some(served) = self.front().and_then(|front| front.shares.with_id(open.share.get())?.served_now())
                        else {
                            continue;
                        };
                        // A share whose storage hangs must not keep the others' opens from closing.
                        let check = served.has_kept_open_lost_rights(user, open.file.clone(), &open.name, open.access);
                        timeout_at(deadline, check).await.unwrap_or(false)
                    }
                    Some(_) | None => false,
                };
            barred.extend(has_to_close.then_some(open.id));
        }
        for opens in barred.chunks(ORDERS_PER_CALL) {
            self.enter(opens.iter().copied().map(Order::CloseKept).collect()).await.map_err(Status::deadline_exceeded)?;
        }
        Ok(())
    }
}
