//! The file service's view of a running operation.

use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};

use files::{Audited, Departure, NoRoom, Origin, SessionTraffic, Waiter};
use lease::{CreateGuid, Delegation, FileKey, NfsRequest, OpenId, RequestKey};
use tokio_util::sync::CancellationToken;

use super::delegations::Wish;
use crate::client::Client;
use crate::connection::Peer;
use crate::credential::Credential;
use crate::delegation::{Delegated, Stage};
use crate::state::Part;

/// The server's side of one operation while the file service carries it out.
#[derive(Debug)]
pub(super) struct Patience {
    pub(super) peer: Arc<Peer>,
    pub(super) cancel: CancellationToken,
    pub(super) departure: Departure,
    pub(super) audited: Vec<Audited>,
    pub(super) no_room: Option<NoRoom>,
    pub(super) client: Arc<Client>,
    pub(super) credential: Arc<Credential>,
    pub(super) request: Option<NfsRequest>,
    pub(super) key: Option<RequestKey>,
    pub(super) has_sent_key: bool,
    /// None once the table has granted it.
    pub(super) wish: Option<Wish>,
    /// The table may have an open that the node does not know. A new session reads all opens anew.
    pub(super) needs_new_session: AtomicBool,
}

impl Waiter for Patience {
    fn may_reuse_lookups(&self) -> bool {
        true
    }

    fn disconnect(&self) {
        self.needs_new_session.store(true, Ordering::Relaxed);
    }

    fn origin(&self) -> Option<&Origin> {
        Some(&self.peer.origin)
    }

    fn traffic(&self) -> Option<&SessionTraffic> {
        Some(&self.client.traffic)
    }

    fn cancellation(&self) -> CancellationToken {
        self.cancel.clone()
    }

    fn departure(&self) -> Option<&Departure> {
        Some(&self.departure)
    }

    /// The operation finishes during a drain, so that its client gets the reply.
    fn note_made(&mut self) {
        self.departure.of_address = CancellationToken::new();
    }

    fn nfs_request(&self) -> Option<NfsRequest> {
        self.request
    }

    fn request_key(&self) -> Option<RequestKey> {
        self.key
    }

    fn note_key_sent(&mut self) {
        self.has_sent_key = true;
    }

    fn wanted_delegation(&self) -> Option<(CreateGuid, Delegation)> {
        self.wish.map(|wish| (self.client.id.name_of_open(&wish.other, 0), wish.kind))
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

    fn note_no_room(&mut self, cause: NoRoom) {
        self.no_room = Some(cause);
    }

    fn note_audited(&mut self, audited: Audited) {
        self.audited.push(audited);
    }
}
