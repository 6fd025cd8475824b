//! Recognises a change of names that an SMB client repeats, while the cluster is below rule level
//! 27 and so has no keys for requests (docs/rule-levels.md).
//!
//! The log never has a change that a node has answered early. So each node remembers the changes of
//! its own clients, and a change that no living node knows is taken for one of the lost node.

use std::sync::Arc;
use std::time::Duration;

use lease::{ClientGuid, SessionId};
use storage::{Case, SmbPath, fold};
use tenure_boxed::boxed;
use xxhash_rust::xxh3::{xxh3_64, xxh3_64_with_seed};

use crate::caller::Caller;
use crate::error::Result;
use crate::share::{Cost, Share};

/// An older change came before the failover, and so explains nothing.
const RECENT: Duration = Duration::from_secs(60);

/// An SMB client that repeats its unanswered requests after a failover without the replay flag, as
/// Linux and macOS do.
#[derive(Debug, Clone, Copy)]
pub struct RepeatingClient {
    /// Its ClientGuid.
    pub guid: ClientGuid,
    /// The session that its present one replaces.
    pub previous: Option<SessionId>,
}

impl RepeatingClient {
    fn hash(self) -> u64 {
        xxh3_64(&self.guid.to_bytes())
    }
}

/// A request that has failed as its own repeat would. Its paths begin at the top of the share.
#[derive(Debug, Clone)]
pub enum RepeatedChange {
    /// The entry to delete is missing.
    Removal(SmbPath),
    /// The entry with the first path is missing, and was to get the second.
    Rename(SmbPath, SmbPath),
    /// The file with the first path was to get the second too, which is taken.
    Link(SmbPath, SmbPath),
}

/// The two kinds of changes that a node remembers for each path.
#[derive(Debug, Clone, Copy)]
pub(crate) enum NameEvent {
    /// An entry has lost the name.
    Removed,
    /// An entry has got the name.
    Given,
}

/// The client that has last changed a name.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Changer {
    /// The asking client, in an earlier session.
    Itself,
    /// Another request of the present session.
    ThisSession,
    /// Another client, or a program on the host.
    Another,
    /// No living node knows the change, nor the client's last session.
    Unknown,
}

fn key_of(share: &Share, event: NameEvent, path: &str) -> u64 {
    xxh3_64_with_seed(fold(path).as_bytes(), share.volume.id().get()) ^ event as u64
}

impl Caller<'_> {
    /// Remembers that this request has changed a path of the volume.
    pub(crate) fn note_name(&self, share: &Share, event: NameEvent, path: &str) {
        let client = self.waiter.repeating_client().map_or(0, RepeatingClient::hash);
        self.service.shares.recent_names.note(key_of(share, event, path), client, self.session);
    }

    /// Remembers that this node serves the session, and so knows all of its changes.
    pub(crate) fn note_session(&self) {
        if let Some(client) = self.waiter.repeating_client() {
            self.service.shares.recent_names.note(self.session.get(), client.hash(), self.session);
        }
    }

    pub(crate) async fn last_changer(&self, share: &Share, event: NameEvent, path: &SmbPath) -> Changer {
        let Some(client @ RepeatingClient { previous: Some(previous), .. }) = self.waiter.repeating_client() else {
            return Changer::Another;
        };
        let key = key_of(share, event, &path.to_string());
        let known = self.service.shares.name_changes_in_cluster(&[key, previous.get()]).await;
        let last_node_lives = known.iter().any(|change| change.key == previous.get());
        let recent = known.iter().filter(|change| change.key == key && Duration::from_millis(change.age_millis) < RECENT);
        match recent.min_by_key(|change| change.age_millis) {
            Some(last) if last.session == self.session.get() => Changer::ThisSession,
            Some(last) if last.client == client.hash() => Changer::Itself,
            None if !last_node_lives => Changer::Unknown,
            Some(_) | None => Changer::Another,
        }
    }
}

impl Share {
    /// True if an earlier try of the caller's request has made this change. It is true only once.
    #[doc(hidden)]
    #[boxed]
    pub async fn has_made(self: &Arc<Self>, caller: &mut Caller<'_>, change: RepeatedChange) -> Result<bool> {
        let (event, path) = match &change {
            RepeatedChange::Removal(old) | RepeatedChange::Rename(old, _) => (NameEvent::Removed, old),
            RepeatedChange::Link(_, new) => (NameEvent::Given, new),
        };
        let path = self.spelled(caller, path.clone()).await?;
        let changer = caller.last_changer(self, event, &path).await;
        let is_made = match change {
            _ if matches!(changer, Changer::ThisSession | Changer::Another) || !self.reaches(&path) => false,
            RepeatedChange::Removal(_) => true,
            RepeatedChange::Rename(_, new) => {
                match self.entry_at(caller, new.clone()).await? {
                    // A rename sets the change time, so an older file is the one to be replaced.
                    Some((_, stat)) => stat.changed.elapsed().unwrap_or_default() < RECENT,
                    None => self.was_removed_lately(caller, new).await?,
                }
            }
            RepeatedChange::Link(old, new) => {
                let both = self.entry_at(caller, old).await?.zip(self.entry_at(caller, new).await?);
                both.is_some_and(|((file, _), (linked, _))| file == linked)
            }
        };
        if is_made {
            caller.note_name(self, event, &path.to_string());
        }
        Ok(is_made)
    }

    /// True if a living node has seen an entry lose this path. Another client may have moved a
    /// renamed file on, as a mail reader does.
    pub(crate) async fn was_removed_lately(self: &Arc<Self>, caller: &mut Caller<'_>, path: SmbPath) -> Result<bool> {
        let key = key_of(self, NameEvent::Removed, &self.spelled(caller, path).await?.to_string());
        Ok(!caller.service.shares.name_changes_in_cluster(&[key]).await.is_empty())
    }

    /// The id and the attributes of the entry that has a client's path.
    pub(crate) async fn entry_at(
        self: &Arc<Self>,
        caller: &mut Caller<'_>,
        path: SmbPath,
    ) -> Result<Option<(lease::FileId, storage::Stat)>> {
        let (share, token, path) = (Arc::clone(self), Arc::clone(&caller.token), self.spelled(caller, path).await?);
        let find = move || {
            share.check_passing(&token, &path)?;
            match share.special_at(&path, Case::Ignored)? {
                Some(special) => Ok(Some((special.id, special.stat))),
                None => Ok(share.volume.lookup(&path)?.found.map(|found| (found.id, found.stat))),
            }
        };
        Ok(caller.run(self, Cost::Long, find).await?)
    }
}
