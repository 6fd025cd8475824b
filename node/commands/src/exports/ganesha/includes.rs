//! Collects the blocks of Ganesha's file and of all that it includes.
//!
//! Any part may have defaults that restrict the exports. So a part that cannot be read ends the
//! import.

use std::collections::BTreeSet;
use std::path::{Path, PathBuf};
use std::process::{Command, Stdio};

use super::syntax::{self, Block, Item};
use crate::catalog::read_text;
use crate::exports::is_standard_input;
use crate::import::existing::real_folder;

/// How deep files may include further ones.
const DEPTH_MAX: usize = 64;

struct Collector {
    /// Relative names start in the folder of the first file.
    folder: PathBuf,
    /// The files and URLs so far. Ganesha reads each only once.
    seen: BTreeSet<PathBuf>,
    top: Block,
}

/// A block that contains all blocks of the configuration.
pub(super) fn read(file: &Path) -> Result<Block, String> {
    let mut collector = Collector { folder: file.with_file_name(""), seen: BTreeSet::new(), top: Block::default() };
    collector.add_file(file, 0)?;
    Ok(collector.top)
}

impl Collector {
    fn add_file(&mut self, file: &Path, depth: usize) -> Result<(), String> {
        if !self.seen.insert(real_folder(file)) {
            return Ok(());
        }
        let name = if is_standard_input(file) { "the input".to_owned() } else { file.display().to_string() };
        self.add_text(&read_text(file).map_err(|failure| failure.to_string())?, &name, depth)
    }

    fn add_text(&mut self, text: &str, file: &str, depth: usize) -> Result<(), String> {
        for item in syntax::read(text, file)? {
            match item {
                Item::Block(block) => self.top.blocks.push(block),
                Item::Directive { place, .. } if depth == DEPTH_MAX => {
                    return Err(format!("{place} is included through {DEPTH_MAX} files, and includes yet another"));
                }
                Item::Directive { name, target, place } => self.follow(&name, &target, &place, depth + 1)?,
            }
        }
        Ok(())
    }

    fn follow(&mut self, directive: &str, target: &str, place: &str, depth: usize) -> Result<(), String> {
        let path = self.folder.join(target);
        match directive {
            "include" => self.add_file(&path, depth),
            "dir" => files_in(&path)?.iter().try_for_each(|file| self.add_file(file, depth)),
            "url" if self.seen.insert(target.into()) => self.add_text(&fetch(target)?, target, depth),
            "url" => Ok(()),
            _ => Err(format!("{place} needs %include, %dir or %url")),
        }
    }
}

/// The regular files of a folder, or those that match the path's last name if that has a `*`.
fn files_in(path: &Path) -> Result<Vec<PathBuf>, String> {
    let (folder, pattern) = match path.file_name().and_then(|name| name.to_str()) {
        Some(name) if name.contains('*') => (path.with_file_name("."), name),
        Some(_) | None => (path.to_owned(), "*"),
    };
    let unread = |error| format!("cannot read {}: {error}", folder.display());
    let mut files = Vec::new();
    for entry in std::fs::read_dir(&folder).map_err(unread)? {
        let entry = entry.map_err(unread)?;
        if entry.file_type().map_err(unread)?.is_file() && matches(pattern, &entry.file_name().to_string_lossy()) {
            files.push(entry.path());
        }
    }
    files.sort();
    Ok(files)
}

/// Ganesha's syntax allows no other wildcard than `*` here.
fn matches(pattern: &str, name: &str) -> bool {
    let Some((start, rest)) = pattern.split_once('*') else { return pattern == name };
    let (middle, end) = rest.rsplit_once('*').unwrap_or(("", rest));
    let between = name.strip_prefix(start).and_then(|name| name.strip_suffix(end));
    between.and_then(|between| middle.split('*').try_fold(between, |left, part| Some(left.split_once(part)?.1))).is_some()
}

/// Reads an object of RADOS, where Ceph keeps the exports that `ceph nfs export` has made.
fn fetch(url: &str) -> Result<String, String> {
    let names: Vec<&str> = url.strip_prefix("rados://").unwrap_or_default().split('/').collect();
    let (pool, namespace, object) = match names[..] {
        [pool, object] if !object.starts_with('-') => (pool, "", object),
        [pool, namespace, object] if !object.starts_with('-') => (pool, namespace, object),
        _ => return Err(format!("%url needs rados://POOL/NAMESPACE/OBJECT, and not {url}")),
    };
    let mut rados = Command::new("rados");
    rados.args(["--pool", pool, "--namespace", namespace, "get", object, "-"]).stdin(Stdio::null());
    let why = match rados.output() {
        Ok(output) if output.status.success() => {
            return rpc::text::decode(output.stdout).map_err(|error| format!("cannot read {url}: {error}"));
        }
        Ok(output) => String::from_utf8_lossy(&output.stderr).lines().last().unwrap_or("it has failed").to_owned(),
        Err(error) => error.to_string(),
    };
    Err(format!("the program rados cannot read {url} ({why}): install ceph-common, and name a key in CEPH_ARGS"))
}
