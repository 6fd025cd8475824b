//! The id of a file is stored with it, so that all nodes read the same one and a backup carries it.
//!
//! The first node that sees a file stores the id that older versions [compute](identity) for it. So
//! no stream moves, and no open changes its key. Beside the id stand the file's inode and the
//! share's [generation](super::generation), because a copy on the host carries the attribute too:
//!
//! | stored generation | stored inode | the file is | its id |
//! | --- | --- | --- | --- |
//! | the current one | its own | the same | stays |
//! | an earlier one | any | restored | stays, for the first file that claims it. With its own inode, only once it is unused in other shares |
//! | another share's | its own | moved or linked | is new, once [unused](super::other_share) there |
//! | otherwise | | a copy | is new, and it gets copies of the streams, also from another share |

use std::os::fd::{AsFd, BorrowedFd};
use std::path::Path;
use std::time::SystemTime;

use lease::FileId;
use rustix::io::Errno;
use xxhash_rust::xxh3::{xxh3_64, xxh3_128};

use super::generation::{self, Generations};
use super::other_share::Origin;
use crate::base::error::{Error, Result};
use crate::base::formats::bundle::Bundle;
use crate::base::identity;
use crate::base::stat::time_of;
use crate::base::sys::{
    AtFlags, FileType, Statx, XattrFlags, fgetxattr, fsetxattr, fstatvfs, lgetxattr, readlinkat, symlinkat, unlinkat,
};
use crate::mount::open_entry::OpenEntry;
use crate::mount::{self, hidden_folder};
use crate::volume::Volume;
use crate::volume::locks::Guarded;

/// 16 bytes of id, then inode and generation in 8 little-endian bytes each. A [`Bundle`] may follow.
pub(crate) const ID_XATTR: &str = "user.tenure.file";
/// The id and the longest bundle fit into this.
const ID_XATTR_BYTES_MAX: usize = 1024;

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
struct Stored {
    id: FileId,
    inode: u64,
    generation: u64,
}

/// The value of [`ID_XATTR`].
#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) struct IdAttribute {
    stored: Stored,
    pub(crate) bundle: Option<Bundle>,
}

impl IdAttribute {
    pub(crate) fn read(file: impl AsFd) -> Result<Option<IdAttribute>> {
        IdAttribute::read_with(|value| fgetxattr(file, ID_XATTR, value))
    }

    /// Like [`read`](IdAttribute::read), for a file that is not open.
    pub(crate) fn at(path: &Path) -> Result<Option<IdAttribute>> {
        IdAttribute::read_with(|value| lgetxattr(path, ID_XATTR, value))
    }

    fn read_with(get: impl FnOnce(&mut [u8]) -> rustix::io::Result<usize>) -> Result<Option<IdAttribute>> {
        let mut words = [[0; 8]; ID_XATTR_BYTES_MAX / 8];
        let length = match get(words.as_flattened_mut()) {
            Ok(length) => length,
            // No node writes so long a value. It reads as zeros: the id of a copy, and a damaged bundle.
            Err(Errno::RANGE) => ID_XATTR_BYTES_MAX,
            // BADF: it was opened without any right, only to be looked at.
            Err(Errno::NODATA | Errno::BADF | Errno::ACCESS | Errno::OPNOTSUPP) => return Ok(None),
            Err(errno) => return Err(errno.into()),
        };
        let [index, stamp, inode, generation] = [0, 1, 2, 3].map(|word| u64::from_le_bytes(words[word]));
        let stored = Stored { id: identity::id_of(index, stamp.cast_signed()), inode, generation };
        Ok(Some(IdAttribute { stored, bundle: words.as_flattened().get(32..length).and_then(Bundle::decode) }))
    }

    pub(crate) fn write(&self, file: impl AsFd, flags: XattrFlags) -> rustix::io::Result<()> {
        let mut bytes = self.stored.bytes();
        self.bundle.iter().for_each(|bundle| bundle.encode(&mut bytes));
        fsetxattr(file, ID_XATTR, &bytes, flags)
    }
}

impl Stored {
    fn read(file: BorrowedFd<'_>) -> Result<Option<Stored>> {
        Ok(IdAttribute::read(file)?.map(|attribute| attribute.stored))
    }

    fn bytes(self) -> Vec<u8> {
        [&self.id.to_bytes()[..], &self.inode.to_le_bytes(), &self.generation.to_le_bytes()].concat()
    }

