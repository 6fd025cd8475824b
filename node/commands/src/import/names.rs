//! Picks the name of a share that NFS clients know by its path.

use std::collections::{BTreeMap, BTreeSet};

use files::ShareConfig;
use lease::case;
use tenure_catalog::{Record, key};

/// Leaves room in a share's name for a number.
const NAME_CHARS_MAX: usize = 60;

/// The names and paths that are in use. All names are in folded case.
#[derive(Debug, Default)]
pub(crate) struct Names {
    of_shares: BTreeSet<String>,
    /// For the first name of each `nfs_path`, the first paths of the shares that have such a path.
    of_paths: BTreeMap<String, BTreeSet<String>>,
    /// The last number that each name has got.
    numbers: BTreeMap<String, u32>,
}

impl Names {
    pub(crate) fn of(shares: &[Record]) -> Names {
        let mut names = Names::default();
        for share in shares {
            names.reserve(&share.name);
            names.reserve_paths(share.list(key::NFS_PATH));
        }
        names
    }

    pub(crate) fn reserve(&mut self, name: &str) {
        self.of_shares.insert(case::fold(name));
    }

    /// Notes the paths of one share.
    pub(crate) fn reserve_paths(&mut self, paths: &[String]) {
        for first_name in paths.iter().filter_map(|path| path.split('/').nth(1)) {
            self.of_paths.entry(case::fold(first_name)).or_default().insert(paths[0].clone());
        }
    }

    /// A share is also found under its name, so the name must not begin another share's path.
    fn is_free(&self, name: &str, path: &str) -> bool {
        let folded = case::fold(name);
        let is_usable = !name.is_empty() && name.trim() == name && ShareConfig::unreachable_as(name).is_none();
        let begins_other_path = self.of_paths.get(&folded).is_some_and(|owners| owners.iter().any(|owner| owner != path));
        is_usable && !self.of_shares.contains(&folded) && (path == format!("/{name}") || !begins_other_path)
    }

    /// Reserves the last name of a share's first path, or else the whole path, or else a number.
    pub(crate) fn take_for(&mut self, path: &str) -> String {
        let usable = |character: char| if character.is_alphanumeric() || " ._-".contains(character) { character } else { '_' };
        let names: Vec<String> =
            path.split('/').skip(1).map(|name| name.chars().map(usable).take(NAME_CHARS_MAX).collect()).collect();
        let last = names.last().filter(|name| !name.is_empty()).map_or("root", String::as_str);
        let mut name = last.to_owned();
        if !self.is_free(&name, path) {
            name = names.join("-").chars().take(NAME_CHARS_MAX).collect();
        }
        while !self.is_free(&name, path) {
            let number = self.numbers.entry(case::fold(last.trim())).or_insert(1);
            *number += 1;
            name = format!("{}-{number}", last.trim());
        }
        self.reserve(&name);
        name
    }
}
