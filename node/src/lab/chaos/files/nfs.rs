//! An NFSv4.1 client that behaves as a hard mount of an address that moves. It repeats each request until some node answers it.
//!
//! All nodes of the run listen on one IP address, so they take the client for the same one. It has one open file and one request at a time.

mod wire;

use std::collections::BTreeMap;
use std::io;

use tenure::history::Moment;
use tokio::net::TcpStream;
use tokio::time::timeout;

use self::wire::{Operations, Results, status_name};
use super::actor::{ADMIT_WITHIN, ANSWER_WITHIN, Actor, Answer, Backoff, Expected, Failed, SHARE};
use super::client::LOCKED_BYTES;
use super::event::What;

const WRITE_LOCK: u32 = 2;
const FILE_SYNC: u32 = 2;
const SIZE_ATTRIBUTE: u32 = 1 << 4;

#[derive(Debug)]
struct Session {
    stream: TcpStream,
    id: [u8; 16],
    sequence: u32,
}

impl Session {
    /// Returns the status, and the results behind that of SEQUENCE. There are none if SEQUENCE has failed.
    async fn call(&mut self, operations: &Operations) -> io::Result<(u32, Option<Results>)> {
        self.sequence += 1;
        let all = Operations::default().then(wire::SEQUENCE).fixed(&self.id).words(&[self.sequence, 0, 0, 0]);
        let (status, mut results) = all.followed_by(operations).call(&mut self.stream).await?;
        let has_session = results.skip(4).and_then(Results::word) == Some(0) && results.skip(36).is_some();
        Ok((status, has_session.then_some(results)))
    }
}

#[derive(Debug, Clone)]
struct File {
    path: String,
    handle: Vec<u8>,
    state: [u8; 16],
    lock: Option<[u8; 16]>,
    opened: Moment,
    reconnects: u32,
}

#[derive(Debug)]
pub(super) struct Nfs {
    pub(super) actor: Actor,
    verifier: u64,
    session: Option<Session>,
    folders: BTreeMap<String, Vec<u8>>,
    file: Option<File>,
}

fn refused(what: &str, status: u32) -> io::Error {
    io::Error::other(format!("{what} was answered {}", status_name(status)))
}

impl Nfs {
    pub(super) fn new(actor: Actor) -> Nfs {
        Nfs { actor, verifier: rand::random(), session: None, folders: BTreeMap::new(), file: None }
    }

    pub(super) fn is_open(&self) -> bool {
        self.file.is_some()
    }

    pub(super) fn has_reconnected(&self) -> bool {
        self.file.as_ref().is_some_and(|file| file.reconnects > 0)
    }

    /// Goes to the next node, as after a move of the address.
    pub(super) fn leave_node(&mut self) {
        self.session = None;
        self.actor.move_on();
    }

    /// Starts again as after a reboot, so that the next node ends the client's old sessions.
    pub(super) fn reboot(&mut self) {
        (self.session, self.file, self.verifier) = (None, None, rand::random());
    }

    /// Tries once to make a session at the client's present node.
    pub(super) async fn try_connect(&mut self) -> io::Result<()> {
        let made = async {
            let mut stream = TcpStream::connect(self.actor.server().1).await?;
            stream.set_nodelay(true)?;
            let register = Operations::default().then(wire::EXCHANGE_ID).long(self.verifier).opaque(self.actor.name.as_bytes());
            let (status, mut results) = register.words(&[0, 0, 0]).call(&mut stream).await?;
            let client =
                results.of(wire::EXCHANGE_ID).and_then(Results::fixed::<12>).ok_or_else(|| refused("EXCHANGE_ID", status))?;
            let channel = [0, wire::MESSAGE_BYTES_MAX, wire::MESSAGE_BYTES_MAX, 4096, 16, 1, 0];
            let create = Operations::default().then(wire::CREATE_SESSION).fixed(&client).words(&[0]);
            let (status, mut results) = create.words(&channel).words(&channel).words(&[0, 0]).call(&mut stream).await?;
            let id = results.of(wire::CREATE_SESSION).and_then(Results::fixed).ok_or_else(|| refused("CREATE_SESSION", status))?;
            let mut session = Session { stream, id, sequence: 0 };
            match session.call(&Operations::default().then(wire::RECLAIM_COMPLETE).words(&[0])).await? {
                (status, Some(_)) if status == 0 || status_name(status) == "COMPLETE_ALREADY" => Ok(session),
                (status, _) => Err(refused("RECLAIM_COMPLETE", status)),
            }
        };
        self.session = Some(timeout(ADMIT_WITHIN, made).await??);
        Ok(())
    }

    async fn connect(&mut self) {
        let mut backoff = Backoff::new();
        while self.session.is_none() {
            if Box::pin(self.try_connect()).await.is_err() || Box::pin(self.test_open()).await == Err(Failed::Unanswered) {
                self.leave_node();
                backoff.wait().await;
            }
        }
    }

