//! An NFSv4.1 client that behaves as a hard mount of an address that moves. It repeats each request until some node answers it.
//!
//! Without a pool the client goes from node to node itself. All nodes then listen on one IP address, so they take it for the same client.
//! It has one open file, one delegation and one request at a time.

mod requests;
mod session;
mod wire;

use std::collections::BTreeMap;

use smb_wire::wire::create::{AccessMask, CreateDisposition};
use tokio::time::timeout;

use self::session::{Registration, Session};
use self::wire::{Opened, Operations, Results, status_name};
use super::actor::{Actor, Answer, Backoff, Expected, Failed, Route, is_refused};
use super::event::What;
use super::link::Link;
use super::smb::Opening;
use crate::history::Moment;

/// The values of `share_access` and `share_deny`.
const READS: u32 = 1;
const BOTH: u32 = 3;
/// The values of `createmode4`.
const GUARDED: u32 = 1;
const EXCLUSIVE: u32 = 3;
/// The next node lacks the replies of a lost one. So a repeated request that ends a state fails if the first try has worked.
const ENDED_BEFORE: Expected = &["BAD_STATEID"];

#[derive(Debug, Clone)]
struct File {
    path: String,
    handle: Vec<u8>,
    state: [u8; 16],
    /// Each open has an owner of its own, so that a later one does not end an open that was left behind.
    owner: [u8; 8],
    lock: Option<[u8; 16]>,
    opened: Moment,
    reconnects: u32,
}

#[derive(Debug, Clone)]
struct Delegation {
    path: String,
    handle: Vec<u8>,
    state: [u8; 16],
    is_recalled: bool,
}

#[derive(Debug)]
pub(super) struct Nfs {
    pub(super) actor: Actor,
    pub(super) minor_version: u32,
    /// Only a client that takes callbacks gets delegations.
    pub(super) takes_callbacks: bool,
    verifier: u64,
    link: Option<Link>,
    registration: Option<Registration>,
    session: Option<Session>,
    folders: BTreeMap<String, Vec<u8>>,
    file: Option<File>,
    delegation: Option<Delegation>,
}

impl Nfs {
    pub(super) fn new(actor: Actor) -> Nfs {
        Nfs {
            actor: actor.via(Route::Pool),
            minor_version: 1,
            takes_callbacks: false,
            verifier: rand::random(),
            link: None,
            registration: None,
            session: None,
            folders: BTreeMap::new(),
            file: None,
            delegation: None,
        }
    }

    pub(super) fn is_open(&self) -> bool {
        self.file.is_some()
    }

    pub(super) fn has_reconnected(&self) -> bool {
        self.file.as_ref().is_some_and(|file| file.reconnects > 0)
    }

    pub(super) async fn connect(&mut self) {
        let mut backoff = Backoff::new();
        while self.link.is_none() || self.session.is_none() {
            let (is_new, begun) = (self.session.is_none(), self.actor.now());
            let connected = Box::pin(self.try_connect()).await;
            self.actor.note_try(begun, "");
            if connected.is_ok() && !(is_new && Box::pin(self.test_open()).await == Err(Failed::Unanswered)) {
                continue;
            }
            // The slot of a new session may still wait for a reply to another request than the caller's.
            self.session.take_if(|_| is_new);
            self.leave_node_with_session();
            backoff.wait().await;
        }
    }

    /// Asks the new node if it has taken the client's open over.
    async fn test_open(&mut self) -> Answer {
        let Some(File { path, state, lock, opened, .. }) = self.file.clone() else { return Ok(()) };
        let (test, begun) = (Operations::default().then(wire::TEST_STATEID).words(&[1]).fixed(&state), self.actor.now());
        let mut results = self.exchange(("TEST_STATEID", &path), &[], &test).await?;
        let status = self.actor.decoded(&path, results.of(wire::TEST_STATEID).and_then(|results| results.skip(4)?.word()))?;
        let lost = (status != 0).then(|| status_name(status));
        self.actor.note(begun, &path, What::Reconnected { lost, opened, locked: lock.is_some(), renaming: false });
        self.file.take_if(|_| status != 0);
        self.file.iter_mut().for_each(|file| file.reconnects += 1);
        Ok(())
    }

