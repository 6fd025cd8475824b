//! Gives each export its share: a name, the old paths, and the keys for its clients.

use std::collections::{BTreeMap, BTreeSet};
use std::path::Path;

use files::{NfsSecurity, ShareConfig};
use lease::case;
use tenure_catalog::{Kind, Record, document, key};
use toml::{Table, Value};

use super::clients::{Addresses, rules};
use super::options::is_root_of_nfs_4;
use super::syntax::{Client, Export};
use super::{Note, Plan};

/// Leaves room in a share's name for a number.
const NAME_CHARS_MAX: usize = 60;

#[derive(Debug)]
pub(super) struct Share {
    pub(super) name: String,
    /// The path of the export.
    pub(super) path: String,
    pub(super) keys: Table,
}

/// The names and paths that the catalog and the file use.
struct Taken {
    /// In folded case.
    names: BTreeSet<String>,
    /// Each export's path and each `nfs_path`, with the export or the share that has it.
    paths: BTreeMap<String, String>,
}

impl Taken {
    /// A share is also found under its name, so the name must not begin another share's path.
    fn free_name(&mut self, path: &str) -> String {
        let usable = |character: char| if character.is_alphanumeric() || " ._-".contains(character) { character } else { '_' };
        let names: Vec<String> =
            path.split('/').skip(1).map(|name| name.chars().map(usable).take(NAME_CHARS_MAX).collect()).collect();
        let last = names.last().filter(|name| !name.is_empty()).map_or("root", String::as_str);
        let whole: String = names.join("-").chars().take(NAME_CHARS_MAX).collect();
        let begins_other_path = |name: &str| {
            let first_name = |other: &String| other.split('/').nth(1).is_some_and(|first| case::same(first, name));
            path != format!("/{name}") && self.paths.iter().any(|(other, owner)| owner != path && first_name(other))
        };
        let is_free = |name: &String| {
            let is_usable = !name.is_empty() && name.trim() == name && ShareConfig::unreachable_as(name).is_none();
            is_usable && !self.names.contains(&case::fold(name)) && !begins_other_path(name)
        };
        let numbered = (2..u32::MAX).map(|number| format!("{}-{number}", last.trim()));
        let name = [last.to_owned(), whole].into_iter().chain(numbered).find(is_free).unwrap_or_default();
        self.names.insert(case::fold(&name));
        name
    }
}

/// The keys of a share that an earlier import has made, so that later changes of it stay.
fn keys_of(share: &Record) -> Table {
    let set = Kind::Share.keys().iter().filter(|(key, _)| !share.list(key).is_empty());
    set.map(|(key, of_type)| ((*key).to_owned(), document::value(*of_type, share.list(key)))).collect()
}

fn keys_of_new_share(path: &str) -> Table {
    // The export has let no SMB client in.
    let keys = [
        (key::PATH.name, Value::from(path)),
        (key::PERMISSIONS.name, "unix".into()),
        (key::SMB.name, false.into()),
        (key::NFS3.name, true.into()),
    ];
    keys.into_iter().map(|(key, value)| (key.to_owned(), value)).collect()
}

/// The keys that the clients of an export give. None if no client is left.
fn keys_for(clients: &[Client], addresses: &Addresses, notes: &mut Vec<String>) -> Option<Table> {
    let rules = rules(clients, addresses, notes);
    let security = rules.iter().map(|(_, rights)| rights.security).max()?;
    let level = format!("{security:?}").to_lowercase();
    if rules.iter().any(|(_, rights)| rights.security < security) {
        notes.push(format!("the weaker flavors of sec: a share has one level, so all clients need sec={level}"));
    }
    if security > NfsSecurity::Sys {
        notes.push("NFS 3, which has no Kerberos here: mount with vers=4.1".to_owned());
    }
    let networks: Vec<String> = rules.iter().map(|(network, rights)| format!("{network}{}", rights.options)).collect();
    let mut keys = Table::new();
    keys.insert(key::NFS.name.to_owned(), networks.into());
    keys.insert(key::NFS_ROOT_SQUASH.name.to_owned(), true.into());
    if security > NfsSecurity::Sys {
        keys.insert(key::NFS3.name.to_owned(), false.into());
        keys.insert(key::NFS_SECURITY.name.to_owned(), level.into());
    }
    Some(keys)
}

/// The path under which clients of NFS 4 know an export, if an export above it has `fsid=0`.
fn path_below(root: Option<&String>, path: &str) -> Option<String> {
    let below = Path::new(path).strip_prefix(root?).ok()?;
    Some(format!("/{}", below.display()))
}

