//! Lists a folder for a Mac. Each entry carries the data that Finder would otherwise open the file for.

use std::sync::Arc;

use identity::Token;
use storage::{Entry, Handle, Kind, Name, Object, SmbPath};

use super::apple::{FINDER_INFO, FORK_STREAM, INFO_BYTES, INFO_STREAM};
use super::{ListRequest, Open};
use crate::base::{AccessMask, Cost, FinderEntry, Result};
use crate::operations::Caller;
use crate::share::Share;

impl Open {
    /// [`list`](Open::list) with names as a Mac spells them, and with Finder's data.
    pub async fn list_with_finder_info<P: Send + 'static>(
        &self,
        caller: &mut Caller<'_>,
        mut request: ListRequest,
        page: P,
        push: fn(&mut P, Entry, &FinderEntry) -> bool,
    ) -> Result<P> {
        self.check_listing()?;
        // A Mac looks a name up with a listing of just that name.
        if let Some(name) = Name::file(&request.pattern).ok().filter(|name| !name.as_str().is_ascii()) {
            let path = self.run(caller, Cost::Short, move |folder| folder.volume().respelled(folder.path().join(&name))).await?;
            request.pattern = path.file_name().map(ToString::to_string).unwrap_or_default();
        }
        let (share, token, mut folders) = (Arc::clone(&self.share), Arc::clone(&caller.token), None);
        self.list_with(caller, &request, page, move |page, folder, (mut entry, name)| {
            let Some(name) = name else { return Ok(push(page, entry, &FinderEntry::default())) };
            let folders = match &mut folders {
                Some(folders) => folders,
                None => folders.insert(folder.with_above_now()?),
            };
            let finder = match look_at(&share, &token, folder, folders, name) {
                // The file has gone meanwhile, or the node may not open it.
                Err(storage::Error::NotFound | storage::Error::AccessDenied) => FinderEntry::default(),
                finder => finder?,
            };
            // A further spelling of a name keeps the short name that the listing has given it.
            if entry.name == name.as_str() {
                entry.name = name.for_macs();
            }
            Ok(push(page, entry, &finder))
        })
        .await
    }
}

/// `folders` has the security descriptors of the folder and of those above it.
fn look_at(share: &Share, token: &Token, folder: &Handle, folders: &[Vec<u8>], name: &Name) -> storage::Result<FinderEntry> {
    let (file, linked);
    let (file, above): (&Handle, _) = if let Object::File(found) = folder.entry(name)? {
        file = found;
        (&file, folders)
    } else {
        linked = share.volume.open_existing(&folder.path().join(name))?;
        (&linked, linked.above())
    };
    let (config, streams) = (share.config(), file.named_streams()?);
    let size_of =
        |wanted| streams.iter().find(|stream| stream.name.as_ref().is_some_and(|name| name.same(wanted))).map(|stream| stream.size);
    let mut finder = FinderEntry {
        maximal: share.allowed(token, file, above)? & config.allows(token),
        fork_bytes: size_of(FORK_STREAM).filter(|_| file.kind() == Kind::File).unwrap_or_default(),
        has_streams: !streams.is_empty(),
        ..FinderEntry::default()
    };
    if config.mac_modes {
        finder.mode = u16::try_from(share.owners_and_mode(file, above)?.2).unwrap_or_default();
    }
    if size_of(INFO_STREAM) == Some(INFO_BYTES as u64) && finder.maximal.contains(AccessMask::READ_DATA) {
        finder.info.copy_from_slice(&info_of(share, &file.path())?[FINDER_INFO]);
    }
    Ok(finder)
}

fn info_of(share: &Share, file: &SmbPath) -> storage::Result<[u8; INFO_BYTES]> {
    let mut stream = [0; INFO_BYTES];
    share.volume.open_existing(&file.with_stream(&Name::stream(INFO_STREAM)?))?.read_at(&mut stream, 0)?;
    Ok(stream)
}
