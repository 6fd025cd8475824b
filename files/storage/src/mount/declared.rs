//! The settings that a mount declares. A node believes them before any probe, because a probe can miss a defect by chance.

use std::os::fd::AsFd;

use super::mount_table::{FileSystem, mounts_of};
use super::storage::{CephMount, Storage};
use crate::base::error::{Error, Result};

/// The translators of a GlusterFS mount, below its top.
const GLUSTER_GRAPH: &str = ".meta/graphs/active/volfile";
/// Translators that cache contents or sizes, and the volume options that turn them off.
const GLUSTER_CACHES: [(&str, &str); 4] = [
    ("performance/quick-read", "performance.quick-read"),
    ("performance/md-cache", "performance.stat-prefetch"),
    ("performance/io-cache", "performance.io-cache"),
    ("performance/read-ahead", "performance.read-ahead"),
];

/// The settings of a mount that matter to a node. When they change, the node probes the mount anew.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct Declared {
    pub(super) file_system: FileSystem,
    /// The options of the mount.
    options: String,
    /// The types of GlusterFS' translators.
    translators: Vec<String>,
    /// The name of the snapshot folder, if it is not the usual one.
    pub(crate) snapshot_folder: Option<String>,
    /// The file system holds any number of files.
    pub lacks_inode_limit: bool,
    /// The mount shows each change of another one at once. The kernel's CephFS client does, since the metadata server recalls its capabilities.
    pub coherent: bool,
    /// The mount drops its pages of a file soon after another one has written it. `ceph-fuse` does.
    pub(crate) drops_old_pages: bool,
    /// The storage behind the mount.
    pub storage: Storage,
}

impl Declared {
    /// Reads the settings of the mount that an open folder is on.
    pub(crate) fn of(folder: impl AsFd) -> Result<Declared> {
        let mounts = mounts_of(&folder)?;
        let unknown = Declared { storage: Storage::Other, ..Declared::default() };
        // A container may have only a folder of the mount, and then relies on probes.
        let Some(mount) = mounts.iter().max_by_key(|mount| mount.shows_top()) else { return Ok(unknown) };
        let mut declared = Declared { file_system: mount.file_system, options: mount.options.clone(), ..unknown };
        if mount.file_system == FileSystem::Ceph {
            (declared.lacks_inode_limit, declared.drops_old_pages, declared.coherent) = (true, true, !mount.is_fuse);
            declared.snapshot_folder =
                mount.options.split(',').find_map(|option| option.strip_prefix("snapdirname=")).map(str::to_owned);
            declared.storage = CephMount::of(&folder, mount)?.map_or(Storage::Other, Storage::Ceph);
        } else if mount.file_system == FileSystem::Gluster && mount.shows_top() {
            declared.storage = Storage::Gluster(Vec::new());
            match std::fs::read(mount.point.join(GLUSTER_GRAPH)).map_err(Error::from) {
                Ok(graph) => declared.read_graph(&String::from_utf8_lossy(&graph)),
                Err(Error::NotFound | Error::AccessDenied) => {}
                Err(error) => return Err(error),
            }
        }
        Ok(declared)
    }

    fn read_graph(&mut self, graph: &str) {
        for line in graph.lines() {
            match line.split_whitespace().collect::<Vec<_>>()[..] {
                ["type", translator] => self.translators.push(translator.to_owned()),
                ["option", "snapshot-directory", name] => self.snapshot_folder = Some(name.to_owned()),
                ["option", "remote-host", host] => {
                    if let Storage::Gluster(hosts) = &mut self.storage
                        && !hosts.iter().any(|known| known == host)
                    {
                        hosts.push(host.to_owned());
                    }
                }
                _ => {}
            }
        }
    }

    /// Why the mount shows stale data whatever the node does, and the remedy.
    ///
    /// No call refreshes the caches of a dispersed volume, nor the sizes that the shard translator keeps of open files.
    pub(crate) fn stale_data(&self) -> Option<String> {
        let has = |wanted: &str| self.translators.iter().any(|translator| translator == wanted);
        if has("features/shard") {
            return Some(
                "this node's mount of a sharded GlusterFS volume does not show what another node has written; copy the files to a volume \
                 without features.shard, since turning that option off damages them"
                    .to_owned(),
            );
        }
        let options: Vec<&str> =
            GLUSTER_CACHES.iter().filter(|(translator, _)| has(translator)).map(|(_, option)| *option).collect();
        (has("cluster/disperse") && !options.is_empty()).then(|| {
            format!(
                "this node's mount of a dispersed GlusterFS volume does not show what another node has written; turn off the volume's {}",
                options.join(" and ")
            )
        })
    }
}

#[cfg(test)]
mod tests {
    use super::Declared;

    fn declared(translators: &[&str]) -> Declared {
        let mut declared = Declared::default();
        for translator in translators {
            declared.read_graph(&format!("volume v\n    type {translator}\n    subvolumes below\nend-volume\n"));
        }
        declared
    }

    #[test]
    fn a_dispersed_volume_is_stale_only_with_caches() {
        let remedy = declared(&["cluster/disperse", "performance/md-cache"]).stale_data().expect("a defect");
        assert!(remedy.ends_with("turn off the volume's performance.stat-prefetch"), "{remedy}");
        assert_eq!(declared(&["cluster/disperse", "performance/write-behind"]).stale_data(), None);
        assert_eq!(declared(&["cluster/distribute", "performance/quick-read"]).stale_data(), None);
    }

    #[test]
    fn a_sharded_volume_is_stale_even_without_caches() {
        assert!(declared(&["cluster/distribute", "features/shard"]).stale_data().expect("a defect").contains("features.shard"));
    }

    #[test]
    fn a_renamed_snapshot_folder_is_read() {
        let mut declared = Declared::default();
        declared.read_graph("volume v-snapview-client\n    type features/snapview-client\n    option snapshot-directory .old\n");
        assert_eq!(declared.snapshot_folder.as_deref(), Some(".old"));
    }
}
