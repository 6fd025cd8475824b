//! The steps for shares that show the same files. A share's keys bind only its own clients, so the
//! wider share decides who reaches those files.

use std::collections::BTreeSet;
use std::path::PathBuf;

use super::{Effect, Plan};
use crate::key::{self, Key};
use crate::{Draft, Kind, Record, folder_of};

/// The lists that let in only their items, if they are set.
const ADMITTING: [&Key; 3] = [key::ALLOW, key::WRITE, key::HOSTS];
/// The keys of which each value takes something away.
const RESTRICTING: [&Key; 6] = [key::DENY, key::DENY_WRITE, key::READ, key::VETO, key::READ_ONLY.key(), key::ENCRYPT.key()];
/// The keys of which each value gives something.
const GRANTING: [&Key; 3] = [key::ADMINS, key::NFS, key::ANONYMOUS.key()];

pub(super) fn add_steps(plan: &mut Plan, draft: &Draft) {
    let changed: BTreeSet<&String> = draft.written(Kind::Share).map(|share| &share.name).collect();
    if changed.is_empty() {
        return;
    }
    let mut shares: Vec<(PathBuf, Record)> =
        draft.all(Kind::Share).into_iter().filter_map(|share| Some((folder_of(&share)?, share))).collect();
    // The shares inside a folder then follow it directly.
    shares.sort_by(|one, other| one.0.cmp(&other.0));
    for (position, (folder, outer)) in shares.iter().enumerate() {
        let inside = shares[position + 1..].iter().take_while(|(own, _)| own.starts_with(folder));
        for (_, inner) in inside.filter(|(_, inner)| changed.contains(&outer.name) || changed.contains(&inner.name)) {
            add_pair(plan, outer, inner, draft);
            add_pair(plan, inner, outer, draft);
        }
    }
    add_former_shares(plan, &shares, draft);
}

/// The steps for a share that gets a folder inside or around that of a former share.
fn add_former_shares(plan: &mut Plan, shares: &[(PathBuf, Record)], draft: &Draft) {
    let newcomers: Vec<&(PathBuf, Record)> = shares.iter().filter(|(_, share)| draft.has_new_path(share)).collect();
    if newcomers.is_empty() {
        return;
    }
    for (left, former) in draft.former_shares().filter_map(|former| Some((folder_of(&former)?, former))) {
        // A present share that has this folder has taken the former one's place.
        if shares.iter().any(|(folder, share)| *folder == left || left.starts_with(folder) && !draft.has_new_path(share)) {
            continue;
        }
        for (folder, share) in newcomers.iter().filter(|(folder, _)| folder.starts_with(&left) || left.starts_with(folder)) {
            let keys: BTreeSet<&str> = gaps(share, &former).into_iter().map(|(key, _)| key).collect();
            if !keys.is_empty() {
                let keys = Vec::from_iter(keys).join(", ");
                plan.risk(Effect::Gain, format!("{share} shows files that {former} has served, and is less strict in: {keys}"));
            }
            if folder.starts_with(&left) {
                let consequence = "the permissions of the folders above it no longer count";
                plan.risk(Effect::Gain, format!("{share} lies inside the former folder of {former}, so {consequence}"));
            }
        }
    }
}

fn add_pair(plan: &mut Plan, wider: &Record, stricter: &Record, draft: &Draft) {
    let before = |share: &Record| {
        Record::find(draft.base(), Kind::Share, &share.name).filter(|old| old.text(key::PATH) == share.text(key::PATH))
    };
    let known = before(wider).zip(before(stricter)).map(|(wider, stricter)| gaps(&wider, &stricter)).unwrap_or_default();
    let keys: BTreeSet<&str> = gaps(wider, stricter).difference(&known).map(|(key, _)| *key).collect();
    if !keys.is_empty() {
        let keys = Vec::from_iter(keys).join(", ");
        plan.risk(Effect::Gain, format!("{wider} shows files of {stricter} too, and is less strict in: {keys}"));
    }
}

/// Each key in which the first share is wider, with the item that makes it so.
fn gaps(wider: &Record, stricter: &Record) -> BTreeSet<(&'static str, String)> {
    let only_in = |one: &Record, other: &Record, key: &Key| -> Vec<(&'static str, String)> {
        one.list(key).iter().filter(|item| !other.list(key).contains(item)).map(|item| (key.name, item.clone())).collect()
    };
    let mut gaps = BTreeSet::new();
    for key in ADMITTING.into_iter().filter(|key| stricter.text(key).is_some()) {
        gaps.extend(wider.text(key).is_none().then(|| (key.name, String::new())));
        gaps.extend(only_in(wider, stricter, key));
    }
    gaps.extend(RESTRICTING.into_iter().flat_map(|key| only_in(stricter, wider, key)));
    gaps.extend(GRANTING.into_iter().flat_map(|key| only_in(wider, stricter, key)));
    let is_personal = |share: &Record| share.text(key::PATH).is_some_and(|path| path.contains("%U"));
    gaps.extend((is_personal(stricter) && !is_personal(wider)).then(|| ("a folder for each user", String::new())));
    gaps
}
