//! Converts the metadata of a share's files from Samba's formats and back, and restores streams.
//! Both run in a command on the host, beside the nodes.

use std::os::unix::ffi::OsStrExt as _;
use std::path::Path;
use std::sync::Arc;

use policy::{ShareSpec, is_variable};
pub use storage::samba::Formats;
use storage::samba::{Backup, FileUser, ForSamba, Visited};
use storage::{Abilities, History, Name, Setting, SmbPath, Volume};

use super::{extended, security};

/// The direction of a conversion.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Direction {
    /// From Samba's formats.
    FromSamba,
    /// To Samba's formats. With true, the files then lose the attributes of the nodes.
    ToSamba(bool),
}

/// Converts all files of a share. `note` gets the path of each, and true if something was converted. It blocks.
///
/// # Errors
/// A sentence that says why the share's folder cannot be used.
pub fn convert(
    share: &ShareSpec,
    formats: Formats,
    direction: Direction,
    note: &mut dyn FnMut(&Path, storage::Result<bool>),
) -> Result<(), String> {
    let (volume, unusable) = (open_volume(share)?, |error| why_unusable(share, error));
    let top: storage::Result<Vec<Name>> =
        share.top.iter().take_while(|name| !is_variable(name)).map(|name| Name::file(name)).collect();
    let one = |visited: &Visited<'_>| match direction {
        Direction::FromSamba => visited.convert(formats, extended::copy_from_host),
        Direction::ToSamba(clean) => {
            let handle = visited.open()?;
            let attributes =
                extended::with_empty(&handle)?.into_iter().map(|attribute| (attribute.name, attribute.value)).collect();
            let metadata = ForSamba { descriptor: security::for_samba(share, &handle)?, attributes };
            visited.export(&handle, formats, metadata, clean).map(|()| true)
        }
    };
    volume.walk_all(&SmbPath::default().below(&top.map_err(unusable)?), &mut |visited, below| {
        note(&share.path.join(visited.path()), below.and(one(visited)));
    });
    let root = std::fs::File::open(&share.path).map_err(|error| unusable(error.into()))?;
    rustix::fs::syncfs(root).map_err(|error| unusable(error.into()))
}

/// Gives a file, or all in a folder, the streams of its `copy` in a backup. `inside` is its path
/// from the share's folder. `note` gets each file's path and number of streams. It blocks.
///
/// # Errors
/// A sentence that says why the share or the backup cannot be used.
pub fn restore_streams(
    share: &ShareSpec,
    inside: &Path,
    copy: &Path,
    note: &mut dyn FnMut(&Path, storage::Result<usize>),
) -> Result<(), String> {
    let backup = Backup::around(copy).map_err(|error| format!("cannot read the backup around {}: {error}", copy.display()))?;
    let backup =
        backup.ok_or_else(|| format!("no folder above {} has .tenure/streams: unpack that from the backup too", copy.display()))?;
    let volume = open_volume(share)?;
    let mut restore = || {
        // With Unix permissions the nodes may use the files of all users.
        let _user = (!volume.is_unix()).then(|| FileUser::of_nodes(&share.path)).transpose()?;
        let names: Vec<Name> = inside.iter().map(|name| Name::exact(name.as_bytes())).collect::<storage::Result<_>>()?;
        backup.restore(&volume, &SmbPath::default().below(&names), &mut |path, done| note(&share.path.join(path), done))
    };
    restore().map_err(|error| format!("cannot restore the streams of {}: {error}", share.path.join(inside).display()))
}

fn open_volume(share: &ShareSpec) -> Result<Volume, String> {
    let unusable = |error| why_unusable(share, error);
    if !History::of(&share.path).map_err(unusable)?.is_established() {
        return Err(format!("no node has served {} yet: run tenure doctor", share.path.display()));
    }
    let setting =
        Setting { mount: Arc::new(Abilities::of(&share.path).map_err(unusable)?.mount()), cluster: None, follow_symlinks: false };
    let volume = Volume::open_as(&share.path, share.volume, setting, share.host_view()).map_err(unusable)?;
    volume.set_acl_attribute(share.acl_attribute.as_deref());
    Ok(volume)
}

fn why_unusable(share: &ShareSpec, error: storage::Error) -> String {
    format!("its folder {} cannot be used: {error}", share.path.display())
}
