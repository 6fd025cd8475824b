//! The text of a configuration file: what it comes to, and everything that is wrong with it, each with its line.

use std::path::Path;

use serde::Deserialize as _;
use tenure_catalog::{invisible_character, nearest};
use toml::de::{DeString, DeTable, DeValue};
use toml::{Spanned, Value};

use super::error::ConfigError;
use super::file::File;
use super::loose::settle;

/// How many faults are looked for. Each is taken out of what was read, to find the next.
const FAULTS_MAX: usize = 64;
/// The quotation marks that people and their editors put around a text.
const QUOTES: [char; 8] = ['"', '\'', '“', '”', '„', '‘', '’', '`'];

/// Where something is wrong.
struct Source<'a> {
    path: &'a Path,
    text: &'a str,
    /// Every key, with a value that it can have.
    known: &'a toml::Table,
}

/// Reads a file. Its faulty keys are left out, and their faults returned.
pub(super) fn file(path: &Path) -> (File, Vec<ConfigError>) {
    match std::fs::read(path).and_then(rpc::text::decode) {
        Ok(text) => parse(path, &text),
        Err(error) => (File::default(), vec![ConfigError::Unreadable { file: path.to_owned(), why: error.to_string() }]),
    }
}

/// Reads `text` in the same way; `path` is only named in faults.
pub(super) fn parse(path: &Path, text: &str) -> (File, Vec<ConfigError>) {
    let known = super::Config::example().to_file();
    let source = Source { path, text, known: &toml::Table::try_from(known).expect("the example can be written as TOML") };
    let (mut table, errors) = DeTable::parse_recoverable(text);
    if !errors.is_empty() {
        return (File::default(), errors.iter().map(|error| source.no_toml(error)).collect());
    }
    let mut faults = Vec::new();
    source.take_unknown("", table.get_mut(), source.known, &mut faults);
    settle(table.get_mut(), source.known);
    let file = loop {
        match File::deserialize(toml::de::Deserializer::from(table.clone())) {
            Ok(file) => break file,
            Err(error) => {
                let key = error.span().map(|span| take_out(table.get_mut(), span.start)).unwrap_or_default();
                // A key that is missing because its value was wrong is no second fault.
                let missing = missing(&error).map(|field| format!("{key}.{field}"));
                if !faults
                    .iter()
                    .any(|known| matches!(known, ConfigError::Value { key: Some(key), .. } if Some(key) == missing.as_ref()))
                {
                    faults.push(source.wrong(&key, &error));
                }
                if key.is_empty() || faults.len() >= FAULTS_MAX {
                    break File::default();
                }
            }
        }
    };
    faults.sort_by_key(ConfigError::line);
    (file, faults)
}

