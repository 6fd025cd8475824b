//! The file that a request opens, and how a new one is taken back if the request fails.

use std::sync::Arc;

use lease::{Access, ForeignAccess, Operation, Rejection, Share as ShareMode};
use storage::{FirstLook, Handle, JustOpened, Kind, Stat};

use crate::base::budget::Reader;
use crate::base::{AccessMask, Cost, CreateOptions, Error, Event, Result};
use crate::operations::caller::Request;
use crate::operations::create::Wanted;
use crate::operations::create::authorize::Rights;
use crate::operations::{Caller, Open};
use crate::share::Share;

/// The file or the stream that a request opens.
#[derive(Debug, Clone)]
pub(crate) struct Target {
    pub(crate) handle: Arc<Handle>,
    pub(crate) first_look: Option<Box<FirstLook>>,
    pub(crate) rights: Rights,
    /// Whether it was made just now.
    pub(crate) made: bool,
    /// Whether the file has other names too.
    pub(crate) linked: bool,
    /// Another client may have made it a moment ago.
    pub(crate) may_be_new: bool,
    /// What the host says of it, if it was there.
    pub(crate) stat: Option<Stat>,
    /// The shared descriptor that the handle uses.
    pub(crate) reader: Option<Arc<Reader>>,
    /// The file that was made with it, if it is a stream of a new one.
    base: Option<Arc<Handle>>,
}

impl Target {
    pub(crate) fn new(opened: JustOpened, rights: Rights, made: bool, base: Option<Arc<Handle>>) -> Target {
        let (mut handle, first_look) = opened.into_parts();
        handle.forget_above();
        Target {
            handle: Arc::new(handle),
            first_look,
            rights,
            made,
            linked: false,
            may_be_new: false,
            stat: None,
            reader: None,
            base,
        }
    }

    /// Ends a request that has failed with this `error`. Its new file stays if the client gets no
    /// answer, because the client's repeat may have got that file through another node.
    pub(crate) async fn give_up(self, caller: &Caller<'_>, share: &Arc<Share>, wanted: &Wanted, error: Error) {
        let is_unanswered =
            matches!(error, Error::Unavailable | Error::Rejected(Rejection::NoSuchSession)) || caller.waiter.has_gone();
        let stays = is_unanswered && !wanted.options.contains(CreateOptions::DELETE_ON_CLOSE);
        if !stays {
            return self.take_back(caller, share).await;
        }
        for handle in self.into_made() {
            share.changes.tell(&[Event::added(&handle)]);
            let access = ForeignAccess { file: handle.key(), parent: Some(handle.parent()), operation: Operation::SetAttributes };
            // If the table cannot be told, this incarnation ends, and that breaks the same leases.
            if let Err(error) = Box::pin(caller.service.table.foreign_access(&access)).await {
                tracing::debug!(path = %handle.path(), %error, "cannot break the leases on the folder of a new file");
            }
        }
    }

    fn into_made(self) -> impl Iterator<Item = Arc<Handle>> {
        self.made.then_some(self.handle).into_iter().chain(self.base)
    }

    /// Takes back what was made for an open that came to nothing. The client's session may have ended, so the service uses its own.
    pub(crate) async fn take_back(self, caller: &Caller<'_>, share: &Arc<Share>) {
        for handle in self.into_made() {
            let path = handle.path();
            // Boxed, so that requests that succeed do not carry its size.
            if let Err(error) = Box::pin(report_and_take_back(caller, share, handle)).await {
                tracing::debug!(%path, %error, "cannot remove the file that a failed open made; the file remains");
            }
        }
    }
}

/// The file may stay, so the leases on its folder break and watchers hear of it in any case.
async fn report_and_take_back(caller: &Caller<'_>, share: &Arc<Share>, handle: Arc<Handle>) -> Result<()> {
    share.changes.tell(&[Event::added(&handle)]);
    let (service, token) = (Arc::clone(&caller.service), Arc::clone(&caller.token));
    let session = service.own_session().await?;
    take_back(&mut Caller::silent(service, session, token, Request::of_node()), share, handle).await
}

/// Deletes a file or a stream if nobody else has it open: it could be found as soon as it was there.
async fn take_back(caller: &mut Caller<'_>, share: &Arc<Share>, handle: Arc<Handle>) -> Result<()> {
    let alone = lease::Open {
        session: caller.session,
        file: handle.key(),
        name: handle.table_path(),
        directory: handle.kind() == Kind::Directory,
        access: Access(AccessMask::DELETE.bits()),
        share: ShareMode(0),
        share_id: share.config().share,
        parent: Some(handle.parent()),
        created: true,
        ..lease::Open::default()
    };
    let mut pending = caller.service.table.begin_open(alone);
    let id = if pending.parked().await {
        // Unless it waits for a lent folder or a promise, somebody has the file open. Dropping the request takes it back.
        let patience = 2 * lease::limits::CUSTODY;
        let Ok(opened) = tokio::time::timeout(patience, pending.answer()).await else { return Ok(()) };
        opened?.open
    } else {
        pending.finish().await?.open
    };
    let open = Arc::new(Open::new(id, share, handle, AccessMask::DELETE, CreateOptions::empty()));
    // Somebody may have had it open meanwhile, and written to it; or have given it a stream, and have that open.
    let used = |handle: &Handle| {
        let written = handle.stat()?.size > 0;
        Ok(written || handle.stream_name().is_none() && handle.streams()?.iter().any(|stream| stream.name.is_some()))
    };
    let mut disposed = Ok(());
    if open.run(caller, Cost::Long, used).await == Ok(false) {
        disposed = caller.service.table.operate(caller.session, id, &Operation::Dispose { delete: true }).await;
        open.set_deleting(disposed.is_ok());
    }
    open.release(caller).await.ok();
    Ok(disposed?)
}
