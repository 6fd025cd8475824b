//! Restarts the node's process if the kernel's CephFS client has calls under way that could land
//! after a fence.
//!
//! With `recover_session=clean`, the kernel makes a new session after an eviction. It then resends
//! its pending deletions, renames and truncations. The kernel drops a pending request only if a
//! fatal signal ends the calling thread. execve(2) ends all other threads in that way, and needs no
//! service manager.

use std::ffi::{CString, OsString};
use std::os::unix::ffi::OsStringExt as _;
use std::path::PathBuf;
use std::time::Duration;

use storage::Storage;
use tenure_common::exit::Failure;
use tenure_sdk::aligned;

use super::FenceNode;
use crate::telemetry::stderr;

const LOOK_EVERY: Duration = Duration::from_millis(200);
/// A call that is older than this counts as stuck. A mount that still reaches Ceph answers sooner.
/// The kernel needs several seconds for a new session, so the restart comes first.
const RETURNS_WITHIN: Duration = Duration::from_secs(1);

impl FenceNode {
    /// Returns when the node has to restart its process, so that no call lands late.
    pub(crate) async fn until_calls_must_end(&self) {
        let Some((_, shares)) = &self.front else { return std::future::pending().await };
        let resends = |volume| {
            let storage = shares.of_volume(volume).and_then(|slot| slot.storage());
            matches!(storage, Some(Storage::Ceph(mount)) if !mount.is_fuse && mount.recovers)
        };
        let mut has_begun = false;
        loop {
            aligned::sleep_until_next(LOOK_EVERY).await;
            has_begun |= shares.has_incarnation();
            let may_be_fenced = has_begun && shares.has_lost_incarnation() || shares.is_suspended();
            if may_be_fenced && shares.oldest_work(resends).is_some_and(|begun| begun.elapsed() >= RETURNS_WITHIN) {
                return;
            }
        }
    }
}

/// Replaces this process by a new one with the same arguments. Returns only if execve(2) fails. The
/// caller then has to end the process.
pub(crate) fn start_anew() -> Failure {
    tracing::warn!(
        "the node may be fenced while calls wait in the kernel's CephFS client; it starts anew, so that they cannot land late"
    );
    stderr::flush();
    // `/proc/self/exe` works after an upgrade has replaced the program's file. It is only the
    // fallback, because it gives the process the name `exe`.
    let program = std::env::current_exe().ok().filter(|path| path.exists()).unwrap_or_else(|| PathBuf::from("/proc/self/exe"));
    let to_c = |text: OsString| CString::new(text.into_vec()).expect("the kernel has passed it as a C string");
    // `Command::exec` would first make SIGPIPE fatal again. Another thread's write to a closed
    // socket would then end the node, and systemd takes that signal for a clean exit.
    let Err(error) = nix::unistd::execv(&to_c(program.into()), &std::env::args_os().map(to_c).collect::<Vec<_>>());
    Failure::Refused(format!("the node cannot start anew: {error}; its service manager should restart it"))
}
