//! An open that the table has already: its client reconnects it, or replays the request for it. Another node may have opened it.

use std::sync::Arc;

use lease::{CreateGuid, Durable, Grant, LeaseRequest, OpenId, OpenedAs, OplockLevel, Reconnect};
use smb_files::Error::{AccessDenied, Exhausted, InvalidName, NotDirectory, NotFound, PathNotFound};
use smb_files::{Handle, SmbPath};
use tenure_sdk::{Opened, Reconnected};

use super::rights::maximal;
use super::{Created, Wanted};
use crate::budget::{self, Descriptors};
use crate::caller::Caller;
use crate::error::Result;
use crate::open::Open;
use crate::share::{Cost, Share};
use crate::terms::{AccessMask, CreateAction, CreateOptions};

/// Which open a client wants back after it has lost its connection.
#[derive(Debug, Clone)]
pub struct Reconnecting {
    /// Its id, if the client knows it.
    pub open: Option<OpenId>,
    /// What the client calls it.
    pub create_guid: Option<CreateGuid>,
    /// The client takes it for persistent.
    pub persistent: bool,
    /// The lease that it is under.
    pub lease: Option<LeaseRequest>,
    /// The path of its file, which has to fit the lease.
    pub path: Option<SmbPath>,
}

/// An open that the table has given to the session.
struct Regranted {
    id: OpenId,
    create_guid: Option<CreateGuid>,
    before: OpenedAs,
    lease: Option<Grant>,
    oplock: OplockLevel,
    durable: Option<Durable>,
}

impl Share {
    /// Has the table give a durable open back, and opens its file again.
    pub async fn reconnect(self: &Arc<Self>, caller: &mut Caller<'_>, wanted: Reconnecting) -> Result<Created> {
        let Reconnecting { open, create_guid, persistent, lease, path } = wanted;
        if open.is_none() && create_guid.is_none() {
            return Err(NotFound.into());
        }
        // Checked first, since a refusal after the table's answer would close the open.
        Descriptors::take(budget::OF_CREATE, &caller.waiter.client().unwrap_or("unknown")).ok_or(Exhausted)?;
        let mut file = None;
        if let Some(path) = path.filter(|_| lease.is_some()) {
            let (volume, path) = (self.volume.clone(), self.spelled(caller, path).await?);
            file = match caller.run(self, Cost::Long, move || Ok(volume.open_existing(&path)?.key())).await {
                Err(NotFound | PathNotFound | NotDirectory | InvalidName | AccessDenied) => None,
                key => Some(key?),
            };
        }
        let request = Reconnect { session: caller.session, open, file, create_guid, persistent, lease };
        let Reconnected { open: id, lease, oplock, durable, before, index, .. } = caller.service.table.reconnect(request).await?;
        caller.waiter.note_granted(Some((id, index)));
        serve_again(caller, self, Regranted { id, create_guid, before, lease, oplock, durable: Some(durable) }).await
    }
}

/// Answers a replay. Nothing is done to the file again, and the client is told what the first request has done to it.
pub(super) async fn replayed(caller: &mut Caller<'_>, share: &Arc<Share>, wanted: &Wanted, opened: Opened) -> Result<Created> {
    let Opened { open: id, lease, oplock, durable, before, .. } = opened;
    let before = before.ok_or(NotFound)?;
    let action = match before.action {
        lease::CreateAction::Opened => CreateAction::Opened,
        lease::CreateAction::Created => CreateAction::Created,
        lease::CreateAction::Overwritten => CreateAction::Overwritten,
        lease::CreateAction::Superseded => CreateAction::Superseded,
    };
    let regranted = Regranted { id, create_guid: wanted.create_guid(), before, lease, oplock, durable };
    Ok(Created { action, ..serve_again(caller, share, regranted).await? })
}

/// Opens the file, unless the session has it open. The open keeps the rights that it was granted, as far as its share still allows them.
async fn serve_again(caller: &mut Caller<'_>, share: &Arc<Share>, regranted: Regranted) -> Result<Created> {
    let Regranted { id, create_guid, before, lease, oplock, durable } = regranted;
    let created = |open, (stat, maximal)| Created { open, action: CreateAction::Opened, lease, oplock, durable, stat, maximal };
    let (of_share, token) = (Arc::clone(share), Arc::clone(&caller.token));
    let look = move |handle: &Handle| {
        // Shares inside each other have one volume, so the table may give back an open of another.
        let above = Some(handle.above_now()?).filter(|_| of_share.reaches(&handle.path())).ok_or(NotFound)?;
        Ok((handle.stat()?, maximal(&of_share, &token, handle, &above)?))
    };
    if let Some(open) = caller.waiter.open(id) {
        let known = open.run(caller, Cost::Long, look).await?;
        return Ok(created(open, known));
    }
    let (volume, name, file) = (share.volume.clone(), Arc::clone(&before.name), before.file.clone());
    let opened = caller.run(share, Cost::Long, move || {
        let mut handle = volume.open_known(&SmbPath::parse(&name)?, &file)?;
        let known = look(&handle)?;
        handle.forget_above();
        Ok((Arc::new(handle), known))
    });
    let (handle, known) = match opened.await {
        Ok(opened) => opened,
        Err(error) => {
            // Nobody could ever close it: its client does not have it.
            if caller.service.table.close(caller.session, id).await == Ok(true) {
                caller.service.delete(share, before.file, &before.name).await;
            }
            return Err(error.into());
        }
    };
    let (mut access, mut options) =
        (AccessMask::from_bits_retain(before.access.0), CreateOptions::from_bits_retain(before.options));
    if share.is_read_only_for(&caller.token) {
        access &= share.config().allows(&caller.token) | AccessMask::ACCESS_SYSTEM_SECURITY;
        options.remove(CreateOptions::DELETE_ON_CLOSE);
    }
    let mut open = Open::new(id, share, handle, access, options);
    (open.lease, open.create_guid) = (lease.map(|lease| lease.key), create_guid);
    open.note_position(before.position);
    if durable.is_some() {
        open.keep();
    }
    Ok(created(Arc::new(open), known))
}
