//! Answers the kernel's calls to one mount.
//!
//! The kernel may cache contents, attributes, names and missing names for an hour. There is no `RENAME_NOREPLACE` and no time of birth, and `flock` does not
//! reach other mounts.

use std::ffi::OsStr;
use std::path::Path;
use std::sync::Arc;
use std::time::{Duration, SystemTime};

use fuser::{
    BsdFileFlags, Errno, FileAttr, FileHandle, FileType, Filesystem, FopenFlags, Generation, INodeNo, LockOwner, OpenFlags, Owner,
    RenameFlags, ReplyAttr, ReplyCreate, ReplyData, ReplyDirectory, ReplyEmpty, ReplyEntry, ReplyOpen, ReplyStatfs, ReplyWrite,
    ReplyXattr, Request, TimeOrNow, WriteFlags, XattrFlags,
};

use super::daemon::Daemon;
use super::tree::{Inode, ROOT, Result, Tree};
use super::{Caching, Call, Storage};

const CACHED_FOR: Duration = Duration::from_secs(3600);
const BLOCK_BYTES: u32 = 4096;
const BLOCKS: u64 = 1 << 20;

pub(super) struct Mount {
    pub(super) storage: Arc<Storage>,
    pub(super) node: usize,
}

/// Sends an error, or has a closure send the result. The replies of `fuser` share no trait.
macro_rules! answer {
    ($reply:ident, $result:expr, $send:expr) => {
        match $result {
            Ok(result) => $send(result),
            Err(errno) => $reply.error(errno),
        }
    };
}

fn kind(inode: &Inode) -> FileType {
    match inode.entries {
        Some(_) => FileType::Directory,
        None if inode.is_link => FileType::Symlink,
        None => FileType::RegularFile,
    }
}

fn facts(daemon: &mut Daemon, tree: &mut Tree, number: u64) -> FileAttr {
    let inode = daemon.view(tree, number);
    let (size, time) = (inode.data.len() as u64, inode.modified);
    FileAttr {
        ino: INodeNo(number),
        size,
        blocks: size.div_ceil(512),
        atime: time,
        mtime: time,
        ctime: time,
        crtime: time,
        kind: kind(&inode),
        perm: 0o755,
        nlink: u32::from(!inode.deleted),
        uid: 0,
        gid: 0,
        rdev: 0,
        blksize: BLOCK_BYTES,
        flags: 0,
    }
}

fn index(offset: u64) -> usize {
    usize::try_from(offset).expect("files are small")
}

impl Mount {
    fn call<T>(&self, call: Call, on: INodeNo, work: impl FnOnce(&mut Daemon, &mut Tree) -> Result<T>) -> Result<T> {
        self.storage.call(self.node, call, on.0, None, work)
    }

    fn hand_over(&self, call: Call, file: INodeNo, open: FileHandle, reply: ReplyEmpty) {
        let done = self.storage.call(self.node, call, file.0, Some(open.0), |daemon, tree| daemon.hand_over(tree, open.0, call));
        answer!(reply, done, |()| reply.ok());
    }

    fn make(&self, folder: INodeNo, name: &OsStr, is_folder: bool) -> Result<(FileAttr, Option<u64>)> {
        self.call(Call::Create, folder, |daemon, tree| {
            let number = tree.create(folder.0, name, is_folder)?;
            daemon.note_name(tree, folder.0, name, number);
            Ok((facts(daemon, tree, number), (!is_folder).then(|| daemon.open(number))))
        })
    }
}

impl Filesystem for Mount {
    fn lookup(&self, _: &Request, folder: INodeNo, name: &OsStr, reply: ReplyEntry) {
        let found = self.call(Call::LookUp, folder, |daemon, tree| match daemon.look_up(tree, folder.0, name) {
            Ok(number) => Ok(facts(daemon, tree, number)),
            // The inode number 0 makes the kernel cache that the name is missing.
            Err(_) => Ok(FileAttr { ino: INodeNo(0), ..facts(daemon, tree, ROOT) }),
        });
        answer!(reply, found, |facts| reply.entry(&CACHED_FOR, &facts, Generation(0)));
    }

    fn getattr(&self, _: &Request, file: INodeNo, _: Option<FileHandle>, reply: ReplyAttr) {
        let found = self.call(Call::Stat, file, |daemon, tree| Ok(facts(daemon, tree, file.0)));
        answer!(reply, found, |facts| reply.attr(&CACHED_FOR, &facts));
    }

