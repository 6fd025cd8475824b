//! DCE/RPC over TCP, for the endpoint mapper and the witness.

use std::sync::{Arc, OnceLock};
use std::time::Duration;

use bytes::BytesMut;
use files::budget::{Client, Descriptors, Kept};
use futures::StreamExt as _;
use futures::stream::FuturesUnordered;
use identity::ndr::Reader;
use tokio::io::{AsyncReadExt as _, AsyncWriteExt as _};
use tokio::net::{TcpListener, TcpStream};
use tokio::task::JoinSet;
use tokio::time::{Instant, sleep, sleep_until, timeout};

use super::association::{Association, Call, Received, SMALL_ARGUMENT_BYTES_MAX};
use super::witness::{GroupId, Registered};
use super::{Answer, Fault, Interface, Witness, management, mapper, pdu};
use crate::admission::ConnectionCounts;
use crate::config::Config;

pub(crate) const MAPPER_PORT: u16 = 135;
/// Calls of one connection that are under way.
const CALLS_MAX: usize = 16;
/// The memory of an unfinished PDU (its length field has 16 bits) and of an unfinished call.
const BUFFER_BYTES: usize = (64 << 10) + SMALL_ARGUMENT_BYTES_MAX;
/// The pause after the host has failed to hand over a connection.
const RETRY: Duration = Duration::from_millis(500);

/// Serves a port, within the limits that SMB connections have, until it is dropped.
pub(crate) async fn serve(listener: TcpListener, config: Arc<Config>, witness: Arc<Witness>) {
    let (places, mut connections) = (Arc::new(ConnectionCounts::default()), JoinSet::new());
    loop {
        let Ok((stream, peer)) = listener.accept().await else {
            sleep(RETRY).await;
            continue;
        };
        while connections.try_join_next().is_some() {}
        if let Ok(place) = places.take(peer.ip(), &config.limits)
            && let Some(descriptor) = Descriptors::for_connection(1, &peer)
            && let Ok(charged) = Client::at(peer.ip()).charge(Kept::Connection)
            && let Ok(buffers) = Client::at(peer.ip()).charge(Kept::Buffer(BUFFER_BYTES))
        {
            let (config, witness) = (Arc::clone(&config), Arc::clone(&witness));
            connections.spawn(async move {
                converse(stream, &config, &witness).await;
                drop((place, descriptor, charged, buffers));
            });
        }
    }
}

/// Returns when the connection has ended.
async fn converse(mut stream: TcpStream, config: &Arc<Config>, witness: &Witness) -> Option<()> {
    crate::tcp::probe(&stream, config.limits.unreachable_max).ok()?;
    let peer = stream.peer_addr().ok()?;
    let mut association = Association::new(
        Arc::clone(config),
        peer.to_string(),
        &[Interface::Mapper, Interface::Management, Interface::Witness],
        SMALL_ARGUMENT_BYTES_MAX,
    );
    let (registered, logon_by) = (OnceLock::new(), Instant::now() + config.limits.without_session_max);
    let (mut input, mut calls) = (BytesMut::new(), FuturesUnordered::new());
    loop {
        let mut output = tokio::select! {
            biased;
            () = sleep_until(logon_by), if !association.is_protected() => return None,
            Some((answer, call)) = calls.next() => association.respond(&call, answer),
            read = stream.read_buf(&mut input) => read.ok().filter(|count| *count > 0).map(|_| Vec::new())?,
        };
        while let Some(pdu) = pdu::split_off(&mut input) {
            let received = association.receive(pdu).await.filter(|_| calls.len() < CALLS_MAX)?;
            let join_group = || Registered::new(witness, GroupId { client: peer.ip(), number: association.group });
            let registered = association.is_protected().then(|| registered.get_or_init(join_group));
            match received {
                Received::Nothing => {}
                Received::Reply(reply) => output.push(reply),
                Received::Call(call) => {
                    let port = config.witness?.port();
                    calls.push(async move { (answer(&call, port, witness, registered).await, call) });
                }
            }
        }
        timeout(config.limits.stall_max, stream.write_all(&output.concat())).await.ok()?.ok()?;
    }
}

/// Only a user who signs has `registered`.
pub(super) async fn answer(call: &Call, port: u16, witness: &Witness, registered: Option<&Registered<'_>>) -> Answer {
    let arguments = &mut Reader::new(&call.arguments);
    match (call.interface, registered) {
        (Some(Interface::Mapper), _) if call.operation == mapper::MAP => mapper::map(port, arguments).ok_or(Fault::BadArguments),
        (Some(Interface::Mapper), _) => Err(Fault::UnknownOperation),
        (Some(Interface::Management), _) => management::answer(&witness.name, call.operation, arguments),
        (Some(Interface::Witness), Some(registered)) => registered.answer(call.operation, arguments).await,
        (Some(Interface::Witness), None) => Err(Fault::AccessDenied),
        _ => Err(Fault::UnknownInterface),
    }
}
