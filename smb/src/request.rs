//! One request: its session, tree connect and open, and what its response needs to know (MS-SMB2 3.3.5.2).

mod find;
mod needs;
mod once;
mod outage;
mod reply;
mod share;
mod waiting;

use std::sync::{Arc, OnceLock};
use std::time::Instant;

use bytes::Bytes;
use files::{Audited, Caller, Purpose, Request};
use lease::{LeaseKey, OpenId, RequestKey, Seal};
use tokio_util::sync::CancellationToken;

pub(crate) use self::find::{check_signature, sealing_session, session_of};
pub(crate) use self::once::Change;
pub(crate) use self::reply::Compound;
use crate::connection::Connection;
use crate::crypto::Signer;
use crate::life::{Life, OpeningGuard};
use crate::open::Outstanding;
use crate::session::{Session, Tree};
use crate::wire::{Command, Header, HeaderFlags, NtStatus, Target};

/// What a request is about, and what its answer needs to know.
#[derive(Debug)]
pub(crate) struct Context {
    pub(crate) life: Arc<Life>,
    pub(crate) connection: Arc<Connection>,
    pub(crate) header: Header,
    /// The frame that the request came in.
    frame: Bytes,
    /// Ends it early: CANCEL, or the end of the connection.
    pub(crate) cancel: CancellationToken,
    /// The session that it came in, where one is needed.
    session: Option<Arc<Session>>,
    /// What a signed request is answered with: of its channel, or of the session that a channel is being bound to.
    signer: Option<Arc<Signer>>,
    tree: Option<Arc<Tree>>,
    /// What the elements before it have left.
    compound: Compound,
    /// It is being carried out through an open.
    outstanding: OnceLock<Outstanding>,
    /// The request has come late, through a channel that its client has lost.
    is_late: bool,
    /// The open that the request names, with its seal, if the session does not have that open.
    pub(crate) missing_open: Option<(OpenId, Option<Seal>)>,
    /// The stranded opens that the session has borrowed for this request. A copy can need two.
    pub(crate) borrowed: Vec<Arc<crate::open::Open>>,
    /// Nothing of its compound follows.
    last: bool,
    /// Of a CREATE whose frame closes the open again.
    pub(crate) purpose: Option<Purpose>,
    /// Of the first request of a frame: the commands and messages of the related ones behind it.
    pub(crate) following: Vec<(Command, Bytes)>,
    /// The request or its open uses the POSIX extensions.
    pub(crate) posix: bool,
    pub(crate) begun: Instant,
    /// Holds up breaks of what a CREATE is granted.
    opening: Option<OpeningGuard>,
    /// Its actions that the audit log of its share records.
    audited: Vec<Audited>,
}

/// What the elements of a compound hand on to those that are related (MS-SMB2 3.3.5.2.7.2).
#[derive(Debug, Clone, Default)]
struct Related {
    session_id: u64,
    tree_id: u32,
    open: Option<OpenId>,
    /// Why the element that should have opened something did not.
    failed: Option<NtStatus>,
    /// An earlier try has made the change that the compound asks for.
    is_done: bool,
    /// The key of that change.
    key: Option<RequestKey>,
}

impl Context {
    pub(crate) fn new(
        (life, connection): (&Arc<Life>, &Arc<Connection>),
        (header, frame, cancel): (Header, Bytes, CancellationToken),
        mut compound: Compound,
        last: bool,
    ) -> Context {
        if !header.flags.contains(HeaderFlags::RELATED) {
            compound.related = Related::default();
        }
        let (life, connection) = (Arc::clone(life), Arc::clone(connection));
        let (session, signer, tree, outstanding, purpose, opening, audited) = Default::default();
        Context {
            life,
            connection,
            header,
            frame,
            cancel,
            session,
            signer,
            tree,
            compound,
            outstanding,
            is_late: false,
            missing_open: None,
            borrowed: Vec::new(),
            last,
            purpose,
            following: Vec::new(),
            posix: false,
            begun: Instant::now(),
            opening,
            audited,
        }
    }

