//! READ, WRITE, COMMIT and SETATTR.

use bytes::Bytes;
use files::posix::{Inode, NewTime};
use files::{AccessMask, FILE_BYTES_MAX, Open, WriteAt};

use super::Reply;
use crate::compound::FILE_SYNC;
use crate::entries::{regular, stale};
use crate::handle::FileHandle;
use crate::session::DATA_BYTES_MAX;
use crate::status::{Result, Status};
use crate::v3::attributes::{Settings, time_of};
use crate::v3::opens::{InUse, Use};
use crate::v3::own_writes::Version;
use crate::xdr::{Writer, word};

const UNSTABLE: u32 = 0;

impl Reply<'_, '_, '_> {
    async fn regular(&mut self, file: FileHandle) -> Result<Inode> {
        regular(self.attempt.inode(self.caller, file).await?)
    }

    pub(super) async fn read(&mut self, file: FileHandle, offset: u64, count: u32) -> Result<()> {
        let inode = self.regular(file).await?;
        if inode.version_id().is_some() {
            // The table never hears of previous versions.
            let open = inode.without_open(self.caller, AccessMask::READ_DATA | AccessMask::EXECUTE).await.map_err(stale)?;
            return self.append_data(&open, offset, count).await.map_err(stale);
        }
        // A client that reads a whole file at once sends no further read that an open would serve.
        if offset == 0
            && self.attempt.machine.recent_reads.is_first(inode.key())
            && let Some(open) = inode.open_for_one_read(self.caller, count.into()).await.map_err(stale)?
        {
            return self.append_data(&open, offset, count).await.map_err(stale);
        }
        let open = self.attempt.open_for(self.caller, &inode, Use::Reading).await?;
        open.checked(self.append_data(&open, offset, count).await)
    }

    /// Appends the results of READ. They have no attributes, which would cost calls to the storage.
    async fn append_data(&mut self, open: &Open, offset: u64, count: u32) -> files::Result<()> {
        let offset = offset.min(FILE_BYTES_MAX);
        let count = count.min(DATA_BYTES_MAX) as usize;
        // The data goes straight into the reply, behind its count, the flag for the end, and its length.
        let data_at = self.out.flag(false).count(0).flag(false).count(0).len();
        let mut start = std::mem::take(&mut self.out);
        let buffer = || {
            start.reserve_exact(count + 4);
            start
        };
        let (reply, read) = open.read(self.caller, offset, count, buffer).await?;
        let has_ended = read < count || offset + read as u64 >= open.stat(self.caller).await?.size;
        self.out = reply;
        self.out.patch(data_at - 12, word(read));
        self.out.patch(data_at - 8, has_ended.into());
        self.out.patch(data_at - 4, word(read));
        self.out.fixed(&[]);
        Ok(())
    }

    pub(super) async fn write(&mut self, file: FileHandle, offset: u64, data: Bytes, is_stable: bool) -> Result<()> {
        let inode = self.regular(file).await?;
        let count = data.len();
        Status::FBIG.when(offset.saturating_add(count as u64) > FILE_BYTES_MAX)?;
        let open = self.attempt.open_for(self.caller, &inode, Use::Writing).await?;
        let life = &self.attempt.call.life;
        let is_synced = is_stable || open.share.config().continuously_available;
        let verifier = life.verifier(&open.share);
        let written = open.write(self.caller, WriteAt::Offset(offset), data, is_synced).await;
        if !is_synced {
            open.note_unsynced_write();
        }
        open.checked(life.note_sync(&open.share, written))?;
        let after = self.fresh_attributes(&open.inode_in(&self.attempt.share).unwrap_or(inode)).await;
        after.inspect(|after| open.own_writes().lock().note(offset + count as u64, after));
        Version::encode(None, &mut self.out);
        self.append_attributes(after.as_ref());
        self.out.u32(word(count)).u32(if is_synced { FILE_SYNC } else { UNSTABLE }).u64(verifier);
        Ok(())
    }

    pub(super) async fn commit(&mut self, file: FileHandle) -> Result<()> {
        let inode = self.regular(file).await?;
        let life = &self.attempt.call.life;
        // Only the descriptor of a write may know that the write has failed.
        let writers = self.attempt.machine.opens.writers_of(&inode.key());
        let mut synced = Ok(());
        for open in &writers {
            synced = synced.and(open.commit(life, self.caller).await);
        }
        if writers.is_empty() {
            let open = inode.without_open(self.caller, AccessMask::FILE_ALL).await.map_err(stale)?;
            synced = life.note_sync(&inode.share, open.sync(self.caller).await).map_err(stale);
        }
        synced?;
        let verifier = life.verifier(&inode.share);
        let now = self.fresh_attributes(&inode).await;
        let kept = |open: &InUse| std::mem::take(&mut *open.own_writes().lock()).kept_by_client(now.as_ref()?);
        Version::encode(writers.iter().filter_map(kept).max(), &mut self.out);
        self.append_attributes(now.as_ref());
        self.out.u64(verifier);
        Ok(())
    }

    pub(super) async fn set_attributes(&mut self, file: FileHandle, settings: Settings, guard: Option<[u32; 2]>) -> Result<()> {
        let mut inode = self.attempt.inode(self.caller, file).await?;
        if let Some(changed) = guard {
            Status::NOT_SYNC.when(time_of(self.newest_attributes(&mut inode).await?.stat.changed) != changed)?;
        }
        self.apply(&mut inode, settings).await?;
        self.append_wcc_data(&inode).await;
        Ok(())
    }

    pub(super) async fn apply(&mut self, inode: &mut Inode, settings: Settings) -> Result<()> {
        let Settings { size, mut others } = settings;
        if let Some(size) = size {
            Status::FBIG.when(size > FILE_BYTES_MAX)?;
            let open = self.attempt.open_for(self.caller, &regular(inode.clone())?, Use::Writing).await?;
            // The node syncs a new size, and that sync can meet the error of an earlier write.
            let resized = self.attempt.call.life.note_sync(&open.share, open.set_end(self.caller, size).await);
            open.checked(resized)?;
            inode.forget_lookup();
            // The host has set that time, and the right to write is enough for it.
            others.written.take_if(|time| *time == NewTime::Now);
        }
        inode.set(self.caller, others).await.map_err(stale)
    }
}
