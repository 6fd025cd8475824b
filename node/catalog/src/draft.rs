//! A catalog with edits that are not made yet, and the checks of the whole.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use lease::{Catalog, CatalogChange, CatalogKey, CatalogShares};
use prost::Message as _;

use super::values::{LIST_ITEMS_MAX, TABLE_ITEMS_MAX};
use super::{Kind, Record, Refusal, key, shares};

/// The catalog as it would be after a change.
#[derive(Debug, Clone)]
pub struct Draft {
    pub(super) base: Catalog,
    /// The new records with their kinds. None removes one. A clone shares them, since there may be
    /// 200,000.
    pub(super) edits: Arc<BTreeMap<CatalogKey, (Kind, Option<Record>)>>,
    /// One sentence for each setting that probably does not do what its operator means.
    pub(super) slips: Vec<String>,
    /// See [`Draft::set_busy_volumes`].
    pub(super) busy_volumes: BTreeSet<u64>,
}

/// The catalog before a change, or after it.
pub(super) trait Records {
    fn record(&self, kind: Kind, name: &str) -> Option<Record>;
}

impl Records for Catalog {
    fn record(&self, kind: Kind, name: &str) -> Option<Record> {
        Record::find(self, kind, name)
    }
}

impl Records for Draft {
    fn record(&self, kind: Kind, name: &str) -> Option<Record> {
        self.get(kind, name)
    }
}

impl Draft {
    pub fn new(base: Catalog) -> Draft {
        Draft { base, edits: Arc::default(), slips: Vec::new(), busy_volumes: BTreeSet::new() }
    }

    pub fn base(&self) -> &Catalog {
        &self.base
    }

    pub fn get(&self, kind: Kind, name: &str) -> Option<Record> {
        let place = kind.place(name);
        match self.edits.get(&place) {
            Some((_, record)) => record.clone(),
            None => Record::decode(kind, self.base.get(place)?),
        }
    }

    /// The one record of a kind, with its defaults if there is none.
    pub fn single(&self, kind: Kind) -> Record {
        self.get(kind, "").unwrap_or_else(|| Record::new(kind, ""))
    }

    pub fn all(&self, kind: Kind) -> Vec<Record> {
        self.all_with(kind, "")
    }

    /// The records of a kind in which this text may occur. It decodes no others, since there may be 100,000.
    pub fn all_with(&self, kind: Kind, text: &str) -> Vec<Record> {
        let has_text = |bytes: &[u8]| text.is_empty() || bytes.windows(text.len()).any(|part| part == text.as_bytes());
        let stored = self
            .base
            .from(CatalogKey::first_of(kind as u8))
            .filter(|(key, bytes)| has_text(bytes) && !self.edits.contains_key(key));
        stored.filter_map(|(_, bytes)| Record::decode(kind, bytes)).chain(self.written(kind).cloned()).collect()
    }

    /// The records of a kind that the change writes, even if they stay as they are.
    pub(super) fn written(&self, kind: Kind) -> impl Iterator<Item = &Record> {
        let edits = self.edits.range(CatalogKey::first_of(kind as u8)..CatalogKey::first_of(kind as u8 + 1));
        edits.filter_map(|(_, (_, record))| record.as_ref())
    }

    pub fn put(&mut self, record: Record) {
        let (kind, key) = (record.kind, record.place());
        Arc::make_mut(&mut self.edits)
            .insert(key, (kind, Some(record).filter(|record| !kind.is_single() || !record.has_defaults())));
    }

    pub fn delete(&mut self, kind: Kind, name: &str) {
        Arc::make_mut(&mut self.edits).insert(kind.place(name), (kind, None));
    }

    /// True if the nodes' files no longer count after this change.
    pub fn files_imported(&self) -> bool {
        self.single(Kind::Cluster).flag(key::FILES_IMPORTED)
    }

    /// Each record that differs after the change, as it was and as it will be.
    pub fn changed(&self) -> impl Iterator<Item = (Option<Record>, Option<&Record>)> {
        let both = self
            .edits
            .iter()
            .map(|(key, (kind, after))| (self.base.get(*key).and_then(|bytes| Record::decode(*kind, bytes)), after.as_ref()));
        both.filter(|(before, after)| before.as_ref() != *after)
    }

    /// The records of a kind that differ after the change, as they were and as they will be.
    pub(super) fn changed_of(&self, kind: Kind) -> impl Iterator<Item = (Option<Record>, Option<&Record>)> {
        let edits = self.edits.range(CatalogKey::first_of(kind as u8)..CatalogKey::first_of(kind as u8 + 1));
        let both =
            edits.map(move |(key, (_, after))| (self.base.get(*key).and_then(|bytes| Record::decode(kind, bytes)), after.as_ref()));
        both.filter(|(before, after)| before.as_ref() != *after)
    }

    /// Checks the limits and how the records go together. `file_shares` are the shares in the node's file.
    pub fn check(&mut self, file_shares: &[Record]) -> Result<(), Refusal> {
        let file_shares = if self.files_imported() { &[] } else { file_shares };
        self.check_limits(file_shares.len())?;
        self.check_accounts()?;
        self.check_namesakes()?;
        if self.edits.values().any(|(kind, _)| *kind == Kind::Share) {
            self.check_shares(file_shares)?;
        }
        self.check_domain()
    }

    fn check_limits(&self, file_shares: usize) -> Result<(), Refusal> {
        let mut counts = BTreeMap::new();
        for (key, (kind, after)) in self.edits.iter() {
            let count = counts.entry(*kind).or_insert_with(|| self.base.count(*kind as u8));
            *count = *count + usize::from(after.is_some()) - usize::from(self.base.get(*key).is_some());
            let Some(record) = after else { continue };
            for (key, of_type) in kind.keys() {
                let most = if of_type.is_table() { TABLE_ITEMS_MAX } else { LIST_ITEMS_MAX };
                if record.list(key).len() > most {
                    return Err(Refusal::Invalid(format!("{record}: {key} has more than the {most} items that a list can have")));
                }
            }
        }
        for (kind, count) in counts {
            let count = count + if kind == Kind::Share { file_shares } else { 0 };
            if count > kind.limit() && count > self.base.count(kind as u8) {
                let (name, limit) = (kind.name(), kind.limit());
                return Err(Refusal::Conflict(format!(
                    "there would be {count} records of the kind {name}, and a cluster has at most {limit}"
                )));
            }
        }
        Ok(())
    }

    /// The change for the table. None if nothing differs.
    pub fn into_change(self, id: u64) -> Option<CatalogChange> {
        let mut change = CatalogChange::default();
        (change.id, change.base) = (id, self.base.version());
        if self.edits.values().any(|(kind, _)| matches!(kind, Kind::Share | Kind::Cluster)) {
            let settings = self.all(Kind::Share).iter().filter_map(shares::lease_settings).collect();
            change.shares = Some(CatalogShares::new(settings, self.files_imported()));
        }
        for (key, (_, record)) in Arc::unwrap_or_clone(self.edits) {
            let bytes = record.map(|record| record.into_message().encode_to_vec());
            if bytes.as_deref() != self.base.get(key) {
                change.edits.insert(key, bytes);
            }
        }
        Some(change).filter(|change| !change.edits.is_empty())
    }
}
