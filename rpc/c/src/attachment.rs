//! One life of a server: the SDK, a thread that runs it, and a bell for who waits.

use std::ffi::c_int;
use std::path::Path;
use std::sync::Arc;
use std::task::{Context, Poll, Waker};
use std::time::{Duration, Instant};

use futures::StreamExt as _;
use lease::{Sequence, ServerId};
use parking_lot::Mutex;
use prost::Message as _;
use tenure_sdk::proto::v1 as pb;
use tenure_sdk::tls::Role;
use tenure_sdk::{Attached, CallError, Fence, Notice, Notices, Server, ServerOptions, Tls};
use tokio::runtime::{Builder, Runtime};

use crate::bell::Bell;
use crate::signals;
use crate::{Event, Kind};

/// Requests that may be without an answer.
const REQUESTS_MAX: usize = 8192;

/// A server that is attached to a cluster.
#[derive(Debug)]
pub struct Attachment {
    server: Server,
    inbox: Mutex<Inbox>,
    bell: Arc<Bell>,
    runtime: Runtime,
}

// Programs may rely on the public types being unwind safe, which parking_lot's locks are not.
impl std::panic::UnwindSafe for Attachment {}
impl std::panic::RefUnwindSafe for Attachment {}

/// What has not been taken yet.
#[derive(Debug)]
struct Inbox {
    notices: Notices,
    /// The life is over, and that was said.
    over: bool,
    /// What the last event says.
    bytes: Vec<u8>,
}

impl Attachment {
    /// Begins a life of a server.
    pub(crate) fn begin(server: u64, endpoints: &str, tls: Option<&str>, ttl: Option<Duration>) -> Result<Attachment, String> {
        let mut builder = Builder::new_multi_thread();
        builder.worker_threads(1).thread_name("tenure").on_thread_start(signals::take_none).enable_all();
        let runtime = builder.build().map_err(|error| format!("cannot start the library's thread: {error}"))?;
        let bell = Arc::new(Bell::new().map_err(|error| format!("cannot create the descriptor to poll: {error}"))?);

        let endpoints = endpoints.split(',').map(str::trim).filter(|endpoint| !endpoint.is_empty());
        let mut options = ServerOptions { asked_max: REQUESTS_MAX, ..ServerOptions::new(ServerId::new(server), endpoints) };
        if let Some(ttl) = ttl {
            (options.ttl, options.renew_every) = (ttl, ttl / 5);
        }
        if let Some(folder) = tls {
            let tls = Tls::load(Path::new(folder)).map_err(|error| error.to_string())?;
            options.dialer = Some(tls.dialer());
            runtime.spawn(tls.follow(Role::Server(ServerId::new(server))));
        }
        let (server, notices) = match runtime.block_on(Server::start(options)) {
            Ok(started) => started,
            Err(error) => {
                // A name that nobody resolves may keep a thread for long: it is not waited for.
                runtime.shutdown_background();
                return Err(error.to_string());
            }
        };
        // The first notices came when nobody could be woken by them.
        bell.ring();
        Ok(Attachment { server, inbox: Mutex::new(Inbox { notices, over: false, bytes: Vec::new() }), bell, runtime })
    }

    /// What is readable when there may be an event.
    pub(crate) fn descriptor(&self) -> c_int {
        self.bell.descriptor()
    }

    /// Sends a request. Returns its sequence, or an error number.
    pub(crate) fn send(&self, request: &[u8]) -> Result<u64, c_int> {
        let mut command = pb::Request::decode(request).ok().and_then(|request| request.command).ok_or(libc::EINVAL)?;
        clear_reserved_options(&mut command);
        self.server.ask(command).map(Sequence::get).map_err(|error| match error {
            CallError::Invalid(_) | CallError::Rejected(_) => libc::EINVAL,
            CallError::Unavailable(_) => libc::EAGAIN,
            CallError::Fenced => libc::ESHUTDOWN,
        })
    }

    /// Takes the next event.
    pub(crate) fn next(&self) -> Event {
        let mut inbox = self.inbox.lock();
        let (kind, bytes) = self.take(&mut inbox);
        inbox.over |= kind == Kind::Fenced;
        inbox.bytes = bytes;
        Event { kind, bytes: inbox.bytes.as_ptr(), len: inbox.bytes.len() }
    }

    fn take(&self, inbox: &mut Inbox) -> (Kind, Vec<u8>) {
        let (server, life) = (self.server.id(), self.server.incarnation());
        if inbox.over {
            self.bell.silence();
            return (Kind::Nothing, Vec::new());
        }
        // Nobody has to hear first what else there is.
        if *self.server.fence().borrow() == Fence::Fenced {
            return (Kind::Fenced, Vec::new());
        }
        match self.poll(&mut inbox.notices) {
            Poll::Pending => (Kind::Nothing, Vec::new()),
            Poll::Ready(None | Some(Notice::Fenced)) => (Kind::Fenced, Vec::new()),
            Poll::Ready(Some(Notice::Attached(Attached { node, address, .. }))) => {
                (Kind::Log, format!("{server} {life} is attached to {node} at {address}").into())
            }
            Poll::Ready(Some(Notice::Detached { why })) => {
                (Kind::Log, format!("{server} {life} is attached to no node: {why}").into())
            }
            Poll::Ready(Some(told)) => (Kind::Delivery, told.to_delivery().unwrap_or_default().encode_to_vec()),
        }
    }

    /// The next notice, if it has come. Where it has the bell rings: there may be another.
    fn poll(&self, notices: &mut Notices) -> Poll<Option<Notice>> {
        let waker = Waker::from(Arc::clone(&self.bell));
        let mut silenced = false;
        loop {
            let next = notices.poll_next_unpin(&mut Context::from_waker(&waker));
            if next.is_ready() {
                if silenced {
                    self.bell.ring();
                }
                return next;
            }
            // If it rang, that may have been for what came after the look.
            if !self.bell.silence() {
                return next;
            }
            silenced = true;
        }
    }

    /// Whether clients may cache at this moment.
    pub(crate) fn may_cache(&self) -> bool {
        self.server.fence().borrow().allows(Instant::now())
    }

    /// Ends the server's life in order.
    pub(crate) fn end(self) {
        self.runtime.block_on(self.server.clone().stop());
        // A name that nobody resolves may keep a thread for long.
        self.runtime.shutdown_background();
    }
}

/// Clears the bits of an SMB client's CreateOptions that the table uses for itself. An open with a delegation is of an NFS client, which sends none.
fn clear_reserved_options(command: &mut pb::request::Command) {
    if let pb::request::Command::Open(open) = command
        && open.delegation == 0
    {
        open.options = lease::Open::default().with_options_of_client(open.options).options;
    }
}

#[cfg(test)]
mod tests {
    use super::{clear_reserved_options, pb};

    #[test]
    fn an_smb_client_cannot_set_the_options_of_the_table() {
        let open = |options| pb::request::Command::Open(pb::Open { options, ..pb::Open::default() });
        let mut command = open(0xff00_0040);
        clear_reserved_options(&mut command);
        assert_eq!(command, open(0x40));
    }
}
