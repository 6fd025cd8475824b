//! Carries out the operations of one COMPOUND in order, up to the first that fails (RFC 8881, 16.2). Each module below has one kind of them.

mod audit;
mod data;
mod delegations;
mod host_changes;
mod listing;
mod locks;
mod memory;
mod names;
mod opens;
mod places;
mod ranges;
mod removed_share;
mod security;
mod setup;
mod versions;
mod waiter;
mod xattrs;

use std::pin::pin;
use std::sync::Arc;
use std::sync::atomic::Ordering;
use std::time::{Duration, Instant};

use files::budget::{Charged, Kept, Memory};
use files::{Caller, Departure, Needs, waits};
use identity::Token;
use lease::NfsRequest;
use tokio_util::sync::CancellationToken;

pub(crate) use self::data::FILE_SYNC;
use self::delegations::Wish;
use self::places::Current;
use self::security::Purpose;
use self::waiter::OperationWaiter;
use crate::client::Client;
use crate::connection::Peer;
use crate::credential::Credential;
use crate::decode::{Claim, Head, OnFile, Operation, Sequence};
use crate::life::Life;
use crate::onc::{self, HEAD_BYTES};
use crate::op::Op;
use crate::session::{Session, SessionId, Turn};
use crate::status::{Result, Status};
use crate::xdr::{Reader, Writer};
use crate::{gss, repeats};

/// How long a request waits for other clients to answer a break or a recall. Then its client gets DELAY and repeats it, so that the slot is free meanwhile.
const WAIT_MAX: Duration = Duration::from_secs(5);

#[derive(Debug)]
struct Compound {
    life: Arc<Life>,
    peer: Arc<Peer>,
    credential: Arc<Credential>,
    /// The purpose of the running PUTFH.
    purpose: Purpose,
    /// The session and the request's place in it.
    session: Option<(Arc<Session>, Sequence)>,
    minor_version: u32,
    /// The delegation that the running OPEN asks for.
    wish: Option<Wish>,
    current: Option<Current>,
    saved: Option<Current>,
    cancel: CancellationToken,
    /// The reply so far.
    out: Vec<u8>,
    /// The node's memory for the reply, from the first operation that can make it long.
    memory: Option<Memory>,
}

/// The arguments of a COMPOUND, in plain text.
#[derive(Debug)]
pub(crate) struct Arguments {
    pub(crate) xid: u32,
    pub(crate) from: Reader,
    /// The length of the whole request.
    pub(crate) length: usize,
}

/// Returns the reply, with room for its record mark, and the memory that counts until it is sent.
pub(crate) async fn run(
    life: Arc<Life>,
    peer: Arc<Peer>,
    credential: Credential,
    Arguments { xid, mut from, length }: Arguments,
) -> (Vec<u8>, Option<Memory>) {
    let Ok(head) = Head::decode(&mut from) else { return (onc::garbage(xid), None) };
    let (begun, cancel) = (Instant::now(), peer.hurry.child_token());
    let (credential, out) = (Arc::new(credential), onc::success(xid));
    let (minor_version, (session, wish, current, saved, memory)) = (head.minor_version, Default::default());
    let mut compound = Compound {
        life,
        peer,
        credential,
        purpose: Purpose::default(),
        session,
        minor_version,
        wish,
        current,
        saved,
        cancel: cancel.clone(),
        out,
        memory,
    };
    let hurry = async {
        tokio::time::sleep(WAIT_MAX).await;
        cancel.cancel();
        std::future::pending().await
    };
    let (status, waits) = {
        let all = pin!(compound.run_all(&head, &mut from, length));
        tokio::select! {
            biased;
            done = waits::measured(all) => done,
            done = hurry => done,
        }
    };
    if let Some(export) = compound.current.as_ref().and_then(|current| current.export.as_ref()) {
        export.share.traffic().count(Some(begun.elapsed()), status.fault());
        let client = files::ClientOfShare { share: export.share.traffic(), user: "", address: compound.peer.origin.address };
        compound.session.as_ref().inspect(|(session, _)| session.client.traffic.count(client, begun.elapsed(), waits));
    }
    if let Some((session, request)) = &compound.session {
        let fits = compound.out.len() - 4 <= session.limits.cached_bytes as usize;
        session.slots.finish(request.slot, fits.then(|| &compound.out[HEAD_BYTES..]));
        session.client.renew();
    }
    (compound.out, compound.memory)
}