    /// Asks the new node if it has taken the client's open over.
    async fn test_open(&mut self) -> Answer {
        let Some(File { path, state, lock, opened, .. }) = self.file.clone() else { return Ok(()) };
        let (test, begun) = (Operations::default().then(wire::TEST_STATEID).words(&[1]).fixed(&state), self.actor.now());
        let mut results = self.exchange(("TEST_STATEID", &path), &[], &test).await?;
        let status = self.actor.decoded(&path, results.of(wire::TEST_STATEID).and_then(|results| results.skip(4)?.word()))?;
        let lost = (status != 0).then(|| status_name(status));
        self.actor.note(begun, &path, What::Reconnected { lost, opened, locked: lock.is_some() });
        self.file.take_if(|_| status != 0);
        self.file.iter_mut().for_each(|file| file.reconnects += 1);
        Ok(())
    }

    /// Sends one request in the present session, and records it.
    async fn exchange(&mut self, request: (&'static str, &str), also: Expected, operations: &Operations) -> Answer<Results> {
        let (begun, session) = (self.actor.now(), self.session.as_mut().ok_or(Failed::Unanswered)?);
        let Ok(Ok((status, results))) = timeout(ANSWER_WITHIN, Box::pin(session.call(operations))).await else {
            self.actor.note_unanswered(begun, request.0, request.1);
            self.leave_node();
            return Err(Failed::Unanswered);
        };
        let judged = self.actor.judge(begun, request, &status_name(status), also);
        let Some(results) = results else {
            self.leave_node();
            return Err(Failed::Unanswered);
        };
        judged.map(|()| results)
    }

    /// Repeats a request until it has an answer. A repeated request can fail because it has worked before, with a status of `repeated`.
    async fn call(&mut self, request: (&'static str, &str), repeated: Expected, operations: &Operations) -> Answer<Results> {
        let (mut is_repeated, mut backoff) = (false, Backoff::new());
        loop {
            self.connect().await;
            match self.exchange(request, if is_repeated { repeated } else { &[] }, operations).await {
                Err(Failed::Unanswered) => is_repeated = true,
                Err(Failed::Refused(_)) if is_repeated && !repeated.is_empty() => return Err(Failed::Unclear),
                answer => return answer,
            }
            backoff.wait().await;
        }
    }

    /// The handle of a folder at the top of the share.
    async fn folder(&mut self, name: &str) -> Answer<Vec<u8>> {
        if let Some(handle) = self.folders.get(name) {
            return Ok(handle.clone());
        }
        let share = Operations::default().then(wire::PUTROOTFH).then(wire::LOOKUP).opaque(SHARE.as_bytes());
        let mut results =
            self.call(("LOOKUP", name), &[], &share.then(wire::LOOKUP).opaque(name.as_bytes()).then(wire::GETFH)).await?;
        let handle = self.actor.decoded(name, results.of(wire::GETFH).and_then(Results::opaque))?;
        self.folders.insert(name.to_owned(), handle.clone());
        Ok(handle)
    }

    /// The operation that goes to a path's folder, and the path's last name.
    async fn place<'a>(&mut self, path: &'a str) -> Answer<(Operations, &'a [u8])> {
        let (folder, name) = path.split_once('/').expect("each file is in a folder");
        Ok((Operations::at(&Box::pin(self.folder(folder)).await?), name.as_bytes()))
    }

    pub(super) async fn open(&mut self, path: &str, writes: bool, creates: bool) -> Answer {
        self.close().await.ok();
        let ((at, name), opened) = (self.place(path).await?, self.actor.now());
        // A creation is GUARDED4 without attributes.
        let (how, repeated): (&[u32], Expected) = if creates { (&[1, 1, 0, 0], &["EXIST"]) } else { (&[0], &[]) };
        let open = at.then(wire::OPEN).words(&[0, if writes { 3 } else { 1 }, 0]).long(0).opaque(b"open").words(how);
        let mut results = self.call(("OPEN", path), repeated, &open.words(&[0]).opaque(name).then(wire::GETFH)).await?;
        let mut decode = || {
            let state = results.of(wire::OPEN)?.state()?;
            // The folder's change, the flags, the attributes that were set, and the kind of delegation.
            Some((state, results.skip(24)?.skip_bitmap()?.skip(4)?.of(wire::GETFH)?.opaque()?))
        };
        let (state, handle) = self.actor.decoded(path, decode())?;
        self.file = Some(File { path: path.to_owned(), handle, state, lock: None, opened, reconnects: 0 });
        Ok(())
    }

    fn file(&self) -> Answer<File> {
        self.file.clone().ok_or(Failed::Unanswered)
    }

    /// Closes the file, if one is open.
    pub(super) async fn close(&mut self) -> Answer {
        let Some(File { path, handle, state, .. }) = self.file.take() else { return Ok(()) };
        let close = Operations::at(&handle).then(wire::CLOSE).words(&[0]).fixed(&state);
        self.call(("CLOSE", &path), &["BAD_STATEID"], &close).await.map(drop)
    }

    pub(super) async fn read(&mut self, offset: u64, length: u32) -> Answer<Vec<u8>> {
        let File { path, handle, state, .. } = self.file()?;
        let read = Operations::at(&handle).then(wire::READ).fixed(&state).long(offset).words(&[length]);
        let mut results = self.call(("READ", &path), &[], &read).await?;
        self.actor.decoded(&path, results.of(wire::READ).and_then(|results| results.skip(4)?.opaque()))
    }

    pub(super) async fn write(&mut self, offset: u64, data: &[u8]) -> Answer {
        let File { path, handle, state, .. } = self.file()?;
        let write = Operations::at(&handle).then(wire::WRITE).fixed(&state).long(offset).words(&[FILE_SYNC]).opaque(data);
        let mut results = self.call(("WRITE", &path), &[], &write).await?;
        let count = self.actor.decoded(&path, results.of(wire::WRITE).and_then(Results::word))?;
        if count as usize == data.len() { Ok(()) } else { Err(Failed::Unclear) }
    }

    pub(super) async fn size(&mut self) -> Answer<u64> {
        let File { path, handle, .. } = self.file()?;
        let ask = Operations::at(&handle).then(wire::GETATTR).words(&[1, SIZE_ATTRIBUTE]);
        let mut results = self.call(("GETATTR", &path), &[], &ask).await?;
        self.actor.decoded(&path, results.of(wire::GETATTR).and_then(|results| results.skip_bitmap()?.skip(4)?.long()))
    }

    /// Takes or releases the exclusive lock.
    pub(super) async fn set_lock(&mut self, locked: bool) -> Answer {
        let File { path, handle, state, lock, .. } = self.file()?;
        let lock = if locked {
            let range = Operations::at(&handle).then(wire::LOCK).words(&[WRITE_LOCK, 0]).long(0).long(LOCKED_BYTES);
            let lock = range.words(&[1, 0]).fixed(&state).words(&[0]).long(0).opaque(b"lock");
            let mut results = self.call(("LOCK", &path), &[], &lock).await?;
            Some(self.actor.decoded(&path, results.of(wire::LOCK).and_then(Results::state))?)
        } else {
            let unlock = Operations::at(&handle).then(wire::LOCKU).words(&[WRITE_LOCK, 0]).fixed(&lock.ok_or(Failed::Unclear)?);
            self.call(("LOCKU", &path), &[], &unlock.long(0).long(LOCKED_BYTES)).await?;
            None
        };
        self.file.iter_mut().for_each(|file| file.lock = lock);
        Ok(())
    }

    /// Asks if another lock owner could take the lock. The server refuses with DENIED while the lock is taken.
    pub(super) async fn test_lock(&mut self) -> Answer {
        let File { path, handle, .. } = self.file()?;
        let test = Operations::at(&handle).then(wire::LOCKT).words(&[WRITE_LOCK]).long(0).long(LOCKED_BYTES);
        self.call(("LOCKT", &path), &[], &test.long(0).opaque(b"other")).await.map(drop)
    }

    pub(super) async fn rename(&mut self, from: &str, to: &str) -> Answer {
        let ((source, old), (target, new)) = (self.place(from).await?, self.place(to).await?);
        let rename = source.then(wire::SAVEFH).followed_by(&target).then(wire::RENAME).opaque(old).opaque(new);
        self.call(("RENAME", from), &["NOENT"], &rename).await.map(drop)
    }

    pub(super) async fn remove(&mut self, path: &str) -> Answer {
        let (at, name) = self.place(path).await?;
        self.call(("REMOVE", path), &["NOENT"], &at.then(wire::REMOVE).opaque(name)).await.map(drop)
    }

    pub(super) async fn look_up(&mut self, path: &str) -> Answer {
        let (at, name) = self.place(path).await?;
        self.call(("LOOKUP", path), &[], &at.then(wire::LOOKUP).opaque(name)).await.map(drop)
    }

    pub(super) async fn list(&mut self, folder: &str) -> Answer<Vec<String>> {
        let (handle, mut names, mut cookie, mut verifier) = (self.folder(folder).await?, Vec::new(), 0, [0; 8]);
        loop {
            let list = Operations::at(&handle).then(wire::READDIR).long(cookie).fixed(&verifier).words(&[32_768, 32_768, 0]);
            let mut results = self.call(("READDIR", folder), &[], &list).await?;
            let mut is_last_page = || {
                verifier = results.of(wire::READDIR)?.fixed()?;
                while results.word()? == 1 {
                    cookie = results.long()?;
                    names.push(String::from_utf8(results.opaque()?).ok()?);
                    results.skip_bitmap()?.opaque()?;
                }
                Some(results.word()? == 1)
            };
            if self.actor.decoded(folder, is_last_page())? {
                return Ok(names);
            }
        }
    }
}
