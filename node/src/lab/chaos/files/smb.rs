//! An SMB client that survives its node. It connects to the next one, reconnects a durable or persistent handle, and replays that handle's request.
//!
//! It has one open file and one request at a time. It hears of lease breaks while it waits for an answer, and in [`Smb::wait_for_break`].

mod connection;
mod requests;

use std::io;
use std::time::Duration;

use lease::{Caching, ClientGuid, CreateGuid, Epoch, LeaseKey};
use smb::wire::create::contexts::{DurableFlags, DurableReconnectV2, DurableRequestV2};
use smb::wire::create::{
    AccessMask, CreateContexts, CreateDisposition, CreateOptions, CreateRequest, CreateResponse, FileAttributes, ShareAccess,
};
use smb::wire::header::UNSOLICITED;
use smb::wire::lease_context::{LeaseContext, LeaseContextV2, LeaseFlags};
use smb::wire::oplock_break::{BreakNotification, LeaseAck, LeaseBreakFlags};
use smb::wire::{Command, FileId, Header, NtStatus};
use tenure::history::Moment;
use tokio::time::timeout;

use self::connection::{Body, Connection};
use super::actor::{ADMIT_WITHIN, ANSWER_WITHIN, Actor, Answer, Backoff, Expected, Failed};
use super::event::What;
use crate::lab::chaos::args::ShareKind;

/// How long the cluster is asked to keep a handle for its absent client.
const KEEP_MILLIS: u32 = 120_000;

/// How a client opens a file.
#[derive(Debug, Clone, Copy)]
pub(super) struct Opening {
    pub(super) access: AccessMask,
    pub(super) sharing: ShareAccess,
    /// The name must not exist yet.
    pub(super) creates: bool,
    pub(super) folder: bool,
    pub(super) lease: Caching,
    /// Asks for a durable handle, which is persistent on a continuously available share.
    pub(super) durable: bool,
}

impl Opening {
    pub(super) const READ: Opening = Opening {
        access: AccessMask::READ_DATA.union(AccessMask::READ_ATTRIBUTES),
        sharing: ShareAccess::READ.union(ShareAccess::WRITE).union(ShareAccess::DELETE),
        creates: false,
        folder: false,
        lease: Caching::None,
        durable: false,
    };
    pub(super) const WRITE: Opening = Opening { access: Opening::READ.access.union(AccessMask::WRITE_DATA), ..Opening::READ };
    pub(super) const CREATE: Opening = Opening { creates: true, ..Opening::WRITE };
    pub(super) const FOLDER: Opening = Opening { folder: true, ..Opening::READ };
    /// For a rename or a deletion. No other client can rename or delete the file beside this open.
    pub(super) const DELETE: Opening =
        Opening { access: AccessMask::DELETE, sharing: ShareAccess::READ.union(ShareAccess::WRITE), ..Opening::READ };
}

/// How far the client is with its file.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum Phase {
    Opening,
    Open,
    /// The open outlives its connection.
    Durable,
    /// The client has sent the CLOSE of a durable open, so a reconnect may fail.
    Closing,
}

#[derive(Debug)]
struct File {
    path: String,
    opening: Opening,
    phase: Phase,
    id: FileId,
    /// Its CreateGuid and its lease key.
    guid: u128,
    opened: Moment,
    /// The bits of the lease that the server has granted, and those that its breaks have left. A break can overtake the grant.
    granted: u32,
    left: Option<u32>,
    epoch: Epoch,
    locked: bool,
    lock_requests: u32,
    reconnects: u32,
}

impl File {
    fn lease(&self) -> Caching {
        Caching::from_bits(self.granted & self.left.unwrap_or(u32::MAX)).unwrap_or_default()
    }

    /// The CREATE that opens the file, or that reconnects it.
    fn request(&self, share: ShareKind) -> CreateRequest<'static> {
        let Opening { access, sharing, creates, folder, lease, durable } = self.opening;
        let (key, create_guid) = (LeaseKey::from_u128(self.guid), CreateGuid::from_u128(self.guid));
        let v2 = Some(LeaseContextV2 { epoch: self.epoch, ..LeaseContextV2::default() });
        let lease = (lease != Caching::None).then(|| LeaseContext { key, state: lease.bits(), flags: LeaseFlags::empty(), v2 });
        let flags = if share == ShareKind::Available { DurableFlags::PERSISTENT } else { DurableFlags::empty() };
        let is_first = self.phase == Phase::Opening;
        let durable_v2 = (durable && is_first).then_some(DurableRequestV2 { timeout: KEEP_MILLIS, flags, create_guid });
        let durable_reconnect_v2 = (!is_first).then_some(DurableReconnectV2 { file_id: self.id, create_guid, flags });
        CreateRequest {
            oplock_level: if lease.is_some() { lease::OPLOCK_LEVEL_LEASE } else { 0 },
            impersonation_level: 2,
            desired_access: access,
            attributes: FileAttributes::empty(),
            share_access: sharing,
            disposition: Some(if creates && is_first { CreateDisposition::Create } else { CreateDisposition::Open }),
            options: if folder { CreateOptions::DIRECTORY_FILE } else { CreateOptions::NON_DIRECTORY_FILE },
            name: self.path.replace('/', "\\"),
            contexts: CreateContexts { lease, durable_v2, durable_reconnect_v2, ..CreateContexts::default() },
        }
    }

    fn take(&mut self, response: &CreateResponse) {
        let lease = response.contexts.lease.as_ref();
        (self.id, self.granted) = (response.file_id, lease.map_or(0, |lease| lease.state));
        self.epoch = lease.and_then(|lease| lease.v2.as_ref()).map_or(self.epoch, |v2| v2.epoch);
        if self.phase == Phase::Opening {
            self.phase = if response.contexts.durable_v2.is_some() { Phase::Durable } else { Phase::Open };
        }
    }
}

