//! Opens a named stream as a Mac's server does, where an empty stream is the same as none.

use std::sync::Arc;

use super::{Created, Wanted};
use crate::caller::Caller;
use crate::error::Result;
use crate::open::AppleStream;
use crate::share::{Cost, Share};
use crate::terms::{CreateAction, CreateDisposition, CreateOptions, FileError};

/// True if the request names a stream that does not exist for this client while it is empty.
pub(super) fn may_count_as_absent(share: &Share, caller: &Caller<'_>, wanted: &Wanted) -> bool {
    wanted.path.stream_name().is_some_and(|name| AppleStream::of(share, caller.waiter.is_mac(), name).is_some())
}

pub(super) async fn open_stream(caller: &mut Caller<'_>, share: &Arc<Share>, mut wanted: Wanted) -> Result<Created> {
    let is_mac = caller.waiter.is_mac();
    let kind = wanted.path.stream_name().and_then(|name| AppleStream::of(share, is_mac, name)).ok_or(FileError::InvalidName)?;
    if kind == AppleStream::Fork {
        wanted.options.remove(CreateOptions::DELETE_ON_CLOSE);
    }
    let asked = wanted.disposition;
    if asked == CreateDisposition::Create {
        let (volume, path) = (share.volume.clone(), wanted.path.clone());
        // The open that follows reports any error.
        let size = caller.run(share, Cost::Short, move || Ok(volume.open_existing(&path)?.stat()?.size)).await;
        wanted.disposition = if size.is_ok_and(|size| kind.is_absent(is_mac, size)) { CreateDisposition::OpenIf } else { asked };
    }
    // The size counts only after the open, which has made other clients write back their caches.
    let mut created = share.open_file(caller, wanted, None).await?;
    if created.action == CreateAction::Opened && kind.is_absent(is_mac, created.stat.size) {
        if asked == CreateDisposition::Open {
            return created.open.release(caller).await.and(Err(FileError::NotFound.into()));
        }
        created.action = CreateAction::Created;
    }
    created.stat = created.open.shown_stat(created.stat);
    Ok(created)
}
