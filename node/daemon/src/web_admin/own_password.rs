//! The page on which a user of the catalog changes their own password. It needs no role and no
//! logon, and shows nothing else.

use std::net::SocketAddr;

use identity::auth::{is_password, nt_hash};
use maud::{Markup, html};
use rpc::proto::v1 as pb;
use tenure_catalog::{Draft, Kind, Record, hex, key, quoted, trimmed_name};
use tonic::Status;

use super::Site;
use super::form::Fields;
use super::frame::{document, hidden, success};
use super::record_form::{new_password_in, password_inputs};
use crate::catalog::aside;

/// One answer covers all causes, so that the page does not tell which users exist.
const REFUSED: &str = "The user or the present password is wrong. Nothing was changed. \
                       If you have forgotten the password, ask your help desk. Users of a domain change it in the domain.";

pub(super) fn page(message: &Markup, user: &str) -> Markup {
    framed(&html! {
        (message)
        form.fields method="post" action="/password" {
            (hidden("random", &rand::random::<u64>().to_string()))
            label { span { "User" } input name="user" value=(user) autocomplete="username" autocapitalize="none" required autofocus; }
            label { span { "Present password" } input name="present" type="password" autocomplete="current-password" required; }
            (password_inputs("New password", true))
            button.main { "Change the password" }
        }
    })
}

fn framed(content: &Markup) -> Markup {
    document("Change your password", &html! { main.logon { h1 { "Change your password" } (content) } })
}

/// The stored hash of a user who can log on.
fn hash_of(user: &Record) -> Option<[u8; 16]> {
    if user.flag(key::DISABLED) {
        return None;
    }
    u128::from_str_radix(user.text("password_hash")?, 16).ok().map(u128::to_be_bytes)
}

impl Site {
    /// Carries out the page's form, and returns the page that says so.
    ///
    /// The change stays out of the catalog's history. That is short, and users' changes would crowd
    /// out those of the administrators.
    pub(super) async fn change_own_password(&self, peer: SocketAddr, form: &Fields) -> Result<Markup, Status> {
        let node = self.node();
        let name = trimmed_name(form.get("user"));
        let present = form.get("present");
        let new = new_password_in(form)?;
        if new == present {
            return Err(Status::invalid_argument("The new password equals the present one. Nothing was changed."));
        }
        let check_present = |user: Option<Record>| {
            if user.as_ref().and_then(hash_of).is_some_and(|hash| is_password(present, &hash)) {
                return Ok(());
            }
            tracing::warn!(target: "audit", from = %peer, who = quoted(name), "a user's change of their own password was refused");
            Err(Status::permission_denied(REFUSED))
        };

        // A stranger must not get as far as the queue of the catalog's changes.
        let catalog = node.newest().await?;
        let guess = self.guesses.begin(peer)?;
        if catalog.has_made(form.id) {
            guess.was_right();
            return Ok(framed(&success("This form was sent before, and the password was changed then.", &[])));
        }
        check_present(Record::find(&catalog, Kind::User, name))?;
        guess.was_right();

        node.require_privacy().await?;
        let setting = pb::CatalogSetting { key: "password_hash".to_owned(), values: vec![hex(&nt_hash(new))] };
        let change = pb::CatalogRecord { kind: Kind::User.name().to_owned(), name: name.to_owned(), settings: vec![setting] };
        let prepare = async |mut draft: Draft| {
            // An administrator may have disabled the user, or set a password, in the meantime.
            check_present(draft.get(Kind::User, name))?;
            draft.set(&change)?;
            let file_shares = node.file_shares();
            Ok((aside(move || draft.check(&file_shares).map(|()| draft)).await??, ()))
        };
        let (catalog, _) = node.transact(form.id, prepare).await?;
        tracing::info!(target: "audit", from = %peer, who = quoted(name), "a user has changed their own password");

        let (_, lagging) = node.await_members(pb::AwaitCatalogRequest { version: catalog.version(), shares: Vec::new() }).await;
        let mut caveats = Vec::new();
        if !lagging.is_empty() {
            caveats
                .push("One server has not confirmed the change yet, and may take the old password for a few seconds.".to_owned());
        }
        Ok(framed(&html! {
            (success("Your password is changed.", &caveats))
            p { "Computers that are connected stay connected. Give them the new password when they ask for it." }
        }))
    }
}
