//! The leader checks that the controllers still accept the computer account. Another program may have changed its password, or an operator deleted it.

use std::sync::Arc;
use std::time::Duration;

use identity::domain::Keytab;
use lease::Catalog;
use parking_lot::Mutex;
use rpc::proto::v1 as pb;
use rpc::proto::v1::AccountState;
use tenure_catalog::account;
use tenure_domain::{Failure, Wanted, may_lag};
use tokio::sync::{Notify, watch};
use tokio::time::{Instant, timeout};

use super::{CatalogNode, ROUND};

const CHECK_EVERY: Duration = Duration::from_secs(60);
/// An operator who asks gets a new check if the last one is older, and waits so long for it. `tenure status` gives a node a second.
const FRESH_FOR: Duration = Duration::from_secs(5);
const AWAITED_FOR: Duration = Duration::from_millis(500);
/// `kinit` prints one of these if the controller does not accept the account.
const REFUSALS: [&str; 4] =
    ["Preauthentication failed", "Password incorrect", "not found in Kerberos database", "have been revoked"];
/// The name of a server whose configuration has none.
const UNNAMED: &str = "TENURE";

#[derive(Debug, Default)]
pub(super) struct Health {
    last: watch::Sender<Option<(Instant, Found)>>,
    asked: Notify,
    /// Why the last change of the password has failed.
    change_problem: Mutex<Option<String>>,
}

/// The result of a check.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
struct Found {
    state: AccountState,
    controller: String,
    problem: String,
}

impl Health {
    pub(super) fn note_accepted(&self, controller: &str) {
        self.note(Found { state: AccountState::Accepted, controller: controller.to_owned(), problem: String::new() });
        self.note_change(Ok(()));
    }

    pub(super) fn note_change(&self, outcome: Result<(), &str>) {
        *self.change_problem.lock() = outcome.err().map(str::to_owned);
    }

    fn note(&self, found: Found) {
        let before = self.last.borrow().as_ref().map(|(_, before)| before.clone()).unwrap_or_default();
        if found.state != before.state && !found.problem.is_empty() {
            tracing::warn!("{}", found.problem);
        } else if found.state == AccountState::Accepted && !before.problem.is_empty() {
            tracing::info!(controller = found.controller, "a domain controller accepts the computer account again");
        }
        self.last.send_replace(Some((Instant::now(), found)));
    }

    fn is_older_than(&self, age: Duration) -> bool {
        self.last.borrow().as_ref().is_none_or(|(at, _)| at.elapsed() > age)
    }

    fn found(&self) -> Found {
        let found = self.last.borrow().as_ref().map(|(_, found)| found.clone()).unwrap_or_default();
        match self.change_problem.lock().as_ref().filter(|_| found.state == AccountState::Accepted) {
            Some(why) => Found {
                state: AccountState::ChangeFails,
                problem: format!("the password of the computer account cannot be changed: {why}"),
                ..found
            },
            None => found,
        }
    }
}

impl CatalogNode {
    /// Runs until the process ends.
    pub(super) async fn keep_checking(self: Arc<Self>) {
        let health = &self.member.health;
        loop {
            let is_asked = timeout(ROUND, health.asked.notified()).await.is_ok();
            if !self.leads() || !self.is_in_domain() {
                self.member.netlogon.close();
                health.last.send_replace(None);
            } else if health.is_older_than(if is_asked { FRESH_FOR } else { CHECK_EVERY })
                // During a change, the controller's password and the catalog's may differ.
                && let Ok(_alone) = self.member.changing.try_lock()
                && let Ok(catalog) = self.newest().await
            {
                health.note(self.check_account(&catalog).await);
            }
        }
    }

    fn is_in_domain(&self) -> bool {
        self.applied().count(tenure_catalog::Kind::Domain as u8) > 0 || self.domain_in_use().is_some()
    }

