//! `tenure user`: the file of who may log on to SMB with a password.

use std::fs::{File, Metadata, Permissions};
use std::io::{BufRead, IsTerminal, Read, Write};
use std::os::unix::fs::{MetadataExt, PermissionsExt};
use std::path::{Path, PathBuf};

use serde::Serialize;
use smb::auth::{Changed, USERS_FILE_BYTES_MAX, Users, check_user_name, nt_hash, with_password, without_user};

use crate::cli::{User, UserFile, UserOne};
use crate::config::Config;
use crate::exit::Failure;
use crate::output::{self, Report};

/// The permissions of a new file: whoever reads the hashes can log on.
const MODE: u32 = 0o600;
/// The permissions that an existing file keeps: its group may have to read it.
const MODE_KEPT: u32 = 0o640;
const OTHERS: u32 = 0o007;

/// See [`User`].
pub(crate) fn run(verb: &User) -> Result<(), Failure> {
    match verb {
        User::Add(asked) => add(asked),
        User::List(asked) => list(asked),
        User::Remove(asked) => remove(asked),
    }
}

/// The change that the command has made.
#[derive(Debug, Serialize)]
struct Outcome {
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

/// The name without a byte order mark, which a script passes on from the first line of a list of names.
fn name_of(asked: &UserOne) -> &str {
    asked.name.trim_start_matches('\u{feff}')
}

fn add(asked: &UserOne) -> Result<(), Failure> {
    let (name, file) = (name_of(asked), &asked.file);
    check_user_name(name).map_err(|why| Failure::Usage(format!("the name '{name}' {why}")))?;
    let users = UsersFile::of(file)?;
    let hash = nt_hash(&password(name)?);
    let _lock = users.lock()?;
    let old = users.text()?;
    let Changed { text, before } = with_password(&old, name, &hash);
    users.replace(&old, &text)?;
    let done = if before.is_some() { "changed" } else { "added" };
    output::print(&Outcome { user: before.unwrap_or_else(|| name.to_owned()), done, file: users.path }, file.output)
}

fn remove(asked: &UserOne) -> Result<(), Failure> {
    let (name, file) = (name_of(asked), &asked.file);
    let users = UsersFile::of(file)?;
    let _lock = users.lock()?;
    let old = users.text()?;
    let Changed { text, before } = without_user(&old, name);
    let Some(before) = before else {
        return Err(Failure::Refused(format!("{} has no user '{name}'", users.path.display())));
    };
    users.replace(&old, &text)?;
    output::print(&Outcome { user: before, done: "removed", file: users.path }, file.output)
}

/// The users that may log on.
#[derive(Debug, Serialize)]
struct Listed {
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

fn list(asked: &UserFile) -> Result<(), Failure> {
    let file = UsersFile::of(asked)?;
    let users = Users::load(&file.path).map_err(|error| Failure::Refused(error.to_string()))?;
    let users = users.accounts().into_iter().map(|user| ListedUser { name: user.name, sid: user.sid, groups: user.groups });
    output::print(&Listed { users: users.collect() }, asked.output)
}

/// Asks for a password, twice and without showing it; or reads the first line of standard input if that is no terminal.
fn password(name: &str) -> Result<String, Failure> {
    let failed = |error: std::io::Error| Failure::Refused(format!("cannot read the password: {error}"));
    let input = std::io::stdin();
    let password = if input.is_terminal() {
        let first = rpassword::prompt_password(format!("Password of {name}: ")).map_err(failed)?;
        if rpassword::prompt_password("Repeat the password: ").map_err(failed)? != first {
            return Err(Failure::Refused("the two passwords differ: nothing was changed".to_owned()));
        }
        first
    } else {
        first_line(input.lock()).map_err(failed)?
    };
    if password.is_empty() {
        return Err(Failure::Usage("the password is empty, which would let anyone log on: nothing was changed".to_owned()));
    }
    Ok(password)
}

/// The first line of a text in any encoding that [`rpc::text::decode`] reads.
fn first_line(mut input: impl BufRead) -> std::io::Result<String> {
    let mut bytes = Vec::new();
    input.read_until(b'\n', &mut bytes)?;
    if matches!(bytes[..], [0xFF, 0xFE, ..] | [0xFE, 0xFF, ..]) {
        // In UTF-16 that byte may be half of any character.
        input.take(USERS_FILE_BYTES_MAX).read_to_end(&mut bytes)?;
    }
    Ok(rpc::text::decode(bytes)?.lines().next().unwrap_or_default().to_owned())
}

/// The file of users, which may not be there yet.
struct UsersFile {
    path: PathBuf,
    /// Whom a new file is to belong to, if that can be known: the owner of the node's data.
    owner: Option<Metadata>,
}

impl UsersFile {
    fn of(asked: &UserFile) -> Result<UsersFile, Failure> {
        let UserFile { file, config, .. } = asked;
        let (path, data) = match file {
            Some(file) => (file.clone(), None),
            None => Config::users_of(config).map_err(|error| match error {
                error if config.exists() => Failure::from(error),
                error => Failure::Usage(format!(
                    "{error}; --config names the configuration of a node, or --file the file of users itself"
                )),
            })?,
        };
        // If the path is a symbolic link, the file behind it is replaced, and not the link.
        let path = path.canonicalize().unwrap_or(path);
        Ok(UsersFile { path, owner: data.and_then(|data| data.metadata().ok()) })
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
