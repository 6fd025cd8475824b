//! Giving a file another name, or one more.

use std::fs::File;
use std::os::fd::AsFd;
use std::sync::atomic::Ordering;

use lease::FileId;
use rustix::fs::{AtFlags, RenameFlags, linkat, renameat, renameat_with, unlinkat};
use rustix::io::Errno;

use super::create::no_parent;
use super::directory::{self, Directory, OpenEntry};
use super::error::{Error, Result};
use super::handle::{Handle, Location};
use super::known::Changing;
use super::location::until_not_moved;
use super::mutation::Mutation;
use super::name::Name;
use super::path::SmbPath;
use super::stat::Kind;
use super::{hidden, identity};

/// Where a file is to be, and what is there.
struct Target<'a> {
    parent: Directory,
    above: Vec<Name>,
    name: &'a Name,
}

/// What has the name that a file is to get.
enum Occupant {
    /// Nothing.
    None,
    /// The file itself, under the very name that is given up, in another case.
    OtherCase,
    /// The file itself, under another of its names.
    Itself(Name),
    /// A file that may be replaced. It is open, so that it is known when its last name has gone.
    Other(Name, File, FileId),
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
        until_not_moved(|| {
            let target = self.target(path)?;
            let (source, old) = self.locate()?;
            let lock = lock_both(&source, &target.parent)?;
            let Some(inode) = self.inode_at(&source, &old)? else { return Ok(None) };
            let occupant = self.occupant(&target, Some((&source, &old)), replace)?;
            let (mount, is_free) = (self.volume.mount(), matches!(occupant, Occupant::None));
            mount.note_name(&self.file, Some((target.parent.id, target.name)))?;
            let renamed = lock.confirm().and_then(|()| self.rename_locked(&source, &old, &target, occupant));
            if let Err(error) = renamed {
                // The client gets the first error. A wrong note only makes other nodes list the folder.
                mount.note_name(&self.file, None).ok();
                return Err(error);
            }
            self.new_name.store(true, Ordering::Relaxed);
            source.removed(&old);
            target.parent.added(target.name, inode);
            if source.id != target.parent.id {
                mount.note_folder_changed(&source);
            }
            self.moved_to(target.location());
            self.volume.note_move(self.id, inode, &target.location());
            // Any other rename may have changed a third name.
            if is_free {
                lock.finish();
            }
            Ok(Some(()))
        })
    }

    fn rename_locked(&self, source: &Directory, old: &Name, target: &Target<'_>, occupant: Occupant) -> Result<()> {
        match occupant {
            Occupant::None => rename_to_free(source, old, target),
            Occupant::OtherCase => change_case(target, old),
            Occupant::Itself(_) if source.id == target.parent.id && old.as_str() == target.name.as_str() => Ok(()),
            // The host takes a rename onto another name of the same file for done; the client wants the old name gone.
            Occupant::Itself(other) => {
                unlinkat(source, old.on_host(), AtFlags::empty())?;
                change_case(target, &other)
            }
            Occupant::Other(..) if self.kind == Kind::Directory => Err(Error::AccessDenied),
            Occupant::Other(other, file, id) => {
                renameat(source, old.on_host(), &target.parent, other.on_host())?;
                self.volume.after_unlink(&file, id);
                change_case(target, &other)
            }
        }
    }

    /// Gives the file one more name (MS-FSA 2.1.5.15.7). `replace` is as for [`rename`](Handle::rename).
    ///
    /// # Errors
    /// [`Error::IsDirectory`], and as for [`rename`](Handle::rename).
    pub fn hard_link(&self, path: &SmbPath, replace: Option<FileId>) -> Result<()> {
        if self.kind == Kind::Directory {
            return Err(Error::IsDirectory);
        }
        until_not_moved(|| {
            let target = self.target(path)?;
            let (source, old) = self.locate()?;
            let lock = lock_both(&source, &target.parent)?;
            let Some(inode) = self.inode_at(&source, &old)? else { return Ok(None) };
            let occupant = self.occupant(&target, None, replace)?;
            lock.confirm()?;
            self.link_locked(&source, &old, &target, occupant, replace)?;
            target.parent.added(target.name, inode);
            Ok(Some(()))
        })
    }

    fn link_locked(
        &self,
        source: &Directory,
        old: &Name,
        target: &Target<'_>,
        occupant: Occupant,
        replace: Option<FileId>,
    ) -> Result<()> {
        let none = AtFlags::empty();
        match occupant {
            Occupant::None => linkat(source, old.on_host(), &target.parent, target.name.on_host(), none).map_err(no_parent),
            Occupant::Itself(_) if replace == Some(self.id) => Ok(()),
            Occupant::Itself(_) | Occupant::OtherCase => Err(Error::Exists),
            Occupant::Other(other, file, id) => {
                // A link is made only where nothing is; the rename is what replaces, and at once.
                let (hidden, temporary) = (self.volume.hidden(), hidden::unused_name());
                linkat(source, old.on_host(), hidden, &temporary, none)?;
                if let Err(errno) = renameat(hidden, &temporary, &target.parent, other.on_host()) {
                    unlinkat(hidden, &temporary, none)?;
                    return Err(errno.into());
                }
                self.volume.after_unlink(&file, id);
                change_case(target, &other)
            }
        }
    }

    fn target<'a>(&self, path: &'a SmbPath) -> Result<Target<'a>> {
        if path.stream().is_some() {
            return Err(Error::InvalidName);
        }
        let Some((name, above)) = path.names().split_last() else { return Err(Error::AccessDenied) };
        let (parent, above) = self.volume.directory(above)?;
        if parent.hides(name) {
            return Err(Error::AccessDenied);
        }
        Ok(Target { parent, above, name })
    }

    /// What has the new name. `source` is the name that is given up for it, if one is.
    fn occupant(&self, target: &Target<'_>, source: Option<(&Directory, &Name)>, replace: Option<FileId>) -> Result<Occupant> {
        if replace.is_some() {
            // A program on the host may have put another file there, which the rename would destroy.
            target.parent.forget_names();
        }
        let Some((name, facts)) = target.parent.find(target.name)? else {
            return target.parent.clear(target.name).map(|()| Occupant::None);
        };
        let id = self.volume.id_at(&target.parent, &name, &facts)?;
        if id == Some(self.id) {
            let same = source.is_some_and(|(parent, old)| parent.id == target.parent.id && *old == name);
            if same && name.as_str() != target.name.as_str() {
                return Ok(Occupant::OtherCase);
            }
            return if same || replace == Some(self.id) { Ok(Occupant::Itself(name)) } else { Err(Error::Exists) };
        }
        let Some(id) = id.filter(|id| replace == Some(*id)) else { return Err(Error::Exists) };
        let OpenEntry { fd, facts, .. } =
            directory::open_entry(&target.parent, &name, identity::file_type(&facts), self.volume.mount().refreshes_by_writing())?;
        if super::open::kind_of(&facts)? == Kind::Directory {
            return Err(Error::AccessDenied);
        }
        let file = File::from(fd);
        self.volume.before_unlink(&file, || self.volume.mount().refresh(&file))?;
        Ok(Occupant::Other(name, file, id))
    }
}

