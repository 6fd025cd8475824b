//! Opens or creates a file (MS-FSA 2.1.5.1): the host has the file, and the lease table says who may have it open and cache it.

mod again;
mod ask;
mod brief;
mod early;
mod find;
mod link;
mod look;
mod mac;
mod prepare;
mod reclaim;
mod repeated;
mod replay;
mod rights;
mod special;
mod target;
mod version;
mod wanted;

use std::ops::ControlFlow;
use std::sync::Arc;
use std::time::{Duration, Instant};

use lease::{Durable, Folder, Grant, OplockLevel, Rejection, Seal};
use storage::{Handle, Kind, SmbPath, Stat};
use tenure_boxed::boxed;
use tenure_sdk::Opened;
use tokio_util::sync::CancellationToken;

pub use self::again::Reconnecting;
use self::prepare::prepare;
pub use self::special::AtSpecial;
use self::target::Target;
pub(crate) use self::wanted::POSIX_EXTENSIONS;
pub use self::wanted::{PosixOpen, Wanted};
use crate::audit::Audited;
use crate::caller::Caller;
use crate::error::{Error, Result};
use crate::notify::Event;
use crate::open::Open;
use crate::repeats::NameEvent;
use crate::service::{Maker, NamesMark};
use crate::share::{Cost, Share};
use crate::terms::{AccessMask, CreateAction, CreateDisposition, CreateOptions, ShareAccess};

