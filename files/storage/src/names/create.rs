//! Making files and directories.

use rustix::io::Errno;
use rustix::process::Gid;

use super::directory::{Changing, Directory};
use super::named::Announce;
use super::walk::NameInFolder;
use crate::base::attributes::Attributes;
use crate::base::error::{Error, Result};
use crate::base::formats::bundle::{BUNDLED_DESCRIPTOR_BYTES_MAX, Bundle};
use crate::base::formats::record::Record;
use crate::base::formats::unix_rights::{
    OWNER_EXECUTES, UnixChange, UnixRights, chmod_keeps_setgid, inherited_setgid, looks_unfinished, unfinished_mode,
};
use crate::base::identity::{self, Inode};
use crate::base::location::Location;
use crate::base::name::{Case, Name};
use crate::base::path::{SmbPath, StreamPart};
use crate::base::stat::{Kind, time_of};
use crate::base::sys::{AtFlags, Mode, OFlags, mkdirat, openat, renameat, unlinkat};
use crate::base::threads::user_ids::FileIds;
use crate::handle::Handle;
use crate::handle::first_look::{FirstLook, JustOpened};
use crate::mount::folder::open_directory;
use crate::mount::open_entry::OpenEntry;
use crate::volume::Volume;
use crate::volume::metadata::acl_mark;
use crate::volume::metadata::records::Extra;

/// The name of a folder while a node gives it its permissions. The node holds the lock of the folder above, so one name is enough.
const UNFINISHED: &str = ".tenure-new-folder";

/// The permissions of a file that is about to be made.
#[derive(Debug, Clone)]
pub struct NewFile {
    /// The mode for open(2) and mkdir(2), which the umask or the folder's default ACL then limits.
    pub mode: u32,
    /// Without Unix permissions, only the descriptor counts.
    pub rights: UnixChange,
    /// Without its `rights`, the file may be open to users whom they refuse.
    pub relies_on_rights: bool,
}

/// A file, folder or stream that a client's request is about to make.
#[derive(Debug, Clone, Copy)]
pub struct NewEntry<'a> {
    /// File or folder. A stream is a file.
    pub kind: Kind,
    /// The attributes that the client asks for.
    pub attributes: Attributes,
    /// With `Case::Ignored`, the creation fails if the name exists in another case.
    pub case: Case,
    /// See [`Extra::Maker`]. A stream gets none.
    pub maker: Option<[u8; 16]>,
    /// The Unix groups of the user who makes it.
    pub groups: &'a [u32],
}

impl NewFile {
    /// A file with the `permissions` that this volume gives for another.
    pub fn like(volume: &Volume, kind: Kind, permissions: &[u8]) -> NewFile {
        if !volume.is_unix() {
            return NewFile::with_descriptor(kind, permissions.to_vec());
        }
        NewFile { mode: 0o700, rights: UnixChange::to(UnixRights::decode(permissions)), relies_on_rights: true }
    }

    /// A file of the node's user with this security descriptor.
    pub fn with_descriptor(kind: Kind, descriptor: Vec<u8>) -> NewFile {
        let mode = if kind == Kind::File { 0o666 } else { 0o777 };
        NewFile { mode, relies_on_rights: !descriptor.is_empty(), rights: UnixChange { descriptor, ..UnixChange::default() } }
    }
}

impl Volume {
    /// Makes what was not there: a file, a directory, or a named stream of either. Of several who try, in any process and whatever
    /// case they write the name in, one succeeds.
    ///
    /// A new file is ARCHIVE besides the attributes asked for (MS-FSA 2.1.5.1.1); those of a stream are its file's.
    ///
    /// # Errors
    /// [`Error::Exists`] if the name is taken, by whatever; [`Error::PathNotFound`]; [`Error::NotFound`] if the path is of a stream
    /// whose file is not there; [`Error::NotDirectory`] for a stream that is to be a directory.
    pub fn create_new(&self, path: &SmbPath, kind: Kind, attributes: Attributes) -> Result<Handle> {
        self.create_with(path, kind, attributes, |_| Ok(Vec::new()))
    }

