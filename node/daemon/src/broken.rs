//! The node breaks itself when an operator wants to see whether the cluster holds: `tenure chaos --attach`.

use std::process::Stdio;
use std::time::Duration;

use rpc::Breakage;
use rustix::process::{Signal, getpid, getppid, kill_process};
use tenure_common::config::{Config, Period};
use tenure_common::exit::Failure;
use tokio::process::Command;
use tokio::sync::mpsc;
use tokio_util::sync::CancellationToken;

/// How long the operator has to get his answer.
const ANSWERED_AFTER: Duration = Duration::from_millis(50);

/// Where operators ask for it, if the configuration consents; and what is cancelled when the node is to stop and be started again.
pub(super) fn consented(config: &Config) -> (Option<mpsc::Sender<Breakage>>, CancellationToken) {
    let again = CancellationToken::new();
    if !config.chaos_may_break_this_node {
        return (None, again);
    }
    tracing::warn!("operators may kill, restart and pause this node: chaos_may_break_this_node is set");
    let (breaker, asked) = mpsc::channel(1);
    tokio::spawn(obey(asked, again.clone()));
    (Some(breaker), again)
}

async fn obey(mut asked: mpsc::Receiver<Breakage>, again: CancellationToken) {
    while let Some(breakage) = asked.recv().await {
        tokio::time::sleep(ANSWERED_AFTER).await;
        match breakage {
            Breakage::Kill => {
                kill_process(getpid(), Signal::KILL).ok();
                // The first process of a container is spared.
                std::process::abort();
            }
            Breakage::Restart => again.cancel(),
            Breakage::Pause(time) => {
                // This program, even if another has been installed in its place.
                let mut other = Command::new("/proc/self/exe");
                other.arg("pause-parent").arg(Period(time).to_string()).stdin(Stdio::null());
                if let Err(error) = other.status().await {
                    tracing::warn!("cannot start the helper process that pauses and resumes this node: {error}");
                }
            }
        }
    }
}

/// Has the process that started this one stand still for a while: it could not wake itself.
pub fn pause_parent(time: Duration) -> Result<(), Failure> {
    let parent = getppid().ok_or_else(|| Failure::Refused("there is no parent process to pause".to_owned()))?;
    let send = |signal| kill_process(parent, signal).map_err(|error| Failure::Refused(format!("cannot pause a node: {error}")));
    send(Signal::STOP)?;
    std::thread::sleep(time);
    send(Signal::CONT)
}
