//! The leader's pen: stamps what was asked with log time, puts it into batches, and enters them in the log.

mod company;
mod entering;

use std::collections::VecDeque;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::Duration;

use futures::StreamExt;
use futures::future::BoxFuture;
use futures::stream::FuturesUnordered;
use lease::{Action, ActionEntry, Command, Request, Settings};
use openraft::raft::ClientWriteResult;
use tokio::sync::oneshot::error::TryRecvError;
use tokio::sync::{mpsc, oneshot, watch};
use tokio::time::Instant;
use tokio_util::sync::CancellationToken;

use self::entering::Entering;
use crate::clock::LogClock;
use crate::codec::entry::{BatchWriter, Check};
use crate::host::Monotonic;
use crate::leadership::{Leadership, Term, is_of};
use crate::machine::Raft;
use crate::progress::Progress;
use crate::ticker::Ticker;
use crate::times::Times;
use crate::trace::Timer;
use crate::types::TypeConfig;

/// Hand-overs that may wait for the proposer; each is one stream message or one forward.
const QUEUED_OFFERS_MAX: usize = 4096;
/// So much is worth a batch of its own while another is on its way. Less waits for that, and for what joins it meanwhile: each batch costs every node a
/// write to its disk and several messages.
const WORTH_A_BATCH: usize = 64;

/// What is to be entered in the log.
#[derive(Debug)]
pub(crate) struct Proposal {
    request: Option<Request>,
    action: Action,
    /// Who wants to know its place in the log when it is carried out on this node. Dropped if that is not known in the end.
    done: Option<oneshot::Sender<u64>>,
}

impl Proposal {
    /// What somebody asks for, and is answered by the lease table; or what the leader itself asks for.
    pub(crate) fn new(request: Option<Request>, action: impl Into<Action>) -> Proposal {
        Proposal { request, action: action.into(), done: None }
    }

    /// What an operator asks for: the lease table answers nobody, so that the leader tells him when it is carried out.
    pub(crate) fn of_operator(command: Command) -> (Proposal, oneshot::Receiver<u64>) {
        let (done, told) = oneshot::channel();
        (Proposal { request: None, action: command.into(), done: Some(done) }, told)
    }
}

/// Why an offer was not taken.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Refused {
    /// There are too many already.
    Full,
    /// The node is stopping.
    Stopped,
}

/// The way to the proposer. Clones lead to the same one.
#[derive(Debug, Clone)]
pub(crate) struct Proposer {
    offers: mpsc::Sender<Vec<Proposal>>,
    no_quorum: Arc<AtomicBool>,
}

impl Proposer {
    /// Room for one offer, if there is any.
    pub(crate) fn room(&self) -> Option<mpsc::Permit<'_, Vec<Proposal>>> {
        self.offers.try_reserve().ok()
    }

    /// Takes proposals, to be entered in this order. They are dropped if this node turns out not to lead: whoever offers them repeats
    /// them until it sees the outcome.
    pub(crate) fn offer(&self, proposals: Vec<Proposal>) -> Result<(), Refused> {
        self.offers.try_send(proposals).map_err(|error| match error {
            mpsc::error::TrySendError::Full(_) => Refused::Full,
            mpsc::error::TrySendError::Closed(_) => Refused::Stopped,
        })
    }

    /// The same, but waits until there is room.
    pub(crate) async fn offer_patiently(&self, proposals: Vec<Proposal>) -> Result<(), Refused> {
        self.offers.send(proposals).await.map_err(|_| Refused::Stopped)
    }

    /// Whether this node led at last, but a write was refused since no majority answers.
    pub(crate) fn no_quorum(&self) -> bool {
        self.no_quorum.load(Ordering::Relaxed)
    }
}

#[cfg(test)]
impl Proposer {
    /// A proposer that takes nothing: that of a node that never leads.
    pub(crate) fn absent() -> Proposer {
        Proposer { offers: mpsc::channel(1).0, no_quorum: Arc::default() }
    }
}

/// What the proposer needs to know.
pub(crate) struct Terms {
    pub(crate) raft: Raft,
    pub(crate) leadership: watch::Receiver<Leadership>,
    pub(crate) progress: watch::Receiver<Progress>,
    pub(crate) settings: Settings,
    pub(crate) scan_interval: Duration,
    /// What log time is measured with.
    pub(crate) clock: Monotonic,
    pub(crate) batches_in_flight_max: usize,
    /// Counts how long batches take from here until they are carried out.
    pub(crate) commits: Arc<Times>,
    pub(crate) stop: CancellationToken,
}