#[derive(Debug)]
pub(super) struct Smb {
    pub(super) actor: Actor,
    /// The client has a write in its cache, so it answers a break with a WRITE and a CLOSE, and with no acknowledgement.
    pub(super) is_dirty: bool,
    /// The connection ends so long after the next request was sent, unless the answer is there by then.
    pub(super) cut_after: Option<Duration>,
    guid: ClientGuid,
    session: u64,
    connection: Option<Connection>,
    file: Option<File>,
}

impl Smb {
    pub(super) fn new(actor: Actor) -> Smb {
        let guid = ClientGuid::from_u128(rand::random());
        Smb { actor, is_dirty: false, cut_after: None, guid, session: 0, connection: None, file: None }
    }

    pub(super) fn is_open(&self) -> bool {
        self.file.is_some()
    }

    pub(super) fn lease(&self) -> Caching {
        self.file.as_ref().map(File::lease).unwrap_or_default()
    }

    pub(super) fn has_reconnected(&self) -> bool {
        self.file.as_ref().is_some_and(|file| file.reconnects > 0)
    }

    fn is_durable(&self) -> bool {
        self.file.as_ref().is_some_and(|file| matches!(file.phase, Phase::Durable | Phase::Closing))
    }

    /// Ends the connection, and with it an open that is not durable.
    pub(super) fn hang_up(&mut self) {
        self.connection = None;
        self.file.take_if(|file| file.phase == Phase::Open);
    }

    fn leave_node(&mut self) {
        self.hang_up();
        self.actor.move_on();
    }

    /// Tries once to connect to the client's present node.
    pub(super) async fn try_connect(&mut self) -> io::Result<()> {
        let opened = timeout(ADMIT_WITHIN, Connection::open(self.actor.server().0, self.guid, &mut self.session)).await;
        self.connection = Some(opened??);
        Ok(())
    }

    /// Tries the nodes in turn until the client has a connection, and has reconnected or lost its handle.
    pub(super) async fn connect(&mut self) {
        let mut backoff = Backoff::new();
        while self.connection.is_none() {
            if Box::pin(self.try_connect()).await.is_err() || Box::pin(self.reconnect()).await == Err(Failed::Unanswered) {
                self.leave_node();
                backoff.wait().await;
            }
        }
    }

    async fn reconnect(&mut self) -> Answer {
        let Some(file) = self.file.as_ref().filter(|_| self.is_durable()) else { return Ok(()) };
        let (request, had, begun) = (file.request(self.actor.world.share), file.lease(), self.actor.now());
        let body = |message: &mut Vec<u8>| request.encode(message);
        let answer = self.exchange(("reconnect", Command::Create), false, &["OBJECT_NAME_NOT_FOUND"], &body).await;
        let Some(file) = &mut self.file else { return Ok(()) };
        let lost = match answer.and_then(|message| self.actor.decoded(&file.path, CreateResponse::decode(&message).ok())) {
            Ok(response) => {
                file.take(&response);
                file.reconnects += 1;
                (had.writes() && file.left.is_none() && !file.lease().writes()).then(|| "its lease has lost W".to_owned())
            }
            Err(Failed::Unanswered) => return Err(Failed::Unanswered),
            Err(Failed::Refused(status)) => Some(status),
            Err(Failed::Unclear) => Some("an unexpected error".to_owned()),
        };
        let is_lost = lost.is_some();
        if file.phase != Phase::Closing {
            self.actor.note(begun, &file.path, What::Reconnected { lost, opened: file.opened, locked: file.locked });
        }
        self.file.take_if(|_| is_lost);
        Ok(())
    }

