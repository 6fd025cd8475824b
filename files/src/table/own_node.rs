//! Moves a node's SMB server back to that node, after a drain or a stall has made it attach to another.
//!
//! While the server is attached elsewhere, each request crosses the network, and even a look at attributes needs the log.

use std::time::Duration;

use rpc::Ready;
use tenure_boxed::boxed;
use tokio::sync::watch;
use tokio::time::{Instant, timeout};

use super::Service;

/// How long the node has to stay ready before the server returns. A node needs up to 2 s to notice that it is not.
const READY_FOR: Duration = Duration::from_secs(3);
/// That time doubles with each attempt, up to this limit, because a node that keeps stalling holds up the clients each time.
const READY_FOR_MAX: Duration = Duration::from_secs(48);

/// The node in whose process the SMB server runs.
#[derive(Debug)]
pub struct OwnNode {
    /// Its address among the endpoints of the service.
    pub endpoint: String,
    /// Whether it follows the log.
    pub ready: watch::Receiver<Ready>,
}

impl OwnNode {
    /// Moves the server back whenever it is attached elsewhere. Ends with the server's life, or with the node.
    #[boxed]
    pub async fn keep_attached(&mut self, service: &Service) -> Option<()> {
        let server = &service.table;
        let (mut attachment, mut ready_for) = (server.attachment(), READY_FOR);
        loop {
            let since = Instant::now();
            attachment.wait_for(|attached| attached.as_ref().is_some_and(|to| to.address != self.endpoint)).await.ok()?;
            if since.elapsed() > READY_FOR_MAX {
                ready_for = READY_FOR;
            }
            self.until_ready_for(ready_for).await?;
            if server.attached_to().is_some_and(|to| to.address != self.endpoint) {
                match server.move_to(&self.endpoint).await {
                    Ok(()) => tracing::info!("the SMB server is attached to its own node again"),
                    Err(error) => tracing::info!(%error, "the SMB server cannot attach to its own node; it will try again"),
                }
                ready_for = (ready_for * 2).min(READY_FOR_MAX);
            }
        }
    }

    /// Waits until the node has been ready for so long without a gap. None if the node ends.
    async fn until_ready_for(&mut self, time: Duration) -> Option<()> {
        loop {
            self.ready.wait_for(|ready| *ready == Ready::Yes).await.ok()?;
            let Ok(changed) = timeout(time, self.ready.changed()).await else { return Some(()) };
            changed.ok()?;
        }
    }
}
