//! Connections, at most so many at a time.

use std::io;
use std::io::ErrorKind::{BrokenPipe, ConnectionAborted, ConnectionReset, UnexpectedEof};
use std::net::SocketAddr;
use std::pin::Pin;
use std::sync::Arc;
use std::task::{Context, Poll};
use std::time::Duration;

use futures::{Stream, StreamExt, stream};
use rustix::net::sockopt;
use tokio::io::{AsyncRead, AsyncWrite, ReadBuf};
use tokio::net::{TcpListener, TcpStream};
use tokio::sync::{OwnedSemaphorePermit, Semaphore};
use tonic::transport::server::Connected;

use super::tally::Tally;
use crate::tls::{Caller, Role, Tls};
use tenure_sdk::Connection;
use tenure_sdk::tls::Judged;

/// How long to wait after `accept` failed: out of file descriptors, most likely, and trying again at once would only spin.
const ACCEPT_PAUSE: Duration = Duration::from_millis(50);
/// How long somebody may take to prove who he is.
const HANDSHAKE_WITHIN: Duration = Duration::from_secs(5);
/// How many may do so at a time, or wait for a place after it.
const GREETINGS_MAX: usize = 1024;
/// The same from one address: a stranger who says nothing keeps nobody else out.
const GREETINGS_PER_ADDRESS_MAX: usize = 128;

/// How long the other machine may say nothing until it is asked whether it is there.
const SILENCE: Duration = Duration::from_secs(15);
/// How often it is asked, and how many times before it is taken for gone.
const PROBE_EVERY: Duration = Duration::from_secs(3);
/// See [`PROBE_EVERY`].
const PROBES: u32 = 5;

/// A connection, and its place among those that may be open.
pub struct Incoming {
    connection: Connection,
    caller: Caller,
    _place: OwnedSemaphorePermit,
}

impl std::fmt::Debug for Incoming {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.debug_struct("Incoming").field("caller", &self.caller).finish_non_exhaustive()
    }
}

/// The connections of this listener, of those who prove who they are if there is TLS. When `connections_max` are open, further ones wait.
pub fn incoming(listener: TcpListener, connections_max: usize, tls: Option<Tls>) -> impl Stream<Item = io::Result<Incoming>> {
    let places = Arc::new(Semaphore::new(connections_max));
    let greeted = Tally::default();
    let accepted = stream::unfold(listener, |listener| async move {
        loop {
            match listener.accept().await.and_then(|(stream, address)| prepare(&stream).map(|()| (stream, address))) {
                Ok(accepted) => return Some((accepted, listener)),
                Err(error) => {
                    tracing::warn!(%error, "cannot accept a connection");
                    tokio::time::sleep(ACCEPT_PAUSE).await;
                }
            }
        }
    });
    // Nobody waits for another's proof, and nobody has a place before he has given his.
    accepted
        .filter_map(move |(stream, address)| {
            // Who is one too many is to come again.
            let greeting = greeted.count(address.ip(), GREETINGS_PER_ADDRESS_MAX);
            std::future::ready(greeting.map(|greeting| (stream, address, greeting)))
        })
        .map(move |(stream, address, greeting)| {
            let (tls, places) = (tls.clone(), Arc::clone(&places));
            async move {
                let (connection, caller) = introduce(tls, stream, address).await?;
                let place = places.acquire_owned().await.ok()?;
                drop(greeting);
                Some(Ok(Incoming { connection, caller, _place: place }))
            }
        })
        .buffer_unordered(GREETINGS_MAX)
        .filter_map(std::future::ready)
}

/// Has answers leave at once, and the connection end when the other machine is gone. HTTP/2 asks for that only once both sides have begun to speak it:
/// until then a machine that is gone would keep its place.
fn prepare(stream: &TcpStream) -> io::Result<()> {
    stream.set_nodelay(true)?;
    sockopt::set_tcp_keepidle(stream, SILENCE)?;
    sockopt::set_tcp_keepintvl(stream, PROBE_EVERY)?;
    sockopt::set_tcp_keepcnt(stream, PROBES)?;
    Ok(sockopt::set_socket_keepalive(stream, true)?)
}

/// Finds out who it is; none if he does not prove it.
async fn introduce(tls: Option<Tls>, stream: TcpStream, address: SocketAddr) -> Option<(Connection, Caller)> {
    let Some(tls) = tls else { return Some((Box::new(stream), Caller { address: Some(address), ..Caller::default() })) };
    let refused = match tokio::time::timeout(HANDSHAKE_WITHIN, tls.accept_and_judge(stream)).await {
        Ok(Ok(Judged { roles: Some(roles), .. })) if roles.is_empty() => {
            "the peer's certificate names no role in this cluster, or none that its authority may give".to_owned()
        }
        // Each call with a revoked certificate is refused, and so its holder learns why.
        Ok(Ok(Judged { connection, roles, key })) => {
            let roles: Arc<[Role]> = roles.unwrap_or_default().into();
            let operator_key = if roles.contains(&Role::Admin) { Some(key.into()) } else { None };
            return Some((connection, Caller { address: Some(address), roles: Some(roles), operator_key }));
        }
        // The node has refused nothing. A peer that stops or gives up does this, and so does a check of the port.
        Ok(Err(error)) if matches!(error.kind(), UnexpectedEof | ConnectionReset | ConnectionAborted | BrokenPipe) => {
            tracing::debug!(from = %address, %error, "a caller has left during the TLS handshake");
            return None;
        }
        Ok(Err(error)) => error.to_string(),
        Err(_) => "the TLS handshake timed out".to_owned(),
    };
    tracing::warn!(target: "audit", from = %address, reason = refused, "refused a connection");
    None
}

impl Connected for Incoming {
    type ConnectInfo = Caller;

    fn connect_info(&self) -> Caller {
        self.caller.clone()
    }
}

impl AsyncRead for Incoming {
    fn poll_read(mut self: Pin<&mut Self>, context: &mut Context<'_>, buffer: &mut ReadBuf<'_>) -> Poll<io::Result<()>> {
        Pin::new(&mut self.connection).poll_read(context, buffer)
    }
}

impl AsyncWrite for Incoming {
    fn poll_write(mut self: Pin<&mut Self>, context: &mut Context<'_>, bytes: &[u8]) -> Poll<io::Result<usize>> {
        Pin::new(&mut self.connection).poll_write(context, bytes)
    }

    fn poll_write_vectored(
        mut self: Pin<&mut Self>,
        context: &mut Context<'_>,
        slices: &[io::IoSlice<'_>],
    ) -> Poll<io::Result<usize>> {
        Pin::new(&mut self.connection).poll_write_vectored(context, slices)
    }

    fn is_write_vectored(&self) -> bool {
        self.connection.is_write_vectored()
    }

    fn poll_flush(mut self: Pin<&mut Self>, context: &mut Context<'_>) -> Poll<io::Result<()>> {
        Pin::new(&mut self.connection).poll_flush(context)
    }

    fn poll_shutdown(mut self: Pin<&mut Self>, context: &mut Context<'_>) -> Poll<io::Result<()>> {
        Pin::new(&mut self.connection).poll_shutdown(context)
    }
}