    /// With an id that no other file has, and that every node derives alike. Its first half is no inode number: older nodes show that half to clients,
    /// and a restored file may have had this inode.
    fn with_derived_id(self) -> Stored {
        Stored { id: FileId::from_u128(xxh3_128(&self.bytes())), ..self }
    }
}

impl Volume {
    /// The id of an open file, folder or stream.
    pub(crate) fn id_of(&self, file: impl AsFd, facts: &Statx) -> Result<FileId> {
        self.cached_inode(facts).map_or_else(|| self.identify(file.as_fd(), facts), |(id, _)| Ok(id))
    }

    /// Stores the id of a file or folder that this node has just made, together with its bundle.
    /// Returns the bundle only if it is stored. The entry has no streams, and no older version has seen it.
    pub(crate) fn id_of_new(
        &self,
        OpenEntry { fd, facts, .. }: &OpenEntry,
        bundle: Option<Bundle>,
    ) -> Result<(FileId, Option<Bundle>)> {
        let is_usual = self.is_on_top_device(facts) && !self.mount().inodes_differ();
        if let Some(generations) = self.generations().filter(|_| is_usual) {
            let id = identity::id_by_birth(facts).unwrap_or_else(|| identity::id_of(facts.stx_ino, rand::random()));
            let stored = Stored { id, inode: facts.stx_ino, generation: generations.current() };
            let stored = if generations.earlier().is_empty() { stored } else { stored.with_derived_id() };
            let attribute = IdAttribute { stored, bundle };
            match attribute.write(fd, XattrFlags::CREATE) {
                Ok(()) => return Ok(self.note_layout(attribute)),
                // Another node has already seen the entry, or the file system takes only short values.
                Err(Errno::EXIST | Errno::TOOBIG | Errno::RANGE) => {}
                Err(errno) if cannot_store(errno.into()) => {}
                Err(errno) => return Err(errno.into()),
            }
        }
        Ok((self.identify(fd.as_fd(), facts)?, None))
    }

    /// The share's current generation. None if the stored id of the file with these attributes
    /// cannot simply be compared with its inode number.
    pub(crate) fn generation_for(&self, facts: &Statx) -> Option<u64> {
        self.generations().filter(|_| self.is_on_top_device(facts) && !self.mount().inodes_differ()).map(Generations::current)
    }

    /// The id and the bundle that are stored with a file. None unless they were stored for this inode
    /// in the current generation.
    pub(crate) fn current_id(&self, file: impl AsFd, facts: &Statx) -> Result<Option<(FileId, Option<Bundle>)>> {
        self.current_id_with(facts, |value| fgetxattr(file, ID_XATTR, value))
    }

    /// Like [`current_id`](Volume::current_id), for a file that is not open.
    pub(crate) fn current_id_at(&self, path: &Path, facts: &Statx) -> Result<Option<(FileId, Option<Bundle>)>> {
        self.current_id_with(facts, |value| lgetxattr(path, ID_XATTR, value))
    }

    fn current_id_with(
        &self,
        facts: &Statx,
        get: impl FnOnce(&mut [u8]) -> rustix::io::Result<usize>,
    ) -> Result<Option<(FileId, Option<Bundle>)>> {
        let Some(generation) = self.generation_for(facts) else { return Ok(None) };
        let is_current = |found: &IdAttribute| (found.stored.inode, found.stored.generation) == (facts.stx_ino, generation);
        Ok(IdAttribute::read_with(get)?.filter(is_current).map(|found| self.note_layout(found)))
    }

    /// Remembers what a file has in its bundle, and returns the parts of the attribute.
    fn note_layout(&self, IdAttribute { stored, bundle }: IdAttribute) -> (FileId, Option<Bundle>) {
        self.items().layouts.note(stored.id, bundle.as_ref());
        (stored.id, bundle)
    }

    pub(crate) fn identify(&self, file: BorrowedFd<'_>, facts: &Statx) -> Result<FileId> {
        if self.live().is_some() {
            // The streams of a snapshot are under the stored id, whatever inode the file has there.
            let id = Stored::read(file)?.map(|stored| stored.id).or(identity::computed_ids(file, facts)?.next());
            return Ok(id.unwrap_or(identity::id_of(facts.stx_ino, 0)));
        }
        let inode = self.inode_of(file, facts)?;
        if self.is_read_only() {
            let stored = Stored::read(file)?.filter(|stored| stored.inode == inode).map(|stored| stored.id);
            let mut facts = *facts;
            facts.stx_ino = inode;
            return Ok(stored.or(identity::computed_ids(file, &facts)?.next()).unwrap_or(identity::id_of(inode, 0)));
        }
        let Some(generations) = self.generations().filter(|_| !self.mount().inodes_differ()) else {
            let mut facts = *facts;
            facts.stx_ino = inode;
            return identity::file_id(file, &facts);
        };
        match IdAttribute::read(file)? {
            Some(found) if (found.stored.inode, found.stored.generation) == (inode, generations.current()) => {
                Ok(self.note_layout(found).0)
            }
            Some(found) => self.id_after_move(file, facts, (&found, inode), generations),
            None => self.first_id(file, facts, inode, generations),
        }
    }

