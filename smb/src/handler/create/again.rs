//! An open that is there already: given back to its client, or found by a replay. Another node may have opened it.

use std::sync::Arc;

use lease::{CreateGuid, Grant, OpenId, OpenedAs};
use smb_files::{self as files, Handle, SmbPath, Stat, Volume};

use super::rights::maximal;
use crate::connection::Context;
use crate::handler::close;
use crate::ntstatus::of_file;
use crate::open::Open;
use crate::session::Tree;
use crate::share::{Share, blocking};
use crate::wire::NtStatus;
use crate::wire::create::{AccessMask, CreateOptions};

/// Where in the server a CREATE goes.
#[derive(Debug, Clone, Copy)]
pub(super) struct Place<'a> {
    pub(super) tree: &'a Arc<Tree>,
    pub(super) share: &'a Arc<Share>,
}

/// Goes on serving an open that the table has given to the session: opens its file, unless the session has it open. It keeps the rights
/// that it was granted, as far as its share still allows them. What else the client could do with the file is told too.
pub(super) async fn serve_again(
    context: &Context,
    place: Place<'_>,
    (id, create_guid): (OpenId, Option<CreateGuid>),
    (before, lease): (&OpenedAs, Option<Grant>),
    kept: bool,
) -> Result<(Stat, AccessMask), NtStatus> {
    let session = Arc::clone(context.session()?);
    let (share, token) = (Arc::clone(place.share), session.token());
    let known = move |handle: &Handle| Ok((handle.stat()?, maximal(&share, &token, handle, &handle.above_now()?)?));
    if let Some(open) = session.open(id) {
        let handle = Arc::clone(&open.handle);
        return blocking(move || known(&handle)).await.map_err(of_file);
    }
    let (volume, wanted) = (place.share.volume.clone(), before.clone());
    let opened = blocking(move || {
        let mut handle = open_file(&volume, &wanted)?;
        let known = known(&handle)?;
        handle.forget_above();
        Ok((Arc::new(handle), known))
    });
    match opened.await {
        Ok((handle, known)) => {
            let mut access = AccessMask::from_bits_retain(before.access.0);
            let mut options = CreateOptions::from_bits_retain(before.options);
            if place.share.config.read_only {
                access &= place.share.config.allows() | AccessMask::ACCESS_SYSTEM_SECURITY;
                options.remove(CreateOptions::DELETE_ON_CLOSE);
            }
            let mut open = Open::new(id, (place.tree.id, place.share), handle, access, options);
            open.lease = lease.map(|lease| lease.key);
            open.channel.begin(context.header.channel_sequence());
            open.set_position(before.position);
            open.create_guid = create_guid;
            if kept {
                open.keep();
            }
            let open = Arc::new(open);
            if let Err(status) = session.add_open(Arc::clone(&open)) {
                close::close(&context.connection.life, &session, &open).await.ok();
                return Err(status);
            }
            Ok(known)
        }
        Err(error) => {
            // Nobody could ever close it: its client does not have it.
            let life = &context.connection.life;
            if life.table.close(session.id, id).await.is_ok_and(|delete| delete) {
                place.share.delete(life, before.file.clone(), &before.name).await;
            }
            Err(of_file(error))
        }
    }
}

/// Opens the file that the table means, by the name that it knows.
fn open_file(volume: &Volume, before: &OpenedAs) -> files::Result<Handle> {
    volume.open_known(&SmbPath::parse(&before.name)?, &before.file)
}
