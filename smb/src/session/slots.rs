//! The changes for which the table keeps a record until the client has the reply
//! (docs/inside-failover.md).

use std::collections::BTreeMap;
use std::sync::Arc;

use files::Service;
use files::budget::Charged;
use parking_lot::Mutex;
use tokio_util::sync::{CancellationToken, DropGuard};

use crate::connection::Connection;

/// Each slot stands for a folder or a file. Its token ends the task that waits for the delivery of the last
/// reply there.
#[derive(Debug, Default)]
pub(crate) struct Slots(Arc<Mutex<BTreeMap<u64, CancellationToken>>>);

impl Slots {
    /// Notes a change whose reply is about to leave through this connection. The caller has to keep
    /// the result until the reply is sent. The table forgets the change once TCP has delivered that
    /// reply.
    pub(crate) fn add(&self, slot: u64, connection: &Arc<Connection>, service: &Arc<Service>, charged: Charged) -> DropGuard {
        let superseded = CancellationToken::new();
        if let Some(earlier) = self.0.lock().insert(slot, superseded.clone()) {
            earlier.cancel();
        }
        let sent = CancellationToken::new();
        let unsent = sent.clone().drop_guard();
        let slots = Arc::clone(&self.0);
        let connection = Arc::clone(connection);
        let service = Arc::clone(service);
        tokio::spawn(async move {
            let _charged = charged;
            sent.cancelled().await;
            let is_delivered = superseded.run_until_cancelled(connection.await_delivery()).await == Some(true);
            // The lock keeps this request ahead of the slot's next change.
            let mut slots = slots.lock();
            if is_delivered && !superseded.is_cancelled() {
                slots.remove(&slot);
                service.forget_request_later(slot);
            }
        });
        unsent
    }

    /// True if the table has a record of this session in the slot. The caller has to end it.
    pub(crate) fn take(&self, slot: u64) -> bool {
        self.0.lock().remove(&slot).inspect(CancellationToken::cancel).is_some()
    }

    /// Ends all records, because the client has logged off.
    pub(crate) fn forget_all(&self, service: &Service) {
        for (slot, superseded) in std::mem::take(&mut *self.0.lock()) {
            superseded.cancel();
            service.forget_request_later(slot);
        }
    }
}
