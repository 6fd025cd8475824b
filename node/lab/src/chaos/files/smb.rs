//! An SMB client that survives its node. It connects to the next one, reconnects a durable or persistent handle, and replays that handle's request.
//!
//! It has one open file and one request at a time. It hears of lease breaks while it waits for an answer, and in [`Smb::wait_for_break`].

mod connection;
mod file;
mod logon;
mod requests;

use std::collections::BTreeMap;
use std::io;
use std::time::Duration;

use lease::{Caching, ClientGuid, LeaseKey};
use smb_wire::wire::create::CreateResponse;
use smb_wire::wire::header::UNSOLICITED;
use smb_wire::wire::oplock_break::{BreakNotification, LeaseAck, LeaseBreakFlags};
use smb_wire::wire::{Command, FileId, Header, NtStatus};
use tokio::time::timeout;

use self::connection::{Connection, Request};
use self::file::{File, Phase};
use super::actor::{ADMIT_WITHIN, Actor, Answer, Backoff, Expected, Failed, is_taken};
use super::event::What;

pub(super) use self::file::{Facts, Opening};

#[derive(Debug)]
pub(super) struct Smb {
    pub(super) actor: Actor,
    /// The client has a write in its cache, so it acknowledges no break by itself.
    pub(super) is_dirty: bool,
    /// The acknowledgement that waits for the write in the cache.
    owed: Option<LeaseAck>,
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
        Smb { actor, is_dirty: false, owed: None, cut_after: None, guid, session: 0, connection: None, file: None }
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

    pub(super) fn is_persistent(&self) -> bool {
        self.file.as_ref().is_some_and(|file| file.is_persistent)
    }

    /// What the server has said of the open file in its answer to the CREATE.
    pub(super) fn facts(&self) -> Facts {
        self.file.as_ref().map(|file| file.facts).unwrap_or_default()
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
        let begun = self.actor.now();
        let opened = timeout(ADMIT_WITHIN, Connection::open(&self.actor, self.guid, &mut self.session)).await;
        self.actor.note_try(begun, "");
        self.connection = Some(opened??);
        Ok(())
    }

    /// Tries the nodes in turn until the client has a connection, and has reconnected or lost its handle.
    pub(super) async fn connect(&mut self) {
        if self.connection.as_mut().is_some_and(Connection::has_ended) {
            self.leave_node();
        }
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
        let (request, granted, begun) = (file.request(&self.actor.world), file.granted, self.actor.now());
        let path = file.path.clone();
        let body = |message: &mut Vec<u8>| request.encode(message);
        let answer = self.exchange(("reconnect", &path), false, &["OBJECT_NAME_NOT_FOUND"], &[(Command::Create, &body)]).await;
        let Some(file) = &mut self.file else { return Ok(()) };
        let lost = match answer.and_then(|message| self.actor.decoded(&file.path, CreateResponse::decode(&message).ok())) {
            Ok(response) => {
                let had = Caching::from_bits(granted & file.left.unwrap_or(u32::MAX)).unwrap_or_default();
                file.take(&response);
                file.reconnects += 1;
                (had.writes() && !file.lease().writes()).then(|| "its lease has lost W".to_owned())
            }
            Err(Failed::Unanswered) => return Err(Failed::Unanswered),
            Err(Failed::Refused(status) | Failed::RefusedRepeat(status)) => Some(status),
            Err(Failed::Unclear) => Some("an unexpected error".to_owned()),
        };
        let is_lost = lost.is_some();
        if file.phase != Phase::Closing {
            let (opened, locked, renaming) = (file.opened, file.locked, file.is_renaming);
            self.actor.note(begun, &path, What::Reconnected { lost, opened, locked, renaming });
        }
        self.file.take_if(|_| is_lost);
        Ok(())
    }

