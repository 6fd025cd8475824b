//! The front end for SMB 2.0.2 to 3.1.1. It serves folders to SMB clients, and the lease table
//! makes every decision about caching and sharing.
//!
//! A request passes down through these modules. Each imports only those below it.
//!
//! | module | purpose |
//! | --- | --- |
//! | `server`, `accept` | start, stop and listeners |
//! | `dispatch` | reads frames, and passes the requests of a compound to their handlers |
//! | `handler` | one file for each SMB command, which decodes it, calls the file service and encodes the result |
//! | `request` | one request: its session, its signature, its response, and STATUS_PENDING |
//! | `life` | the connections and sessions of one incarnation, and the breaks and changes of the catalog that reach them |
//! | `session`, `open`, `connection` | the state that MS-SMB2 keeps for each |
//! | `dcerpc` | pipes and the witness |
//! | `tcp`, `ntstatus`, `config`, `limits` | TCP timers, the service's errors as NTSTATUS, settings and limits |

mod accept;
mod admission;
mod buffers;
pub mod client;
mod clients;
mod config;
mod connection;
mod dcerpc;
mod dispatch;
#[cfg(any(test, feature = "fuzzing"))]
pub mod fuzz;
mod handler;
mod life;
mod limits;
mod ntstatus;
mod open;
mod request;
mod server;
mod server_identity;
mod session;
mod tcp;

pub use clients::{Clients, DIALECT_NAMES};
pub use config::Config;
pub use limits::{Limits, Refusal, UNREACHABLE_MAX, UNREACHABLE_MIN};
pub use server::{Figures, Served, SmbServer, StartError};
use smb_wire::{crypto, inbound, wire};
