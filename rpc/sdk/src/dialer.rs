//! Connections to nodes that are made otherwise than over plain TCP: with TLS, within one process, or in a simulation.

use std::fmt;
use std::io;
use std::net::SocketAddr;
use std::sync::Arc;

use futures::future::BoxFuture;
use hyper_util::rt::TokioIo;
use lease::NodeId;
use tokio::io::{AsyncRead, AsyncWrite};
use tonic::codegen::http::uri::Authority;
use tonic::transport::{Channel, Endpoint, Error, Uri};
use tower::{Service, service_fn};

use crate::near::NearNode;

/// What bytes go through.
pub trait Stream: AsyncRead + AsyncWrite + Send + Unpin {}

impl<T: AsyncRead + AsyncWrite + Send + Unpin> Stream for T {}

/// A connection of whatever kind.
pub type Connection = Box<dyn Stream>;

type Dial = dyn Fn(&str, Option<NodeId>) -> BoxFuture<'static, io::Result<Connection>> + Send + Sync;

/// Makes the connections to nodes, in place of plain TCP.
#[derive(Clone)]
pub struct Dialer {
    /// None for plain TCP.
    dial: Option<Arc<Dial>>,
    near: Option<NearNode>,
}

impl fmt::Debug for Dialer {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("Dialer").finish_non_exhaustive()
    }
}

impl Dialer {
    /// Makes them with this function, which is given the address of the node as `host:port`, and which node has to be there if only one will do.
    pub fn new(
        dial: impl Fn(&str, Option<NodeId>) -> BoxFuture<'static, io::Result<Connection>> + Send + Sync + 'static,
    ) -> Dialer {
        Dialer { dial: Some(Arc::new(dial)), near: None }
    }

    /// For an SMB server that runs in the same process as this node: it needs no connection to that. Those to others are made by `others`, or over plain
    /// TCP.
    #[doc(hidden)]
    pub fn beside(node: NearNode, others: Option<Dialer>) -> Dialer {
        Dialer { dial: others.and_then(|others| others.dial), near: Some(node) }
    }

    /// The node at this address, if it runs in this process.
    pub(crate) fn near(&self, address: &str) -> Option<&NearNode> {
        self.near.as_ref().filter(|node| node.is_at(address))
    }

    /// A channel to whatever node is there, which connects when it is first used.
    pub fn connect_lazy(&self, endpoint: &Endpoint) -> Channel {
        match dial_for(endpoint, Some(self)) {
            None => endpoint.connect_lazy(),
            Some(dial) => endpoint.connect_with_connector_lazy(connector(dial, None)),
        }
    }
}

/// None for plain TCP to an IP address, which tonic does itself.
fn dial_for(endpoint: &Endpoint, dialer: Option<&Dialer>) -> Option<Arc<Dial>> {
    let by_name: Arc<Dial> = Arc::new(|address, _| {
        let address = address.to_owned();
        Box::pin(async move { Ok(Box::new(crate::resolve::connect(&address).await?) as Connection) })
    });
    let is_name = |address: &&Authority| address.port().is_some() && address.as_str().parse::<SocketAddr>().is_err();
    dialer.and_then(|dialer| dialer.dial.clone()).or(endpoint.uri().authority().filter(is_name).map(|_| by_name))
}

fn connector(
    dial: Arc<Dial>,
    node: Option<NodeId>,
) -> impl Service<Uri, Response = TokioIo<Connection>, Error = io::Error, Future: Send> + Send + use<> {
    service_fn(move |to: Uri| {
        let connection = dial(to.authority().map_or("", |address| address.as_str()), node);
        async move { connection.await.map(TokioIo::new) }
    })
}

/// Connects to any node: over plain TCP, unless there is a dialer.
pub(crate) async fn connect(endpoint: &Endpoint, dialer: Option<&Dialer>) -> Result<Channel, Error> {
    match dial_for(endpoint, dialer) {
        None => endpoint.connect().await,
        Some(dial) => endpoint.connect_with_connector(connector(dial, None)).await,
    }
}

/// The same to this node when the connection is first used.
pub fn connect_lazy(endpoint: &Endpoint, dialer: Option<&Dialer>, node: NodeId) -> Channel {
    match dial_for(endpoint, dialer) {
        None => endpoint.connect_lazy(),
        Some(dial) => endpoint.connect_with_connector_lazy(connector(dial, Some(node))),
    }
}
