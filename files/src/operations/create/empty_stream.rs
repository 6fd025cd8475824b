//! Opens a named stream for which empty is the same as absent.

use std::sync::Arc;

use super::{Created, Wanted};
use crate::base::{Cost, CreateAction, CreateDisposition, CreateOptions, FileError, Result};
use crate::operations::Caller;
use crate::operations::open::AppleStream;
use crate::share::Share;

/// True if the request names a stream that does not exist for this client while it is empty.
pub(super) fn may_count_as_absent(share: &Share, caller: &Caller<'_>, wanted: &Wanted) -> bool {
    wanted.path.stream_name().is_some_and(|name| AppleStream::of(share, caller.request.needs.hides_empty_streams, name).is_some())
}

pub(super) async fn open_stream(caller: &mut Caller<'_>, share: &Arc<Share>, mut wanted: Wanted) -> Result<Created> {
    let hides_empty = caller.request.needs.hides_empty_streams;
    let kind =
        wanted.path.stream_name().and_then(|name| AppleStream::of(share, hides_empty, name)).ok_or(FileError::InvalidName)?;
    if kind == AppleStream::Fork {
        wanted.options.remove(CreateOptions::DELETE_ON_CLOSE);
    }
    let asked = wanted.disposition;
    if asked == CreateDisposition::Create {
        let (volume, path) = (share.volume.clone(), wanted.path.clone());
        // The open that follows reports any error.
        let size = caller.run(share, Cost::Short, move || Ok(volume.open_existing(&path)?.stat()?.size)).await;
        wanted.disposition =
            if size.is_ok_and(|size| kind.is_absent(hides_empty, size)) { CreateDisposition::OpenIf } else { asked };
    }
    // The size counts only after the open, which has made other clients write back their caches.
    let mut created = share.open_file(caller, wanted, None).await?;
    if created.action == CreateAction::Opened && kind.is_absent(hides_empty, created.stat.size) {
        if asked == CreateDisposition::Open {
            return created.open.release(caller).await.and(Err(FileError::NotFound.into()));
        }
        created.action = CreateAction::Created;
    }
    created.stat = created.open.shown_stat(created.stat);
    Ok(created)
}
