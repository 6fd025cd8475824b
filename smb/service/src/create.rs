//! Opens or creates a file (MS-FSA 2.1.5.1): the host has the file, and the lease table says who may have it open and cache it.

mod again;
mod ask;
mod find;
mod link;
mod look;
mod mac;
mod rights;
mod target;
mod version;
mod wanted;

use std::sync::Arc;
use std::time::{Duration, Instant};

use lease::{Durable, Grant, Operation, OplockLevel, Rejection};
use smb_files::{self as files, Attributes, Extra, Handle, Kind, Stat};
use tenure_sdk::Opened;
use tokio_util::sync::CancellationToken;

pub use self::again::Reconnecting;
use self::target::Target;
pub use self::wanted::{PosixOpen, Wanted};
use crate::audit::Audited;
use crate::caller::Caller;
use crate::error::{Error, Result};
use crate::extended;
use crate::notify::Event;
use crate::open::Open;
use crate::share::{Cost, Share};
use crate::terms::{AccessMask, CreateAction, CreateDisposition, CreateOptions, ShareAccess};

/// How often an open is tried whose file comes or goes meanwhile.
const TRIES_MAX: usize = 16;
/// How long it waits first for a file to be deleted, and how long at most at a time: it doubles.
const DELETION_POLL: Duration = Duration::from_millis(4);
const DELETION_POLL_MAX: Duration = Duration::from_millis(1024);

/// An open that was granted.
#[derive(Debug)]
pub struct Created {
    /// The open. The front end has to close it, or end its session.
    pub open: Arc<Open>,
    /// What was done to the file.
    pub action: CreateAction,
    /// The lease that the client has now.
    pub lease: Option<Grant>,
    /// Its oplock.
    pub oplock: OplockLevel,
    /// How the open outlives its connection.
    pub durable: Option<Durable>,
    /// The file's sizes, times and attributes.
    pub stat: Stat,
    /// What the client could do with the file at most.
    pub maximal: AccessMask,
}

impl Share {
    /// Opens or creates a file, a folder or a named stream.
    pub async fn open(self: &Arc<Self>, caller: &mut Caller<'_>, mut wanted: Wanted) -> Result<Created> {
        let audited = self.config().audit.then(|| (wanted.path.clone(), wanted.options.contains(CreateOptions::DELETE_ON_CLOSE)));
        wanted.path = self.spelled(caller, wanted.path).await?;
        self.volume.keep_places(caller.service.shares.is_exported(self.volume.id()));
        let of_link = link::may_be_meant(self, &wanted).then(|| wanted.clone());
        let opened = if mac::may_count_as_absent(self, caller, &wanted) {
            Box::pin(mac::open_stream(caller, self, wanted)).await
        } else {
            self.open_file(caller, wanted).await
        };
        let opened = match (opened, of_link) {
            (Err(Error::File(files::Error::AccessDenied)), Some(wanted)) => Box::pin(link::open(caller, self, wanted)).await,
            (opened, _) => opened,
        };
        if let Some((path, deletes)) = audited {
            let made = opened.as_ref().is_ok_and(|created| created.action == CreateAction::Created);
            for (action, applies) in [(Audited::OPEN, opened.is_err()), ("create", made), ("delete", deletes && opened.is_ok())] {
                if applies {
                    caller.audit(
                        self,
                        action,
                        || opened.as_ref().map_or_else(|_| path.clone(), |created| created.open.path()),
                        None,
                    );
                }
            }
        }
        opened
    }

    async fn open_file(self: &Arc<Self>, caller: &mut Caller<'_>, wanted: Wanted) -> Result<Created> {
        let wanted = Arc::new(wanted.checked(&self.config(), &caller.token)?);
        if let Some(opened) = ask::ask_replay(caller, self, &wanted).await? {
            return again::replayed(caller, self, &wanted, opened).await;
        }
        let mut patience = Patience::default();
        for _ in 0..TRIES_MAX {
            let (Some(target), _descriptors) = find::find(caller, self, &wanted).await? else { continue };
            if let Some(created) = look::open(caller, self, &wanted, &target).await? {
                return Ok(created);
            }
            if wanted.options.contains(CreateOptions::DELETE_ON_CLOSE) {
                caller.service.tell_looks_at(&target.handle.key()).await;
            }
            let begun = Instant::now();
            let opened = match ask::ask(caller, self, &wanted, &target).await {
                Ok(opened) => opened,
                Err(error) => {
                    target.take_back(caller, self).await;
                    if error == Error::Rejected(Rejection::BeingDeleted) && patience.wait(&caller.waiter.cancellation()).await {
                        continue;
                    }
                    return Err(error);
                }
            };
            if opened.before.is_some() {
                target.take_back(caller, self).await;
                return again::replayed(caller, self, &wanted, opened).await;
            }
            if let Some(created) = settle(caller, self, &wanted, target, (opened, begun)).await? {
                return Ok(created);
            }
        }
        Err(Error::Unavailable)
    }
}

/// How long an open waits for another node to delete the file that has the name: from a few milliseconds to two seconds in all.
#[derive(Debug, Default)]
struct Patience {
    waited: u32,
}

impl Patience {
    /// Waits longer each time; false if it has waited enough, or nobody wants to know any more.
    async fn wait(&mut self, cancel: &CancellationToken) -> bool {
        let Some(pause) = DELETION_POLL.checked_mul(1 << self.waited).filter(|pause| *pause <= DELETION_POLL_MAX) else {
            return false;
        };
        self.waited += 1;
        tokio::select! {
            () = tokio::time::sleep(pause) => true,
            () = cancel.cancelled() => false,
        }
    }
}

