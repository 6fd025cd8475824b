//! Runs a command of `[snapshots]`, without a shell and with a time limit.

use std::process::Stdio;
use std::time::Duration;

use rustix::process::{Pid, Signal, kill_process_group};
use tokio::io::AsyncReadExt as _;
use tokio::process::Command;

use crate::catalog::quoted;
use crate::config::{Period, SnapshotCommands};
use crate::output::printable;

/// The bytes of its error output that an operator gets.
const SHOWN_BYTES: u64 = 1000;

/// `values` are the name of the snapshot, the name of the share, and its folder.
pub(super) async fn run(words: &[String], values: [&str; 3], limit: Duration) -> Result<(), String> {
    let (program, arguments) = words.split_first().ok_or("the node's configuration names no command for that under [snapshots]")?;
    // The catalog chooses the share's name, and must not turn it into an option or another path.
    if values[1].starts_with(['-', '.']) && arguments.iter().any(|argument| argument.contains("{share}")) {
        return Err(format!("the name {} begins with - or ., so the node passes it to no command", quoted(values[1])));
    }
    let mut command = Command::new(program);
    command.args(arguments.iter().map(|argument| SnapshotCommands::filled(argument, values)));
    command.stdin(Stdio::null()).stdout(Stdio::null()).stderr(Stdio::piped()).process_group(0).kill_on_drop(true);
    let mut child = command.spawn().map_err(|error| format!("cannot start {program}: {error}"))?;
    let (group, mut errors, mut said) =
        (child.id().and_then(|id| Pid::from_raw(id.cast_signed())), child.stderr.take(), Vec::new());
    let listen = async {
        if let Some(errors) = &mut errors {
            errors.take(SHOWN_BYTES).read_to_end(&mut said).await?;
            tokio::io::copy(errors, &mut tokio::io::sink()).await?;
        }
        std::future::pending().await
    };
    // A program that it has left running may keep the pipe open, so only its own end counts.
    let ended = tokio::time::timeout(limit, async {
        tokio::select! {
            biased;
            failed = listen => failed,
            status = child.wait() => status,
        }
    });
    match ended.await {
        Ok(Ok(status)) if status.success() => Ok(()),
        Ok(Ok(status)) => Err(format!("{program} has failed ({status}): {}", printable(String::from_utf8_lossy(&said).trim()))),
        Ok(Err(error)) => Err(format!("cannot wait for {program}: {error}")),
        Err(_) => {
            let killed = group.map_or(Ok(()), |group| kill_process_group(group, Signal::KILL));
            let fate = killed.map_or_else(|errno| format!("cannot be killed: {errno}"), |()| "was killed".to_owned());
            Err(format!("{program} has not ended within snapshots.timeout ({}), and {fate}", Period(limit)))
        }
    }
}
