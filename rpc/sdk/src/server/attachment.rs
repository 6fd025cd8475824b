//! The node to which a server is attached.

use tokio::sync::{oneshot, watch};

use super::Server;
use crate::session::Order;
use crate::{Attached, ClientError};

impl Server {
    /// Where the server is attached, if it is.
    pub fn attached_to(&self) -> Option<Attached> {
        self.inner.attached.borrow().clone()
    }

    /// The same, to wait for changes.
    pub fn attachment(&self) -> watch::Receiver<Option<Attached>> {
        self.inner.attached.clone()
    }

    /// Attaches to another node. Requests on their way are repeated there.
    ///
    /// # Errors
    /// [`ClientError::Unavailable`]: the node did not take the server; it is attached elsewhere, or still looking.
    pub async fn move_to(&self, endpoint: &str) -> Result<(), ClientError> {
        let (done, moved) = oneshot::channel();
        let order = Order::MoveTo { address: endpoint.to_owned(), done };
        self.inner.orders.send(order).await.map_err(|_| ClientError::Fenced)?;
        match tokio::time::timeout(self.inner.call_timeout, moved).await {
            Ok(Ok(result)) => result,
            Ok(Err(_)) => Err(ClientError::Fenced),
            Err(_) => Err(ClientError::Unavailable(format!("not attached to {endpoint} in time"))),
        }
    }
}
