//! Operators select the daemon's log lines with filters such as `tenure::serve=debug`.

use super::tree::{none, sources};

/// An event without `target:` would log under `tenure_daemon`, which such a filter misses.
#[test]
fn each_event_of_the_daemon_names_its_target() {
    let mut events = 0;
    let mut found = Vec::new();
    for source in sources().iter().filter(|source| source.path.starts_with("node/daemon/src/")) {
        for call in ["trace!(", "debug!(", "info!(", "warn!(", "error!(", "event!(", "span!("] {
            for arguments in source.text.split(call).skip(1).map(str::trim_start) {
                events += 1;
                if !arguments.starts_with("target:") || arguments.starts_with("target: \"tenure_") {
                    found.push(format!("{}: {call}{}", source.path, arguments.lines().next().unwrap_or_default()));
                }
            }
        }
    }
    assert!(events > 50, "the test has found only {events} events");
    none("events that need a target, as in `target: \"tenure::serve::backup\"`", &found);
}
