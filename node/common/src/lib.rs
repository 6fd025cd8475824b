//! What the daemon, the operator's commands and the lab have in common.

// Only the program uses this crate. `doc(hidden)` keeps it out of the check of compatibility.
#![doc(hidden)]

pub mod catalog_client;
pub mod catalog_files;
pub mod cluster_id;
pub mod config;
pub mod credentials;
pub mod exit;
pub mod lifeline;
pub mod output;
pub mod pool;
pub mod status;
