//! Giving a file another name, or one more.

use std::os::fd::AsFd;
use std::sync::Arc;
use std::sync::atomic::Ordering;

use lease::FileId;
use rustix::io::Errno;

use super::create::no_parent;
use super::directory::{Changing, Directory};
use super::location::until_not_moved;
use super::named::{ChangedFolders, Link, Named, Permit, permitted};
use super::remove::Unlinked;
use super::special::Special;
use super::walk::NameInFolder;
use crate::base::error::{Error, Result, if_found};
use crate::base::identity::{self, Inode};
use crate::base::name::Name;
use crate::base::path::SmbPath;
use crate::base::stat::{Kind, kind_of};
use crate::base::sys::{AtFlags, RenameFlags, Statx, linkat, renameat, renameat_with, unlinkat};
use crate::handle::Handle;
use crate::handle::host_file::HostFile;
use crate::mount::open_entry::{OpenEntry, open_entry};
use crate::mount::{Mount, hidden_folder};
use crate::volume::Volume;

/// A rename or a link, with the entries that the node has found for it.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Relocation {
    /// The name that the entry has.
    pub from: Link,
    /// The name that it gets.
    pub to: Link,
    /// The entry that has that name, and may lose it.
    pub replaces: Option<FileId>,
    /// A folder may replace an empty one, and a file a special file, and names may differ only by case, as in POSIX.
    pub posix: bool,
}

/// What has the name that a file is to get.
enum Occupant {
    /// Nothing.
    None,
    /// The file itself, under the very name that is given up, in another case.
    OtherCase,
    /// The file itself, under another of its names.
    Itself(Name),
    /// An entry that may be replaced.
    Other(Name, Replaced),
}

enum Replaced {
    /// It is open, so that it is known when its last name has gone.
    File(Unlinked),
    Special(Box<Special>),
}

impl Handle {
    /// Renames the file or directory (MS-FSA 2.1.5.15.12). Whoever looks finds it under the one name or the other.
    ///
    /// `replace` names the file that the new name may be taken from; its caller has made sure that it can go. A name that differs in
    /// case only is not taken.
    ///
    /// # Errors
    /// [`Error::Exists`] if the name is taken by another file than that; [`Error::AccessDenied`] if it is a directory's, if a directory
    /// would replace a file or come to lie in itself, and for the root; [`Error::PathNotFound`]; [`Error::NotFound`] if the file has
    /// no name any more.
    pub fn rename(&self, path: &SmbPath, replace: Option<FileId>) -> Result<()> {
        self.following(path, replace, |planned| self.volume.rename_exactly(Named::File(self), planned, &|| true))
    }

    /// Gives the file one more name (MS-FSA 2.1.5.15.7). `replace` is as for [`rename`](Handle::rename).
    ///
    /// # Errors
    /// [`Error::IsDirectory`], and as for [`rename`](Handle::rename).
    pub fn hard_link(&self, path: &SmbPath, replace: Option<FileId>) -> Result<()> {
        if self.kind == Kind::Directory {
            return Err(Error::IsDirectory);
        }
        self.following(path, replace, |planned| self.volume.link_exactly(Named::File(self), planned, &|| true))
    }

    /// Makes a change from the name that the file has now, wherever others move it meanwhile.
    fn following(
        &self,
        path: &SmbPath,
        replaces: Option<FileId>,
        change: impl Fn(&Relocation) -> Result<ChangedFolders>,
    ) -> Result<()> {
        until_not_moved(|| {
            let (_, above) = path.names().split_last().ok_or(Error::AccessDenied)?;
            let to = Link { folder: self.volume.directory(above)?.folder.id, path: path.clone() };
            let planned = Relocation { from: self.present_link()?, to, replaces, posix: false };
            if_found(change(&planned).map(drop))
        })
    }

    /// The name that the file has now.
    pub fn present_link(&self) -> Result<Link> {
        self.locate().map(|_| Named::File(self).link())
    }

    /// The file's name as the node has cached it. A rename or a link with a wrong name fails, and
    /// drops that cache.
    pub fn cached_link(&self) -> Result<Link> {
        self.locate_as_cached().map(|_| Named::File(self).link())
    }
}

