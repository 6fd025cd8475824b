//! The numbers by which clients tell this cluster from another: ServerGuid, volume serial numbers and file ids.
//!
//! Windows keeps open files by ServerGuid and persistent file id, and programs compare files by volume serial number and file index.
//! Clients keep these numbers across an upgrade, so the way in which they follow from the seed must never change.

use std::num::NonZeroU64;

use lease::{OpenId, SEALED_ID_BITS, Seal, VolumeId};
use xxhash_rust::xxh3::{xxh3_64_with_seed, xxh3_128_with_seed};

use crate::wire::FileId;

/// The ServerGuid of a cluster whose table has no seed.
pub(crate) const DEFAULT_GUID: [u8; 16] = *b"tenure smb front";

/// A sealed persistent id has this bit, then 16 bits of seal, then 47 bits of the open's id.
const SEALED: u64 = 1 << 63;
const ID_BELOW_SEAL: u64 = (1 << SEALED_ID_BITS) - 1;

/// A volatile id has this bit if the response to its CREATE came with all entries of the folder.
pub(crate) const LISTED_WHOLE: u64 = 1 << 62;

/// True if a client that has this handle needs no further page of its listing.
pub(crate) fn is_listed_whole(file_id: FileId) -> bool {
    file_id.volatile & LISTED_WHOLE != 0
}

/// The seal in a handle, if its open was granted early.
pub(crate) fn seal_of(file_id: FileId) -> Option<Seal> {
    u16::try_from(file_id.persistent.checked_sub(SEALED)? >> SEALED_ID_BITS).ok().map(Seal)
}

/// Equal on all nodes of a cluster, for as long as the cluster exists.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) struct Identity {
    /// ServerGuid (MS-SMB2 3.3.1.5).
    pub(crate) guid: [u8; 16],
    volume_mask: u64,
    open_mask: u64,
}

impl Identity {
    /// Derives the numbers from the [seed](lease::State::seed) of the table. A GUID that the program has set stays.
    pub(crate) fn new(configured: [u8; 16], seed: Option<NonZeroU64>) -> Identity {
        let Some(seed) = seed.map(NonZeroU64::get) else { return Identity { guid: configured, volume_mask: 0, open_mask: 0 } };
        Identity {
            guid: if configured == DEFAULT_GUID { xxh3_128_with_seed(b"server", seed).to_le_bytes() } else { configured },
            volume_mask: xxh3_64_with_seed(b"volume", seed),
            // The two highest bits are 01, so that no persistent id is 0 or all ones: both have other meanings.
            open_mask: xxh3_64_with_seed(b"open", seed) >> 2 | 1 << 62,
        }
    }

    /// The serial number of a volume. Answers that have only 32 bits for it take the low ones.
    pub(crate) fn serial_number(self, volume: VolumeId) -> u64 {
        volume.get() ^ self.volume_mask
    }

    /// The id of an open on the wire. Both halves follow from the table's id, so they are equal on all nodes.
    pub(crate) fn file_id(self, open: OpenId) -> FileId {
        FileId { persistent: open.get() ^ self.open_mask, volatile: open.get() }
    }

    /// The id of an open on the wire, with its seal if it has one.
    pub(crate) fn sealed_id(self, open: OpenId, seal: Option<Seal>) -> FileId {
        let plain = self.file_id(open);
        let sealed = |Seal(seal)| SEALED | u64::from(seal) << SEALED_ID_BITS | plain.persistent & ID_BELOW_SEAL;
        FileId { persistent: seal.map_or(plain.persistent, sealed), ..plain }
    }

    /// The open that a request names. None if the halves of the id do not belong together.
    pub(crate) fn open_id(self, file_id: FileId) -> Option<OpenId> {
        let file_id = FileId { volatile: file_id.volatile & !LISTED_WHOLE, ..file_id };
        Some(OpenId::new(file_id.volatile))
            .filter(|open| self.file_id(*open) == file_id || self.reconnected_id(file_id) == Some(*open))
    }

    /// The open that a reconnect names, by the persistent half alone (MS-SMB2 3.3.5.9.7). None if the client leaves that at 0.
    pub(crate) fn reconnected_id(self, file_id: FileId) -> Option<OpenId> {
        let id_bits = if seal_of(file_id).is_some() { ID_BELOW_SEAL } else { u64::MAX };
        (file_id.persistent != 0).then(|| OpenId::new((file_id.persistent ^ self.open_mask) & id_bits))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn numbers(configured: [u8; 16], seed: u64) -> ([u8; 16], u64, u64) {
        let identity = Identity::new(configured, NonZeroU64::new(seed));
        (identity.guid, identity.serial_number(VolumeId::new(1)), identity.file_id(OpenId::new(1)).persistent)
    }

    #[test]
    fn a_cluster_without_a_seed_keeps_the_numbers_of_older_versions() {
        assert_eq!(numbers(DEFAULT_GUID, 0), (*b"tenure smb front", 1, 1));
    }

    #[test]
    fn a_seed_gives_the_same_numbers_in_every_version() {
        assert_eq!(
            numbers(DEFAULT_GUID, 7),
            (0x6c5e_5c6f_21eb_bbf8_d300_44fd_3385_e2d4_u128.to_le_bytes(), 0xcd94_65d5_9fbc_f3de, 0x78a8_aaff_c720_14dd)
        );
    }

    #[test]
    fn a_sealed_handle_names_its_open_and_its_seal() {
        for (seed, seal) in [(0, None), (7, None), (0, Some(Seal(0))), (7, Some(Seal(u16::MAX)))] {
            let (own, open) = (Identity::new(DEFAULT_GUID, NonZeroU64::new(seed)), OpenId::new(ID_BELOW_SEAL - 1));
            let id = own.sealed_id(open, seal);
            assert_eq!(
                (own.open_id(id), own.reconnected_id(FileId { volatile: 0, ..id }), seal_of(id)),
                (Some(open), Some(open), seal)
            );
            assert_eq!(own.open_id(FileId { volatile: 5, ..id }), None);
        }
    }

    #[test]
    fn a_guid_that_the_program_has_set_stays() {
        assert_eq!(numbers([9; 16], 7).0, [9; 16]);
    }

    #[test]
    fn a_file_id_names_an_open_only_in_its_own_cluster() {
        let [own, other] = [7, 8].map(|seed| Identity::new(DEFAULT_GUID, NonZeroU64::new(seed)));
        let open = OpenId::new(5);
        let id = own.file_id(open);
        assert_eq!((own.open_id(id), own.reconnected_id(FileId { volatile: 0, ..id })), (Some(open), Some(open)));
        assert_eq!(other.open_id(id), None);
        assert_ne!(other.reconnected_id(id), Some(open));
        assert_eq!(own.reconnected_id(FileId { persistent: 0, volatile: 0 }), None);
    }
}