    /// The same, with a security descriptor that depends on the directories above: `descriptor` is given what is kept with each, from the root of
    /// the share on, and says what is to be kept with the new file, or why there is to be none. A stream has that of its file.
    ///
    /// # Errors
    /// Those of `descriptor`, and as [`create_new`](Volume::create_new).
    pub fn create_with(
        &self,
        path: &SmbPath,
        kind: Kind,
        attributes: Attributes,
        descriptor: impl FnOnce(&[Vec<u8>]) -> Result<Vec<u8>>,
    ) -> Result<Handle> {
        self.create_as(path, kind, attributes, |above| Ok(NewFile::with_descriptor(kind, descriptor(above)?)))
    }

    /// Creates it with the permissions that `permissions` derives from those of the directories above.
    pub fn create_as(
        &self,
        path: &SmbPath,
        kind: Kind,
        attributes: Attributes,
        permissions: impl FnOnce(&[Vec<u8>]) -> Result<NewFile>,
    ) -> Result<Handle> {
        let new = NewEntry { kind, attributes, case: Case::Ignored, maker: None, groups: &[] };
        self.create_announced(path, new, &|_| true, permissions).map(JustOpened::into_handle)
    }

    /// Creates it only if the lease table knows the folder. If the node is lost before it has reported the file, the table then breaks the folder's leases.
    ///
    /// # Errors
    /// [`Error::Unavailable`] if the table does not know the folder yet, and as [`create_with`](Volume::create_with).
    pub fn create_announced(
        &self,
        path: &SmbPath,
        new: NewEntry<'_>,
        announce: Announce<'_>,
        permissions: impl FnOnce(&[Vec<u8>]) -> Result<NewFile>,
    ) -> Result<JustOpened> {
        let NewEntry { kind, case, .. } = new;
        self.check_length(path)?;
        match (path.stream(), kind) {
            (Some(_), Kind::Directory) => return Err(Error::NotDirectory),
            (Some(StreamPart::Named(name)), Kind::File) => {
                return self.open_existing(&path.base())?.create_stream(name).map(JustOpened);
            }
            (Some(StreamPart::Data) | None, _) => {}
        }
        let NameInFolder { mut parent, above: mut names, name } = self.parent_of(path, true)?.ok_or(Error::Exists)?;
        if parent.hides(name) {
            return Err(Error::AccessDenied);
        }
        let above = std::mem::take(&mut parent.descriptors);
        names.push(name.clone());
        // Short names and symbolic links make a path longer than the client has said it.
        self.check_length(&SmbPath::of_names(names.clone(), None))?;
        let lock = self.lock_announced(&parent, announce)?;
        if parent.taken_by(name, case)?.is_some() {
            return Err(Error::Exists);
        }
        let permissions = permissions(&above)?;
        let asked_mode = permissions.mode & 0o777;
        let is_marked = self.marks_unfinished_files() && (kind == Kind::File || chmod_keeps_setgid(|| identity::facts(&parent))?);
        let first_mode = if is_marked { unfinished_mode(asked_mode) } else { asked_mode };
        let owner = self.owner_at_creation(new, &permissions.rights);
        let attempt = || {
            lock.confirm()?;
            make_entry_as(owner.as_ref(), || make_entry(&parent, name, kind, Mode::from_raw_mode(first_mode)))
        };
        let opened = match attempt() {
            // The mount may still have an entry that another node has removed.
            Err(Error::Exists) => parent.clear(name).and_then(|()| attempt()),
            opened => opened,
        }?;
        parent.added(name, Inode::of(&opened.facts));
        let made = self.finish_new(opened, new, &permissions, Location { parent: parent.id, names });
        let made = made.map(|handle| JustOpened(Handle { above, new_name: true.into(), ..handle }));
        if made.is_err() {
            // Without what was asked for it was not made. It is empty, and nobody was told of it.
            let flags = if kind == Kind::Directory { AtFlags::REMOVEDIR } else { AtFlags::empty() };
            lock.confirm()?;
            unlinkat(&parent, name.on_host(), flags)?;
        } else {
            lock.finish();
        }
        made
    }

