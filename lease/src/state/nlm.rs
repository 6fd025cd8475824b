//! The records of waiting locks and of deny modes of NLM.

use std::collections::BTreeMap;
use std::sync::Arc;

use super::State;
use crate::command::NfsOwner;
use crate::id::{FileKey, NfsClient, NfsOwnerId};
use crate::nlm::{NlmKey, NlmRecord};
use crate::snapshot::RecordOf;

pub(crate) type NlmRecords = BTreeMap<NlmKey, NlmRecord>;

impl State {
    /// All records.
    #[doc(hidden)]
    pub fn nlm_records(&self) -> &BTreeMap<NlmKey, NlmRecord> {
        &self.nlm
    }

    /// One record.
    #[doc(hidden)]
    pub fn nlm_record(&self, key: NlmKey) -> Option<&NlmRecord> {
        self.nlm.get(&key)
    }

    /// The keys of a file's records.
    #[doc(hidden)]
    pub fn nlm_keys_on(&self, file: &FileKey) -> impl Iterator<Item = NlmKey> {
        self.nlm_keys_from(file, NfsOwner { client: NfsClient::default(), owner: NfsOwnerId::default() })
    }

    pub(crate) fn nlm_keys_of(&self, file: &FileKey, owner: NfsOwner) -> impl Iterator<Item = NlmKey> {
        self.nlm_keys_from(file, owner).take_while(move |key| key.owner() == owner)
    }

    fn nlm_keys_from(&self, file: &FileKey, first: NfsOwner) -> impl Iterator<Item = NlmKey> {
        self.nlm.range(NlmKey::new(file, first, None)..).map(|(key, _)| *key).take_while(move |key| key.file() == *file)
    }

    /// Keeps, changes or forgets a record. Returns the one before.
    pub(crate) fn set_nlm_record(&mut self, key: NlmKey, record: Option<NlmRecord>) -> Option<NlmRecord> {
        let records = Arc::make_mut(&mut self.nlm);
        let before = records.remove(&key);
        if let Some(before) = &before {
            self.digest.subtract(&RecordOf::Nlm(key, before));
            self.index.nlm_bytes -= before.bytes();
        }
        if let Some(record) = record {
            self.digest.add(&RecordOf::Nlm(key, &record));
            self.index.nlm_bytes += record.bytes();
            records.insert(key, record);
        }
        self.touched.note_meta();
        before
    }
}
