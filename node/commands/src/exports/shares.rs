//! Gives each export its share: a name, the old paths, and the keys for its clients.

use std::collections::{BTreeMap, BTreeSet};
use std::ops::Bound;
use std::path::{Path, PathBuf};

use files::NfsSecurity;
use ipnet::IpNet;
use rustix::fs::{StatVfsMountFlags, statvfs};
use tenure_catalog::{Record, folder_of, key};
use toml::{Table, Value};

use super::Export;
use super::clients::{Addresses, Rights, rules};
use super::nested::FormerExport;
use super::plan::{Plan, Share};
use crate::import::existing::{Existing, agree_with, keys_of, real_folder};
use crate::import::names::Names;

/// What the share of one export depends on besides that export.
struct Surroundings<'a> {
    addresses: &'a Addresses,
    mount_points: &'a BTreeSet<PathBuf>,
    existing: &'a Existing,
    /// The folders of all exports.
    folders: BTreeSet<PathBuf>,
    /// The shares of an earlier import, by their first path.
    imported_before: BTreeMap<&'a str, &'a Record>,
    /// Each path of an export or a share, with the first path of the one that has it.
    owners: BTreeMap<String, String>,
    names: Names,
}

impl Plan {
    pub(super) fn add(
        &mut self,
        exports: Vec<Export>,
        addresses: &Addresses,
        mount_points: &BTreeSet<PathBuf>,
        existing: &Existing,
    ) {
        let mut surroundings = Surroundings::of(&exports, addresses, mount_points, existing);
        for mut export in exports {
            let path = export.paths[0].clone();
            self.former_exports.push(FormerExport::of(&export, addresses));
            match surroundings.share_for(&mut export) {
                Ok(share) => self.shares.push(share),
                Err(why) => {
                    self.note_left_out(&path, why);
                    if let Some(share) = surroundings.imported_before.get(path.as_str()) {
                        export.notes.push(format!("its clients: {share} keeps those that it has, so check its key nfs"));
                    }
                }
            }
            let mut seen = BTreeSet::new();
            for text in export.notes.iter().filter(|text| seen.insert(*text)) {
                self.note(&path, text);
            }
        }
        self.leave_out_wider_outer_shares();
        self.find_outer_shares();
    }
}

impl<'a> Surroundings<'a> {
    fn of(exports: &[Export], addresses: &'a Addresses, mount_points: &'a BTreeSet<PathBuf>, existing: &'a Existing) -> Self {
        let mut names = Names::of(&existing.shares);
        let mut owners = BTreeMap::new();
        for share in &existing.shares {
            let paths = share.list(key::NFS_PATH);
            owners.extend(paths.iter().map(|path| (path.clone(), paths[0].clone())));
        }
        // An export's first path goes before the further paths of any other.
        owners.extend(exports.iter().map(|export| (export.paths[0].clone(), export.paths[0].clone())));
        for export in exports {
            names.reserve_paths(&export.paths);
            for path in &export.paths {
                owners.entry(path.clone()).or_insert_with(|| export.paths[0].clone());
            }
        }
        let folders = exports.iter().filter_map(|export| export.folder.clone().ok()).collect();
        let imported_before = existing.shares.iter().filter_map(|share| Some((share.text(key::NFS_PATH)?, share))).collect();
        Surroundings { addresses, mount_points, existing, folders, imported_before, owners, names }
    }

    /// The error says why the export is left out.
    fn share_for(&mut self, export: &mut Export) -> Result<Share, String> {
        let folder = export.folder.clone()?;
        let rules = rules(&export.clients, self.addresses, &mut export.notes)?;
        let client_keys = keys_for(&rules, &mut export.notes)?;
        let paths = self.own_paths(export);
        paths.iter().try_for_each(|path| check_path(path))?;
        self.check_mounts_below(&folder, export.shows_mounts)?;
        let before = self.imported_before.get(paths[0].as_str());
        let mut keys = match before {
            Some(share) => keys_of_imported_share(share, &folder, &mut export.notes)?,
            None => self.keys_of_new_share(&folder, &mut export.notes)?,
        };
        let name = before.map_or_else(|| self.names.take_for(&paths[0]), |share| share.name.clone());
        let earlier_paths = before.iter().flat_map(|share| share.list(key::NFS_PATH));
        keys.insert("name".to_owned(), name.clone().into());
        keys.insert(key::NFS_PATH.name.to_owned(), paths.iter().chain(earlier_paths).cloned().collect::<Vec<_>>().into());
        keys.extend(client_keys.clone());
        Ok(Share { name, paths, folder, keys, client_keys, rules, exists: before.is_some(), outer: None })
    }