    /// Makes a folder that has its permissions from the moment at which it has its name, even if the node dies meanwhile.
    ///
    /// # Errors
    /// As for [`create_announced`](Volume::create_announced). It follows no symbolic link.
    pub fn create_whole_folder(
        &self,
        path: &SmbPath,
        (attributes, new): (Attributes, &NewFile),
        announce: Announce<'_>,
    ) -> Result<()> {
        self.check_length(path)?;
        let NameInFolder { parent, above: names, name } = self.parent_of(path, false)?.ok_or(Error::Exists)?;
        if parent.hides(name) {
            return Err(Error::AccessDenied);
        }
        let (lock, unfinished) = (self.lock_announced(&parent, announce)?, Name::file(UNFINISHED)?);
        if parent.find(name)?.is_some() {
            return Err(Error::Exists);
        }
        // A node has died here, or this mount still has the name from an earlier folder.
        match parent.entry_now(&unfinished) {
            Err(Error::NotFound) => parent.clear(&unfinished)?,
            left => left.and_then(|_| Ok(unlinkat(&parent, UNFINISHED, AtFlags::REMOVEDIR)?))?,
        }
        lock.confirm()?;
        let opened = make_entry(&parent, &unfinished, Kind::Directory, Mode::from_raw_mode(new.mode & 0o777))?;
        let (inode, place) =
            (Inode::of(&opened.facts), Location { parent: parent.id, names: [names, vec![name.clone()]].concat() });
        let folder = NewEntry { kind: Kind::Directory, attributes, case: Case::Ignored, maker: None, groups: &[] };
        let made = self.finish_new(opened, folder, new, place).and_then(|_| {
            parent.clear(name).and_then(|()| lock.confirm())?;
            Ok(renameat(&parent, UNFINISHED, &parent, name.on_host())?)
        });
        if made.is_err() {
            lock.confirm()?;
            unlinkat(&parent, UNFINISHED, AtFlags::REMOVEDIR)?;
            return made;
        }
        parent.added(name, inode);
        lock.finish();
        Ok(())
    }

    /// Returns the owner's ids if the node has to create the entry with them, because a power cut
    /// could undo a later chown.
    fn owner_at_creation(&self, new: NewEntry<'_>, rights: &UnixChange) -> Option<FileIds> {
        if !self.is_unix() || !self.mount().caches_permissions_of(new.kind) {
            return None;
        }
        let groups = new.groups.iter().copied().map(Gid::from_raw).collect();
        Some(FileIds { uid: rights.uid?, gid: rights.gid?, groups })
    }

