//! The kernel's list of mounts, which tells the type of a FUSE file system where statfs(2) does not.

use std::ffi::OsString;
use std::os::fd::AsFd;
use std::os::unix::ffi::OsStringExt;
use std::path::{Path, PathBuf};

use crate::base::error::Result;
use crate::base::identity;

/// The file systems that need special treatment, or their own advice.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub(crate) enum FileSystem {
    Ceph,
    Gluster,
    Zfs,
    Ext4,
    Xfs,
    Nfs,
    Moose,
    Seaweed,
    Rclone,
    #[default]
    Other,
}

/// One line of `/proc/self/mountinfo`; see proc_pid_mountinfo(5).
#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) struct MountEntry {
    pub(crate) file_system: FileSystem,
    pub(crate) is_fuse: bool,
    /// As `major:minor`.
    pub(crate) device: String,
    pub(crate) point: PathBuf,
    /// The block device of a local file system.
    pub(crate) source: PathBuf,
    /// The folder of the device that the mount shows.
    pub(crate) root: PathBuf,
    /// The options of the file system, separated by commas.
    pub(crate) options: String,
}

impl MountEntry {
    /// False for a bind mount of a folder.
    pub(crate) fn shows_top(&self) -> bool {
        self.root == Path::new("/")
    }

    /// The folder of the remote storage that the device shows, as far as the source names it.
    /// None for a local file system.
    fn remote_root(&self) -> Option<PathBuf> {
        let source = self.source.to_string_lossy();
        let named = if self.file_system == FileSystem::Gluster {
            source.rsplit(':').next()
        } else if matches!(self.file_system, FileSystem::Ceph | FileSystem::Nfs) {
            source.split_once('/').map(|(_, path)| path)
        } else if self.is_fuse {
            None
        } else {
            return None;
        };
        Some(Path::new("/").join(named.unwrap_or_default()))
    }

    /// The folder at this path, which is the mount's point or lies below that.
    fn place_of(&self, path: &Path) -> Place {
        let on_device = self.root.join(path.strip_prefix(&self.point).unwrap_or(path));
        let on_storage = self.remote_root().map(|root| root.join(on_device.strip_prefix("/").unwrap_or(&on_device)));
        Place { path: path.to_owned(), mount: self.clone(), on_device, on_storage }
    }
}

/// A folder, with the paths that it has behind its mount.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(super) struct Place {
    pub(super) path: PathBuf,
    pub(super) mount: MountEntry,
    on_device: PathBuf,
    /// None on a local file system.
    pub(super) on_storage: Option<PathBuf>,
}

impl Place {
    /// True if both are on one device, and one of them is in the other.
    pub(super) fn meets(&self, other: &Place) -> bool {
        self.mount.device == other.mount.device
            && (self.on_device.starts_with(&other.on_device) || other.on_device.starts_with(&self.on_device))
    }
}

/// The mounts of the file system that an open file is on.
pub(crate) fn mounts_of(file: impl AsFd) -> Result<Vec<MountEntry>> {
    let facts = identity::facts(file)?;
    Ok(MountTable::read()?.of_device(&format!("{}:{}", facts.stx_dev_major, facts.stx_dev_minor)))
}

pub(crate) fn all_mounts() -> Result<Vec<MountEntry>> {
    Ok(MountTable::read()?.0)
}

/// All mounts of the process. It tells where two paths lead to the same files through a bind mount.
#[derive(Debug, Default)]
pub struct MountTable(Vec<MountEntry>);

impl MountTable {
    /// Reads the mounts of this process from the kernel.
    pub fn read() -> std::io::Result<MountTable> {
        std::fs::read("/proc/self/mountinfo").map(|table| MountTable::parse(&table))
    }

    /// One mount point for each mounted CephFS, without bind mounts of its folders.
    pub fn ceph_points() -> std::io::Result<Vec<PathBuf>> {
        let mut all = MountTable::read()?.0;
        all.retain(|mount| mount.file_system == FileSystem::Ceph && mount.shows_top());
        all.sort_by(|one, other| one.device.cmp(&other.device));
        all.dedup_by(|one, other| one.device == other.device);
        Ok(all.into_iter().map(|mount| mount.point).collect())
    }

    /// The folders on which something is mounted.
    pub fn points(&self) -> impl Iterator<Item = &Path> {
        self.0.iter().map(|mount| mount.point.as_path())
    }

    pub(super) fn parse(table: &[u8]) -> MountTable {
        MountTable(table.split(|byte| *byte == b'\n').filter_map(parse_line).collect())
    }

    fn of_device(self, device: &str) -> Vec<MountEntry> {
        self.0.into_iter().filter(|mount| mount.device == device).collect()
    }

    fn mount_of(&self, path: &Path) -> Option<&MountEntry> {
        self.0.iter().filter(|mount| path.starts_with(&mount.point)).max_by_key(|mount| mount.point.as_os_str().len())
    }

    /// True if this path, which has no symbolic links, is on CephFS.
    pub fn is_on_ceph(&self, path: &Path) -> bool {
        self.mount_of(path).is_some_and(|mount| mount.file_system == FileSystem::Ceph)
    }

