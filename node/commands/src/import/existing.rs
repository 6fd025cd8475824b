//! The catalog's shares before an import, and what they demand of a new share in their folder.

use std::collections::BTreeMap;
use std::path::{Path, PathBuf};

use tenure_catalog::{Kind, OF_VOLUME, Record, document, folder_of, key};
use tenure_common::exit::Failure;
use toml::Table;

use crate::catalog::records;
use crate::remote::{Remote, cluster};

#[derive(Debug, Default)]
pub(crate) struct Existing {
    pub(crate) shares: Vec<Record>,
    /// The index of a share for each real folder.
    by_folder: BTreeMap<PathBuf, usize>,
}

/// Resolves symbolic links. A path that leads nowhere stays, so that the cluster names the fault.
pub(crate) fn real_folder(path: &Path) -> PathBuf {
    path.canonicalize().unwrap_or_else(|_| path.components().collect())
}

/// The keys of a share for a document, so that they stay as they are.
pub(crate) fn keys_of(share: &Record) -> Table {
    let set = Kind::Share.keys().iter().filter(|(key, _)| !share.list(key).is_empty());
    set.map(|(key, of_type)| ((*key).to_owned(), document::value(*of_type, share.list(key)))).collect()
}

/// Gives a share the keys in which it has to agree with another share of the same files. Its
/// `permissions` stay, because modes must go on protecting what they have protected.
pub(crate) fn agree_with(share: &mut Table, other: &Table) {
    let keys = OF_VOLUME.iter().map(|key| key.name).filter(|name| *name != key::PERMISSIONS.name);
    for name in keys.chain([key::EARLY_ANSWERS.name]) {
        match other.get(name) {
            Some(value) => share.insert(name.to_owned(), value.clone()),
            None => share.remove(name),
        };
    }
}

impl Existing {
    pub(crate) async fn read(remote: &Remote) -> Result<Existing, Failure> {
        let shares = records::read(&cluster(remote)?, Kind::Share, "").await?;
        Ok(Existing::of(shares.into_iter().map(|(share, _)| share).collect()))
    }

    pub(crate) fn of(shares: Vec<Record>) -> Existing {
        let folders = shares.iter().enumerate().filter_map(|(index, share)| Some((real_folder(&folder_of(share)?), index)));
        Existing { by_folder: folders.collect(), shares }
    }

    /// The outermost share whose folder has this real one, and the path that leads there from that
    /// share's path. The catalog refuses shares that overlap only through a symbolic link.
    pub(crate) fn around(&self, real: &Path) -> Option<(&Record, PathBuf)> {
        let (top, index) = real.ancestors().filter_map(|folder| self.by_folder.get_key_value(folder)).last()?;
        let share = &self.shares[*index];
        let mut path = folder_of(share)?;
        path.extend(real.strip_prefix(top).ok()?);
        Some((share, path))
    }
}
