//! Opens or creates a file (MS-FSA 2.1.5.1). The storage has the file, and the lease table says who
//! may have it open and cache it.
//!
//! A request passes [`recognize`], [`resolve`], [`authorize`], [`grant`] and [`finish`], in that
//! order. The other modules have the opens that take another way (docs/architecture.md).

mod authorize;
mod finish;
mod follow;
mod grant;
mod link;
mod mac;
mod recognize;
mod resolve;
mod special;
mod sync;
mod version;
mod wanted;

use std::sync::Arc;
use std::time::Duration;

use lease::{Durable, Grant, OplockLevel, Rejection, Settlement};
use storage::Stat;
use tenure_boxed::boxed;
use tokio_util::sync::CancellationToken;

pub(crate) use self::authorize::NOT_OF_READONLY;
use self::grant::Decision;
pub use self::recognize::Reconnecting;
use self::resolve::Target;
pub use self::special::AtSpecial;
pub(crate) use self::wanted::POSIX_EXTENSIONS;
pub use self::wanted::{PosixOpen, Wanted};
use crate::audit::Audited;
use crate::caller::Caller;
use crate::error::{Error, Result};
use crate::open::Open;
use crate::service::{Maker, NamesMark};
use crate::share::Share;
use crate::terms::{AccessMask, CreateAction, CreateOptions};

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
        if let Ok(Created { open, .. }) = &opened {
            caller.hold(open);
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

    async fn open_file(self: &Arc<Self>, caller: &mut Caller<'_>, wanted: Wanted, maker: Option<Arc<Maker>>) -> Result<Created> {
        let wanted = Arc::new(wanted.checked(&self.config(), &caller.token)?);
        if let Some(created) = recognize::recognize(caller, self, &wanted).await? {
            return Ok(created);
        }
        let maker = maker.unwrap_or_else(|| Maker::new(&caller.service, self, caller.waiter.departure()));
        if caller.waiter.request_key().is_some() && wanted.is_recorded_creation() {
            return Box::pin(self.create_once(caller, &wanted, &maker)).await;
        }
        self.find_and_open(caller, &wanted, &maker).await
    }

    /// Runs steps 2 to 5 until the file keeps its name throughout.
    async fn find_and_open(self: &Arc<Self>, caller: &mut Caller<'_>, wanted: &Arc<Wanted>, maker: &Arc<Maker>) -> Result<Created> {
        let mut patience = Patience::default();
        // An NFS client denies nothing to others, and may delete an open file.
        let mut awaits_transient_opens = wanted.posix.is_none_or(|posix| posix.lasting.is_none());
        for _ in 0..TRIES_MAX {
            // The last round has made no entry that still has the name. Its intent would hold the
            // open of another client's entry back.
            maker.settle(Settlement::NotDone);
            let earlier_mark = maker.earlier_lookup.lock().as_ref().map(|lookup| lookup.mark);
            let mark = earlier_mark.unwrap_or_else(|| caller.service.names_mark());
            let (Some(target), _descriptors) = resolve::resolve(caller, self, wanted, maker).await? else { continue };
            let is_synced = self.sync_before_grant(caller, wanted, &target).await?;
            if target.made {
                caller.waiter.note_made();
            } else {
                // A client that has moved never learns of this open, so it would never close it.
                caller.check_client_stays()?;
            }
            // The node of the first request may be removing the file that it has made.
            let repeats_creation = wanted.replay && target.made;
            let file = target.handle.key();
            if awaits_transient_opens && !target.made && wanted.desired.contains(AccessMask::DELETE) {
                // A transient open would delay a deletion, and forbid the rename of a folder.
                caller.await_transient_opens(&file).await;
            }
            match self.open_target(caller, wanted, target, mark).await {
                Ok(Some(created)) if is_synced && !wanted.needs_sync_after_grant() => return Ok(created),
                Ok(Some(created)) => return self.sync_before_answer(caller, wanted, created).await,
                Ok(None) => {}
                Err(Error::Rejected(Rejection::BeingDeleted)) if patience.wait(&caller.waiter.cancellation()).await => {}
                Err(Error::Rejected(Rejection::DeletePending | Rejection::SharingViolation))
                    if repeats_creation && patience.wait(&caller.waiter.cancellation()).await => {}
                Err(Error::Rejected(Rejection::SharingViolation))
                    if awaits_transient_opens && caller.await_transient_opens(&file).await =>
                {
                    awaits_transient_opens = false;
                }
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
        match grant::grant(caller, self, wanted, &target, mark).await {
            Ok(Decision::Unrecorded(created)) => Ok(Some(created)),
            Ok(Decision::Granted(granted)) if granted.opened.before.is_some() => {
                // The first try of this replay has reached the table meanwhile.
                target.take_back(caller, self).await;
                Box::pin(recognize::answer_replay(caller, self, wanted, (granted.opened, granted.asked_at))).await
            }
            Ok(Decision::Granted(granted)) => finish::finish(caller, self, wanted, target, granted).await,
            Err(error) => {
                target.give_up(caller, self, wanted, error).await;
                Err(error)
            }
        }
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
