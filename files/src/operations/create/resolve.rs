//! Step 2 of a CREATE: finds the file that the path names, or makes it.

mod target;

use std::sync::Arc;
use std::time::Duration;

use identity::Token;
use lease::{FileKey, Rejection};
use storage::{Attributes, Error, Extra, Handle, Kind, NewEntry, SmbPath};

pub(super) use self::target::Target;
use super::grant::look;
use super::{Wanted, authorize};
use crate::base::budget::Descriptors;
use crate::base::{AccessMask, Cost, CreateDisposition, CreateOptions, Error as ServiceError, Event, Result};
use crate::operations::Caller;
use crate::operations::once::refuse_repeat;
use crate::share::Share;
use crate::share::security::Creation;
use crate::table::Maker;

/// An empty file of this age may have a maker that has not opened it yet. The clocks of the node and the storage can differ by a part of it.
const NEW_FOR: Duration = Duration::from_secs(3);

/// Opens the file that is there, or makes it: before the table is asked, since that knows files by their ids. None if it came or went in between.
pub(super) async fn resolve(
    caller: &mut Caller<'_>,
    share: &Arc<Share>,
    wanted: &Arc<Wanted>,
    maker: &Arc<Maker>,
) -> Result<(Option<Target>, Descriptors)> {
    let mut step: Step = find_now;
    loop {
        let (of_share, token, asked, of_request) =
            (Arc::clone(share), Arc::clone(&caller.token), Arc::clone(wanted), Arc::clone(maker));
        let found = caller.run_opening(share, Cost::Short, move || {
            let found = step(&of_share, &token, &asked, &of_request);
            // A refusal must not tell a client of a name in a folder that it may not traverse.
            if found.as_ref().map_or_else(|error| *error != Error::AccessDenied.into(), |found| matches!(found, Found::Taken(_))) {
                // A client that has the folder's handle may know that the folder has moved.
                if !found.as_ref().is_err_and(|error| of_request.has_failed_on_stale_path(*error)) {
                    of_share.check_passing(&token, &asked.path)?;
                }
            }
            found
        });
        match found.await {
            // The name is free, and the table has yet to hear of the creation.
            Err(ServiceError::File(Error::Unavailable)) if Box::pin(caller.wait_to_make(maker, &wanted.path)).await? => {
                step = |share, token, wanted, maker| make(share, token, wanted, maker).map(Found::Target);
            }
            Err(error) => return Err(error),
            Ok((Found::Unfinished(handle), _)) => {
                *maker.awaited_file.lock() = Some(handle.id());
                Box::pin(share.await_finished(caller, handle)).await?;
            }
            Ok((Found::Target(target), descriptors)) => return Ok((target, descriptors)),
            // A name that is about to go is no collision (MS-FSA 2.1.5.1, phase 6).
            Ok((Found::Taken(file), _)) if wanted.posix.is_none() && caller.service.deletes(&file).await == Some(true) => {
                return Err(ServiceError::Rejected(Rejection::DeletePending));
            }
            Ok((Found::Taken(_), _)) => return Err(Error::Exists.into()),
        }
    }
}

type Step = fn(&Share, &Token, &Wanted, &Maker) -> Result<Found>;

enum Found {
    Target(Option<Target>),
    /// The client wants a new file, and this one has the name.
    Taken(FileKey),
    /// The file may still lack its owner and ACL.
    Unfinished(Arc<Handle>),
}

fn find_now(share: &Share, token: &Token, wanted: &Wanted, maker: &Maker) -> Result<Found> {
    let earlier = maker.earlier_lookup.lock().take();
    let found = match earlier {
        Some(lookup) => Ok(lookup.handle),
        None => share.volume.open_for_access(&wanted.path, wanted.case(), wanted.may_write_data()),
    };
    let existing = match found {
        Ok(handle) => Some(handle).filter(|handle| share.reaches(&handle.path()) && share.reaches(&wanted.path)),
        Err(Error::NotFound) => None,
        Err(error) => return Err(error.into()),
    };
    if let Some(mut handle) = existing {
        if !maker.check_folder(handle.parent()) {
            return Err(ServiceError::Unavailable);
        }
        if handle.looked_unfinished() && *maker.awaited_file.lock() != Some(handle.id()) {
            return Ok(Found::Unfinished(Arc::new(handle.into_handle())));
        }
        if let Some(mark) = maker.mark_of_earlier_try.get() {
            if handle.extra(Extra::Maker)? != mark {
                return Ok(Found::Taken(handle.key()));
            }
            if share.is_read_only_for(token) {
                return Err(Error::AccessDenied.into());
            }
            let rights = authorize::of_new(share, token, wanted, &handle)?;
            return Ok(Found::Target(Some(Target::new(handle, rights, false, None))));
        }
        if wanted.replay && !share.is_read_only_for(token) && is_made_by(&handle, wanted)? {
            // Its node was lost before the table knew of it.
            let rights = if wanted.persistent().is_some() {
                authorize::of_new(share, token, wanted, &handle)?
            } else {
                // The file keeps this CreateGuid for good, so its creator gets no extra rights.
                authorize::of_existing(share, token, wanted, &handle, &handle.stat()?)?
            };
            return Ok(Found::Target(Some(Target::new(handle, rights, true, None))));
        }
        if wanted.disposition == CreateDisposition::Create && !has_verifier(&handle, wanted)? {
            if wanted.posix.is_none() {
                wanted.check_kind(handle.kind())?;
            }
            return Ok(Found::Taken(handle.key()));
        }
        // An open that the table grants looks at the file again afterwards. One that can delete needs the number of links now.
        let only_looks = look::only_looks(wanted, wanted.desired);
        let is_final = only_looks || wanted.desired.intersects(AccessMask::DELETE | AccessMask::MAXIMUM_ALLOWED);
        let stat = match if is_final { handle.stat() } else { handle.stat_roughly() } {
            // Another node has deleted it, and the file server has forgotten it.
            Err(Error::NotFound) => return Ok(Found::Target(None)),
            stat => stat?,
        };
        wanted.allowed_on(&stat)?;
        // The creator of a file gets its rights whatever the mode, also when it repeats its request after a failover.
        let is_repeated = stat.size == 0 && !share.is_read_only_for(token) && has_verifier(&handle, wanted)?;
        let rights = if is_repeated {
            authorize::of_new(share, token, wanted, &handle)
        } else {
            authorize::of_existing(share, token, wanted, &handle, &stat)
        };
        let rights = match rights {
            Err(ServiceError::File(Error::NotFound)) => return Ok(Found::Target(None)),
            rights => rights?,
        };
        let linked = handle.stream_name().is_none() && stat.links > 1;
        let reader = share.readers.join(&mut handle, rights.granted, &stat);
        let mut target = Target::new(handle, rights, false, None);
        (target.linked, target.stat, target.reader) = (linked, is_final.then_some(stat), reader);
        let age = stat.created.elapsed().unwrap_or_else(|ahead| ahead.duration());
        target.may_be_new = stat.size == 0 && age < NEW_FOR && target.handle.stream_name().is_none();
        return Ok(Found::Target(Some(target)));
    }
    if matches!(wanted.disposition, CreateDisposition::Open | CreateDisposition::Overwrite) {
        return Err(Error::NotFound.into());
    }
    if maker.mark_of_earlier_try.get().is_some() {
        return Err(refuse_repeat(share, &wanted.path));
    }
    make(share, token, wanted, maker).map(Found::Target)
}