    /// The paths of an export that no other has.
    fn own_paths(&self, export: &mut Export) -> Vec<String> {
        let first = &export.paths[0];
        let mut own = Vec::new();
        let mut seen = BTreeSet::new();
        for path in export.paths.iter().filter(|path| seen.insert(*path)) {
            if self.owners.get(path) == Some(first) {
                own.push(path.clone());
            } else {
                export.notes.push(format!("its path {path}, which another export has: mount {first}"));
            }
        }
        own
    }

    /// A share shows each file system below its folder, under its own rules.
    fn check_mounts_below(&self, folder: &Path, were_shown: bool) -> Result<(), String> {
        let mut below = paths_from(self.mount_points, folder).filter(|point| *point != folder);
        match below.find(|point| !were_shown || paths_from(&self.folders, point).next().is_some()) {
            Some(point) => Err(format!(
                "its clients would get more than before on the file system at {}: unmount that, or export only the folders beside it",
                point.display()
            )),
            None => Ok(()),
        }
    }

    fn keys_of_new_share(&self, folder: &Path, notes: &mut Vec<String>) -> Result<Table, String> {
        let mut keys = Table::new();
        let mut path = folder.to_owned();
        if let Some((outer, through_outer)) = self.existing.around(folder) {
            agree_with(&mut keys, &keys_of(outer));
            path = through_outer;
        }
        let path = path.to_str().ok_or("the name of its folder is no UTF-8: rename the folder")?;
        check_path(path)?;
        keys.insert(key::PATH.name.to_owned(), path.into());
        keys.insert(key::PERMISSIONS.name.to_owned(), "unix".into());
        // The export has let no SMB client in.
        keys.insert(key::SMB.name.to_owned(), false.into());
        keys.insert(key::NFS3.name.to_owned(), true.into());
        if statvfs(folder).is_ok_and(|facts| facts.f_flag.contains(StatVfsMountFlags::RDONLY)) {
            keys.insert(key::READ_ONLY.name.to_owned(), true.into());
            notes.push("writing after a remount: its file system is read-only, so the share has read_only=true".to_owned());
        }
        Ok(keys)
    }
}

/// The paths of a set that are this folder or lie below it.
fn paths_from<'a>(paths: &'a BTreeSet<PathBuf>, folder: &'a Path) -> impl Iterator<Item = &'a PathBuf> {
    paths.range::<Path, _>((Bound::Included(folder), Bound::Unbounded)).take_while(move |path| path.starts_with(folder))
}

/// The keys of a share that an earlier import has made, so that later changes of it stay.
fn keys_of_imported_share(share: &Record, folder: &Path, notes: &mut Vec<String>) -> Result<Table, String> {
    if share.text(key::PERMISSIONS) != Some("unix") {
        return Err(format!(
            "{share} has that path, and modes do not protect its files: set permissions=unix, or remove its nfs_path"
        ));
    }
    if let Some(own) = folder_of(share).filter(|own| real_folder(own) != folder) {
        notes.push(format!("its folder {}: {share} has that path already, and keeps {}", folder.display(), own.display()));
    }
    Ok(keys_of(share))
}

/// The keys that the clients of an export give.
fn keys_for(rules: &[(IpNet, Rights)], notes: &mut Vec<String>) -> Result<Table, String> {
    let security = rules.iter().map(|(_, rights)| rights.security).max().ok_or("none of its clients can be carried over")?;
    let networks: Vec<String> = rules.iter().map(|(network, rights)| format!("{network}{}", rights.options)).collect();
    let mut keys = Table::new();
    keys.insert(key::NFS.name.to_owned(), networks.into());
    keys.insert(key::NFS_ROOT_SQUASH.name.to_owned(), true.into());
    let with_nfs_3 = rules.iter().filter(|(_, rights)| rights.has_nfs_3).count();
    if security > NfsSecurity::Sys {
        let level = format!("{security:?}").to_lowercase();
        if rules.iter().any(|(_, rights)| rights.security < security) {
            notes.push(format!("the weaker flavors of sec: a share has one level, so all clients need sec={level}"));
        }
        if with_nfs_3 > 0 {
            notes.push("NFS 3, which has no Kerberos here: mount with vers=4.1".to_owned());
        }
        keys.insert(key::NFS3.name.to_owned(), false.into());
        keys.insert(key::NFS_SECURITY.name.to_owned(), level.into());
    } else if with_nfs_3 < rules.len() {
        if with_nfs_3 > 0 {
            notes.push("NFS 3, which only some of its clients have: set nfs3=true to give it to all".to_owned());
        }
        keys.insert(key::NFS3.name.to_owned(), Value::from(false));
    }
    Ok(keys)
}

fn check_path(path: &str) -> Result<(), String> {
    if path.contains([',', ';']) || path.contains("%U") || path.contains("%D") {
        return Err("a comma, a semicolon, %U or %D would mean something else in a share's keys: rename the folder".to_owned());
    }
    Ok(())
}