    /// The inode number, made unique among the file systems that are mounted below the share.
    fn inode_of(&self, file: BorrowedFd<'_>, facts: &Statx) -> Result<u64> {
        if self.is_on_top_device(facts) {
            return Ok(facts.stx_ino);
        }
        let remote = mount::is_remote(file)?;
        if remote {
            self.mount().note_remote_below();
        }
        // Each machine has its own number for a remote file system.
        Ok(generation::hash(&[facts.stx_ino, if remote { 0 } else { fstatvfs(file)?.f_fsid }]))
    }

    fn first_id(&self, file: BorrowedFd<'_>, facts: &Statx, inode: u64, generations: &Generations) -> Result<FileId> {
        let with_streams = self.computed_id_with_streams(file, facts)?;
        let inode_is_unique = inode == facts.stx_ino && generations.earlier().is_empty();
        let to_store = |id| {
            let stored = Stored { id, inode, generation: generations.current() };
            if with_streams.is_some() || inode_is_unique { stored } else { stored.with_derived_id() }
        };
        let computed = with_streams.or(identity::computed_ids(file, facts)?.next());
        let id = computed.unwrap_or_else(|| identity::id_of(facts.stx_ino, rand::random()));
        match self.store(file, facts, IdAttribute { stored: to_store(id), bundle: None }, XattrFlags::CREATE) {
            // Another node or thread was quicker.
            Err(Error::Exists) => {
                identity::synced_facts(file)?;
                Ok(Stored::read(file)?.ok_or(Error::Busy)?.id)
            }
            // The file would get another id once there is room.
            Err(Error::DiskFull) if computed.is_none() => Err(Error::DiskFull),
            Err(error) if cannot_store(error) => Ok(to_store(computed.unwrap_or(identity::id_of(facts.stx_ino, 0))).id),
            stored => stored,
        }
    }

    /// The id under which an older version has stored streams of this file, if it has.
    pub(crate) fn computed_id_with_streams(&self, file: BorrowedFd<'_>, facts: &Statx) -> Result<Option<FileId>> {
        for id in identity::computed_ids(file, facts)?.filter(|_| self.is_on_top_device(facts)) {
            if self.stream_directory(id)?.is_some() {
                return Ok(Some(id));
            }
        }
        Ok(None)
    }

    /// The id of a file whose attribute was written for another inode or in another generation.
    fn id_after_move(
        &self,
        file: BorrowedFd<'_>,
        facts: &Statx,
        (found, inode): (&IdAttribute, u64),
        generations: &Generations,
    ) -> Result<FileId> {
        generations.reload(self.hidden())?;
        let old = found.stored;
        let origin = Origin { id: old.id, generation: old.generation };
        let is_of_other_share = !self.has_had(old.generation);
        // An earlier generation can be the current one of the share from which this one was copied.
        let is_moved =
            old.generation != generations.current() && old.inode == inode && identity::file_type(facts) == FileType::RegularFile;
        if is_moved && self.is_in_use_at(&origin)? {
            self.fetch_from_other_share(file, facts, &origin, origin.read_only_id())?;
            return Ok(origin.read_only_id());
        }
        let is_linked = is_moved && facts.stx_nlink > 1;
        let _locks = if is_linked { self.keep_from_use_at(&origin)? } else { Vec::new() };
        if is_linked && identity::synced_facts(file).and_then(|_| Stored::read(file))? != Some(old) {
            // Another node or a third share was quicker.
            return self.identify(file, facts);
        }
        let same = Stored { inode, generation: generations.current(), ..old };
        if same == old {
            return Ok(old.id);
        }
        let mut id_with_streams = self.computed_id_with_streams(file, facts)?.filter(|id| *id != old.id);
        if id_with_streams.is_some() && is_of_other_share && !self.folders_of_origin(file, &origin)?.is_empty() {
            // The file has come back from another share, which has its newer streams.
            id_with_streams = None;
        }
        let new = if let Some(id) = id_with_streams {
            // An older version has served the file since it was copied.
            Stored { id, ..same }
        } else if generations.earlier().contains(&old.generation) && self.claim(same, old.inode)? {
            same
        } else if is_linked {
            // The inode in the id proves to the next share that the streams are this file's.
            Stored { id: identity::id_of(inode, xxh3_64(&same.bytes()).cast_signed()), ..same }
        } else {
            same.with_derived_id()
        };
        match self.stream_directory(old.id)? {
            Some(streams) => self.copy_streams(&streams, new.id)?,
            None if is_of_other_share => self.fetch_from_other_share(file, facts, &origin, new.id)?,
            None => {}
        }
        let stored = if found.bundle.is_some() {
            self.replace_id_of_bundled(file, facts, new)
        } else {
            self.store(file, facts, IdAttribute { stored: new, bundle: None }, XattrFlags::empty())
        };
        match stored {
            // Every node derives the same id, so a later lookup can store it.
            Err(error) if cannot_store(error) || error == Error::Unavailable => Ok(new.id),
            stored => stored,
        }
    }