/// A proposer and its task.
pub(crate) fn proposer(terms: Terms) -> (Proposer, impl Future<Output = ()> + Send + 'static) {
    let (tx, rx) = mpsc::channel(QUEUED_OFFERS_MAX);
    let no_quorum = Arc::new(AtomicBool::new(false));
    let proposer = Proposer { offers: tx, no_quorum: Arc::clone(&no_quorum) };
    let stop = terms.stop.clone();
    let desk = Desk { terms, offers: rx, no_quorum, backlog: VecDeque::new(), checked: 0 };
    (proposer, async move {
        tokio::select! {
            () = stop.cancelled() => {}
            () = desk.run() => {}
        }
    })
}

/// Owned by the proposer's task.
struct Desk {
    terms: Terms,
    offers: mpsc::Receiver<Vec<Proposal>>,
    no_quorum: Arc<AtomicBool>,
    /// Taken over, and not yet proposed.
    backlog: VecDeque<Proposal>,
    /// The last hash that was sent along for comparison is that after this entry.
    checked: u64,
}

/// One leadership of this node.
struct Reign {
    term: Term,
    clock: LogClock,
    ticker: Ticker,
    in_flight: FuturesUnordered<BoxFuture<'static, Option<ClientWriteResult<TypeConfig>>>>,
}

impl Desk {
    async fn run(mut self) {
        loop {
            let Some(term) = self.wait_for_leadership().await else { return };
            match self.wait_for_earlier_terms(&term).await {
                Some(true) => {}
                Some(false) => continue,
                None => return,
            }
            if self.reign(term).await.is_none() {
                return;
            }
        }
    }

    /// Until this node leads, offers are dropped: they came too late, and their senders turn to the leader. `None` at the end.
    async fn wait_for_leadership(&mut self) -> Option<Term> {
        loop {
            let mine = self.terms.leadership.borrow_and_update().mine;
            if let Some(term) = mine {
                return Some(term);
            }
            self.backlog.clear();
            tokio::select! {
                changed = self.terms.leadership.changed() => changed.ok()?,
                // Whoever offered it may have seen the leadership begin a moment before this task does.
                offer = self.offers.recv() => self.backlog.extend(offer?),
            }
        }
    }

    /// Log time is known once an entry of this leadership is applied, since then all earlier ones are. `false` if the leadership ends
    /// before, `None` if the node does.
    async fn wait_for_earlier_terms(&mut self, term: &Term) -> Option<bool> {
        loop {
            if is_of(self.terms.progress.borrow_and_update().applied.as_ref(), term) {
                return Some(true);
            }
            tokio::select! {
                changed = self.terms.progress.changed() => changed.ok()?,
                changed = self.terms.leadership.changed() => {
                    changed.ok()?;
                    if self.terms.leadership.borrow_and_update().mine != Some(*term) {
                        return Some(false);
                    }
                }
            }
        }
    }

    /// Proposes until the leadership ends. `None` if the node ends.
    async fn reign(&mut self, term: Term) -> Option<()> {
        let progress = self.terms.progress.borrow().clone();
        tracing::info!(%term, now = %progress.now, "this node leads");
        let mut reign = Reign {
            term,
            clock: LogClock::new(self.terms.clock.clone(), progress.now, self.terms.scan_interval * 2),
            ticker: Ticker::new(self.terms.scan_interval),
            in_flight: FuturesUnordered::new(),
        };
        let mut configuring = (*progress.settings != self.terms.settings).then(|| self.configure());
        loop {
            // A batch is dropped if no majority answers for a while, and no server repeats this command.
            match configuring.as_mut().map(oneshot::Receiver::try_recv) {
                Some(Err(TryRecvError::Closed)) => configuring = Some(self.configure()),
                Some(Ok(_)) => configuring = None,
                Some(Err(TryRecvError::Empty)) | None => {}
            }
            self.take_offers();
            if self.is_due(reign.in_flight.len()) {
                self.wait_for_renewals(reign.ticker.quiet_for()).await;
                self.wait_for_company().await;
            }
            while self.is_due(reign.in_flight.len()) {
                self.propose(&mut reign).await?;
            }
            let deadline = self.terms.progress.borrow_and_update().next_deadline;
            let tick = if reign.in_flight.is_empty() { reign.ticker.due(deadline, &reign.clock) } else { None };
            tokio::select! {
                biased;
                changed = self.terms.leadership.changed() => {
                    changed.ok()?;
                    if self.terms.leadership.borrow_and_update().mine != Some(term) {
                        tracing::info!(%term, "this node no longer leads");
                        return Some(());
                    }
                }
                Some(_) = reign.in_flight.next(), if !reign.in_flight.is_empty() => {}
                offer = self.offers.recv(), if self.backlog.len() < WORTH_A_BATCH => self.backlog.extend(offer?),
                () = sleep_until(tick) => self.backlog.push_back(Proposal::new(None, Command::Tick)),
                changed = self.terms.progress.changed() => changed.ok()?,
            }
        }
    }