    async fn check_account(&self, catalog: &Catalog) -> Found {
        let Some((keys, wanted)) = self.credentials(catalog) else { return Found::default() };
        let Some(own) = account(catalog) else { return self.check_keytab(&keys, &wanted).await };
        let refused = |why| Found {
            state: AccountState::Refused,
            controller: String::new(),
            problem: format!("{why}. Run tenure domain join again"),
        };
        match self.member.netlogon.verify(&own, &wanted, &own.secrets().collect::<Vec<_>>()).await {
            Err(failure @ Failure::Refused(_)) => refused(failure.to_string()),
            Err(failure @ Failure::Unreachable(_)) => {
                let problem = format!("{failure}. Users of the domain can log on only with a ticket");
                Found { state: AccountState::Unreachable, controller: String::new(), problem }
            }
            // Netlogon may also accept the password before the last one, but tickets are issued for the last.
            Ok(controller) => {
                let only = |host: &String| Wanted { named: vec![host.clone()], ..wanted.clone() };
                let mut found = self.try_keys(&keys, &only(&controller)).await;
                if found.state == AccountState::Refused && may_lag(&controller, &own) {
                    found = self.try_keys(&keys, &only(&own.controller)).await;
                }
                if found.state == AccountState::Refused && own.pending.is_none() {
                    return refused(found.problem);
                }
                Found { state: AccountState::Accepted, controller, problem: String::new() }
            }
        }
    }

    /// With only a keytab, a node needs no controller. So only a refusal counts.
    async fn check_keytab(&self, keys: &Keytab, wanted: &Wanted) -> Found {
        let mut found = if keys.account().contains("$@") { self.try_keys(keys, wanted).await } else { Found::default() };
        if found.state == AccountState::Refused {
            found.problem.push_str(". Run tenure domain join, or store a new keytab");
        }
        found
    }

    /// Asks a controller for a ticket. Any of the account's keys will do, since the nodes accept
    /// tickets for each. The state is unspecified if there is no verdict, as without `kinit`.
    async fn try_keys(&self, keys: &Keytab, wanted: &Wanted) -> Found {
        let Ok(located) = self.member.netlogon.locator.controller(wanted).await else { return Found::default() };
        let controller = located.host().to_owned();
        let Err(why) = located.prove_key(keys).await else {
            return Found { state: AccountState::Accepted, controller, problem: String::new() };
        };
        let Some(said) = REFUSALS.into_iter().find(|said| why.contains(said)) else { return Found::default() };
        let problem = Failure::Refused(format!("{controller} says \"{said}\" of {}", keys.account())).to_string();
        Found { state: AccountState::Refused, controller, problem }
    }

    /// The result of the last check. On a node that does not lead, there is none.
    pub(crate) fn account_state(&self) -> AccountState {
        self.member.health.found().state
    }

    /// Carries out `DescribeDomain`.
    pub(super) async fn describe_domain(&self) -> pb::DescribeDomainResponse {
        let health = &self.member.health;
        let mut checks = health.last.subscribe();
        if self.credentials(&self.applied()).is_some() && health.is_older_than(FRESH_FOR) {
            health.asked.notify_one();
            timeout(AWAITED_FOR, checks.changed()).await.ok();
        }
        self.domain_as_last_checked()
    }

    pub(crate) fn domain_as_last_checked(&self) -> pb::DescribeDomainResponse {
        let name = self.front.as_ref().map(|front| front.names.netbios()).filter(|name| *name != UNNAMED);
        let default_name = name.unwrap_or_else(|| self.config.cluster.split('.').next().unwrap_or_default()).to_uppercase();
        let (catalog, health) = (self.applied(), &self.member.health);
        let Some((_, wanted)) = self.credentials(&catalog) else {
            return pb::DescribeDomainResponse { default_name, ..Default::default() };
        };
        let Found { state, controller, problem } = health.found();
        let (account, password_changed) = account(&catalog).map(|own| (format!("{}$", own.name), own.changed)).unwrap_or_default();
        pb::DescribeDomainResponse {
            realm: wanted.realm,
            account,
            default_name,
            password_changed,
            controller,
            state: state.into(),
            problem,
        }
    }
}
