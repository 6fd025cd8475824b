//! The requests of the NFS client about its open file, and about names.

use super::super::actor::{Answer, Failed};
use super::super::client::LOCKED_BYTES;
use super::wire::{self, Operations, Results};
use super::{ENDED_BEFORE, File, Nfs};

const WRITE_LOCK: u32 = 2;
const UNSTABLE: u32 = 0;
const FILE_SYNC: u32 = 2;
const SIZE_ATTRIBUTE: u32 = 1 << 4;

impl Nfs {
    pub(super) fn file(&self) -> Answer<File> {
        self.file.clone().ok_or(Failed::Unanswered)
    }

    /// Closes the file, if one is open.
    pub(in super::super) async fn close(&mut self) -> Answer {
        let Some(File { path, handle, state, .. }) = self.file.take() else { return Ok(()) };
        let close = Operations::at(&handle).then(wire::CLOSE).words(&[0]).fixed(&state);
        self.call(("CLOSE", &path), ENDED_BEFORE, &close).await.map(drop)
    }

    pub(in super::super) async fn read(&mut self, offset: u64, length: u32) -> Answer<Vec<u8>> {
        let File { path, handle, state, .. } = self.file()?;
        let read = Operations::at(&handle).then(wire::READ).fixed(&state).long(offset).words(&[length]);
        let mut results = self.call(("READ", &path), &[], &read).await?;
        self.actor.decoded(&path, results.of(wire::READ).and_then(|results| results.skip(4)?.opaque()))
    }

    pub(in super::super) async fn write(&mut self, offset: u64, data: &[u8]) -> Answer {
        let File { path, handle, state, .. } = self.file()?;
        self.write_with(&path, Operations::at(&handle).then(wire::WRITE).fixed(&state).long(offset), data).await
    }

    /// Sends a WRITE that has its stateid and its offset already.
    pub(super) async fn write_with(&mut self, path: &str, write: Operations, data: &[u8]) -> Answer {
        let mut results = self.call(("WRITE", path), &[], &write.words(&[FILE_SYNC]).opaque(data)).await?;
        let count = results.of(wire::WRITE).and_then(Results::word);
        self.actor.decoded(path, count.filter(|count| *count as usize == data.len())).map(drop)
    }

    /// Sends a WRITE that the node may keep in its cache, and returns the write verifier.
    pub(in super::super) async fn write_unstable(&mut self, offset: u64, data: &[u8]) -> Answer<u64> {
        let File { path, handle, state, .. } = self.file()?;
        let write = Operations::at(&handle).then(wire::WRITE).fixed(&state).long(offset).words(&[UNSTABLE]).opaque(data);
        let mut results = self.call(("WRITE", &path), &[], &write).await?;
        let mut verifier = || {
            results.of(wire::WRITE)?.word().filter(|count| *count as usize == data.len())?;
            results.skip(4)?.long()
        };
        self.actor.decoded(&path, verifier())
    }

    /// Commits the whole file, and returns the write verifier.
    pub(in super::super) async fn commit(&mut self) -> Answer<u64> {
        let File { path, handle, .. } = self.file()?;
        let commit = Operations::at(&handle).then(wire::COMMIT).long(0).words(&[0]);
        let mut results = self.call(("COMMIT", &path), &[], &commit).await?;
        self.actor.decoded(&path, results.of(wire::COMMIT).and_then(Results::long))
    }

    pub(in super::super) async fn size(&mut self) -> Answer<u64> {
        let File { path, handle, .. } = self.file()?;
        let ask = Operations::at(&handle).then(wire::GETATTR).words(&[1, SIZE_ATTRIBUTE]);
        let mut results = self.call(("GETATTR", &path), &[], &ask).await?;
        self.actor.decoded(&path, results.of(wire::GETATTR).and_then(|results| results.skip_bitmap()?.skip(4)?.long()))
    }

    /// Takes or releases the exclusive lock.
    pub(in super::super) async fn set_lock(&mut self, locked: bool) -> Answer {
        let File { path, handle, state, owner, lock, .. } = self.file()?;
        let lock = if locked {
            let range = Operations::at(&handle).then(wire::LOCK).words(&[WRITE_LOCK, 0]).long(0).long(LOCKED_BYTES);
            let lock = range.words(&[1, 0]).fixed(&state).words(&[0]).long(0).opaque(&owner);
            let mut results = self.call(("LOCK", &path), &[], &lock).await?;
            Some(self.actor.decoded(&path, results.of(wire::LOCK).and_then(Results::state))?)
        } else {
            let unlock = Operations::at(&handle).then(wire::LOCKU).words(&[WRITE_LOCK, 0]).fixed(&lock.ok_or(Failed::Unclear)?);
            self.call(("LOCKU", &path), ENDED_BEFORE, &unlock.long(0).long(LOCKED_BYTES)).await?;
            None
        };
        self.file.iter_mut().for_each(|file| file.lock = lock);
        Ok(())
    }

    /// Asks if another lock owner could take the lock. The server refuses with DENIED while the lock is taken.
    pub(in super::super) async fn test_lock(&mut self) -> Answer {
        let File { path, handle, .. } = self.file()?;
        let test = Operations::at(&handle).then(wire::LOCKT).words(&[WRITE_LOCK]).long(0).long(LOCKED_BYTES);
        self.call(("LOCKT", &path), &[], &test.long(0).opaque(b"other")).await.map(drop)
    }

    pub(in super::super) async fn rename(&mut self, from: &str, to: &str) -> Answer {
        let ((source, old), (target, new)) = (self.place(from).await?, self.place(to).await?);
        let rename = source.then(wire::SAVEFH).followed_by(&target).then(wire::RENAME).opaque(old).opaque(new);
        self.call(("RENAME", from), &[], &rename).await.map(drop)
    }

    pub(in super::super) async fn remove(&mut self, path: &str) -> Answer {
        let (at, name) = self.place(path).await?;
        self.call(("REMOVE", path), &[], &at.then(wire::REMOVE).opaque(name)).await.map(drop)
    }

    pub(in super::super) async fn look_up(&mut self, path: &str) -> Answer {
        let (at, name) = self.place(path).await?;
        self.call(("LOOKUP", path), &[], &at.then(wire::LOOKUP).opaque(name)).await.map(drop)
    }

    pub(in super::super) async fn list(&mut self, folder: &str) -> Answer<Vec<String>> {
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
