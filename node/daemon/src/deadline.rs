//! Ends a node whose orderly stop takes too long.
//!
//! The deadline has a thread and a runtime of its own, because the node's threads may be the ones that hang.

use std::time::Duration;

use tenure_common::exit::Failure;
use tokio::signal::unix::{SignalKind, signal};
use tokio::sync::Notify;

use crate::telemetry::stderr;

/// An orderly stop takes a few seconds. systemd and Kubernetes allow 30 by default.
const STOP_WITHIN: Duration = Duration::from_secs(18);

static STOPPING: Notify = Notify::const_new();

/// From now on, the deadline begins at SIGTERM, at SIGINT, or at a call of [`begin`].
pub(super) fn watch() -> Result<(), Failure> {
    let failed = |error| Failure::Refused(format!("cannot start threads: {error}"));
    let runtime = tokio::runtime::Builder::new_current_thread().enable_io().build().map_err(failed)?;
    let on = |kind| {
        let _own = runtime.enter();
        signal(kind).map_err(failed)
    };
    let (mut terminate, mut interrupt) = (on(SignalKind::terminate())?, on(SignalKind::interrupt())?);
    let end = move || {
        runtime.block_on(async {
            tokio::select! {
                _ = terminate.recv() => {}
                _ = interrupt.recv() => {}
                () = STOPPING.notified() => {}
            }
        });
        std::thread::sleep(STOP_WITHIN);
        stderr::last_line(&format!(
            "tenure: the node has not stopped in order within {STOP_WITHIN:?}, and ends now; a disk may hang"
        ));
        stderr::flush();
        std::process::exit(1);
    };
    std::thread::Builder::new().name("stop-deadline".to_owned()).spawn(end).map(drop).map_err(failed)
}

/// Begins the deadline for a stop that no signal has caused.
pub(super) fn begin() {
    STOPPING.notify_one();
}
