//! The logons of administrators and viewers. The catalog has each under the hash of its cookie, so all nodes know it.

use std::cmp::Reverse;
use std::collections::BTreeMap;
use std::net::{IpAddr, SocketAddr};
use std::time::{Duration, Instant};

use identity::auth::{Administrator, PageRole};
use identity::domain::now;
use parking_lot::Mutex;
use sha2::{Digest as _, Sha256};
use tenure_catalog::{Draft, Kind, Record, hex, key, quoted, viewer_sids};
use tonic::Status;

use super::Site;
use crate::catalog::CatalogNode;

const LOGON_LASTS: Duration = Duration::from_secs(8 * 3600);
/// At this limit a new logon ends the oldest one. Viewers' logons end first.
const LOGONS_MAX: usize = 256;
/// A machine gets so many wrong passwords on each node, and then has to wait.
const GUESSES_MAX: u32 = 10;
/// The same for an IPv6 network, in which one machine can take any number of addresses.
const GUESSES_PER_NETWORK_MAX: u32 = 50;
const GUESSES_COUNT_FOR: Duration = Duration::from_secs(60);
const GUESSERS_MAX: usize = 10_000;

/// Each machine's recent attempts that have not succeeded, with the time of the first.
#[derive(Debug, Default)]
pub(super) struct Guesses(Mutex<BTreeMap<IpAddr, (Instant, u32)>>);

impl Guesses {
    /// Counts an attempt before its check, so that attempts side by side gain nothing. False if the
    /// machine has to wait.
    fn admit(&self, host: IpAddr, now: Instant) -> bool {
        let mut all = self.0.lock();
        all.retain(|_, (first, count)| *count > 0 && now.duration_since(*first) < GUESSES_COUNT_FOR);
        if all.get(&host).map_or(all.len() >= GUESSERS_MAX, |(_, count)| *count >= GUESSES_MAX) {
            return false;
        }
        let network = files::budget::network(host);
        let neighbours = all.range(network..).take_while(|(other, _)| files::budget::network(**other) == network);
        if neighbours.map(|(_, (_, count))| count).sum::<u32>() >= GUESSES_PER_NETWORK_MAX {
            return false;
        }
        all.entry(host).or_insert((now, 0)).1 += 1;
        true
    }

    fn note_success(&self, host: IpAddr) {
        self.0.lock().entry(host).and_modify(|(_, count)| *count = count.saturating_sub(1));
    }
}

/// A valid logon.
pub(super) struct Logon {
    pub(super) name: String,
    pub(super) role: PageRole,
    cookie: String,
}

fn digest(purpose: &str, secret: &str) -> String {
    hex(&Sha256::new().chain_update(purpose).chain_update(secret).finalize())
}

fn record_name(cookie: &str) -> String {
    digest("logon", cookie)
}

impl Logon {
    /// The CSRF token of this logon. Another site can neither read the token nor derive it.
    pub(super) fn form_token(&self) -> String {
        digest("form", &self.cookie)
    }

    /// Compares digests, so that the time taken tells nothing about the token.
    pub(super) fn has_form_token(&self, sent: &str) -> bool {
        digest(&self.cookie, sent) == digest(&self.cookie, &self.form_token())
    }
}

