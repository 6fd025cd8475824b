//! Runs a command of `[snapshots]`.

use std::time::Duration;

use tenure_catalog::quoted;
use tenure_common::config::SnapshotCommands;

use crate::program;

/// `values` are the name of the snapshot, the name of the share, and its folder.
pub(super) async fn run(words: &[String], values: [&str; 3], limit: Duration) -> Result<(), String> {
    let (_, arguments) = words.split_first().ok_or("the node's configuration names no command for that under [snapshots]")?;
    // The catalog chooses the share's name, and must not turn it into an option or another path.
    if values[1].starts_with(['-', '.']) && arguments.iter().any(|argument| argument.contains("{share}")) {
        return Err(format!("the name {} begins with - or ., so the node passes it to no command", quoted(values[1])));
    }
    let words = words.iter().map(|word| SnapshotCommands::filled(word, values)).collect();
    program::run(words, (limit, "snapshots.timeout")).await.map(drop)
}
