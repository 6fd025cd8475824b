//! The leader's steps of a join.
//!
//! The catalog has the new password before the controller gets it. So if the operator's command is lost in between, the leader finishes the join.

use std::time::Duration;

use identity::domain::{Account, now};
use rpc::proto::v1 as pb;
use rpc::proto::v1::JoinStep;
use tenure_catalog::{Draft, Kind, Record, account, account_in, staged_account};
use tenure_domain::{Failure, Wanted, complete_as_computer, computer_name, is_host_name};
use tonic::Status;

use super::{CatalogNode, host_ids, wanted};
use crate::catalog::aside;

/// The leader leaves a staged account to the operator's command for this time, and forgets it after that one if the controllers refuse it.
const LEFT_ALONE_FOR: Duration = Duration::from_secs(10);
const FORGOTTEN_AFTER: Duration = Duration::from_secs(600);
const HOSTS_MAX: usize = 100;
const DOMAIN_USERS: u32 = 513;

/// The account in a request. Its names go into the configuration of Kerberos.
fn account_of(record: Option<pb::CatalogRecord>) -> Result<Account, Status> {
    let is_sound = |account: &Account| {
        let optional = [&account.site, &account.controller].into_iter().filter(|name| !name.is_empty());
        account.hosts.iter().chain([&account.realm]).chain(optional).all(|name| is_host_name(name))
            && account.hosts.len() <= HOSTS_MAX
            && computer_name(&account.name).as_ref() == Ok(&account.name)
            && account.domain.chars().count() <= 15
            && account.current.nt_hash().is_some()
            && identity::domain::Keytab::read(account.keytab(None)).is_ok()
    };
    let account = record.and_then(|record| account_in(&Record::of_message(Kind::Computer, record))).filter(is_sound);
    account.ok_or_else(|| {
        Status::invalid_argument(format!("account: it needs a plain name, AES keys, an NT hash, and at most {HOSTS_MAX} DNS names"))
    })
}

impl CatalogNode {
    pub(super) async fn take_join_step(&self, request: pb::JoinDomainRequest) -> Result<pb::JoinDomainResponse, Status> {
        let (step, new) = (request.step(), account_of(request.account)?);
        self.require_rule_level().await?;
        self.require_privacy().await?;
        let _alone = self.member.changing.lock().await;
        let catalog = self.newest().await?;
        let is_ours =
            |catalog: &lease::Catalog| account(catalog).is_some_and(|own| own.secrets().any(|secret| *secret == new.current));
        if step != JoinStep::Abort {
            Draft::new(catalog.clone()).check_join(&new, self.credentials(&catalog).as_ref().map(|(keys, _)| &**keys))?;
        }
        let refused = |failure: Failure| Status::failed_precondition(format!("on {}, {failure}", self.config.node));
        // Samba's password may be one that the cluster has replaced since.
        let is_outdated = step == JoinStep::Adopt && account(&catalog).is_some_and(|own| own.changed > new.changed);
        let after = match step {
            JoinStep::Unspecified => return Err(Status::invalid_argument("step: the request names none")),
            JoinStep::Abort => self.edit_account(|draft| draft.unstage(&new)).await?,
            _ if is_ours(&catalog) || is_outdated => catalog,
            JoinStep::Check | JoinStep::Stage => {
                self.member.netlogon.probe(&wanted(&catalog, &new)).await.map_err(refused)?;
                if step == JoinStep::Check {
                    return Ok(pb::JoinDomainResponse::default());
                }
                self.edit_account(|draft| draft.stage(&Account { changed: now(), ..new.clone() })).await?
            }
            JoinStep::Finish | JoinStep::Adopt => self.finish_join(&new, step == JoinStep::Finish).await?.map_err(refused)?,
        };
        let (_, lagging) = self.await_members(pb::AwaitCatalogRequest { version: after.version(), shares: Vec::new() }).await;
        Ok(pb::JoinDomainResponse { joined: is_ours(&after) || is_outdated, lagging })
    }

    async fn edit_account(&self, edit: impl Fn(&mut Draft)) -> Result<lease::Catalog, Status> {
        let prepare = |mut draft: Draft| {
            edit(&mut draft);
            std::future::ready(Ok((draft, ())))
        };
        Ok(self.transact(rand::random(), prepare).await?.0)
    }

    /// Makes an account the cluster's, if a controller accepts its password.
    async fn finish_join(&self, new: &Account, with_ids: bool) -> Result<Result<lease::Catalog, Failure>, Status> {
        let controller = match self.member.netlogon.verify(new, &wanted(&self.applied(), new), &[&new.current]).await {
            Ok(controller) => controller,
            Err(failure) => return Ok(Err(failure)),
        };
        let (account, host) = (Account { controller, changed: now(), ..new.clone() }, aside(host_ids).await?);
        let of_file = self.front.as_ref().and_then(|front| front.domain.as_ref()).map(identity::domain::Domain::config);
        let prepare = |mut draft: Draft| async {
            let keys = self.credentials(draft.base()).map(|(keys, _)| keys);
            draft.check_join(&account, keys.as_deref())?;
            draft.join(account.clone(), (keys.as_deref(), of_file), with_ids);
            if let Err(why) = draft.assign_slots(account.sid.with(DOMAIN_USERS).as_slice(), &host) {
                tracing::warn!(%why, "the users of the domain get no uids");
            }
            Ok((draft, ()))
        };
        let (catalog, _) = self.transact(rand::random(), prepare).await?;
        self.member.health.note_accepted(&account.controller);
        tracing::info!(realm = account.realm, account = account.name, "the cluster has joined its domain");
        Ok(Ok(catalog))
    }

    /// Finishes or forgets a join whose command was lost. Returns false if there is none.
    pub(super) async fn settle_staged(&self) -> Result<bool, Status> {
        let is_left = |staged: &Account| now().abs_diff(staged.changed) >= LEFT_ALONE_FOR.as_secs();
        if !staged_account(&self.applied()).is_some_and(|staged| is_left(&staged)) {
            return Ok(false);
        }
        let _alone = self.member.changing.lock().await;
        let catalog = self.newest().await?;
        let Some(staged) = staged_account(&catalog).filter(is_left) else { return Ok(false) };
        // The cluster may have got another account since.
        let fits =
            Draft::new(catalog.clone()).check_join(&staged, self.credentials(&catalog).as_ref().map(|(keys, _)| &**keys)).is_ok();
        let is_old = now().abs_diff(staged.changed) >= FORGOTTEN_AFTER.as_secs();
        match if fits { Some(self.finish_join(&staged, true).await?) } else { None } {
            Some(Ok(joined)) => self.complete_account(&joined, &staged).await,
            Some(Err(failure)) if !is_old || matches!(failure, Failure::Unreachable(_)) => {}
            Some(Err(_)) | None => drop(self.edit_account(|draft| draft.unstage(&staged)).await?),
        }
        Ok(true)
    }

    /// The lost command of a user with few rights may have set only the password.
    async fn complete_account(&self, catalog: &lease::Catalog, account: &Account) {
        let maker = Wanted { named: vec![account.controller.clone()], ..wanted(catalog, account) };
        let completed = async { complete_as_computer(&self.member.netlogon.locator.controller(&maker).await?, account).await };
        if let Err(why) = completed.await {
            tracing::warn!(why, "the computer account may lack attributes that Kerberos needs; run tenure domain check");
        }
    }
}
