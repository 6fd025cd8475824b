//! The commands that list and show records of the catalog.

use lease::case;
use serde::ser::{Serialize, SerializeMap as _, Serializer};
use tenure_catalog::key::{DISABLED, Flag};
use tenure_catalog::{Kind, Record, Type, document, quoted};
use tenure_common::exit::Failure;
use tenure_common::output::{self, Report, table};

use crate::remote::{Remote, cluster};

pub(crate) use tenure_common::catalog_client::read;

/// The items of a SID map or an id map that a table for people has.
const TABLE_ITEMS_SHOWN: usize = 10;

/// A record with all its keys but the secret ones.
struct Shown {
    record: Record,
    /// It is in the file of the node that has answered, and not in the catalog.
    from_file: bool,
    /// The table for people leaves out the keys that have their default.
    only_set: bool,
}

impl Shown {
    fn keys(&self) -> impl Iterator<Item = (&'static str, Type, &[String])> {
        self.record
            .kind
            .keys()
            .iter()
            .filter(|(_, of_type)| !of_type.is_secret())
            .map(|(key, of_type)| (*key, *of_type, self.record.list(key)))
    }
}

impl Serialize for Shown {
    fn serialize<S: Serializer>(&self, serializer: S) -> Result<S::Ok, S::Error> {
        let mut map = serializer.serialize_map(None)?;
        if !self.record.kind.is_single() {
            map.serialize_entry("name", &self.record.name)?;
        }
        // Only `group show` looks for the members.
        for (key, of_type, values) in self.keys().filter(|(key, _, values)| *key != "members" || !values.is_empty()) {
            if let Some(flag) = Flag::of(key, of_type) {
                map.serialize_entry(key, &self.record.flag(&flag))?;
            } else {
                let is_unset = values.is_empty() && !of_type.is_list();
                map.serialize_entry(key, &(!is_unset).then(|| document::value(of_type, values)))?;
            }
        }
        if matches!(self.record.kind, Kind::Share | Kind::Address) {
            map.serialize_entry("from_file", &self.from_file)?;
        }
        map.end()
    }
}

impl Report for Shown {
    fn for_people(&self) -> String {
        let value = |key, of_type, values: &[String]| match values
            .split_at_checked(TABLE_ITEMS_SHOWN)
            .filter(|(_, more)| Type::is_table(of_type) && !more.is_empty())
        {
            Some((first, more)) => format!("{}, and {} more, which --output json shows", first.join(", "), more.len()),
            None => Flag::of(key, of_type).map_or_else(|| values.join(", "), |flag| self.record.flag(&flag).to_string()),
        };
        let name = (!self.record.kind.is_single()).then(|| vec!["name".to_owned(), self.record.name.clone()]);
        let keys = self.keys().filter(|(_, _, values)| !self.only_set || !values.is_empty());
        let rows = keys.map(|(key, of_type, values)| vec![key.to_owned(), value(key, of_type, values)]);
        let defaults = if self.only_set { "\nThe other keys have their defaults: --all shows them." } else { "" };
        table(&["KEY", "VALUE"], name.into_iter().chain(rows)) + defaults + if self.from_file { FROM_FILES } else { "" }
    }
}

const FROM_FILES: &str = "\nThe node's file has this, and not the catalog: tenure import files moves it there.";

/// The records of one kind, by name.
struct Listed(Kind, Vec<Shown>);

impl Serialize for Listed {
    fn serialize<S: Serializer>(&self, serializer: S) -> Result<S::Ok, S::Error> {
        serializer.collect_map([(format!("{}s", self.0.name()), &self.1)])
    }
}

impl Report for Listed {
    fn for_people(&self) -> String {
        let Listed(kind, records) = self;
        let keys: &[&str] = [(Kind::Share, &["id", "path"][..]), (Kind::User, &["sid", "groups"])]
            .iter()
            .find(|(of, _)| of == kind)
            .map_or(&["sid"], |(_, keys)| keys);
        let others = |shown: &Shown| {
            let set = shown.keys().filter(|(key, _, values)| !keys.contains(key) && !values.is_empty());
            let from_file = shown.from_file.then(|| "(in the node's file)".to_owned());
            set.map(|(key, _, values)| format!("{key}={}", values.join(","))).chain(from_file).collect::<Vec<_>>().join(" ")
        };
        let has_others = *kind == Kind::Share || records.iter().any(|shown| shown.record.flag(DISABLED));
        let row = |shown: &Shown| {
            let values = keys.iter().map(|key| shown.record.list(key).join(","));
            std::iter::once(shown.record.name.clone()).chain(values).chain(has_others.then(|| others(shown))).collect()
        };
        let titles: Vec<String> =
            ["name"].iter().chain(keys).chain(has_others.then_some(&"settings")).map(|key| key.to_ascii_uppercase()).collect();
        table(&titles.iter().map(String::as_str).collect::<Vec<_>>(), records.iter().map(row))
    }
}

pub(crate) async fn list(kind: Kind, remote: &Remote) -> Result<(), Failure> {
    let mut records: Vec<Shown> = read(&cluster(remote)?, kind, "")
        .await?
        .into_iter()
        .map(|(record, from_file)| Shown { record, from_file, only_set: true })
        .collect();
    records.sort_by_cached_key(|shown| case::fold(&shown.record.name));
    output::print(&Listed(kind, records), remote.output)
}

pub(crate) async fn show(kind: Kind, name: &str, remote: &Remote) -> Result<(), Failure> {
    show_keys(kind, name, remote, false).await
}

/// JSON has all keys, even with `only_set`.
pub(crate) async fn show_keys(kind: Kind, name: &str, remote: &Remote, only_set: bool) -> Result<(), Failure> {
    let found = read(&cluster(remote)?, kind, name).await?.pop().filter(|_| kind.is_single() || !name.is_empty());
    let (record, from_file) =
        found.or_else(|| matches!(kind, Kind::Server | Kind::Idmap).then(|| (Record::new(kind, ""), false))).ok_or_else(|| {
            Failure::Refused(format!(
                "the catalog has no {}{}",
                kind.name(),
                if kind.is_single() { String::new() } else { format!(" {}", quoted(name)) }
            ))
        })?;
    output::print(&Shown { record, from_file, only_set }, remote.output)
}
