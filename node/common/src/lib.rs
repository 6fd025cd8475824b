//! What the daemon, the operator's commands and the lab have in common.

#![expect(
    missing_docs,
    clippy::missing_panics_doc,
    reason = "only Tenure uses this crate, so a name that says it all needs no comment"
)]

pub mod catalog_backup;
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
