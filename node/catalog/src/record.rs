//! One record of the catalog.

use std::fmt;

use lease::{Catalog, CatalogKey};
use prost::Message as _;
use rpc::proto::v1 as pb;

use super::key::{CONTINUOUSLY_AVAILABLE, EARLY_ANSWERS, Flag};
use super::{Kind, Type, quoted};

/// A record with checked values in their usual spelling. It lacks the keys that have their default,
/// except for `early_answers` and `unix_files`.
#[derive(Clone, PartialEq, Eq)]
pub struct Record {
    pub kind: Kind,
    pub name: String,
    /// Sorted by key. A map would take ten times the memory, and a change can have 200,000 records.
    values: Vec<(String, Vec<String>)>,
}

/// As `share 'projects'`.
impl fmt::Display for Record {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        if self.kind.is_single() { f.write_str(self.kind.name()) } else { write!(f, "{} {}", self.kind.name(), quoted(&self.name)) }
    }
}

/// Leaves the values out, since some are secret.
impl fmt::Debug for Record {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        fmt::Display::fmt(self, f)
    }
}

impl Record {
    pub fn new(kind: Kind, name: impl Into<String>) -> Record {
        Record { kind, name: name.into(), values: Vec::new() }
    }

    /// The record with this name, in any case.
    pub fn find(catalog: &Catalog, kind: Kind, name: &str) -> Option<Record> {
        Record::decode(kind, catalog.get(kind.place(name))?)
    }

    /// The one record of a kind, with its defaults if the catalog has none.
    pub fn single(catalog: &Catalog, kind: Kind) -> Record {
        Record::find(catalog, kind, "").unwrap_or_else(|| Record::new(kind, ""))
    }

    /// All records of a kind, in no useful order.
    pub fn all(catalog: &Catalog, kind: Kind) -> impl Iterator<Item = Record> {
        catalog.from(CatalogKey::first_of(kind as u8)).filter_map(move |(_, bytes)| Record::decode(kind, bytes))
    }

    pub fn decode(kind: Kind, bytes: &[u8]) -> Option<Record> {
        pb::CatalogRecord::decode(bytes).ok().map(|message| Record::of_message(kind, message))
    }

    /// Takes a message from a node, without checking it.
    pub fn of_message(kind: Kind, message: pb::CatalogRecord) -> Record {
        let mut values: Vec<_> = message.settings.into_iter().map(|setting| (setting.key, setting.values)).collect();
        values.sort_by(|one, other| one.0.cmp(&other.0));
        values.dedup_by(|one, other| one.0 == other.0);
        Record { kind, name: message.name, values }
    }

    /// The whole record, with its secrets.
    pub fn into_message(self) -> pb::CatalogRecord {
        let settings = self.values.into_iter().map(|(key, values)| pb::CatalogSetting { key, values }).collect();
        pb::CatalogRecord { kind: self.kind.name().to_owned(), name: self.name, settings }
    }

    /// Only the keys that operators may see.
    #[must_use]
    pub fn without_secrets(mut self) -> Record {
        let keys = self.kind.keys();
        self.values.retain(|(name, _)| keys.iter().any(|(key, of_type)| key == name && !of_type.is_secret()));
        self
    }

    pub fn has_secret(&self) -> bool {
        matches!(self.kind, Kind::Authority | Kind::Computer | Kind::Web | Kind::WebLogon | Kind::SecretReversal | Kind::BackupKey)
            || self.kind.keys().iter().any(|(key, of_type)| of_type.is_secret() && !self.list(key).is_empty())
    }

    pub fn place(&self) -> CatalogKey {
        self.kind.place(&self.name)
    }

    pub(super) fn has_defaults(&self) -> bool {
        self.values.is_empty()
    }

    pub fn list(&self, key: &str) -> &[String] {
        self.values.iter().find(|(known, _)| known == key).map_or(&[], |(_, values)| values)
    }

    pub fn text(&self, key: &str) -> Option<&str> {
        self.list(key).first().map(String::as_str)
    }

    pub fn parsed<T: std::str::FromStr>(&self, key: &str) -> Option<T> {
        self.text(key)?.parse().ok()
    }

    pub fn flag(&self, flag: &Flag) -> bool {
        let default = || if flag == EARLY_ANSWERS { !self.flag(CONTINUOUSLY_AVAILABLE) } else { flag.of_type == Type::Flag(true) };
        self.parsed(flag).unwrap_or_else(default)
    }

    /// True if an operator has switched a share's early answers on, whatever the default.
    pub(super) fn demands_early_answers(&self) -> bool {
        self.parsed(EARLY_ANSWERS) == Some(true)
    }

    /// Sets a key. No values set its default.
    pub fn set_list(&mut self, key: &str, values: Vec<String>) {
        match (self.values.binary_search_by(|(known, _)| known.as_str().cmp(key)), values.is_empty()) {
            (Ok(place), true) => drop(self.values.remove(place)),
            (Ok(place), false) => self.values[place].1 = values,
            (Err(_), true) => {}
            (Err(place), false) => {
                self.values.reserve_exact(1);
                self.values.insert(place, (key.to_owned(), values));
            }
        }
    }

    /// The record with one more value.
    #[must_use]
    pub fn with(mut self, key: &str, value: impl fmt::Display) -> Record {
        self.set_list(key, vec![value.to_string()]);
        self
    }
}
