//! Tells the changes of a delegation's holder from those of programs on the host.

use std::sync::Arc;
use std::time::Duration;

use files::Caller;
use files::budget::Kept;
use files::posix::{InodeAttributes, Stamp};

use super::Compound;
use crate::host_changes::{Cached, Watch};
use crate::status::Result;

/// The memory that each name of a path takes besides its text.
const NAME_BYTES: usize = 64;

/// A running change of a file by the holder of its delegation.
pub(super) struct OwnChange {
    watch: Arc<Watch>,
    running: Arc<()>,
}

impl Compound {
    /// The watch of the current file, if the client has a delegation of that.
    fn watch(&mut self) -> Option<Arc<Watch>> {
        let (client, file) = self.client().ok().zip(self.key().ok())?;
        client.states.lock().delegations.of_file(&file).map(|held| Arc::clone(&held.watch))
    }

    /// Notes the attributes with which the client checks its cache of a newly delegated file.
    pub(super) async fn start_watch(&mut self, caller: &mut Caller<'_>, share: u64) -> Result<()> {
        let Some(watch) = self.watch() else { return Ok(()) };
        let path = self.inode(caller).await?.path();
        let bytes = path.names().iter().map(|name| NAME_BYTES + name.as_str().len()).sum();
        let charged = self.client()?.machine.charge(Kept::NfsRecord(bytes))?;
        let stamp = Stamp::of(&self.stored_attributes(caller, share).await?.stat);
        *watch.cached.lock() = Some(Cached { path: Arc::new(path), stamp, _charged: charged });
        Ok(())
    }

    /// The attributes of the current file.
    ///
    /// Linux asks for them when it returns a delegation, and takes any change for its own. So after
    /// another program's change the holder gets a change time that is 1 ns too early. Its next
    /// check then sees a difference, and drops its cache.
    pub(super) async fn attributes(&mut self, caller: &mut Caller<'_>, share: u64) -> Result<InodeAttributes> {
        let mut attributes = self.stored_attributes(caller, share).await?;
        if self.watch().is_some_and(|watch| watch.stamp() != Some(Stamp::of(&attributes.stat))) {
            attributes.stat.changed -= Duration::from_nanos(1);
        }
        Ok(attributes)
    }

    /// Checks a delegated file before its holder's change hides an earlier one. None if the client
    /// has no delegation of the current file.
    pub(super) async fn begin_own_change(&mut self, caller: &mut Caller<'_>) -> Option<OwnChange> {
        let watch = self.watch()?;
        let running = watch.own_changes.lock().await;
        if Arc::strong_count(&running) == 1 && watch.stamp().is_some() && self.stamp(caller).await != watch.stamp() {
            *watch.cached.lock() = None;
        }
        Some(OwnChange { watch: Arc::clone(&watch), running: Arc::clone(&running) })
    }

    /// The last of the holder's running changes notes the file's new stamp.
    pub(super) async fn end_own_change(&mut self, caller: &mut Caller<'_>, change: OwnChange) {
        let running = change.watch.own_changes.lock().await;
        drop(change.running);
        if Arc::strong_count(&running) > 1 || change.watch.stamp().is_none() {
            return;
        }
        let stamp = self.stamp(caller).await;
        let mut cached = change.watch.cached.lock();
        *cached = cached.take().zip(stamp).map(|(before, stamp)| Cached { stamp, ..before });
    }

    /// None after an error, for which the node recalls the delegation.
    async fn stamp(&mut self, caller: &mut Caller<'_>) -> Option<Stamp> {
        let read: Result<Stamp> = async { Ok(self.inode(caller).await?.stamp(caller).await?) }.await;
        read.inspect_err(|status| tracing::debug!(status = status.name(), "cannot check a delegated file")).ok()
    }
}