    /// The folder at a path, and then the folders that are mounted below it.
    pub(super) fn places(&self, path: &Path) -> Vec<Place> {
        let own = self.mount_of(path);
        let below = self.0.iter().filter(|mount| mount.point.starts_with(path) && mount.point != path);
        own.map(|mount| mount.place_of(path)).into_iter().chain(below.map(|mount| mount.place_of(&mount.point))).collect()
    }

    /// True if a file can be reached below both of these paths, which have no symbolic links.
    pub fn overlap(&self, one: &Path, other: &Path) -> bool {
        let others = self.places(other);
        self.places(one).iter().any(|place| others.iter().any(|other| place.meets(other)))
    }
}

/// Reads one line of the list. The crate `procfs-core` would not do: it leaves the kernel's escapes
/// in the paths, and refuses a path that is not UTF-8.
fn parse_line(line: &[u8]) -> Option<MountEntry> {
    let fields: Vec<&[u8]> = line.split(|byte| *byte == b' ').collect();
    let [_, _, own, root, point, rest @ ..] = fields.as_slice() else { return None };
    let [.., b"-", kind, source, options] = rest else { return None };
    let file_system = match *kind {
        b"ceph" | b"fuse.ceph" | b"fuse.ceph-fuse" => FileSystem::Ceph,
        b"fuse.glusterfs" => FileSystem::Gluster,
        b"zfs" => FileSystem::Zfs,
        b"ext2" | b"ext3" | b"ext4" => FileSystem::Ext4,
        b"xfs" => FileSystem::Xfs,
        b"nfs" | b"nfs4" => FileSystem::Nfs,
        b"fuse.mfs" | b"fuse.moosefs" => FileSystem::Moose,
        b"fuse" if source.starts_with(b"mfs#") || source.starts_with(br"mfs\043") => FileSystem::Moose,
        b"fuse.seaweedfs" => FileSystem::Seaweed,
        b"fuse.rclone" => FileSystem::Rclone,
        _ => FileSystem::Other,
    };
    Some(MountEntry {
        file_system,
        is_fuse: kind.starts_with(b"fuse"),
        device: String::from_utf8_lossy(own).into_owned(),
        source: OsString::from_vec(unescaped(source)).into(),
        point: OsString::from_vec(unescaped(point)).into(),
        root: OsString::from_vec(unescaped(root)).into(),
        options: String::from_utf8_lossy(&unescaped(options)).into_owned(),
    })
}

/// The kernel writes spaces and backslashes as a backslash and three octal digits.
fn unescaped(field: &[u8]) -> Vec<u8> {
    let mut parts = field.split(|byte| *byte == b'\\');
    let mut bytes = parts.next().unwrap_or_default().to_vec();
    for part in parts {
        let (digits, rest) = part.split_at(part.len().min(3));
        bytes.extend(u8::from_str_radix(&String::from_utf8_lossy(digits), 8));
        bytes.extend(rest);
    }
    bytes
}

#[cfg(test)]
mod tests {
    use super::{FileSystem, MountTable, Path};

    #[test]
    fn a_bind_mount_does_not_hide_where_it_leads() {
        let table = MountTable::parse(
            b"21 1 8:1 / / rw - ext4 /dev/sda1 rw\n22 21 8:1 /var/lib /srv/a rw - ext4 /dev/sda1 rw\n\
              23 21 8:1 /var/lib/tenure/tls /srv/b/keys rw - ext4 /dev/sda1 rw\n24 21 8:2 /var/lib /srv/c rw - ext4 /dev/sda2 rw\n",
        );
        let shares = ["/srv/a", "/srv/a/tenure/tls/operator", "/srv/b", "/srv/a/other", "/srv/c", "/srv/d"];
        let overlaps = shares.map(|share| table.overlap(Path::new(share), Path::new("/var/lib/tenure/tls")));
        assert_eq!(overlaps, [true, true, true, false, false, false]);
    }

    #[test]
    fn the_mounts_of_one_device_are_found_with_type_and_place() {
        let table = b"21 1 8:1 / / rw shared:1 - ext4 /dev/sda1 rw\n\
            40 21 0:50 / /mnt/our\\040files rw shared:7 master:2 - fuse.glusterfs store:/v0 rw,allow_other\n\
            41 21 0:50 /sales /srv/sales rw - fuse.glusterfs store:/v0 rw,allow_other\n\
            42 21 0:5 / /mnt/ceph rw - ceph 10.0.0.1:/ rw,snapdirname=old\n";
        let found: Vec<_> = MountTable::parse(table)
            .of_device("0:50")
            .into_iter()
            .map(|mount| (mount.file_system, mount.point.clone(), mount.shows_top()))
            .collect();
        assert_eq!(
            found,
            [(FileSystem::Gluster, "/mnt/our files".into(), true), (FileSystem::Gluster, "/srv/sales".into(), false)]
        );
        let [ceph] = &MountTable::parse(table).of_device("0:5")[..] else { panic!("one mount has that device") };
        assert_eq!((ceph.file_system, ceph.options.as_str()), (FileSystem::Ceph, "rw,snapdirname=old"));
    }
}