/// Does what the open asks of the file, now that the table has granted it. None if the file is gone meanwhile: then it is tried again.
async fn settle(
    caller: &mut Caller<'_>,
    share: &Arc<Share>,
    wanted: &Arc<Wanted>,
    target: Target,
    (opened, begun): (Opened, Instant),
) -> Result<Option<Created>> {
    let (made, rights) = (target.made, target.rights);
    let mut open = Open::new(opened.open, share, Arc::clone(&target.handle), rights.granted, wanted.options);
    (open.lease, open.linked, open.create_guid) = (opened.lease.map(|lease| lease.key), target.linked, wanted.create_guid());
    open.is_posix = wanted.posix.is_some();
    let lets_enter = wanted.share_access.contains(ShareAccess::WRITE) && !rights.granted.contains(AccessMask::DELETE);
    open.guards_folder = open.kind() == Kind::Directory && !lets_enter;
    if opened.durable.is_some() {
        open.keep();
    }
    let open = Arc::new(open);
    let stat = match prepare(caller, wanted, &open, made, (&opened, begun)).await {
        Ok(Some(stat)) => stat,
        Ok(None) => return open.release(caller).await.map(|()| None),
        Err(error) => {
            open.release(caller).await.ok();
            target.take_back(caller, share).await;
            return Err(error);
        }
    };
    if made {
        share.changes.tell(&[Event::added(&open.handle)]);
    } else if wanted.overwrites() {
        share.changes.tell(&[Event::overwritten(&open.handle)]);
    }
    let action = match (made, wanted.disposition) {
        (true, _) => CreateAction::Created,
        (false, CreateDisposition::Supersede) => CreateAction::Superseded,
        (false, CreateDisposition::Overwrite | CreateDisposition::OverwriteIf) => CreateAction::Overwritten,
        (false, CreateDisposition::Open | CreateDisposition::OpenIf | CreateDisposition::Create) => CreateAction::Opened,
    };
    let Opened { lease, oplock, durable, .. } = opened;
    Ok(Some(Created { open, action, lease, oplock, durable, stat, maximal: rights.maximal }))
}

/// Brings the file into the state that is asked for. None if it is gone.
async fn prepare(
    caller: &mut Caller<'_>,
    wanted: &Arc<Wanted>,
    open: &Open,
    made: bool,
    (opened, begun): (&Opened, Instant),
) -> Result<Option<Stat>> {
    let asked = Arc::clone(wanted);
    let prepare = move |handle: &Handle| prepare_file(handle, &asked, made);
    if made || !wanted.overwrites() {
        let stat = open.run(caller, Cost::short_if(wanted.allocation.is_none()), prepare).await?;
        if made && (wanted.allocation.is_some() || !wanted.extended.is_empty()) {
            open.recall_promises(caller).await?;
        }
        return Ok(stat);
    }
    let emptied = (&Operation::Resize { allocation: Some(wanted.allocation.unwrap_or_default()) }, Cost::Long);
    // Who caches writes is asked before anybody else is let in. His request can still be replayed: nothing was done through his open. An oplock of level
    // II would be broken by the second question, before its client has heard of it (smb2.oplock.batch13): whoever was let in since the grant, some
    // milliseconds ago, may go on caching the old data.
    let alone = opened.lease.is_some_and(|lease| lease.state.writes()) || opened.oplock != OplockLevel::None;
    if !alone {
        return open.make(caller, emptied, begun, prepare).await;
    }
    let stat = open.make_alone(caller, emptied, begun, prepare).await;
    open.recall_promises(caller).await.and(stat)
}

fn prepare_file(handle: &Handle, wanted: &Wanted, made: bool) -> files::Result<Option<Stat>> {
    let (overwrite, persistent) = (!made && wanted.overwrites(), wanted.persistent().is_some());
    if (made || overwrite) && handle.stream_name().is_some() {
        // The answer shows the attributes of the stream's file (MS-FSA 2.1.5.1.2).
        handle.set_archive().or_else(|error| if error == files::Error::NotFound { Ok(()) } else { Err(error) })?;
    }
    let stat = match handle.stat() {
        Ok(Stat { links: 0, .. }) | Err(files::Error::NotFound) => return Ok(None),
        stat => stat?,
    };
    if !overwrite && (!made || !persistent && wanted.extended.is_empty() && wanted.allocation.is_none()) {
        return Ok(Some(stat));
    }
    if made && persistent {
        // It is granted: a repeat is answered by the table.
        handle.set_extra(Extra::Maker, &[])?;
    }
    if overwrite {
        handle.set_len(0)?;
    }
    // What was kept with the data that went goes with it (MS-FSA 2.1.5.1.2), unless that was one stream of several.
    if overwrite && handle.stream_name().is_none() {
        handle.set_attributes(wanted.attributes | Attributes::ARCHIVE)?;
        handle.remove_streams()?;
        if handle.stat()?.ea_bytes > 0 {
            handle.set_extra(Extra::ExtendedAttributes, &[])?;
        }
    }
    if !wanted.extended.is_empty() {
        extended::set(handle, wanted.extended.clone())?;
    }
    // What a directory takes is the host's to say, whatever is asked for (MS-FSA 2.1.5.1.1).
    if let Some(bytes) = wanted.allocation.filter(|_| handle.kind() == Kind::File) {
        handle.allocate(bytes)?;
    }
    Ok(Some(handle.stat()?))
}