    /// Sends one request in the present session, and records it.
    async fn exchange(&mut self, request: (&'static str, &str), also: Expected, operations: &Operations) -> Answer<Results> {
        let (begun, patience) = (self.actor.now(), self.actor.patience);
        let Ok(Ok((status, results))) = timeout(patience, Box::pin(self.in_sequence(operations))).await else {
            self.actor.note_unanswered(begun, request.0, request.1);
            self.leave_node_with_session();
            return Err(Failed::Unanswered);
        };
        let status = status_name(status);
        let has_long_reply = ["READ", "READDIR"].contains(&request.0);
        if status == "RETRY_UNCACHED_REP" && has_long_reply && results.is_some() {
            // A server need not keep a long reply for a repeat. Like Linux, the client then asks
            // again with a new sequence number.
            self.actor.note_unanswered(begun, request.0, request.1);
            return Err(Failed::Unanswered);
        }
        let judged = self.actor.judge(begun, request, &status, also);
        let Some(results) = results else {
            // A node that still works on the first try answers SEQUENCE with DELAY.
            self.session.take_if(|_| status != "DELAY");
            if self.actor.route != Route::Pool && status != "BADSESSION" {
                self.leave_node_with_session();
            }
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
                Err(Failed::Unanswered) => (is_repeated, self.actor.has_repeated) = (true, true),
                answer if is_repeated && is_refused(&answer, repeated) => return Err(Failed::Unclear),
                Err(Failed::Refused(status)) if is_repeated => return Err(Failed::RefusedRepeat(status)),
                answer => return answer,
            }
            backoff.wait().await;
        }
    }

    /// The handle of a folder. The client keeps it, because no workload moves a folder.
    async fn folder(&mut self, path: &str) -> Answer<Vec<u8>> {
        if let Some(handle) = self.folders.get(path) {
            return Ok(handle.clone());
        }
        let whole = format!("{}/{}/{path}", self.actor.world.share, self.actor.world.run.top);
        let root = Operations::default().then(wire::PUTROOTFH);
        let walk = whole.split('/').fold(root, |walk, name| walk.then(wire::LOOKUP).opaque(name.as_bytes()));
        let mut results = self.call(("LOOKUP", path), &[], &walk.then(wire::GETFH)).await?;
        let handle = self.actor.decoded(path, results.of(wire::GETFH).and_then(Results::opaque))?;
        self.folders.insert(path.to_owned(), handle.clone());
        Ok(handle)
    }