    fn setattr(
        &self,
        _: &Request,
        file: INodeNo,
        _: Option<u32>,
        _: Option<u32>,
        _: Option<u32>,
        size: Option<u64>,
        _: Option<TimeOrNow>,
        modified: Option<TimeOrNow>,
        _: Option<SystemTime>,
        _: Option<FileHandle>,
        _: Option<SystemTime>,
        _: Option<SystemTime>,
        _: Option<SystemTime>,
        _: Option<BsdFileFlags>,
        _: bool,
        reply: ReplyAttr,
    ) {
        let changed = self.call(Call::Truncate, file, |daemon, tree| {
            let inode = tree.inode(file.0);
            inode.data.resize(size.map_or(inode.data.len(), index), 0);
            inode.modified = if let Some(TimeOrNow::SpecificTime(time)) = modified { time } else { SystemTime::now() };
            daemon.refresh(file.0);
            Ok(facts(daemon, tree, file.0))
        });
        answer!(reply, changed, |facts| reply.attr(&CACHED_FOR, &facts));
    }

    fn create(&self, _: &Request, folder: INodeNo, name: &OsStr, _: u32, _: u32, _: i32, _: bool, _: Owner, reply: ReplyCreate) {
        answer!(reply, self.make(folder, name, false), |(facts, open): (_, Option<u64>)| {
            reply.created(&CACHED_FOR, &facts, Generation(0), FileHandle(open.unwrap_or_default()), FopenFlags::FOPEN_KEEP_CACHE);
        });
    }

    fn mkdir(&self, _: &Request, folder: INodeNo, name: &OsStr, _: u32, _: u32, _: Owner, reply: ReplyEntry) {
        answer!(reply, self.make(folder, name, true), |(facts, _)| reply.entry(&CACHED_FOR, &facts, Generation(0)));
    }

    fn symlink(&self, _: &Request, folder: INodeNo, name: &OsStr, text: &Path, _: Owner, reply: ReplyEntry) {
        let made = self.call(Call::Create, folder, |daemon, tree| {
            let number = tree.create(folder.0, name, false)?;
            let link = tree.inode(number);
            (link.is_link, link.data) = (true, text.as_os_str().as_encoded_bytes().to_vec());
            daemon.note_name(tree, folder.0, name, number);
            Ok(facts(daemon, tree, number))
        });
        answer!(reply, made, |facts| reply.entry(&CACHED_FOR, &facts, Generation(0)));
    }

    fn readlink(&self, _: &Request, link: INodeNo, reply: ReplyData) {
        let text = self.call(Call::Read, link, |daemon, tree| Ok(daemon.view(tree, link.0).data));
        answer!(reply, text, |text: Vec<u8>| reply.data(&text));
    }

    fn unlink(&self, _: &Request, folder: INodeNo, name: &OsStr, reply: ReplyEmpty) {
        let done = self.call(Call::Unlink, folder, |daemon, tree| {
            daemon.forget_name(folder.0, name);
            tree.remove(folder.0, name)
        });
        answer!(reply, done, |()| reply.ok());
    }

    fn rmdir(&self, request: &Request, folder: INodeNo, name: &OsStr, reply: ReplyEmpty) {
        self.unlink(request, folder, name, reply);
    }

    fn rename(
        &self,
        _: &Request,
        from: INodeNo,
        old: &OsStr,
        to: INodeNo,
        new: &OsStr,
        flags: RenameFlags,
        _: Option<Owner>,
        reply: ReplyEmpty,
    ) {
        if !flags.is_empty() {
            return reply.error(Errno::EINVAL);
        }
        let done = self.call(Call::Rename, from, |daemon, tree| {
            daemon.forget_name(from.0, old);
            daemon.forget_name(to.0, new);
            tree.rename((from.0, old), (to.0, new))
        });
        answer!(reply, done, |()| reply.ok());
    }

    fn open(&self, _: &Request, file: INodeNo, _: OpenFlags, _: bool, reply: ReplyOpen) {
        let opened = self.call(Call::Open, file, |daemon, _| Ok(daemon.open(file.0)));
        answer!(reply, opened, |open| reply.opened(FileHandle(open), FopenFlags::FOPEN_KEEP_CACHE));
    }

    fn opendir(&self, request: &Request, folder: INodeNo, flags: OpenFlags, reply: ReplyOpen) {
        self.open(request, folder, flags, false, reply);
    }

    fn release(&self, _: &Request, _: INodeNo, open: FileHandle, _: OpenFlags, _: Option<LockOwner>, _: bool, reply: ReplyEmpty) {
        self.storage.state.lock().daemons[self.node].descriptors.remove(&open.0);
        reply.ok();
    }

    fn releasedir(&self, request: &Request, folder: INodeNo, open: FileHandle, flags: OpenFlags, reply: ReplyEmpty) {
        self.release(request, folder, open, flags, None, false, reply);
    }

