//! Model servers that answer early and cache, on the real SDK. They share three model folders, and each mostly uses one of them.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

use lease::{
    Access, ClientGuid, Command, ConnectionId, Custodian, CustodyCommand, FileId, FileKey, Folder, FolderStatus, ForeignAccess,
    Open, OpenId, Operation, ServerId, SessionId, Share, Subject, VolumeId,
};
use parking_lot::Mutex;
use rpc::NearTable;
use tenure_sdk::{CallError, Server};
use tokio::sync::mpsc;
use tokio::time::{sleep, timeout};

use super::dice::Dice;
use super::marks::Mark;
use super::names::{lives, options_of};
use super::world::{Phase, World};

/// The number of these servers, and of the folders.
pub const CUSTODIANS: u64 = 3;
/// Their ids begin here, behind those of the other model servers.
const FIRST_ID: u64 = 600;
const FILES_PER_FOLDER: u64 = 2;
/// The mean time between two requests of a client. Some opens last long enough to be recorded.
const STEP: Duration = Duration::from_millis(15);
/// The chance that a client uses another folder than its own.
const STRAYING: f64 = 0.05;
/// The chance that a server dies while its client has a file open.
const MORTALITY: f64 = 0.02;
/// How long a server leaves a folder alone that others keep asking for.
const PAUSE: Duration = Duration::from_millis(300);

fn key(id: u64) -> FileKey {
    FileKey { volume: VolumeId::new(0x6561_726c), file: FileId::from_u128(id.into()), stream: None }
}

/// The files and folders on the storage.
#[derive(Debug, Default)]
pub struct Folders {
    /// The version of each, and the last version whose change a client has had answered.
    versions: BTreeMap<FileId, (u64, u64)>,
    /// The file that each server's client has open for writing. Such an open shares nothing.
    writers: BTreeMap<ServerId, (FileId, Server)>,
}

/// A model server with one client.
pub struct EarlyServer {
    world: Arc<World>,
    id: ServerId,
    dice: Dice,
    folders: Arc<Mutex<Folders>>,
    /// The term and the version of what the server has cached.
    cache: BTreeMap<FileId, (u64, u64)>,
}

impl EarlyServer {
    /// A server that has not started yet.
    pub fn new(world: &Arc<World>, number: u64, folders: &Arc<Mutex<Folders>>) -> EarlyServer {
        let (id, dice) = (ServerId::new(FIRST_ID + number), Dice::new(world.options.seed, FIRST_ID + number));
        EarlyServer { world: Arc::clone(world), id, dice, folders: Arc::clone(folders), cache: BTreeMap::new() }
    }

    /// Starts one incarnation after another until the faults are over, and then says so through `done`.
    pub async fn run(mut self, done: mpsc::Sender<u64>) {
        while self.serve().await.is_none() {
            self.folders.lock().writers.remove(&self.id);
            self.cache.clear();
            sleep(self.dice.around(STEP * 5)).await;
        }
        done.send(self.id.get()).await.ok();
    }

    /// One incarnation. None if the server dies or is fenced.
    async fn serve(&mut self) -> Option<()> {
        // The client holds no open for so long that the server would have to drop it.
        let (sdk, _notices) = Server::start(options_of(&self.world, self.id)).await.ok()?;
        sdk.set_custodian(Custodian::new(PAUSE));
        let session = sdk.start_session(ClientGuid::from_u128(self.id.get().into()), ConnectionId::new(1)).await.ok()?;
        while self.world.phase() == Phase::Faults {
            let number = if self.dice.chance(STRAYING) { self.dice.between(0, CUSTODIANS - 1) } else { self.id.get() - FIRST_ID };
            let folder = Folder::from(key(1 + number));
            let file = key(10 * (1 + number) + self.dice.between(1, FILES_PER_FOLDER));
            sdk.want_promise_of(Subject::names(folder), folder);
            if self.dice.chance(0.1) {
                self.change_folder(&sdk, folder).await?;
            } else {
                self.use_file(&sdk, session, folder, file).await?;
            }
            sleep(self.dice.around(STEP)).await;
            self.read_cache(&sdk);
        }
        sdk.stop().await;
        Some(())
    }

    fn demand(&self, holds: bool, violation: impl FnOnce() -> String) {
        if !holds {
            self.world.tell(|judge| judge.rule_timely(Err(format!("custody: {}: {}", self.id, violation()))));
        }
    }

