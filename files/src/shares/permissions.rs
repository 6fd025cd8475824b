//! Keeps a node from ignoring a folder's permissions in silence, and from promising Unix permissions that it cannot keep.

use std::sync::LazyLock;
use std::time::{Duration, Instant};

use rustix::thread::CapabilitySet;
use storage::Volume;
use storage::samba::{SURVEY_ENTRIES_MAX, Survey};

use super::Slot;
use crate::rules::{Permissions, ShareSpec};

/// How long the node looks through a folder that was never a share. The command that adds the share waits for it.
const SURVEY_WITHIN: Duration = Duration::from_secs(3);
/// How long it looks through a folder that has been a share. That is shorter, because clients wait.
const QUICK_SURVEY_WITHIN: Duration = Duration::from_millis(200);

/// The inner error says why the node must not serve a share, and the inner value is a warning. It blocks.
pub(super) fn check(share: &ShareSpec, established: bool) -> storage::Result<Result<Option<String>, String>> {
    match share.permissions {
        Some(Permissions::Windows) => Ok(Ok(None)),
        Some(Permissions::Unix) => match lacking_privilege() {
            Some(refusal) => Ok(Err(refusal)),
            None if established => Ok(Ok(None)),
            None => Volume::keep_creation_time(&share.path).map(|()| Ok(None)),
        },
        None if established => {
            let found = ignored(share, QUICK_SURVEY_WITHIN);
            Ok(Ok(found.unwrap_or_else(|error| Some(format!("its permissions cannot be read: {error}")))))
        }
        None => Ok(ignored(share, SURVEY_WITHIN)?.map_or(Ok(None), Err)),
    }
}

impl Slot {
    /// The warning that the folder has private files. None once the key `permissions` is set.
    pub(super) fn ignored_permissions(&self) -> Option<String> {
        if self.config().permissions.is_some() {
            return None;
        }
        self.ignored_permissions.lock().clone()
    }
}

impl ShareSpec {
    /// Says which permissions of its folder the share would ignore without the key `permissions`.
    /// It blocks until the deadline at most.
    pub fn ignored_permissions(&self, deadline: Instant) -> storage::Result<Option<String>> {
        ignored(self, deadline.saturating_duration_since(Instant::now()))
    }
}

fn ignored(share: &ShareSpec, within: Duration) -> storage::Result<Option<String>> {
    let (path, snapshots) = (&share.path, share.snapshots.as_ref().map(storage::SnapshotFolder::path));
    let example = match Survey::without(path, snapshots, within)? {
        Survey::Nothing => return Ok(None),
        Survey::Unfinished => {
            if within > QUICK_SURVEY_WITHIN {
                tracing::warn!(path = %path.display(), SURVEY_ENTRIES_MAX, "the folder is too large to look at all permissions; set the share's key permissions");
            }
            return Ok(None);
        }
        Survey::SambaList(path) => format!("{} has an access list of Samba", path.display()),
        Survey::Closed { path, uid, mode } => format!("{} belongs to uid {uid} and has the mode {mode:04o}", path.display()),
    };
    Ok(Some(format!(
        "{}, which binds no client unless the share says so: set permissions = \"unix\" to obey the host's permissions, or permissions = \"windows\" to ignore them",
        example.replace(char::is_control, "?")
    )))
}

/// True if this process can change a file's owner, and still change that file. FUSE daemons look at
/// the uid, and not at capabilities.
pub fn may_chown() -> bool {
    static MAY: LazyLock<bool> = LazyLock::new(|| {
        let needed = CapabilitySet::CHOWN | CapabilitySet::DAC_OVERRIDE | CapabilitySet::FOWNER | CapabilitySet::FSETID;
        rustix::process::geteuid().is_root() && rustix::thread::capabilities(None).is_ok_and(|own| own.effective.contains(needed))
    });
    *MAY
}

/// Says why this process cannot serve a share with Unix permissions.
fn lacking_privilege() -> Option<String> {
    (!may_chown()).then(|| {
        "permissions = \"unix\" needs a node that runs as root with CAP_CHOWN, CAP_DAC_OVERRIDE, CAP_FOWNER and CAP_FSETID: copy \
         /usr/share/tenure/unix-permissions.conf to /etc/systemd/system/tenure.service.d"
            .to_owned()
    })
}
