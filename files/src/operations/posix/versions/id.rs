//! The id of a previous version, from which any node finds the file without a stored record.
//!
//! A path does not fit into a file handle. So the id has a hash of the whole path, and the first
//! bytes of each name's hash as hints. The hints lead a search down the right folders.

use lease::FileId;
use storage::{Name, NamedSnapshot, SmbPath};
use xxhash_rust::xxh3::{xxh3_64, xxh3_64_with_seed, xxh3_128};

use crate::base::FileError;

/// The room for all hints. Each name needs a byte, so a path has at most so many names.
const HINT_BYTES: usize = 64;

/// Identifies a folder's `.snapshot`, or a file below `.snapshot`.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub struct VersionId {
    /// The live folder whose `.snapshot` the client has entered.
    pub(super) folder: FileId,
    /// The key of the snapshot, or 0 for `.snapshot` itself.
    pub(super) snapshot: u64,
    /// The hash covers the live folder's path too, because versions go by paths.
    path_hash: u64,
    /// The number of names below the snapshot's entry.
    depth: u8,
    hints: [u8; HINT_BYTES],
}

pub(super) fn name_hash(name: &Name) -> [u8; 8] {
    xxh3_64(name.host_bytes()).to_be_bytes()
}

impl VersionId {
    pub(super) fn of_list(folder: FileId) -> VersionId {
        VersionId { folder, snapshot: 0, path_hash: 0, depth: 0, hints: [0; HINT_BYTES] }
    }

    /// The id of the path `below` the live folder, in a snapshot.
    pub(super) fn new(
        folder: FileId,
        folder_path: &SmbPath,
        snapshot: &NamedSnapshot,
        below: &SmbPath,
    ) -> storage::Result<VersionId> {
        let depth = u8::try_from(below.names().len()).ok().filter(|depth| usize::from(*depth) <= HINT_BYTES);
        let names = folder_path.names().iter().chain(below.names());
        let path_hash = names.fold(0, |hash, name| xxh3_64_with_seed(name.host_bytes(), hash));
        let mut id = VersionId {
            snapshot: snapshot.key(),
            path_hash,
            depth: depth.ok_or(FileError::TooLong)?,
            ..VersionId::of_list(folder)
        };
        let bytes = id.bytes_per_hint();
        for (hint, name) in id.hints.chunks_exact_mut(bytes).zip(below.names()) {
            hint.copy_from_slice(&name_hash(name)[..bytes]);
        }
        Ok(id)
    }

    pub(super) fn depth(&self) -> usize {
        self.depth.into()
    }

    fn bytes_per_hint(&self) -> usize {
        (HINT_BYTES / self.depth().max(1)).clamp(1, 4)
    }

    /// The start of the hash of the name at this level.
    pub(super) fn hint(&self, level: usize) -> &[u8] {
        self.hints.chunks_exact(self.bytes_per_hint()).nth(level).unwrap_or_default()
    }

    /// The id that clients see. It is not the live file's, or `cp` would refuse to restore.
    pub fn file(&self) -> FileId {
        FileId::from_u128(xxh3_128(&self.encode()))
    }

    /// The bytes for a file handle. Clients keep handles over an upgrade, so the form has to stay.
    pub fn encode(&self) -> Vec<u8> {
        let numbers = [self.snapshot, self.path_hash].map(u64::to_be_bytes);
        let hints = &self.hints[..self.depth() * self.bytes_per_hint()];
        [&self.folder.to_bytes()[..], numbers.as_flattened(), &[self.depth], hints].concat()
    }

    /// None for bytes that [`encode`](Self::encode) never gives.
    pub fn decode(bytes: &[u8]) -> Option<VersionId> {
        let (folder, rest) = bytes.split_first_chunk()?;
        let (snapshot, rest) = rest.split_first_chunk()?;
        let (path_hash, rest) = rest.split_first_chunk()?;
        let (depth, hints) = rest.split_first()?;
        let list = VersionId::of_list(FileId::from_bytes(*folder));
        let mut id =
            VersionId { snapshot: u64::from_be_bytes(*snapshot), path_hash: u64::from_be_bytes(*path_hash), depth: *depth, ..list };
        id.hints.get_mut(..hints.len())?.copy_from_slice(hints);
        (hints.len() == id.depth() * id.bytes_per_hint() && (id.snapshot != 0 || id == list)).then_some(id)
    }
}
