//! Changes the owners, the mode and the times of a special file once, although its client repeats
//! the request. Such a file has no handle, so `Open::alter` cannot do that.

use std::hash::{Hash as _, Hasher as _};
use std::sync::Arc;

use lease::{Alteration, Aspect, Folder, ForeignAccess, Intent, NameChange, RequestKey};
use storage::Error::{AccessDenied, InvalidName, NotDirectory, NotFound, PathNotFound};
use storage::{Object, SmbPath, Special, Volume};
use xxhash_rust::xxh3::Xxh3;

use super::Inode;
use crate::base::{Cost, Error, Result};
use crate::operations::Caller;
use crate::operations::once::settlement_of;

/// A hash of the owners, the mode and the write time.
fn value_of(special: &Special) -> u64 {
    let mut hash = Xxh3::new();
    (special.owners, special.mode, special.stat.written).hash(&mut hash);
    hash.finish()
}

/// The present value of the special file that an intent alters. None for any other file, and
/// if the path no longer leads to it. The call blocks.
pub(crate) fn value_of_special(volume: &Volume, intent: &Intent) -> storage::Result<Option<u64>> {
    match SmbPath::parse(&intent.path).and_then(|path| volume.open_exact(&path)) {
        Ok(Object::Special(special)) if special.id == intent.file.file => Ok(Some(value_of(&special))),
        Ok(_) | Err(NotFound | PathNotFound | NotDirectory | InvalidName | AccessDenied) => Ok(None),
        Err(error) => Err(error),
    }
}

impl Inode {
    /// Makes the `change` of this special file, unless an earlier try of the request has made it.
    pub(super) async fn alter_special(
        &self,
        caller: &mut Caller<'_>,
        special: &Special,
        aspect: Aspect,
        change: impl FnOnce() -> storage::Result<()> + Send + 'static,
    ) -> Result<()> {
        let Some(key) = caller.key_for_any_change().await?.map(RequestKey::of_alterations) else {
            return self.change_in_folder(caller, special, change).await;
        };
        let alteration = Alteration { aspect, value: value_of(special), is_uncertain: false };
        while let Some(earlier) = caller.take_earlier_try(key).await? {
            if let NameChange::Alter(first) = earlier.change
                && first.aspect == aspect
                && (!first.is_uncertain || first.value != alteration.value)
            {
                // The lost node may not have told the clients that cache the folder.
                return self.break_leases_on_folder(caller, special).await;
            }
        }
        let intent = Intent::new(self.key(), Arc::from(special.path.to_string()), special.parent, NameChange::Alter(alteration));
        let _underway = caller.service.changes.token();
        let (_, mut standing) = caller.intend(intent.with_key(Some(key))).await?;
        standing.note_begun();
        let changed = self.change_in_folder(caller, special, change).await;
        standing.settle(settlement_of(changed.err()));
        changed
    }

    /// Changes a special file, which no client can cache. Afterwards the table breaks the leases on
    /// its folder.
    async fn change_in_folder(
        &self,
        caller: &mut Caller<'_>,
        special: &Special,
        change: impl FnOnce() -> storage::Result<()> + Send + 'static,
    ) -> Result<()> {
        caller.check_client_stays()?;
        let service = Arc::clone(&caller.service);
        let _underway = service.changes.token();
        let changed = caller.run(&self.share, Cost::Long, move || service.allows().then(change).transpose()).await;
        if matches!(changed, Ok(Some(())) | Err(storage::Error::Io(_))) {
            self.break_leases_on_folder(caller, special).await?;
        }
        changed?.ok_or(Error::Unavailable)
    }

    async fn break_leases_on_folder(&self, caller: &Caller<'_>, special: &Special) -> Result<()> {
        let report = ForeignAccess::changing_folder(Folder::beside(&self.key(), special.parent));
        caller.service.table.foreign_access(&report).await?;
        Ok(())
    }
}
