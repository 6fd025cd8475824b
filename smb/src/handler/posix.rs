//! The information classes and the create context of the POSIX extensions (docs/links.md).

use files::posix::{FileType, InodeAttributes, SpecialKind};
use files::{Caller, Entry, ListRequest, Open, Permissions};
use identity::unix::{NOBODY, UnixId};

use super::query_directory::of_entry;
use crate::wire::info::directory::DirectoryEntry;
use crate::wire::info::list::List;
use crate::wire::posix::{PosixAttributes, PosixType};

/// S-1-0-0. Linux shows the owner from its mount options in its place.
pub(super) const NULL_SID: [u8; 12] = [1, 1, 0, 0, 0, 0, 0, 0, 0, 0, 0, 0];
/// The entries of a listing begin at multiples of this many bytes.
const ALIGNMENT: usize = 8;

fn has_unix_permissions(open: &Open) -> bool {
    open.share.config().permissions == Some(Permissions::Unix)
}

fn encoded(name: String, attributes: &InodeAttributes, has_unix_permissions: bool) -> (PosixAttributes, DirectoryEntry) {
    let InodeAttributes { id, file_type, uid, gid, mode, stat } = *attributes;
    // With Windows permissions, `NOBODY` stands for an owner without a number.
    let sid =
        |id: UnixId| if id.number() == NOBODY && !has_unix_permissions { NULL_SID.to_vec() } else { id.sid().as_bytes().to_vec() };
    let file_type = match file_type {
        FileType::File => PosixType::File,
        FileType::Folder => PosixType::Folder,
        FileType::Special(SpecialKind::Symlink) => PosixType::Symlink,
        FileType::Special(SpecialKind::Pipe) => PosixType::Pipe,
        FileType::Special(SpecialKind::Socket) => PosixType::Socket,
        FileType::Special(SpecialKind::Character(..)) => PosixType::Character,
        FileType::Special(SpecialKind::Block(..)) => PosixType::Block,
    };
    let (owner, group, entry) = (sid(UnixId::User(uid)), sid(UnixId::Group(gid)), of_entry(Entry { name, id, stat }));
    (PosixAttributes { links: stat.links, reparse_tag: entry.reparse_tag, file_type, mode, owner, group }, entry)
}

/// The attributes of an open file, in the two parts from which the wire's structures are made.
pub(super) async fn attributes(caller: &mut Caller<'_>, open: &Open) -> files::Result<(PosixAttributes, DirectoryEntry)> {
    Ok(encoded(String::new(), &open.unix_attributes(caller).await?, has_unix_permissions(open)))
}

/// The answer for statfs(2).
pub(super) async fn file_system(caller: &mut Caller<'_>, open: &Open, serial: u64) -> files::Result<Vec<u8>> {
    let ((space, _), [free_inodes, _, inodes]) = (open.space(caller).await?, open.inode_counts(caller).await?);
    let unit = u32::try_from(space.unit_bytes).unwrap_or(u32::MAX).to_le_bytes();
    let counts = [space.total_units, space.available_units, space.available_units, inodes, free_inodes, serial];
    Ok([&unit, &unit, counts.map(u64::to_le_bytes).as_flattened()].concat())
}

/// The next page of a listing, of at most `budget` bytes.
pub(super) async fn list(caller: &mut Caller<'_>, open: &Open, request: &ListRequest, budget: usize) -> files::Result<Vec<u8>> {
    let is_unix = has_unix_permissions(open);
    let push = move |page: &mut List, name, attributes: &InodeAttributes| {
        let (posix, entry) = encoded(name, attributes, is_unix);
        page.push(&posix.entry(&entry))
    };
    let mut page = open.list_for_posix(caller, request, List::new(ALIGNMENT, budget), push).await?;
    // All entries of a page may have gone while the node was reading their modes.
    while page.is_empty() {
        page = open.list_for_posix(caller, &ListRequest { single: request.single, ..ListRequest::default() }, page, push).await?;
    }
    Ok(page.finish())
}
