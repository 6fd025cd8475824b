//! Describes the differences of a change to operators, without any secret.

use std::collections::BTreeSet;

use rpc::proto::v1 as pb;

use super::{Draft, Kind, Record, Type};

/// Differences in one answer.
const SHOWN_MAX: usize = 1000;
/// Characters of one value in a difference.
const VALUE_CHARS_MAX: usize = 400;
/// The audit log has only the added and the removed items of a longer list.
const WHOLE_LIST_ITEMS_MAX: usize = 10;

/// The first differences, in the order of an export, and the number of all. If there are more, removals come first.
pub fn differences(draft: &Draft) -> (Vec<pb::CatalogDifference>, u64) {
    let mut all: Vec<_> = draft.changed().filter_map(|(before, after)| difference(before.as_ref(), after)).collect();
    let count = all.len() as u64;
    all.sort_by(|one, other| (one.0, &one.1.name).cmp(&(other.0, &other.1.name)));
    if all.len() > SHOWN_MAX {
        // An operator must not miss that users or shares go.
        all.sort_by_key(|(_, difference)| (difference.change != "removed", !["share", "user"].contains(&difference.kind.as_str())));
    }
    (all.into_iter().take(SHOWN_MAX).map(|(_, difference)| difference).collect(), count)
}

fn difference(before: Option<&Record>, after: Option<&Record>) -> Option<(usize, pb::CatalogDifference)> {
    let Record { kind, name, .. } = after.or(before)?;
    let order = Kind::OF_OPERATORS.iter().position(|known| known == kind)?;
    let change = match (before, after) {
        (None, _) if *kind != Kind::Server => "added",
        (_, None) if *kind != Kind::Server => "removed",
        _ => "changed",
    };
    let line = |(key, of_type): &(&str, Type)| {
        let [old, new] = [before, after].map(|record| record.map_or(&[][..], |record| record.list(key)));
        (old != new).then(|| match (of_type.is_secret(), change) {
            (true, _) => format!("{key}: {}", if new.is_empty() { "removed" } else { "set" }),
            (false, "added") => format!("{key}: {}", shown(key, *of_type, new)),
            (false, _) => format!("{key}: {} -> {}", shown(key, *of_type, old), shown(key, *of_type, new)),
        })
    };
    let keys = kind.keys().iter().filter(|_| change != "removed").filter_map(line).collect();
    Some((order, pb::CatalogDifference { change: change.to_owned(), kind: kind.name().to_owned(), name: name.clone(), keys }))
}

/// The old and the new values of one record, for the audit log and the list of changes.
#[derive(Debug, Clone)]
pub struct ChangedValues {
    /// As `added share 'projects'`.
    pub record: String,
    /// As `allow: staff -> (not set); comment: (not set) -> Our work`.
    pub values: String,
}

/// Each record that a change adds, alters or removes, with all its differences. No value is cut.
pub fn changed_values(draft: &Draft) -> Vec<ChangedValues> {
    let of_record = |(before, after): (Option<Record>, Option<&Record>)| {
        let (_, pb::CatalogDifference { change, .. }) = difference(before.as_ref(), after)?;
        let record = after.or(before.as_ref())?;
        let of_key = |(key, of_type): &(&str, Type)| {
            let [old, new] = [before.as_ref(), after].map(|record| record.map_or(&[][..], |record| record.list(key)));
            (old != new).then(|| format!("{key}: {}", old_and_new(key, *of_type, old, new)))
        };
        let renamed =
            before.as_ref().filter(|old| old.name != record.name).map(|old| format!("name: {} -> {}", old.name, record.name));
        let values: Vec<String> = renamed.into_iter().chain(record.kind.keys().iter().filter_map(of_key)).collect();
        Some(ChangedValues { record: format!("{change} {record}"), values: values.join("; ") })
    };
    draft.changed().filter_map(of_record).collect()
}

fn old_and_new(key: &str, of_type: Type, old: &[String], new: &[String]) -> String {
    if of_type.is_secret() {
        return if new.is_empty() { "removed" } else { "set" }.to_owned();
    }
    if old.len().max(new.len()) <= WHOLE_LIST_ITEMS_MAX {
        let [old, new] = [old, new].map(|values| if values.is_empty() { shown(key, of_type, values) } else { values.join(", ") });
        return format!("{old} -> {new}");
    }
    let [old, new] = [old, new].map(|values| values.iter().collect::<BTreeSet<_>>());
    let removed = old.difference(&new).map(|item| format!("-{item}"));
    removed.chain(new.difference(&old).map(|item| format!("+{item}"))).collect::<Vec<_>>().join(", ")
}

fn shown(key: &str, of_type: Type, values: &[String]) -> String {
    match (values.join(", "), of_type) {
        (text, Type::Flag(default)) if text.is_empty() && !super::key::is_kept_at_default(key) => default.to_string(),
        (text, _) if text.is_empty() => "(not set)".to_owned(),
        (text, _) if text.chars().nth(VALUE_CHARS_MAX).is_some() => text.chars().take(VALUE_CHARS_MAX).chain(['…']).collect(),
        (text, _) => text,
    }
}