    /// Opens a file. The client replays the CREATE of a persistent handle until it has an answer.
    pub(super) async fn open(&mut self, path: &str, opening: Opening) -> Answer {
        self.close().await.ok();
        let file = File::new(path, opening, self.actor.now());
        let (request, mut is_replay, mut backoff) = (file.request(&self.actor.world), false, Backoff::new());
        let body = |message: &mut Vec<u8>| request.encode(message);
        self.file = Some(file);
        let answer = loop {
            self.connect().await;
            // A node can die between making a file and marking it as this request's
            // (docs/intents.md).
            let also: Expected = if is_replay { &["OBJECT_NAME_COLLISION"] } else { &[] };
            match self.exchange(("CREATE", path), is_replay, also, &[(Command::Create, &body)]).await {
                Err(Failed::Unanswered) if opening.durable && self.actor.world.is_available() => is_replay = true,
                answer if is_replay && is_taken(&answer) => break Err(Failed::Unclear),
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
        (request, command): (&'static str, Command),
        also: Expected,
        body: &(dyn Fn(FileId, &mut Vec<u8>) + Sync),
    ) -> Answer<Vec<u8>> {
        let (mut is_replay, mut backoff) = (false, Backoff::new());
        loop {
            if self.is_durable() {
                self.connect().await;
            }
            let (id, path) = self.file.as_ref().map(|file| (file.id, file.path.clone())).ok_or(Failed::Unanswered)?;
            let also: Expected = if is_replay && command == Command::Close { &["FILE_CLOSED"] } else { also };
            match self.exchange((request, &path), is_replay, also, &[(command, &|message| body(id, message))]).await {
                Err(Failed::Unanswered) if self.is_durable() => is_replay = true,
                Err(Failed::Unanswered) => {
                    // Only the end of the connection is sure to end the open.
                    self.hang_up();
                    return Err(Failed::Unanswered);
                }
                Err(Failed::Refused(status)) if is_replay => return Err(Failed::RefusedRepeat(status)),
                answer => return answer,
            }
            backoff.wait().await;
        }
    }

    /// Sends one request or a compound on the present connection, and records it.
    /// The result is that of the first request that fails, or else that of the last.
    async fn exchange(
        &mut self,
        (request, path): (&'static str, &str),
        is_replay: bool,
        also: Expected,
        requests: &[Request<'_>],
    ) -> Answer<Vec<u8>> {
        let (begun, patience) = (self.actor.now(), self.cut_after.take().unwrap_or(self.actor.patience));
        let answered = async {
            let ids = self.connection.as_mut().ok_or(io::ErrorKind::NotConnected)?.send(requests, is_replay).await?;
            let mut answers = BTreeMap::new();
            while answers.len() < requests.len() {
                let (header, message) = self.hear().await?;
                if ids.contains(&header.message_id) && header.status != NtStatus::PENDING {
                    answers.insert(header.message_id, (header.status, message));
                }
            }
            io::Result::Ok(answers.into_values().reduce(|first, next| if first.0 == NtStatus::SUCCESS { next } else { first }))
        };
        let Ok(Ok(Some((status, message)))) = timeout(patience, Box::pin(answered)).await else {
            self.actor.note_unanswered(begun, request, path);
            self.leave_node();
            return Err(Failed::Unanswered);
        };
        let judged = self.actor.judge(begun, (request, path), &status.to_string(), also);
        if matches!(status, NtStatus::USER_SESSION_DELETED | NtStatus::NETWORK_NAME_DELETED) {
            self.leave_node();
        }
        judged.map(|()| message)
    }

    /// Receives a message. If it is a break, the client acknowledges it, and does not wait for the answer to that.
    async fn hear(&mut self) -> io::Result<(Header, Vec<u8>)> {
        let (header, message) = self.connection.as_mut().ok_or(io::ErrorKind::NotConnected)?.receive().await?;
        if header.message_id == UNSOLICITED
            && let Ok(BreakNotification::Lease(notice)) = BreakNotification::decode(&message)
            && let Some(file) = self.file.as_mut().filter(|file| LeaseKey::from_u128(file.guid) == notice.key)
        {
            file.left = Some(file.left.unwrap_or(u32::MAX) & notice.new);
            self.actor.note(self.actor.now(), &file.path, What::Break);
            if notice.flags.contains(LeaseBreakFlags::ACK_REQUIRED) {
                self.owed = Some(LeaseAck { key: notice.key, state: notice.new });
            }
            if !self.is_dirty {
                self.acknowledge().await?;
            }
        }
        Ok((header, message))
    }

    async fn acknowledge(&mut self) -> io::Result<()> {
        let Some((ack, connection)) = self.owed.take().zip(self.connection.as_mut()) else { return Ok(()) };
        connection.send(&[(Command::OplockBreak, &|message| ack.encode(message))], false).await.map(drop)
    }

    /// Acknowledges the break for which the client has written its cache back.
    pub(super) async fn end_write_back(&mut self) {
        self.is_dirty = false;
        if self.acknowledge().await.is_err() {
            self.leave_node();
        }
    }

    /// Answers breaks until something else has ended.
    pub(super) async fn hear_until<T>(&mut self, other: impl Future<Output = T>) -> T {
        let hear = async {
            while self.hear().await.is_ok() {}
            self.leave_node();
            std::future::pending().await
        };
        tokio::select! {
            ended = other => ended,
            never = hear => never,
        }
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
