//! A change of the catalog, and the pieces in which the log carries it.

use std::collections::BTreeMap;
use std::fmt;

use prost::Message;

use super::CatalogKey;
use crate::id::ShareId;
use crate::order::Order;
use crate::settings::ShareSettings;
use crate::snapshot::{share_from_bytes, share_to_bytes};

/// The size of one piece, in bytes. It is a quarter of the largest Raft entry.
const PIECE_BYTES: usize = 256 << 10;
/// Pieces of one change.
pub(crate) const PIECES_MAX: u32 = 256;
/// The size limit of an encoded change, in bytes.
pub const CATALOG_CHANGE_BYTES_MAX: usize = PIECES_MAX as usize * PIECE_BYTES;

/// Edits that the table makes all at once, or not at all.
#[derive(Clone, Default, PartialEq, Eq)]
#[non_exhaustive]
pub struct CatalogChange {
    /// A random number, by which [`Catalog::has_made`](crate::Catalog::has_made) tells the outcome.
    pub id: u64,
    /// The table makes the change only if the catalog still has this version.
    pub base: u64,
    /// The new bytes of each record. None, or no bytes, removes it.
    pub edits: BTreeMap<CatalogKey, Option<Vec<u8>>>,
    /// The new settings of all shares in the catalog, if they change.
    pub shares: Option<CatalogShares>,
}

impl fmt::Debug for CatalogChange {
    /// Leaves the records out, since some are secret.
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("CatalogChange").field("id", &self.id).field("base", &self.base).finish_non_exhaustive()
    }
}

/// The settings of the catalog's shares that the lease rules use. They take precedence over the leader's [`Configure`](crate::Command::Configure).
#[derive(Debug, Clone, Default, PartialEq, Eq)]
#[non_exhaustive]
pub struct CatalogShares {
    /// The settings of each share.
    pub settings: BTreeMap<ShareId, ShareSettings>,
    /// The shares in the leader's configuration no longer count.
    pub exclusive: bool,
}

/// A piece of an encoded [`CatalogChange`].
#[derive(Clone, PartialEq, Eq, Message)]
#[prost(skip_debug)]
pub struct CatalogPiece {
    #[prost(fixed64, tag = "1")]
    pub(crate) change: u64,
    #[prost(uint64, tag = "2")]
    pub(crate) base: u64,
    #[prost(uint32, tag = "3")]
    pub(crate) number: u32,
    #[prost(bool, tag = "4")]
    pub(crate) last: bool,
    #[prost(bytes = "vec", tag = "5")]
    pub(crate) bytes: Vec<u8>,
    /// A hash of the whole change. Two tries of one change can differ, and their pieces must not mix.
    #[prost(fixed64, tag = "6")]
    pub(crate) hash: u64,
}

impl CatalogPiece {
    /// False if it is larger than a piece can be. A Raft entry might not hold it.
    pub(crate) fn fits(&self) -> bool {
        self.bytes.len() <= PIECE_BYTES
    }
}

impl fmt::Debug for CatalogPiece {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("CatalogPiece").field("change", &self.change).field("number", &self.number).finish_non_exhaustive()
    }
}

/// The record under [`CatalogKey::HEAD`].
#[derive(Clone, PartialEq, Eq, Message)]
pub(crate) struct Head {
    #[prost(uint64, tag = "1")]
    pub(crate) version: u64,
    /// The ids of the latest changes, oldest first.
    #[prost(fixed64, repeated, tag = "2")]
    pub(crate) made: Vec<u64>,
    /// The hash of the change whose pieces wait, and their number.
    #[prost(fixed64, tag = "3")]
    pub(crate) waiting_hash: u64,
    #[prost(uint32, tag = "4")]
    pub(crate) waiting: u32,
}

/// The pieces of a change, joined.
#[derive(Clone, PartialEq, Eq, Message)]
pub(crate) struct Edits {
    #[prost(message, repeated, tag = "1")]
    records: Vec<Keyed>,
    /// An encoded [`SharesRecord`].
    #[prost(bytes = "vec", optional, tag = "2")]
    pub(crate) shares: Option<Vec<u8>>,
}

#[derive(Clone, PartialEq, Eq, Message)]
struct Keyed {
    /// A big-endian number.
    #[prost(bytes = "vec", tag = "1")]
    key: Vec<u8>,
    #[prost(bytes = "vec", tag = "2")]
    value: Vec<u8>,
}

#[derive(Clone, PartialEq, Eq, Message)]
struct SharesRecord {
    #[prost(message, repeated, tag = "1")]
    shares: Vec<Keyed>,
    #[prost(bool, tag = "2")]
    exclusive: bool,
}

impl CatalogChange {
    /// The orders that make the change when the log has them in this order. None if it is larger than [`CATALOG_CHANGE_BYTES_MAX`].
    pub fn into_orders(self) -> Option<Vec<Order>> {
        let CatalogChange { id, base, edits, shares } = self;
        let keyed = |(key, value): (CatalogKey, Option<Vec<u8>>)| Keyed {
            key: key.0.to_be_bytes().into(),
            value: value.unwrap_or_default(),
        };
        let bytes =
            Edits { records: edits.into_iter().map(keyed).collect(), shares: shares.map(|shares| shares.bytes()) }.encode_to_vec();
        let (hash, count) = (xxhash_rust::xxh3::xxh3_64(&bytes), bytes.len().div_ceil(PIECE_BYTES).max(1));
        let count = u32::try_from(count).ok().filter(|count| *count <= PIECES_MAX)?;
        let mut chunks = bytes.chunks(PIECE_BYTES);
        let piece = |number| {
            let bytes = chunks.next().unwrap_or_default().to_vec();
            Order::Catalog(CatalogPiece { change: id, base, number, last: number + 1 == count, bytes, hash })
        };
        Some((0..count).map(piece).collect())
    }
}

impl CatalogShares {
    /// These settings, which may replace all others.
    pub fn new(settings: BTreeMap<ShareId, ShareSettings>, exclusive: bool) -> CatalogShares {
        CatalogShares { settings, exclusive }
    }

    fn bytes(&self) -> Vec<u8> {
        let keyed = |(id, share): (&ShareId, _)| Keyed { key: id.get().to_be_bytes().into(), value: share_to_bytes(share) };
        SharesRecord { shares: self.settings.iter().map(keyed).collect(), exclusive: self.exclusive }.encode_to_vec()
    }

    pub(crate) fn read(bytes: &[u8]) -> Option<CatalogShares> {
        let SharesRecord { shares, exclusive } = SharesRecord::decode(bytes).ok()?;
        let share =
            |Keyed { key, value }| Some((ShareId::new(u64::from_be_bytes(key.try_into().ok()?)), share_from_bytes(&value)?));
        Some(CatalogShares { settings: shares.into_iter().map(share).collect::<Option<_>>()?, exclusive })
    }
}

impl Head {
    pub(crate) fn read(bytes: &[u8]) -> Option<Head> {
        Head::decode(bytes).ok()
    }
}

impl Edits {
    /// Each key with its new bytes, without the table's own keys.
    pub(crate) fn records(&self) -> impl Iterator<Item = (CatalogKey, &[u8])> {
        let records = self.records.iter().filter_map(|Keyed { key, value }| {
            Some((CatalogKey(u128::from_be_bytes(key.as_slice().try_into().ok()?)), value.as_slice()))
        });
        records.filter(|(key, _)| key.kind() != 0)
    }
}
