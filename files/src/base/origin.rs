//! Where a request comes from, the one check of whether a share lets it in, and the signs that its
//! client leaves for another node.

use std::net::IpAddr;
use std::sync::Arc;

use identity::Token;
use policy::{Protocol, ShareSpec};
use tokio_util::sync::CancellationToken;

use crate::base::budget::Client;

/// The connection that a request has come through.
#[derive(Debug, Clone)]
pub struct Origin {
    /// Its protocol.
    pub protocol: Protocol,
    /// The client's address.
    pub address: IpAddr,
    /// The client's part of the node's budgets.
    pub client: Arc<Client>,
}

impl Origin {
    /// A connection from this address.
    pub fn new(protocol: Protocol, address: IpAddr) -> Origin {
        Origin { protocol, address: address.to_canonical(), client: Client::at(address) }
    }

    /// True if the share's present keys let this user in through this connection.
    ///
    /// The front ends ask for each request, and the file service asks again on each way to a file.
    pub fn may_enter(&self, share: &ShareSpec, token: &Token) -> bool {
        share.lets_in_from(token, self.protocol, self.address)
    }
}

/// Tells a request that its client moves to another node.
#[derive(Debug, Clone)]
pub struct Departure {
    /// Cancelled before the node gives up the address that the request has come to.
    pub of_address: CancellationToken,
    /// Cancelled once the node has let the client go.
    pub of_client: CancellationToken,
}

impl Departure {
    pub(crate) fn has_begun(&self) -> bool {
        self.of_address.is_cancelled() || self.of_client.is_cancelled()
    }
}
