//! Where a request comes from, and the one check of whether a share lets it in.

use std::net::IpAddr;
use std::sync::Arc;

use identity::Token;

use super::ShareSpec;
use crate::budget::Client;

/// The protocol of a request.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Protocol {
    /// The client has proven its user, or is a guest.
    Smb,
    /// The client's address lets it in. The front end checks the share's `nfs_security`.
    Nfs,
}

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
}

impl ShareSpec {
    /// True if the share's present keys let this user in through this connection.
    ///
    /// The front ends ask for each request, and the file service asks again on each way to a file.
    pub fn lets_in(&self, token: &Token, origin: &Origin) -> bool {
        self.lets_in_from(token, origin.protocol, origin.address)
    }

    /// Like [`lets_in`](Self::lets_in), for the plan of a change, which has no connection.
    pub fn lets_in_from(&self, token: &Token, protocol: Protocol, address: IpAddr) -> bool {
        match protocol {
            Protocol::Smb => self.admits(token) && self.admits_host(Some(address)),
            Protocol::Nfs => self.exports_to(address) && self.lists_admit(token),
        }
    }
}
