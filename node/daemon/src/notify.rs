//! What systemd is told of a node that it has started with `Type=notify`. Elsewhere nobody listens.

use sd_notify::NotifyState;

/// The node answers: operators and probes, at least, since others of the cluster may still be missing.
pub(super) fn listening() {
    tell(NotifyState::Ready);
}

/// It hands over what it has.
pub(super) fn stopping() {
    tell(NotifyState::Stopping);
}

fn tell(state: NotifyState<'_>) {
    if let Err(error) = sd_notify::notify(&[state]) {
        tracing::warn!(%error, "cannot notify systemd of the node's state");
    }
}
