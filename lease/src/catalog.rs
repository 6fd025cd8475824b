//! The catalog: records that operators keep in the cluster, such as shares and users (rule level 9).
//!
//! The table only stores their bytes. The node that an operator asks checks a change, and names the version of the catalog that it has checked.

mod change;

use std::collections::BTreeMap;
use std::fmt;
use std::sync::Arc;

use xxhash_rust::xxh3::xxh3_128;

pub use self::change::{CATALOG_CHANGE_BYTES_MAX, CatalogChange, CatalogPiece, CatalogShares};
pub(crate) use self::change::{Edits, Head, PIECES_MAX};

/// A key has 8 bits for its kind. The next 10 spread the records of a kind over buckets.
const KIND_SHIFT: u32 = 120;
const BUCKET_SHIFT: u32 = 110;

/// The key of a record: its kind, and a hash of its name.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub struct CatalogKey(pub u128);

impl CatalogKey {
    /// Kinds from this one on hold secrets.
    pub const FIRST_SECRET_KIND: u8 = 128;
    /// The version, and the state of a change that arrives in pieces.
    pub(crate) const HEAD: CatalogKey = CatalogKey(0);
    /// The [`CatalogShares`].
    pub(crate) const SHARES: CatalogKey = CatalogKey(1);

    /// Kind 0 is the table's own, and a change cannot write it.
    pub fn new(kind: u8, name: &str) -> CatalogKey {
        CatalogKey(CatalogKey::first_of(kind).0 | xxh3_128(name.as_bytes()) >> 8)
    }

    /// The lowest key of a kind.
    pub fn first_of(kind: u8) -> CatalogKey {
        CatalogKey(u128::from(kind) << KIND_SHIFT)
    }

    /// The kind of its record.
    pub fn kind(self) -> u8 {
        self.0.to_be_bytes()[0]
    }

    /// Where a piece of a change waits for the others.
    pub(crate) fn of_piece(number: u32) -> CatalogKey {
        CatalogKey(u128::from(number + 1) << BUCKET_SHIFT)
    }

    /// The bucket of the record.
    pub(crate) fn bucket(self) -> BucketId {
        BucketId(u64::try_from(self.0 >> BUCKET_SHIFT).unwrap_or_default())
    }
}

/// A set of records of the catalog that a checkpoint writes together.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) struct BucketId(pub(crate) u64);

type Bucket = BTreeMap<CatalogKey, Arc<[u8]>>;

/// The catalog at one moment. A clone costs nothing, and shares the buckets that neither has changed.
#[derive(Clone, Default, PartialEq, Eq)]
pub struct Catalog {
    buckets: Arc<BTreeMap<BucketId, Arc<Bucket>>>,
    version: u64,
}

impl fmt::Debug for Catalog {
    /// Leaves the records out, since some are secret.
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("Catalog").field("version", &self.version).finish_non_exhaustive()
    }
}

impl Catalog {
    /// The number of changes so far.
    pub fn version(&self) -> u64 {
        self.version
    }

    /// True if one of the latest changes had this id.
    pub fn has_made(&self, change: u64) -> bool {
        self.head().made.contains(&change)
    }

    /// The bytes of a record.
    pub fn get(&self, key: CatalogKey) -> Option<&[u8]> {
        self.buckets.get(&key.bucket())?.get(&key).map(|value| &**value)
    }

    /// The records with this key or a higher one of the same kind, in order.
    pub fn from(&self, first: CatalogKey) -> impl Iterator<Item = (CatalogKey, &[u8])> {
        let records = self.buckets.range(first.bucket()..).flat_map(move |(_, bucket)| bucket.range(first..));
        records.map(|(key, value)| (*key, &**value)).take_while(move |(key, _)| key.kind() == first.kind())
    }

    /// The number of records of a kind.
    pub fn count(&self, kind: u8) -> usize {
        self.buckets_of(kind).map(|bucket| bucket.len()).sum()
    }

    /// False if the records of a kind are certainly those of an earlier clone.
    pub fn may_differ(&self, earlier: &Catalog, kind: u8) -> bool {
        !self.buckets_of(kind).map(Arc::as_ptr).eq(earlier.buckets_of(kind).map(Arc::as_ptr))
    }

    /// True if there is a record of a [secret kind](CatalogKey::FIRST_SECRET_KIND).
    pub fn has_secrets(&self) -> bool {
        self.buckets.range(CatalogKey::first_of(CatalogKey::FIRST_SECRET_KIND).bucket()..).next().is_some()
    }

    fn buckets_of(&self, kind: u8) -> impl Iterator<Item = &Arc<Bucket>> {
        let first = CatalogKey::first_of(kind);
        let last = CatalogKey(first.0 | u128::MAX >> 8);
        self.buckets.range(first.bucket()..=last.bucket()).map(|(_, bucket)| bucket)
    }

    pub(crate) fn head(&self) -> Head {
        self.get(CatalogKey::HEAD).and_then(Head::read).unwrap_or_default()
    }

    pub(crate) fn shares(&self) -> CatalogShares {
        self.get(CatalogKey::SHARES).and_then(CatalogShares::read).unwrap_or_default()
    }

    pub(crate) fn bucket_ids(&self) -> impl Iterator<Item = BucketId> {
        self.buckets.keys().copied()
    }

    pub(crate) fn bucket(&self, id: BucketId) -> impl Iterator<Item = (CatalogKey, &[u8])> {
        self.buckets.get(&id).into_iter().flat_map(|bucket| bucket.iter()).map(|(key, value)| (*key, &**value))
    }

    /// Stores or removes a record, and returns its earlier bytes.
    pub(crate) fn put(&mut self, key: CatalogKey, value: Option<&[u8]>) -> Option<Arc<[u8]>> {
        let buckets = Arc::make_mut(&mut self.buckets);
        let bucket = Arc::make_mut(buckets.entry(key.bucket()).or_default());
        let before = match value {
            Some(value) => bucket.insert(key, value.into()),
            None => bucket.remove(&key),
        };
        if bucket.is_empty() {
            buckets.remove(&key.bucket());
        }
        if key == CatalogKey::HEAD {
            self.version = self.head().version;
        }
        before
    }
}
