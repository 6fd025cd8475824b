//! Changes the password of a user of the catalog who knows the present one.

use std::net::SocketAddr;

use identity::auth::{is_password, nt_hash};
use rpc::proto::v1 as pb;
use tenure_catalog::{Draft, Kind, Record, hex, key, quoted, trimmed_name};
use tonic::Status;

use crate::catalog::{CatalogNode, aside};

/// One text covers all causes, so that the answer does not tell which users exist.
const REFUSED: &str = "The user or the present password is wrong. Nothing was changed. \
                       If you have forgotten the password, ask your help desk. Users of a domain change it in the domain.";

/// The stored hash of a user who can log on.
fn hash_of(user: &Record) -> Option<[u8; 16]> {
    if user.flag(key::DISABLED) {
        return None;
    }
    u128::from_str_radix(user.text("password_hash")?, 16).ok().map(u128::to_be_bytes)
}

impl CatalogNode {
    /// The change stays out of the catalog's history. That is short, and users' changes would crowd
    /// out those of the administrators.
    pub(crate) async fn change_own_password(
        &self,
        peer: SocketAddr,
        request: &pb::ChangeOwnPasswordRequest,
    ) -> Result<pb::ChangeOwnPasswordResponse, Status> {
        let pb::ChangeOwnPasswordRequest { user, present, new, id } = request;
        let (name, id) = (trimmed_name(user), *id);
        if new.is_empty() || id == 0 {
            return Err(Status::invalid_argument("The request needs a new password and an id. Nothing was changed."));
        }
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
        let catalog = self.newest().await?;
        let guess = self.guesses.begin(peer)?;
        if catalog.has_made(id) {
            guess.was_right();
            return Ok(pb::ChangeOwnPasswordResponse { lagging: Vec::new(), repeated: true });
        }
        check_present(Record::find(&catalog, Kind::User, name))?;
        guess.was_right();

        self.require_privacy().await?;
        let setting = pb::CatalogSetting { key: "password_hash".to_owned(), values: vec![hex(&nt_hash(new))] };
        let change = pb::CatalogRecord { kind: Kind::User.name().to_owned(), name: name.to_owned(), settings: vec![setting] };
        let prepare = async |mut draft: Draft| {
            // An administrator may have disabled the user, or set a password, in the meantime.
            check_present(draft.get(Kind::User, name))?;
            draft.set(&change)?;
            let file_shares = self.file_shares();
            Ok((aside(move || draft.check(&file_shares).map(|()| draft)).await??, ()))
        };
        let (catalog, _) = self.transact(id, prepare).await?;
        tracing::info!(target: "audit", from = %peer, who = quoted(name), "a user has changed their own password");

        let (_, lagging) = self.await_members(pb::AwaitCatalogRequest { version: catalog.version(), shares: Vec::new() }).await;
        Ok(pb::ChangeOwnPasswordResponse { lagging, repeated: false })
    }
}
