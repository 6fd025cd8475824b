//! Switches one thread to a user's uid and groups for a single call. The node has to be root.

use std::sync::{LazyLock, Once};

use rustix::io::Errno;
use rustix::process::{DumpableBehavior, Gid, dumpable_behavior, getgroups, set_dumpable_behavior};
use rustix::thread::set_thread_groups;

use crate::base::sys::{setfsgid, setfsuid};

/// The uid and groups that the kernel checks, and gives to new files (setfsuid(2)).
#[derive(Debug)]
pub(crate) struct FileIds {
    pub(crate) uid: u32,
    pub(crate) gid: u32,
    pub(crate) groups: Vec<Gid>,
}

impl FileIds {
    /// Runs `call` with these ids. None if the thread cannot take them; `call` does not run then.
    pub(crate) fn run<T>(&self, call: impl FnOnce() -> T) -> Option<T> {
        keeping_core_dumps(|| {
            let _former_ids = self.take().map_err(warn_once).ok()?;
            Some(call())
        })
    }

    /// Gives this thread these ids, until the result is dropped.
    fn take(&self) -> rustix::io::Result<FormerIds> {
        let groups = getgroups()?;
        set_thread_groups(&self.groups)?;
        let gid = setfsgid(self.gid);
        let uid = setfsuid(self.uid);
        let former = FormerIds(FileIds { uid, gid, groups });
        // `setfsuid` reports no error. Only a second call shows whether the first has worked.
        if setfsuid(self.uid) == self.uid { Ok(former) } else { Err(Errno::PERM) }
    }
}

/// This guard restores a thread's ids even after a panic, because requests share the thread.
struct FormerIds(FileIds);

impl Drop for FormerIds {
    fn drop(&mut self) {
        setfsuid(self.0.uid);
        setfsgid(self.0.gid);
        if let Err(error) = set_thread_groups(&self.0.groups) {
            // A warning is enough. The thread is root again, so the user's groups add no right.
            tracing::warn!(%error, "a thread cannot take its own groups again");
        }
    }
}

fn warn_once(error: Errno) {
    static WARNING: Once = Once::new();
    WARNING.call_once(|| {
        tracing::warn!(
            %error,
            "the node cannot make files with a user's ids, so it has to sync each new file on CephFS; \
             it needs CAP_SETUID and CAP_SETGID: run tenure node privileges unix on its \
             machine, or give its container these capabilities"
        );
    });
}

/// Runs `work`, which changes the ids of a thread. Linux then turns core dumps off for the whole
/// process, so this function turns them on again.
pub(crate) fn keeping_core_dumps<T>(work: impl FnOnce() -> T) -> T {
    // The process's dumpable flag is read only once, because another thread's switch of ids can
    // clear it for a moment.
    static HAS_CORE_DUMPS: LazyLock<bool> = LazyLock::new(|| dumpable_behavior() == Ok(DumpableBehavior::Dumpable));
    let had_core_dumps = *HAS_CORE_DUMPS;
    let result = work();
    if had_core_dumps && let Err(error) = set_dumpable_behavior(DumpableBehavior::Dumpable) {
        tracing::warn!(%error, "cannot turn core dumps on again");
    }
    result
}

#[cfg(test)]
mod tests {
    use std::fs::{self, Permissions};
    use std::io::ErrorKind;
    use std::os::unix::fs::{MetadataExt as _, PermissionsExt as _, chown};

    use rustix::process::geteuid;

    use super::*;

    #[test]
    fn a_call_has_the_ids_of_the_user_and_the_thread_gets_its_own_back() {
        if !geteuid().is_root() {
            return println!("SKIPPED: only root can change its ids");
        }
        let folder = tempfile::tempdir().expect("a folder");
        chown(&folder, None, Some(77)).expect("a group");
        fs::set_permissions(&folder, Permissions::from_mode(0o770)).expect("a mode");
        let make = |name: &str| {
            let file = fs::File::create_new(folder.path().join(name)).map_err(|error| error.kind())?;
            let facts = file.metadata().expect("its attributes");
            Ok((facts.uid(), facts.gid()))
        };
        let own_groups = getgroups();

        let member = FileIds { uid: 1001, gid: 1002, groups: vec![Gid::from_raw(77)] };
        let stranger = FileIds { groups: Vec::new(), ..member };
        assert_eq!(member.run(|| make("of-member")), Some(Ok((1001, 1002))));
        assert_eq!(stranger.run(|| make("of-stranger")), Some(Err(ErrorKind::PermissionDenied)));

        assert_eq!(make("of-root"), Ok((0, 0)));
        assert_eq!(getgroups(), own_groups);
    }
}
