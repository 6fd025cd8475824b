//! Where a request comes from, and the one check of whether a share lets it in.

use std::net::IpAddr;
use std::sync::Arc;

use identity::Token;
use policy::{Protocol, ShareSpec};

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
