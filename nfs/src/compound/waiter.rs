//! Takes up what the file service reports of a running operation.

use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};

use files::{Audited, NoRoom, Progress, Waiter};
use lease::{FileKey, OpenId};

use super::delegations::Wish;
use crate::client::Client;
use crate::credential::Credential;
use crate::delegation::{Delegated, Stage};
use crate::state::Part;

/// The server's side of one operation while the file service carries it out.
#[derive(Debug)]
pub(super) struct OperationWaiter {
    pub(super) audited: Vec<Audited>,
    pub(super) no_room: Option<NoRoom>,
    pub(super) has_sent_key: bool,
    /// The table may have an open that the node does not know. A new session reads all opens anew.
    pub(super) needs_new_session: AtomicBool,
    client: Arc<Client>,
    credential: Arc<Credential>,
    /// None once the table has granted it.
    wish: Option<Wish>,
}

impl OperationWaiter {
    pub(super) fn new(client: Arc<Client>, credential: Arc<Credential>, wish: Option<Wish>) -> OperationWaiter {
        OperationWaiter {
            audited: Vec::new(),
            no_room: None,
            has_sent_key: false,
            needs_new_session: false.into(),
            client,
            credential,
            wish,
        }
    }

    fn note_delegated(&mut self, file: FileKey, open: OpenId) {
        let Some(Wish { other, kind, access, share }) = self.wish.take() else { return };
        let part = Part { other, access, share, opener: Some(Arc::clone(&self.credential)), ..Part::unused(open) };
        self.client.states.lock().delegations.add(Delegated {
            file,
            kind,
            stage: Stage::Granted,
            part,
            told_by: None,
            watch: Arc::default(),
        });
    }
}

impl Waiter for OperationWaiter {
    fn note(&mut self, progress: Progress<'_>) {
        match progress {
            Progress::KeySent => self.has_sent_key = true,
            Progress::Delegated(file, open) => self.note_delegated(file, open),
            Progress::NoRoom(cause) => self.no_room = Some(cause),
            Progress::Audited(audited) => self.audited.push(audited),
            Progress::Parked
            | Progress::SlowStorage
            | Progress::Asking
            | Progress::Granted(..)
            | Progress::NameTaken(_)
            | Progress::Closing(_) => {}
        }
    }

    fn disconnect(&self) {
        self.needs_new_session.store(true, Ordering::Relaxed);
    }
}
