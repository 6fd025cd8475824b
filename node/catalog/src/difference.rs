//! Describes the differences of a change to operators, without any secret.

use rpc::proto::v1 as pb;

use super::{Draft, Kind, Record, Type};

/// Differences in one answer.
const SHOWN_MAX: usize = 1000;
/// Characters of one value in a difference.
const VALUE_CHARS_MAX: usize = 400;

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

fn shown(key: &str, of_type: Type, values: &[String]) -> String {
    match (values.join(", "), of_type) {
        (text, Type::Flag(default)) if text.is_empty() && !super::key::is_kept_at_default(key) => default.to_string(),
        (text, _) if text.is_empty() => "(not set)".to_owned(),
        (text, _) if text.chars().nth(VALUE_CHARS_MAX).is_some() => text.chars().take(VALUE_CHARS_MAX).chain(['…']).collect(),
        (text, _) => text,
    }
}
