//! Model servers that rename files under intents, on the real SDK. They share one model folder, and each can die between any two steps.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

use lease::{
    Access, ClientGuid, ConnectionId, FileId, FileKey, Intent, IntentCommand, NameChange, NewName, Open, OpenId, ServerId,
    SessionId, Settlement, Share, VolumeId,
};
use parking_lot::Mutex;
use raft::NodeId;
use tenure_sdk::{Server, ServerOptions};
use tokio::sync::mpsc;
use tokio::time::{Instant, sleep};

use super::dice::Dice;
use super::marks::Mark;
use super::node::Node;
use super::options::JOINING_MAX;
use super::world::{Phase, World};

/// The number of these servers.
pub const RENAMERS: u64 = 3;
/// Their ids begin here, behind those of the other model servers.
const FIRST_ID: u64 = 500;
const NAMES: [&str; 3] = ["a", "b", "c"];
const FOLDER: FileId = FileId::from_u128(1);
/// The mean time of a call to the storage, and of a client's use of an open.
const STEP: Duration = Duration::from_millis(10);
/// The chance that a server dies at one step.
const MORTALITY: f64 = 0.08;

fn key(file: FileId) -> FileKey {
    FileKey { volume: VolumeId::new(0x6e61_6d65), file, stream: None }
}

/// The folder on the storage, and what the servers do with its files right now.
#[derive(Debug, Default)]
pub struct Storage {
    names: BTreeMap<&'static str, FileId>,
    made: u128,
    /// The file that each server's client has open. The client believes in it while the server's fence holds.
    opens: BTreeMap<ServerId, (FileId, Server)>,
    /// The files of each server's standing intent.
    held: BTreeMap<ServerId, ([Option<FileId>; 2], Server)>,
}

impl Storage {
    /// The file with this name, which is made if there is none.
    fn file_at(&mut self, name: &'static str) -> FileId {
        self.made += 1;
        *self.names.entry(name).or_insert(FileId::from_u128(1 + self.made))
    }
}

/// The options of a model server on the real SDK.
pub(super) fn options_of(world: &World, id: ServerId) -> ServerOptions {
    let endpoints = (1..=world.options.nodes + JOINING_MAX).map(|node| Node::member(NodeId::new(node)).address);
    let (ttl, dialer) = (world.options.ttl, Some(world.net.dialer((NodeId::new(1000 + id.get()), 1))));
    ServerOptions { ttl, renew_every: ttl / 5, dialer, ..ServerOptions::new(id, endpoints) }
}

pub(super) fn lives(sdk: &Server) -> bool {
    sdk.fence().borrow().allows(Instant::now().into_std())
}

/// A model server with one client, which opens files and renames them.
pub struct Renamer {
    world: Arc<World>,
    id: ServerId,
    dice: Dice,
    storage: Arc<Mutex<Storage>>,
}

impl Renamer {
    /// A server that has not started yet.
    pub fn new(world: &Arc<World>, number: u64, storage: &Arc<Mutex<Storage>>) -> Renamer {
        let (id, dice) = (ServerId::new(FIRST_ID + number), Dice::new(world.options.seed, FIRST_ID + number));
        Renamer { world: Arc::clone(world), id, dice, storage: Arc::clone(storage) }
    }

    /// Starts one incarnation after another until the faults are over, and then says so through `done`.
    pub async fn run(mut self, done: mpsc::Sender<u64>) {
        while self.serve().await.is_none() {
            self.storage.lock().opens.remove(&self.id);
            self.storage.lock().held.remove(&self.id);
            sleep(self.dice.around(STEP * 5)).await;
        }
        done.send(self.id.get()).await.ok();
    }

    /// One incarnation. None if the server dies or is fenced.
    async fn serve(&mut self) -> Option<()> {
        // The client caches nothing, so no notice concerns it.
        let (sdk, _notices) = Server::start(options_of(&self.world, self.id)).await.ok()?;
        let session = sdk.start_session(ClientGuid::from_u128(self.id.get().into()), ConnectionId::new(1)).await.ok()?;
        loop {
            self.resolve_doubts(&sdk).await?;
            if self.world.phase() != Phase::Faults {
                sdk.stop().await;
                return Some(());
            }
            self.work(&sdk, session).await?;
        }
    }

    /// Takes the time of one step. None if the server dies or is fenced meanwhile.
    async fn step(&mut self, sdk: &Server, death: Mark) -> Option<()> {
        sleep(self.dice.around(STEP)).await;
        if self.world.phase() == Phase::Faults && self.dice.chance(MORTALITY) {
            self.world.mark(death);
            return None;
        }
        lives(sdk).then_some(())
    }

    fn demand(&self, holds: bool, violation: impl FnOnce() -> String) {
        if !holds {
            self.world.tell(|judge| judge.rule_timely(Err(format!("names: {}: {}", self.id, violation()))));
        }
    }

