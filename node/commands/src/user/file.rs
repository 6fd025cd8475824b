//! `tenure user` on a file of users.

use std::fs::{File, Metadata, Permissions};
use std::io::Write;
use std::os::unix::fs::{MetadataExt, PermissionsExt};
use std::path::{Path, PathBuf};

use identity::auth::{Changed, USERS_FILE_BYTES_MAX, Users, with_password, without_user};
use serde::Serialize;
use tenure_common::exit::Failure;
use tenure_common::output::{self, Report};

/// The permissions of a new file: whoever reads the hashes can log on.
const MODE: u32 = 0o600;
/// The permissions that an existing file keeps: its group may have to read it.
const MODE_KEPT: u32 = 0o640;
const OTHERS: u32 = 0o007;

/// The change that the command has made.
#[derive(Debug, Serialize)]
pub(super) struct Outcome {
    user: String,
    /// `added`, `changed` or `removed`.
    done: &'static str,
    file: PathBuf,
}

impl Report for Outcome {
    fn for_people(&self) -> String {
        let Outcome { user, done, file } = self;
        let what = match *done {
            "added" => "can log on now",
            "changed" => "has a new password, and keeps the same groups",
            _ => "can no longer log on",
        };
        format!("{user} {what}: {} is read again within seconds. The file has to be the same on all nodes", file.display())
    }
}

/// The users that may log on.
#[derive(Debug, Serialize)]
pub(super) struct Listed {
    users: Vec<ListedUser>,
}

#[derive(Debug, Serialize)]
struct ListedUser {
    name: String,
    sid: String,
    groups: Vec<String>,
}

impl Report for Listed {
    fn for_people(&self) -> String {
        let row = |user: &ListedUser| vec![user.name.clone(), user.sid.clone(), user.groups.join(",")];
        output::table(&["NAME", "SID", "GROUPS"], self.users.iter().map(row))
    }
}

/// The file of users, which may not be there yet.
pub(super) struct UsersFile {
    path: PathBuf,
    /// Whom a new file is to belong to, if that can be known: the owner of the node's data.
    owner: Option<Metadata>,
}

impl UsersFile {
    /// `data` is the node's data folder, if that is known.
    pub(super) fn new(path: PathBuf, data: Option<&Path>) -> UsersFile {
        // If the path is a symbolic link, the file behind it is replaced, and not the link.
        UsersFile { path: path.canonicalize().unwrap_or(path), owner: data.and_then(|data| data.metadata().ok()) }
    }

    pub(super) fn add(self, name: &str, hash: &[u8; 16]) -> Result<Outcome, Failure> {
        let _lock = self.lock()?;
        let old = self.text()?;
        let Changed { text, before } = with_password(&old, name, hash);
        self.replace(&old, &text)?;
        let done = if before.is_some() { "changed" } else { "added" };
        Ok(Outcome { user: before.unwrap_or_else(|| name.to_owned()), done, file: self.path })
    }

    pub(super) fn remove(self, name: &str) -> Result<Outcome, Failure> {
        let _lock = self.lock()?;
        let old = self.text()?;
        let Changed { text, before } = without_user(&old, name);
        let user = before.ok_or_else(|| self.lacks(name))?;
        self.replace(&old, &text)?;
        Ok(Outcome { user, done: "removed", file: self.path })
    }

    /// All users, or the one with this name.
    pub(super) fn list(&self, name: Option<&str>) -> Result<Listed, Failure> {
        let users = Users::load(&self.path).map_err(|error| Failure::Refused(error.to_string()))?.accounts().into_iter();
        let wanted = users.filter(|user| name.is_none_or(|name| lease::case::same(name, &user.name)));
        let users: Vec<ListedUser> =
            wanted.map(|user| ListedUser { name: user.name, sid: user.sid, groups: user.groups }).collect();
        name.filter(|_| users.is_empty()).map_or(Ok(Listed { users }), |name| Err(self.lacks(name)))
    }

    fn lacks(&self, name: &str) -> Failure {
        Failure::Refused(format!("{} has no user '{name}'", self.path.display()))
    }

    fn failed(&self, what: &str, error: impl std::fmt::Display) -> Failure {
        Failure::Refused(format!("cannot {what} the file of users {}: {error}", self.path.display()))
    }

    fn folder(&self) -> &Path {
        self.path.parent().filter(|folder| !folder.as_os_str().is_empty()).unwrap_or(Path::new("."))
    }

    /// Keeps others out who change the file by this command: what the one writes, the other would undo.
    fn lock(&self) -> Result<File, Failure> {
        let folder = File::open(self.folder()).map_err(|error| self.failed("find the folder of", error))?;
        folder.lock().map_err(|error| self.failed("lock", error))?;
        Ok(folder)
    }

    fn text(&self) -> Result<String, Failure> {
        match std::fs::read(&self.path).and_then(rpc::text::decode) {
            Ok(text) => Ok(text),
            Err(error) if error.kind() == std::io::ErrorKind::NotFound => Ok(String::new()),
            Err(error) => Err(self.failed("read", error)),
        }
    }

    /// Puts another text in the place of the file at once: a node that reads it meanwhile finds the old one or the new one.
    fn replace(&self, old: &str, text: &str) -> Result<(), Failure> {
        if text.len() as u64 > USERS_FILE_BYTES_MAX {
            let mib = USERS_FILE_BYTES_MAX >> 20;
            return Err(
                self.failed("change", format!("it would be larger than the {mib} MiB that a node reads. Nothing was changed"))
            );
        }
        // A node would refuse a file with a wrong line. The error names the line by its number in the file as it is now.
        if let Err(error) = Users::parse(text) {
            let error = Users::parse(old).err().unwrap_or(error);
            return Err(self.failed("change", format!("{error}. Nothing was changed")));
        }
        let failed = |error: std::io::Error| self.failed("write", error);
        let before = self.path.metadata().ok();
        let closed = before.as_ref().map(MetadataExt::mode).filter(|mode| mode & OTHERS == 0);
        let mut file = tempfile::NamedTempFile::new_in(self.folder()).map_err(failed)?;
        file.write_all(text.as_bytes()).map_err(failed)?;
        if let Some(owner) = before.as_ref().or(self.owner.as_ref()) {
            let own = file.as_file().metadata().map_err(failed)?;
            if (own.uid(), own.gid()) != (owner.uid(), owner.gid()) {
                std::os::unix::fs::fchown(file.as_file(), Some(owner.uid()), Some(owner.gid())).map_err(failed)?;
            }
        }
        let mode = closed.map_or(MODE, |mode| mode & MODE_KEPT | MODE);
        file.as_file().set_permissions(Permissions::from_mode(mode)).map_err(failed)?;
        file.as_file().sync_all().map_err(failed)?;
        file.persist(&self.path).map_err(|error| failed(error.error))?;
        File::open(self.folder()).and_then(|folder| folder.sync_all()).map_err(failed)
    }
}