impl Wanted {
    pub(crate) fn may_write_data(&self) -> bool {
        self.overwrites() || self.desired.intersects(AccessMask::WRITE_DATA | AccessMask::APPEND_DATA | AccessMask::MAXIMUM_ALLOWED)
    }

    /// The CreateGuid that a new file gets, so that a replay finds the file to be its own.
    fn guid_to_store(&self) -> Option<lease::CreateGuid> {
        if self.disposition == CreateDisposition::Create && !self.is_of_nfs() { self.create_guid() } else { self.persistent() }
    }
}

/// Whether this very request has made the file, and was not granted.
fn is_made_by(handle: &Handle, wanted: &Wanted) -> storage::Result<bool> {
    let Some(guid) = wanted.guid_to_store().filter(|_| handle.stream_name().is_none()) else { return Ok(false) };
    Ok(handle.extra(Extra::Maker)? == guid.to_bytes())
}

/// True if an earlier try of this exclusive creation has made the file.
fn has_verifier(handle: &Handle, wanted: &Wanted) -> storage::Result<bool> {
    let Some(verifier) = wanted.posix.and_then(|posix| posix.verifier) else { return Ok(false) };
    Ok(handle.extra(Extra::Maker)? == verifier)
}

fn make(share: &Share, token: &Token, wanted: &Wanted, maker: &Maker) -> Result<Option<Target>> {
    let directory = wanted.options.contains(CreateOptions::DIRECTORY_FILE);
    if share.is_read_only_for(token) {
        return Err(Error::AccessDenied.into());
    }
    if directory && wanted.overwrites() {
        return Err(Error::InvalidParameter.into());
    }
    if wanted.attributes.contains(Attributes::READONLY) && wanted.options.contains(CreateOptions::DELETE_ON_CLOSE) {
        return Err(ServiceError::CannotDelete);
    }
    let path: &SmbPath = &wanted.path;
    share.volume.check_length(path)?;
    share.check_new_name(path)?;
    if !share.view.top.is_empty() && path.stream_name().is_none() && share.is_top(path) {
        return Err(Error::PathNotFound.into());
    }
    let announce = |folder| maker.announce(folder, path);
    let (mut base, mut of_stream) = (None, None);
    let kind = if directory { Kind::Directory } else { Kind::File };
    let permissions = |folders: &[Vec<u8>]| authorize::permissions_of_new(share, wanted, Creation { token, folders, kind });
    let actor = share.actor(token)?;
    let groups = actor.as_ref().map_or(&[][..], |actor| actor.groups());
    let new = NewEntry { kind, attributes: wanted.attributes, case: wanted.case(), maker: None, groups };
    if !directory && path.stream_name().is_some() {
        // A stream makes its file with it (MS-FSA 2.1.5.1.1).
        match share.volume.create_announced(&path.base(), new, &announce, permissions) {
            Ok(file) => {
                share.changes.tell(&[Event::added(&file)]);
                base = Some(Arc::new(file.into_handle()));
            }
            Err(Error::Exists) => match authorize::of_new_stream(share, token, wanted)? {
                Some(rights) => of_stream = Some(rights),
                None => return Ok(None),
            },
            Err(error) => return Err(error.into()),
        }
    }
    let guid = wanted.guid_to_store().map(lease::CreateGuid::to_bytes).or(wanted.posix.and_then(|posix| posix.verifier));
    match share.volume.create_announced(path, NewEntry { maker: maker.mark.get().copied().or(guid), ..new }, &announce, permissions)
    {
        Ok(handle) => {
            let rights = of_stream.map_or_else(|| authorize::of_new(share, token, wanted, &handle), Ok)?;
            Ok(Some(Target::new(handle, rights, true, base)))
        }
        // Another client was quicker, or the file of the stream has gone.
        Err(Error::Exists | Error::NotFound) => Ok(None),
        Err(error) => Err(error.into()),
    }
}
