//! Asking a person before something is taken from clients.

use std::fs::File;
use std::io::{BufRead, BufReader, IsTerminal, Write};

use clap::Args;
use tenure_common::exit::Failure;

/// The controlling terminal of the process.
const TERMINAL: &str = "/dev/tty";

/// Whether it is meant, and why.
#[derive(Debug, Clone, Args)]
pub(crate) struct Consent {
    /// Do not ask for confirmation; required without a terminal
    #[arg(long, short)]
    pub(crate) yes: bool,
    /// The reason, for the audit log
    #[arg(long, value_name = "TEXT", default_value = "")]
    pub(crate) reason: String,
}

/// Says what will happen and asks whether it is meant, unless it was said so already.
///
/// # Errors
///
/// Wrong use where nobody can be asked; refused by who was asked.
pub(crate) fn confirmed(consent: &Consent, what: &str) -> Result<(), Failure> {
    if consent.yes {
        return Ok(());
    }
    if !has_terminal() {
        return Err(Failure::Usage(format!("{what} There is no terminal to ask for confirmation: pass --yes to confirm")));
    }
    ask(what)
}

/// True if a person can be asked.
pub(crate) fn has_terminal() -> bool {
    std::io::stdin().is_terminal() && std::io::stderr().is_terminal()
}

/// True if a person can be asked although standard input has the command's data.
pub(crate) fn has_terminal_beside_input() -> bool {
    std::io::stderr().is_terminal() && File::open(TERMINAL).is_ok()
}

fn read_answer(answer: &mut String) -> std::io::Result<usize> {
    let input = std::io::stdin();
    if input.is_terminal() { input.lock().read_line(answer) } else { BufReader::new(File::open(TERMINAL)?).read_line(answer) }
}

/// Says what will happen, and fails unless the person at the terminal agrees.
pub(crate) fn ask(what: &str) -> Result<(), Failure> {
    let mut answer = String::new();
    let space = if what.ends_with('\n') { "" } else { " " };
    let asked = write!(std::io::stderr().lock(), "{what}{space}Go on? [y/N] ").and_then(|()| read_answer(&mut answer));
    asked.map_err(|error| Failure::Refused(format!("cannot ask for confirmation: {error}")))?;
    if is_yes(&answer) { Ok(()) } else { Err(Failure::Refused("nothing was done".to_owned())) }
}

fn is_yes(answer: &str) -> bool {
    matches!(answer.trim().to_ascii_lowercase().as_str(), "y" | "yes")
}

#[cfg(test)]
#[path = "consent_tests.rs"]
mod tests;