impl Plan {
    pub(super) fn add(&mut self, exports: Vec<Export>, addresses: &Addresses, mount_points: &[String], existing: &[Record]) {
        let mut by_path: BTreeMap<String, Vec<Client>> = BTreeMap::new();
        for Export { path, clients } in exports {
            by_path.entry(path).or_default().extend(clients);
        }
        let is_root = |clients: &[Client]| clients.iter().any(|client| is_root_of_nfs_4(&client.options));
        let root = by_path.iter().find(|(_, clients)| is_root(clients)).map(|(path, _)| path);
        let mut taken = Taken { names: existing.iter().map(|share| case::fold(&share.name)).collect(), paths: BTreeMap::new() };
        let mut imported_before = BTreeMap::new();
        for share in existing {
            let own = share.list(key::NFS_PATH);
            // A further path may be a short one below `fsid=0`, which names another folder in this file.
            let export = own.first().filter(|path| by_path.contains_key(*path));
            imported_before.extend(export.map(|path| (path, share)));
            taken.paths.extend(own.iter().map(|path| (path.clone(), export.unwrap_or(&share.name).clone())));
        }
        taken.paths.extend(by_path.keys().map(|path| (path.clone(), path.clone())));
        for path in by_path.keys() {
            if let Some(short) = path_below(root, path) {
                taken.paths.entry(short).or_insert_with(|| path.clone());
            }
        }
        for (path, clients) in &by_path {
            let mut notes = Vec::new();
            if is_root(clients) && root != Some(path) {
                notes.push("fsid=0, because another export has it: mount the whole path".to_owned());
            }
            let mut paths = vec![path.clone()];
            match path_below(root, path) {
                Some(short) if taken.paths.get(&short) == Some(path) => paths.push(short),
                Some(short) => notes.push(format!("its path {short} for NFS 4, which another export has: mount the whole path")),
                None => {}
            }
            let before = imported_before.get(path);
            let obstacle = obstacle_in_path(path)
                .or_else(|| obstacle_below(path, &by_path, mount_points))
                .or_else(|| obstacle_in_share(before?));
            if let Some(mut keys) = self.unless_left_out(path, obstacle, keys_for(clients, addresses, &mut notes)) {
                let name = before.map_or_else(|| taken.free_name(path), |share| share.name.clone());
                paths.extend(before.iter().flat_map(|share| share.list(key::NFS_PATH)).cloned());
                keys.insert("name".to_owned(), name.clone().into());
                keys.insert(key::NFS_PATH.name.to_owned(), paths.into());
                let base = before.map_or_else(|| keys_of_new_share(path), |share| keys_of(share));
                self.shares.push(Share { name, path: path.clone(), keys: base.into_iter().chain(keys).collect() });
            } else if let Some(share) = before {
                notes.push(format!("its clients: {share} keeps those that it has, so check its key nfs"));
            }
            let mut seen = BTreeSet::new();
            notes.retain(|text| seen.insert(text.clone()));
            self.not_carried.extend(notes.into_iter().map(|text| Note { export: path.clone(), text }));
        }
    }

    /// Returns the keys, or notes why the export is left out.
    fn unless_left_out(&mut self, path: &str, obstacle: Option<String>, keys: Option<Table>) -> Option<Table> {
        if obstacle.is_none() && keys.is_some() {
            return keys;
        }
        let text = obstacle.unwrap_or_else(|| "none of its clients can be carried over".to_owned());
        self.left_out.push(Note { export: path.to_owned(), text });
        None
    }
}

fn obstacle_in_path(path: &str) -> Option<String> {
    let is_ambiguous = path.contains([',', ';']) || path.contains("%U") || path.contains("%D");
    is_ambiguous.then(|| "a comma, a semicolon, %U or %D would mean something else in a share's keys: rename the folder".to_owned())
}

/// A share shows each file system below its folder, under its own rules. Linux does that only with
/// `crossmnt`, and only for a file system without an export of its own.
fn obstacle_below(path: &str, exports: &BTreeMap<String, Vec<Client>>, mount_points: &[String]) -> Option<String> {
    let has_crossmnt =
        |client: &Client| client.options.iter().rfind(|word| word.ends_with("crossmnt")).is_some_and(|word| word == "crossmnt");
    let crosses = exports.get(path)?.iter().all(has_crossmnt);
    let has_export = |point: &str| exports.keys().any(|export| Path::new(export).starts_with(point));
    let mut below = mount_points.iter().filter(|point| *point != path && Path::new(point).starts_with(path));
    let point = below.find(|point| !crosses || has_export(point))?;
    Some(format!(
        "its clients would get more than before on the file system at {point}: unmount that, or export only the folders beside it"
    ))
}

fn obstacle_in_share(share: &Record) -> Option<String> {
    let ignores_modes = share.text(key::PERMISSIONS) != Some("unix");
    ignores_modes
        .then(|| format!("{share} has that path, and modes do not protect its files: set permissions=unix, or remove its nfs_path"))
}
