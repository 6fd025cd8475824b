//! Sorts the catalog's users into classes that the shares' lists cannot tell apart. The plan then
//! judges one user of each class, since there may be 200,000.

use std::collections::{BTreeMap, BTreeSet};

use identity::Sid;

use crate::access::Both;
use crate::accounts::{id_sids, sids_of_group, unix_id};
use crate::draft::Records;
use crate::{Draft, Kind, Record, key, quoted};

/// The users of a class get a step each up to this number.
const NAMED_MAX: usize = 5;

/// All that decides a user's rights under one catalog.
#[derive(PartialEq, Eq, PartialOrd, Ord)]
struct Traits {
    /// The user's SIDs, as far as any list has them.
    sids: BTreeSet<Sid>,
    is_disabled: bool,
    has_uid: bool,
}

/// Users with the same rights before a change, and the same after it.
pub(super) struct Class {
    /// Their SIDs, as far as any list has them.
    pub(super) sids: Both<BTreeSet<Sid>>,
    pub(super) loses_uid: bool,
    /// The names of the first users. There is at least one.
    first: Vec<String>,
    count: usize,
}

impl Class {
    pub(super) fn first_name(&self) -> &str {
        &self.first[0]
    }

    /// The users, as the steps name them.
    pub(super) fn described(&self) -> Vec<String> {
        if self.count > NAMED_MAX {
            return vec![format!("user {} (like {} more)", quoted(self.first_name()), self.count - 1)];
        }
        self.first.iter().map(|name| format!("user {}", quoted(name))).collect()
    }

    /// The SIDs whose shares may treat these users differently because the users have changed.
    pub(super) fn changed_sids(&self) -> BTreeSet<Sid> {
        let Both { old, new } = &self.sids;
        // NFS clients still send the old uid, so the plan checks each share that names the user.
        if self.loses_uid { old | new } else { old ^ new }
    }
}

/// Finds the traits of users under one catalog, and decodes each group only once.
struct Sorter<'a, R> {
    catalog: &'a R,
    listed: &'a BTreeSet<Sid>,
    groups: BTreeMap<String, Vec<Sid>>,
}

impl<R: Records> Sorter<'_, R> {
    fn traits(&mut self, user: &Record) -> Traits {
        let mut sids: BTreeSet<Sid> =
            id_sids(self.catalog, user).chain(user.parsed("sid")).filter(|sid| self.listed.contains(sid)).collect();
        for name in user.list("groups") {
            let of_group = self.groups.entry(name.clone()).or_insert_with(|| sids_of_group(self.catalog, name));
            sids.extend(of_group.iter().filter(|sid| self.listed.contains(sid)).cloned());
        }
        Traits { sids, is_disabled: user.flag(key::DISABLED), has_uid: unix_id(user).is_some() }
    }
}

/// The classes of the changed users who have one of these SIDs, and `with_unchanged` of all.
pub(super) fn classes(draft: &Draft, listed: &BTreeSet<Sid>, with_unchanged: bool) -> Vec<Class> {
    let mut old_sorter = Sorter { catalog: draft.base(), listed, groups: BTreeMap::new() };
    let mut new_sorter = Sorter { catalog: draft, listed, groups: BTreeMap::new() };
    let mut classes = BTreeMap::new();
    let mut add = |before: Option<&Record>, after: Option<&Record>| {
        let Some(user) = after.or(before) else { return };
        let traits = Both { old: before.map(|user| old_sorter.traits(user)), new: after.map(|user| new_sorter.traits(user)) };
        let sids = traits.map(|traits| traits.as_ref().map(|traits| traits.sids.clone()).unwrap_or_default());
        if sids == Both::default() {
            return;
        }
        let loses_uid = before.and_then(unix_id).is_some_and(|uid| after.and_then(unix_id) != Some(uid));
        let class = classes.entry((traits, loses_uid)).or_insert(Class { sids, loses_uid, first: Vec::new(), count: 0 });
        class.count += 1;
        if class.count <= NAMED_MAX {
            class.first.push(user.name.clone());
            class.first.sort();
        }
    };
    let mut changed = BTreeSet::new();
    for (before, after) in draft.changed_of(Kind::User) {
        changed.extend(before.as_ref().map(Record::place));
        add(before.as_ref(), after);
    }
    if with_unchanged {
        for user in Record::all(draft.base(), Kind::User).filter(|user| !changed.contains(&user.place())) {
            add(Some(&user), Some(&user));
        }
    }
    let mut classes: Vec<Class> = classes.into_values().collect();
    classes.sort_by(|one, other| one.first.cmp(&other.first));
    classes
}