impl Source<'_> {
    /// Takes out every key that does not exist. The names of `members` are the operator's.
    fn take_unknown(&self, inside: &str, table: &mut DeTable<'_>, known: &toml::Table, faults: &mut Vec<ConfigError>) {
        retain(table, |key, value| {
            let name = format!("{inside}{}", key.get_ref());
            let Some(expected) = known.get(key.get_ref().as_ref()) else {
                faults.push(ConfigError::UnknownKey {
                    file: self.path.to_owned(),
                    line: self.line_of(key.span().start),
                    near: self.meant(&name, key.get_ref(), inside, known),
                    key: name,
                });
                return false;
            };
            if let Some(known) = keys_of(expected).filter(|_| name != "members") {
                for table in tables_of(value.get_mut()) {
                    self.take_unknown(&format!("{name}."), table, known, faults);
                }
            }
            true
        });
    }

    /// Guesses the key that was meant by the unknown `key`: a neighbour with a similar name, or a key of a table written without it.
    fn meant(&self, name: &str, key: &str, inside: &str, known: &toml::Table) -> Option<String> {
        if let Some(near) = nearest(key, known.keys().map(String::as_str)) {
            return Some(format!("{inside}{near}"));
        }
        let last = name.rsplit('.').next().unwrap_or(name);
        let mut inner =
            self.tables().filter_map(|(name, table)| Some(format!("{name}.{}", nearest(last, table.keys().map(String::as_str))?)));
        nearest(last, self.known.keys().map(String::as_str)).map(str::to_owned).or_else(|| inner.next())
    }

    /// The tables that can be in the file.
    fn tables(&self) -> impl Iterator<Item = (&String, &toml::Table)> {
        self.known.iter().filter(|(name, _)| *name != "members").filter_map(|(name, value)| Some((name, keys_of(value)?)))
    }

    /// A value that is not what its key has.
    fn wrong(&self, key: &str, error: &toml::de::Error) -> ConfigError {
        // The parser explains in several lines what it expected; one line with the same words is enough beside the line itself.
        let mut why = error.message().trim().replace('\n', ", ");
        // Each listener has a port of its own in the documents.
        if let Some((_, port)) = self.example(key).as_deref().and_then(|example| example.strip_prefix("listen = ")?.split_once(':'))
        {
            why = why.replace(":7101\"", &format!(":{port}"));
        }
        let named = missing(error).map_or_else(|| key.to_owned(), |field| format!("{key}.{field}"));
        if let Some(example) = self.example(&named).filter(|_| !why.contains("as in")) {
            why = format!("{why}; write it as in {example}");
        }
        self.value(Some(key).filter(|key| !key.is_empty()), why, error)
    }

    /// A line that is no TOML: mostly a text without quotes, or with those of a word processor.
    fn no_toml(&self, error: &toml::de::Error) -> ConfigError {
        let place = error.span().map_or(0, |span| span.start);
        let mut why = error.message().trim().replace('\n', ", ");
        let line = self.text.lines().nth(self.line_of(place) - 1).unwrap_or_default();
        if let Some(advice) = invisible_character(line) {
            why = format!("{why}; {advice}");
        } else if let Some(meant) = self.quoted(line) {
            why = format!("{why}; write {meant}");
        }
        self.value(None, why, error)
    }

    fn value(&self, key: Option<&str>, why: String, error: &toml::de::Error) -> ConfigError {
        let line = self.line_of(error.span().map_or(0, |span| span.start));
        ConfigError::Value { file: self.path.to_owned(), line, key: key.map(str::to_owned), why }
    }

    /// The line as it may have been meant, if it begins with a key that has a text.
    fn quoted(&self, line: &str) -> Option<String> {
        let (key, value) = line.split_once(['=', ':'])?;
        let (key, value) = (key.trim().trim_matches(QUOTES), value.trim().trim_end_matches([',', ';']).trim_matches(QUOTES));
        let known = self.known.get(key).or_else(|| self.tables().find_map(|(_, table)| table.get(key)))?;
        let text = !value.is_empty() && !value.contains(QUOTES) && !value.contains('#');
        (known.is_str() && text).then(|| format!("{key} = {}", Value::from(value)))
    }

    /// A line that sets this key.
    fn example(&self, key: &str) -> Option<String> {
        let last = key.rsplit('.').next()?;
        if key == "join" {
            return Some("join = [\"10.0.0.1:7101\", \"10.0.0.2:7101\"]".to_owned());
        }
        let mut inner = Some(self.known);
        let mut found = None;
        for part in key.split('.') {
            found = inner?.get(part);
            inner = found.and_then(keys_of);
        }
        found.filter(|value| key == "members" || inner.is_none() && !value.is_array()).map(|value| format!("{last} = {value}"))
    }

    fn line_of(&self, place: usize) -> usize {
        self.text.bytes().take(place).filter(|byte| *byte == b'\n').count() + 1
    }
}

/// The key that is missing, if that is what is wrong.
fn missing(error: &toml::de::Error) -> Option<&str> {
    error.message().strip_prefix("missing field `")?.split('`').next()
}

/// The keys that this table, or each table of this list of them, can have.
fn keys_of(expected: &Value) -> Option<&toml::Table> {
    expected.as_table().or_else(|| expected.as_array()?.first()?.as_table())
}

/// The table, or those of the list.
pub(super) fn tables_of<'a, 'text>(value: &'a mut DeValue<'text>) -> Vec<&'a mut DeTable<'text>> {
    let table = |value: &'a mut DeValue<'text>| if let DeValue::Table(table) = value { Some(table) } else { None };
    if let DeValue::Array(items) = value {
        return items.iter_mut().filter_map(|item| table(item.get_mut())).collect();
    }
    table(value).into_iter().collect()
}

/// Keeps the keys that `keep` says.
pub(super) fn retain<'text>(
    table: &mut DeTable<'text>,
    mut keep: impl FnMut(&Spanned<DeString<'text>>, &mut Spanned<DeValue<'text>>) -> bool,
) {
    let kept = std::mem::take(table).into_iter().filter_map(|(key, mut value)| keep(&key, &mut value).then_some((key, value)));
    *table = kept.collect();
}

/// Takes out what stands at this place of the text; the dotted key that it had, empty if nothing does.
fn take_out(table: &mut DeTable<'_>, place: usize) -> String {
    let mut found = String::new();
    retain(table, |key, value| {
        if !found.is_empty() {
            return true;
        }
        let inner = tables_of(value.get_mut()).into_iter().map(|table| take_out(table, place)).find(|name| !name.is_empty());
        if let Some(inner) = inner {
            found = format!("{}.{inner}", key.get_ref());
            return true;
        }
        let here = value.span().contains(&place) || key.span().contains(&place);
        if here {
            found = key.get_ref().to_string();
        }
        !here
    });
    found
}
