//! Gives Windows and Macs a pause where Linux would try again by itself (docs/outages.md).
//!
//! After STATUS_FILE_NOT_AVAILABLE Windows tries three times at most, and a Mac reports an I/O
//! error at once. A Mac also gives its mount up if a tree connect fails after a reconnect.

use std::sync::Arc;
use std::time::Duration;

use files::{Progress, Share, Slot, Waiter as _};
use tokio::time::sleep;

use super::Context;
use crate::wire::{Command, NtStatus, Target};

/// The pause before the server tries a request again.
const TRY_EVERY: Duration = Duration::from_millis(250);
/// The longest pause of a request. The client then gets the error.
const REQUEST_PAUSE_MAX: Duration = Duration::from_secs(60);
/// The longest pause of a tree connect, which cannot be answered with STATUS_PENDING. A Mac waits
/// 35 s for a response.
const CONNECT_PAUSE_MAX: Duration = Duration::from_secs(20);
/// The process ids in the requests of Windows and Macs. Linux sends that of the calling process.
const FIXED_PROCESS_IDS: [u32; 2] = [0, 0xFEFF];

impl Context {
    /// Pauses after STATUS_FILE_NOT_AVAILABLE. True if the server has to try the request again.
    pub(crate) async fn pause_for_outage(&mut self, share: &Share) -> bool {
        let service = Arc::clone(&self.life.service);
        // Windows expects that status where another client's persistent handle reserves a file.
        let is_outage = self.is_mac() || share.is_cut_off(&service) || share.may_miss_files(&service);
        let can_be_repeated = self.header.command != Command::Close && !self.is_late;
        if self.connection.has_negotiated_posix() || !is_outage || !can_be_repeated || self.begun.elapsed() >= REQUEST_PAUSE_MAX {
            return false;
        }
        if !service.allows() {
            // The client repeats an unanswered request through its next connection.
            self.connection.hand_over();
            return false;
        }
        self.note(Progress::Parked);
        self.note(Progress::SlowStorage);
        self.forget_audited();
        self.cancel.run_until_cancelled(sleep(TRY_EVERY)).await.is_some()
    }

    /// The share for a tree connect. A returning client waits until the node serves it.
    pub(crate) async fn await_share(&self, slot: &Slot) -> Result<Arc<Share>, NtStatus> {
        let has_fixed_id = matches!(self.header.target, Target::Sync { process_id, .. } if FIXED_PROCESS_IDS.contains(&process_id));
        // Linux tries again by itself, and uses no share of the server while a tree connect runs.
        let waits = self.is_of_returned_client() && has_fixed_id && !self.connection.has_negotiated_posix();
        loop {
            if let Some(share) = slot.served().await {
                return Ok(share);
            }
            if !waits || self.cancel.is_cancelled() {
                return Err(NtStatus::BAD_NETWORK_NAME);
            }
            if self.begun.elapsed() >= CONNECT_PAUSE_MAX {
                // A Mac repeats a lost connection for ten minutes. A client that works on another
                // share keeps its connection.
                if self.session()?.open_count() == 0 {
                    self.connection.hand_over();
                }
                return Err(NtStatus::BAD_NETWORK_NAME);
            }
            sleep(TRY_EVERY).await;
        }
    }
}
