//! Named pipes in message mode, each with one connection of DCE/RPC. The lease table does not know them.

use std::collections::{BTreeMap, VecDeque};
use std::sync::Arc;

use bytes::BytesMut;
use files::budget::{Charged, Kept};
use files::{Origin, Shares};
use identity::Token;
use identity::ndr::Reader;
use lease::OpenId;
use parking_lot::{Mutex, MutexGuard};
use tokio::sync::watch;

use super::association::{ARGUMENT_BYTES_MAX, Association, Call, Received, SMALL_ARGUMENT_BYTES_MAX};
use super::console::{self, Client, Listing};
use super::lsa::Policies;
use super::{Answer, Fault, Interface, pdu, srvsvc, workstation};
use crate::config::Config;
use crate::wire::NtStatus;

const PIPES_PER_TREE_MAX: usize = 32;
/// Fragments that may wait for the client when it sends another call.
const UNREAD_MAX: usize = 16;

/// The memory of a pipe with empty buffers, and with as many policy handles as it may have.
const PIPE_BYTES: usize = 16 << 10;

type Shared = Arc<tokio::sync::Mutex<Pipe>>;

/// The pipes that are open on one tree connect.
#[derive(Debug, Default)]
pub(crate) struct Pipes(Mutex<BTreeMap<OpenId, Shared>>);

#[derive(Debug)]
pub(crate) struct Pipe {
    /// None once the client has broken the protocol.
    association: Option<Association>,
    /// The user who has opened it.
    token: Arc<Token>,
    policies: Policies,
    listing: Listing,
    input: BytesMut,
    output: VecDeque<Vec<u8>>,
    /// Wakes the reads that wait: at each write, and when the pipe is dropped.
    written: watch::Sender<()>,
    charged: Charged,
    /// The charge for the pipe's buffers, at their size after the last write.
    buffers: Option<Charged>,
}

impl Pipes {
    fn all(&self) -> MutexGuard<'_, BTreeMap<OpenId, Shared>> {
        self.0.lock()
    }

    pub(crate) fn open(
        &self,
        name: &str,
        config: &Arc<Config>,
        peer: &str,
        token: Arc<Token>,
        origin: &Origin,
    ) -> Result<OpenId, NtStatus> {
        let interfaces = interfaces_of(name).ok_or(NtStatus::OBJECT_NAME_NOT_FOUND)?;
        let mut all = self.all();
        if all.len() >= PIPES_PER_TREE_MAX {
            return Err(NtStatus::INSUFFICIENT_RESOURCES);
        }
        let charged = origin.client.charge(Kept::Buffer(PIPE_BYTES)).map_err(|_| NtStatus::INSUFFICIENT_RESOURCES)?;
        let bytes_max = if token.is_anonymous() { SMALL_ARGUMENT_BYTES_MAX } else { ARGUMENT_BYTES_MAX };
        let association = Some(Association::new(Arc::clone(config), peer.to_owned(), interfaces, bytes_max));
        let (policies, listing, input, output, written) = Default::default();
        // The two highest bits of a FileId are flags.
        let id = OpenId::new(rand::random::<u64>() >> 2);
        let pipe = Pipe { association, token, policies, listing, input, output, written, charged, buffers: None };
        all.insert(id, Arc::new(pipe.into()));
        Ok(id)
    }

    /// True if the server has a pipe of this name.
    pub(crate) fn exists(name: &str) -> bool {
        interfaces_of(name).is_some()
    }

    pub(crate) fn get(&self, id: OpenId) -> Result<Shared, NtStatus> {
        self.all().get(&id).cloned().ok_or(NtStatus::FILE_CLOSED)
    }

    pub(crate) fn close(&self, id: OpenId) -> Result<(), NtStatus> {
        self.all().remove(&id).map(drop).ok_or(NtStatus::FILE_CLOSED)
    }

    /// Closes all pipes, which ends the reads that wait.
    pub(crate) fn close_all(&self) {
        self.all().clear();
    }
}

