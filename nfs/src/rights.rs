//! Closes the opens and locks of users whom a change of the catalog has left without the rights.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use files::{Share, Standing};
use identity::Token;
use lease::OpenId;

use crate::client::Client;
use crate::credential::Credential;
use crate::life::Life;
use crate::state::{Part, WRITE};

/// The user of an open.
#[derive(Debug, Clone)]
pub(crate) struct OpenUser {
    pub(crate) credential: Arc<Credential>,
    /// The user's standing when the open was granted, or last checked.
    pub(crate) standing: Standing,
}

/// A user on a share, under the present catalog.
struct PresentUser {
    credential: Arc<Credential>,
    share: Arc<Share>,
    token: Arc<Token>,
}

impl PresentUser {
    fn is_of(&self, part: &Part, user: &OpenUser) -> bool {
        self.share.config().share.get() == part.share && self.credential == user.credential
    }
}

impl Life {
    pub(crate) async fn close_opens_without_rights(&self, client: &Client) {
        let mut users: Vec<PresentUser> = Vec::new();
        let mut lost = BTreeSet::new();
        let mut checked = BTreeMap::new();
        for (part, has_locked) in parts_of(client) {
            let Some(user) = &part.user else { continue };
            if !users.iter().any(|known| known.is_of(&part, user)) {
                users.extend(self.present_user(client, part.share, &user.credential).await);
            }
            let Some(present) = users.iter().find(|known| known.is_of(&part, user)) else { continue };
            let standing = present.share.config().standing(&present.token);
            if has_lost_rights(&part, has_locked, user, present).await {
                tracing::info!(user = user.credential.name(), address = %client.address(), open = %part.id, "an NFS open is closed, because its user has lost the rights to it");
                lost.insert(part.id);
            } else if standing != user.standing && part.open.as_ref().is_some_and(|open| open.share.is_current()) {
                checked.insert(part.id, standing);
            }
        }
        renew_standings(client, &checked);
        self.revoke(client, |part| lost.contains(&part.id)).await;
    }

    /// None while the share is not served, or the host cannot look the user up. The client's
    /// requests wait then too.
    async fn present_user(&self, client: &Client, share: u64, credential: &Arc<Credential>) -> Option<PresentUser> {
        let share = self.view_for(&self.shares.with_id(share)?.served().await?, credential)?;
        let token = credential.token_on(&share, client.address()).await.ok()?;
        Some(PresentUser { credential: Arc::clone(credential), share, token })
    }
}

fn renew_standings(client: &Client, checked: &BTreeMap<OpenId, Standing>) {
    for part in client.states.lock().opens.values_mut().flat_map(|state| &mut state.parts) {
        if let (Some(user), Some(standing)) = (&mut part.user, checked.get(&part.id)) {
            user.standing = *standing;
        }
    }
}

/// Each open of a client, and whether a lock was taken through it.
fn parts_of(client: &Client) -> Vec<(Part, bool)> {
    let states = client.states.lock();
    let mut parts = Vec::new();
    for (key, state) in &states.opens {
        let has_locked = !states.locks_under(key).is_empty();
        parts.extend(state.parts.iter().map(|part| (part.clone(), has_locked)));
    }
    parts
}

async fn has_lost_rights(part: &Part, has_locked: bool, user: &OpenUser, present: &PresentUser) -> bool {
    let config = present.share.config();
    let has_lock_but_may_not_write = has_locked && part.access & WRITE != 0 && config.is_read_only_for(&present.token);
    if !config.lists_admit(&present.token) || has_lock_but_may_not_write {
        return true;
    }
    match &part.open {
        Some(open) if config.standing(&present.token) != user.standing => open.has_lost_rights(Arc::clone(&present.token)).await,
        Some(_) | None => false,
    }
}
