//! Looking at the lease table.

use futures::FutureExt;
use futures::future::BoxFuture;

use super::{Coordinator, Inner};
use crate::error::Unavailable;
use crate::store::SnapshotFile;

/// How fresh a read has to be.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Default)]
pub enum Consistency {
    /// Sees everything that was answered anywhere before the read began (a read index).
    #[default]
    Linearizable,
    /// Whatever this node has applied; works without a leader.
    Stale,
}

impl Coordinator {
    /// Looks at all of the table, which may take as long as it likes: the table goes on meanwhile. See [`read`](Coordinator::read).
    pub async fn look<T: Send + 'static>(
        &self,
        consistency: Consistency,
        look: impl FnOnce(&lease::View) -> T + Send + 'static,
    ) -> Result<T, Unavailable> {
        self.caught_up(consistency).await?;
        self.inner.machine.look(look).await
    }

    /// Reads the table.
    pub async fn read<T: Send + 'static>(
        &self,
        consistency: Consistency,
        read: impl FnOnce(&lease::State) -> T + Send + 'static,
    ) -> Result<T, Unavailable> {
        self.caught_up(consistency).await?;
        self.inner.machine.read(read).await
    }

    /// Waits until a read is as fresh as it has to be.
    async fn caught_up(&self, consistency: Consistency) -> Result<(), Unavailable> {
        let Inner { reader, machine, config, .. } = &*self.inner;
        if consistency == Consistency::Linearizable { reader.catch_up(machine, config.request_timeout).await } else { Ok(()) }
    }

    /// Takes a snapshot of the table, to be sent elsewhere. It is written by what is returned, which may take a while.
    ///
    /// # Errors
    ///
    /// [`Unavailable`]
    pub fn save(
        &self,
        consistency: Consistency,
    ) -> BoxFuture<'_, Result<BoxFuture<'static, Result<SnapshotFile, std::io::Error>>, Unavailable>> {
        async move {
            self.caught_up(consistency).await?;
            let mut builder = self.inner.machine.with(|machine| machine.snapshot_builder()).await?;
            Ok(async move { builder.write().await }.boxed())
        }
        .boxed()
    }
}
