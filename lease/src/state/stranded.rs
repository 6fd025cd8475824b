//! The opens that have lost their session through an event of the cluster (rule level 27,
//! docs/stranded.md).

use std::sync::Arc;

use super::{Client, File, Handle, HoldId, Keyed, Locks, OpenRecord, State};
use crate::id::{ClientGuid, CreateGuid, FileKey, OpenId, ServerId, SessionId, ShareId};
use crate::range::LockOwner;
use crate::time::LogTime;

/// The state of a stranded open. `Handle::until` has the end of its stage.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) struct Stranded {
    pub(crate) stage: StrandedStage,
    /// The client has connected to the open's share again.
    pub(crate) is_back: bool,
    /// The table's last ticket when the client last answered a break of the open's lease. That
    /// answer counts for the parked requests up to this ticket.
    pub(crate) answered_up_to: u64,
    /// When the table probed the open in advance. None once the client has answered or left.
    pub(crate) probed_at: Option<LogTime>,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum StrandedStage {
    /// The open has all its rights.
    Protected,
    /// A request waits for a sign that the connected client still knows the open.
    Asked,
    /// The client has given no sign. The open keeps its rights only until another request needs
    /// them.
    Yielding,
    /// The table has given the open's locks or cached writes away. The open has no access left,
    /// and stays so that its client learns of the loss.
    Lost,
}

impl Stranded {
    /// The state of an open whose client has just left.
    pub(crate) fn away(stage: StrandedStage) -> Stranded {
        Stranded { stage, is_back: false, answered_up_to: 0, probed_at: None }
    }

    /// The client has shown that it knows the open. `ticket` is the table's last one.
    pub(crate) fn note_answer(&mut self, ticket: u64) {
        self.answered_up_to = ticket;
        self.probed_at = None;
    }

    /// The open with its rights again, unless it is lost.
    pub(crate) fn protected(self) -> Stranded {
        if self.stage == StrandedStage::Lost { self } else { Stranded { stage: StrandedStage::Protected, ..self } }
    }
}

impl StrandedStage {
    pub(crate) fn gives_way(self) -> bool {
        matches!(self, StrandedStage::Yielding | StrandedStage::Lost)
    }
}

/// The state of an open that Linux uses without a reconnect.
#[doc(hidden)]
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum OldHandle {
    /// The session can borrow the open.
    Stranded {
        /// Its file.
        file: FileKey,
        /// The paths at which that file may be.
        paths: Vec<Arc<str>>,
        /// The share that it was opened through.
        share: ShareId,
        /// True if it uses the POSIX extensions.
        is_posix: bool,
    },
    /// The client has lost the open. The table may still know the path of its file.
    Lost(Option<Arc<str>>),
}

/// The state of a durable open that a client wants to reconnect.
#[doc(hidden)]
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum KeptOpen {
    /// The open waits for its client.
    Waiting,
    /// Another connection of the same user has the open. Its server may be about to report the end
    /// of that connection.
    Connected,
}

impl Handle {
    /// True for an open of Linux' SMB client, which answers breaks for an open that it has not
    /// reconnected, and opens the file anew if a reconnect finds nothing.
    pub(crate) fn is_of_linux(&self) -> bool {
        self.features().may_be_abandoned
    }

    /// True if the client reconnects the open only when a program reads or writes it.
    pub(crate) fn is_reconnected_lazily(&self) -> bool {
        self.is_of_linux() && self.create_guid.is_none() && !self.is_kept_for_locks
    }
}

impl File {
    /// None unless the open is stranded, and no session has borrowed it.
    pub(crate) fn stranded(&self, open: OpenId) -> Option<Stranded> {
        self.handles.as_ref()?.stranded.get(&open)?;
        self.handle(open)?.stranded
    }

    pub(crate) fn stranded_opens(&self) -> impl Iterator<Item = OpenId> {
        self.handles.iter().flat_map(|handles| &handles.stranded).copied()
    }

    pub(crate) fn has_stranded_opens(&self) -> bool {
        self.stranded_opens().next().is_some()
    }

    /// True while the client of a stranded open has to give a sign.
    pub(crate) fn has_asked_opens(&self) -> bool {
        self.handles.as_ref().is_some_and(|handles| !handles.asked.is_empty())
    }

    /// True if each open under a hold is stranded, and in a state that passes the `test`.
    pub(crate) fn are_all_stranded_under(&self, hold: HoldId, test: impl Fn(Stranded) -> bool) -> bool {
        self.has_stranded_opens() && self.opens_under(hold).all(|open| self.stranded(open.id).is_some_and(&test))
    }

    pub(crate) fn has_locks_of_linux(&self, open: OpenId) -> bool {
        self.handle(open).is_some_and(Handle::is_of_linux) && self.has_locks_of(open)
    }

    pub(crate) fn has_locks_of(&self, open: OpenId) -> bool {
        self.locks().is_some_and(|locks: &Locks| locks.len_of(LockOwner::Open(open)) > 0)
    }
}

impl State {
    /// True if the end of this server's incarnation strands its opens.
    pub(crate) fn strands_opens(&self, server: ServerId) -> bool {
        self.server(server).is_some_and(|known| known.strands_opens)
    }