    /// The operation that goes to a path's folder, and the path's last name.
    async fn place<'a>(&mut self, path: &'a str) -> Answer<(Operations, &'a [u8])> {
        let (folder, name) = path.rsplit_once('/').expect("each file is in a folder");
        Ok((Operations::at(&Box::pin(self.folder(folder)).await?), name.as_bytes()))
    }

    /// NFS has no leases, and an open shares either everything or nothing.
    pub(super) async fn open(&mut self, path: &str, opening: Opening) -> Answer {
        self.close().await.ok();
        let ((at, name), opened, owner) = (self.place(path).await?, self.actor.now(), self.actor.unique().to_be_bytes());
        let access = if opening.access.contains(AccessMask::WRITE_DATA) { BOTH } else { READS };
        let open =
            at.then(wire::OPEN).words(&[0, access, if opening.sharing.is_empty() { BOTH } else { 0 }]).long(0).opaque(&owner);
        // A creation sets no attributes. The owner serves as the verifier of an exclusive one.
        let creates = opening.disposition == CreateDisposition::Create;
        let (open, repeated): (_, Expected) = match (creates, self.actor.one_in(2)) {
            // A guarded creation has no verifier, so its repeat can find the file of its first try.
            (true, true) => (open.words(&[1, GUARDED, 0, 0]), &["EXIST"]),
            (true, false) => (open.words(&[1, EXCLUSIVE]).fixed(&owner).words(&[0, 0]), &[]),
            (false, _) => (open.words(&[0]), &[]),
        };
        let answer = self.call(("OPEN", path), repeated, &open.words(&[0]).opaque(name).then(wire::GETFH)).await;
        if matches!(&answer, Err(Failed::RefusedRepeat(status)) if status == "ACCESS") {
            // The ACL may have changed after the first try had succeeded. That open stays (docs/nfs.md).
            self.actor.world.unclosable.lock().insert(path.to_owned());
        }
        let Opened { state, delegation, handle } = self.actor.decoded(path, Opened::decode(&mut answer?))?;
        if let Some(state) = delegation {
            self.delegation = Some(Delegation { path: path.to_owned(), handle: handle.clone(), state, is_recalled: false });
        }
        self.file = Some(File { path: path.to_owned(), handle, state, owner, lock: None, opened, reconnects: 0 });
        Ok(())
    }

    /// True while the client has a delegation that the server has not recalled.
    pub(super) fn may_cache(&self) -> bool {
        self.delegation.as_ref().is_some_and(|delegation| !delegation.is_recalled)
    }

    pub(super) fn has_delegation(&self) -> bool {
        self.delegation.is_some()
    }

    /// Renews the client's lease. With that it hears of a recall, and finds its next node.
    pub(super) async fn renew(&mut self, path: &str) -> Answer {
        self.call(("SEQUENCE", path), &[], &Operations::default()).await.map(drop)
    }

    /// Writes the client's cache to the start of the file, under the delegation and without an open.
    pub(super) async fn write_back(&mut self, data: &[u8]) -> Answer {
        let Delegation { path, handle, state, .. } = self.delegation.clone().ok_or(Failed::Unanswered)?;
        self.write_with(&path, Operations::at(&handle).then(wire::WRITE).fixed(&state).long(0), data).await
    }

    /// Returns the delegation, if the client has one.
    pub(super) async fn return_delegation(&mut self) -> Answer {
        let Some(Delegation { path, handle, state, .. }) = self.delegation.clone() else { return Ok(()) };
        let give = Operations::at(&handle).then(wire::DELEGRETURN).fixed(&state);
        let returned = self.call(("DELEGRETURN", &path), ENDED_BEFORE, &give).await;
        self.delegation = None;
        returned.map(drop)
    }

    /// Has the server copy the start of the open file over that of another, which the client opens for that time.
    pub(super) async fn copy_to(&mut self, path: &str, bytes: u64) -> Answer {
        let source = self.file.take().ok_or(Failed::Unanswered)?;
        let copied = async {
            self.open(path, Opening::WRITE).await?;
            let target = self.file()?;
            let both = Operations::at(&source.handle).then(wire::SAVEFH).followed_by(&Operations::at(&target.handle));
            let copy = both.then(wire::COPY).fixed(&source.state).fixed(&target.state).long(0).long(0).long(bytes);
            // The copy is consecutive and synchronous, and names no other server.
            self.call(("COPY", path), &[], &copy.words(&[1, 1, 0])).await.map(drop)
        }
        .await;
        self.close().await.ok();
        self.file = Some(source);
        copied
    }

    pub(super) async fn set_xattr(&mut self, path: &str, key: &str, value: &[u8]) -> Answer {
        let (at, name) = self.place(path).await?;
        let set = at.then(wire::LOOKUP).opaque(name).then(wire::SETXATTR).words(&[0]).opaque(key.as_bytes()).opaque(value);
        self.call(("SETXATTR", path), &[], &set).await.map(drop)
    }

    pub(super) async fn xattr(&mut self, path: &str, key: &str) -> Answer<Vec<u8>> {
        let (at, name) = self.place(path).await?;
        let get = at.then(wire::LOOKUP).opaque(name).then(wire::GETXATTR).opaque(key.as_bytes());
        let mut results = self.call(("GETXATTR", path), &[], &get).await?;
        self.actor.decoded(path, results.of(wire::GETXATTR).and_then(Results::opaque))
    }
}
