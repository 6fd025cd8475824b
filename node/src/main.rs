//! The binary `tenure`: a node, the operator's commands, and the demonstration.

mod admin;
mod authority;
mod catalog;
mod catalog_files;
mod cert;
mod cli;
mod config;
mod consent;
mod credentials;
mod exit;
mod generate;
mod lab;
mod output;
mod samba;
mod serve;
mod setup;
mod status;
mod telemetry;
mod user;

use std::ffi::OsStr;
use std::process::ExitCode;

use clap::builder::Resettable;
use clap::{Arg, Command, CommandFactory, FromArgMatches};

use cli::{Cli, Verb};
use exit::Failure;
use lab::{chaos, demo};
use telemetry::stderr;

/// A table of a million leases is millions of small pieces of memory.
#[global_allocator]
static ALLOCATOR: mimalloc::MiMalloc = mimalloc::MiMalloc;

fn main() -> ExitCode {
    let cli = Cli::from_arg_matches(&heed(Cli::command()).get_matches()).unwrap_or_else(|error| error.exit());
    let ended = if matches!(cli.verb, Verb::Serve(_) | Verb::WatchParent { .. } | Verb::PauseParent { .. }) {
        run_unattended(cli.verb)
    } else {
        run(cli.verb).inspect_err(|failure| eprintln!("tenure: {}", output::printable_lines(&failure.to_string())))
    };
    ended.map_or_else(|failure| failure.code(), |()| ExitCode::SUCCESS)
}

/// Runs a node or one of its child processes. They go on, and they end, even if nobody reads their standard error.
fn run_unattended(verb: Verb) -> Result<(), Failure> {
    if let Err(error) = stderr::start() {
        eprintln!("tenure: cannot start threads: {error}");
        return Err(Failure::Refused(error.to_string()));
    }
    serve::end_on_panic();
    let ended = run(verb).inspect_err(|failure| stderr::last_line(&format!("tenure: {failure}")));
    stderr::flush();
    ended
}

/// The command without the variables of the environment that are set to nothing: scripts that start containers leave one out like that.
fn heed(command: Command) -> Command {
    let is_empty = |name: &OsStr| std::env::var_os(name).is_some_and(|value| value.is_empty());
    let said = |argument: Arg| if argument.get_env().is_some_and(is_empty) { argument.env(Resettable::Reset) } else { argument };
    command.mut_args(said).mut_subcommands(heed)
}

/// The variables of the environment that the commands read.
fn variables() -> Vec<String> {
    let command = Cli::command();
    let arguments = command.get_subcommands().flat_map(Command::get_arguments);
    arguments.filter_map(|argument| Some(argument.get_env()?.to_string_lossy().into_owned())).collect()
}

fn run(verb: Verb) -> Result<(), Failure> {
    match verb {
        Verb::Demo(demo) => demo::run(&demo),
        Verb::Chaos(chaos) => chaos::run(&chaos),
        Verb::Init(asked) => setup::init(&asked),
        Verb::Join(asked) => ask(setup::join(&asked)),
        Verb::Restore(asked) => ask(setup::restore(&asked)),
        Verb::Token(remote) => ask(admin::catalog::token(&remote)),
        Verb::Share(verb) => ask(admin::catalog::share(verb)),
        Verb::Group(verb) => ask(admin::catalog::group(verb)),
        Verb::Export(asked) => ask(admin::catalog::export(&asked)),
        Verb::Apply(asked) => ask(admin::catalog::apply(&asked)),
        Verb::Import(verb) => ask(admin::catalog::import(&verb)),
        Verb::Convert(cli::catalog::Convert::Samba(shares)) => ask(samba::convert(&shares, smb::samba::Direction::FromSamba)),
        Verb::Session(verb) => ask(admin::session(&verb)),
        Verb::Serve(serve) => serve::run(*serve, &variables()),
        Verb::Status(asked) => ask(admin::status(&asked)),
        Verb::Doctor(remote) => ask(admin::doctor(&remote)),
        Verb::Upgrade(verb) => ask(admin::upgrade(&verb)),
        Verb::Top(remote) => ask(admin::top(&remote)),
        Verb::Watch(asked) => ask(admin::watch(&asked)),
        Verb::Bundle(asked) => ask(admin::bundle(&asked)),
        Verb::Lease(verb) => ask(admin::lease(&verb)),
        Verb::Break(verb) => ask(admin::breaks(&verb)),
        Verb::Client(verb) => ask(admin::client(&verb)),
        Verb::File(verb) => ask(admin::file(&verb)),
        Verb::Lock(verb) => ask(admin::lock(&verb)),
        Verb::Server(verb) => ask(admin::server(verb)),
        Verb::Address(verb) => ask(admin::address(verb)),
        Verb::Node(verb) => ask(admin::node(&verb)),
        Verb::Fence(verb) => ask(admin::fence::fence(&verb)),
        Verb::Member(verb) => ask(admin::member(&verb)),
        Verb::Leader(verb) => ask(admin::leader(&verb)),
        Verb::State(verb) => ask(admin::state(&verb)),
        Verb::Snapshot(verb) => ask(admin::snapshot(verb)),
        Verb::Cert(verb) => cert::run(&verb),
        Verb::User(verb) => ask(user::run(verb)),
        Verb::Domain(verb) => ask(admin::domain::domain(verb)),
        Verb::Version => output::line(concat!("tenure ", env!("CARGO_PKG_VERSION"))),
        Verb::Completions { shell } => generate::completions(shell),
        Verb::Man { folder } => generate::manual(&folder),
        Verb::WatchParent { parent } => ask(serve::watch_parent(parent)),
        Verb::PauseParent { time } => serve::pause_parent(time.0),
    }
}

/// Runs one command of an operator. It needs no threads of its own.
fn ask(command: impl Future<Output = Result<(), Failure>>) -> Result<(), Failure> {
    let runtime = tokio::runtime::Builder::new_current_thread().enable_all().build();
    let runtime = runtime.map_err(|error| Failure::Refused(format!("cannot start: {error}")))?;
    let ended = runtime.block_on(command);
    // The name of a host may still be looked up, which nobody waits for any more.
    runtime.shutdown_background();
    ended
}
