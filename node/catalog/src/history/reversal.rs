//! The stored form of the values that undo a change.
//!
//! A reversal is a `CatalogRecords` in Base64, with one item for each record of the change.
//!
//! | the change has | the item's settings |
//! | --- | --- |
//! | added the record | `added`, and `identity` |
//! | removed it | `removed`, and the whole record as `old.KEY` |
//! | altered it | each altered key as `old.KEY` and `new.KEY`, `old.resolved`, and `identity` |

use std::collections::BTreeSet;
use std::path::PathBuf;

use base64::prelude::{BASE64_STANDARD, Engine as _};
use prost::Message as _;
use rpc::proto::v1 as pb;

use crate::{Draft, Kind, Record};

const ADDED: &str = "added";
const REMOVED: &str = "removed";
const OLD: &str = "old.";
const NEW: &str = "new.";
/// The id or the SID after the change. It tells a record from a later one of the same name.
const IDENTITY: &str = "identity";
/// The key with the SIDs of the names that are not in the catalog.
const RESOLVED: &str = "resolved";
/// The kinds whose one record is never added or removed, but only altered.
const ALWAYS_THERE: [Kind; 2] = [Kind::Server, Kind::Idmap];

/// Also returns true if the reversal has a secret.
pub(super) fn encode(draft: &Draft) -> (String, bool) {
    let mut records = Vec::new();
    let mut has_secret = false;
    for (before, after) in draft.changed() {
        let Some(kind) = after.or(before.as_ref()).map(|record| record.kind).filter(|kind| Kind::OF_OPERATORS.contains(kind))
        else {
            continue;
        };
        let item = match (before, after) {
            // The catalog has no such record while its keys all have their defaults.
            (before, _) if ALWAYS_THERE.contains(&kind) => {
                altered(&before.unwrap_or_else(|| Record::new(kind, "")), &draft.single(kind))
            }
            (Some(before), Some(after)) => altered(&before, after),
            (Some(before), None) => removed(before),
            (None, Some(after)) => added(after),
            (None, None) => continue,
        };
        has_secret |= kind.keys().iter().any(|(key, of_type)| of_type.is_secret() && has_values(&item, key));
        records.push(item.into_message());
    }
    (BASE64_STANDARD.encode(pb::CatalogRecords { records }.encode_to_vec()), has_secret)
}

fn has_values(item: &Record, key: &str) -> bool {
    [OLD, NEW].iter().any(|side| item.text(&format!("{side}{key}")).is_some())
}

fn identity(record: &Record) -> &str {
    record.text("id").or(record.text("sid")).unwrap_or_default()
}

fn added(after: &Record) -> Record {
    Record::new(after.kind, &after.name).with(ADDED, true).with(IDENTITY, identity(after))
}

fn removed(before: Record) -> Record {
    let mut item = Record::new(before.kind, &before.name).with(REMOVED, true);
    for pb::CatalogSetting { key, values } in before.into_message().settings {
        item.set_list(&format!("{OLD}{key}"), values);
    }
    item
}

fn altered(before: &Record, after: &Record) -> Record {
    let mut item = Record::new(before.kind, &before.name).with(IDENTITY, identity(after));
    for (key, _) in before.kind.keys().iter().filter(|(key, _)| before.list(key) != after.list(key)) {
        item.set_list(&format!("{OLD}{key}"), before.list(key).to_vec());
        item.set_list(&format!("{NEW}{key}"), after.list(key).to_vec());
    }
    item.set_list(&format!("{OLD}{RESOLVED}"), before.list(RESOLVED).to_vec());
    item
}

fn decode(text: &str) -> Result<Vec<pb::CatalogRecord>, &'static str> {
    let decoded = BASE64_STANDARD.decode(text).ok().and_then(|bytes| pb::CatalogRecords::decode(&*bytes).ok());
    Ok(decoded.ok_or("its old values cannot be read")?.records)
}

/// The folders of the shares that a change has removed or moved.
pub(super) fn former_folders(text: &str) -> Result<Vec<PathBuf>, &'static str> {
    let of_shares = decode(text)?.into_iter().filter(|item| matches!(Kind::named(&item.kind), Ok(Kind::Share)));
    Ok(of_shares.filter_map(|item| Record::of_message(Kind::Share, item).text(&format!("{OLD}path")).map(PathBuf::from)).collect())
}

/// The error says which later change is in the way.
pub(super) fn apply(draft: &mut Draft, text: &str) -> Result<(), String> {
    let mut deleted = Vec::new();
    for message in decode(text)? {
        let item = Record::of_message(Kind::named(&message.kind).map_err(|refusal| refusal.to_string())?, message);
        let present =
            if ALWAYS_THERE.contains(&item.kind) { Some(draft.single(item.kind)) } else { draft.get(item.kind, &item.name) };
        match present {
            None if item.text(REMOVED).is_some() => draft.put(restored(item)),
            None => return Err(format!("{item} has been removed since")),
            Some(_) if item.text(REMOVED).is_some() => return Err(format!("the catalog has a {item} again")),
            Some(present) if item.text(IDENTITY) != Some(identity(&present)) => {
                return Err(format!("{item} has another id or SID by now"));
            }
            Some(present) if item.text(ADDED).is_some() => {
                draft.delete(item.kind, &item.name);
                deleted.push(present);
            }
            Some(present) => {
                if has_values(&item, "password_hash") {
                    draft.note_slip(&present, "the former password works again");
                }
                draft.put(with_old_values(present, &item)?);
            }
        }
    }
    draft.forget(&deleted, &BTreeSet::new());
    Ok(())
}

fn restored(item: Record) -> Record {
    let mut record = Record::new(item.kind, &item.name);
    for pb::CatalogSetting { key, values } in item.into_message().settings {
        if let Some(key) = key.strip_prefix(OLD) {
            record.set_list(key, values);
        }
    }
    record
}

fn with_old_values(mut record: Record, item: &Record) -> Result<Record, String> {
    for (key, _) in item.kind.keys().iter().filter(|(key, _)| has_values(item, key)) {
        let [old, new] = [OLD, NEW].map(|side| item.list(&format!("{side}{key}")));
        if record.list(key) != new && record.list(key) != old {
            return Err(format!("{key} of {item} has another value by now. Undo the later change first, or set the key"));
        }
        record.set_list(key, old.to_vec());
    }
    // A name that returns to a list must mean the same account as before.
    let resolved = [record.list(RESOLVED), item.list(&format!("{OLD}{RESOLVED}"))].concat();
    record.set_list(RESOLVED, resolved.into_iter().collect::<BTreeSet<_>>().into_iter().collect());
    record.name.clone_from(&item.name);
    Ok(record)
}
