//! Ctrl-C and its kin, for commands that have something to clear away.

use tenure_common::exit::Failure;
use tokio::signal::unix::{Signal, SignalKind, signal};

/// The calls to end that a command listens for.
pub(crate) struct Interrupts([Signal; 3]);

impl Interrupts {
    /// Listens from now on: none of them ends the process by itself any more.
    pub(crate) fn listen() -> Result<Interrupts, Failure> {
        let listen = |kind| signal(kind).map_err(|error| Failure::Refused(format!("cannot listen for signals: {error}")));
        Ok(Interrupts([listen(SignalKind::interrupt())?, listen(SignalKind::terminate())?, listen(SignalKind::hangup())?]))
    }

    /// Resolves when somebody wants the command to end.
    pub(crate) async fn next(&mut self) {
        let [interrupt, terminate, hangup] = &mut self.0;
        tokio::select! {
            _ = interrupt.recv() => {}
            _ = terminate.recv() => {}
            _ = hangup.recv() => {}
        }
    }
}