    fn read(
        &self,
        _: &Request,
        file: INodeNo,
        _: FileHandle,
        offset: u64,
        size: u32,
        _: OpenFlags,
        _: Option<LockOwner>,
        reply: ReplyData,
    ) {
        let data = self.call(Call::Read, file, |daemon, tree| Ok(daemon.view(tree, file.0).data));
        let part = data.map(|data| data.into_iter().skip(index(offset)).take(size as usize).collect());
        answer!(reply, part, |part: Vec<u8>| reply.data(&part));
    }

    fn write(
        &self,
        _: &Request,
        file: INodeNo,
        open: FileHandle,
        offset: u64,
        bytes: &[u8],
        _: WriteFlags,
        _: OpenFlags,
        _: Option<LockOwner>,
        reply: ReplyWrite,
    ) {
        let done = self.call(Call::Write, file, |daemon, _| daemon.write(open.0, index(offset), bytes));
        answer!(reply, done, |()| reply.written(bytes.len().try_into().expect("the kernel counts in 32 bits")));
    }

    fn flush(&self, _: &Request, file: INodeNo, open: FileHandle, _: LockOwner, reply: ReplyEmpty) {
        self.hand_over(Call::Close, file, open, reply);
    }

    fn fsync(&self, _: &Request, file: INodeNo, open: FileHandle, _: bool, reply: ReplyEmpty) {
        self.hand_over(Call::Sync, file, open, reply);
    }

    fn fsyncdir(&self, _: &Request, folder: INodeNo, open: FileHandle, _: bool, reply: ReplyEmpty) {
        self.hand_over(Call::Sync, folder, open, reply);
    }

    /// The nodes only punch holes behind the end of a file. GlusterFS refuses that on a full volume.
    fn fallocate(&self, _: &Request, file: INodeNo, _: FileHandle, _: u64, _: u64, _: i32, reply: ReplyEmpty) {
        let done = self.call(Call::Punch, file, |daemon, tree| tree.need_room().map(|()| daemon.refresh(file.0)));
        answer!(reply, done, |()| reply.ok());
    }

    fn readdir(&self, _: &Request, folder: INodeNo, open: FileHandle, offset: u64, mut reply: ReplyDirectory) {
        let listed = self.call(Call::List, folder, |daemon, tree| {
            for (next, (name, number)) in (1..).zip(daemon.list(tree, open.0, offset == 0)?).skip(index(offset)) {
                if reply.add(INodeNo(number), next, kind(tree.inode(number)), name) {
                    break;
                }
            }
            Ok(())
        });
        answer!(reply, listed, |()| reply.ok());
    }

    fn statfs(&self, _: &Request, _: INodeNo, reply: ReplyStatfs) {
        // A quota can refuse a write although the file system reports room.
        reply.statfs(BLOCKS, BLOCKS, BLOCKS, BLOCKS, BLOCKS, BLOCK_BYTES, 255, BLOCK_BYTES);
    }

    fn getxattr(&self, _: &Request, file: INodeNo, name: &OsStr, size: u32, reply: ReplyXattr) {
        // The kernel asks for `security.capability` by itself, and not in each run.
        if !name.as_encoded_bytes().starts_with(b"user.") {
            return reply.error(Errno::ENODATA);
        }
        match self.call(Call::GetAttribute, file, |daemon, tree| Ok(daemon.attributes(tree, file.0)?.get(name).cloned())) {
            Ok(Some(value)) if size == 0 => reply.size(value.len().try_into().expect("attributes are small")),
            Ok(Some(value)) if value.len() > size as usize => reply.error(Errno::ERANGE),
            Ok(Some(value)) => reply.data(&value),
            Ok(None) => reply.error(Errno::ENODATA),
            Err(errno) => reply.error(errno),
        }
    }

    fn setxattr(&self, _: &Request, file: INodeNo, name: &OsStr, value: &[u8], flags: i32, _: u32, reply: ReplyEmpty) {
        let done = self.call(Call::SetAttribute, file, |daemon, tree| {
            // Without its note on a renamed file, a node shows the old name until the daemon's cache runs out. These caches never do.
            if tree.inode(file.0).caching == Caching::Kernel {
                tree.need_room()?;
            }
            let attributes = daemon.attributes(tree, file.0)?;
            if flags == XattrFlags::XATTR_CREATE.bits() && attributes.contains_key(name) {
                return Err(Errno::EEXIST);
            }
            attributes.insert(name.to_owned(), value.to_vec());
            Ok(())
        });
        answer!(reply, done, |()| reply.ok());
    }

    fn removexattr(&self, _: &Request, file: INodeNo, name: &OsStr, reply: ReplyEmpty) {
        let removed = self.call(Call::SetAttribute, file, |daemon, tree| Ok(daemon.attributes(tree, file.0)?.remove(name)));
        answer!(reply, removed.and_then(|value| value.ok_or(Errno::ENODATA)), |_| reply.ok());
    }
}
