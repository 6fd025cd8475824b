//! The leader changes the password of the computer account. After each step, any other leader can go on:
//!
//! 1. The catalog gets the new password as pending.
//! 2. Every serving node accepts tickets for it.
//! 3. A controller takes it, and proves that with a new channel.
//! 4. The catalog makes it current. The nodes keep the keys of the former one while its tickets can last.

use std::sync::Arc;
use std::time::Duration;

use backon::{BackoffBuilder as _, ExponentialBuilder};
use identity::domain::{Account, NewPassword, now};
use lease::Catalog;
use rpc::proto::v1 as pb;
use tenure_catalog::{Draft, account, account_record, password_every};
use tenure_domain::Wanted;
use tokio::time::{Instant, sleep};
use tonic::Status;

use super::{CatalogNode, ROUND, not_joined, not_leading, wanted};
use crate::catalog::aside;

/// The former passwords that the nodes keep. Each makes a ticket that no key opens a little dearer.
const FORMER_MAX: usize = 100;
/// The pauses after failures in a row.
const RETRY_PAUSES: ExponentialBuilder =
    ExponentialBuilder::new().with_min_delay(Duration::from_secs(2)).with_max_delay(Duration::from_secs(120)).without_max_times();
const STAGED_EVERY: Duration = Duration::from_secs(5);

/// True if a change is under way, or the password is too old. A time far ahead comes from a wrong clock, and must not put the change off.
fn is_due(catalog: &Catalog, account: &Account) -> bool {
    account.pending.is_some() || password_every(catalog).is_some_and(|every| now().abs_diff(account.changed) >= every.as_secs())
}

/// The controllers that can take a new password.
fn writable(catalog: &Catalog, account: &Account) -> Wanted {
    Wanted { writable: true, ..wanted(catalog, account) }
}

impl CatalogNode {
    /// Runs until the process ends.
    pub(super) async fn keep_password(self: Arc<Self>) {
        let mut pauses = RETRY_PAUSES.build();
        let mut next = Instant::now();
        loop {
            sleep(ROUND).await;
            if !self.leads() {
                pauses = RETRY_PAUSES.build();
                next = Instant::now();
            } else if Instant::now() >= next {
                match self.tend_account().await {
                    Ok(wait) => {
                        pauses = RETRY_PAUSES.build();
                        next = Instant::now() + wait;
                    }
                    Err(status) => {
                        tracing::warn!(
                            why = status.message(),
                            "cannot change the password of the computer account; the leader tries again"
                        );
                        self.member.health.note_change(Err(status.message()));
                        next = Instant::now() + pauses.next().expect("the pauses have no end");
                    }
                }
            }
        }
    }

    /// One round. Returns the time until the next.
    async fn tend_account(&self) -> Result<Duration, Status> {
        let (wait, catalog) = (if self.settle_staged().await? { STAGED_EVERY } else { Duration::ZERO }, self.applied());
        let own = account(&catalog);
        if own.as_ref().is_some_and(|own| own.former.iter().any(|(until, _)| *until < now())) {
            self.update_account(|account| account.former.retain(|(until, _)| *until >= now())).await?;
        }
        if own.is_some_and(|own| is_due(&catalog, &own)) {
            let _alone = self.member.changing.lock().await;
            // An operator's change may have ended meanwhile.
            let catalog = self.newest().await?;
            if let Some(own) = account(&catalog).filter(|own| is_due(&catalog, own)) {
                self.change_password(&own, own.change_id).await?;
            }
        }
        self.member.health.note_change(Ok(()));
        Ok(wait)
    }

    /// Carries out `ChangeAccountPassword`.
    pub(super) async fn change_password_on_command(&self, id: u64) -> Result<pb::ChangeAccountPasswordResponse, Status> {
        let _alone = self.member.changing.lock().await;
        let own = account(&self.newest().await?).ok_or_else(not_joined)?;
        let is_done = id != 0 && own.change_id == id && own.pending.is_none();
        let changed = if is_done { Ok(own.controller) } else { self.change_password(&own, id).await };
        // A new leader's channel ends this node's channel. The command then goes on at that leader.
        let controller = changed.map_err(|status| if self.leads() { status } else { not_leading() })?;
        Ok(pb::ChangeAccountPasswordResponse { controller })
    }

