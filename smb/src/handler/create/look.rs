//! CREATE of who only wants to look at attributes, or to set them: the lease table has nothing to say about that.

use std::sync::Arc;

use lease::{Access, Folder, ForeignAccess, Operation, OplockLevel};

use super::again::Place;
use super::check::Wanted;
use super::target::Target;
use super::{Created, close};
use crate::connection::Context;
use crate::notify::Event;
use crate::ntstatus::{of_call, of_file};
use crate::open::Open;
use crate::share::shortly;
use crate::wire::NtStatus;
use crate::wire::create::{AccessMask, CreateAction, CreateOptions};

/// Whether a CREATE asks for no more than that.
fn only_looks(wanted: &Wanted) -> bool {
    let plain = wanted.lease.is_none() && wanted.oplock == OplockLevel::None && wanted.durable.is_none() && wanted.app.is_none();
    let changes = wanted.overwrites() || wanted.options.contains(CreateOptions::DELETE_ON_CLOSE) || wanted.replay;
    plain && !changes && wanted.allocation.is_none() && Access(wanted.access.bits()).is_stat_beside_oplocks()
}

/// Opens the file without the table, if that is enough. A new one is told to its folder. None if the table has to be asked.
pub(super) async fn open(
    context: &Context,
    place: Place<'_>,
    (wanted, maximal): (&Wanted, AccessMask),
    target: &Target,
) -> Result<Option<Created>, NtStatus> {
    let life = &context.connection.life;
    let key = target.handle.key();
    if !only_looks(wanted) || target.made && !wanted.extended.is_empty() {
        return Ok(None);
    }
    match life.deletes(&key).await {
        Some(false) => {}
        // The table says how it is deleted.
        Some(true) | None => return Ok(None),
    }
    let handle = Arc::clone(&target.handle);
    let stat = match target.stat {
        Some(stat) => stat,
        None => shortly(&place.share.volume, move || handle.stat()).await.map_err(of_file)?,
    };
    if stat.links == 0 {
        return Ok(None);
    }
    if target.made {
        if place.share.config.early_answers {
            life.borrow_folder(Folder::beside(&key, target.handle.parent())).await;
        }
        // Who caches the folder does not know of it.
        let access = ForeignAccess { file: key.clone(), parent: Some(target.handle.parent()), operation: Operation::SetAttributes };
        life.table.foreign_access(&access).await.map_err(|error| of_call(&error))?;
        place.share.changes.tell(&[Event::added(&target.handle)]);
    }
    let session = Arc::clone(context.session()?);
    let in_tree = (place.tree.id, place.share);
    let mut open = Open::new(life.next_look(), in_tree, Arc::clone(&target.handle), wanted.access, wanted.options);
    open.look = Some(tokio::sync::OnceCell::new());
    open.linked = target.linked;
    open.channel.begin(context.header.channel_sequence());
    let open = Arc::new(open);
    life.add_look(session.id, &open);
    if let Err(status) = session.add_open(Arc::clone(&open)) {
        // LOGOFF or TREE_DISCONNECT was quicker.
        close::close(life, &session, &open).await.ok();
        return Err(status);
    }
    let action = if target.made { CreateAction::Created } else { CreateAction::Opened };
    let (lease, oplock, durable) = (None, OplockLevel::None, None);
    Ok(Some(Created { open: open.id, action, lease, oplock, durable, file: key.file, stat, maximal }))
}
