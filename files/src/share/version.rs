//! A share as it was in a snapshot. Each open of a previous version has one.

use std::sync::Arc;

use identity::Token;
use lease::FileId;
use storage::{Case, Handle, Kind, Name, NamedSnapshot, Resolve, SmbPath, Volume};
use xxhash_rust::xxh3::xxh3_128_with_seed;

use super::{Share, View};
use crate::base::AccessMask;
use crate::base::budget::Descriptors;

/// The root of the snapshot, and twice the folder of its streams.
const DESCRIPTORS: u64 = 3;

#[derive(Debug)]
pub(crate) struct Version {
    pub(crate) live: Arc<Share>,
    /// The time of the snapshot, in seconds since 1970.
    pub(crate) seconds: i64,
    /// The names from the root of the live volume to the folder that this is a snapshot of.
    folder: Vec<Name>,
}

impl Version {
    /// The path in the snapshot for one of the live volume. None if the snapshot does not cover it.
    pub(crate) fn path_in_snapshot(&self, path: &SmbPath) -> Option<SmbPath> {
        path.seen_from(&self.folder)
    }

    /// The path in the live volume for one in the snapshot.
    pub(crate) fn live_path(&self, path: SmbPath) -> SmbPath {
        path.below(&self.folder)
    }

    /// The id that clients see of an entry with one name. Nothing moves in a snapshot, so every
    /// node derives the same from the path.
    pub(crate) fn id_of(&self, path: &SmbPath) -> FileId {
        FileId::from_u128(xxh3_128_with_seed(self.live_path(path.base()).to_string().as_bytes(), self.seconds.cast_unsigned()))
    }

    /// The id of an entry in a listing. Hard links have one id. The call blocks.
    pub(crate) fn id_of_entry(&self, folder: &Handle, name: &Name, links: u32) -> storage::Result<FileId> {
        let by_path = self.id_of(&folder.path().join(name));
        if links < 2 {
            return Ok(by_path);
        }
        match folder.entry(name) {
            Err(storage::Error::NotFound | storage::Error::AccessDenied) => Ok(by_path),
            entry => Ok(folder.volume().hard_link_id(&entry?, self.seconds.cast_unsigned())?.unwrap_or(by_path)),
        }
    }

    /// All that today's permissions let a user do with a path of the snapshot. It blocks.
    ///
    /// The user has to be able to pass its folders, as far as they exist. A file that is gone needs the right to list the last of them.
    pub(crate) fn allowed_today(&self, token: &Token, path: &SmbPath) -> storage::Result<AccessMask> {
        let live = &self.live;
        for (gone, path) in std::iter::successors(Some(self.live_path(path.base())), SmbPath::parent).enumerate() {
            let found = match live.volume.open_existing(&path) {
                Err(storage::Error::NotFound | storage::Error::PathNotFound) => continue,
                // A link under the old name says nothing about the rights to the old file.
                Err(storage::Error::AccessDenied) if live.volume.first_special(&path, Case::Ignored)?.is_some() => continue,
                Err(storage::Error::AccessDenied) => break,
                found => found?,
            };
            let allowed = live.allowed(token, &found, found.above())?;
            let lists = AccessMask::READ_DATA | if live.volume.is_unix() { AccessMask::EXECUTE } else { AccessMask::empty() };
            if !live.may_enter_all(token, found.above()) || gone > 0 && !allowed.contains(lists) {
                break;
            }
            // A client can read a file that it may run, so a denial of reading has to deny both.
            let only_runs =
                found.kind() == Kind::File && allowed.contains(AccessMask::EXECUTE) && !allowed.contains(AccessMask::READ_DATA);
            if only_runs && live.descriptor(token, &found)?.denies(token, AccessMask::READ_DATA) {
                return Ok(allowed - AccessMask::EXECUTE);
            }
            return Ok(if gone == 0 { allowed } else { AccessMask::FILE_ALL });
        }
        Ok(AccessMask::empty())
    }
}

impl Share {
    /// The share as it is today.
    pub(crate) fn live(&self) -> &Share {
        self.view.version.as_ref().map_or(self, |version| &version.live)
    }

    /// The share in the snapshot of this second, and the path there for one of the live volume. It blocks.
    pub(crate) fn as_of(self: &Arc<Self>, seconds: i64, path: &SmbPath, resolve: Resolve<'_>) -> storage::Result<(Share, SmbPath)> {
        let (volume, folder) = self.volume.version(seconds, path, resolve)?;
        self.on_snapshot(volume, Version { live: Arc::clone(self), seconds, folder }, path)
    }

    /// Like [`as_of`](Share::as_of), for a snapshot that a client has named.
    pub(crate) fn in_snapshot(
        self: &Arc<Self>,
        snapshot: &NamedSnapshot,
        path: &SmbPath,
        resolve: Resolve<'_>,
    ) -> storage::Result<(Share, SmbPath)> {
        let (volume, folder) = self.volume.open_named(snapshot, path, resolve)?;
        self.on_snapshot(volume, Version { live: Arc::clone(self), seconds: snapshot.seconds(), folder }, path)
    }

    /// The live share in the view that decides on today's rights to an NFS client's versions.
    pub(crate) fn checking_whole_paths(self: &Arc<Self>) -> Arc<Share> {
        Arc::new(self.beside(Arc::clone(&self.registration), self.view.for_versions(self.view.top.clone())))
    }

    fn on_snapshot(self: &Arc<Self>, volume: Volume, version: Version, path: &SmbPath) -> storage::Result<(Share, SmbPath)> {
        let path = version.path_in_snapshot(path).ok_or(storage::Error::NotFound)?;
        let top = self.view.top.get(version.folder.len()..).unwrap_or_default().to_vec();
        let view = View { version: Some(version), ..self.view.for_versions(top) };
        // Nothing changes in a snapshot, so its watchers hear nothing.
        let (changes, readers, descriptors) = (Arc::default(), Arc::default(), Descriptors::in_use(DESCRIPTORS));
        Ok((Share { volume, changes, readers, descriptors, ..self.beside(Arc::clone(&self.registration), view) }, path))
    }
}
