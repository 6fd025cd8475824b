//! Who makes a request, and how that client waits for the lease table and for storage.

use std::fmt::Debug;
use std::pin::pin;
use std::sync::Arc;
use std::time::Duration;

use identity::Token;
use lease::{CreateGuid, Delegation, FileKey, Limit, NfsRequest, OpenId, Rejection, RequestKey, SessionId};
use storage::{NoRoom, SmbPath};
use tenure_sdk::PendingRequest;
use tokio::sync::OwnedSemaphorePermit;
use tokio::time::timeout;
use tokio_util::sync::CancellationToken;

use crate::audit::Audited;
use crate::budget::{self, Account, Charged, Client, Descriptors, Growth, Kept, ListingTurn, ParkingBackoff, TableReservation};
use crate::error::{Error, Result};
use crate::open::Open;
use crate::rules::{Origin, Protocol};
use crate::service::Service;
use crate::share::erased::{self, ErasedValue, ErasedWork};
use crate::share::{Cost, Share};
use crate::traffic::SessionTraffic;

/// How long a parked request waits before the front end learns that it will take long. Most clients answer a break sooner.
const LONG_WAIT_AFTER: Duration = Duration::from_millis(20);

/// One request of one client.
#[derive(Debug)]
pub struct Caller<'a> {
    /// The incarnation that the session belongs to.
    pub service: Arc<Service>,
    /// The client's session in the lease table.
    pub session: SessionId,
    /// The user, for access checks.
    pub token: Arc<Token>,
    /// The front end's side of the request.
    pub waiter: &'a mut dyn Waiter,
}

/// The client has as many requests waiting as it may.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct TooManyWaiting;

/// The only request that a client sends through a new open before it closes that.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Purpose {
    /// None but the close.
    Close,
    /// A rename.
    Rename,
    /// A mark for deletion.
    Mark,
}

/// Tells a request that its client moves to another node.
#[derive(Debug, Clone)]
pub struct Departure {
    /// Cancelled before the node gives up the address that the request has come to.
    pub of_address: CancellationToken,
    /// Cancelled once the node has let the client go.
    pub of_client: CancellationToken,
}

impl Departure {
    pub(crate) fn has_begun(&self) -> bool {
        self.of_address.is_cancelled() || self.of_client.is_cancelled()
    }
}

/// The front end's side of a request. The service reports its progress here, since protocols differ in what they tell a waiting client.
pub trait Waiter: Debug + Send + Sync {
    /// True if the front end calls [`forget_lookup`](crate::posix::Inode::forget_lookup) on its inodes
    /// after each operation that can change a file. Until then an inode answers with the metadata
    /// that its lookup has read.
    fn may_reuse_lookups(&self) -> bool {
        false
    }

    /// The client's connection. None for the node's own work, which no share keeps out.
    ///
    /// A front end that keeps this default has to check itself whom a share admits.
    fn origin(&self) -> Option<&Origin> {
        None
    }

    /// True while the client has to answer a break of this open's lease or oplock.
    fn is_breaking(&self, _open: &Open) -> bool {
        false
    }

    /// The address of the client, for the log.
    fn client(&self) -> Option<&str> {
        None
    }

    /// The name of the user, as `alice` or `EXAMPLE\alice`, if the protocol has names.
    fn user(&self) -> Option<&str> {
        None
    }

    /// The counters of the client's session.
    fn traffic(&self) -> Option<&SessionTraffic> {
        None
    }

    /// True if the client has asked for Apple's extensions.
    fn is_mac(&self) -> bool {
        false
    }

    /// True if the request uses the POSIX extensions of SMB.
    fn has_posix_extensions(&self) -> bool {
        false
    }

    /// How the client handles symbolic links.
    fn link_view(&self) -> crate::LinkView {
        crate::LinkView::default()
    }

    /// True if the client is saving this file through a link: it has made the file or a temporary
    /// file for it, or has tried to take its name. A listing ends that, because the deletion of a
    /// tree begins with one.
    fn is_saving(&self, _path: &SmbPath) -> bool {
        false
    }

    /// The client has tried to give a file this real path through a link, and another file has it.
    fn note_name_taken(&self, _path: &SmbPath) {}

    /// True if the client may send requests of its lost session again without the replay flag, as
    /// Linux and macOS do.
    fn may_repeat_unflagged(&self) -> bool {
        false
    }

    /// The purpose of the open that this request asks for, if the front end has its close already and answers both together.
    fn purpose(&self) -> Option<Purpose> {
        None
    }

