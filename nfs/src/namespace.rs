//! The paths under which clients find shares. Each share lies in the root under its name, and at
//! each path of its key `nfs_path`. Pseudo folders lead to those paths (RFC 8881, 7.3).

use std::collections::BTreeMap;
use std::net::SocketAddr;
use std::sync::Arc;

use files::posix::Inode;
use files::{ShareSpec, Shares};
use xxhash_rust::xxh3::xxh3_64;

use crate::handle::FileHandle;
use crate::life::Life;

/// The names from the root to a folder.
pub(crate) type Path = Vec<Vec<u8>>;

pub(crate) fn path_of(text: &[u8]) -> Path {
    text.split(|byte| *byte == b'/').filter(|name| !name.is_empty() && *name != b".").map(<[u8]>::to_vec).collect()
}

fn joined(folder: &[Vec<u8>], name: &[u8]) -> Path {
    [folder, &[name.to_vec()]].concat()
}

/// The handle of a pseudo folder.
pub(crate) fn handle_of(folder: &[Vec<u8>]) -> FileHandle {
    if folder.is_empty() { FileHandle::Root } else { FileHandle::Above(xxh3_64(&folder.join(&b'/'))) }
}

/// The paths of all keys `nfs_path`.
#[derive(Debug, Default)]
pub(crate) struct Namespace {
    /// The id of the share at each path.
    shares: BTreeMap<Path, u64>,
    /// The root, and each folder on the way to a share.
    folders: BTreeMap<FileHandle, Path>,
}

/// The meaning of a path for one client.
#[derive(Debug)]
pub(crate) enum Target {
    Share(Arc<ShareSpec>),
    /// A pseudo folder.
    Folder(FileHandle),
}

impl Namespace {
    pub(crate) fn of(shares: &Shares) -> Namespace {
        let mut namespace = Namespace::default();
        namespace.folders.insert(FileHandle::Root, Path::new());
        for share in shares.iter().map(|slot| slot.config()) {
            for path in share.nfs_paths.iter().map(|path| path_of(path.as_bytes())) {
                let above = (1..path.len()).map(|length| &path[..length]);
                namespace.folders.extend(above.map(|folder| (handle_of(folder), folder.to_vec())));
                namespace.shares.insert(path, share.share.get());
            }
        }
        namespace
    }

    /// The shares at a path and below it.
    fn shares_from<'a>(&'a self, folder: &'a Path) -> impl Iterator<Item = (&'a Path, u64)> {
        self.shares.range(folder.clone()..).take_while(|(path, _)| path.starts_with(folder)).map(|(path, id)| (path, *id))
    }
}

/// The namespace as one client sees it.
pub(crate) struct View<'a> {
    life: &'a Life,
    namespace: Arc<Namespace>,
    client: SocketAddr,
}

impl Life {
    pub(crate) fn view_of(&self, client: SocketAddr) -> View<'_> {
        View { life: self, namespace: Arc::clone(&self.namespace.lock()), client }
    }
}

impl View<'_> {
    /// None if no share lies below that folder any more.
    pub(crate) fn path_of(&self, folder: FileHandle) -> Option<Path> {
        self.namespace.folders.get(&folder).cloned()
    }

    /// A share whose networks have the client. The caller checks the client's port.
    fn exported(&self, id: u64) -> Option<Arc<ShareSpec>> {
        let share = self.life.shares.with_id(id)?.config();
        share.exports_to(self.client.ip()).then_some(share)
    }

    /// The share that has this path in its key `nfs_path`.
    pub(crate) fn share_at(&self, path: &[Vec<u8>]) -> Option<Arc<ShareSpec>> {
        self.exported(*self.namespace.shares.get(path)?)
    }

    /// The share that a path means by its key or its name, even if it is not exported to the client.
    pub(crate) fn any_share_at(&self, path: &[Vec<u8>]) -> Option<Arc<ShareSpec>> {
        let shares = &self.life.shares;
        let by_key = self.namespace.shares.get(path).and_then(|id| shares.with_id(*id));
        let by_name = || if let [name] = path { shares.named(&String::from_utf8_lossy(name)) } else { None };
        by_key.or_else(by_name).map(|slot| slot.config())
    }

    pub(crate) fn target_at(&self, path: &Path) -> Option<Target> {
        if let Some(share) = self.any_share_at(path).filter(|share| share.exports_to(self.client.ip())) {
            return Some(Target::Share(share));
        }
        let leads_to_share = self.namespace.shares_from(path).any(|(_, id)| self.exported(id).is_some());
        leads_to_share.then(|| Target::Folder(handle_of(path)))
    }

    /// The names in a pseudo folder.
    pub(crate) fn names_in(&self, folder: &Path) -> Vec<Vec<u8>> {
        let is_shown = |id: u64| {
            let is_working = self.life.shares.with_id(id).is_some_and(|slot| slot.is_working());
            is_working && self.exported(id).is_some_and(|share| share.browseable)
        };
        let below = self.namespace.shares_from(folder).filter(|(_, id)| is_shown(*id));
        let mut names: Vec<Vec<u8>> = below.filter_map(|(path, _)| path.get(folder.len()).cloned()).collect();
        if folder.is_empty() {
            let shares = self.life.shares.iter().map(|slot| slot.config()).filter(|share| is_shown(share.share.get()));
            names.extend(shares.map(|share| share.name.as_bytes().to_vec()));
        }
        names.sort_unstable();
        names.dedup();
        names
    }

    /// The paths of a share's folder. There are none to consider if no share has a key `nfs_path`.
    fn paths_of(&self, folder: &Inode) -> Vec<Path> {
        if self.namespace.shares.is_empty() {
            return Vec::new();
        }
        let share = folder.share.config();
        let below: Path = folder.path_in_share().names().iter().map(|name| name.host_bytes().to_vec()).collect();
        let tops = share.nfs_paths.iter().chain([&share.name]).map(|top| path_of(top.as_bytes()));
        tops.map(|top| [top, below.clone()].concat()).collect()
    }

    /// The other share whose path hides an entry of a share's folder, as a mount does.
    pub(crate) fn share_over(&self, folder: &Inode, name: &[u8]) -> Option<Arc<ShareSpec>> {
        let own = folder.share.config().share;
        let mut shares = self.paths_of(folder).into_iter().filter_map(|path| self.share_at(&joined(&path, name)));
        shares.find(|share| share.share != own)
    }

    /// The meaning of a name that a share's folder lacks.
    pub(crate) fn target_through(&self, folder: &Inode, name: &[u8]) -> Option<Target> {
        // A share with the path `/` would otherwise contain itself under its name.
        let own = folder.share.config().share;
        let mut targets = self.paths_of(folder).into_iter().filter_map(|path| self.target_at(&joined(&path, name)));
        targets.find(|target| !matches!(target, Target::Share(share) if share.share == own))
    }
}
