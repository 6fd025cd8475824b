//! The tree of `Pseudo` paths, in which one export can keep NFS 4 clients from another.
//!
//! On Ganesha a client reaches an export only through all exports above it, and an export hides
//! the folder that it lies on. A share does neither for a client that it refuses.

use std::collections::BTreeMap;
use std::path::{Path, PathBuf};

use ipnet::IpNet;

use crate::exports::Export;
use crate::exports::clients::{Addresses, Rights, overlap, rules};
use crate::import::networks::without;

#[derive(Debug, Default)]
pub(in crate::exports) struct Tree {
    /// The exports that have files.
    pub(super) exports: Vec<Export>,
    /// One for each `Pseudo` path. It admits the clients that may pass that path.
    pub(super) passages: Vec<Export>,
}

type Rules = Vec<(IpNet, Rights)>;

/// A network of these rules that has a machine which the others lack.
fn beyond(own: &Rules, others: &Rules) -> Option<IpNet> {
    let others: Vec<IpNet> = others.iter().map(|(network, _)| *network).collect();
    own.iter().map(|(network, _)| *network).find(|network| !without(vec![*network], &others).is_empty())
}

/// A network that both rules have, and that may get more by the outer ones.
fn gaining(outer: &Rules, inner: &Rules) -> Option<IpNet> {
    let gains = |(network, rights): &&(IpNet, Rights)| {
        inner.iter().any(|(other, less)| overlap(network, other) && rights.may_allow_more_than(*less))
    };
    outer.iter().find(gains).map(|(network, _)| *network)
}

impl Tree {
    pub(in crate::exports) fn all(&self) -> impl Iterator<Item = &Export> {
        self.exports.iter().chain(&self.passages)
    }

    /// Leaves out each export whose share would get a client past another export.
    pub(in crate::exports) fn into_exports(mut self, addresses: &Addresses) -> Vec<Export> {
        let rules_of = |export: &Export| rules(&export.clients, addresses, &mut Vec::new()).unwrap_or_default();
        let passing: BTreeMap<&Path, Rules> = self.passages.iter().map(|way| (Path::new(&way.paths[0]), rules_of(way))).collect();
        let all_rules: Vec<Rules> = self.exports.iter().map(rules_of).collect();
        // NFS 3 does not use the tree, so its clients have been past the other exports before. But
        // an inner export has refused their mounts, and has hidden its folder when they used NFS 4.
        let lacking_nfs_3: Vec<Rules> =
            all_rules.iter().map(|rules| rules.iter().filter(|(_, rights)| !rights.has_nfs_3).copied().collect()).collect();
        let indexes: BTreeMap<PathBuf, usize> =
            self.exports.iter().enumerate().map(|(index, export)| (export.paths[0].clone().into(), index)).collect();
        let mut obstacles = Vec::new();
        for (path, &inner) in &indexes {
            for above in path.ancestors().skip(1) {
                let (path, shown) = (path.display(), above.display());
                if let Some(network) = passing.get(above).and_then(|passing| beyond(&lacking_nfs_3[inner], passing)) {
                    obstacles.push((inner, format!("not all of {network} may pass {shown} above it: give both the same clients")));
                }
                if let Some(&outer) = indexes.get(above)
                    && may_hide_files(&self.exports[inner], &self.exports[outer])
                    && let Some(network) =
                        beyond(&all_rules[outer], &all_rules[inner]).or_else(|| gaining(&lacking_nfs_3[outer], &all_rules[inner]))
                {
                    obstacles.push((
                        outer,
                        format!("{network} would get more than before in {path}: export only the folders beside that"),
                    ));
                }
            }
        }
        for (index, why) in obstacles {
            let folder = &mut self.exports[index].folder;
            if folder.is_ok() {
                *folder = Err(why);
            }
        }
        // An export that is left out may be what has closed a file system below another export.
        let is_complete = self.exports.iter().all(|export| export.folder.is_ok());
        for export in &mut self.exports {
            export.shows_mounts &= is_complete;
        }
        self.exports
    }
}

/// False if the inner export has its files elsewhere, and so lies on a mere mount point.
fn may_hide_files(inner: &Export, outer: &Export) -> bool {
    let (Ok(own), Ok(around)) = (&inner.folder, &outer.folder) else { return true };
    Path::new(&inner.paths[0]).strip_prefix(&outer.paths[0]).is_ok_and(|below| around.join(below) == *own)
}
