//! The supervisor's calls to the file system, which may hang.

use std::path::Path;

use tokio::time::timeout;

use super::Supervisor;
use crate::share::Share;

impl Supervisor<'_> {
    pub(super) async fn on_path<T: Send + 'static>(
        &self,
        work: impl FnOnce(&Path) -> storage::Result<T> + Send + 'static,
    ) -> storage::Result<T> {
        let path = self.slot.config().path.clone();
        self.on_file_system(move || work(&path)).await
    }

    /// Waits for the file system. If that takes long, operators and the address pool learn that it
    /// hangs.
    pub(super) async fn on_file_system<T: Send + 'static>(
        &self,
        work: impl FnOnce() -> storage::Result<T> + Send + 'static,
    ) -> storage::Result<T> {
        let mut working = std::pin::pin!(self.slot.supervisor_thread.run(work));
        if let Ok(done) = timeout(Share::HANGS_AFTER, &mut working).await {
            return done;
        }
        tracing::warn!(share = self.slot.config().name, "the share's file system does not answer");
        self.slot.state.send_modify(|state| (state.hangs, state.problems) = (true, vec![rpc::HANGS.to_owned()]));
        let done = working.await;
        // The next report follows the probes, which can take a minute on storage that is busy.
        self.slot.state.send_modify(|state| {
            if state.served.is_some() {
                (state.hangs, state.problems) = (false, Vec::new());
            }
        });
        done
    }
}
