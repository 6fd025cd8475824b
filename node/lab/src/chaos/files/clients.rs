//! The clients of a run: they prepare their files, work until the faults are over, and then look at what is left.

use std::collections::BTreeSet;
use std::sync::Arc;
use std::time::{Duration, Instant};

use clap::ValueEnum as _;
use futures::FutureExt as _;
use futures::future::{join_all, try_join_all};
use rand::seq::SliceRandom as _;
use smb_wire::wire::create::ShareAccess;
use tenure_common::exit::Failure;
use tokio::task::JoinSet;
use tokio::time::{sleep, timeout};

use super::actor::{Actor, RETRY_AFTER, Route};
use super::event::What;
use super::nfs::Nfs;
use super::smb::{Opening, Smb};
use super::work::Work;
use super::world::{Run, World};
use crate::chaos::args::{Chaos, Workload};

/// How long the nodes may take to serve a share.
const SERVED_WITHIN: Duration = Duration::from_secs(60);
/// How long the clients may take to prepare all shares, and for their last looks.
const DONE_WITHIN: Duration = Duration::from_secs(120);
/// How long a file may stay blocked after all clients have closed it.
const FREE_WITHIN: Duration = Duration::from_secs(60);
const ARRIVE_EVERY: Duration = Duration::from_millis(10);

/// The running workloads. Dropping this ends them at once.
pub(super) struct Clients {
    run: Arc<Run>,
    tasks: JoinSet<()>,
    files: Vec<(Arc<World>, String)>,
}

impl Clients {
    /// Prepares the shares, and returns when each client has made a step.
    pub(super) async fn begin(run: &Arc<Run>, chaos: &Chaos) -> Result<Clients, Failure> {
        let worlds: Vec<Arc<World>> = chaos.shares().into_iter().map(|share| World::new(run, share)).collect();
        try_join_all(worlds.iter().map(served)).await?;
        let mut workloads = Workload::value_variants().to_vec();
        workloads.retain(|workload| chaos.workloads.is_empty() || chaos.workloads.contains(workload));
        let prepared = try_join_all(worlds.into_iter().map(|world| Work::prepare(world, &workloads)));
        let Ok(Ok(works)) = timeout(DONE_WITHIN, prepared).await else {
            let events = run.log.take();
            let wrong = events.iter().rfind(|event| matches!(event.what, What::Request { expected: false, .. }));
            let last = wrong.or(events.last()).map_or_else(|| "no request was answered".to_owned(), ToString::to_string);
            return Err(Failure::Refused(format!("a client cannot prepare the share: {last}")));
        };
        let (mut clients, mut loops) = (Clients { run: Arc::clone(run), tasks: JoinSet::new(), files: Vec::new() }, Vec::new());
        for work in works {
            clients.files.extend(work.files.into_iter().map(|path| (Arc::clone(&work.world), path)));
            loops.extend(work.loops);
        }
        loops.shuffle(&mut rand::rng());
        for (place, task) in (0..).zip(loops) {
            clients.tasks.spawn(sleep(ARRIVE_EVERY * place).then(|()| task));
        }
        clients.each_gets_through().await;
        Ok(clients)
    }

    /// Waits until each client has made another step, and records that. The cluster must be whole.
    pub(super) async fn each_gets_through(&self) -> bool {
        self.run.pacer.set_fault(false);
        self.record("each client makes a step without a fault", &self.run.pacer.each_gets_through().await)
    }

    fn record(&self, what: &str, stuck: &BTreeSet<String>) -> bool {
        let names: Vec<&str> = stuck.iter().map(String::as_str).collect();
        self.run.log.recovered(what, (!stuck.is_empty()).then(|| format!("no, these still wait: {}", names.join(", "))));
        stuck.is_empty()
    }

    /// Ends the workloads. Then no file may be blocked, and the watchers look for the last time.
    pub(super) async fn finish(mut self) {
        self.each_gets_through().await;
        // A stuck client may have a change under way, so no look would be the last.
        if self.record("the clients finish their work", &self.run.pacer.stop().await) {
            join_all(self.files.iter().map(|(world, path)| open_alone(world, path).boxed())).await;
            self.run.pacer.settled.cancel();
            let ended = async {
                while let Some(ended) = self.tasks.join_next().await {
                    ended.expect("no client panics");
                }
            };
            let is_late = timeout(DONE_WITHIN, ended).await.is_err();
            let problem = is_late.then(|| format!("no, {} of them still wait", self.tasks.len()));
            self.run.log.recovered("the clients look at all files once more", problem);
        }
        self.tasks.shutdown().await;
    }
}

/// Waits until each node admits clients of both protocols.
async fn served(world: &Arc<World>) -> Result<(), Failure> {
    let until = Instant::now() + SERVED_WITHIN;
    for node in 0..world.nodes() {
        let actor = || Actor::new(world, "probe", node, &[]);
        let (mut smb, mut nfs) = (Smb::new(actor().via(Route::Stays)), Nfs::new(actor()));
        while let Err(why) = Box::pin(async { smb.try_connect().await.and(nfs.try_connect().await) }).await {
            if Instant::now() > until {
                return Err(Failure::Refused(format!("n{} does not serve the share {}: {why}", node + 1, world.share)));
            }
            nfs.reboot();
            sleep(RETRY_AFTER * 4).await;
        }
    }
    Ok(())
}

async fn open_alone(world: &Arc<World>, path: &str) {
    if world.unclosable.lock().contains(path) {
        return;
    }
    let mut alone = Smb::new(Actor::new(world, "smb-last", 0, &["SHARING_VIOLATION"]));
    let opened = async {
        while alone.open(path, Opening { sharing: ShareAccess::empty(), ..Opening::WRITE }).await.is_err() {
            sleep(RETRY_AFTER * 4).await;
        }
        alone.close().await.ok();
    };
    let problem = timeout(FREE_WITHIN, opened).await.is_err().then(|| "no, it stays blocked".to_owned());
    world.run.log.recovered(&format!("{}/{}/{path} is free", world.share, world.run.top), problem);
}
