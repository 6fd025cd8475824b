//! Requests that are being carried out.

use std::collections::BTreeMap;
use std::sync::atomic::Ordering;

use files::budget::{Charged, Kept};
use lease::SessionId;
use tokio_util::sync::CancellationToken;

use super::Connection;
use crate::limits::Refusal;
use crate::wire::Command;

/// Requests that are being carried out.
#[derive(Debug, Default)]
pub(super) struct Outstanding {
    requests: BTreeMap<u64, InFlight>,
    /// The message id for each AsyncId.
    by_async_id: BTreeMap<u64, u64>,
    /// The requests that wait, and how many bytes they have.
    waiting: usize,
    waiting_bytes: usize,
}

/// A request that is being carried out.
#[derive(Debug)]
struct InFlight {
    cancel: CancellationToken,
    /// The charge for waiting. None until the request waits.
    waiting: Option<Charged>,
    /// What it is called since its client was told that it waits.
    async_id: Option<u64>,
    /// The session for which it is carried out even if the connection is lost.
    kept: Option<SessionId>,
    /// Bytes of the frame that it is kept in.
    bytes: usize,
}

impl Connection {
    /// Notes a request that begins; what ends it early.
    pub(crate) fn begin_request(&self, message_id: u64, bytes: usize) -> CancellationToken {
        let cancel = CancellationToken::new();
        let request = InFlight { cancel: cancel.clone(), waiting: None, async_id: None, kept: None, bytes };
        self.outstanding.lock().requests.insert(message_id, request);
        cancel
    }

    /// Counts a request among those that wait; false if as many do as may (MS-SMB2 3.3.4.2).
    pub(crate) fn count_waiting(&self, message_id: u64, command: Command) -> bool {
        let limits = &self.config.limits;
        let mut waiting_max = limits.waiting_max;
        let mut bytes_max = usize::try_from(limits.in_flight_bytes_max).unwrap_or(usize::MAX);
        // These requests can wait for ever. They must leave room for an open that waits for a break.
        if matches!(command, Command::ChangeNotify | Command::Lock) {
            waiting_max -= waiting_max / 8;
            bytes_max -= bytes_max / 8;
        }
        let mut outstanding = self.outstanding.lock();
        let (waiting, waiting_bytes) = (outstanding.waiting, outstanding.waiting_bytes);
        // What the end of the connection has taken is counted no more.
        let Some(request) = outstanding.requests.get_mut(&message_id).filter(|request| request.waiting.is_none()) else {
            return true;
        };
        let waiting_bytes = waiting_bytes.saturating_add(request.bytes);
        if waiting >= waiting_max || waiting_bytes > bytes_max {
            drop(outstanding);
            self.refuse(Refusal::Waiting, "the client has too many pending requests");
            return false;
        }
        let Ok(charged) = self.origin.client.charge(Kept::Waiting) else { return false };
        request.waiting = Some(charged);
        outstanding.waiting += 1;
        outstanding.waiting_bytes = waiting_bytes;
        true
    }

    /// Gives a request a number of its own, for its interim response.
    pub(crate) fn make_async(&self, message_id: u64) -> u64 {
        let async_id = self.async_last.fetch_add(1, Ordering::Relaxed) + 1;
        let mut outstanding = self.outstanding.lock();
        if let Some(request) = outstanding.requests.get_mut(&message_id) {
            if let Some(earlier) = request.async_id.replace(async_id) {
                outstanding.by_async_id.remove(&earlier);
            }
            outstanding.by_async_id.insert(async_id, message_id);
        }
        async_id
    }

    pub(crate) fn keep_request(&self, message_id: u64, session: SessionId) {
        let mut outstanding = self.outstanding.lock();
        if let Some(request) = outstanding.requests.get_mut(&message_id) {
            request.kept = Some(session);
        }
    }

    /// What ends the requests that are being carried out, when the connection is lost; and the sessions that keep some of them.
    pub(crate) fn take_requests(&self) -> Vec<(CancellationToken, Option<SessionId>)> {
        let requests = std::mem::take(&mut self.outstanding.lock().requests);
        requests.into_values().map(|request| (request.cancel, request.kept)).collect()
    }

    pub(crate) fn end_request(&self, message_id: u64) {
        let mut outstanding = self.outstanding.lock();
        let Some(request) = outstanding.requests.remove(&message_id) else { return };
        if let Some(async_id) = request.async_id {
            outstanding.by_async_id.remove(&async_id);
        }
        if request.waiting.is_some() {
            outstanding.waiting -= 1;
            outstanding.waiting_bytes -= request.bytes;
        }
    }

    /// CANCEL (MS-SMB2 3.3.5.16): the request is found by its AsyncId, or by its message id.
    pub(crate) fn cancel_request(&self, async_id: Option<u64>, message_id: u64) {
        let outstanding = self.outstanding.lock();
        let request = match async_id {
            Some(id) => outstanding.by_async_id.get(&id).and_then(|message_id| outstanding.requests.get(message_id)),
            None => outstanding.requests.get(&message_id),
        };
        if let Some(request) = request {
            request.cancel.cancel();
        }
    }
}
