//! Helps a node to recognise a change of names that an SMB client repeats (docs/repeats.md).
//!
//! The log never has a change that a node has answered early. So each node remembers the paths that
//! its own clients have removed.

use std::sync::Arc;

use lease::{ClientGuid, SessionId};
use storage::{Case, SmbPath, fold};
use xxhash_rust::xxh3::xxh3_64_with_seed;

use crate::caller::Caller;
use crate::error::Result;
use crate::share::{Cost, Share};

/// An SMB client that repeats its unanswered requests after a failover without the replay flag, as
/// Linux and macOS do.
#[derive(Debug, Clone, Copy)]
pub struct RepeatingClient {
    /// Its ClientGuid.
    pub guid: ClientGuid,
    /// The session that its present one replaces.
    pub previous: Option<SessionId>,
}

/// A change of names that may be a repeat. Its paths begin at the top of the share.
#[derive(Debug, Clone)]
pub enum RepeatedChange {
    /// The entry is to be deleted.
    Removal(SmbPath),
    /// The entry with the first path is to get the second instead.
    Rename(SmbPath, SmbPath),
    /// The file with the first path is to get the second too.
    Link(SmbPath, SmbPath),
}

/// All nodes have to compute the same key, because they ask each other for it.
fn key_of(share: &Share, path: &str) -> u64 {
    xxh3_64_with_seed(fold(path).as_bytes(), share.volume.id().get())
}

impl Caller<'_> {
    /// Remembers that this request has removed a path of the volume.
    pub(crate) fn note_removal(&self, share: &Share, path: &str) {
        self.service.shares.recent_names.note(key_of(share, path));
    }
}

impl Share {
    /// True if a living node has seen an entry lose this path. Another client may have moved a
    /// renamed file on, as a mail reader does.
    pub(crate) async fn was_removed_lately(self: &Arc<Self>, caller: &mut Caller<'_>, path: SmbPath) -> Result<bool> {
        let key = key_of(self, &self.spelled(caller, path).await?.to_string());
        Ok(caller.service.shares.is_removal_known(key).await)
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
