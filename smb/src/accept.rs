//! Takes the connections of clients.

use std::net::SocketAddr;
use std::sync::Arc;
use std::time::Duration;

use files::budget::{Client, Descriptors, Kept};
use pool::Pool;
use tokio::net::TcpListener;
use tokio::sync::watch;
use tokio_util::sync::CancellationToken;
use tokio_util::task::TaskTracker;

use crate::admission::ConnectionCounts;
use crate::config::Config;
use crate::dispatch;
use crate::life::Life;
use crate::limits::Refusals;

/// The pause after the host has failed to hand over a connection.
const RETRY: Duration = Duration::from_millis(500);
/// How long a connection waits for a server that is not ready. Windows tries only four times to
/// reconnect its handles (MS-SMB2 3.2.7.1), and a dropped connection costs it a try at once.
const SERVER_READY_WITHIN: Duration = Duration::from_secs(5);

/// The parts that all listeners of a server share.
#[derive(Debug, Clone)]
pub(crate) struct Acceptor {
    /// Where the server's own listener is.
    pub(crate) address: SocketAddr,
    pub(crate) config: Arc<Config>,
    pub(crate) counts: Arc<ConnectionCounts>,
    pub(crate) refusals: Arc<Refusals>,
    pub(crate) pool: Arc<Pool>,
    pub(crate) life: watch::Receiver<Option<Arc<Life>>>,
    /// The server stops: it answers the requests that it has begun, and ends each connection.
    pub(crate) closing: CancellationToken,
    pub(crate) connections: TaskTracker,
}

impl Acceptor {
    /// Takes connections. It runs until it is dropped.
    pub(crate) async fn run(self, listener: TcpListener) {
        loop {
            let (stream, peer) = match listener.accept().await {
                Ok(accepted) => accepted,
                Err(error) => {
                    // Out of descriptors, most likely: others have to go first.
                    tracing::warn!(%error, "cannot accept an SMB connection; retrying");
                    tokio::time::sleep(RETRY).await;
                    continue;
                }
            };
            let admitted = match self.counts.take(peer.ip(), &self.config.limits) {
                Ok(admitted) => admitted,
                Err(refusal) => {
                    self.refusals.note(refusal, &peer, "too many connections");
                    continue;
                }
            };
            let Some(descriptors) = Descriptors::for_connection(self.pool.note_accepted(&stream), &peer) else { continue };
            let Ok(charged) = Client::at(peer.ip()).charge(Kept::Connection) else { continue };
            let (pool, closing, mut lives) = (Arc::clone(&self.pool), self.closing.clone(), self.life.clone());
            self.connections.spawn(async move {
                // The client of a connection that is dropped here tries another node.
                let Some(Some(life)) = closing.run_until_cancelled(await_life(&mut lives)).await else { return };
                let service = Arc::clone(&life.service);
                let serve = |stream, leaving| async {
                    let sender = dispatch::serve(stream, life, leaving).await;
                    move || sender.shut_down()
                };
                if let Err(error) = pool.serve(stream, &service, closing, serve).await {
                    tracing::debug!(%peer, %error, "a connection could not be served");
                }
                drop((admitted, descriptors, charged));
            });
        }
    }
}

async fn await_life(lives: &mut watch::Receiver<Option<Arc<Life>>>) -> Option<Arc<Life>> {
    tokio::time::timeout(SERVER_READY_WITHIN, lives.wait_for(Option::is_some)).await.ok()?.ok()?.clone()
}
