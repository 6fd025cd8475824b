//! The catalog as TOML, for `tenure export` and `tenure apply`.

mod pieces;

use std::collections::{BTreeMap, BTreeSet};
use std::fmt::Write as _;

use lease::{Catalog, case};
use rpc::proto::v1 as pb;
use toml::Value;

use super::{Kind, Record, Refusal, Type, invisible_character, quoted};

/// The size limit of a document, in bytes.
pub const BYTES_MAX: usize = 64 << 20;
/// The key that lists the kinds of which the document has every record, even if that is none.
const COMPLETE: &str = "complete";
/// The key which says that the records that the document lacks stay.
pub const PARTIAL: &str = "partial";
/// The key that keeps the nodes from making folders. Imports set it, because a missing folder there
/// usually means storage that is not mounted.
pub const EXISTING_FOLDERS: &str = "existing_folders";
const EXAMPLE: &str = "a right file has lines such as [[share]], name = \"projects\" and path = \"/srv/projects\"";

/// A document whose records are not checked yet.
pub struct Document {
    /// The kinds that it describes. The records of the others stay as they are.
    pub(super) kinds: BTreeSet<Kind>,
    /// It only adds and replaces records, and sets keys of the server and the domain.
    pub(super) is_partial: bool,
    /// The nodes refuse a new share whose folder is missing, instead of making that folder.
    pub needs_existing_folders: bool,
    pub(super) records: Vec<(Kind, pb::CatalogRecord)>,
}

impl Document {
    /// The name and the folder of each share that has a path and no id. A share with an id has had
    /// files before, so its folder is missing only if the storage is.
    pub fn share_folders(&self) -> impl Iterator<Item = (&str, std::path::PathBuf)> {
        let shares = self.records.iter().filter(|(kind, _)| *kind == Kind::Share);
        let is_new = |share: &pb::CatalogRecord| share.settings.iter().all(|setting| setting.key != crate::key::ID.name);
        shares.filter(move |(_, share)| is_new(share)).filter_map(|(_, share)| {
            let path = share.settings.iter().rfind(|setting| setting.key == crate::key::PATH.name)?.values.first()?;
            let folder = crate::folder_of(&Record::new(Kind::Share, &share.name).with(crate::key::PATH, path.trim()))?;
            Some((share.name.as_str(), folder))
        })
    }
}

/// The whole catalog. It has password hashes and the keytab only with `secrets`.
pub fn write(catalog: &Catalog, secrets: bool) -> String {
    let mut text = "# tenure apply removes the records of these kinds that this file lacks.\n".to_owned();
    // Older nodes do not know the id map, and a file from before one must not remove it.
    let kinds = Kind::OF_OPERATORS.into_iter().filter(|kind| *kind != Kind::Idmap || catalog.count(*kind as u8) > 0);
    writeln!(text, "{COMPLETE} = {}", Value::from(kinds.map(Kind::name).collect::<Vec<_>>())).expect("writing to a string");
    for kind in Kind::OF_OPERATORS {
        let mut records: Vec<Record> = Record::all(catalog, kind).collect();
        records.sort_by_cached_key(|record| case::fold(&record.name));
        for record in records {
            let head = if kind.is_single() {
                format!("[{}]", kind.name())
            } else {
                format!("[[{}]]\nname = {}", kind.name(), Value::from(&*record.name))
            };
            writeln!(text, "\n{head}").expect("writing to a string");
            for (key, of_type) in
                kind.keys().iter().filter(|(key, of_type)| !record.list(key).is_empty() && (secrets || !of_type.is_secret()))
            {
                writeln!(text, "{key} = {}", value(*of_type, record.list(key))).expect("writing to a string");
            }
        }
    }
    text
}

/// The values of a key with the type that TOML and JSON give them.
pub fn value(of_type: Type, values: &[String]) -> Value {
    let text = values.first().map_or("", String::as_str);
    if let Type::Flag(default) = of_type {
        text.parse().unwrap_or(default).into()
    } else if matches!(of_type, Type::Id | Type::UnixId | Type::Count) {
        text.parse::<i64>().unwrap_or_default().into()
    } else if of_type.is_list() {
        values.to_vec().into()
    } else {
        text.into()
    }
}

/// True if a line of a document may set a password, its hash or a keytab. It is quick, and errs towards yes.
pub fn may_set_secret(line: &str) -> bool {
    let is_secret = |key: &str| {
        ["password", "hash", "keytab"]
            .iter()
            .any(|end| key.trim_end_matches([' ', '\t', '"', '\'']).to_ascii_lowercase().ends_with(end))
    };
    line.rsplit('=').skip(1).any(is_secret)
}

