//! Finds what the host refuses to the node itself. No client can do that either, whatever its rights.

use std::ffi::OsStr;
use std::os::unix::ffi::OsStrExt as _;
use std::path::PathBuf;

use rustix::fs::{Access, AtFlags, CWD, accessat, stat};
use rustix::io::Errno;
use storage::{Name, SmbPath};

use super::{Action, Reason};
use crate::share::Share;

impl Share {
    /// None if the node's own user may do this. It asks without opening the file, because an open
    /// for writing would show as a write on the host. This function blocks.
    pub(super) fn host_refusal(&self, path: &SmbPath, action: Action) -> storage::Result<Option<Reason>> {
        let names = path.names();
        match action {
            Action::Read => self.refusal_of(names, Access::READ_OK),
            Action::Write => self.refusal_of(names, Access::WRITE_OK),
            // The mode of the file does not matter for its deletion, but its immutability does.
            Action::Delete => match self.refusal_of(names, Access::WRITE_OK)? {
                Some(reason) if reason.cause == "attribute" => Ok(Some(reason)),
                Some(_) | None => self.refusal_of(&names[..names.len().saturating_sub(1)], Access::WRITE_OK),
            },
        }
    }

    fn refusal_of(&self, names: &[Name], needed: Access) -> storage::Result<Option<Reason>> {
        let below: PathBuf = names.iter().map(|name| OsStr::from_bytes(name.host_bytes())).collect();
        let on_host = self.config().path.join(below);
        let name = self.shown(names);
        Ok(Some(match accessat(CWD, &on_host, needed, AtFlags::EACCESS) {
            Ok(()) => return Ok(None),
            Err(Errno::ROFS) => Reason::new("path", format!("The node has mounted the file system of {name} read-only")),
            Err(Errno::PERM) => Reason::new("attribute", format!("On the host, {name} is immutable, which chattr -i ends")),
            Err(Errno::ACCESS) => {
                let facts = stat(&on_host).map_err(std::io::Error::from)?;
                let own_uid = rustix::process::geteuid().as_raw();
                let permissions = format!("belongs to uid {} and has the mode {:04o}", facts.st_uid, facts.st_mode & 0o7777);
                Reason::new(
                    "mode",
                    format!("On the host, {name} {permissions}. That keeps out the node, which runs as uid {own_uid}"),
                )
            }
            Err(error) => return Err(std::io::Error::from(error).into()),
        }))
    }
}
