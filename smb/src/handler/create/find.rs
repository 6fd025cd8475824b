//! The file that a CREATE means: the one that is there, or a new one.

use std::sync::Arc;

use smb_files::{self as files, Attributes, Error, Extra, Handle, Kind, SmbPath};

use super::check::{Wanted, allowed_on};
use super::rights::{self, Rights};
use super::target::Target;
use crate::notify::Event;
use crate::ntstatus::of_file;
use crate::security::Token;
use crate::share::{Share, shortly};
use crate::wire::NtStatus;
use crate::wire::create::{CreateDisposition, CreateOptions};

/// What was found.
pub(super) enum Found {
    /// The file, and what may be done with it.
    Ready(Target, Rights),
    /// It came or went in between: look again.
    Again,
}

/// Opens the file that is there, or makes it: before the table is asked, since that knows files by their ids.
pub(super) async fn find(share: &Arc<Share>, token: &Arc<Token>, wanted: &Wanted) -> Result<Found, NtStatus> {
    let volume = &share.volume;
    let (share, token, wanted) = (Arc::clone(share), Arc::clone(token), wanted.clone());
    shortly(volume, move || Ok(find_now(&share, &token, &wanted))).await.map_err(of_file)?
}

fn find_now(share: &Share, token: &Token, wanted: &Wanted) -> Result<Found, NtStatus> {
    let volume = &share.volume;
    let existing = match volume.open_existing(&wanted.path) {
        Ok(handle) => Some(handle),
        Err(Error::NotFound) => None,
        Err(error) => return Err(of_file(error)),
    };
    if let Some(handle) = existing {
        if wanted.replay && !share.config.read_only && is_made_by(&handle, wanted).map_err(of_file)? {
            // Its node was lost before the table knew of it.
            let rights = rights::of_new(share, token, wanted, &handle)?;
            return Ok(Found::Ready(Target::new(handle, true, None), rights));
        }
        if wanted.disposition == CreateDisposition::Create {
            return Err(NtStatus::OBJECT_NAME_COLLISION);
        }
        let stat = match handle.stat() {
            // Another node has deleted it, and the file server has forgotten it.
            Err(Error::NotFound) => return Ok(Found::Again),
            stat => stat.map_err(of_file)?,
        };
        allowed_on(&stat, wanted)?;
        let rights = match rights::of_existing(share, token, wanted, &handle, &stat) {
            Err(NtStatus::OBJECT_NAME_NOT_FOUND) => return Ok(Found::Again),
            rights => rights?,
        };
        let linked = handle.stream_name().is_none() && stat.links > 1;
        let mut target = Target::new(handle, false, None);
        (target.linked, target.stat) = (linked, Some(stat));
        return Ok(Found::Ready(target, rights));
    }
    if matches!(wanted.disposition, CreateDisposition::Open | CreateDisposition::Overwrite) {
        return Err(NtStatus::OBJECT_NAME_NOT_FOUND);
    }
    make(share, token, wanted)
}

/// Whether this very CREATE has made the file, and was not granted.
fn is_made_by(handle: &Handle, wanted: &Wanted) -> files::Result<bool> {
    let Some(guid) = wanted.persistent().filter(|_| handle.stream_name().is_none()) else { return Ok(false) };
    Ok(handle.extra(Extra::Maker)? == guid.to_bytes())
}

fn make(share: &Share, token: &Token, wanted: &Wanted) -> Result<Found, NtStatus> {
    let directory = wanted.options.contains(CreateOptions::DIRECTORY_FILE);
    if share.config.read_only {
        return Err(NtStatus::ACCESS_DENIED);
    }
    if directory && wanted.overwrites() {
        return Err(NtStatus::INVALID_PARAMETER);
    }
    if wanted.attributes.contains(Attributes::READONLY) && wanted.options.contains(CreateOptions::DELETE_ON_CLOSE) {
        return Err(NtStatus::CANNOT_DELETE);
    }
    let path: &SmbPath = &wanted.path;
    share.volume.check_length(path).map_err(of_file)?;
    let (mut base, mut of_stream) = (None, None);
    let descriptor = |kind| move |folders: &[Vec<u8>]| rights::descriptor_of_new(share, token, wanted, (folders, kind));
    let (kind, attributes) = match (directory, path.stream_name()) {
        (true, _) => (Kind::Directory, wanted.attributes),
        (false, None) => (Kind::File, wanted.attributes),
        (false, Some(_)) => {
            // A stream makes its file with it (MS-FSA 2.1.5.1.1).
            match share.volume.create_with(&path.base(), Kind::File, wanted.attributes, descriptor(Kind::File)) {
                Ok(file) => {
                    share.changes.tell(&[Event::added(&file)]);
                    base = Some(Arc::new(file));
                }
                Err(Error::Exists) => match rights::of_new_stream(share, token, wanted)? {
                    Some(rights) => of_stream = Some(rights),
                    None => return Ok(Found::Again),
                },
                Err(error) => return Err(of_file(error)),
            }
            (Kind::File, wanted.attributes)
        }
    };
    match share.volume.create_with(path, kind, attributes, descriptor(kind)) {
        Ok(handle) => {
            if let Some(guid) = wanted.persistent().filter(|_| path.stream_name().is_none())
                && let Err(error) = handle.set_extra(Extra::Maker, &guid.to_bytes())
            {
                tracing::debug!(%path, %error, "cannot store the CreateGuid; a replay after failover may say the file existed");
            }
            let rights = of_stream.map_or_else(|| rights::of_new(share, token, wanted, &handle), Ok)?;
            Ok(Found::Ready(Target::new(handle, true, base), rights))
        }
        // Another client was quicker, or the file of the stream has gone.
        Err(Error::Exists | Error::NotFound) => Ok(Found::Again),
        Err(error) => Err(of_file(error)),
    }
}
