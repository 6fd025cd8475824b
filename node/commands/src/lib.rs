//! The operator's commands. Each has a file of its name, with its arguments and a function `run`. `verb` lists them.
//!
//! `catalog`, `consent`, `remote` and `value` are no commands: they hold what several commands share.

#![expect(missing_docs, reason = "only Tenure uses this crate, so a name that says it all needs no comment")]

mod address;
mod apply;
mod audit;
mod backup;
mod breaks;
mod bundle;
mod catalog;
mod cert;
mod change;
mod client;
mod consent;
mod doctor;
mod domain;
mod export;
mod exports;
mod fence;
mod file;
mod group;
mod idmap;
mod import;
mod leader;
mod lease;
mod lock;
mod member;
mod node;
mod remote;
mod samba;
mod server;
mod session;
mod setup;
mod share;
mod snapshot;
mod state;
mod status;
mod token;
mod top;
mod upgrade;
mod user;
mod value;
mod verb;
mod watch;
mod web;

use tenure_common::exit::Failure;

pub use self::verb::{Verb, run};

/// Runs one command of an operator. It needs no threads of its own.
pub fn block_on(command: impl Future<Output = Result<(), Failure>>) -> Result<(), Failure> {
    let runtime = tokio::runtime::Builder::new_current_thread().enable_all().build();
    let runtime = runtime.map_err(|error| Failure::Refused(format!("cannot start: {error}")))?;
    let ended = runtime.block_on(command);
    // The name of a host may still be looked up, which nobody waits for any more.
    runtime.shutdown_background();
    ended
}
