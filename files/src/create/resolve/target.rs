//! The file that a request opens, and how a new one is taken back if the request fails.

use std::sync::Arc;

use lease::{Access, ForeignAccess, Operation, Rejection, Share as ShareMode};
use storage::{FirstLook, Handle, JustOpened, Kind, Stat};

use crate::budget::Reader;
use crate::caller::{Caller, SilentWaiter};
use crate::create::Wanted;
use crate::create::authorize::Rights;
use crate::error::{Error, Result};
use crate::notify::Event;
use crate::open::Open;
use crate::share::{Cost, Share};
use crate::terms::{AccessMask, CreateOptions};

/// The file or the stream that a request opens.
#[derive(Debug, Clone)]
pub(in crate::create) struct Target {
    pub(in crate::create) handle: Arc<Handle>,
    pub(in crate::create) first_look: Option<Box<FirstLook>>,
    pub(in crate::create) rights: Rights,
    /// Whether it was made just now.
    pub(in crate::create) made: bool,
    /// Whether the file has other names too.
    pub(in crate::create) linked: bool,
    /// Another client may have made it a moment ago.
    pub(in crate::create) may_be_new: bool,
    /// What the host says of it, if it was there.
    pub(in crate::create) stat: Option<Stat>,
    /// The shared descriptor that the handle uses.
    pub(in crate::create) reader: Option<Arc<Reader>>,
    /// The file that was made with it, if it is a stream of a new one.
    base: Option<Arc<Handle>>,
}

impl Target {
    pub(in crate::create) fn new(opened: JustOpened, rights: Rights, made: bool, base: Option<Arc<Handle>>) -> Target {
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
    pub(in crate::create) async fn give_up(self, caller: &Caller<'_>, share: &Arc<Share>, wanted: &Wanted, error: Error) {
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
    pub(in crate::create) async fn take_back(self, caller: &Caller<'_>, share: &Arc<Share>) {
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
    take_back(&mut Caller { service, session, token, waiter: &mut SilentWaiter }, share, handle).await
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
