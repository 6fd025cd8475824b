//! Clients that repeat every request until it is answered, while nodes die under them: each request is carried out once.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::Duration;

use anyhow::{Context as _, Result, ensure};
use cluster_tests::caller::{self, Answered, Caller, HANDLE, READ, Via, WRITE, id16};
use cluster_tests::cluster::{Cluster, Options};
use lease::Caching;
use parking_lot::Mutex;
use rand::rngs::StdRng;
use rand::{RngExt as _, SeedableRng as _};
use rpc::proto::v1;
use tenure_lab::history::{Ask, Call, Recorder, What, violations};
use tokio::sync::watch;
use tokio::task::JoinSet;
use tokio::time::{sleep, timeout};

const RWH: u32 = READ | WRITE | HANDLE;
/// Clients, each on a server of its own.
const CLIENTS: u64 = 4;
/// Files that they fight for: few, so that nearly every open breaks a lease.
const FILES: u64 = 3;
/// How long a file is held: long enough to be asked for it.
const HOLD: Duration = Duration::from_millis(40);
/// Breaks that have to be acknowledged before the test ends, and how long that may take after the last kill.
const BREAKS: usize = 20;
/// See [`BREAKS`].
const FIGHT_LIMIT: Duration = Duration::from_secs(60);
/// Rounds in which the leader and then another node are killed.
const ROUNDS: usize = 2;

/// How long a client has to acknowledge a break: longer than anything here takes.
const BREAK_TIMEOUT: Duration = Duration::from_secs(60);

/// What one client did: everything that was answered, and what it still has open.
#[derive(Default)]
struct Done {
    opened: Vec<Answered>,
    left_open: u64,
}

/// What all clients saw, and the highest epoch that each was told of its lease on a file.
#[derive(Clone)]
struct Book {
    recorder: Recorder,
    epochs: Arc<Mutex<BTreeMap<(u64, u64), u32>>>,
    /// The number of breaks that the clients have acknowledged.
    acknowledged: watch::Sender<usize>,
}

impl Book {
    /// Takes note of an epoch; returns the highest so far.
    fn epoch(&self, client: u64, file: u64, heard: u32) -> u32 {
        let mut epochs = self.epochs.lock();
        let known = epochs.entry((client, file)).or_default();
        *known = heard.max(*known);
        *known
    }
}

fn state(bits: u32) -> Result<Caching> {
    Caching::from_bits(bits).with_context(|| format!("{bits} is not a caching state"))
}

/// Opens, holds for a moment, closes; until told to stop.
async fn work(caller: Arc<Caller>, client: u64, session: u64, book: Book, stop: Arc<AtomicBool>) -> Result<Done> {
    let mut done = Done::default();
    let mut random = StdRng::seed_from_u64(client);
    for turn in 0.. {
        if stop.load(Ordering::Relaxed) {
            break;
        }
        // Some stay open, so that there is something to lose: files of its own, or nobody would ever write alone again.
        let stays = turn % 7 == 6;
        let file = if stays { client * 1000 + turn } else { random.random_range(0..FILES) };
        let via = Via::Any(usize::try_from((turn / 2 + client) % 3)?);
        let key = id16((client << 32) + file);
        let (sent, mut asked) = (book.recorder.now(), caller::open(session, file.into(), key, RWH));
        asked.lease.as_mut().and_then(|lease| lease.v2.as_mut()).context("a v2 lease")?.epoch = book.epoch(client, file, 0);
        let breaks_before = *book.acknowledged.borrow();
        let answered = caller.open(via, asked).await?;
        let (open, bits) = answered.granted()?;
        let epoch = answered.epoch()?;
        book.epoch(client, file, epoch);
        let call = Call { called: sent, answered: book.recorder.now(), index: answered.index };
        let epoch = u16::try_from(epoch)?;
        book.recorder.client(client, file, What::Opened { open, asked: Caching::RWH, state: state(bits)?, epoch, call });
        done.opened.push(answered);
        if stays {
            done.left_open += 1;
            continue;
        }
        // On a slow machine, clients close before they acknowledge a break. So a client with write
        // caching keeps its file open until any client has acknowledged one. There are more clients
        // than files, so one client is always free to cause that break.
        if bits & WRITE != 0 && breaks_before < BREAKS {
            book.acknowledged.subscribe().wait_for(|breaks| *breaks > breaks_before).await?;
        }
        sleep(HOLD).await;
        let sent = book.recorder.now();
        let closed = caller.close(via, session, open).await?;
        match closed.result.context("no result")? {
            v1::close_response::Result::Closed(_) => {}
            v1::close_response::Result::Rejected(why) => anyhow::bail!("the close of {open} was refused: {why:?}"),
        }
        book.recorder.client(
            client,
            file,
            What::Closed { open, call: Call { called: sent, answered: book.recorder.now(), index: closed.index } },
        );
    }
    Ok(done)
}

