//! The operator's commands. Each has a file of its name, with its arguments and a function `run`. `cli` lists them.
//!
//! `catalog`, `consent`, `remote` and `value` are no commands: they hold what several commands share.

pub(crate) mod address;
pub(crate) mod apply;
pub(crate) mod breaks;
pub(crate) mod bundle;
pub(crate) mod catalog;
pub(crate) mod cert;
pub(crate) mod client;
mod consent;
pub(crate) mod doctor;
pub(crate) mod domain;
pub(crate) mod export;
pub(crate) mod fence;
pub(crate) mod file;
pub(crate) mod group;
pub(crate) mod idmap;
pub(crate) mod import;
pub(crate) mod leader;
pub(crate) mod lease;
pub(crate) mod lock;
pub(crate) mod member;
pub(crate) mod node;
pub(crate) mod remote;
pub(crate) mod samba;
pub(crate) mod server;
pub(crate) mod session;
pub(crate) mod setup;
pub(crate) mod share;
pub(crate) mod snapshot;
pub(crate) mod state;
pub(crate) mod status;
pub(crate) mod token;
pub(crate) mod top;
pub(crate) mod upgrade;
pub(crate) mod user;
pub(crate) mod value;
pub(crate) mod watch;
pub(crate) mod web;

use crate::exit::Failure;

/// Runs one command of an operator. It needs no threads of its own.
pub(crate) fn block_on(command: impl Future<Output = Result<(), Failure>>) -> Result<(), Failure> {
    let runtime = tokio::runtime::Builder::new_current_thread().enable_all().build();
    let runtime = runtime.map_err(|error| Failure::Refused(format!("cannot start: {error}")))?;
    let ended = runtime.block_on(command);
    // The name of a host may still be looked up, which nobody waits for any more.
    runtime.shutdown_background();
    ended
}