    /// The request as the file service sees it.
    pub(crate) fn caller(&mut self) -> Result<Caller<'_>, NtStatus> {
        let session = self.session()?;
        let request = Request {
            origin: Some(self.connection.origin.clone()),
            user: Some(session.user_name().to_owned()),
            traffic: Some(Arc::clone(&session.usage.traffic)),
            needs: self.needs(),
            purpose: self.purpose,
            of_nfs: None,
            key: self.compound.related.key,
            has_sent_key: self.compound.records.recorded_slot.is_some(),
            delegation: None,
            cancellation: self.cancel.clone(),
            departure: None,
        };
        Ok(Caller { service: Arc::clone(&self.life.service), session: session.id, token: session.token(), request, waiter: self })
    }

    /// A part of the request that is kept without being copied.
    pub(crate) fn keep(&self, part: &[u8]) -> Bytes {
        self.frame.slice_ref(part)
    }

    fn is_async(&self) -> bool {
        matches!(self.header.target, Target::Async { .. })
    }

    /// The session.
    pub(crate) fn session(&self) -> Result<&Arc<Session>, NtStatus> {
        self.session.as_ref().ok_or(NtStatus::USER_SESSION_DELETED)
    }

    /// The tree connect.
    pub(crate) fn tree(&mut self) -> Result<Arc<Tree>, NtStatus> {
        if self.tree.is_none() {
            let id = self.header.target.tree_id().ok_or(NtStatus::NETWORK_NAME_DELETED)?;
            self.tree = Some(self.session()?.tree(id)?);
        }
        self.tree.clone().ok_or(NtStatus::NETWORK_NAME_DELETED)
    }

    /// Which open a request means. One that is related means that of the element before it, whatever it says itself (MS-SMB2 3.3.5.2.7.2).
    pub(crate) fn open(&mut self, asked: crate::wire::FileId) -> Result<Arc<crate::open::Open>, NtStatus> {
        // Before anything else the tree has to be there (MS-SMB2 3.3.5.2.11).
        let tree = self.header.target.tree_id().map(|id| self.session()?.tree(id)).transpose()?;
        let id = self.open_id(asked)?;
        let open = self.find_open(id, crate::server_identity::seal_of(asked)).ok_or(NtStatus::FILE_CLOSED)?;
        if tree.is_some_and(|tree| tree.id != open.tree) {
            return Err(NtStatus::FILE_CLOSED);
        }
        self.check_channel(&open)?;
        self.posix = open.has_posix_extensions();
        Ok(open)
    }

    /// Notes a missing open, so that the server can borrow it and try the request again.
    pub(crate) fn find_open(&mut self, id: OpenId, seal: Option<Seal>) -> Option<Arc<crate::open::Open>> {
        let open = self.session.as_ref()?.open(id).or_else(|| self.borrowed_open(id));
        if open.is_none() {
            self.missing_open = Some((id, seal));
        }
        open
    }

    pub(crate) fn borrowed_open(&self, id: OpenId) -> Option<Arc<crate::open::Open>> {
        self.borrowed.iter().find(|open| open.id == id).cloned()
    }

    /// True if the session replaces one that its client has lost.
    pub(crate) fn is_of_returned_client(&self) -> bool {
        self.session.as_ref().is_some_and(|session| session.previous.get().is_some())
    }

    /// The numbers by which clients know this cluster.
    pub(crate) fn identity(&self) -> crate::server_identity::Identity {
        self.life.identity
    }

    /// The id of the open or the pipe that a request means.
    pub(crate) fn open_id(&mut self, asked: crate::wire::FileId) -> Result<OpenId, NtStatus> {
        // A request that is related to a failed CREATE fails with the same status.
        if let Some(failed) = self.compound.related.failed {
            return Err(failed);
        }
        let id = self.compound.related.open.or(self.identity().open_id(asked)).ok_or(NtStatus::FILE_CLOSED)?;
        self.relate(Ok(id));
        Ok(id)
    }

    /// Refuses what comes late through a channel that the client has lost, if it would change something (MS-SMB2 3.3.5.2.10).
    fn check_channel(&mut self, open: &Arc<crate::open::Open>) -> Result<(), NtStatus> {
        if !self.connection.is_3x() || self.outstanding.get().is_some() {
            return Ok(());
        }
        let replay = self.header.flags.contains(HeaderFlags::REPLAY);
        let (outstanding, allowed) = Outstanding::new(open, self.header.channel_sequence(), replay);
        self.outstanding.set(outstanding).ok();
        let changes = matches!(self.header.command, Command::Write | Command::SetInfo | Command::Ioctl);
        self.is_late = changes && allowed.is_err();
        if self.is_late { Err(NtStatus::FILE_NOT_AVAILABLE) } else { Ok(()) }
    }

    /// Which open a request was about, or why a CREATE has opened none: for the elements that are related to it.
    pub(crate) fn relate(&mut self, opened: Result<OpenId, NtStatus>) {
        self.compound.related.open = opened.ok();
        self.compound.related.failed = opened.err();
        self.compound.related.is_done = false;
    }

    /// True for Linux, in a session that replaces a lost one.
    pub(crate) fn is_of_returned_linux(&self) -> bool {
        self.connection.has_negotiated_posix() && self.is_of_returned_client()
    }

    /// Lets the related requests succeed without an open, because an earlier try has done their
    /// work.
    pub(crate) fn relate_as_done(&mut self) {
        self.compound.related.is_done = true;
    }

    pub(crate) fn is_related_to_done(&self) -> bool {
        self.compound.related.is_done
    }

    /// Notes that it opens something, under this lease if it asks for one: until the response is among what is sent, breaks of that wait.
    pub(crate) fn begin_opening(&mut self, lease: Option<LeaseKey>) -> Result<(), NtStatus> {
        let (session, client) = (self.session()?.id, self.session()?.client);
        self.opening = Some(self.life.opening(session, lease.map(|key| (client, key))));
        Ok(())
    }

    /// What the answer is signed by: the logon is done.
    pub(crate) fn sign(&mut self, signer: Arc<Signer>) {
        self.signer = Some(signer);
        self.header.flags.set(HeaderFlags::SIGNED, true);
    }

    /// Has the request carried out even if its connection is lost, as long as its session has another.
    pub(crate) fn outlive_connection(&self) -> Result<(), NtStatus> {
        self.connection.keep_request(self.header.message_id, self.session()?.id);
        Ok(())
    }

    /// Whether the request is certainly the session's: it was sealed, or it is signed and was checked.
    pub(crate) fn is_protected(&self) -> bool {
        self.compound.sealed.is_some() || self.header.flags.contains(HeaderFlags::SIGNED)
    }

    /// Whether it is the last of its compound.
    pub(crate) fn is_last(&self) -> bool {
        self.last
    }
}
