//! Exports that lie in the folder of another.
//!
//! NFS 4 shows a share inside another as a mount of its own, so clients can neither rename nor link
//! a file into it. An export that adds nothing to the one around it therefore gets no share.
//!
//! A client that the inner share lacks mounts that folder through the outer share. It must not get
//! more there than the inner export gave it.

use std::collections::{BTreeMap, BTreeSet};
use std::os::unix::fs::MetadataExt as _;
use std::path::{Path, PathBuf};

use super::Export;
use super::clients::{Addresses, FormerRule};
use super::plan::{Note, Plan, Share};

/// The nearest export through which clients reach the folder of another under that one's path.
#[derive(Debug)]
pub(super) struct Outer {
    /// Its first path.
    path: String,
    /// It gives the inner export's clients all that they have had.
    suffices: bool,
}

/// An export as the old server has served it, whether or not it gets a share.
#[derive(Debug)]
pub(super) struct FormerExport {
    paths: Vec<String>,
    folder: Option<PathBuf>,
    rules: Vec<FormerRule>,
}

impl FormerExport {
    pub(super) fn of(export: &Export, addresses: &Addresses) -> FormerExport {
        let rules = export.clients.iter().map(|client| FormerRule::of(client, addresses)).collect();
        FormerExport { paths: export.paths.clone(), folder: export.folder.clone().ok(), rules }
    }

    /// A share that would give a client more under one of this export's paths, and the reason.
    fn wider_outer_share<'a>(&self, by_path: &BTreeMap<&Path, &'a Share>) -> Option<(&'a Share, String)> {
        let own = by_path.get(Path::new(&self.paths[0])).map_or(&[][..], |share| &share.rules);
        for path in &self.paths {
            let above = Path::new(path).ancestors().skip(1).filter_map(|above| by_path.get(above));
            for outer in above.filter(|outer| self.folder.as_ref().is_none_or(|folder| folder.starts_with(&outer.folder))) {
                if let Some(FormerRule { name, .. }) = self.rules.iter().find(|rule| rule.would_gain_by(&outer.rules, own)) {
                    return Some((
                        outer,
                        format!("it could give {name} more than before in {path}, so first correct the export of that path"),
                    ));
                }
            }
        }
        None
    }
}

/// Clients that mount a folder inside a share have to pass the folders above it.
fn all_may_pass(outer: &Path, inner: &Path) -> bool {
    let mut way = inner.ancestors().skip(1).take_while(|folder| folder.starts_with(outer));
    inner.is_dir() && way.all(|folder| folder.metadata().is_ok_and(|facts| facts.mode() & 0o001 != 0))
}

fn relation(outer: &Share, inner: &Share) -> Option<Outer> {
    let below = inner.folder.strip_prefix(&outer.folder).ok()?;
    let is_reached = |path: &String| outer.paths.iter().any(|top| Path::new(top).join(below) == Path::new(path));
    if !inner.paths.iter().any(is_reached) {
        return None;
    }
    let is_alike = inner.client_keys == outer.client_keys && inner.paths.iter().all(is_reached);
    // A share of an earlier import has to follow the file, or it would keep clients that are gone.
    let suffices = is_alike && !inner.exists && all_may_pass(&outer.folder, &inner.folder);
    Some(Outer { path: outer.paths[0].clone(), suffices })
}

impl Plan {
    /// A share that is left out no longer guards its own path, so this repeats until all stay.
    pub(super) fn leave_out_wider_outer_shares(&mut self) {
        loop {
            let by_path =
                self.shares.iter().flat_map(|share| share.paths.iter().map(move |path| (Path::new(path), share))).collect();
            let wider = self.former_exports.iter().filter_map(|inner| inner.wider_outer_share(&by_path));
            let reasons: BTreeMap<String, String> = wider.map(|(share, why)| (share.paths[0].clone(), why)).collect();
            if reasons.is_empty() {
                return;
            }
            self.shares.retain(|share| !reasons.contains_key(&share.paths[0]));
            self.left_out.extend(reasons.into_iter().map(|(export, text)| Note { export, text }));
        }
    }

    pub(super) fn find_outer_shares(&mut self) {
        let by_folder: BTreeMap<&Path, &Share> = self.shares.iter().map(|share| (share.folder.as_path(), share)).collect();
        let outer_of = |inner: &Share| inner.folder.ancestors().skip(1).find_map(|folder| relation(by_folder.get(folder)?, inner));
        let outers: Vec<Option<Outer>> = self.shares.iter().map(outer_of).collect();
        for (share, outer) in self.shares.iter_mut().zip(outers) {
            share.outer = outer;
        }
    }

    /// Each share with the one around it, unless the cluster has refused that one since.
    fn with_outers(&self) -> impl Iterator<Item = (&Share, Option<&Outer>)> {
        let present: BTreeSet<&String> = self.shares.iter().map(|share| &share.paths[0]).collect();
        self.shares.iter().map(move |share| (share, share.outer.as_ref().filter(|outer| present.contains(&outer.path))))
    }

    pub(super) fn needed_shares(&self) -> impl Iterator<Item = &Share> {
        self.with_outers().filter(|(_, outer)| !outer.is_some_and(|outer| outer.suffices)).map(|(share, _)| share)
    }

    pub(super) fn note_nested_shares(&mut self) {
        let mut notes = Vec::new();
        for (share, outer) in self.with_outers() {
            let Some(Outer { path, suffices }) = outer else { continue };
            let text = if *suffices {
                format!("its entry in showmount: {path} has the same clients, so they mount this folder through that share")
            } else {
                format!("renames and hard links from the rest of {path}: with NFS 4 this folder is a mount of its own there")
            };
            notes.push(Note { export: share.paths[0].clone(), text });
        }
        self.not_carried.extend(notes);
    }
}
