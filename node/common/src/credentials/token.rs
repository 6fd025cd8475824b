//! Join tokens, and the messages between `tenure init`, `tenure join` and the nodes.

use std::time::Duration;

use base64::prelude::{BASE64_URL_SAFE_NO_PAD, Engine as _};
use serde::{Deserialize, Serialize};
use sha2::{Digest as _, Sha256};
use tenure_catalog::authority::{Authority, der};
use tenure_catalog::{Kind, Record, hex, key};

/// How long a token works.
pub const LASTS: Duration = Duration::from_secs(60 * 60);
/// In the first node's `tls` folder: a [`Founding`] as JSON. The node moves it into the catalog.
pub const FOUNDING_FILE: &str = "founding.json";
const PREFIX: &str = "tenure1-";

/// Lets one machine join, and lets that machine verify the cluster.
pub struct Token {
    pub secret: [u8; 16],
    /// SHA-256 of the authority's certificate in DER.
    authority: [u8; 32],
    /// The node that has made it.
    pub address: String,
}

/// The data that `tenure init` leaves for the node that it has set up.
#[derive(Serialize, Deserialize)]
pub struct Founding {
    pub authority: Authority,
    /// How long the certificates of nodes last.
    pub lifetime_seconds: u64,
    /// The hash of the first token, and when that ends in seconds since 1970.
    pub token: (String, u64),
    #[serde(default)]
    pub node_user: NodeUser,
}

/// The user as whom a cluster's nodes run.
#[derive(Debug, Clone, Default, Serialize, Deserialize)]
pub struct NodeUser {
    /// The uid of the user `tenure`. None leaves it as each machine has it.
    pub uid: Option<u32>,
    /// The items of the key `node_privileges`.
    pub privileges: Vec<String>,
}

impl NodeUser {
    /// The privilege to run as root, which all others need too.
    pub const UNIX: &str = "unix";

    /// Reads the keys of the server's record.
    pub fn of(server: &Record) -> NodeUser {
        let mut privileges = server.list(key::NODE_PRIVILEGES).to_vec();
        if !privileges.is_empty() && !privileges.iter().any(|item| item == NodeUser::UNIX) {
            privileges.insert(0, NodeUser::UNIX.to_owned());
        }
        NodeUser { uid: server.parsed(key::NODE_UID), privileges }
    }

    /// Writes those keys.
    pub fn write_to(&self, server: &mut Record) {
        server.set_list(key::NODE_UID, self.uid.iter().map(u32::to_string).collect());
        server.set_list(key::NODE_PRIVILEGES, self.privileges.clone());
    }
}

/// A newcomer's request.
#[derive(Serialize, Deserialize)]
pub struct JoinRequest {
    pub secret: [u8; 16],
    /// Its public key, as a SubjectPublicKeyInfo in DER.
    pub key: Vec<u8>,
    /// Where its node will listen.
    pub address: String,
}

/// The cluster's answer.
#[derive(Debug, Serialize, Deserialize)]
pub enum JoinResponse {
    Admitted(Admission),
    Refused(String),
    /// The newcomer may repeat its request.
    Unavailable(String),
}

/// All that a newcomer needs for its configuration.
#[derive(Debug, Serialize, Deserialize)]
pub struct Admission {
    pub cluster: String,
    pub node: u64,
    /// The certificates in PEM.
    pub authority: String,
    pub certificate: String,
    /// The addresses of the members.
    pub members: Vec<String>,
    /// The key `restore_id` of the configuration.
    #[serde(default)]
    pub restore_id: Option<std::num::NonZeroU32>,
    #[serde(default)]
    pub node_user: NodeUser,
}

impl Token {
    pub fn new(authority: &Authority, address: String) -> Token {
        Token { secret: rand::random(), authority: Sha256::digest(der(&authority.certificate)).into(), address }
    }

    /// Reads a token, also one that a mail program has broken into lines.
    pub fn parse(text: &str) -> Option<Token> {
        let text: String = text.trim_start_matches('\u{feff}').split_whitespace().collect();
        let bytes = BASE64_URL_SAFE_NO_PAD.decode(text.strip_prefix(PREFIX)?).ok()?;
        let (secret, rest) = bytes.split_first_chunk()?;
        let (authority, address) = rest.split_first_chunk()?;
        let address = String::from_utf8(address.to_vec()).ok().filter(|address| crate::config::is_address(address))?;
        Some(Token { secret: *secret, authority: *authority, address })
    }

    pub fn text(&self) -> String {
        PREFIX.to_owned() + &BASE64_URL_SAFE_NO_PAD.encode([&self.secret[..], &self.authority, self.address.as_bytes()].concat())
    }

    /// A test for the authority's certificate in DER.
    pub fn is_authority(&self) -> impl Fn(&[u8]) -> bool + use<> {
        let expected = self.authority;
        move |certificate| Sha256::digest(certificate)[..] == expected
    }
}

/// The hash by which the catalog knows a token's secret, or a newcomer's key.
pub fn hash(bytes: &[u8]) -> String {
    hex(&Sha256::digest(bytes))
}

/// The record of an unused token.
pub fn record(hash: &str, until: u64) -> Record {
    Record::new(Kind::Token, hash).with("until", until)
}