    /// Gives a new entry its id, attributes and permissions.
    fn finish_new(&self, opened: OpenEntry, new: NewEntry<'_>, permissions: &NewFile, place: Location) -> Result<Handle> {
        let (facts, kind) = (opened.facts, new.kind);
        if !self.is_unix() && facts.stx_uid == 0 {
            crate::mount::former_user::hand_over(&opened.fd, self.hidden())?;
        }
        let rights = &permissions.rights;
        let usual = Record { attributes: Attributes::of_new(kind), ..Record::default() };
        // The mounts of a cluster file system have no time of birth, or not the same. With Unix
        // permissions, a file without a record is the host's.
        let created = (self.mount().is_remote() || self.is_unix()).then(|| time_of(facts.stx_mtime));
        let record = Record { attributes: new.attributes.stored() | usual.attributes, created, ..usual };
        let descriptor = (!self.is_unix()).then(|| rights.descriptor.clone());
        let bundle = self.makes_bundles().then(|| {
            let fits = |bytes: &Vec<u8>| kind == Kind::File && bytes.len() <= BUNDLED_DESCRIPTOR_BYTES_MAX;
            Bundle { record, maker: new.maker, descriptor: descriptor.clone().filter(fits) }
        });
        let (id, bundle) = self.id_of_new(&opened, bundle)?;
        let handle = Handle::with_id(self.clone(), opened, id, kind, place);
        // The maker's mark and the record precede the descriptor and the mode, because the nodes
        // keep an entry that has its ACL or its mode when its maker is lost.
        if let Some(maker) = new.maker.filter(|_| bundle.is_none())
            && let Err(error) = handle.set_extra(Extra::Maker, &maker)
        {
            tracing::debug!(path = %handle.path(), %error, "cannot store the CreateGuid; a replay after failover may say the file existed");
        }
        if bundle.is_none() && record != usual {
            self.write_record(&handle.file, id, &record)?;
        }
        if !self.is_unix() && bundle.as_ref().is_none_or(|bundle| bundle.descriptor.is_none()) {
            handle.set_first_descriptor(&rights.descriptor)?;
        }
        // The umask or a default ACL has limited the mode that the request has asked for.
        let limited_mode = (u32::from(facts.stx_mode) | OWNER_EXECUTES) & permissions.mode & 0o777;
        let limited_mode = limited_mode | inherited_setgid(&facts);
        // Some file systems drop the sticky bit. A folder there still has to get its owner's right
        // to execute.
        let lacks_execute = kind == Kind::Directory && limited_mode & !u32::from(facts.stx_mode) & OWNER_EXECUTES != 0;
        match (self.is_unix(), looks_unfinished(&facts) || lacks_execute && self.marks_unfinished_files()) {
            (true, true) => handle.finish_with_rights(rights, &facts, limited_mode)?,
            (true, false) => handle.apply(rights, &facts, true)?,
            (false, true) => acl_mark::set_first_mode(&handle.file, &facts, limited_mode, &rights.descriptor)?,
            (false, false) => self.add_acl_mark(&handle.file, &rights.descriptor)?,
        }
        // A power cut could otherwise leave the file with its data, and without its ACL or owner.
        let has_new_owner = rights.uid.is_some_and(|uid| uid != facts.stx_uid);
        if (permissions.relies_on_rights || has_new_owner) && self.mount().caches_permissions_of(kind) {
            handle.flush_with_attributes()?;
        }
        let first_look = Some(Box::new(FirstLook::of_new(&facts, record, descriptor)));
        Ok(Handle { first_look, looked_unfinished: false, ..handle })
    }

    /// Locks a folder for a new entry. Where the lock comes from the table, it shares a log entry with the announcement.
    fn lock_announced<'a>(&self, folder: &'a Directory, announce: Announce<'_>) -> Result<Changing<'a>> {
        if !announce(folder.id) && !self.mount().locks_in_table() {
            return Err(Error::Unavailable);
        }
        let lock = folder.changing()?;
        if announce(folder.id) {
            return Ok(lock);
        }
        lock.finish();
        Err(Error::Unavailable)
    }
}

/// Runs `make` with the owner's ids. Without an owner, or after a refusal, it uses the node's ids.
///
/// The node has checked the user's rights already. The storage can still refuse the owner, for
/// example if only a stored Windows ACL gives the right.
fn make_entry_as(owner: Option<&FileIds>, make: impl Fn() -> Result<OpenEntry>) -> Result<OpenEntry> {
    match owner.and_then(|owner| owner.run(&make)) {
        None | Some(Err(Error::AccessDenied)) => make(),
        Some(result) => result,
    }
}

fn make_entry(parent: &Directory, name: &Name, kind: Kind, mode: Mode) -> Result<OpenEntry> {
    let fd = match kind {
        Kind::File => {
            let flags = OFlags::RDWR | OFlags::CREATE | OFlags::EXCL | OFlags::NOFOLLOW | OFlags::CLOEXEC;
            openat(parent, name.on_host(), flags, mode).map_err(no_parent)?
        }
        Kind::Directory => {
            mkdirat(parent, name.on_host(), mode).map_err(no_parent)?;
            open_directory(parent, name.on_host())?
        }
    };
    OpenEntry::new(fd, true)
}

/// Where a name is given, one thing alone can be missing: the directory, which was removed while it was open here.
pub(crate) fn no_parent(errno: Errno) -> Error {
    if errno == Errno::NOENT { Error::PathNotFound } else { errno.into() }
}
