//! The services: each checks what arrives, asks the coordinator, and puts the answer on the wire.

mod admin;
mod attach;
mod changes;
mod files;
mod leases;
mod peers;
mod shares;
mod stopwatch;

pub(crate) use admin::Admin;
pub use admin::{AuditedCommand, Breakage, own_admin_service};
pub(crate) use changes::Changes;
pub(crate) use files::Files;
pub(crate) use leases::Leases;
pub(crate) use peers::{Peers, verb_to};
pub(crate) use shares::Shares;
