//! Starts an incarnation, and takes up what the lease table and the shares tell it. It deletes the
//! files that have lost their last open without a close, and passes the rest on to the front end.

use std::sync::Arc;
use std::time::Duration;

use lease::{Break, ClientGuid, Command, ConnectionId, LeaseKey, OpenId, OplockBreak, SessionId};
use rpc::NearTable;
use tenure_boxed::boxed;
use tenure_sdk::{ClientError, Deletion, Notice as OfTable, ServerOptions};
use tokio::sync::watch;
use tokio::time::sleep;

use super::Shares;
use super::doubts::follow_intents;
use crate::operations::posix::NfsNotice;
use crate::table::Service;

/// How often the service looks again for a node that serves the share of a file that it has to delete.
const UNSERVED_RETRY: Duration = Duration::from_millis(500);

/// Something that a front end has to pass on to a client, or do.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum Notice {
    /// A client has to break its lease. The number is the log index.
    Break(Break, u64),
    /// A client has to break its oplock.
    OplockBreak(OplockBreak),
    /// A client has not acknowledged a break in time, and has lost its lease at this log index.
    LeaseRevoked((ClientGuid, LeaseKey), u64),
    /// The same for an oplock.
    OplockRevoked((SessionId, OpenId), u64),
    /// The table has not recorded an early open of this connection. The front end drops the connection if it has it.
    EarlyOpenLost(ConnectionId),
    /// A session has ended. The front end drops its connection, and calls [`Service::disconnect`].
    Evicted(ConnectionId),
    /// The front end drops the clients of each share that [is withdrawn](crate::Share::is_withdrawn).
    ShareWithdrawn,
}

/// The notices of one incarnation, in order.
#[derive(Debug)]
pub struct Notices {
    shares: Arc<Shares>,
    service: Arc<Service>,
    of_table: tenure_sdk::Notices,
    withdrawals: watch::Receiver<()>,
}

impl Shares {
    /// Registers a new incarnation. The caller has to receive its notices until they end.
    ///
    /// `contended_pause` is how long the service does not borrow a folder that other nodes keep
    /// asking for; see [`CONTENDED_PAUSE`](crate::CONTENDED_PAUSE).
    #[boxed]
    pub async fn start_service(
        self: Arc<Self>,
        near: NearTable,
        options: ServerOptions,
        contended_pause: Duration,
    ) -> Result<(Arc<Service>, Notices), ClientError> {
        let settings = Arc::clone(&self.settings);
        let fencing = Arc::clone(&self.fencing);
        let table_budget = Arc::clone(&self.table_budget);
        let (service, of_table) = Service::register(settings, fencing, table_budget, near, options, contended_pause).await?;
        tokio::spawn(follow_intents(Arc::clone(&self), Arc::downgrade(&service), service.intent_counts.clone()));
        let withdrawals = self.withdrawals.subscribe();
        Ok((Arc::clone(&service), Notices { shares: self, service, of_table, withdrawals }))
    }

    /// Carries out the table's order. If only other nodes serve the file's share, the table is asked to pass it on.
    pub(super) async fn delete_for_table(self: Arc<Self>, service: Arc<Service>, deletion: Deletion) {
        let volume = deletion.file.volume;
        if self.of_volume(volume).is_none() && !self.has_removed(volume) {
            tracing::warn!(name = %deletion.name, "cannot delete a file for the cluster: no share of this node has its volume");
        }
        let decline = Command::DeclineDeletion { file: deletion.file.clone() };
        while service.allows() {
            // The removal of a share touches none of its files.
            if self.has_removed(volume) && service.table.report_deleted(deletion.file.clone()).await.is_ok() {
                return;
            }
            if let Some(share) = self.of_volume(volume).and_then(|slot| slot.served_now()) {
                // No client waits for the result, and the log has a failure.
                let delete = service.delete(&share, deletion.file.clone(), &deletion.name);
                if share.registration.contain("a deletion", delete).await.is_none() {
                    // Report the deletion as done, although the file stays. Otherwise the table
                    // would pass the deletion to the next node, which would panic too.
                    service.report_deleted(deletion.file).await;
                }
                return;
            }
            sleep(UNSERVED_RETRY).await;
            if self.is_served_elsewhere(volume) && service.table.call(&decline).await.is_ok() {
                return;
            }
        }
    }
}

impl Notices {
    /// The next notice. None once the incarnation has ended: then the front end drops all its clients. Cancel safe.
    #[boxed]
    pub async fn recv(&mut self) -> Option<Notice> {
        loop {
            let notice = tokio::select! {
                notice = self.of_table.recv() => notice?,
                Ok(()) = self.withdrawals.changed() => return Some(Notice::ShareWithdrawn),
            };
            return Some(match notice {
                OfTable::Break { notice, .. } if self.service.recall_lock(&notice) => continue,
                OfTable::Break { notice, index } => Notice::Break(notice, index),
                OfTable::OplockBreak { notice, .. } => Notice::OplockBreak(notice),
                OfTable::Revoked { revoked, index } => Notice::LeaseRevoked((revoked.client, revoked.key), index),
                OfTable::OplockRevoked { revoked, index } => Notice::OplockRevoked((revoked.session, revoked.open), index),
                OfTable::Evicted { evicted, index: 0 } => Notice::EarlyOpenLost(evicted.connection),
                OfTable::Evicted { evicted, .. } => {
                    tracing::info!(connection = %evicted.connection, client = %evicted.client, "evicted");
                    self.service.note_eviction(evicted.client);
                    self.service.tell_nfs(NfsNotice::Evicted(evicted.connection));
                    Notice::Evicted(evicted.connection)
                }
                OfTable::Delete { deletion, .. } => {
                    tokio::spawn(Arc::clone(&self.shares).delete_for_table(Arc::clone(&self.service), deletion));
                    continue;
                }
                OfTable::Fenced => return None,
                OfTable::Recall { recall, .. } => {
                    self.service.tell_nfs(NfsNotice::Recall(recall.session, recall.open));
                    continue;
                }
                OfTable::DelegationRevoked { revoked, .. } => {
                    self.service.tell_nfs(NfsNotice::Revoked(revoked.session, revoked.open));
                    continue;
                }
                OfTable::Answer(_) | OfTable::Attached(_) | OfTable::Detached { .. } | _ => continue,
            });
        }
    }
}