impl Compound {
    async fn run_all(&mut self, head: &Head, from: &mut Reader, length: usize) -> Status {
        let count_at = self.out.u32(0).bytes(&head.tag).count(0).len() - 4;
        let is_spoken = matches!(head.minor_version, 1 | 2);
        let mut status = if is_spoken { Status::OK } else { Status::MINOR_VERS_MISMATCH };
        if head.minor_version == 0 {
            self.life.warn_of_nfs_4_0(self.peer.client.ip());
        }
        let mut is_uncached = false;
        for index in 0..head.count {
            if status != Status::OK {
                break;
            }
            let op = from.u32().map_or(Op::Illegal, |code| Op::of(code, head.minor_version));
            let start = self.out.u32(op.code()).u32(0).len();
            let done = match Operation::decode(op, from) {
                _ if is_uncached => Err(Status::RETRY_UNCACHED_REP),
                Ok(Operation::Sequence(request)) if index == 0 => match self.sequence(request, head, length) {
                    Ok(Turn::Repeated(Some(reply))) => {
                        self.out.splice(HEAD_BYTES.., reply);
                        return Status::OK;
                    }
                    Err(Status::BADSESSION) => Err(Box::pin(self.refuse_lost_session(request)).await),
                    turn => turn.map(|turn| is_uncached = turn != Turn::New),
                },
                Ok(operation) => {
                    if op == Op::PutFh {
                        self.purpose = Purpose::of(from.clone());
                    }
                    self.run_one(op, operation, (index == 0, index + 1 == head.count)).await
                }
                Err(status) => Err(status),
            };
            status = done.and_then(|()| self.check_length(0)).err().unwrap_or(Status::OK);
            // A refused lock has the holder in its result.
            if ![Status::OK, Status::DENIED].contains(&status) {
                self.out.truncate(start);
                self.out.extend(if op == Op::SetAttr { &[0; 4][..] } else { &[] });
                tracing::debug!(client = %self.peer.client, operation = ?op, status = status.name(), "an NFS operation has failed");
            }
            self.out.patch(start - 4, status.0);
            self.out.patch(count_at, index + 1);
        }
        self.out.patch(HEAD_BYTES, status.0);
        status
    }

    /// Fails if the reply with so many further bytes is longer than the session allows.
    fn check_length(&self, further: usize) -> Result<()> {
        let Some((session, request)) = &self.session else { return Ok(()) };
        let length = self.out.len() - 4 + further;
        Status::REP_TOO_BIG.when(length + self.overhead() > session.limits.reply_bytes as usize)?;
        Status::REP_TOO_BIG_TO_CACHE.when(request.cache && length > session.limits.cached_bytes as usize)
    }

    /// The bytes that the reply may still grow by.
    fn room(&self) -> usize {
        self.session
            .as_ref()
            .map_or(0, |(session, _)| (session.limits.reply_bytes as usize).saturating_sub(self.out.len() + self.overhead()))
    }

    /// The bytes that the protection of the reply may add.
    fn overhead(&self) -> usize {
        self.credential.user().map_or(0, |_| gss::OVERHEAD_BYTES)
    }

    fn sequence(&mut self, request: Sequence, head: &Head, length: usize) -> Result<Turn> {
        let session = self.session_named(&request.session)?;
        Status::TOO_MANY_OPS.when(head.count > session.limits.operations)?;
        Status::REQ_TOO_BIG.when(length > session.limits.request_bytes as usize)?;
        let (turn, highest) = (session.slots.begin(request, self.credential.proof())?, session.limits.slots - 1);
        session.client.renew();
        session.client.minor_version.store(head.minor_version, Ordering::Relaxed);
        session.client.note_sender(&self.credential);
        self.bind(session.id);
        self.out.fixed(&session.id).u32(request.number).u32(request.slot).u32(highest).u32(highest);
        self.out.u32(session.back.flags() | session.client.states.lock().flags());
        if turn == Turn::New
            && let Some(record) = session.client.unconfirmed.lock().confirmed_by(request)
        {
            self.life.service.forget_request_later(record);
        }
        self.session = (turn == Turn::New).then_some((session, request));
        Ok(turn)
    }

    /// The status for a request in an unknown session. The request proves that its client has got
    /// no reply from its former node, so the table has to note that before the client makes a new
    /// session.
    async fn refuse_lost_session(&self, request: Sequence) -> Status {
        match self.life.service.claim_request(repeats::slot_of(request)).await {
            Ok(()) => Status::BADSESSION,
            Err(_) => Status::DELAY,
        }
    }

    /// Finds a session. Its id is random, so a new connection that knows it is the client's.
    /// A Kerberos client has to prove that too.
    fn session_named(&self, id: &SessionId) -> Result<Arc<Session>> {
        let session = self.life.sessions.lock().get(id).cloned().ok_or(Status::BADSESSION)?;
        if !self.peer.sessions.lock().contains(id) {
            Status::CONN_NOT_BOUND_TO_SESSION.when(!self.may_join(&session.client))?;
            self.life.follow(&session.client, self.peer.client.ip());
        }
        Ok(session)
    }