/// Answers every break of one server at once; until told to stop.
async fn obey(caller: Arc<Caller>, client: u64, book: Book, stop: Arc<AtomicBool>) -> Result<()> {
    let mut told = BTreeSet::new();
    while !stop.load(Ordering::Relaxed) {
        for (index, notice) in caller.breaks(Via::Any(usize::try_from(client % 3)?)).await? {
            let key: [u8; 16] = notice.key.as_slice().try_into()?;
            let file = u64::from_be_bytes(key[8..].try_into()?) % (1 << 32);
            let (generation, into) = (notice.generation, state(notice.new_state)?);
            let heard = notice.epoch.context("a v2 lease")?;
            book.epoch(client, file, heard);
            let epoch = u16::try_from(heard)?;
            if told.insert(generation) {
                book.recorder.client(
                    client,
                    file,
                    What::Told { generation, into, epoch, owed: true, at: book.recorder.now(), index },
                );
            }
            let sent = book.recorder.now();
            let answer = caller.acknowledge(Via::Any(0), id16(client), &notice).await?;
            let answered = book.recorder.now();
            match answer.result.context("no result")? {
                v1::acknowledge_response::Result::Acknowledged(now) => {
                    book.acknowledged.send_modify(|breaks| *breaks += 1);
                    let call = Call { called: sent, answered, index: answer.index };
                    book.recorder.client(client, file, What::Acknowledged { generation, state: state(now.state)?, epoch, call });
                }
                // A close may have been faster: then nothing is breaking any more.
                v1::acknowledge_response::Result::Rejected(why) => {
                    let ask = Ask::Acknowledge { generation, state: into, epoch };
                    book.recorder.client(client, file, What::Refused { ask, why: format!("{why:?}"), called: sent, answered });
                }
            }
        }
        sleep(Duration::from_millis(5)).await;
    }
    Ok(())
}

/// Asks every answered open again, on the nodes in turn: the answer is the first one.
async fn ask_again(callers: &[Arc<Caller>], done: &[(u64, Done)]) -> Result<()> {
    for (client, done) in done {
        let caller = &callers[usize::try_from(*client - 1)?];
        for (was, node) in done.opened.iter().zip((0..3).cycle()) {
            let is = caller.open_as(was.sequence, Via::Only(node), was.open.clone()).await?;
            ensure!(is.result == was.result, "client {client}: n{} answers {is:?}, and it was {was:?}", node + 1);
        }
    }
    Ok(())
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_client_that_repeats_is_granted_once_while_nodes_die() -> Result<()> {
    let mut cluster = Cluster::start(Options { break_timeout: BREAK_TIMEOUT, ..Options::default() }).await?;
    let (stop, quiet) = (Arc::new(AtomicBool::new(false)), Arc::new(AtomicBool::new(false)));
    let book = Book { recorder: Recorder::begin(), epochs: Arc::default(), acknowledged: watch::Sender::new(0) };
    let (mut workers, mut holders, mut callers) = (JoinSet::new(), JoinSet::new(), Vec::new());
    for client in 1..=CLIENTS {
        let caller = Arc::new(Caller::start(&cluster.endpoints(), client).await?);
        let session = caller.session(id16(client), 1).await?;
        let (worker, holder) = (Arc::clone(&caller), Arc::clone(&caller));
        let stop = Arc::clone(&stop);
        let quiet = Arc::clone(&quiet);
        let (own, other) = (book.clone(), book.clone());
        workers.spawn(async move { Ok::<_, anyhow::Error>((client, work(worker, client, session, own, stop).await?)) });
        holders.spawn(async move { obey(holder, client, other, quiet).await });
        callers.push(caller);
    }
    for _ in 0..ROUNDS {
        for victim in [cluster.leader().await?, 0] {
            sleep(Duration::from_millis(500)).await;
            cluster.kill(victim)?;
            cluster.leader_but(Some(victim)).await?;
            sleep(Duration::from_millis(500)).await;
            cluster.start_node(victim)?;
            cluster.leader().await?;
        }
    }
    // Were the files not fought for, the test would say nothing.
    let mut acknowledged = book.acknowledged.subscribe();
    tokio::select! {
        enough = timeout(FIGHT_LIMIT, acknowledged.wait_for(|breaks| *breaks >= BREAKS)) => drop(enough.context("too few breaks")??),
        // A task ends this early only with an error.
        Some(failed) = workers.join_next() => drop(failed??),
        Some(failed) = holders.join_next() => failed??,
    }
    stop.store(true, Ordering::Relaxed);
    let mut done = Vec::new();
    while let Some(worker) = workers.join_next().await {
        done.push(worker??);
    }
    quiet.store(true, Ordering::Relaxed);
    while let Some(holder) = holders.join_next().await {
        holder??;
    }
    assert_eq!(violations(&book.recorder.take(), BREAK_TIMEOUT), []);
    let opens: Vec<u64> = done.iter().flat_map(|(_, done)| &done.opened).map(|was| Ok(was.granted()?.0)).collect::<Result<_>>()?;
    ensure!(opens.iter().collect::<BTreeSet<_>>().len() == opens.len(), "two requests were answered with one open");
    // The node that was killed last may still be starting.
    cluster.agreement().await?;
    ask_again(&callers, &done).await?;
    // Were a request carried out twice, the table would hold an open that nobody knows of.
    let left: u64 = done.iter().map(|(_, done)| done.left_open).sum();
    cluster.agreement().await?;
    for node in 0..3 {
        ensure!(cluster.status(node).await?.counts.unwrap_or_default().opens == left, "{left} opens are left");
    }
    cluster.done();
    Ok(())
}