impl Site {
    /// The newest accounts. A node without a majority may have missed a change, so it admits
    /// nobody.
    async fn accounts(&self) -> Result<identity::Accounts<'_>, Status> {
        self.node().follow_newest().await?;
        Ok(self.node().front().ok_or_else(|| Status::unavailable("the node knows no users"))?.accounts())
    }

    /// None unless the cookie is of a logon that lasts, and whose user still has a role.
    pub(super) async fn logon_of(&self, cookie: &str) -> Result<Option<Logon>, Status> {
        let accounts = self.accounts().await?;
        let catalog = self.node().applied();
        let record = Record::find(&catalog, Kind::WebLogon, &record_name(cookie));
        let Some(record) = record.filter(|record| record.parsed("until") > Some(now())) else { return Ok(None) };
        let [name, valid_by] = ["user", "valid_by"].map(|key| record.text(key).unwrap_or_default().to_owned());
        let user = Administrator { name, valid_by };
        let role = user.role(accounts, &viewer_sids(&catalog));
        // A viewer's cookie never gains rights, so a promoted user has to log on again.
        let role = role.map(|role| if record.flag(key::IS_VIEWER) { PageRole::Viewer } else { role });
        Ok(role.map(|role| Logon { name: user.name, role, cookie: cookie.to_owned() }))
    }

    /// Checks a password, and returns the cookie of a new logon.
    pub(super) async fn log_on(&self, peer: SocketAddr, name: &str, password: &str) -> Result<String, Status> {
        let (accounts, host) = (self.accounts().await?, files::budget::host(peer.ip()));
        if !self.guesses.admit(host, Instant::now()) {
            return Err(Status::resource_exhausted("Too many logons have failed. Try again in a minute."));
        }
        let viewers = viewer_sids(&self.node().applied());
        let checked = Box::pin(Administrator::log_on_in_any_role(accounts, peer.ip(), name.trim(), password, &viewers)).await;
        let user = checked.map_err(|why| {
            tracing::warn!(target: "audit", from = %peer, who = quoted(name), %why, "a logon in a browser has failed");
            Status::permission_denied("That is no administrator's or viewer's name and password. The node's log has the cause.")
        })?;
        self.guesses.note_success(host);
        let cookie = hex(&rand::random::<[u8; 32]>());
        let is_viewer = user.role(accounts, &viewers) != Some(PageRole::Administrator);
        let record = Record::new(Kind::WebLogon, record_name(&cookie))
            .with("user", &user.name)
            .with("valid_by", &user.valid_by)
            .with(key::IS_VIEWER, is_viewer);
        let add = |draft: &mut Draft| {
            let mut known = draft.all(Kind::WebLogon);
            let time = now();
            let has_ended = |logon: &Record| logon.parsed("until") <= Some(time);
            known.sort_by_key(|logon| (has_ended(logon), logon.flag(key::IS_VIEWER), Reverse(logon.parsed::<u64>("until"))));
            let staying = known.partition_point(|logon| !has_ended(logon)).min(LOGONS_MAX - 1);
            known[staying..].iter().for_each(|logon| draft.delete(Kind::WebLogon, &logon.name));
            // `tenure web disable` may have come first, and has to end every logon.
            if draft.get(Kind::Web, "").is_some() {
                draft.put(record.clone().with("until", now() + LOGON_LASTS.as_secs()));
            }
        };
        self.node().update_logons(add).await?;
        let role = if is_viewer { "a viewer" } else { "an administrator" };
        tracing::info!(target: "audit", from = %peer, who = user.name, "{role} has logged on in a browser");
        Ok(cookie)
    }

    pub(super) async fn log_off(&self, peer: SocketAddr, logon: &Logon) -> Result<(), Status> {
        self.node().update_logons(|draft| draft.delete(Kind::WebLogon, &record_name(&logon.cookie))).await?;
        let role = if logon.role == PageRole::Viewer { "a viewer" } else { "an administrator" };
        tracing::info!(target: "audit", from = %peer, who = logon.name, "{role} has logged off in a browser");
        Ok(())
    }
}

impl CatalogNode {
    /// The names of the administrators who are logged on in a browser.
    pub(crate) fn browser_users(&self) -> Vec<String> {
        Record::all(&self.applied(), Kind::WebLogon).filter_map(|logon| logon.parsed("user")).collect()
    }

    /// Ends all logons of one administrator.
    pub(crate) async fn end_browser_logons(&self, user: &str) -> Result<(), Status> {
        let end = |draft: &mut Draft| {
            let mut logons = draft.all(Kind::WebLogon);
            logons.retain(|logon| logon.text("user").is_some_and(|own| lease::case::same(own, user)));
            for logon in logons {
                draft.delete(Kind::WebLogon, &logon.name);
            }
        };
        self.update_logons(end).await
    }

    async fn update_logons(&self, change: impl Fn(&mut Draft)) -> Result<(), Status> {
        let prepare = |mut draft| {
            change(&mut draft);
            std::future::ready(Ok((draft, ())))
        };
        self.transact(rand::random(), prepare).await.map(drop)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn an_ipv6_machine_spares_its_neighbours_and_gains_few_guesses_by_new_addresses() {
        let guesses = Guesses::default();
        let now = Instant::now();
        let admit = |network: u16, machine: u16| guesses.admit([0xfd00, 0, 0, network, 0, 0, 0, machine].into(), now);
        assert_eq!((0..100).filter(|_| admit(1, 1)).count(), 10);
        assert_eq!((2..100).filter(|machine| admit(1, *machine)).count(), 40);
        assert!(admit(2, 1));
    }

    #[test]
    fn a_machine_that_guesses_waits_and_keeps_no_other_out() {
        let (guesses, now, [eager, other]) =
            (Guesses::default(), Instant::now(), [1, 2].map(|last| IpAddr::from([10, 0, 0, last])));
        assert_eq!((0..50).filter(|_| guesses.admit(eager, now)).count(), GUESSES_MAX as usize);
        for _ in 0..50 {
            assert!(guesses.admit(other, now));
            guesses.note_success(other);
        }
        assert!(guesses.admit(eager, now + GUESSES_COUNT_FOR));
    }
}