    fn bind(&self, session: SessionId) {
        let mut bound = self.peer.sessions.lock();
        if bound.insert(session) {
            let sessions = self.life.sessions.lock();
            bound.retain(|id| sessions.contains_key(id));
        }
    }

    fn client(&self) -> Result<Arc<Client>> {
        self.session.as_ref().map(|(session, _)| Arc::clone(&session.client)).ok_or(Status::OP_NOT_IN_SESSION)
    }

    async fn run_one(&mut self, op: Op, operation: Operation, (is_first, is_last): (bool, bool)) -> Result<()> {
        if let Operation::Setup(setup) = operation {
            Status::NOT_ONLY_OP.when(is_first && !is_last)?;
            return Box::pin(self.set_up(setup, is_last)).await;
        }
        let (client, export) = (self.client()?, self.current.as_ref().and_then(|current| current.export.clone()));
        self.await_memory(&operation, is_last).await?;
        let asked = audit::Asked::of(op, &operation);
        let token = export.as_ref().map_or_else(|| Arc::new(Token::anonymous()), |export| Arc::clone(&export.token));
        let session = client.session().ok_or(Status::BADSESSION)?;
        let request = self.identify(&client, &operation);
        let charged = request.map(|_| client.machine.charge(Kept::NfsChange)).transpose()?;
        self.wish = export.as_ref().and_then(|export| self.begin_wish(&operation, &export.share));
        let request = self.describe(&client, request);
        let mut waiter = OperationWaiter::new(Arc::clone(&client), Arc::clone(&self.credential), self.wish);
        let allowed = self.check_sender(op, &operation);
        let caller = &mut Caller { service: Arc::clone(&self.life.service), session, token, request, waiter: &mut waiter };
        let mut done = match operation {
            Operation::Sequence(_) => Err(Status::SEQUENCE_POS),
            _ if allowed.is_err() => allowed,
            Operation::Place(place) => Box::pin(self.at_place(caller, place)).await,
            Operation::File(operation) if self.concerns_version(op) => Box::pin(self.on_version(caller, operation)).await,
            Operation::File(operation) => Box::pin(self.on_file(caller, op, operation)).await,
            Operation::FreeStateId(id) => self.free_state(id).await,
            Operation::TestStateIds(ids) => self.test_states(&ids),
            Operation::ReclaimComplete { one_file_system: true } => self.current().map(drop),
            Operation::ReclaimComplete { .. } => {
                Status::COMPLETE_ALREADY.when(client.has_completed_reclaim.swap(true, Ordering::Relaxed))
            }
            Operation::BackChannelControl(_) if !self.may_manage(&client) => Err(Status::WRONG_CRED),
            Operation::BackChannelControl(program) => {
                self.session.as_ref().map(|(session, _)| session.back.set_program(program)).ok_or(Status::OP_NOT_IN_SESSION)
            }
            Operation::Setup(_) | Operation::Unsupported => Err(Status::NOTSUPP),
        };
        if !matches!(done, Err(Status::DELAY | Status::BADSESSION))
            && let Err(error) = caller.take_remaining_tries().await
        {
            tracing::warn!(%error, "cannot end the records of a repeated request; the table ends them within minutes");
        }
        if self.wish.is_some() {
            Box::pin(self.end_wish(caller)).await?;
        }
        if let Some(export) = export.as_ref().filter(|_| matches!(op, Op::Open | Op::Access)) {
            client.states.lock().delegations.note_user(export.share.config().share.get(), &self.credential, &export.token);
        }
        // A fence has caused the error, so the client can repeat the request. A failed COMMIT has changed the write verifier.
        let is_of_fence = |share| match done {
            Err(Status::IO) if op == Op::Close => false,
            done => done.is_err_and(|status| self.life.is_of_fence(share, status)),
        };
        if export.as_ref().is_some_and(|export| is_of_fence(&export.share)) {
            done = Err(Status::DELAY);
        }
        done = done.map_err(|status| status.with_cause(waiter.no_room));
        let status = done.err().unwrap_or(Status::OK);
        if let Some(charged) = charged.filter(|_| waiter.has_sent_key) {
            self.keep_record(&client, status, charged).await;
        }
        export.inspect(|export| self.audit(&export.share, (&asked, waiter.audited), status));
        if status == Status::BADSESSION || waiter.needs_new_session.into_inner() {
            self.life.detach(&client).await;
        }
        // Only SEQUENCE may return BADSESSION. After DELAY the client retries, and gets it there.
        Status::DELAY.when(status == Status::BADSESSION).and(done)
    }