    /// The opens of a client that have no session.
    pub(crate) fn adrift_of(&self, client: ClientGuid) -> impl DoubleEndedIterator<Item = (&File, &OpenRecord)> {
        let opens = self.index().adrift_of_client.range((client, OpenId::new(0))..=(client, OpenId::new(u64::MAX)));
        opens.filter_map(|(_, open)| self.adrift_open(*open))
    }

    pub(crate) fn adrift_open(&self, open: OpenId) -> Option<(&File, &OpenRecord)> {
        let file = self.file_of_open(open, *self.index().adrift.get(&open)?)?;
        Some((file, file.open(open)?))
    }

    /// True if the client and the user of a session are those of an open with a handle.
    pub(crate) fn is_owner(&self, session: SessionId, file: &File, open: &OpenRecord) -> bool {
        let Some(session) = self.session(session) else { return false };
        let Some(handle) = file.handle(open.id) else { return false };
        session.client == open.client && handle.owner.is_some() && handle.owner == session.user
    }

    /// The stranded opens that a session's client and user have on a share, and that the table does
    /// not yet count as back.
    pub(crate) fn awaiting_return(&self, session: SessionId, share: ShareId) -> impl Iterator<Item = (&File, &OpenRecord)> {
        let opens = self.session(session).into_iter().flat_map(|known| self.adrift_of(known.client));
        opens.filter(move |(file, open)| {
            let is_away = file.stranded(open.id).is_some_and(|stranded| !stranded.is_back);
            is_away && open.share_id == share && self.is_owner(session, file, open)
        })
    }

    /// True unless the session has ended, or this copy of the table lags behind its start.
    #[doc(hidden)]
    pub fn knows_session(&self, session: SessionId) -> bool {
        self.session(session).is_some()
    }

    /// True if the table needs a [`Return`](crate::FailoverCommand::Return) for this session and
    /// share.
    #[doc(hidden)]
    pub fn needs_return(&self, session: SessionId, share: ShareId) -> bool {
        self.awaiting_return(session, share).next().is_some()
    }

    /// True if the session's client has a session on another server. That may be a dead one, whose
    /// opens the table has yet to strand.
    #[doc(hidden)]
    pub fn has_session_elsewhere(&self, session: SessionId) -> bool {
        let Some(session) = self.session(session) else { return false };
        let mut connections = self.client(session.client).into_iter().flat_map(Client::connections);
        connections.any(|connection| connection.route.server != session.route.server)
    }

    /// True while the table waits for a sign of the session's client.
    #[doc(hidden)]
    pub fn awaits_sign_from(&self, session: SessionId) -> bool {
        let mut opens = self.session(session).into_iter().flat_map(|known| self.adrift_of(known.client));
        opens.any(|(file, open)| file.stranded(open.id).is_some_and(|stranded| stranded.stage == StrandedStage::Asked))
    }

    /// None unless this is a stranded or lost open of the session's Linux client.
    #[doc(hidden)]
    pub fn old_handle(&self, session: SessionId, open: OpenId) -> Option<OldHandle> {
        let Some((file, record)) = self.adrift_open(open).or_else(|| self.borrowed_open(session, open)) else {
            let client = self.session(session)?.client;
            return self.has_lost(client, open).then(|| OldHandle::Lost(self.path_of_lost(client, open)));
        };
        let handle = file.handle(open)?;
        if !handle.is_of_linux() || !self.is_owner(session, file, record) {
            return None;
        }
        if handle.stranded?.stage == StrandedStage::Lost {
            return Some(OldHandle::Lost(Some(Arc::clone(file.name()))));
        }
        let paths = self.paths_of(file.key());
        Some(OldHandle::Stranded { file: file.key().clone(), paths, share: record.share_id, is_posix: handle.features().posix })
    }

    /// None unless this is a durable open that the session may still get. The call looks through
    /// all sessions.
    #[doc(hidden)]
    pub fn kept_open(&self, session: SessionId, open: OpenId) -> Option<KeptOpen> {
        if self.adrift_open(open).is_some() {
            return Some(KeptOpen::Waiting);
        }
        let asker = self.session(session)?;
        let (holder, hash) = self.index().opens.iter().find_map(|(holder, opens)| Some((*holder, opens.get(open)?)))?;
        let handle = self.file_of_open(open, hash)?.handle(open)?;
        let is_elsewhere = self.session(holder)?.route != asker.route;
        (is_elsewhere && handle.survival.is_some() && handle.owner == asker.user).then_some(KeptOpen::Connected)
    }

    /// A stranded open that this session has borrowed.
    pub(crate) fn borrowed_open(&self, session: SessionId, open: OpenId) -> Option<(&File, &OpenRecord)> {
        let hash = self.index().opens.get(&session)?.get(open)?;
        let file = self.file_of_open(open, hash)?;
        file.handle(open)?.stranded?;
        Some((file, file.open(open)?))
    }

    /// The open without a session that a session's client knows by this CreateGuid, and true if
    /// that open is persistent.
    #[doc(hidden)]
    pub fn kept_open_named(&self, session: SessionId, guid: CreateGuid) -> Option<(OpenId, bool)> {
        let is_meant = |(file, open): &(&File, &OpenRecord)| open.session.is_none() && self.is_owner(session, file, open);
        let (file, open) = self.called(guid).find(is_meant)?;
        Some((open.id, file.handle(open.id)?.is_persistent()))
    }
}
