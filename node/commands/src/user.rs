//! `tenure user`: who may log on to SMB with a password, in the catalog or in a file of users.

mod file;
mod own_password;

use std::io::{BufRead, IsTerminal, Read};
use std::path::{Path, PathBuf};

use clap::{Args, Subcommand};
use identity::auth::{USERS_FILE_BYTES_MAX, check_user_name, nt_hash};
use rpc::proto::v1 as pb;
use rpc::proto::v1::change_catalog_request::Change;
use serde::Serialize;
use tenure_catalog::{Kind, hex, key};
use tenure_common::config::{DEFAULT_FILE, LocalNode};
use tenure_common::exit::Failure;
use tenure_common::output::{self, Report};

use self::file::UsersFile;
use super::catalog::{self, Changed, Changing, RecordAdd, RecordChange, RecordOne, RecordSet, records};
use super::remote::{Remote, with_defaults_of};

/// The subcommands of `tenure user`.
#[derive(Debug, Subcommand)]
pub enum User {
    /// Add a user or change a user's password; prompts for the password, or reads it from standard input
    Add(OfUser<RecordAdd>),
    /// Change a password as its user does; prompts for the present and the new one, or reads two
    /// lines
    ChangePassword(RecordOne),
    /// Change keys of a user in the catalog, as in: tenure user set alice groups+=staff
    Set(OfUser<RecordSet>),
    /// Refuse a user's logons and NFS requests, and end the user's sessions
    Disable(OfUser<RecordChange>),
    /// Let a disabled user log on again
    Enable(OfUser<RecordChange>),
    /// List who may log on
    #[command(alias = "ls")]
    List(OfUser<Remote>),
    /// Show one user
    Show(OfUser<RecordOne>),
    /// Remove a user, and end the user's sessions
    #[command(alias = "rm")]
    Remove(OfUser<RecordChange>),
}

/// A command on the catalog's users, or on those of a file.
#[derive(Debug, Args)]
pub struct OfUser<T: Args> {
    #[command(flatten)]
    pub(crate) asked: T,
    #[command(flatten)]
    pub(crate) file: UserFile,
}

/// Where a file of users may be.
#[derive(Debug, Args)]
pub(crate) struct UserFile {
    /// A file of users to use instead of the catalog; by default, smb.users from the configuration until tenure import files has run
    #[arg(long, short, value_name = "FILE")]
    pub(crate) file: Option<PathBuf>,
    /// Configuration file of the node
    #[arg(long, short, env = "TENURE_CONFIG", value_name = "FILE", default_value = DEFAULT_FILE)]
    pub(crate) config: PathBuf,
}

/// Where the users are.
enum Place {
    File(UsersFile),
    /// With the way to its cluster.
    Catalog(Remote),
}

/// `tenure user`.
pub(crate) async fn run(verb: User) -> Result<(), Failure> {
    match verb {
        User::ChangePassword(asked) => own_password::change(&asked).await,
        User::Add(one) => {
            let (name, how, mut settings) = (name_of(&one.asked.record.name), &one.asked.record.how, one.asked.settings);
            check_user_name(name).map_err(|why| Failure::Usage(format!("the name '{name}' {why}")))?;
            let place = place(&one.file, &how.remote, how.dry_run || !settings.is_empty())?;
            let hash = nt_hash(&password(name)?);
            settings.push(pb::CatalogSetting { key: "password_hash".to_owned(), values: vec![hex(&hash)] });
            match place {
                Place::File(file) => output::print(&file.add(name, &hash)?, how.remote.output),
                Place::Catalog(remote) => change(name, Change::Add(catalog::record(Kind::User, name, settings)), remote, how).await,
            }
        }
        User::Set(one) => {
            let (name, how) = (name_of(&one.asked.record.name), &one.asked.record.how);
            if one.asked.settings.iter().any(|setting| Kind::User.key(&setting.key).is_ok_and(|(key, _)| key == "password")) {
                return Err(Failure::Usage(
                    "other users of this machine can read a command line: tenure user add NAME asks for a new password".to_owned(),
                ));
            }
            let Place::Catalog(remote) = place(&one.file, &how.remote, true)? else { return Err(needs_catalog()) };
            catalog::set(Kind::User, name, one.asked.settings, &how.through(remote)).await
        }
        User::Disable(one) => set_disabled(&one, true).await,
        User::Enable(one) => set_disabled(&one, false).await,
        User::Remove(one) => {
            let (name, how) = (name_of(&one.asked.name), &one.asked.how);
            match place(&one.file, &how.remote, how.dry_run)? {
                Place::File(file) => output::print(&file.remove(name)?, how.remote.output),
                Place::Catalog(remote) => {
                    change(name, Change::Remove(catalog::record(Kind::User, name, Vec::new())), remote, how).await
                }
            }
        }
        User::List(all) => match place(&all.file, &all.asked, false)? {
            Place::File(file) => output::print(&file.list(None)?, all.asked.output),
            Place::Catalog(remote) => records::list(Kind::User, &remote).await,
        },
        User::Show(one) => match place(&one.file, &one.asked.remote, false)? {
            Place::File(file) => output::print(&file.list(Some(name_of(&one.asked.name)))?, one.asked.remote.output),
            Place::Catalog(remote) => records::show(Kind::User, name_of(&one.asked.name), &remote).await,
        },
    }
}