    /// The running operation as the file service sees it.
    fn describe(&self, client: &Client, of_nfs: Option<NfsRequest>) -> files::Request {
        files::Request {
            traffic: Some(Arc::clone(&client.traffic)),
            needs: Needs { reuses_lookups: true, ..Needs::default() },
            of_nfs,
            key: of_nfs.zip(self.session.as_ref()).map(|(request, (_, sent_as))| repeats::key_of(request, *sent_as)),
            delegation: self.wish.map(|wish| (client.id.name_of_open(&wish.other, 0), wish.kind)),
            departure: Some(Departure { of_address: self.peer.hurry.clone(), of_client: client.has_left.clone() }),
            ..files::Request::new(self.peer.origin.clone(), self.cancel.clone())
        }
    }

    /// Keeps the record of an operation's change until the client has a final reply.
    async fn keep_record(&self, client: &Client, status: Status, charged: Charged) {
        let Some((_, sent_as)) = self.session else { return };
        if status != Status::DELAY && status != Status::BADSESSION {
            return client.unconfirmed.lock().add(sent_as, charged);
        }
        // The client sends the request again under a new number.
        if let Err(error) = self.life.service.claim_request(repeats::slot_of(sent_as)).await {
            tracing::warn!(%error, "cannot tell the table that a client will repeat an interrupted change");
        }
    }

    /// The name under which the table is to remember an operation.
    fn identify(&self, client: &Client, operation: &Operation) -> Option<NfsRequest> {
        let handles = (self.saved.as_ref().map(|saved| saved.handle), self.current.as_ref()?.handle);
        repeats::request_of(client.id, &self.credential, operation, handles)
    }

    async fn on_file(&mut self, caller: &mut Caller<'_>, op: Op, operation: OnFile) -> Result<()> {
        let only_opens = matches!(&operation, OnFile::Open(open) if open.create.is_none());
        let changing = Some(self.client()?).filter(|_| op.effect().may_change && !only_opens);
        if let Some(client) = &changing {
            client.states.lock().delegations.begin_change();
        }
        // These operations change the current file itself, and keep it current.
        let changes_file = changing.is_some() && !matches!(op, Op::Create | Op::Link | Op::Remove | Op::Rename | Op::Open);
        let own_change = if changes_file { Box::pin(self.begin_own_change(caller)).await } else { None };
        let done = match operation {
            OnFile::Create { kind, target, name, attributes } => {
                Box::pin(self.create(caller, (kind, &target), &name, &attributes)).await
            }
            OnFile::Link(name) => Box::pin(self.link(caller, &name)).await,
            OnFile::ReadLink => self.read_link(caller).await,
            OnFile::Remove(name) => Box::pin(self.remove(caller, &name)).await,
            OnFile::Rename(old, new) => Box::pin(self.rename(caller, &old, &new)).await,
            OnFile::SetAttributes(state, attributes) => Box::pin(self.set_attributes(caller, state, &attributes)).await,
            OnFile::Open(open) => match open.claim {
                Claim::Plain => Box::pin(self.open(caller, open)).await,
                Claim::Previous { .. } => self.reclaim_open(&open),
                Claim::Delegated(state) => Box::pin(self.hand_in(caller, &open, state)).await,
            },
            OnFile::ReturnDelegation(state) => Box::pin(self.return_delegation(caller, state)).await,
            OnFile::Downgrade { state, access, deny } => Box::pin(self.downgrade(caller, state, (access, deny))).await,
            OnFile::Close(state) => Box::pin(self.close(caller, state)).await,
            OnFile::Read { state, offset, count } => Box::pin(self.read(caller, state, offset, count)).await,
            OnFile::Write { state, offset, stable, data } => Box::pin(self.write(caller, state, (offset, data), stable)).await,
            OnFile::Commit { offset, count } => Box::pin(self.commit(caller, offset, count)).await,
            OnFile::Lock { range, reclaim, waits, state, new_owner } => {
                Box::pin(self.lock(caller, (range, reclaim, waits), state, new_owner)).await
            }
            OnFile::TestLock { range, owner } => Box::pin(self.test_lock(caller, range, &owner)).await,
            OnFile::Unlock { range, state } => self.unlock(caller, range, state).await,
            OnFile::Range(operation) => Box::pin(self.on_range(caller, operation)).await,
            OnFile::Xattr(operation) => Box::pin(self.on_xattr(caller, operation)).await,
        };
        self.forget_lookups();
        if let Some(change) = own_change {
            Box::pin(self.end_own_change(caller, change)).await;
        }
        if let Some(client) = changing {
            client.states.lock().delegations.end_change();
        }
        // Only OPEN may return SHARE_DENIED. Linux would repeat a request that gets FILE_OPEN, and the program would hang.
        done.map_err(|status| if status == Status::SHARE_DENIED && op != Op::Open { Status::ACCESS } else { status })
    }
}
