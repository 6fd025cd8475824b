//! What is made from the command line itself: completions and manual pages.

use std::path::Path;

use clap::CommandFactory as _;
use clap_complete::Shell;
use tenure_common::exit::Failure;
use tenure_common::output::line;

use crate::cli::Cli;

/// Prints what makes a shell complete commands.
pub(crate) fn completions(shell: Shell) -> Result<(), Failure> {
    let mut text = Vec::new();
    clap_complete::generate(shell, &mut Cli::command(), "tenure", &mut text);
    line(String::from_utf8_lossy(&text).trim_end())
}

/// Writes a manual page for each command into a folder, and makes that if need be.
pub(crate) fn manual(folder: &Path) -> Result<(), Failure> {
    std::fs::create_dir_all(folder)
        .and_then(|()| clap_mangen::generate_to(Cli::command(), folder))
        .map_err(|error| Failure::Refused(format!("cannot write manual pages to {}: {error}", folder.display())))
}
