//! Who makes a request, and how that client waits for the lease table and for storage.

mod request;
mod waiter;

use std::fmt::Debug;
use std::pin::pin;
use std::sync::Arc;
use std::time::Duration;

use backon::{BackoffBuilder as _, ExponentialBackoff, ExponentialBuilder};
use identity::Token;
use lease::{Limit, Rejection, SessionId};
use policy::Protocol;
use storage::{NoRoom, SmbPath};
use tenure_sdk::PendingRequest;
use tokio::sync::OwnedSemaphorePermit;
use tokio::time::{sleep, timeout};
use tokio_util::sync::CancellationToken;

pub use self::request::{Needs, Purpose, Request};
pub use self::waiter::{Progress, SilentWaiter, TooManyWaiting, Waiter};
use super::Open;
use crate::base::budget::{self, Account, Charged, Client, Descriptors, Growth, Kept, ListingTurn, TableReservation};
use crate::base::traffic::ClientOfShare;
use crate::base::work::{ErasedValue, ErasedWork, downcast, erase, run_for};
use crate::base::{Cost, Departure, Error, Origin, Result};
use crate::share::Share;
use crate::table::Service;

/// How long a parked request waits before the front end learns that it will take long. Most clients answer a break sooner.
const LONG_WAIT_AFTER: Duration = Duration::from_millis(20);
const PAUSE_MAX: Duration = Duration::from_secs(2);
/// The least time between two retries of one client, because each retry costs a log entry.
const RETRY_GAP: Duration = Duration::from_millis(4);

/// One request of one client.
#[derive(Debug)]
pub struct Caller<'a> {
    /// The incarnation that the session belongs to.
    pub service: Arc<Service>,
    /// The client's session in the lease table.
    pub session: SessionId,
    /// The user, for access checks.
    pub token: Arc<Token>,
    /// The facts about the request.
    pub request: Request,
    /// The front end's side of the request.
    pub waiter: &'a mut dyn Waiter,
}