    /// The NFS request that changes a name. The table spares the delegation of its client.
    fn nfs_request(&self) -> Option<NfsRequest> {
        None
    }

    /// The key under which the table is to keep the outcome of this request's change.
    fn request_key(&self) -> Option<RequestKey> {
        None
    }

    /// The service sends that key to the table. The front end has to end the record once the client
    /// has the reply.
    fn note_key_sent(&mut self) {}

    /// True after [`note_key_sent`](Waiter::note_key_sent).
    fn has_sent_key(&self) -> bool {
        false
    }

    /// The delegation that the client wants beside its lasting open, and the name for the delegation's own open.
    fn wanted_delegation(&self) -> Option<(CreateGuid, Delegation)> {
        None
    }

    /// The table has granted that delegation. The front end has to close its open if the request fails, or opens another file after all.
    fn note_delegated(&mut self, _file: FileKey, _open: OpenId) {}

    /// Ends a wait for other clients early.
    fn cancellation(&self) -> CancellationToken {
        CancellationToken::new()
    }

    /// True if the client can no longer get the answer.
    fn has_gone(&self) -> bool {
        false
    }

    /// The signs that the client may repeat this request through another node.
    fn departure(&self) -> Option<&Departure> {
        None
    }

    /// The request has made its file or folder.
    fn note_made(&mut self) {}

    /// Ends the client's session, because the table may have an open that the client cannot close
    /// in this session.
    fn disconnect(&self) {}

    /// The table has parked the request behind other clients.
    fn note_parked(&mut self) {}

    /// The request is still parked after a moment. With an error, the service takes it back if it can.
    fn note_long_wait(&mut self) -> std::result::Result<(), TooManyWaiting> {
        Ok(())
    }

    /// The share's file system has not answered for [`Share::SLOW_AFTER`].
    fn note_slow_storage(&mut self) {}

    /// The memory that is reserved for the response, if none of it is in use yet.
    fn unused_response_memory(&mut self) -> Option<&mut budget::Memory> {
        None
    }

    /// The storage has refused data for this cause. The request may fail with `DiskFull` because of it.
    fn note_no_room(&mut self, _cause: NoRoom) {}

    /// The table has granted this open at this log index, so breaks of its lease may follow. None if the service asks again.
    fn note_granted(&self, _granted: Option<(OpenId, u64)>) {}

    /// The request does something that the audit log of its share records.
    fn note_audited(&mut self, _audited: Audited) {}

    /// The service closes this open.
    fn note_closing(&self, _open: &Open) {}

    /// The open of the session with this id, for a request that is replayed.
    fn open(&self, _id: OpenId) -> Option<Arc<Open>> {
        None
    }
}

/// A client that waits as long as it takes, and needs no report.
#[derive(Debug, Clone, Copy)]
pub struct SilentWaiter;

impl Waiter for SilentWaiter {}