impl Volume {
    /// Renames an entry with one system call, if both names still lead to the entries that the caller has found.
    ///
    /// # Errors
    /// [`Error::NotFound`], [`Error::PathNotFound`] or [`Error::Exists`] if they do not; and as [`Handle::rename`].
    pub fn rename_exactly(&self, entry: Named<'_>, planned: &Relocation, permit: Permit<'_>) -> Result<ChangedFolders> {
        let (NameInFolder { parent: source, name: old, .. }, target) = self.both_ends(planned)?;
        let lock = lock_both(&source, &target.parent)?;
        let inode = Inode::of(&entry.check_at(&source, old)?);
        let occupant = self.occupant(entry, &target, Some((&source, old)), planned)?;
        let mount = self.mount();
        let changes_only_both_names = match &occupant {
            Occupant::None => true,
            Occupant::Other(name, _) => name == target.name,
            Occupant::OtherCase | Occupant::Itself(_) => false,
        };
        let note = |place| if let Named::File(handle) = entry { mount.note_name(&handle.file, place) } else { Ok(()) };
        note(Some((target.parent.id, target.name)))?;
        let renamed =
            lock.confirm().and_then(|()| permitted(permit)).and_then(|()| self.rename_locked(&source, old, &target, occupant));
        if let Err(error) = renamed {
            // The client gets the first error. A wrong note only makes other nodes list the folder.
            note(None).ok();
            return Err(error);
        }
        source.removed(old);
        target.parent.added(target.name, inode);
        if source.id != target.parent.id {
            mount.note_folder_changed(&source);
        }
        if let Named::File(handle) = entry {
            handle.new_name.store(true, Ordering::Relaxed);
            handle.moved_to(target.location());
        }
        self.note_move(entry.id(), entry.kind(), inode.number, &target.location());
        // Any other rename may have changed a third name.
        if changes_only_both_names {
            lock.finish();
        }
        Ok(ChangedFolders::of(&[&target.parent, &source]))
    }

    fn rename_locked(&self, source: &Directory, old: &Name, target: &NameInFolder<'_>, occupant: Occupant) -> Result<()> {
        match occupant {
            Occupant::None => rename_to_free(self.mount(), source, old, target),
            Occupant::OtherCase => change_case(target, old),
            Occupant::Itself(_) if source.id == target.parent.id && old.as_str() == target.name.as_str() => Ok(()),
            // The host takes a rename onto another name of the same file for done; the client wants the old name gone.
            Occupant::Itself(other) => {
                unlinkat(source, old.on_host(), AtFlags::empty())?;
                change_case(target, &other)
            }
            Occupant::Other(other, replaced) => {
                renameat(source, old.on_host(), &target.parent, other.on_host())?;
                self.after_replacing(&replaced);
                change_case(target, &other)
            }
        }
    }

    /// Gives an entry one more name, as [`rename_exactly`](Volume::rename_exactly) renames it.
    pub fn link_exactly(&self, entry: Named<'_>, planned: &Relocation, permit: Permit<'_>) -> Result<ChangedFolders> {
        let (NameInFolder { parent: source, name: old, .. }, target) = self.both_ends(planned)?;
        let lock = lock_both(&source, &target.parent)?;
        let inode = Inode::of(&entry.check_at(&source, old)?);
        let occupant = self.occupant(entry, &target, None, planned)?;
        lock.confirm().and_then(|()| permitted(permit))?;
        let none = AtFlags::empty();
        match occupant {
            Occupant::None => linkat(&source, old.on_host(), &target.parent, target.name.on_host(), none).map_err(no_parent)?,
            Occupant::Itself(_) | Occupant::OtherCase => {}
            Occupant::Other(other, replaced) => {
                // A link is made only where nothing is; the rename is what replaces, and at once.
                let (hidden, temporary) = (self.hidden(), hidden_folder::unused_name());
                linkat(&source, old.on_host(), hidden, &temporary, none)?;
                if let Err(errno) = renameat(hidden, &temporary, &target.parent, other.on_host()) {
                    unlinkat(hidden, &temporary, none)?;
                    return Err(errno.into());
                }
                self.after_replacing(&replaced);
                change_case(&target, &other)?;
            }
        }
        target.parent.added(target.name, inode);
        Ok(ChangedFolders::of(&[&target.parent]))
    }

    fn after_replacing(&self, replaced: &Replaced) {
        match replaced {
            Replaced::File(file) => self.tidy_after_unlink(file),
            Replaced::Special(special) => self.after_unlink_special(special),
        }
    }

