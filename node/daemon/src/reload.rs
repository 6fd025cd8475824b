//! SIGHUP: what a node reads again by itself every few seconds, it reads at once.

use identity::auth::Users;
use rpc::Tls;
use tenure_common::exit::Failure;
use tokio::signal::unix::{SignalKind, signal};

/// Heeds the signal from now on, for as long as the process runs.
pub(super) fn on_hangup(tls: Option<Tls>, users: Option<Users>) -> Result<(), Failure> {
    let hangup = signal(SignalKind::hangup());
    let mut hangup = hangup.map_err(|error| Failure::Refused(format!("cannot listen for signals: {error}")))?;
    tokio::spawn(async move {
        while hangup.recv().await.is_some() {
            tracing::info!("SIGHUP: reloading certificates and users; a changed configuration needs a restart");
            if let Some(tls) = &tls {
                tls.look_now();
            }
            if let Some(users) = &users {
                users.look_now();
            }
        }
    });
    Ok(())
}