impl Target<'_> {
    fn location(&self) -> Location {
        let mut names = self.above.clone();
        names.push(self.name.clone());
        Location { parent: self.parent.id, names }
    }
}

/// The locks of the two folders of a rename or a link. The second is none if they are one folder.
pub(super) struct BothLocks<'a>(Changing<'a>, Option<Changing<'a>>);

impl BothLocks<'_> {
    fn finish(self) {
        self.0.finish();
        self.1.into_iter().for_each(Changing::finish);
    }

    /// Fails if the node may have lost either lock.
    pub(super) fn confirm(&self) -> Result<()> {
        self.0.confirm()?;
        self.1.as_ref().filter(|_| !Mutation::ConfirmsFirstLockOnly.is_on()).map_or(Ok(()), Changing::confirm)
    }
}

/// Locks both directories, or the one, in an order that all keep to.
pub(super) fn lock_both<'a>(one: &'a Directory, other: &'a Directory) -> Result<BothLocks<'a>> {
    Ok(match one.id.cmp(&other.id) {
        std::cmp::Ordering::Less => BothLocks(one.changing()?, Some(other.changing()?)),
        // The two are one directory, open twice: the second lock would wait for the first.
        std::cmp::Ordering::Equal => BothLocks(one.changing()?, None),
        std::cmp::Ordering::Greater => BothLocks(other.changing()?, Some(one.changing()?)),
    })
}

fn rename_to_free(source: &impl AsFd, old: &Name, target: &Target<'_>) -> Result<()> {
    let (old, new) = (old.on_host(), target.name.on_host());
    let done = match renameat_with(source, old, &target.parent, new, RenameFlags::NOREPLACE) {
        // Where the file system does not know this kind of rename, the lock alone keeps others from taking the name.
        Err(Errno::NOSYS | Errno::OPNOTSUPP | Errno::INVAL) => renameat(source, old, &target.parent, new),
        other => other,
    };
    match done {
        // A directory can not be moved into itself.
        Err(Errno::INVAL) => Err(Error::AccessDenied),
        other => other.map_err(no_parent),
    }
}

/// The name of what was replaced is there; the client may have written it in another case.
fn change_case(target: &Target<'_>, actual: &Name) -> Result<()> {
    if actual.as_str() == target.name.as_str() {
        return Ok(());
    }
    target.parent.clear(target.name)?;
    Ok(renameat(&target.parent, actual.on_host(), &target.parent, target.name.on_host())?)
}