    /// The folder and the name that an entry has, and those that it is to get.
    fn both_ends<'a>(&self, Relocation { from, to, .. }: &'a Relocation) -> Result<(NameInFolder<'a>, NameInFolder<'a>)> {
        if to.path.stream().is_some() {
            return Err(Error::InvalidName);
        }
        let target = self.folder_of(to)?;
        if target.parent.hides(target.name) {
            return Err(Error::AccessDenied);
        }
        let source = self.folder_of(from).map_err(|error| if error == Error::PathNotFound { Error::NotFound } else { error })?;
        Ok((source, target))
    }

    /// The entry that has the new name. `source` is the name that is given up for it, if one is.
    fn occupant(
        &self,
        entry: Named<'_>,
        target: &NameInFolder<'_>,
        source: Option<(&Directory, &Name)>,
        planned: &Relocation,
    ) -> Result<Occupant> {
        let Some((name, facts)) = target.occupant(planned)? else { return Ok(Occupant::None) };
        let special = if planned.posix { Special::of_entry(&target.parent, &[], &name, &facts)? } else { None };
        let id = special.as_ref().map_or_else(|| self.id_at(&target.parent, &name, &facts), |special| Ok(Some(special.id)))?;
        if id == Some(entry.id()) {
            let same = source.is_some_and(|(parent, old)| parent.id == target.parent.id && *old == name);
            if same && name.as_str() != target.name.as_str() {
                return Ok(Occupant::OtherCase);
            }
            // A rename onto another name of the same file needs no leave to replace (MS-FSA 2.1.5.15.12).
            let is_allowed = same || !planned.posix && (source.is_some() || planned.replaces == id);
            return if is_allowed { Ok(Occupant::Itself(name)) } else { Err(Error::Exists) };
        }
        let Some(id) = id.filter(|id| planned.replaces == Some(*id)) else { return Err(Error::Exists) };
        if let Some(special) = special {
            return Ok(Occupant::Other(name, Replaced::Special(Box::new(special))));
        }
        let OpenEntry { fd, facts, .. } =
            open_entry(&target.parent, &name, identity::file_type(&facts), self.mount().refreshes_by_writing())?;
        let kind = kind_of(&facts)?;
        if !planned.posix && [kind, entry.kind()].contains(&Kind::Directory) {
            return Err(Error::AccessDenied);
        }
        let file = Arc::new(HostFile::new(fd, self));
        self.before_unlink(&file, || self.mount().refresh(&file))?;
        Ok(Occupant::Other(name, Replaced::File(Unlinked { file, id, kind, links: facts.stx_nlink })))
    }
}

impl NameInFolder<'_> {
    /// Returns the entry that has the target name. If the name is free, this drops the mount's cached
    /// entry for it.
    fn occupant(&self, planned: &Relocation) -> Result<Option<(Name, Statx)>> {
        let NameInFolder { parent, name, .. } = self;
        if planned.posix || planned.replaces.is_some() {
            // A program on the host may have put another file there, which the rename would destroy.
            match parent.entry_now(name) {
                Ok(facts) => return Ok(Some(((*name).clone(), facts))),
                Err(Error::NotFound) if planned.posix => return parent.clear(name).map(|()| None),
                Err(Error::NotFound) => parent.forget_names(),
                Err(error) => return Err(error),
            }
        }
        let found = parent.find(name)?;
        if found.is_none() {
            parent.clear(name)?;
            parent.check_still_free(name)?;
        }
        Ok(found)
    }
}

/// The locks of the two folders of a rename or a link. The second is none if they are one folder.
struct BothLocks<'a>(Changing<'a>, Option<Changing<'a>>);

impl BothLocks<'_> {
    fn finish(self) {
        self.0.finish();
        self.1.into_iter().for_each(Changing::finish);
    }

    /// Fails if the node may have lost either lock.
    fn confirm(&self) -> Result<()> {
        self.0.confirm()?;
        self.1.as_ref().map_or(Ok(()), Changing::confirm)
    }
}

/// Locks both directories, or the one, in an order that all keep to.
fn lock_both<'a>(one: &'a Directory, other: &'a Directory) -> Result<BothLocks<'a>> {
    Ok(match one.id.cmp(&other.id) {
        std::cmp::Ordering::Less => BothLocks(one.changing()?, Some(other.changing()?)),
        // The two are one directory, open twice: the second lock would wait for the first.
        std::cmp::Ordering::Equal => BothLocks(one.changing()?, None),
        std::cmp::Ordering::Greater => BothLocks(other.changing()?, Some(one.changing()?)),
    })
}

fn rename_to_free(mount: &Mount, source: &impl AsFd, old: &Name, target: &NameInFolder<'_>) -> Result<()> {
    let (old, new) = (old.on_host(), target.name.on_host());
    let tried = (!mount.lacks_noreplace()).then(|| renameat_with(source, old, &target.parent, new, RenameFlags::NOREPLACE));
    let done = match tried.unwrap_or(Err(Errno::NOSYS)) {
        // Where the file system does not know this kind of rename, the lock alone keeps others from taking the name.
        Err(Errno::NOSYS | Errno::OPNOTSUPP | Errno::INVAL) => {
            renameat(source, old, &target.parent, new).inspect(|()| mount.note_lacks_noreplace())
        }
        other => other,
    };
    match done {
        // A directory can not be moved into itself.
        Err(Errno::INVAL) => Err(Error::AccessDenied),
        other => other.map_err(no_parent),
    }
}

/// The name of what was replaced is there; the client may have written it in another case.
fn change_case(target: &NameInFolder<'_>, actual: &Name) -> Result<()> {
    if actual.as_str() == target.name.as_str() {
        return Ok(());
    }
    target.parent.clear(target.name)?;
    Ok(renameat(&target.parent, actual.on_host(), &target.parent, target.name.on_host())?)
}
