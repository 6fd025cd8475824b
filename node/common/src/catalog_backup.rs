//! The encrypted backup of the catalog that nodes keep in a share (docs/backup.md).
//!
//! The file has a plain header, and then a message in AES-256-GCM, which authenticates the header
//! too. The key is symmetric, so a user of the storage can neither read a backup nor forge one.

use std::collections::BTreeMap;

use lease::{Catalog, CatalogKey, State, View};
use prost::Message;
use raft::Backup;
use raft::types::{ClusterId, Member, NodeId};
use ring::aead::{AES_256_GCM, Aad, LessSafeKey, NONCE_LEN, Nonce, UnboundKey};
use sha2::{Digest as _, Sha256};
use tenure_catalog::{Kind, Record, from_hex, hex};

/// A file of this format begins so.
pub const MAGIC: &[u8; 16] = b"tenure catalog 1";
/// The magic, the time in 8 little-endian bytes, the fingerprint and the nonce.
pub const HEADER_BYTES: usize = MAGIC.len() + 8 + 32 + NONCE_LEN;
const KEY_PREFIX: &str = "tenure-backup-key-";
/// These records change with each snapshot and each logon, and a restored cluster needs neither.
const PASSING: [u8; 2] = [Kind::Schedule as u8, Kind::WebLogon as u8];

/// It has no `Debug`, so that no log shows it.
#[derive(Clone)]
pub struct BackupKey([u8; 32]);

impl BackupKey {
    pub fn random() -> BackupKey {
        BackupKey(rand::random())
    }

    /// Reads the text of a key's file.
    pub fn parse(text: &str) -> Option<BackupKey> {
        from_hex(text.trim().strip_prefix(KEY_PREFIX)?).map(BackupKey)
    }

    pub fn text(&self) -> String {
        format!("{KEY_PREFIX}{}", hex(&self.0))
    }

    pub fn of(catalog: &Catalog) -> Option<BackupKey> {
        BackupKey::parse(Record::single(catalog, Kind::BackupKey).text("key")?)
    }

    pub fn into_record(self) -> Record {
        Record::new(Kind::BackupKey, "").with("key", self.text())
    }

    fn cipher(&self) -> LessSafeKey {
        LessSafeKey::new(UnboundKey::new(&AES_256_GCM, &self.0).expect("the key has 32 bytes"))
    }
}

/// A hash of the records that a backup has to have. The key is one of them, so the hash helps
/// nobody to guess a password.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Fingerprint([u8; 32]);

fn lasting_kinds() -> impl Iterator<Item = u8> {
    (1..=u8::MAX).filter(|kind| !PASSING.contains(kind))
}

impl Fingerprint {
    pub fn of(catalog: &Catalog) -> Fingerprint {
        let mut hash = Sha256::new();
        for (key, bytes) in lasting_kinds().flat_map(|kind| catalog.from(CatalogKey::first_of(kind))) {
            hash.update(key.0.to_le_bytes());
            hash.update((bytes.len() as u64).to_le_bytes());
            hash.update(bytes);
        }
        Fingerprint(hash.finalize().into())
    }

    /// False if a catalog certainly has the fingerprint of its earlier clone.
    pub fn may_differ(catalog: &Catalog, earlier: &Catalog) -> bool {
        lasting_kinds().any(|kind| catalog.may_differ(earlier, kind))
    }
}

/// What anybody can read of a backup.
#[derive(Debug, Clone, Copy)]
pub struct Header {
    /// When a node has written it, in seconds since 1970.
    pub written: u64,
    pub fingerprint: Fingerprint,
    nonce: [u8; NONCE_LEN],
}

impl Header {
    pub fn read(bytes: &[u8]) -> Option<Header> {
        let (written, rest) = bytes.strip_prefix(MAGIC)?.split_first_chunk()?;
        let (fingerprint, rest) = rest.split_first_chunk()?;
        Some(Header { written: u64::from_le_bytes(*written), fingerprint: Fingerprint(*fingerprint), nonce: *rest.first_chunk()? })
    }

    fn bytes(&self) -> Vec<u8> {
        [&MAGIC[..], &self.written.to_le_bytes(), &self.fingerprint.0, &self.nonce].concat()
    }
}

/// The encrypted message. It has no `Debug`, because its records have secrets.
#[derive(Message)]
#[prost(skip_debug)]
struct Content {
    #[prost(bytes, tag = "1")]
    cluster: Vec<u8>,
    /// The addresses of the members, by their ids.
    #[prost(btree_map = "uint64, string", tag = "2")]
    members: BTreeMap<u64, String>,
    /// The keys of the table's records, as a saved table has them.
    #[prost(bytes, repeated, tag = "3")]
    keys: Vec<Vec<u8>>,
    /// Their values, in the same order.
    #[prost(bytes, repeated, tag = "4")]
    values: Vec<Vec<u8>>,
}

/// A cluster at one moment.
#[derive(Debug)]
pub struct Source {
    pub cluster: ClusterId,
    pub members: BTreeMap<NodeId, Member>,
    pub table: View,
    /// The catalog in that table.
    pub catalog: Catalog,
}

/// The bytes of a backup that is written `now`. None if the cluster has no key.
pub fn seal(source: Source, now: u64) -> Option<Vec<u8>> {
    let key = BackupKey::of(&source.catalog)?;
    let (keys, values) = source.table.records_without_clients().into_iter().map(|record| (record.key, record.value)).unzip();
    let members = source.members.into_iter().map(|(node, member)| (node.get(), member.address)).collect();
    let mut message = Content { cluster: source.cluster.to_bytes().to_vec(), members, keys, values }.encode_to_vec();
    let header = Header { written: now, fingerprint: Fingerprint::of(&source.catalog), nonce: rand::random() };
    let nonce = Nonce::assume_unique_for_key(header.nonce);
    key.cipher().seal_in_place_append_tag(nonce, Aad::from(header.bytes()), &mut message).expect("a catalog has under 64 GiB");
    Some([header.bytes(), message].concat())
}

/// The table in a backup. The error is a phrase for operators.
pub fn open(mut bytes: Vec<u8>, key: &BackupKey) -> Result<Backup, String> {
    let size = bytes.len() as u64;
    let header = Header::read(&bytes).ok_or("it is no backup of the catalog that this version knows")?;
    let nonce = Nonce::assume_unique_for_key(header.nonce);
    let message = key.cipher().open_in_place(nonce, Aad::from(header.bytes()), &mut bytes[HEADER_BYTES..]);
    let message = message.map_err(|_| "the key does not fit, or the file is damaged")?;
    let Content { cluster, members, keys, values } = Content::decode(&*message).map_err(|error| error.to_string())?;
    let cluster = ClusterId::from_bytes(cluster.try_into().map_err(|_| "it names no cluster")?);
    let members = members.into_iter().map(|(node, address)| (NodeId::new(node), Member { address })).collect();
    let state = State::restore(keys.into_iter().zip(values).map(|(key, value)| lease::Record { key, value }));
    Backup::of_table(state.map_err(|error| error.to_string())?, cluster, members, size).map_err(|error| error.to_string())
}
