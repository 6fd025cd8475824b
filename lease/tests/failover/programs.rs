//! The programs on the model clients, and what they must never see.

use lease::{ByteRange, Caching, Command, CreateGuid, Operation, Outcome, RangeLock, Rejection, Unlock};

use crate::client::{Handle, Kind, Lock};
use crate::world::{FILES, World};

/// Programs lock a range that they neither read nor write.
const LOCKED: ByteRange = ByteRange::new(100, 1);
const DATA: ByteRange = ByteRange::new(0, 1);

impl World {
    /// A program on any connected client makes one call.
    pub(crate) fn run_program(&mut self) {
        self.deliver_breaks();
        let connected: Vec<usize> = (0..self.clients.len()).filter(|client| self.clients[*client].link.is_some()).collect();
        let Some(client) = self.rng.pick(&connected) else { return self.step(1000) };
        let file = usize::try_from(self.rng.below(FILES as u64)).unwrap();
        if !self.clients[client].handles.contains_key(&file) {
            self.open(client, file);
            self.breaks.append(&mut self.deferred_breaks);
            return self.deliver_breaks();
        }
        if !self.clients[client].is_linux() && !self.reconnect(client, file) {
            return;
        }
        // The table may send a break right after it answers the reconnect. The model delivers it at
        // once. A real client can read old data in between (docs/stranded.md).
        self.deliver_breaks();
        match self.rng.below(10) {
            0..=2 => self.close(client, file),
            3 | 4 => self.read(client, file),
            5 | 6 => self.write(client, file),
            _ if self.handle(client, file).lock == Lock::None => self.lock(client, file),
            _ => drop(self.unlock(client, file)),
        }
    }

    /// The handles of other clients that fit the `test` have lost their file to this client.
    fn take_from_others(&mut self, client: usize, file: usize, what: &str, test: impl Fn(&Handle) -> bool) {
        for (other, loser) in self.clients.iter_mut().enumerate().filter(|(other, _)| *other != client) {
            if let Some(handle) = loser.handles.get_mut(&file).filter(|handle| test(handle)) {
                assert!(handle.may_be_lost, "client {client} gets {what} file {file} that client {other} has");
                handle.has_to_fail = true;
            }
        }
    }

    fn open(&mut self, client: usize, file: usize) {
        let server = self.server_of(client);
        let excludes_writers = !self.clients[client].is_linux() && self.rng.percent(30);
        let request = self.clients[client].open_request(file, CreateGuid::from_u128(self.rng.next().into()), excludes_writers);
        let (id, seal, caching) = if let Some((id, seal)) = self.open_early(server, &request) {
            (id, Some(seal), Caching::RWH)
        } else {
            match self.call_and_wait(server, Command::Open(request.clone())) {
                Ok(Outcome::Opened { open, lease, .. }) => (open, None, lease.map_or(Caching::None, |grant| grant.state)),
                Err(Rejection::SharingViolation | Rejection::FileNotAvailable) => return self.mark("opens refused"),
                other => panic!("{other:?}"),
            }
        };
        let is_kept = self.clients[client].kind != Kind::Mac || caching.handles();
        self.take_from_others(client, file, "a write cache of", |handle| handle.has_cached_writes || handle.lock == Lock::Cached);
        self.take_from_others(client, file, "in spite of the share mode a", Handle::excludes_writers);
        if !is_kept {
            // A Mac's open without handle caching is not durable, and its program gets an error.
            self.call(server, Command::Close { session: request.session, open: id }).unwrap();
            return;
        }
        let handle = Handle {
            id,
            request,
            seal,
            is_connected: true,
            caching,
            cached: None,
            has_cached_writes: false,
            lock: Lock::None,
            may_be_lost: false,
            has_to_fail: false,
            orphaned_at: None,
        };
        self.clients[client].handles.insert(file, handle);
        // A random kill would seldom come before the record.
        if seal.is_some() && self.servers.iter().all(|server| server.is_running) && self.rng.percent(25) {
            self.kill(server);
        }
    }

    fn close(&mut self, client: usize, file: usize) {
        if !self.write_cache_back(client, file) || !self.unlock(client, file) {
            return;
        }
        let Some(handle) = self.clients[client].handles.remove(&file) else { return };
        if !handle.is_connected {
            return self.mark("forgotten opens");
        }
        let server = self.server_of(client);
        self.record_early_opens(server);
        self.call(server, Command::Close { session: self.clients[client].session(), open: handle.id }).unwrap();
    }

    /// Sends a read or a write. False if the program has lost its open.
    fn operate(&mut self, client: usize, file: usize, operation: Operation) -> bool {
        if !self.reconnect(client, file) {
            return false;
        }
        let server = self.server_of(client);
        self.record_early_opens(server);
        let command = Command::Operate { session: self.clients[client].session(), open: self.handle(client, file).id, operation };
        assert_eq!(self.call_and_wait(server, command), Ok(Outcome::Clear));
        true
    }

    fn read(&mut self, client: usize, file: usize) {
        let handle = self.handle(client, file).clone();
        if let Some(version) = handle.cached {
            self.mark("reads from a cache");
            let is_current = version == self.versions[file];
            assert!(is_current || self.is_closed_behind_back(client, &handle), "client {client} reads old data of file {file}");
        } else if self.operate(client, file, Operation::Read { range: Some(DATA) }) {
            let version = self.versions[file];
            let handle = self.handle(client, file);
            handle.cached = handle.caching.reads().then_some(version);
        }
    }

    fn write(&mut self, client: usize, file: usize) {
        if self.handle(client, file).caching.writes() {
            let version = self.versions[file];
            let handle = self.handle(client, file);
            handle.cached.get_or_insert(version);
            handle.has_cached_writes = true;
        } else if self.operate(client, file, Operation::Write { range: Some(DATA) }) {
            self.versions[file] += 1;
            self.handle(client, file).cached = None;
        }
    }

    pub(crate) fn lock_request(&mut self, client: usize, file: usize) -> Command {
        Command::Lock(lease::Lock {
            session: self.clients[client].session(),
            open: self.handle(client, file).id,
            locks: vec![RangeLock { range: LOCKED, exclusive: true }],
            wait: false,
            sequence: None,
            allocation: 1000,
            linux_process: None,
        })
    }

    fn lock(&mut self, client: usize, file: usize) {
        if self.clients[client].is_linux() && self.handle(client, file).caching.writes() {
            self.handle(client, file).lock = Lock::Cached;
            return;
        }
        let server = self.server_of(client);
        let request = self.lock_request(client, file);
        self.record_early_opens(server);
        match self.through_old_handle(client, file, |world| world.call_and_wait(server, request)) {
            Some(Ok(Outcome::Locked)) => {
                self.handle(client, file).lock = Lock::Sent;
                self.take_from_others(client, file, "the lock on", |handle| handle.lock != Lock::None);
            }
            Some(Err(Rejection::LockNotGranted)) => self.mark("locks refused"),
            None => {}
            other => panic!("{other:?}"),
        }
    }

    /// False if the program has lost its open.
    fn unlock(&mut self, client: usize, file: usize) -> bool {
        let handle = self.handle(client, file);
        let open = handle.id;
        if std::mem::replace(&mut handle.lock, Lock::None) != Lock::Sent {
            return true;
        }
        let server = self.server_of(client);
        let request =
            Command::Unlock(Unlock { session: self.clients[client].session(), open, ranges: vec![LOCKED], sequence: None });
        let answer = self.through_old_handle(client, file, |world| world.call_and_wait(server, request));
        answer.inspect(|answer| assert_eq!(*answer, Ok(Outcome::Unlocked))).is_some()
    }
}