impl Caller<'_> {
    /// Fails unless the share's present keys let this request in.
    pub(crate) fn enter(&self, share: &Share) -> Result<()> {
        share.volume.note_use();
        let is_let_in = self.waiter.origin().is_none_or(|origin| share.config().lets_in(&self.token, origin));
        if is_let_in { Ok(()) } else { Err(storage::Error::AccessDenied.into()) }
    }

    /// Fails unless the share is exported to this NFS client's machine, whoever its user is.
    pub(crate) fn enter_as_machine(&self, share: &Share) -> Result<()> {
        share.volume.note_use();
        let is_exported = |origin: &Origin| origin.protocol == Protocol::Nfs && share.config().exports_to(origin.address);
        if self.waiter.origin().is_some_and(is_exported) { Ok(()) } else { self.enter(share) }
    }

    /// The machine whose part of the budgets the request uses.
    pub(crate) fn client(&self) -> Option<&Arc<Client>> {
        self.waiter.origin().map(|origin| &origin.client)
    }

    /// Charges the client for an open that it is about to get.
    pub(crate) fn hold(&self, open: &Open) {
        self.client().inspect(|client| open.charge_to(client));
    }

    /// Charges the client for something that this node is about to keep.
    pub(crate) fn charge(&self, kept: Kept) -> Result<Charged> {
        Ok(self.client().map_or(Ok(Charged::to_nobody()), |client| client.charge(kept))?)
    }

    /// Reserves `bytes` of the lease table. Keep the result until the table has answered.
    ///
    /// A client without room is refused only if `adds` finds that its request would add to the
    /// table. So it can still unlock, reclaim and replay.
    pub(crate) async fn reserve_in_table(
        &self,
        bytes: u64,
        adds: impl FnOnce(&lease::State) -> bool + Send + 'static,
    ) -> Result<Option<TableReservation>> {
        let Some(origin) = self.waiter.origin() else { return Ok(None) };
        let account = Account::of(origin, origin.protocol == Protocol::Smb && self.token.is_anonymous());
        match self.service.shares.table_budget.admit(&self.service.near, self.service.id(), account, bytes).await {
            Err(refusal) if Box::pin(self.service.read_table(adds)).await? => {
                Account::note_refusal(origin);
                Err(refusal.into())
            }
            admitted => Ok(admitted.ok()),
        }
    }

    /// Fails if the client has used up its part of a file's opens or locks, unless `adds` finds
    /// that the request adds none. Pass the permit to
    /// [`answer_releasing_permit`](Caller::answer_releasing_permit).
    pub(crate) async fn reserve_in_file(
        &self,
        growth: Growth,
        adds: impl FnOnce(&lease::State) -> bool + Send + 'static,
    ) -> Result<Option<OwnedSemaphorePermit>> {
        let Some(client) = self.client() else { return Ok(None) };
        let underway = client.begin_growth(growth.amount).await;
        match self.service.check_file_limit(self.session, growth).await {
            Err(refusal) if Box::pin(self.service.read_table(adds)).await? => Err(refusal.into()),
            Ok(()) | Err(_) => Ok(Some(underway)),
        }
    }

    /// Reserves memory for an open of this path, or fails if the client has no room. Call this
    /// before creating the file, so that a refused request creates nothing.
    pub(crate) async fn reserve_for_open(&self, path: &SmbPath) -> Result<(Charged, Option<TableReservation>)> {
        let in_table = lease::OPEN_BYTES + path.names().iter().map(|name| name.as_str().len() as u64 + 1).sum::<u64>();
        Ok((self.charge(Kept::Open(Kept::path_bytes(path)))?, self.reserve_in_table(in_table, |_| true).await?))
    }

    /// Counts data that the client has read from a share.
    pub(crate) fn count_read(&self, share: &Share, bytes: usize) {
        share.traffic().count_read(bytes);
        self.waiter.traffic().inspect(|traffic| traffic.count_data(bytes as u64, 0));
    }

    /// Counts data that the client has written to a share.
    pub(crate) fn count_written(&self, share: &Share, bytes: u64) {
        share.traffic().count_written(bytes);
        self.waiter.traffic().inspect(|traffic| traffic.count_data(0, bytes));
    }

    /// [`Share::run`] for this client.
    pub(crate) async fn run<T: Send + 'static>(
        &mut self,
        share: &Share,
        cost: Cost,
        work: impl FnOnce() -> storage::Result<T> + Send + 'static,
    ) -> storage::Result<T> {
        self.run_erased(share, cost, erased::erase(work)).await.map(erased::downcast)
    }

    async fn run_erased(&mut self, share: &Share, cost: Cost, work: ErasedWork) -> storage::Result<ErasedValue> {
        let work = move || Ok(NoRoom::during(work));
        let (done, cause) = self.wait_for_storage(share.run_for(Some(self.session), cost, work)).await?;
        if let Some(cause) = cause {
            self.waiter.note_no_room(cause);
        }
        done
    }

    /// Runs work that opens a file. Its descriptors count from when it begins, so that the queue of a hung share uses up none.
    pub(crate) async fn run_opening<T: Send + 'static>(
        &mut self,
        share: &Share,
        cost: Cost,
        work: impl FnOnce() -> Result<T> + Send + 'static,
    ) -> Result<(T, Descriptors)> {
        let client = self.client().cloned();
        let counted = move || match Descriptors::try_take(budget::OF_CREATE, client.as_ref()) {
            Some(descriptors) => Ok(Ok((work(), descriptors))),
            None => Ok(Err(work)),
        };
        let (opened, descriptors) = match self.run(share, cost, counted).await? {
            Ok(done) => done,
            Err(work) => {
                let descriptors = Box::pin(self.await_descriptors()).await?;
                (Box::pin(self.run(share, cost, move || Ok(work()))).await?, descriptors)
            }
        };
        Ok((opened?, descriptors))
    }

    /// Waits a moment until the client may open one more file.
    pub(crate) async fn await_descriptors(&mut self) -> Result<Descriptors> {
        let descriptors = match self.client().cloned() {
            Some(client) => self.wait_for_storage(Descriptors::take_soon(budget::OF_CREATE, &client)).await,
            None => Descriptors::try_take(budget::OF_CREATE, None),
        };
        descriptors.ok_or_else(|| {
            budget::note_refusal(&self.waiter.client().unwrap_or("unknown"));
            storage::Error::Exhausted.into()
        })
    }

    /// Fails if the client has moved to another node. A request can wake from a hung lookup long
    /// after its repeat has succeeded, and would then undo the client's newer work.
    pub(crate) fn check_client_stays(&self) -> Result<()> {
        if self.waiter.departure().is_some_and(Departure::has_begun) { Err(Error::Rejected(Rejection::Cancelled)) } else { Ok(()) }
    }

    /// Waits until the session may read one more folder of this share. Fails if the client has gone by then.
    pub(crate) async fn listing_turn(&mut self, share: &Share) -> Result<ListingTurn> {
        let Some(client) = self.client().cloned() else { return Ok(ListingTurn::default()) };
        let turn = self.wait_for_storage(client.listings.turn(self.session, share.volume.id())).await;
        if self.waiter.has_gone() { Err(Error::Rejected(Rejection::Cancelled)) } else { Ok(turn) }
    }

    pub(crate) async fn wait_for_storage<T>(&mut self, work: impl Future<Output = T>) -> T {
        let mut work = pin!(work);
        if let Ok(done) = timeout(Share::SLOW_AFTER, &mut work).await {
            return done;
        }
        self.waiter.note_slow_storage();
        work.await
    }

    /// Waits for the table's answer. The client may cancel the request.
    pub(crate) async fn answer_to<T>(&mut self, pending: PendingRequest<T>) -> Result<T> {
        self.answer_releasing_permit(pending, None).await
    }

    /// Asks the table and waits for its answer, also if the file's line is full at first.
    pub(crate) async fn ask_with_backoff<T>(&mut self, begin: impl Fn(&Service) -> PendingRequest<T>) -> Result<T> {
        let mut line = ParkingBackoff::default();
        loop {
            let pending = begin(&self.service);
            match self.answer_to(pending).await {
                Err(error) if ParkingBackoff::is_cause_of(&error) => {}
                answer => return answer,
            }
            line.wait(self).await?;
        }
    }

    /// Waits for the table's answer, and keeps `underway` until the table has the request.
    pub(crate) async fn answer_releasing_permit<T>(
        &mut self,
        mut pending: PendingRequest<T>,
        underway: Option<OwnedSemaphorePermit>,
    ) -> Result<T> {
        let is_parked = pending.parked().await;
        drop(underway);
        if !is_parked {
            return Ok(pending.finish().await?);
        }
        let cancel = self.waiter.cancellation();
        let why = tokio::select! {
            answered = self.answer_to_parked(&mut pending) => match answered {
                Ok(answer) => return answer,
                Err(TooManyWaiting) => Rejection::LimitReached(Limit::ParkedPerClient),
            },
            () = cancel.cancelled() => Rejection::Cancelled,
        };
        if self.waiter.has_gone() {
            // Dropping the request takes it back, and undoes what it has done by then. What is kept for the client stays.
            return Err(Error::Rejected(why));
        }
        // It may have been carried out just now. Then the client has to hear of it, or nobody could ever close what it has opened.
        pending.cancel().await?.ok_or(Error::Rejected(why))
    }

    /// Waits for the table's answer about a change that is made already. The client cannot cancel that.
    pub(crate) async fn answer_after_change<T>(&mut self, mut pending: PendingRequest<T>) -> Result<T> {
        if !pending.parked().await {
            return Ok(pending.finish().await?);
        }
        match self.answer_to_parked(&mut pending).await {
            Ok(answer) => answer,
            Err(TooManyWaiting) => Ok(pending.answer().await?),
        }
    }

    async fn answer_to_parked<T>(&mut self, pending: &mut PendingRequest<T>) -> std::result::Result<Result<T>, TooManyWaiting> {
        self.waiter.note_parked();
        if let Ok(answer) = timeout(LONG_WAIT_AFTER, pending.answer()).await {
            return Ok(answer.map_err(Error::from));
        }
        self.waiter.note_long_wait()?;
        Ok(pending.answer().await.map_err(Error::from))
    }
}
