//! Finding a node and attaching to it.

use std::time::Duration;

use futures::stream::FuturesUnordered;
use futures::{StreamExt as _, TryStreamExt as _};
use lease::NodeId;
use lease::{Incarnation, ServerId};
use rand::RngExt as _;
use tokio::sync::mpsc;
use tokio_stream::wrappers::ReceiverStream;
use tonic::transport::{Channel, Endpoint};

use super::Attached;
use super::link::Trouble;
use crate::dialer::{self, Dialer};
use crate::limits::MESSAGE_BYTES_MAX;
use crate::near::{Requests, Responses};
use crate::proto::v1 as pb;
use crate::proto::v1::action_service_client::ActionServiceClient;
use crate::status::reason;

/// How long a connection may take.
const CONNECT_TIMEOUT: Duration = Duration::from_millis(300);
/// How long a node may take to attach a server in the first round, and in later ones: a node that has to catch up needs longer.
const ATTACH_TIMEOUT_MIN: Duration = Duration::from_millis(500);
/// See [`ATTACH_TIMEOUT_MIN`].
const ATTACH_TIMEOUT_MAX: Duration = Duration::from_secs(2);
/// How long a node may take to attach a server until the next one is tried too. Longer than a busy one needs: a server is better off with the first.
const EARLY: Duration = Duration::from_millis(500);
/// The pause after a round in which no node worked, and the longest.
const PAUSE_MIN: Duration = Duration::from_millis(10);
/// See [`PAUSE_MIN`].
const PAUSE_MAX: Duration = Duration::from_millis(200);
/// How often a silent connection is probed, and how long the answer may take.
const KEEPALIVE: Duration = Duration::from_millis(500);
/// Messages that may wait for the connection. Few, so that requests gather into large messages when it is busy.
const MESSAGES_QUEUED_MAX: usize = 2;

/// A stream to a node, attached.
pub(super) struct Up {
    /// Requests to the node.
    pub(super) outbound: mpsc::Sender<pb::AttachWithActionsRequest>,
    /// What the node tells.
    pub(super) inbound: Responses,
    /// The node.
    pub(super) attached: Attached,
}

/// Which server attaches, and what it has seen.
#[derive(Debug, Clone)]
pub(super) struct Who {
    pub(super) server: ServerId,
    pub(super) incarnation: Incarnation,
    pub(super) seen_index: u64,
    /// How it connects, if not over TCP.
    pub(super) dialer: Option<Dialer>,
}

/// The settings of a connection to a node. Whether it is one with TLS the dialer says, and not the scheme that people copy along.
pub(super) fn endpoint(address: &str) -> Result<Endpoint, tonic::transport::Error> {
    let address = address.trim();
    let address = address.split_once("://").map_or(address, |(_, rest)| rest).trim_end_matches('/');
    Ok(Endpoint::from_shared(format!("http://{address}"))?
        .connect_timeout(CONNECT_TIMEOUT)
        .tcp_nodelay(true)
        .http2_keep_alive_interval(KEEPALIVE)
        .keep_alive_timeout(KEEPALIVE)
        .keep_alive_while_idle(true)
        .initial_stream_window_size(1 << 20)
        .initial_connection_window_size(4 << 20))
}

/// Tries these nodes in order, round after round, until one attaches the server. What went wrong last is kept in `trouble`.
///
/// If a node does not answer soon, the next one is tried too. If both attach the server, the stream to the later one is dropped; nothing was asked on it
/// yet.
pub(super) async fn connect(who: Who, addresses: Vec<String>, trouble: Trouble) -> Up {
    let mut pause = PAUSE_MIN;
    let mut attach_timeout = ATTACH_TIMEOUT_MIN;
    loop {
        let mut tried = FuturesUnordered::new();
        for address in &addresses {
            tried.push(attach_within(CONNECT_TIMEOUT + attach_timeout, &who, address, &trouble));
            if let Ok(Some(up)) = tokio::time::timeout(EARLY, first_up(&mut tried)).await {
                return up;
            }
        }
        if let Some(up) = first_up(&mut tried).await {
            return up;
        }
        let jitter = rand::rng().random_range(0.5..1.0);
        tokio::time::sleep(pause.mul_f64(jitter)).await;
        pause = (pause * 2).min(PAUSE_MAX);
        attach_timeout = (attach_timeout * 2).min(ATTACH_TIMEOUT_MAX);
    }
}

/// The first of these that attaches the server; none if all have failed.
async fn first_up(tried: &mut FuturesUnordered<impl Future<Output = Option<Up>>>) -> Option<Up> {
    while let Some(tried) = tried.next().await {
        if tried.is_some() {
            return tried;
        }
    }
    None
}

/// Attaches to one node, for at most so long.
async fn attach_within(limit: Duration, who: &Who, address: &str, trouble: &Trouble) -> Option<Up> {
    match tokio::time::timeout(limit, attach(who, address)).await {
        Ok(Ok(up)) => return Some(up),
        Ok(Err(problem)) => trouble.note(format!("{address}: {problem}")),
        Err(_) => trouble.note(format!("{address}: no answer")),
    }
    None
}

/// Attaches to one node.
async fn attach(who: &Who, address: &str) -> Result<Up, String> {
    let (outbound, requests) = mpsc::channel(MESSAGES_QUEUED_MAX);
    let Who { server, incarnation, seen_index, dialer } = who;
    let attach = pb::Attach { server: server.get(), incarnation: incarnation.get(), seen_index: *seen_index };
    let first = pb::AttachRequest { attach: Some(attach), ..pb::AttachRequest::default() };
    outbound
        .try_send(pb::AttachWithActionsRequest { message: Some(first), intents: Vec::new(), actions: Vec::new() })
        .expect("the queue is new and empty");
    let requests = ReceiverStream::new(requests);
    let near = dialer.as_ref().and_then(|dialer| dialer.near(address));
    let mut inbound = match near {
        Some(node) => {
            let requests: Requests = requests.map(Ok).boxed();
            node.attach(requests).await.map_err(|status| reason(&status))?
        }
        None => attach_over_network(dialer.as_ref(), address, requests).await?,
    };
    let greeting = inbound.next().await.transpose().map_err(|status| reason(&status))?;
    let Some(pb::AttachResponse { attached: Some(attached), .. }) = greeting else {
        return Err("the node did not confirm the attach request".to_owned());
    };
    let attached = Attached { node: NodeId::new(attached.node), address: address.to_owned() };
    Ok(Up { outbound, inbound, attached })
}

async fn attach_over_network(
    dialer: Option<&Dialer>,
    address: &str,
    requests: ReceiverStream<pb::AttachWithActionsRequest>,
) -> Result<Responses, String> {
    let endpoint = endpoint(address).map_err(|error| error.to_string())?;
    let channel: Channel =
        dialer::connect(&endpoint, dialer).await.map_err(|error| reason(&tonic::Status::from_error(error.into())))?;
    let client = ActionServiceClient::new(channel).max_decoding_message_size(MESSAGE_BYTES_MAX);
    let responses = client.max_encoding_message_size(MESSAGE_BYTES_MAX).attach_with_actions(requests).await;
    let responses = responses.map_err(|status| reason(&status))?.into_inner();
    Ok(responses.map_ok(|response| response.message.unwrap_or_default()).boxed())
}