fn interfaces_of(name: &str) -> Option<&'static [Interface]> {
    match name.trim_start_matches('\\').to_ascii_lowercase().as_str() {
        "srvsvc" => Some(&[Interface::Srvsvc]),
        "wkssvc" => Some(&[Interface::Wkssvc]),
        "lsarpc" => Some(&[Interface::Lsa, Interface::Dssetup]),
        _ => None,
    }
}

impl Pipe {
    /// A receiver that changes at the next write, and fails when the pipe is closed.
    pub(crate) fn next_write(&self) -> watch::Receiver<()> {
        self.written.subscribe()
    }

    /// Takes bytes, and carries out each call that they complete.
    pub(crate) async fn write(&mut self, server: (&Config, &Shares), client: Client<'_>, bytes: &[u8]) -> Result<(), NtStatus> {
        self.written.send_replace(());
        let written = self.process_input(server, client, bytes).await;
        // The unread rest pins the whole allocation, but `capacity` counts only its own part.
        self.input = BytesMut::from(&self.input[..]);
        let buffered = self.association.as_ref().map_or(0, Association::buffered_bytes)
            + self.input.capacity()
            + self.output.iter().map(Vec::capacity).sum::<usize>();
        self.buffers = None;
        self.buffers = self.charged.charge(Kept::Buffer(buffered)).ok();
        if self.buffers.is_none() {
            (self.association, self.input, self.output) = Default::default();
            return Err(NtStatus::INSUFFICIENT_RESOURCES);
        }
        written
    }

    async fn process_input(&mut self, server: (&Config, &Shares), client: Client<'_>, bytes: &[u8]) -> Result<(), NtStatus> {
        let mut association = self
            .association
            .take()
            .filter(|association| self.input.len() + bytes.len() <= association.argument_bytes_max)
            .ok_or(NtStatus::PIPE_DISCONNECTED)?;
        self.input.extend_from_slice(bytes);
        while let Some(pdu) = pdu::split_off(&mut self.input) {
            match association.receive(pdu).await.filter(|_| self.output.len() < UNREAD_MAX).ok_or(NtStatus::PIPE_DISCONNECTED)? {
                Received::Nothing => {}
                Received::Reply(reply) => self.output.push_back(reply),
                Received::Call(call) => {
                    let answer = self.answer(server, client, &call).await;
                    self.output.extend(association.respond(&call, answer));
                }
            }
        }
        self.association = Some(association);
        Ok(())
    }

    /// The next message. The status is STATUS_BUFFER_OVERFLOW if a part of it is left for the next read.
    pub(crate) fn read(&mut self, bytes_max: u32) -> Result<(NtStatus, Vec<u8>), NtStatus> {
        let mut message = self.output.pop_front().ok_or(if self.association.is_some() {
            NtStatus::PIPE_EMPTY
        } else {
            NtStatus::PIPE_DISCONNECTED
        })?;
        if message.len() <= bytes_max as usize {
            return Ok((NtStatus::SUCCESS, message));
        }
        self.output.push_front(message.split_off(bytes_max as usize));
        Ok((NtStatus::BUFFER_OVERFLOW, message))
    }

    async fn answer(&mut self, server: (&Config, &Shares), client: Client<'_>, call: &Call) -> Answer {
        let (operation, arguments) = (call.operation, &mut Reader::new(&call.arguments));
        match call.interface {
            Some(Interface::Srvsvc) if console::OPERATIONS.contains(&operation) => {
                Box::pin(self.listing.answer(server.1.console().ok_or(Fault::UnknownOperation)?, client, operation, arguments))
                    .await
            }
            Some(Interface::Srvsvc) => srvsvc::answer(server, &self.token, operation, arguments).await,
            Some(Interface::Lsa) => self.policies.answer(server.0, &self.token, operation, arguments).await,
            Some(Interface::Wkssvc | Interface::Dssetup) if operation != 0 => Err(Fault::UnknownOperation),
            Some(Interface::Wkssvc) => workstation::names(server.0, arguments).ok_or(Fault::BadArguments),
            Some(Interface::Dssetup) => workstation::role(server.0, arguments).await.ok_or(Fault::BadArguments),
            Some(Interface::Mapper | Interface::Management | Interface::Witness) | None => Err(Fault::UnknownInterface),
        }
    }
}
