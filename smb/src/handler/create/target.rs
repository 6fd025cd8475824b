//! What a CREATE opens, and how it is taken back if nothing comes of that.

use std::sync::Arc;
use std::time::Duration;

use lease::{Access, Operation, Share as ShareMode};
use rpc::client::CallError;
use smb_files::{Handle, Kind, Stat};

use super::again::Place;
use crate::connection::Context;
use crate::handler::close;
use crate::open::Open;
use crate::share::blocking;
use crate::wire::create::{AccessMask, CreateOptions};

/// The file or the stream that a CREATE opens.
#[derive(Debug, Clone)]
pub(super) struct Target {
    pub(super) handle: Arc<Handle>,
    /// Whether it was made just now.
    pub(super) made: bool,
    /// Whether the file has other names too.
    pub(super) linked: bool,
    /// What the host says of it, if it was there.
    pub(super) stat: Option<Stat>,
    /// The file that was made with it, if it is a stream of a new one.
    base: Option<Arc<Handle>>,
}

impl Target {
    /// What was found or made, once it is known who may do what with it.
    pub(super) fn new(mut handle: Handle, made: bool, base: Option<Arc<Handle>>) -> Target {
        handle.forget_above();
        Target { handle: Arc::new(handle), made, linked: false, stat: None, base }
    }

    /// Takes back what was made for an open that came to nothing.
    pub(super) async fn take_back(self, context: &Context, place: Place<'_>) {
        let made = self.made.then_some(self.handle);
        for handle in made.into_iter().chain(self.base) {
            let path = handle.path();
            if let Err(error) = take_back(context, place, handle).await {
                tracing::debug!(%path, %error, "cannot remove the file that a failed CREATE made; the file remains");
            }
        }
    }
}

/// Deletes a file or a stream if nobody else has it open: it could be found as soon as it was there.
async fn take_back(context: &Context, Place { tree, share }: Place<'_>, handle: Arc<Handle>) -> Result<(), CallError> {
    let (life, Ok(session)) = (&context.connection.life, context.session()) else { return Ok(()) };
    let alone = lease::Open {
        session: session.id,
        file: handle.key(),
        name: handle.table_path(),
        directory: handle.kind() == Kind::Directory,
        access: Access(AccessMask::DELETE.bits()),
        share: ShareMode(0),
        share_id: share.config.share,
        parent: Some(handle.parent()),
        ..lease::Open::default()
    };
    let mut pending = life.table.begin_open(alone);
    let id = if pending.parked().await {
        // Unless it waits for a lent folder, somebody has the file open. Dropping the request takes it back.
        let patience = if share.config.early_answers { lease::limits::CUSTODY * 2 } else { Duration::ZERO };
        let Ok(opened) = tokio::time::timeout(patience, pending.answer()).await else { return Ok(()) };
        opened?.open
    } else {
        pending.finish().await?.open
    };
    let open = Arc::new(Open::new(id, (tree.id, share), Arc::clone(&handle), AccessMask::DELETE, CreateOptions::empty()));
    // Somebody may have had it open meanwhile, and written to it; or have given it a stream, and have that open.
    let used = move || {
        let written = handle.stat()?.size > 0;
        Ok(written || handle.stream_name().is_none() && handle.streams()?.iter().any(|stream| stream.name.is_some()))
    };
    let mut disposed = Ok(());
    if !blocking(used).await.unwrap_or(true) {
        disposed = life.table.operate(session.id, id, &Operation::Dispose { delete: true }).await;
        open.set_deleting(disposed.is_ok());
    }
    close::close(life, session, &open).await.ok();
    disposed
}