/// How often an open is tried whose file comes or goes meanwhile.
const TRIES_MAX: usize = 64;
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
    #[boxed]
    pub async fn open(self: &Arc<Self>, caller: &mut Caller<'_>, wanted: Wanted) -> Result<Created> {
        self.open_with(caller, wanted, None).await
    }

    /// Like [`open`](Self::open). It fails if the path leads outside the folder that a `maker`
    /// expects.
    pub(crate) async fn open_with(
        self: &Arc<Self>,
        caller: &mut Caller<'_>,
        mut wanted: Wanted,
        maker: Option<Arc<Maker>>,
    ) -> Result<Created> {
        let audited = self.config().audit.then(|| (wanted.path.clone(), wanted.options.contains(CreateOptions::DELETE_ON_CLOSE)));
        caller.enter(self)?;
        let _room = match caller.reserve_for_open(&wanted.path).await {
            Ok(room) => room,
            Err(refusal) => return Box::pin(self.only_replay(caller, wanted)).await?.ok_or(refusal),
        };
        self.follow_size(caller).await;
        wanted.path = self.spelled(caller, wanted.path).await?;
        self.follow_exports(&caller.service);
        let of_link = link::may_be_meant(self, &wanted).then(|| wanted.clone());
        let opened = if mac::may_count_as_absent(self, caller, &wanted) {
            Box::pin(mac::open_stream(caller, self, wanted)).await
        } else {
            self.open_file(caller, wanted, maker).await
        };
        let opened = match (opened, of_link) {
            (Err(Error::File(storage::Error::AccessDenied)), Some(wanted)) => Box::pin(link::open(caller, self, wanted)).await,
            (opened, _) => opened,
        };
        if let Ok(Created { open, action, .. }) = &opened {
            caller.hold(open);
            caller.note_session();
            if *action == CreateAction::Created {
                caller.note_name(self, NameEvent::Given, &open.handle.table_path());
            }
            if open.options.contains(CreateOptions::DELETE_ON_CLOSE) {
                caller.note_name(self, NameEvent::Removed, &open.handle.table_path());
            }
        }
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

    /// Answers a replay whose open the table has already. A client without room gets that answer
    /// too, because it could never close the open otherwise.
    async fn only_replay(self: &Arc<Self>, caller: &mut Caller<'_>, mut wanted: Wanted) -> Result<Option<Created>> {
        if !wanted.replay {
            return Ok(None);
        }
        wanted.path = self.spelled(caller, wanted.path).await?;
        let wanted = Arc::new(wanted.checked(&self.config(), &caller.token)?);
        Ok(replay::find_and_answer(caller, self, &wanted).await?.inspect(|created| caller.hold(&created.open)))
    }

    async fn open_file(self: &Arc<Self>, caller: &mut Caller<'_>, wanted: Wanted, maker: Option<Arc<Maker>>) -> Result<Created> {
        let wanted = Arc::new(wanted.checked(&self.config(), &caller.token)?);
        if let Some(created) = replay::find_and_answer(caller, self, &wanted).await? {
            return Ok(created);
        }
        let maker = maker.unwrap_or_else(|| Maker::new(&caller.service, self, caller.waiter.departure()));
        if let Some(linux) = caller.waiter.linux_client().filter(|_| wanted.gets_mark()) {
            maker.mark.get_or_init(|| linux.mark(&caller.token));
        }
        let mut patience = Patience::default();
        for _ in 0..TRIES_MAX {
            let mark = caller.service.names_mark();
            let (Some(target), _descriptors) = find::find(caller, self, &wanted, &maker).await? else { continue };
            if target.made {
                caller.note_made(target.handle.id())?;
            } else {
                // A client that has moved never learns of this open, so it would never close it.
                caller.check_client_stays()?;
            }
            // The node of the first request may be removing the file that it has made.
            let repeats_creation = wanted.replay && target.made;
            match self.open_target(caller, &wanted, target, mark).await {
                Ok(Some(created)) => return self.make_durable(caller, &wanted, created).await,
                Ok(None) => {}
                Err(Error::Rejected(Rejection::BeingDeleted)) if patience.wait(&caller.waiter.cancellation()).await => {}
                Err(Error::Rejected(Rejection::DeletePending | Rejection::SharingViolation))
                    if repeats_creation && patience.wait(&caller.waiter.cancellation()).await => {}
                Err(error) => return Err(error),
            }
        }
        Err(Error::Unavailable)
    }

    /// Opens the file that was found or made. None if it has lost the name meanwhile.
    async fn open_target(
        self: &Arc<Self>,
        caller: &mut Caller<'_>,
        wanted: &Arc<Wanted>,
        target: Target,
        mark: NamesMark,
    ) -> Result<Option<Created>> {
        let (path, begun) = (target.handle.path(), Instant::now());
        let (parent, has_expiring_custody) = (target.handle.parent(), caller.service.has_expiring_custody(&self.config()));
        let (mut seal, mut early_id) = (None, None);
        let asked = async {
            let folder = Folder::beside(&target.handle.key(), target.handle.parent()).key();
            if target.made && target.handle.stream_name().is_none() && caller.service.deletes(&folder).await == Some(true) {
                // MS-FSA 2.1.5.1: a folder that is marked for deletion gets no new entry.
                return Err(Error::Rejected(Rejection::DeletePending));
            }
            if let Some(created) = look::open(caller, self, wanted, &target).await? {
                return Ok(ControlFlow::Break(created));
            }
            if wanted.options.contains(CreateOptions::DELETE_ON_CLOSE) {
                // A file that is made for deletion is a program's temporary one.
                if !target.made {
                    self.prepare_deletion(caller, &target.handle).await?;
                }
                caller.service.tell_looks_at(&target.handle.key()).await;
            }
            if target.may_be_new && !has_expiring_custody {
                caller.service.await_maker(&target.handle.key(), target.handle.parent()).await;
            }
            let opened = if let Some(early) = early::open(caller, self, wanted, &target).await {
                (seal, early_id) = (early.seal, Some(early.opened.open));
                early.opened
            } else if caller.waiter.purpose().is_some()
                && let Some(created) = Box::pin(brief::open(caller, self, wanted, &target)).await?
            {
                return Ok(ControlFlow::Break(created));
            } else {
                if wanted.options.contains(CreateOptions::DELETE_ON_CLOSE) {
                    caller.note_deletion(self, &target.handle)?;
                }
                ask::ask(caller, self, wanted, &target).await?
            };
            // `settle` catches a file that has moved, but skips new files. An early overwrite needs
            // the present number of links before it empties the file.
            let needs_check =
                if target.made { caller.service.may_have_changed_names(mark) } else { early_id.is_some() && wanted.overwrites() };
            let needs_check = has_expiring_custody || needs_check && caller.service.may_have_lent_folders(&self.config());
            let has_moved = needs_check && Box::pin(early::check_folder(caller, self, &target, parent, early_id)).await?;
            Ok(ControlFlow::Continue((opened, has_moved)))
        };
        let (opened, has_moved) = match asked.await {
            Ok(ControlFlow::Break(created)) => return Ok(Some(created)),
            Ok(ControlFlow::Continue(asked)) => asked,
            Err(error) => {
                target.give_up(caller, self, wanted, error).await;
                return Err(error);
            }
        };
        if opened.before.is_some() {
            target.take_back(caller, self).await;
            return Box::pin(replay::answer(caller, self, wanted, (opened, begun))).await;
        }
        // The table holds an open back while a name of its file changes, and then grants it for the file that had the name.
        let doubted = (!target.made && (has_moved || caller.service.may_have_changed_names(mark))).then_some(path);
        let created = settle(caller, self, wanted, (target, doubted), (opened, begun), seal).await?;
        if let Some(created) = created.as_ref().filter(|_| early_id.is_some()) {
            early::record_if_needed(caller, self, created).await?;
        }
        Ok(created)
    }

    /// NFS clients, and those of a continuously available share, expect a new file on the disk before the answer.
    async fn make_durable(&self, caller: &mut Caller<'_>, wanted: &Wanted, created: Created) -> Result<Created> {
        if created.action == CreateAction::Created
            && (wanted.is_of_nfs() || self.config().continuously_available)
            && let Err(error) = created.open.run(caller, Cost::Long, Handle::flush_new).await
        {
            return created.open.release(caller).await.and(Err(error.into()));
        }
        Ok(created)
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

/// Does what the open asks of the file, now that the table has granted it. None if the file is gone meanwhile, or is no longer at the
/// `doubted` path: then it is tried again.
async fn settle(
    caller: &mut Caller<'_>,
    share: &Arc<Share>,
    wanted: &Arc<Wanted>,
    (target, doubted): (Target, Option<SmbPath>),
    (opened, begun): (Opened, Instant),
    seal: Option<Seal>,
) -> Result<Option<Created>> {
    let (made, rights) = (target.made, target.rights);
    let mut open = Open::new(opened.open, share, Arc::clone(&target.handle), rights.granted, wanted.options)
        .with_reader(target.reader.clone());
    (open.lease, open.linked, open.create_guid) = (opened.lease.map(|lease| lease.key), target.linked, wanted.create_guid());
    (open.is_posix, open.seal) = (wanted.is_of_nfs(), seal);
    open.has_marked_file = made && wanted.gets_mark() && caller.waiter.linux_client().is_some() && open.kind() == Kind::File;
    let lets_enter = wanted.share_access.contains(ShareAccess::WRITE) && !rights.granted.contains(AccessMask::DELETE);
    open.guards_folder = open.kind() == Kind::Directory && !lets_enter;
    if opened.durable.is_some() {
        open.keep();
    }
    let prepared = async {
        if let Some(path) = doubted
            && !open.run(caller, Cost::Short, move |handle| handle.is_at(&path)).await?
        {
            return Ok(None);
        }
        prepare(caller, wanted, &open, (made, target.first_look.clone()), (&opened, begun)).await
    };
    let stat = match prepared.await {
        Ok(Some(stat)) => stat,
        Ok(None) => return Box::pin(withdraw(caller, open)).await.map(|()| None),
        Err(error) => {
            Box::pin(withdraw(caller, open)).await.ok();
            target.give_up(caller, share, wanted, error).await;
            return Err(error);
        }
    };
    if open.is_kept() {
        open.track_writes(caller, false);
    }
    let open = Arc::new(open);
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

/// Closes an open that its client will not get. That must not delete the file, which may have another name by now.
async fn withdraw(caller: &mut Caller<'_>, mut open: Open) -> Result<()> {
    if open.options.contains(CreateOptions::DELETE_ON_CLOSE)
        && (open.linked || caller.service.keep_at_close(caller.session, open.id).await?)
    {
        open.options.remove(CreateOptions::DELETE_ON_CLOSE);
    }
    Arc::new(open).release(caller).await
}