async fn set_disabled(OfUser { asked, file }: &OfUser<RecordChange>, is_disabled: bool) -> Result<(), Failure> {
    let Place::Catalog(remote) = place(file, &asked.how.remote, true)? else { return Err(needs_catalog()) };
    let setting = pb::CatalogSetting { key: key::DISABLED.name.to_owned(), values: vec![is_disabled.to_string()] };
    match catalog::set(Kind::User, name_of(&asked.name), vec![setting], &asked.how.through(remote)).await {
        Err(Failure::Usage(why)) if why.contains("there is no key 'disabled'") => Err(Failure::of_older_node()),
        result => result,
    }
}

/// The file that is named, or the configured one until the node has seen `tenure import files`. Otherwise the catalog.
fn place(asked: &UserFile, remote: &Remote, wants_catalog: bool) -> Result<Place, Failure> {
    let file = if let Some(file) = &asked.file {
        UsersFile::new(file.clone(), None)
    } else {
        let node = LocalNode::read(&asked.config);
        match (&node.users, &node.fault) {
            (Some(users), _) if file_counts(&node) => UsersFile::new(users.clone(), node.data.as_deref()),
            // An operator's own machine has no node.
            (None, Some(fault)) if asked.config != Path::new(DEFAULT_FILE) || asked.config.exists() => {
                return Err(Failure::Usage(format!(
                    "{fault}; --config names the configuration of a node, or --file the file of users itself"
                )));
            }
            _ => return Ok(Place::Catalog(with_defaults_of(&node, remote, true))),
        }
    };
    if wants_catalog { Err(needs_catalog()) } else { Ok(Place::File(file)) }
}

/// True unless the node has noted in its data folder that the catalog has replaced its file of users.
fn file_counts(node: &LocalNode) -> bool {
    let Some(data) = &node.data else { return true };
    if data.read_dir().is_err_and(|error| error.kind() == std::io::ErrorKind::PermissionDenied) {
        eprintln!(
            "tenure: cannot look into {}, so the command uses the file of users. After tenure import files that has no effect: run it as root",
            data.display()
        );
    }
    !tenure_common::catalog_files::files_imported(data)
}

fn needs_catalog() -> Failure {
    Failure::Usage(
        "disable, keys and --dry-run need the catalog, but the users are in a file: tenure import files moves them".to_owned(),
    )
}

/// A change of a user in the catalog. Its first fields are those of a change in a file.
#[derive(Debug, Serialize)]
struct Outcome {
    user: String,
    /// `added`, `changed` or `removed`.
    done: String,
    #[serde(flatten)]
    changed: Changed,
}

impl Report for Outcome {
    fn for_people(&self) -> String {
        self.changed.for_people()
    }
}

async fn change(name: &str, change: Change, remote: Remote, how: &Changing) -> Result<(), Failure> {
    let adds = matches!(change, Change::Add(_));
    let changed = catalog::change(change, &how.through(remote), adds).await.map_err(|failure| match failure {
        Failure::Unavailable(_) => {
            failure.with(". No file of users counts here, so the command has asked the cluster; --file names a file")
        }
        Failure::Refused(_) | Failure::Usage(_) => failure,
    })?;
    let own = changed.differences.last().map(|own| (own.name.clone(), own.change.clone()));
    let (user, done) = own.unwrap_or_else(|| (name.to_owned(), if adds { "changed" } else { "removed" }.to_owned()));
    let outcome = Outcome { user, done, changed };
    output::print(&outcome, how.remote.output)?;
    outcome.changed.end()
}

/// The name without a byte order mark, which a script passes on from the first line of a list of names.
fn name_of(name: &str) -> &str {
    name.trim_start_matches('\u{feff}')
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
pub(super) fn first_line(mut input: impl BufRead) -> std::io::Result<String> {
    let mut bytes = Vec::new();
    input.read_until(b'\n', &mut bytes)?;
    if matches!(bytes[..], [0xFF, 0xFE, ..] | [0xFE, 0xFF, ..]) {
        // In UTF-16 that byte may be half of any character.
        input.take(USERS_FILE_BYTES_MAX).read_to_end(&mut bytes)?;
    }
    Ok(rpc::text::decode(bytes)?.lines().next().unwrap_or_default().to_owned())
}
