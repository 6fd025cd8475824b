//! A bundle stores a new file's record, maker and ACL in the extended attribute of its id.
//!
//! On CephFS a second change of a file's attributes waits for the metadata server's journal, and on
//! any cluster file system each read of an attribute is a request. A local file system gets no
//! bundles: ext4 shares one block among files with equal ACLs, and an id would make each unique.
//!
//! A file has a bundle from its creation on, or never. The bundle follows the id's 32 bytes:
//!
//! | bytes | content |
//! | --- | --- |
//! | 1 | [`VERSION`] |
//! | 1 + n | the length of the record, and the record |
//! | 1 + n | the length of the maker, and the maker. An attribute `user.tenure.maker` overrides it |
//! | 1 + the rest | 1 and the security descriptor, or 0 if the descriptor is in `user.tenure.sd` |

use super::record::Record;

const VERSION: u8 = 1;
/// A longer descriptor gets its own attribute. A client's extended attributes then still fit beside
/// the bundle where a file has only 4 KiB for all.
pub(crate) const BUNDLED_DESCRIPTOR_BYTES_MAX: usize = 768;

#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) struct Bundle {
    pub(crate) record: Record,
    /// See [`Extra::Maker`](crate::volume::metadata::records::Extra::Maker).
    pub(crate) maker: Option<[u8; 16]>,
    /// Empty if the file only inherits its ACL. None if `user.tenure.sd` counts instead: for a folder,
    /// with Unix permissions, and for an ACL that is long or was changed. An operator can end a
    /// lockout by removing that attribute, and the file keeps its id.
    pub(crate) descriptor: Option<Vec<u8>>,
}

impl Bundle {
    pub(crate) fn encode(&self, bytes: &mut Vec<u8>) {
        bytes.push(VERSION);
        for field in [&self.record.encode()[..], self.maker.as_slice().as_flattened()] {
            bytes.push(u8::try_from(field.len()).expect("both fields are short"));
            bytes.extend(field);
        }
        bytes.push(self.descriptor.is_some().into());
        bytes.extend(self.descriptor.iter().flatten());
    }

    /// Decodes the bytes behind an id. None if there are none.
    pub(crate) fn decode(bytes: &[u8]) -> Option<Bundle> {
        // The lost ACL may have kept users out. An invalid descriptor admits only administrators.
        let damaged = || Bundle { record: Record::default(), maker: None, descriptor: Some(vec![0]) };
        (!bytes.is_empty()).then(|| bytes.strip_prefix(&[VERSION]).and_then(Bundle::of_fields).unwrap_or_else(damaged))
    }

    fn of_fields(mut rest: &[u8]) -> Option<Bundle> {
        let mut field = || {
            let length = *rest.split_off_first()?;
            rest.split_off(..usize::from(length))
        };
        let (record, maker) = (Record::decode(field()?)?, field()?.try_into().ok());
        match rest {
            [0] => Some(Bundle { record, maker, descriptor: None }),
            [1, descriptor @ ..] => Some(Bundle { record, maker, descriptor: Some(descriptor.to_vec()) }),
            _ => None,
        }
    }
}
