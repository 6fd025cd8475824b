//! The binary `tenure`: a node (`serve`), the operator's commands (`commands`), and clusters on one machine (`lab`).

mod catalog_files;
mod cli;
mod commands;
mod config;
mod credentials;
mod exit;
mod lab;
mod output;
mod serve;
mod status;
mod telemetry;

use std::process::ExitCode;

use cli::{Verb, run};
use exit::Failure;
use telemetry::stderr;

/// A table of a million leases is millions of small pieces of memory.
#[global_allocator]
static ALLOCATOR: mimalloc::MiMalloc = mimalloc::MiMalloc;

fn main() -> ExitCode {
    let verb = cli::parse();
    let ended = if matches!(verb, Verb::Serve(_) | Verb::WatchParent { .. } | Verb::PauseParent { .. }) {
        run_unattended(verb)
    } else {
        run(verb).inspect_err(|failure| eprintln!("tenure: {}", output::printable_lines(&failure.to_string())))
    };
    ended.map_or_else(|failure| failure.code(), |()| ExitCode::SUCCESS)
}

/// Runs a node or one of its child processes. They go on, and they end, even if nobody reads their standard error.
fn run_unattended(verb: Verb) -> Result<(), Failure> {
    if let Err(error) = serve::obey_quotas() {
        eprintln!("tenure: cannot give up CAP_SYS_RESOURCE, so disk quotas will not bind clients: {error}");
    }
    if let Err(error) = stderr::start() {
        eprintln!("tenure: cannot start threads: {error}");
        return Err(Failure::Refused(error.to_string()));
    }
    serve::end_on_panic();
    let ended = run(verb).inspect_err(|failure| stderr::last_line(&format!("tenure: {failure}")));
    stderr::flush();
    ended
}
