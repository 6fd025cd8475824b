//! The binary `tenure`: a node, the operator's commands, and clusters on one machine.

mod cli;

use std::process::ExitCode;

use cli::{Verb, run};
use tenure_common::exit::Failure;
use tenure_common::output;
use tenure_daemon::telemetry::stderr;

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
    if let Err(error) = tenure_daemon::obey_quotas() {
        eprintln!("tenure: cannot give up CAP_SYS_RESOURCE, so disk quotas will not bind clients: {error}");
    }
    if let Err(error) = stderr::start() {
        eprintln!("tenure: cannot start threads: {error}");
        return Err(Failure::Refused(error.to_string()));
    }
    tenure_daemon::end_on_panic();
    let ended = run(verb).inspect_err(|failure| stderr::last_line(&format!("tenure: {failure}")));
    stderr::flush();
    ended
}