    /// Replaces the id and keeps the bundle. That takes the lock for attributes, because another node
    /// may have stored the same id first, and its client may be changing the bundle.
    fn replace_id_of_bundled(&self, file: BorrowedFd<'_>, facts: &Statx, stored: Stored) -> Result<FileId> {
        let lock = self.exclusive(&file, stored.id, Guarded::Attributes)?;
        identity::synced_facts(file)?;
        let bundle = IdAttribute::read(file)?.and_then(|found| found.bundle);
        lock.confirm()?;
        self.store(file, facts, IdAttribute { stored, bundle }, XattrFlags::empty())
    }

    /// True if this inode is the first of its generation to want the id. A backup may hold a file and a copy of it that no client had seen.
    fn claim(&self, wanted: Stored, old_inode: u64) -> Result<bool> {
        let claims = hidden_folder::directory(self.hidden(), &claims_of(wanted.generation));
        let (name, inode) = (wanted.id.to_string(), wanted.inode.to_string());
        // A symbolic link is made in one step together with its text.
        let claimed = claims.and_then(|claims| match symlinkat(&inode, &claims, &name) {
            Ok(()) => Ok(true),
            Err(Errno::EXIST) => Ok(readlinkat(&claims, &name, Vec::new())?.as_bytes() == inode.as_bytes()),
            Err(errno) => Err(errno.into()),
        });
        // Clients have to be able to delete files from a full disk.
        if claimed.is_err_and(cannot_store) { Ok(wanted.inode == old_inode) } else { claimed }
    }

    /// Removes the claim of a restored file that was deleted.
    pub(crate) fn forget_claim(&self, id: FileId) {
        if let Some(generations) = self.generations().filter(|generations| !generations.earlier().is_empty()) {
            match unlinkat(self.hidden(), format!("{}/{id}", claims_of(generations.current())), AtFlags::empty()) {
                // A file that was made after the restore has none.
                Ok(()) | Err(Errno::NOENT) => {}
                Err(errno) => {
                    tracing::warn!(%errno, file = %id, "cannot remove a deleted file's claim on its id; it still uses space");
                }
            }
        }
    }

    fn store(&self, file: BorrowedFd<'_>, facts: &Statx, attribute: IdAttribute, flags: XattrFlags) -> Result<FileId> {
        attribute.write(file, flags)?;
        let (id, _) = self.note_layout(attribute);
        // A change time that a client has set holds until the file changes, and to clients this is no change.
        if let Some(mut record) = self.read_record(file, id)?
            && let Some((set, _)) = record.changed
            && record.changed(time_of(facts.stx_ctime)) == set
        {
            record.changed = Some((set, SystemTime::now()));
            self.write_record(file, id, &record)?;
        }
        Ok(id)
    }
}

/// The id that is stored with a file, whatever inode that file has now.
pub(crate) fn stored_id(file: impl AsFd) -> Result<Option<FileId>> {
    Ok(Stored::read(file.as_fd())?.map(|stored| stored.id))
}

/// The folder in the hidden one that has the claims of a generation.
pub(crate) fn claims_of(generation: u64) -> String {
    format!("claims-{generation:016x}")
}

/// A file on which the node cannot store an id is served all the same, under one that each node computes.
fn cannot_store(error: Error) -> bool {
    matches!(error, Error::AccessDenied | Error::WriteProtected | Error::Unsupported | Error::DiskFull)
}