impl Caller<'_> {
    /// A caller that waits as long as it takes, and needs no report.
    pub fn silent(service: Arc<Service>, session: SessionId, token: Arc<Token>, request: Request) -> Caller<'static> {
        // The waiter has no size, so nothing is allocated or lost.
        Caller { service, session, token, request, waiter: Box::leak(Box::new(SilentWaiter)) }
    }

    /// Notes that the request's key, if it has one, is on its way to the table.
    pub(crate) fn note_key_sent(&mut self) {
        self.request.has_sent_key |= self.request.key.is_some();
        self.waiter.note(Progress::KeySent);
    }

    /// Notes that the request has made its file. It then finishes during a drain, so that its
    /// client gets the reply.
    pub(crate) fn note_made(&mut self) {
        if let Some(departure) = &mut self.request.departure {
            departure.of_address = CancellationToken::new();
        }
    }

    /// Fails unless the share's present keys let this request in.
    pub(crate) fn enter(&self, share: &Share) -> Result<()> {
        share.volume.note_use();
        let is_let_in = self.request.origin.as_ref().is_none_or(|origin| origin.may_enter(&share.config(), &self.token));
        if is_let_in { Ok(()) } else { Err(storage::Error::AccessDenied.into()) }
    }

    /// Fails unless the share is exported to this NFS client's machine, whoever its user is.
    pub(crate) fn enter_as_machine(&self, share: &Share) -> Result<()> {
        share.volume.note_use();
        let is_exported = |origin: &Origin| origin.protocol == Protocol::Nfs && share.config().exports_to(origin.address);
        if self.request.origin.as_ref().is_some_and(is_exported) { Ok(()) } else { self.enter(share) }
    }

    /// The machine whose part of the budgets the request uses.
    pub(crate) fn client(&self) -> Option<&Arc<Client>> {
        self.request.origin.as_ref().map(|origin| &origin.client)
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
        let Some(origin) = self.request.origin.as_ref() else { return Ok(None) };
        let account = Account::of(origin, origin.protocol == Protocol::Smb && self.token.is_anonymous());
        match self.service.table_budget.admit(&self.service.near, self.service.id(), account, bytes).await {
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
        self.count_for_client(share, bytes as u64, 0);
    }

    /// Counts data that the client has written to a share.
    pub(crate) fn count_written(&self, share: &Share, bytes: u64) {
        share.traffic().count_written(bytes);
        self.count_for_client(share, 0, bytes);
    }

    fn count_for_client(&self, share: &Share, read_bytes: u64, written_bytes: u64) {
        let Some((traffic, origin)) = self.request.traffic.as_ref().zip(self.request.origin.as_ref()) else { return };
        let user = self.request.user.as_deref().unwrap_or_default();
        traffic.count_data(ClientOfShare { share: share.traffic(), user, address: origin.address }, read_bytes, written_bytes);
    }

    /// [`Share::run`] for this client.
    pub(crate) async fn run<T: Send + 'static>(
        &mut self,
        share: &Share,
        cost: Cost,
        work: impl FnOnce() -> storage::Result<T> + Send + 'static,
    ) -> storage::Result<T> {
        self.run_erased(share, cost, erase(work)).await.map(downcast)
    }

    async fn run_erased(&mut self, share: &Share, cost: Cost, work: ErasedWork) -> storage::Result<ErasedValue> {
        let work = move || Ok(NoRoom::during(work));
        let (done, cause) = self.wait_for_storage(run_for(&share.volume, Some(self.session), cost, work)).await?;
        if let Some(cause) = cause {
            self.waiter.note(Progress::NoRoom(cause));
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
            budget::note_refusal(&self.request.origin.as_ref().map_or("the node".to_owned(), |origin| origin.address.to_string()));
            storage::Error::Exhausted.into()
        })
    }

    /// Fails if the client has moved to another node. A request can wake from a hung lookup long
    /// after its repeat has succeeded, and would then undo the client's newer work.
    pub(crate) fn check_client_stays(&self) -> Result<()> {
        if self.request.departure.as_ref().is_some_and(Departure::has_begun) {
            Err(Error::Rejected(Rejection::Cancelled))
        } else {
            Ok(())
        }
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
        self.waiter.note(Progress::SlowStorage);
        work.await
    }

    /// Waits for the table's answer. The client may cancel the request.
    pub(crate) async fn answer_to<T>(&mut self, pending: PendingRequest<T>) -> Result<T> {
        self.answer_releasing_permit(pending, None).await
    }

    /// Asks the table and waits for its answer, also if the file's line is full at first.
    pub(crate) async fn ask_with_backoff<T>(&mut self, begin: impl Fn(&Service) -> PendingRequest<T>) -> Result<T> {
        let mut backoff = Backoff::new();
        loop {
            let pending = begin(&self.service);
            match self.answer_to(pending).await {
                Err(error) if is_line_full(&error) => {}
                answer => return answer,
            }
            backoff.wait(self).await?;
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
        let cancel = self.request.cancellation.clone();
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
        self.waiter.note(Progress::Parked);
        if let Ok(answer) = timeout(LONG_WAIT_AFTER, pending.answer()).await {
            return Ok(answer.map_err(Error::from));
        }
        self.waiter.allow_long_wait()?;
        Ok(pending.answer().await.map_err(Error::from))
    }
}

const PAUSES: ExponentialBuilder =
    ExponentialBuilder::new().with_min_delay(Duration::from_millis(100)).with_max_delay(PAUSE_MAX).without_max_times();

/// True if the table has no room to park one more request on a file. The request then waits in its
/// node. Thousands of clients may open one file during one break, and one client can fill a file's
/// line on purpose. Neither is a reason to refuse the next request.
pub(crate) fn is_line_full(error: &Error) -> bool {
    matches!(error, Error::Rejected(Rejection::LimitReached(Limit::ParkedOpensPerFile)))
}

/// The exponential backoff between the retries of one request that the table has refused.
#[derive(Debug)]
pub(crate) struct Backoff(ExponentialBackoff);

impl Backoff {
    pub(crate) fn new() -> Backoff {
        Backoff(PAUSES.build())
    }

    /// Waits until the request may ask the table again. The client can cancel the wait.
    #[tenure_boxed::boxed]
    pub(crate) async fn wait(&mut self, caller: &mut Caller<'_>) -> Result<()> {
        caller.waiter.note(Progress::Parked);
        caller.waiter.allow_long_wait().map_err(|_| Error::Rejected(Rejection::LimitReached(Limit::ParkedPerClient)))?;
        let client = caller.client().cloned();
        let cancel = caller.request.cancellation.clone();
        let pause = async {
            sleep(self.0.next().unwrap_or(PAUSE_MAX)).await;
            if let Some(client) = client {
                let _turn = client.retry_turn.lock().await;
                sleep(RETRY_GAP).await;
            }
        };
        cancel.run_until_cancelled(pause).await.ok_or(Error::Rejected(Rejection::Cancelled))?;
        caller.check_client_stays()
    }
}