    /// Opens a file. The client replays the CREATE of a persistent handle until it has an answer.
    pub(super) async fn open(&mut self, path: &str, opening: Opening) -> Answer {
        self.close().await.ok();
        let share = self.actor.world.share;
        let file = File {
            path: path.to_owned(),
            opening,
            phase: Phase::Opening,
            id: FileId::default(),
            guid: rand::random(),
            opened: self.actor.now(),
            granted: 0,
            left: None,
            epoch: Epoch::default(),
            locked: false,
            lock_requests: 0,
            reconnects: 0,
        };
        let (request, mut is_replay, mut backoff) = (file.request(share), false, Backoff::new());
        self.file = Some(file);
        let answer = loop {
            self.connect().await;
            match self.exchange(("CREATE", Command::Create), is_replay, &[], &|message| request.encode(message)).await {
                Err(Failed::Unanswered) if opening.durable && share == ShareKind::Available => is_replay = true,
                answer => break answer,
            }
            backoff.wait().await;
        };
        let response = answer.and_then(|message| self.actor.decoded(path, CreateResponse::decode(&message).ok()));
        match (&response, &mut self.file) {
            (Ok(response), Some(file)) => file.take(response),
            _ => self.file = None,
        }
        response.map(drop)
    }

    /// Sends a request about the open file. The client replays that of a durable handle until it has an answer or has lost the handle.
    async fn on_file(
        &mut self,
        request: (&'static str, Command),
        also: Expected,
        body: &(dyn Fn(FileId, &mut Vec<u8>) + Sync),
    ) -> Answer<Vec<u8>> {
        let (mut is_replay, mut backoff) = (false, Backoff::new());
        loop {
            if self.is_durable() {
                self.connect().await;
            }
            let id = self.file.as_ref().ok_or(Failed::Unanswered)?.id;
            let also: Expected = if is_replay && request.1 == Command::Close { &["FILE_CLOSED"] } else { also };
            match self.exchange(request, is_replay, also, &|message| body(id, message)).await {
                Err(Failed::Unanswered) if self.is_durable() => is_replay = true,
                Err(Failed::Unanswered) => {
                    // Only the end of the connection is sure to end the open.
                    self.hang_up();
                    return Err(Failed::Unanswered);
                }
                Err(Failed::Refused(_)) if is_replay => return Err(Failed::Unclear),
                answer => return answer,
            }
            backoff.wait().await;
        }
    }

    /// Sends one request on the present connection, and records it.
    async fn exchange(
        &mut self,
        (request, command): (&'static str, Command),
        is_replay: bool,
        also: Expected,
        body: Body<'_>,
    ) -> Answer<Vec<u8>> {
        let (begun, patience) = (self.actor.now(), self.cut_after.take().unwrap_or(ANSWER_WITHIN));
        let path = self.file.as_ref().map(|file| file.path.clone()).unwrap_or_default();
        let answered = async {
            let id = self.connection.as_mut().ok_or(io::ErrorKind::NotConnected)?.send(command, is_replay, body).await?;
            loop {
                let (header, message) = self.hear().await?;
                if header.message_id == id && header.status != NtStatus::PENDING {
                    return io::Result::Ok((header.status, message));
                }
            }
        };
        let Ok(Ok((status, message))) = timeout(patience, Box::pin(answered)).await else {
            self.actor.note_unanswered(begun, request, &path);
            self.leave_node();
            return Err(Failed::Unanswered);
        };
        let judged = self.actor.judge(begun, (request, &path), &status.to_string(), also);
        if matches!(status, NtStatus::USER_SESSION_DELETED | NtStatus::NETWORK_NAME_DELETED) {
            self.leave_node();
        }
        judged.map(|()| message)
    }

    /// Receives a message. If it is a break, the client acknowledges it, and does not wait for the answer to that.
    async fn hear(&mut self) -> io::Result<(Header, Vec<u8>)> {
        let connection = self.connection.as_mut().ok_or(io::ErrorKind::NotConnected)?;
        let (header, message) = connection.receive().await?;
        if header.message_id == UNSOLICITED
            && let Ok(BreakNotification::Lease(notice)) = BreakNotification::decode(&message)
            && let Some(file) = self.file.as_mut().filter(|file| LeaseKey::from_u128(file.guid) == notice.key)
        {
            file.left = Some(file.left.unwrap_or(u32::MAX) & notice.new);
            self.actor.note(self.actor.now(), &file.path, What::Break);
            if notice.flags.contains(LeaseBreakFlags::ACK_REQUIRED) && !self.is_dirty {
                let ack = LeaseAck { key: notice.key, state: notice.new };
                connection.send(Command::OplockBreak, false, &|message| ack.encode(message)).await?;
            }
        }
        Ok((header, message))
    }

    /// Listens until the lease is no longer `held`, the connection ends, or the time is over.
    pub(super) async fn wait_for_break(&mut self, held: fn(Caching) -> bool, time: Duration) {
        let broken = async {
            while held(self.lease()) {
                self.hear().await?;
            }
            io::Result::Ok(())
        };
        if let Ok(Err(_)) = timeout(time, broken).await {
            self.leave_node();
        }
    }
}
