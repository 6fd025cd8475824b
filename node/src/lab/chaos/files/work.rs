//! The clients of a run: they prepare their folders, work until the faults are over, and then look at what is left.

mod data;
mod handles;
mod leases;
mod locks;
mod names;
mod races;
mod saves;

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;
use std::time::{Duration, Instant};

use futures::FutureExt as _;
use futures::future::{BoxFuture, join_all};
use smb::wire::create::ShareAccess;
use tokio::task::{Id, JoinSet};
use tokio::time::{sleep, timeout};

use super::actor::{Actor, Answer, Failed, RETRY_AFTER, World};
use super::client::{Client, Protocol};
use super::nfs::Nfs;
use super::smb::{Opening, Smb};
use crate::exit::Failure;

/// How long the nodes may take to serve the share, and the clients to prepare it.
const READY_WITHIN: Duration = Duration::from_secs(60);
/// How long the clients may take for their last steps, and then for the last reads.
const FINISH_WITHIN: Duration = Duration::from_secs(60);
const ARRIVE_EVERY: Duration = Duration::from_millis(20);

const FOLDERS: [&str; 10] = ["data", "cached", "logs", "saves", "names", "moved", "races", "leased", "watched", "kept"];

/// Waits until each node admits clients of both protocols.
pub(super) async fn served(world: &Arc<World>) -> Result<(), Failure> {
    let until = Instant::now() + READY_WITHIN;
    for node in 0..world.servers.len() {
        let actor = || Actor::new(world, format!("probe-{node}"), node, &[]);
        let (mut smb, mut nfs) = (Smb::new(actor()), Nfs::new(actor()));
        while let Err(why) = async { smb.try_connect().await.and(nfs.try_connect().await) }.await {
            if Instant::now() > until {
                return Err(Failure::Refused(format!("n{} does not serve the share: {why}", node + 1)));
            }
            sleep(RETRY_AFTER * 4).await;
        }
    }
    Ok(())
}

/// Makes the folders, and the files that several clients share.
pub(super) async fn prepare(world: &Arc<World>) -> Result<(), Failure> {
    let mut client = Client::new(world, Protocol::Smb, "setup", 0, &[]);
    let prepared = async {
        for folder in FOLDERS {
            make(&mut client, folder, Opening { creates: true, ..Opening::FOLDER }).await?;
        }
        for path in data::FILES.into_iter().chain(saves::DOCUMENTS).chain(locks::LOGS).chain([leases::FILE]) {
            make(&mut client, path, Opening::CREATE).await?;
            client.write_version(path).await?;
        }
        client.close().await;
        Answer::Ok(())
    };
    if timeout(READY_WITHIN, prepared).await == Ok(Ok(())) {
        return Ok(());
    }
    let last = world.log.take().pop().map_or_else(|| "no request was answered".to_owned(), |event| event.to_string());
    Err(Failure::Refused(format!("a client cannot prepare the share: {last}")))
}

/// Creates a file or a folder. A new cluster on a busy machine can change its leader, so the client repeats an unanswered request.
async fn make(client: &mut Client, path: &str, opening: Opening) -> Answer {
    loop {
        match client.open(path, opening).await {
            Err(Failed::Unanswered) if client.open(path, Opening { creates: false, ..opening }).await.is_err() => {}
            Err(Failed::Unanswered) => return Ok(()),
            made => return made,
        }
    }
}

/// The running workloads.
pub(super) struct Work {
    world: Arc<World>,
    tasks: JoinSet<()>,
    names: BTreeMap<Id, &'static str>,
}

impl Work {
    pub(super) fn begin(world: &Arc<World>) -> Work {
        let mut work = Work { world: Arc::clone(world), tasks: JoinSet::new(), names: BTreeMap::new() };
        for begin in [data::begin, locks::begin, saves::begin, names::begin, races::begin, leases::begin, handles::begin] {
            begin(&mut work, world);
        }
        work
    }

    fn spawn(&mut self, name: &'static str, task: BoxFuture<'static, ()>) {
        // The clients arrive one after the other.
        let delay = ARRIVE_EVERY * u32::try_from(self.tasks.len()).unwrap_or_default();
        self.names.insert(self.tasks.spawn(sleep(delay).then(|()| task)).id(), name);
    }

    /// Ends the workloads, and reads the shared files through each node.
    pub(super) async fn finish(mut self) {
        let (world, seconds) = (self.world, FINISH_WITHIN.as_secs());
        world.over.cancel();
        let ended = async {
            while let Some(ended) = self.tasks.join_next_with_id().await {
                self.names.remove(&ended.expect("no client panics").0);
            }
        };
        let stuck = timeout(FINISH_WITHIN, ended).await.is_err();
        self.tasks.shutdown().await;
        let names = Vec::from_iter(self.names.into_values().collect::<BTreeSet<_>>());
        let problem = stuck.then(|| format!("no, these still wait after {seconds} s: {}", names.join(", ")));
        world.log.recovered("the clients finish their work", problem);
        // A stuck client may have a change under way, so no read would be the last.
        if !stuck {
            let paths = data::FILES.into_iter().chain(saves::DOCUMENTS).chain(locks::LOGS);
            join_all(paths.map(|path| read_last(&world, path).boxed())).await;
        }
    }
}

async fn read_last(world: &Arc<World>, path: &str) {
    let mut problem = "it stays blocked".to_owned();
    let read = async {
        let mut alone = Client::new(world, Protocol::Smb, "last", 0, &["SHARING_VIOLATION"]);
        while alone.open(path, Opening { sharing: ShareAccess::empty(), ..Opening::WRITE }).await.is_err() {
            sleep(RETRY_AFTER).await;
        }
        alone.close().await;
        for node in 0..world.servers.len() {
            problem = format!("n{} cannot read it", node + 1);
            let mut reader = Client::new(world, Protocol::alternating(node + 1), "last", node, &[]);
            while read_once(&mut reader, path).await.is_err() {
                sleep(RETRY_AFTER).await;
            }
            reader.close().await;
        }
    };
    let is_late = timeout(FINISH_WITHIN, read).await.is_err();
    world.log.recovered(&format!("{path} is free, and each node reads it"), is_late.then(|| format!("no, {problem}")));
}

async fn read_once(reader: &mut Client, path: &str) -> Answer {
    reader.open(path, Opening::READ).await?;
    if locks::LOGS.contains(&path) { locks::read_all(reader, path).await } else { reader.read_version(path, true).await }
}
