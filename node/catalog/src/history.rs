//! The operators' last changes, and the values that undo them (docs/changes.md).
//!
//! A change writes its own entry, so the history has exactly the changes that were made.

mod reversal;

use std::collections::BTreeSet;
use std::path::PathBuf;

use lease::Catalog;
use rpc::proto::v1 as pb;

use super::{ChangedValues, Draft, Kind, Record, Refusal};

/// The changes that the history has. It has as many of the help desk's resets, which therefore
/// cannot push an administrator's change out.
const CHANGES_MAX: usize = 200;
/// The start of [`Author::what`] for a password that the help desk sets.
pub const RESET: &str = "reset the password of";
/// The size of one reversal, and of all together. Each node has them in memory.
const REVERSAL_BYTES_MAX: usize = 16 << 20;
const ALL_REVERSALS_BYTES_MAX: usize = 32 << 20;
/// The records that an entry describes, and the characters for each. The audit log has all.
const DIFFERENCES_MAX: usize = 20;
const DIFFERENCE_CHARS_MAX: usize = 1000;
const REVERSALS: [Kind; 2] = [Kind::Reversal, Kind::SecretReversal];

/// The circumstances of an operator's change.
#[derive(Debug, Clone)]
pub struct Author {
    pub who: String,
    pub address: String,
    /// The command in words.
    pub what: String,
    /// In seconds since 1970.
    pub time: u64,
}

/// The last changes, newest first.
pub fn list(catalog: &Catalog) -> Vec<pb::PastChange> {
    let of_entry = |entry: Record| {
        let text = |key| entry.text(key).unwrap_or_default().to_owned();
        pb::PastChange {
            number: number_of(&entry),
            unix_seconds: entry.parsed("time").unwrap_or_default(),
            who: text("who"),
            address: text("address"),
            what: text("what"),
            differences: entry.list("differences").to_vec(),
            records: entry.parsed("records").unwrap_or_default(),
            irreversible: text("irreversible"),
        }
    };
    newest_first(catalog).into_iter().map(of_entry).collect()
}

/// The folders of the shares that the last changes have removed or moved.
pub fn former_folders(catalog: &Catalog) -> Result<BTreeSet<PathBuf>, String> {
    let mut folders = BTreeSet::new();
    for stored in REVERSALS.into_iter().flat_map(|kind| Record::all(catalog, kind)) {
        let found = reversal::former_folders(stored.text("records").unwrap_or_default());
        folders.extend(found.map_err(|why| format!("change {}: {why}", stored.name))?);
    }
    Ok(folders)
}

/// The number of the newest change, which is the version of all that operators have set. 0 before
/// the first change.
pub(super) fn last_number(catalog: &Catalog) -> u64 {
    Record::all(catalog, Kind::PastChange).map(|entry| number_of(&entry)).max().unwrap_or_default()
}

fn number_of(entry: &Record) -> u64 {
    entry.name.parse().unwrap_or_default()
}

fn newest_first(catalog: &Catalog) -> Vec<Record> {
    let mut entries: Vec<Record> = Record::all(catalog, Kind::PastChange).collect();
    entries.sort_by_key(|entry| std::cmp::Reverse(number_of(entry)));
    entries
}

fn described(ChangedValues { record, values }: &ChangedValues) -> String {
    let text = if values.is_empty() { record.clone() } else { format!("{record}: {values}") };
    let end = text.chars().nth(DIFFERENCE_CHARS_MAX).map(|_| '…');
    text.chars().take(DIFFERENCE_CHARS_MAX).chain(end).collect()
}

impl Draft {
    /// Adds the change to the history, and drops the oldest entries. Returns its number, or why it
    /// cannot be undone.
    pub fn add_to_history(&mut self, author: &Author, values: &[ChangedValues]) -> Result<u64, &'static str> {
        let earlier = newest_first(&self.base);
        let number = earlier.first().map_or(0, number_of) + 1;
        let mut entry = Record::new(Kind::PastChange, number.to_string())
            .with("time", author.time)
            .with("who", &author.who)
            .with("address", &author.address)
            .with("what", &author.what)
            .with("records", values.len());
        entry.set_list("differences", values.iter().take(DIFFERENCES_MAX).map(described).collect());
        let stored = self.store_reversal(&entry.name);
        self.put(match stored {
            Ok(bytes) => entry.with("bytes", bytes),
            Err(why) => entry.with("irreversible", why),
        });
        self.drop_oldest(earlier, author, stored.unwrap_or_default());
        stored.map(|_| number)
    }

    /// Returns the size of the reversal, or why the change has none.
    fn store_reversal(&mut self, name: &str) -> Result<usize, &'static str> {
        if self.files_imported() != Record::single(&self.base, Kind::Cluster).flag(super::key::FILES_IMPORTED) {
            return Err("the nodes' files never count again after an import");
        }
        if self.changed().any(|(before, _)| before.is_some_and(|before| before.kind == Kind::Computer)) {
            return Err("the computer account is gone, so the cluster has to join its domain anew");
        }
        let (text, has_secret) = reversal::encode(self);
        if text.len() > REVERSAL_BYTES_MAX {
            return Err("its old values take more than 16 MiB");
        }
        let kind = if has_secret { Kind::SecretReversal } else { Kind::Reversal };
        self.put(Record::new(kind, name).with("records", &text));
        Ok(text.len())
    }

    /// `bytes` is the size of the new reversal.
    fn drop_oldest(&mut self, earlier: Vec<Record>, author: &Author, mut bytes: usize) {
        let is_reset = author.what.starts_with(RESET);
        let mut alike = 1;
        for entry in earlier {
            bytes += entry.parsed("bytes").unwrap_or(0);
            let is_alike = entry.text("what").is_some_and(|what| what.starts_with(RESET)) == is_reset;
            alike += usize::from(is_alike);
            if is_alike && alike > CHANGES_MAX || bytes > ALL_REVERSALS_BYTES_MAX {
                for kind in REVERSALS.into_iter().chain([Kind::PastChange]) {
                    self.delete(kind, &entry.name);
                }
            }
        }
    }

    /// Gives the records of an earlier change their old values.
    pub fn undo(&mut self, number: u64) -> Result<(), Refusal> {
        let name = number.to_string();
        let refusal = |why: &str| Refusal::Conflict(format!("change {number} cannot be undone: {why}"));
        let entry = self.get(Kind::PastChange, &name).ok_or_else(|| refusal("tenure change list does not have it"))?;
        let stored = REVERSALS.into_iter().find_map(|kind| self.get(kind, &name));
        let Some(text) = stored.as_ref().and_then(|stored| stored.text("records")) else {
            return Err(refusal(entry.text("irreversible").unwrap_or("the catalog lacks its old values")));
        };
        reversal::apply(self, text).map_err(|why| refusal(&why))
    }
}