    /// Begins a change, or goes on with the one that is under way. Returns the controller that has the new password.
    async fn change_password(&self, before: &Account, id: u64) -> Result<String, Status> {
        let failed = |why: String| Status::failed_precondition(why);
        let new = match &before.pending {
            Some(pending) => pending.clone(),
            None => self.draw_password(before).await?,
        };
        let begin = |account: &mut Account| {
            // Another leader may have ended a change since this one has looked.
            if account.current == before.current {
                account.pending.get_or_insert_with(|| new.clone());
                account.change_id = id;
            }
        };
        let version = self.update_account(begin).await?.version();
        tracing::info!("a new password of the computer account is pending");
        let (_, lagging) = self.await_members(pb::AwaitCatalogRequest { version, shares: Vec::new() }).await;
        if !lagging.is_empty() {
            return Err(failed(format!(
                "{} may serve clients without the new keys. The leader goes on with the change",
                lagging.join(" and ")
            )));
        }
        // Only a leader that still leads, and whose password is still pending, may tell the controller.
        let catalog = self.newest().await?;
        let own = account(&catalog).filter(|own| own.pending.as_ref() == Some(&new) && self.leads());
        let own = own.ok_or_else(|| Status::unavailable("another node leads now"))?;
        let (netlogon, writable) = (&self.member.netlogon, writable(&catalog, &own));
        let mut controller = None;
        if before.pending.is_some() {
            controller = netlogon.verify(&own, &writable, &[&new.secret]).await.ok();
        }
        let controller = match controller {
            Some(controller) => controller,
            None => netlogon
                .set_password(&own, &writable, &new)
                .await
                .map_err(|why| failed(format!("{why}. The leader goes on with the change")))?,
        };
        let finish = |account: &mut Account| {
            if account.pending.take_if(|pending| *pending == new).is_some() {
                let former = std::mem::replace(&mut account.current, new.secret.clone());
                (account.changed, account.controller) = (now(), controller.clone());
                account.retire(former, now());
            }
        };
        let version = self.update_account(finish).await?.version();
        tracing::info!(controller, "the computer account has a new password");
        self.member.health.note_accepted(&controller);
        // The nodes accept its tickets already. Now they also use it themselves, to look names up.
        self.await_members(pb::AwaitCatalogRequest { version, shares: Vec::new() }).await;
        Ok(controller)
    }

    /// Fails before anything has changed, if no controller would take a new password.
    async fn draw_password(&self, account: &Account) -> Result<NewPassword, Status> {
        let refused = |why: String| Status::failed_precondition(format!("{why}. Nothing was changed"));
        if account.former.len() >= FORMER_MAX {
            return Err(refused(format!(
                "the password was changed {FORMER_MAX} times in two days, and tickets for each may be in use"
            )));
        }
        let (wanted, secrets) = (writable(&self.applied(), account), account.secrets().collect::<Vec<_>>());
        self.member.netlogon.verify(account, &wanted, &secrets).await.map_err(|failure| refused(failure.to_string()))?;
        let (realm, name) = (account.realm.clone(), account.name.clone());
        aside(move || NewPassword::random(&realm, &name)).await
    }

    async fn update_account(&self, update: impl Fn(&mut Account)) -> Result<Catalog, Status> {
        let prepare = |mut draft: Draft| {
            let updated = draft.computer().ok_or_else(not_joined).map(|mut account| {
                update(&mut account);
                draft.put(account_record(&account));
                (draft, ())
            });
            std::future::ready(updated)
        };
        Ok(self.transact(rand::random(), prepare).await?.0)
    }
}
