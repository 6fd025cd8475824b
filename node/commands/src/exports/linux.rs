//! Reads the exports of Linux' NFS server.

mod options;
pub(super) mod settings;
pub(super) mod syntax;

use std::collections::BTreeMap;
use std::path::{Path, PathBuf};

use tenure_common::exit::Failure;

use self::options::{Fault, check_mounted, is_root_of_nfs_4, notes_on_lost_options, rights_of, shows_mounts};
use self::settings::Settings;
use self::syntax::{Entry, Line};
use super::clients::{Access, Client, kind_of};
use super::plan::Plan;
use super::{Export, ganesha, is_standard_input, tidy_path};
use crate::catalog::read_text;
use crate::import::existing::real_folder;

/// The files in the folder `FILE.d` that have this extension, as Linux' programs read them.
fn files_beside(file: &Path, extension: &str) -> Result<Vec<PathBuf>, Failure> {
    let folder = PathBuf::from(format!("{}.d", file.display()));
    let entries = std::fs::read_dir(&folder).and_then(|entries| entries.map(|entry| Ok(entry?.path())).collect());
    let mut files: Vec<PathBuf> = match entries {
        Ok(files) => files,
        Err(error) if error.kind() == std::io::ErrorKind::NotFound => Vec::new(),
        Err(error) => return Err(Failure::Usage(format!("cannot read {}: {error}", folder.display()))),
    };
    let is_hidden = |file: &Path| file.file_name().is_some_and(|name| name.as_encoded_bytes().starts_with(b"."));
    files.retain(|file| file.extension().is_some_and(|own| own == extension) && !is_hidden(file) && !file.is_dir());
    files.sort_by_cached_key(|file| version_order(&file.to_string_lossy()));
    Ok(files)
}

/// A key that puts `9.conf` before `10.conf`, as versionsort(3) does.
fn version_order(name: &str) -> Vec<u8> {
    const DIGITS_MAX: usize = 20;
    let mut key = Vec::new();
    for run in name.as_bytes().chunk_by(|one, other| one.is_ascii_digit() == other.is_ascii_digit()) {
        // A number with a leading zero counts as a fraction, which comes before all others.
        if run[0].is_ascii_digit() {
            let width = if run[0] == b'0' { DIGITS_MAX + run.len() } else { DIGITS_MAX };
            key.resize(key.len() + width.saturating_sub(run.len()), b'0');
        }
        key.extend(run);
    }
    key
}

pub(super) fn read(file: &Path, manage_gids: Option<bool>, plan: &mut Plan) -> Result<Vec<Export>, Failure> {
    let mut files = if is_standard_input(file) { Vec::new() } else { files_beside(file, "exports")? };
    // A server may have all its exports in the folder.
    if files.is_empty() || file.exists() {
        files.insert(0, file.to_owned());
    }
    let mut lines = Vec::new();
    for file in files {
        let text = read_text(&file)?;
        let file = file.display();
        if ganesha::recognizes(&text) {
            return Err(Failure::Usage(format!(
                "{file} is a file of NFS-Ganesha: run tenure import ganesha {file}. Nothing was changed"
            )));
        }
        lines.extend(syntax::read(&text, &file.to_string(), plan));
    }
    let settings = Settings::for_exports(file, manage_gids, plan)?;
    Ok(exports_of(lines, &settings))
}

/// True for a path with `..`, which no share can have.
fn goes_up(path: &str) -> bool {
    path.split('/').any(|name| name == "..")
}

/// The lines that lead to one folder.
#[derive(Default)]
struct Merged {
    paths: Vec<String>,
    entries: Vec<Entry>,
}

pub(super) fn exports_of(lines: Vec<Line>, settings: &Settings) -> Vec<Export> {
    let top = real_folder(&settings.root_folder);
    let mut by_folder: BTreeMap<PathBuf, Merged> = BTreeMap::new();
    for Line { path, entries } in lines {
        let merged = by_folder.entry(real_folder(&top.join(path.trim_start_matches('/')))).or_default();
        merged.paths.push(path);
        merged.entries.extend(entries);
    }
    let is_root = |merged: &Merged| merged.entries.iter().any(is_root_of_nfs_4);
    let root = by_folder.iter().find(|(_, merged)| is_root(merged)).map(|(folder, _)| folder);
    let mut exports = Vec::new();
    for (folder, merged) in &by_folder {
        let mut notes = Vec::new();
        if is_root(merged) && root != Some(folder) {
            notes.push("fsid=0, because another export has it: mount the whole path".to_owned());
        }
        let mut paths = merged.paths.clone();
        // Linux exports the target of a link, and NFS 4 clients know it by its path below the root.
        let real_paths = [&top].into_iter().chain(root).filter_map(|above| folder.strip_prefix(above).ok()?.to_str());
        paths.extend(real_paths.map(tidy_path));
        if paths.iter().any(|path| !goes_up(path)) {
            paths.retain(|path| !goes_up(path));
        }
        let clients = clients_of(&merged.entries, settings, |entry| check_mounted(entry, folder, &top), &mut notes);
        let folder = if folder.starts_with(&top) { Ok(folder.clone()) } else { Err("a link leads out of rootdir".to_owned()) };
        exports.push(Export { paths, folder, clients, shows_mounts: merged.entries.iter().all(shows_mounts), notes });
    }
    exports
}

fn clients_of(
    entries: &[Entry],
    settings: &Settings,
    check: impl Fn(&Entry) -> Result<(), Fault>,
    notes: &mut Vec<String>,
) -> Vec<Client> {
    let mut clients = Vec::new();
    for entry in entries {
        if entry.name.is_empty() && entries.len() > 1 {
            notes.push(
                "options after a space hold for all machines, as on Linux: if they are meant for one, remove the space".to_owned(),
            );
        }
        let name = if ["", "<world>"].contains(&entry.name.as_str()) { "*" } else { &entry.name };
        let access = match check(entry).and_then(|()| rights_of(entry, settings, notes)) {
            Ok(rights) => Access::Granted(rights),
            Err(fault) => Access::Unknown(fault.to_string()),
        };
        notes.extend(notes_on_lost_options(entry));
        clients.push(Client { name: name.to_owned(), rank: kind_of(name) as usize, access });
    }
    clients.sort_by_key(|client| client.rank);
    clients
}
