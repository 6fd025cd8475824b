//! The gRPC API of Tenure: the services of a node and the transport between nodes.
//!
//! A node calls [`serve`] with its coordinator, and gives the coordinator a [`PeerTransport`]. SMB
//! servers and operators' tools link the crate `tenure-sdk`, or generate code from `proto/`.

mod contention;
mod drain_note;
mod events;
mod identity;
pub mod limits;
mod near;
mod peers;
pub mod proto;
mod readiness;
mod server;
mod service;
pub mod status;

pub use contention::{Contended, Contention};
pub use events::{Event, EventKind, Events};
pub use identity::PEER_PROTOCOL;
#[doc(hidden)]
pub use near::HANGS;
pub use near::{ENDANGERS_DATA, NearNames, NearPool, NearShares, NearTable, near_dialer};
pub use peers::{PeerOptions, PeerTransport};
pub use readiness::{Readiness, Ready};
#[doc(hidden)]
pub use server::access::{as_administrator, caller_name, calling_person};
#[doc(hidden)]
pub use server::{
    Activity, Incoming, Listener, ServeError, ServeOptions, caller, for_caller, incoming, serve, serve_connections, serve_with,
};
#[doc(hidden)]
pub use service::own_admin_service;
pub use service::{AuditedCommand, Breakage};
use tenure_sdk::convert;
pub use tenure_sdk::tls::Tls;
pub use tenure_sdk::{Connection, Dialer, Stream, text, tls};
