//! The workloads. Each prepares its files on a share, and adds the loops of its clients.

mod cached;
mod copies;
mod data;
mod delegations;
mod handles;
mod leases;
mod locks;
mod metadata;
mod names;
mod nfs_4_2;
mod races;
mod saves;
mod streams;

use std::sync::Arc;

use futures::future::BoxFuture;
use smb_wire::wire::create::CreateDisposition;

use super::actor::{Actor, Answer, Expected, Failed, RETRY_AFTER, again};
use super::client::{Client, Protocol, record};
use super::event::{Outcome, What};
use super::pace::{Poke, Steps, WATCHFUL};
use super::smb::{Opening, Smb};
use super::world::World;
use crate::chaos::args::Workload;

/// The workloads of one share, before they begin.
pub(super) struct Work {
    pub(super) world: Arc<World>,
    /// The loops of the clients. Each ends with its last looks, if it has any.
    pub(super) loops: Vec<BoxFuture<'static, ()>>,
    /// The files that nobody may block in the end.
    pub(super) files: Vec<String>,
    setup: Smb,
}

/// How a watcher looks at something that others change.
trait Probe: Clone + Send + Sync + 'static {
    /// Looks once, and records what the client has seen. The `last` look follows all changes.
    fn look(&self, client: &mut Client, last: bool) -> impl Future<Output = Answer> + Send;
}

/// Repeats a request that prepares the share until it has an answer.
macro_rules! surely {
    ($request:expr) => {
        loop {
            match $request.await {
                Err(Failed::Unanswered) => tokio::time::sleep(RETRY_AFTER).await,
                answer => break answer,
            }
        }
    };
}
use surely;

impl Work {
    /// Makes the folders and files of these workloads.
    pub(super) async fn prepare(world: Arc<World>, workloads: &[Workload]) -> Answer<Work> {
        let setup = Smb::new(Actor::new(&world, "smb-setup", 0, &[]));
        let mut work = Work { world, loops: Vec::new(), files: Vec::new(), setup };
        work.make_folders(&[""]).await?;
        for workload in workloads {
            let work = &mut work;
            let added: BoxFuture<'_, Answer> = match workload {
                Workload::Registers => Box::pin(data::add(work)),
                Workload::CachedWrites => Box::pin(cached::add(work)),
                Workload::Delegations => Box::pin(delegations::add(work)),
                Workload::Nfs42 => Box::pin(nfs_4_2::add(work)),
                Workload::Appends => Box::pin(locks::add(work)),
                Workload::Saves => Box::pin(saves::add(work)),
                Workload::Names => Box::pin(names::add(work)),
                Workload::Claims => Box::pin(races::add_claims(work)),
                Workload::Jobs => Box::pin(races::add_jobs(work)),
                Workload::Streams => Box::pin(streams::add(work)),
                Workload::Leases => Box::pin(leases::add(work)),
                Workload::Metadata => Box::pin(metadata::add(work)),
                Workload::Handles => Box::pin(handles::add_keepers(work)),
                Workload::LeasedWrites => Box::pin(handles::add_writers(work)),
                Workload::Copies => Box::pin(copies::add(work)),
            };
            added.await?;
        }
        Ok(work)
    }

    async fn make_folders(&mut self, paths: &[&str]) -> Answer {
        for path in paths {
            surely!(make_folder(&mut self.setup, path))?;
        }
        Ok(())
    }

    /// Makes a file with so many records of a first version, and returns that version.
    async fn make_file(&mut self, path: &str, records: usize) -> Answer<u64> {
        let smb = &mut self.setup;
        let (version, begun) = (smb.actor.unique(), smb.actor.now());
        surely!(async {
            smb.open(path, Opening { disposition: CreateDisposition::OpenIf, ..Opening::WRITE }).await?;
            smb.write(0, &record(version).repeat(records)).await?;
            smb.close().await
        })?;
        smb.actor.note(begun, path, What::Wrote { version, outcome: Outcome::Done });
        self.files.push(path.to_owned());
        Ok(version)
    }

    fn client(&self, protocol: Protocol, role: &str, home: usize, expected: Expected) -> Client {
        Client::new(&self.world, protocol, role, home, expected)
    }

    /// A watcher on each node. Their protocols alternate, and `shift` chooses that of the first.
    fn watchers(&self, role: &str, shift: usize, expected: Expected) -> Vec<Client> {
        let watcher = |node| Client::watcher(&self.world, Protocol::alternating(node + shift), role, node, expected);
        (0..self.world.nodes()).map(watcher).collect()
    }

    /// A watcher of each protocol on each node.
    fn all_watchers(&self, role: &str, expected: Expected) -> Vec<Client> {
        (0..2).flat_map(|shift| self.watchers(role, shift, expected)).collect()
    }

    /// Adds a loop. The report has `name` if the loop gets stuck.
    fn spawn<F: Future<Output = ()> + Send + 'static>(&mut self, name: &str, run: impl FnOnce(Steps) -> F) {
        let steps = self.world.run.pacer.steps(format!("{name} on the share {}", self.world.share));
        self.loops.push(Box::pin(run(steps)));
    }

    /// Has the clients look again and again, so that their nodes cache, and once more in the end.
    fn observe(&mut self, name: &str, clients: Vec<Client>, probe: &impl Probe) -> Poke {
        let poke = Poke::default();
        for client in clients {
            self.spawn(name, |steps| watch(steps, client, probe.clone(), poke.clone()));
        }
        poke
    }
}

async fn make_folder(smb: &mut Smb, path: &str) -> Answer {
    smb.open(path, Opening { disposition: CreateDisposition::OpenIf, ..Opening::FOLDER }).await?;
    smb.close().await
}

async fn watch(mut steps: Steps, mut client: Client, probe: impl Probe, poke: Poke) {
    while steps.next_or(WATCHFUL, &poke).await {
        client.drift_home();
        steps.ended(&probe.look(&mut client, false).await);
    }
    client.close().await;
    steps.settled().await;
    while again(probe.look(&mut client, true).await).await {}
    client.close().await;
}
