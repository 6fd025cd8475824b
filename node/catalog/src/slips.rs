//! Finds the settings that are valid, but probably not what their operator means. Scripts may rely
//! on them, so they get a warning and no refusal.

use std::collections::BTreeSet;

use super::edit::{How, item_key};
use super::{Draft, Record, Type, nearest, quoted};

/// The most slips that one change reports.
const SLIPS_MAX: usize = 20;

/// A setting with checked values.
pub(super) struct Setting {
    pub(super) key: &'static str,
    pub(super) of_type: Type,
    pub(super) how: How,
    pub(super) values: Vec<String>,
}

impl Draft {
    /// Notes the slips of a setting, before the record gets it. `earlier` are the settings before
    /// it in the same command.
    pub(super) fn note_slips(&mut self, record: &Record, setting: &Setting, earlier: &[Setting]) {
        let found = overrides(setting, earlier).into_iter().chain(takes_nothing(record, setting)).chain(joins_patterns(setting));
        for slip in found {
            self.note_slip(record, &slip);
        }
    }

    /// Adds a risk to the plan, so that a person has to agree to it and a script gets a warning.
    pub fn note_slip(&mut self, record: &Record, slip: &str) {
        if self.slips.len() < SLIPS_MAX {
            self.slips.push(format!("{record}: {slip}"));
        }
    }
}

fn overrides(setting: &Setting, earlier: &[Setting]) -> Option<String> {
    let key = setting.key;
    let is_lost = |other: &Setting| other.key == key && other.values != setting.values && !other.values.is_empty();
    let advice = if setting.of_type.is_list() { format!(". Write a list as {key}=ONE,OTHER") } else { String::new() };
    (setting.how == How::Replace && earlier.iter().any(is_lost))
        .then(|| format!("{key} is set twice, and only the last value counts{advice}"))
}

fn takes_nothing(record: &Record, Setting { key, how, values, .. }: &Setting) -> Option<String> {
    // The users store their groups, so `set_members` checks the members.
    if *how != How::Take || *key == "members" {
        return None;
    }
    let present: BTreeSet<String> = record.list(key).iter().map(|item| item_key(key, item)).collect();
    let missing = values.iter().find(|item| !present.contains(&item_key(key, item)))?;
    let near = nearest(missing, record.list(key).iter().map(String::as_str));
    let advice = near.map_or_else(String::new, |near| format!(". Did you mean {}?", quoted(near)));
    Some(format!("{key} does not have {}, so {key}-= leaves it as it is{advice}", quoted(missing)))
}

/// A name may have spaces, so spaces separate no patterns.
fn joins_patterns(setting: &Setting) -> Option<String> {
    if setting.of_type != Type::Patterns || setting.how == How::Take {
        return None;
    }
    let has_several = |item: &&String| item.split_whitespace().filter(|word| word.contains(['*', '?', '.'])).count() > 1;
    let joined = setting.values.iter().find(has_several)?;
    let separated = joined.split_whitespace().collect::<Vec<_>>().join(",");
    Some(format!(
        "{} has the one pattern {}, with its spaces. Write several as {}",
        setting.key,
        quoted(joined),
        quoted(&separated)
    ))
}