/// Reads a document. No error quotes a line, since that may have a secret.
pub fn read(text: &str) -> Result<Document, Refusal> {
    if text.len() > BYTES_MAX {
        return Err(Refusal::Invalid(format!("the file has more than {} MiB", BYTES_MAX >> 20)));
    }
    let text = rpc::text::decode(text.into()).map_err(|error| Refusal::Invalid(error.to_string()))?;
    let mut document = Document { kinds: BTreeSet::new(), is_partial: false, needs_existing_folders: false, records: Vec::new() };
    let mut counts = BTreeMap::new();
    for piece in pieces::split(&text)? {
        let table = text[piece.clone()].parse().map_err(|error| no_toml(&text, piece.start, &error))?;
        add_table(&mut document, table, &mut counts)?;
    }
    if document.kinds.is_empty() {
        return Err(Refusal::Invalid(format!("the file has no record; {EXAMPLE}")));
    }
    if document.is_partial {
        document.kinds.clear();
    }
    Ok(document)
}

/// Adds one piece of the text. `counts` has the number of records of each kind so far.
fn add_table(document: &mut Document, table: toml::Table, counts: &mut BTreeMap<Kind, usize>) -> Result<(), Refusal> {
    for (key, value) in table {
        if key.eq_ignore_ascii_case(COMPLETE) {
            for name in texts(value).unwrap_or_default().iter().flat_map(|names| names.split([',', ';'])) {
                document.kinds.insert(Kind::named(name)?);
            }
            continue;
        }
        if let (true, Value::Boolean(is_partial)) = (key.eq_ignore_ascii_case(PARTIAL), &value) {
            document.is_partial = *is_partial;
            continue;
        }
        if let (true, Value::Boolean(needs)) = (key.eq_ignore_ascii_case(EXISTING_FOLDERS), &value) {
            document.needs_existing_folders = *needs;
            continue;
        }
        let kind = Kind::named(&key).map_err(|refusal| Refusal::Invalid(format!("{refusal}; {EXAMPLE}")))?;
        document.kinds.insert(kind);
        for item in if let Value::Array(items) = value { items } else { vec![value] } {
            let place = *counts.entry(kind).and_modify(|count| *count += 1).or_insert(1);
            let limit = if kind.is_single() { 1 } else { kind.limit() };
            if place > limit {
                let name = kind.name();
                return Err(Refusal::Conflict(format!(
                    "the file has more records of the kind {name}, and a cluster has at most {limit}"
                )));
            }
            let wrong = |why| Refusal::Invalid(format!("{} number {place} of the file {why}; {EXAMPLE}", kind.name()));
            document.records.push((kind, record(kind, item).map_err(wrong)?));
        }
    }
    Ok(())
}

fn record(kind: Kind, item: Value) -> Result<pb::CatalogRecord, String> {
    // TOML gives 0o644 and 420 as the same number.
    let is_number =
        |(key, value): &(&String, &Value)| value.is_integer() && kind.key(key).is_ok_and(|(_, of_type)| of_type == Type::Mode);
    if let Some((key, _)) = item.as_table().and_then(|table| table.iter().find(is_number)) {
        return Err(format!("has a number as its {key}: write a mode in quotes, as \"0664\""));
    }
    let mut record = pb::CatalogRecord { kind: kind.name().to_owned(), ..pb::CatalogRecord::default() };
    let table = match item {
        // As the key smb.addresses of a node's file has them.
        Value::String(name) if kind == Kind::Address => return Ok(pb::CatalogRecord { name, ..record }),
        Value::Table(table) => table,
        Value::String(_) | Value::Integer(_) | Value::Float(_) | Value::Boolean(_) | Value::Datetime(_) | Value::Array(_) => {
            return Err("is no table".to_owned());
        }
    };
    for (key, value) in table {
        let values = texts(value).ok_or_else(|| format!("has a table in place of a value for {}", quoted(&key)))?;
        if key.eq_ignore_ascii_case("name") && !kind.is_single() {
            record.name = values.concat();
        } else {
            record.settings.push(pb::CatalogSetting { key, values });
        }
    }
    record.settings.shrink_to_fit();
    if record.name.is_empty() && !kind.is_single() { Err("has no name".to_owned()) } else { Ok(record) }
}

/// A value or a list as texts. None for a table.
fn texts(value: Value) -> Option<Vec<String>> {
    match value {
        Value::String(text) => Some(vec![text]),
        Value::Array(items) => items.into_iter().map(texts).collect::<Option<Vec<_>>>().map(|lists| lists.concat()),
        Value::Table(_) => None,
        Value::Integer(_) | Value::Float(_) | Value::Boolean(_) | Value::Datetime(_) => Some(vec![value.to_string()]),
    }
}

/// `start` is the offset of the piece that has the error.
fn no_toml(text: &str, start: usize, error: &toml::de::Error) -> Refusal {
    let before = text.get(..start + error.span().map_or(0, |span| span.start)).unwrap_or_default();
    let number = before.matches('\n').count();
    let line = text.lines().nth(number).unwrap_or_default();
    let advice = match line {
        line if line.contains('\\') => "put a name with a backslash into single quotes, as in allow = ['EXAMPLE\\staff']",
        line if line.contains(['“', '”', '„', '‘', '’']) => "use straight quotation marks, as in name = \"projects\"",
        _ => EXAMPLE,
    };
    let advice = invisible_character(line).unwrap_or_else(|| advice.to_owned());
    Refusal::Invalid(format!("line {} of the file is no TOML ({}); {advice}", number + 1, error.message().trim()))
}
