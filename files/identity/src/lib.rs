//! Who a client is: logons with NTLM and Kerberos, the file of users, the domain, and SIDs.

#![expect(missing_docs, reason = "only Tenure uses this crate, so a name that says it all needs no comment")]

pub mod auth;
pub mod domain;
pub mod fuzz;
pub mod ndr;
pub mod sid;
mod token;
pub mod unix;

pub use sid::Sid;
pub use token::Token;

/// The accounts that a server knows.
#[derive(Debug, Clone, Copy)]
pub struct Accounts<'a> {
    /// The names of the server, which is the domain of the users in the file.
    pub names: &'a auth::ServerNames,
    /// The users in the file.
    pub users: &'a auth::Users,
    /// The domain in the configuration of the server.
    pub domain: Option<&'a domain::Domain>,
}

impl Accounts<'_> {
    /// The domain that counts: that of the users' [directory](auth::Directory), or else the configured one.
    pub fn domain(&self) -> Option<domain::Domain> {
        self.users.domain().or_else(|| self.domain.cloned())
    }
}
