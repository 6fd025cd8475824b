//! The SMB 2.1 to 3.1.1 front end: a directory served to SMB clients, every decision about caching and sharing made by the lease table.

mod accept;
pub mod auth;
mod budget;
mod buffers;
pub mod client;
mod config;
mod connection;
pub mod crypto;
mod dcerpc;
pub mod domain;
pub mod files;
mod find;
#[cfg(any(test, feature = "fuzzing"))]
#[doc(hidden)]
pub mod fuzz;
mod handler;
mod identity;
pub mod inbound;
mod life;
mod limits;
mod notify;
mod ntstatus;
mod open;
mod own_node;
mod places;
pub mod pool;
mod security;
mod server;
mod session;
mod share;
mod shares;
pub mod wire;

pub use budget::descriptor_refusals;
pub use config::{Config, ShareConfig};
pub use limits::{Limits, Refusal, UNREACHABLE_MAX, UNREACHABLE_MIN};
pub use server::{Figures, Served, SmbServer, StartError};
pub use shares::Shares;