    /// Reads everything that the server may cache. The cache must have each change whose client has its answer.
    fn read_cache(&mut self, sdk: &Server) {
        for folder in 1..=CUSTODIANS {
            self.read(sdk, key(folder).file, Subject::names(key(folder).into()), "promised folders read from the cache");
            for file in (1..=FILES_PER_FOLDER).map(|file| key(10 * folder + file)) {
                let subject = Subject::file(&file);
                let is_private = sdk.promise(subject).is_none();
                let mark = if is_private { "private files read from the cache" } else { "promised files read from the cache" };
                self.read(sdk, file.file, subject, mark);
            }
        }
    }

    fn read(&mut self, sdk: &Server, id: FileId, subject: Subject, mark: Mark) {
        let Some(term) = sdk.promise(subject).or_else(|| sdk.private_term(subject)) else { return };
        let (stored, answered) = self.folders.lock().versions.get(&id).copied().unwrap_or_default();
        if let Some((_, version)) = self.cache.get(&id).filter(|(of, _)| *of == term) {
            self.world.mark(mark);
            self.demand(*version >= answered, || format!("it caches version {version} of {id}, and {answered} is answered"));
        } else {
            self.cache.insert(id, (term, stored));
        }
    }

    /// Changes the storage, and then waits for the answer to its report.
    async fn change(&mut self, id: FileId, report: impl Future<Output = Result<(), CallError>>) -> Option<()> {
        self.cache.remove(&id);
        let version = self.folders.lock().versions.entry(id).and_modify(|(stored, _)| *stored += 1).or_insert((1, 0)).0;
        report.await.ok()?;
        self.folders.lock().versions.entry(id).and_modify(|(_, answered)| *answered = version.max(*answered));
        Some(())
    }

    /// Sets the attributes of the next folder, which lies in this one.
    async fn change_folder(&mut self, sdk: &Server, above: Folder) -> Option<()> {
        let number = (1..=CUSTODIANS).find(|number| key(*number).file == above.id)?;
        let access =
            ForeignAccess { file: key(number % CUSTODIANS + 1), parent: Some(above.id), operation: Operation::SetAttributes };
        self.change(access.file.file, sdk.foreign_access(&access)).await
    }

    /// Opens a file, reads or writes it, and closes it.
    async fn use_file(&mut self, sdk: &Server, session: SessionId, folder: Folder, file: FileKey) -> Option<()> {
        let (writes, id) = (self.dice.chance(0.4), file.file);
        let (access, share) = if writes { (Access(Access::WRITE_DATA), Share(0)) } else { (Access(Access::READ_DATA), Share(7)) };
        let request = Open { session, file, name: "file".into(), parent: Some(folder.id), access, share, ..Open::default() };
        let early = self.open_early(sdk, folder, &request).await;
        self.world.mark(if early.is_some() { "opens answered early" } else { "opens beside custody that the log decides" });
        let open = match early {
            Some(open) => open,
            None => match sdk.open(request).await {
                Ok(opened) => opened.open,
                Err(error) => return matches!(error, CallError::Rejected(lease::Rejection::SharingViolation)).then_some(()),
            },
        };
        self.note_open(sdk, id, writes);
        self.read_cache(sdk);
        sleep(self.dice.around(STEP)).await;
        self.folders.lock().writers.remove(&self.id);
        if early.is_some() && self.dice.chance(MORTALITY) {
            self.world.mark("deaths with an early open");
            return None;
        }
        if writes {
            self.change(id, sdk.operate(session, open, &Operation::Write { range: None })).await?;
        }
        if sdk.answer_early(|| Command::Close { session, open }).is_none() {
            sdk.close(session, open).await.ok()?;
        }
        Some(())
    }

    /// Borrows the folder, and decides from the table of any node, which may lag.
    async fn open_early(&mut self, sdk: &Server, folder: Folder, request: &Open) -> Option<OpenId> {
        if sdk.with_custodian(|custodian, now| custodian.status(folder, now))? == FolderStatus::Borrowable {
            sdk.call(&Command::Custody(CustodyCommand::Borrow(folder))).await.ok()?;
        }
        let ((_, node), request) = (self.dice.any(&self.world.running())?, request.clone());
        let (index, grant) = timeout(STEP, NearTable::new(node).read(move |state| state.early_grant(&request))).await.ok()??;
        Some(sdk.open_early(grant?, index)?.open)
    }

    /// No client gets a file that the client of another living server has open for writing.
    fn note_open(&self, sdk: &Server, file: FileId, writes: bool) {
        let mut folders = self.folders.lock();
        let other =
            folders.writers.iter().find(|(_, (theirs, other))| *theirs == file && lives(sdk) && lives(other)).map(|(id, _)| *id);
        self.demand(other.is_none(), || format!("its client gets {file}, which the client of {other:?} shares with nobody"));
        if writes {
            folders.writers.insert(self.id, (file, sdk.clone()));
        }
    }
}
