//! The logons to the pages. The catalog has each under the hash of its cookie, so all nodes know
//! it.

use std::cmp::Reverse;
use std::net::SocketAddr;
use std::time::Duration;

use identity::auth::{Administrator, PageRole};
use identity::domain::now;
use sha2::{Digest as _, Sha256};
use tenure_catalog::{Draft, Kind, Record, hex, key, quoted, staff_of};
use tonic::Status;

use super::Site;
use crate::catalog::CatalogNode;

const LOGON_LASTS: Duration = Duration::from_secs(8 * 3600);
/// At this limit a new logon ends the oldest one. Administrators' logons end last.
const LOGONS_MAX: usize = 256;

/// A valid logon.
pub(super) struct Logon {
    pub(super) name: String,
    pub(super) role: PageRole,
    pub(super) cookie: String,
}

fn digest(purpose: &str, secret: &str) -> String {
    hex(&Sha256::new().chain_update(purpose).chain_update(secret).finalize())
}

fn in_words(role: PageRole) -> &'static str {
    match role {
        PageRole::Viewer => "a viewer",
        PageRole::HelpDesk => "a member of the help desk",
        PageRole::Administrator => "an administrator",
    }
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

    /// Only the nodes and this logon's browser can derive a text's signature.
    pub(super) fn signature_of(&self, text: &str) -> String {
        digest(&digest("text", text), &digest("signature", &self.cookie))
    }

    pub(super) fn has_signed(&self, text: &str, sent: &str) -> bool {
        digest(&self.cookie, sent) == digest(&self.cookie, &self.signature_of(text))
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
        let role = user.role(accounts, &staff_of(&catalog));
        // A cookie never gains rights, so a promoted user has to log on again.
        let at_logon = match (record.flag(key::IS_NO_ADMINISTRATOR), record.flag(key::IS_HELP_DESK)) {
            (false, _) => PageRole::Administrator,
            (true, true) => PageRole::HelpDesk,
            (true, false) => PageRole::Viewer,
        };
        Ok(role.map(|role| Logon { name: user.name, role: role.min(at_logon), cookie: cookie.to_owned() }))
    }

    /// Checks a password, and returns a new logon.
    pub(super) async fn log_on(&self, peer: SocketAddr, name: &str, password: &str) -> Result<Logon, Status> {
        let accounts = self.accounts().await?;
        let guess = self.node().guesses.begin(peer)?;
        let staff = staff_of(&self.node().applied());
        let checked = Box::pin(Administrator::log_on(accounts, peer.ip(), name.trim(), password, &staff)).await;
        let user = checked.map_err(|why| {
            tracing::warn!(target: "audit", from = %peer, who = quoted(name), %why, "a logon in a browser has failed");
            Status::permission_denied(
                "That is no administrator's, help desk's or viewer's name and password. The node's log has the cause.",
            )
        })?;
        guess.was_right();
        let cookie = hex(&rand::random::<[u8; 32]>());
        let role = user.role(accounts, &staff).unwrap_or(PageRole::Viewer);
        let record = Record::new(Kind::WebLogon, record_name(&cookie))
            .with("user", &user.name)
            .with("valid_by", &user.valid_by)
            .with(key::IS_NO_ADMINISTRATOR, role != PageRole::Administrator)
            .with(key::IS_HELP_DESK, role == PageRole::HelpDesk);
        let add = |draft: &mut Draft| {
            let mut known = draft.all(Kind::WebLogon);
            let time = now();
            let has_ended = |logon: &Record| logon.parsed("until") <= Some(time);
            known.sort_by_key(|logon| {
                (has_ended(logon), logon.flag(key::IS_NO_ADMINISTRATOR), Reverse(logon.parsed::<u64>("until")))
            });
            let staying = known.partition_point(|logon| !has_ended(logon)).min(LOGONS_MAX - 1);
            known[staying..].iter().for_each(|logon| draft.delete(Kind::WebLogon, &logon.name));
            // `tenure web disable` may have come first, and has to end every logon.
            if draft.get(Kind::Web, "").is_some() {
                draft.put(record.clone().with("until", now() + LOGON_LASTS.as_secs()));
            }
        };
        self.node().update_logons(add).await?;
        tracing::info!(target: "audit", from = %peer, who = user.name, "{} has logged on in a browser", in_words(role));
        Ok(Logon { name: user.name, role, cookie })
    }

    pub(super) async fn log_off(&self, peer: SocketAddr, logon: &Logon) -> Result<(), Status> {
        self.node().update_logons(|draft| draft.delete(Kind::WebLogon, &record_name(&logon.cookie))).await?;
        let role = in_words(logon.role);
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
