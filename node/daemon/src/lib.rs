//! `tenure serve`: one node, from its configuration to its end.

mod absence;
pub mod args;
mod backup;
mod broken;
mod catalog;
mod check;
mod chronicle;
mod clients;
mod deadline;
mod enrolment;
mod fencing;
mod folder;
mod forming;
mod guesses;
mod http;
mod huge_pages;
mod joining;
mod life;
mod lifeline;
mod lobby;
mod meeting;
mod member_note;
mod memory;
mod notify;
mod own_survey;
mod program;
mod reload;
mod security;
mod share_snapshots;
mod smb;
mod tasks;
pub mod telemetry;
mod watcher;
mod web;
mod web_admin;

use std::backtrace::{Backtrace, BacktraceStatus};
use std::time::Duration;

use rustix::process::{Resource, Rlimit, getrlimit, setrlimit};
use tenure_common::config::{Config, suspicious_variables};
use tenure_common::exit::Failure;
use tenure_common::output;

use self::args::Serve;
use crate::telemetry::stderr;

pub use broken::pause_parent;
pub use watcher::watch_parent;

/// Below this limit of open files, a single session cannot have as many opens as the default limits allow.
const OPEN_FILES_ADVISED: u64 = 32_768;

/// How long a node that has stopped waits for tasks that still run.
const TASKS_END_WITHIN: Duration = Duration::from_millis(500);

/// Runs a node until it is told to stop or cannot go on.
/// `variables` are those of the environment that any command reads.
pub fn run(serve: Serve, variables: &[String]) -> Result<(), Failure> {
    if serve.check {
        return check::run(serve);
    }
    if !serve.print_config {
        memory::fit_into_limit()?;
    }
    let config = Config::load(serve.config.as_deref(), serve.overrides)?;
    if serve.print_config {
        return output::line(config.to_toml().trim_end());
    }
    let runtime = tokio::runtime::Runtime::new().map_err(|error| Failure::Refused(format!("cannot start threads: {error}")))?;
    program::start_launcher();
    let ended = runtime.block_on(async {
        tokio::spawn(huge_pages::off_until_large());
        // It ends before the runtime does, which it sends the last of its traces through.
        let _telemetry = telemetry::start(&config)?;
        raise_limit_of_open_files();
        warn_of_variables(variables);
        life::live((config, serve.config), serve.lifeline, serve.peer_addresses).await
    });
    // Ending the tasks closes their ports and files. The exit would not, while Linux keeps the process for a file system that hangs.
    runtime.shutdown_timeout(TASKS_END_WITHIN);
    ended
}

/// Makes a panic on any thread end the process, because a partly failed node must not go on. There
/// are two exceptions. On the checkpoint thread, sled panics on some damaged files; the node then
/// rebuilds the table from the snapshot and the log. A panic in a share's background work ends only
/// that work.
pub fn end_on_panic() {
    std::panic::set_hook(Box::new(|panic| {
        let (thread, backtrace) = (std::thread::current(), Backtrace::capture());
        let backtrace = if backtrace.status() == BacktraceStatus::Captured { format!("\n{backtrace}") } else { String::new() };
        stderr::last_line(&format!("thread '{}' {panic}{backtrace}", thread.name().unwrap_or("<unnamed>")));
        if thread.name() != Some(raft::store::CHECKPOINT_THREAD) && !storage::is_panic_contained() {
            stderr::flush();
            std::process::abort();
        }
    }));
}

/// Raises the soft limit to the hard one. The usual 1,024 exist for programs that call select(2). The watcher inherits the new limit.
fn raise_limit_of_open_files() {
    let hard = getrlimit(Resource::Nofile).maximum;
    if let Err(error) = setrlimit(Resource::Nofile, Rlimit { current: hard, maximum: hard }) {
        tracing::warn!(%error, "the node cannot raise its limit of open files");
    }
    if let Some(limit) = getrlimit(Resource::Nofile).current.filter(|limit| *limit < OPEN_FILES_ADVISED) {
        tracing::info!(limit, "the limit of open files is low for a file server; LimitNOFILE or ulimit -Hn raises it");
    }
}

/// Says which variables of the environment look like misspelt ones of ours.
fn warn_of_variables(known: &[String]) {
    for (name, near) in suspicious_variables(known, std::env::vars_os().filter_map(|(name, _)| name.into_string().ok())) {
        tracing::warn!("ignoring the unknown environment variable {name}; did you mean {near}?");
    }
}

/// Gives up the capability with which root writes beyond disk quotas. Each thread has its own capabilities, so this comes before the first is started.
pub fn obey_quotas() -> rustix::io::Result<()> {
    let mut own = rustix::thread::capabilities(None)?;
    if !own.effective.contains(rustix::thread::CapabilitySet::SYS_RESOURCE) {
        return Ok(());
    }
    own.effective.remove(rustix::thread::CapabilitySet::SYS_RESOURCE);
    rustix::thread::set_capabilities(None, own)
}