    async fn resolve_doubts(&mut self, sdk: &Server) -> Option<()> {
        let doubt = self.world.tell(|judge| judge.witness.state().doubts().next().map(|(number, it)| (number, Arc::clone(it))));
        let Some((number, intent)) = doubt else { return Some(()) };
        let done = self.storage.lock().names.get(&*intent.new_name()?.path) == Some(&intent.file.file);
        self.step(sdk, "deaths before a doubt is resolved").await?;
        sdk.begin_intent_command(&IntentCommand::Resolve { number, done }).ok()?.finish().await.ok()?;
        self.world.mark(if done { "doubts resolved as done" } else { "doubts resolved as not done" });
        Some(())
    }

    /// Opens a file, perhaps renames it, and closes it.
    async fn work(&mut self, sdk: &Server, session: SessionId) -> Option<()> {
        let name = self.dice.pick(&NAMES);
        let file = self.storage.lock().file_at(name);
        sleep(self.dice.around(STEP)).await;
        let (access, share) = (Access(Access::READ_DATA | Access::DELETE), Share(7));
        let request = Open { session, file: key(file), name: name.into(), parent: Some(FOLDER), access, share, ..Open::default() };
        let open = sdk.open(request).await.ok()?.open;
        // The name may have gone to another file before the table knew of the open. The client then does not get it.
        if self.storage.lock().names.get(name) == Some(&file) {
            self.storage.lock().opens.insert(self.id, (file, sdk.clone()));
            let new = self.dice.pick(&NAMES);
            if new == name {
                sleep(self.dice.around(STEP * 3)).await;
            } else {
                self.rename(sdk, (session, open, file), (name, new)).await?;
            }
            self.storage.lock().opens.remove(&self.id);
        } else {
            self.world.mark("opens withdrawn");
        }
        sdk.close(session, open).await.ok().map(drop)
    }

    async fn rename(
        &mut self,
        sdk: &Server,
        (session, open, file): (SessionId, OpenId, FileId),
        (old, new): (&'static str, &'static str),
    ) -> Option<()> {
        let replaces = self.storage.lock().names.get(new).copied();
        if replaces == Some(file) {
            return Some(());
        }
        let change = NameChange::Rename(NewName::new(new.into(), FOLDER, replaces));
        let pending = sdk.begin_intent(Arc::new(Intent::new(key(file), old.into(), FOLDER, change).through(session, open))).ok()?;
        let sequence = pending.request().sequence;
        self.step(sdk, "deaths while an intent is asked for").await?;
        if pending.finish().await.is_err() {
            self.world.mark("intents refused");
            return lives(sdk).then_some(());
        }
        self.note_hold(sdk, [Some(file), replaces]);
        self.step(sdk, "deaths before the storage has a change").await?;
        let settlement = self.change_storage(file, (old, new), replaces);
        self.step(sdk, "deaths before a change is settled").await?;
        self.storage.lock().held.remove(&self.id);
        sdk.standing_intent(sequence).settle(settlement);
        self.step(sdk, "deaths while a change is settled").await
    }

    /// No two servers that live hold one file.
    fn note_hold(&self, sdk: &Server, files: [Option<FileId>; 2]) {
        let mut storage = self.storage.lock();
        let overlaps = |theirs: &[Option<FileId>; 2]| theirs.iter().any(|file| file.is_some() && files.contains(file));
        let other = storage.held.iter().find(|(_, (theirs, other))| lives(sdk) && lives(other) && overlaps(theirs));
        self.demand(other.is_none(), || format!("it holds {files:?}, and so does {:?}", other.map(|(id, _)| id)));
        storage.held.insert(self.id, (files, sdk.clone()));
    }

    /// Renames, if both names still lead to the files of the intent.
    fn change_storage(&self, file: FileId, (old, new): (&'static str, &'static str), replaces: Option<FileId>) -> Settlement {
        let mut storage = self.storage.lock();
        if storage.names.get(old) != Some(&file) || storage.names.get(new).copied() != replaces {
            self.world.mark("intents that came too late");
            return Settlement::NotDone;
        }
        let user = storage.opens.iter().find(|(_, (open, sdk))| Some(*open) == replaces && lives(sdk)).map(|(id, _)| *id);
        self.demand(user.is_none(), || format!("it replaces {new}, which the client of {user:?} has open"));
        storage.names.remove(old);
        storage.names.insert(new, file);
        // If the server died now, the table would have to find the file for a reconnect.
        let paths = self.world.tell(|judge| judge.witness.state().paths_of(&key(file)));
        self.demand(paths.iter().any(|path| **path == *new), || format!("{file} is {new}, and the table knows only {paths:?}"));
        self.world.mark(if replaces.is_some() { "files replaced" } else { "files renamed" });
        Settlement::Done
    }
}
