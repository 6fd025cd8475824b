//! Deletes the files that have been in a recycle bin for longer than their share allows.

use std::sync::Arc;
use std::time::Duration;

use identity::Token;
use lease::Rejection;
use policy::{Retention, is_of_bins};
use storage::Error::{NotEmpty, NotFound, PathNotFound};
use storage::{BinContents, Handle, Kind, Name, Object, SmbPath, Volume};

use crate::base::{Cost, Error, Result};
use crate::operations::Caller;
use crate::operations::caller::Request;
use crate::operations::names::{By, Entry};
use crate::share::{Share, entries_in, possible_tops};
use crate::table::Service;

impl Share {
    /// Goes through all bins of the share. It goes on after a failure, and returns the first.
    pub(crate) async fn empty_bins(self: &Arc<Self>, service: Arc<Service>) -> Result<()> {
        let (volume, config, session) = (self.volume.clone(), self.config(), service.own_session().await?);
        let caller = &mut Caller::silent(service, session, Arc::new(Token::anonymous()), Request::of_node());
        let mut outcome = Ok(());
        for bin in caller.run(self, Cost::Long, move || possible_bins(&volume, &config.top)).await? {
            // Of several shares with this folder, the one that keeps files longest decides.
            let shares = caller.service.settings.with_top(self.volume.id(), &bin.names()[..bin.names().len() - 2]);
            if let Some(age) = Retention::longest(shares.iter().filter_map(|share| Some(share.recycle.as_ref()?.retention))) {
                outcome = outcome.and(unless_in_use(self.empty_bin(caller, bin, age).await));
            }
        }
        outcome
    }

    /// Removes a bin's expired entries. Users can nest folders deeply, so the walk does not recurse
    /// and keeps no descriptor or path per level.
    async fn empty_bin(self: &Arc<Self>, caller: &mut Caller<'_>, bin: SmbPath, age: Duration) -> Result<()> {
        let Some(contents) = self.read_bin(caller, &bin, &bin, age, None).await? else { return Ok(()) };
        let (mut path, mut entered, mut outcome) = (bin.clone(), vec![contents], Ok(()));
        while let Some(folder) = entered.last_mut() {
            let removed = if let Some(name) = folder.expired.pop() {
                self.remove_expired(caller, path.join(&name), age).await
            } else if let Some(name) = folder.folders.pop() {
                let below = path.join(&name);
                match self.read_bin(caller, &bin, &below, age, None).await {
                    Ok(contents) => {
                        if let Some(contents) = contents {
                            entered.push(contents);
                            path = below;
                        }
                        continue;
                    }
                    Err(error) => Err(error),
                }
            } else if let Some(after) = folder.rest_after.take() {
                match self.read_bin(caller, &bin, &path, age, Some(after)).await {
                    Ok(Some(mut rest)) => {
                        (rest.is_old, rest.has_others) = (folder.is_old, folder.has_others || rest.has_others);
                        *folder = rest;
                        continue;
                    }
                    Ok(None) => Err(NotFound.into()),
                    Err(error) => Err(error),
                }
            } else {
                let goes = entered.pop().is_some_and(|done| done.is_old && !done.has_others);
                let above = path.parent().unwrap_or_default();
                let done = std::mem::replace(&mut path, above);
                // The bin itself stays. `NotEmpty` marks the parent as still having an entry.
                if goes && !entered.is_empty() { self.remove_expired(caller, done, age).await } else { Err(NotEmpty.into()) }
            };
            if let Some(folder) = entered.last_mut() {
                // A new, empty folder stays, because a file may be about to arrive. A folder that
                // the node has just emptied is removed at once.
                folder.is_old |= removed.is_ok();
                folder.has_others |= removed.is_err();
            }
            outcome = outcome.and(unless_in_use(removed));
        }
        outcome
    }

    /// The entries of a bin or its subfolder. None unless `path` is a folder and `bin` is a bin.
    async fn read_bin(
        &self,
        caller: &mut Caller<'_>,
        bin: &SmbPath,
        path: &SmbPath,
        age: Duration,
        after: Option<Name>,
    ) -> Result<Option<BinContents>> {
        let (volume, depth, path) = (self.volume.clone(), bin.names().len(), path.clone());
        let is_in_bin = move |volume: &Volume, folder: &Handle| {
            let descriptors = folder.with_above()?;
            let of_bin = descriptors.iter().rev().nth(folder.path().names().len() - depth);
            storage::Result::Ok(of_bin.is_some_and(|descriptor| volume.bin_owner(descriptor).is_some()))
        };
        let read = move || match volume.open_exact(&path)? {
            Object::File(folder) if folder.kind() == Kind::Directory && is_in_bin(&volume, &folder)? => {
                folder.bin_contents(age, after.as_ref()).map(Some)
            }
            Object::File(_) | Object::Special(_) => Ok(None),
        };
        Ok(caller.run(self, Cost::Long, read).await?)
    }

    /// Removes one entry as a client would, so that leases break and a file that is in use stays.
    async fn remove_expired(self: &Arc<Self>, caller: &mut Caller<'_>, path: SmbPath, age: Duration) -> Result<()> {
        let (volume, is_wanted) = (
            self.volume.clone(),
            self.config().recycle.as_ref().is_some_and(|now| now.retention.present_age().is_some_and(|now| now <= age)),
        );
        // Another file may have the name by now.
        let open = move || match volume.open_exact(&path)? {
            Object::File(handle) if handle.has_expired(age)? => Ok(Some(Entry::File(handle.into()))),
            Object::File(_) | Object::Special(_) => Ok(None),
        };
        if !is_wanted || self.is_read_only() {
            return Ok(());
        }
        let Some(entry) = caller.run(self, Cost::Long, open).await? else { return Ok(()) };
        let link = entry.named().link();
        self.remove_entry(caller, By::Smb, entry, link).await
    }
}

/// An entry that its user has open, or has changed meanwhile, waits for the next round.
fn unless_in_use(removed: Result<()>) -> Result<()> {
    use Rejection::{AccessDenied, BeingDeleted, DeletePending, SharingViolation};
    match removed {
        Err(
            Error::File(NotFound | PathNotFound | NotEmpty)
            | Error::Rejected(SharingViolation | AccessDenied | DeletePending | BeingDeleted),
        ) => Ok(()),
        removed => removed,
    }
}

/// The paths at which a share with this top may have bins. It blocks.
fn possible_bins(volume: &Volume, top: &[String]) -> storage::Result<Vec<SmbPath>> {
    entries_in(volume, entries_in(volume, possible_tops(volume, top)?, &is_of_bins)?, &|_| true)
}
