//! FileRenameInformation (MS-FSA 2.1.5.15.12).

use std::sync::Arc;
use std::time::Instant;

use lease::{FileId, FileKey, Folder, Operation};
use smb_files::{self as files, Attributes, Kind, SmbPath};

use super::stream;
use crate::connection::Context;
use crate::handler::{names, operate};
use crate::notify::Event;
use crate::ntstatus::of_file;
use crate::open::Open;
use crate::security::{self, Token};
use crate::share::shortly_if;
use crate::wire::NtStatus;
use crate::wire::create::AccessMask;
use crate::wire::info::set::Rename;

/// Where a file is to be, and what has the name.
pub(super) struct Target {
    pub(super) path: SmbPath,
    /// The directory that it will lie in.
    pub(super) parent: FileId,
    /// The file that gives way.
    pub(super) replaces: Option<FileId>,
}

pub(super) async fn rename(context: &mut Context, open: &Arc<Open>, asked: &Rename) -> Result<(), NtStatus> {
    if open.handle.stream_name().is_some() {
        return stream::rename(context, open, asked).await;
    }
    if asked.name.starts_with(':') {
        // The unnamed stream stays where it is: a file has no other place for its data.
        return Err(NtStatus::NOT_SUPPORTED);
    }
    let target = find(context, open, asked).await?;
    let Target { path, parent, replaces } = target;
    let operation = Operation::Rename { name: Arc::from(path.to_string()), parent: Some(parent), replaces };
    let (new, left) = (path.clone(), open.handle.parent());
    if let Some(file) = replaces {
        context.connection.life.tell_looks_at(&FileKey { file, stream: None, ..open.key.clone() }).await;
    }
    if open.handle.kind() == Kind::Directory {
        context.connection.life.tell_all_looks().await;
    }
    context.connection.life.prepare_rename(open.id, Folder::beside(&open.key, parent), replaces).await;
    let asked = Instant::now();
    operate::ask(context, open, &operation).await?;
    let renamed = operate::make(context, open, &operation, asked, move |handle| {
        let old = handle.path();
        if handle.parent() != parent {
            security::take_along(handle)?;
        }
        handle.rename(&path, replaces)?;
        Ok(old)
    });
    let old = match renamed.await {
        Ok(old) => old,
        Err(status) => {
            // The table has it under the new name already: it hears what it is called now.
            let name = open.handle.table_path();
            let back = Operation::Rename { name, parent: Some(open.handle.parent()), replaces: None };
            operate::ask(context, open, &back).await.ok();
            return Err(status);
        }
    };
    if left != parent {
        // For the table it lies in the new directory since the first question. Who was shown it in the old one since then hears of it so.
        operate::settle(context, open, &Operation::Link { parent: Some(left) }).await?;
    }
    let changes = &open.share.changes;
    let kind = open.handle.kind();
    if kind == Kind::Directory {
        changes.moved(old.clone(), new.clone());
    }
    changes.tell(&Event::renamed(kind, old, new));
    Ok(())
}

/// Looks at the new name. It must lie where the client may make such a file, and what has it must be a file that may go, and that the client wants
/// to go.
pub(super) async fn find(context: &Context, open: &Arc<Open>, asked: &Rename) -> Result<Target, NtStatus> {
    if asked.root_directory != 0 {
        return Err(NtStatus::INVALID_PARAMETER);
    }
    let path = names::path(&asked.name)?;
    if path.stream().is_some() || path.is_root() {
        return Err(NtStatus::INVALID_PARAMETER);
    }
    context.connection.life.follow_rename(open).await;
    let token = context.session()?.token();
    let (open, replace) = (Arc::clone(open), asked.replace_if_exists);
    // A directory is searched for paths that would become too long.
    let (volume, short) = (open.share.volume.clone(), open.handle.kind() == Kind::File);
    let known = shortly_if(short, &volume, move || {
        let looked = open.share.volume.lookup(&path)?;
        may_put(&token, &open, (&path, &looked), replace)?;
        open.handle.check_move(&path)?;
        Ok((open, path, looked))
    });
    let (open, path, looked) = known.await.map_err(of_file)?;
    let replaces = match looked.found {
        None => None,
        // Another name, or another case of its own: nothing of anybody's goes.
        Some(found) if found.id == open.key.file => None,
        Some(_) if !replace => return Err(NtStatus::OBJECT_NAME_COLLISION),
        Some(found) => Some(replaceable(&found)?),
    };
    Ok(Target { path, parent: looked.parent, replaces })
}

/// Checks whether the client may put the file there (MS-FSA 2.1.5.15.7, 2.1.5.15.12): access lists have to allow it, and a folder that gives way has to be
/// empty. If it is not, the client is told so, as by Samba: after "access denied" people would look for an access list.
fn may_put(token: &Token, open: &Open, (path, looked): (&SmbPath, &files::Lookup), replace: bool) -> files::Result<()> {
    let (share, volume, kind) = (&open.share.config, &open.share.volume, open.handle.kind());
    if !security::may_add(share, token, &looked.folders, kind) {
        return Err(files::Error::AccessDenied);
    }
    if replace && looked.found.as_ref().is_some_and(|found| found.id != open.key.file) {
        let target = volume.open_existing(path)?;
        if target.is_through_symlink() || !security::allowed(share, token, &target, target.above())?.contains(AccessMask::DELETE) {
            return Err(files::Error::AccessDenied);
        }
        if (kind, target.kind()) == (Kind::Directory, Kind::Directory) && !target.is_empty()? {
            return Err(files::Error::NotEmpty);
        }
    }
    Ok(())
}

/// A directory gives way to nobody, and neither does what is read only (MS-FSA 2.1.5.15.12).
fn replaceable(found: &files::Found) -> Result<FileId, NtStatus> {
    let kept = found.stat.kind == Kind::Directory || found.stat.attributes.contains(Attributes::READONLY);
    if kept { Err(NtStatus::ACCESS_DENIED) } else { Ok(found.id) }
}