    /// Proposes this node's settings. The receiver closes without a value if they may not be in the log.
    fn configure(&mut self) -> oneshot::Receiver<u64> {
        let (proposal, entered) = Proposal::of_operator(Command::Configure(self.terms.settings.clone()));
        self.backlog.push_back(proposal);
        entered
    }

    /// True if the leader enters the next batch now, while so many are on their way.
    fn is_due(&self, in_flight: usize) -> bool {
        let enough = if in_flight == 0 { 1 } else { WORTH_A_BATCH };
        in_flight < self.terms.batches_in_flight_max && self.backlog.len() >= enough
    }

    /// Takes what is there without waiting, as long as the backlog is small enough to fit in a few batches.
    fn take_offers(&mut self) {
        while self.backlog.len() < QUEUED_OFFERS_MAX
            && let Ok(offer) = self.offers.try_recv()
        {
            self.backlog.extend(offer);
        }
    }

    /// Enters one batch in the log. `None` if consensus has ended.
    async fn propose(&mut self, reign: &mut Reign) -> Option<()> {
        let progress = self.terms.progress.borrow().clone();
        let at = reign.clock.stamp(progress.now);
        let mut batch = BatchWriter::new(self.next_check(&progress));
        let mut operators = Vec::new();
        let timer = Timer::start();
        let mut traced = Vec::new();
        while let Some(Proposal { request, action, done }) = self.backlog.pop_front() {
            let entry = ActionEntry::new(at, request, action);
            match batch.push(&entry) {
                Ok(true) => {
                    operators.extend(done);
                    traced.extend(entry.request.filter(|_| timer.runs()).map(|request| request.id));
                }
                Ok(false) => {
                    let ActionEntry { request, action, .. } = entry;
                    self.backlog.push_front(Proposal { request, action, done });
                    break;
                }
                Err(error) => tracing::warn!(%error, request = ?entry.request, "dropped a request too large for a Raft log entry"),
            }
        }
        if batch.entries() == 0 {
            return Some(());
        }
        reign.ticker.stamped();
        let entry = Entering {
            raft: self.terms.raft.clone(),
            term: reign.term,
            batch: batch.finish(),
            no_quorum: Arc::clone(&self.no_quorum),
        };
        let (begun, commits) = (Instant::now(), Arc::clone(&self.terms.commits));
        let Some(done) = entry.begin().await else {
            tracing::info!("Raft accepts no more entries; this node stops proposing");
            return None;
        };
        reign.in_flight.push(Box::pin(async move {
            let result = entry.end(done).await;
            if let Some(Ok(written)) = &result {
                commits.record(begun.elapsed());
                for request in traced {
                    timer.stop("commit", &request, Some(written.log_id.index()));
                }
                for operator in operators {
                    // An operator who has given up is not told.
                    let _gone = operator.send(written.log_id.index());
                }
            }
            result
        }));
        Some(())
    }

    /// The next hash that the other nodes should compare with theirs, once.
    fn next_check(&mut self, progress: &Progress) -> Option<Check> {
        let check = progress.marker.filter(|check| check.index > self.checked)?;
        self.checked = check.index;
        Some(check)
    }
}

/// Sleeps until then, or for ever.
async fn sleep_until(moment: Option<Instant>) {
    match moment {
        Some(moment) => tokio::time::sleep_until(moment).await,
        None => std::future::pending().await,
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::testing::TestCluster;

    /// The disk of a node can fail between its election and its first applied entry.
    #[tokio::test]
    async fn the_proposer_of_a_new_leader_ends_with_the_state_machine() {
        let mut cluster = TestCluster::in_memory(1).await;
        let mut leader = cluster.node(cluster.leader().await).peer();
        leader.leadership.wait_for(|leadership| leadership.mine.is_some()).await.unwrap();
        let (_, progress) = watch::channel(Progress::default());
        let (_proposer, task) = proposer(Terms {
            raft: leader.raft,
            leadership: leader.leadership,
            progress,
            settings: Settings::default(),
            scan_interval: Duration::from_secs(1),
            clock: Monotonic::default(),
            batches_in_flight_max: 1,
            commits: Arc::default(),
            stop: CancellationToken::new(),
        });
        tokio::time::timeout(Duration::from_secs(10), task).await.expect("the proposer does not spin");
        cluster.stop_all().await;
    }
}
