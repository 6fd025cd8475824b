//! Keeps the NFS clients of the catalog's shares through an import from Samba.
//!
//! A share's lists, forced users and `read_only` bind both protocols, but Samba's did not bind NFS.
//! So a folder that both servers have served has two shares, whichever import comes first.

use std::collections::BTreeMap;
use std::path::{Path, PathBuf};

use lease::case;
use tenure_catalog::{Record, folder_of, key, quoted};
use toml::{Table, Value};

use super::import::Note;
use crate::import::existing::{Existing, agree_with, keys_of, real_folder};
use crate::import::names::Names;

pub(super) struct NfsShares<'a> {
    all: &'a Existing,
    /// The shares that serve no SMB client.
    only_nfs: Existing,
}

fn text<'a>(share: &'a Table, key: &str) -> &'a str {
    share.get(key).and_then(Value::as_str).unwrap_or_default()
}

/// The part of a path that is the same for all users.
fn fixed_part(path: &str) -> PathBuf {
    Path::new(path).iter().take_while(|name| !name.to_string_lossy().contains('%')).collect()
}

impl NfsShares<'_> {
    pub(super) fn of(all: &Existing) -> NfsShares<'_> {
        let is_only_nfs = |share: &&Record| !share.flag(key::SMB) && share.text(key::NFS).is_some();
        NfsShares { all, only_nfs: Existing::of(all.shares.iter().filter(is_only_nfs).cloned().collect()) }
    }

    /// Samba's shares, and then the NFS shares that change with them. The notes tell of new names.
    pub(super) fn merged_with(&self, of_samba: &[Table]) -> (Vec<Table>, Vec<Note>) {
        let mut shares: Vec<Table> = of_samba.iter().map(|share| self.fitted(share.clone())).collect();
        let by_folder: BTreeMap<PathBuf, &Table> = shares.iter().map(|share| (fixed_part(text(share, key::PATH)), share)).collect();
        let by_name: BTreeMap<String, &str> =
            shares.iter().map(|share| text(share, "name")).map(|name| (case::fold(name), name)).collect();
        let mut names = Names::of(&self.all.shares);
        for name in by_name.values() {
            names.reserve(name);
        }
        let mut changed = Vec::new();
        let mut notes = Vec::new();
        for share in &self.only_nfs.shares {
            let mut keys = keys_of(share);
            let mut name = share.name.clone();
            let neighbor = self.neighbor_of(share, &by_folder);
            if let Some(neighbor) = neighbor {
                agree_with(&mut keys, neighbor);
            }
            if let Some(section) = by_name.get(&case::fold(&name)) {
                let path = share.text(key::NFS_PATH).map_or_else(|| format!("/{name}"), str::to_owned);
                name = names.take_for(&path);
                // An id stays with its name.
                keys.remove(key::ID.name);
                keys.entry(key::NFS_PATH.name).or_insert_with(|| vec![path].into());
                let text = format!("the NFS share of that name is now {}, so its clients have to mount again", quoted(&name));
                notes.push(Note { section: (*section).to_owned(), text });
            } else if neighbor.is_none() {
                continue;
            }
            keys.insert("name".to_owned(), name.into());
            changed.push(keys);
        }
        shares.extend(changed);
        (shares, notes)
    }

    /// A share of Samba with the path that an NFS share has for its folder, and with the keys for
    /// NFS that an operator has given it since an earlier import.
    fn fitted(&self, mut share: Table) -> Table {
        let written = text(&share, key::PATH).to_owned();
        let fixed = fixed_part(&written);
        if let Some((_, mut path)) = self.only_nfs.around(&real_folder(&fixed)) {
            path.extend(Path::new(&written).iter().skip(fixed.iter().count()));
            share.insert(key::PATH.name.to_owned(), path.to_string_lossy().as_ref().into());
        }
        let is_same = |old: &&Record| {
            old.flag(key::SMB)
                && old.text(key::PATH) == Some(text(&share, key::PATH))
                && case::same(&old.name, text(&share, "name"))
        };
        if let Some(old) = self.all.shares.iter().find(is_same) {
            share.extend(keys_of(old).into_iter().filter(|(key, _)| key.starts_with("nfs")));
        }
        share
    }

    /// A share of Samba that is on one volume with this NFS share.
    fn neighbor_of<'t>(&self, share: &Record, of_samba: &BTreeMap<PathBuf, &'t Table>) -> Option<&'t Table> {
        let (outermost, _) = self.only_nfs.around(&real_folder(&folder_of(share)?))?;
        let top = folder_of(outermost)?;
        let above = top.ancestors().find_map(|folder| of_samba.get(folder));
        let below = of_samba.range(top.clone()..).next().filter(|(folder, _)| folder.starts_with(&top));
        above.or(below.map(|(_, share)| share)).copied()
    }
}
