//! The command line of the program. It joins the daemon, the operator's commands and the lab.

mod generate;
mod help;

use std::ffi::OsStr;
use std::path::PathBuf;

use clap::builder::Resettable;
use clap::{Arg, Command, CommandFactory, FromArgMatches, Parser, Subcommand};
use tenure_commands::block_on;
use tenure_common::config::Period;
use tenure_common::exit::Failure;
use tenure_common::output;
use tenure_daemon::args::Serve;
use tenure_lab::chaos;
use tenure_lab::chaos::args::Chaos;
use tenure_lab::demo::{self, Demo};

/// Tenure: a clustered SMB and NFS file server whose clients keep their open files when a node dies
#[derive(Debug, Parser)]
#[command(name = "tenure", version, long_version = LONG_VERSION, max_term_width = 110, after_help = EXIT_CODES)]
pub(crate) struct Cli {
    /// What to do
    #[command(subcommand)]
    pub(crate) verb: Verb,
}

const LONG_VERSION: &str = concat!(env!("CARGO_PKG_VERSION"), " (commit ", env!("TENURE_BUILT_FROM"), ")");

const EXIT_CODES: &str = "\
Exit codes: 0 done, 1 refused or failed, 2 wrong use or configuration, 3 the cluster or a node could not be reached in time.";

/// What the binary can do.
#[derive(Debug, Subcommand)]
pub(crate) enum Verb {
    /// Start three nodes on this machine, and watch a file copy survive the loss of one
    Demo(Demo),
    /// Inject faults into a test cluster on this machine, and check that no client lost anything
    Chaos(Chaos),
    /// Run a node
    Serve(Box<Serve>),
    #[command(flatten)]
    Operator(tenure_commands::Verb),
    /// Print the version
    Version,
    /// Print a shell completion script
    Completions {
        /// The shell
        #[arg(ignore_case = true)]
        shell: clap_complete::Shell,
    },
    /// Write the manual pages
    Man {
        /// An existing folder to write them to
        #[arg(value_name = "FOLDER")]
        folder: PathBuf,
    },
    /// Report the death of the node that started this process
    #[command(hide = true)]
    WatchParent {
        /// The node's PID
        parent: u32,
    },
    /// Pause the parent process for a while
    #[command(hide = true)]
    PauseParent {
        /// For how long
        time: Period,
    },
}

/// Reads the arguments of this process. It exits if they are wrong, or ask for help.
pub(crate) fn parse() -> Verb {
    Cli::from_arg_matches(&heed(help::by_task(Cli::command())).get_matches()).unwrap_or_else(|error| error.exit()).verb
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

/// Runs the command to its end.
pub(crate) fn run(verb: Verb) -> Result<(), Failure> {
    match verb {
        Verb::Demo(demo) => demo::run(&demo),
        Verb::Chaos(chaos) => chaos::run(&chaos),
        Verb::Serve(serve) => tenure_daemon::run(*serve, &variables()),
        Verb::Operator(verb) => tenure_commands::run(verb),
        Verb::Version => output::line(&format!("tenure {LONG_VERSION}")),
        Verb::Completions { shell } => generate::completions(shell),
        Verb::Man { folder } => generate::manual(&folder),
        Verb::WatchParent { parent } => block_on(tenure_daemon::watch_parent(parent)),
        Verb::PauseParent { time } => tenure_daemon::pause_parent(time.0),
    }
}

#[cfg(test)]
mod tests;
