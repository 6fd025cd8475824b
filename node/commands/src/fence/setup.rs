//! `tenure fence setup` gives this machine's node the Ceph key with which a leader evicts mounts.

use std::io::{self, Write as _};
use std::os::unix::fs::{MetadataExt as _, fchown};
use std::path::{Path, PathBuf};
use std::process::Stdio;
use std::time::Duration;

use clap::Args;
use identity::unix;
use nix::unistd::{Uid, User};
use serde::{Deserialize, Serialize};
use tenure_common::config::{FenceCommands, LocalNode, Period};
use tenure_common::exit::Failure;
use tenure_common::output::{Format, Report, print, printable};
use tokio::process::Command;

const KEY: &str = "client.tenure-fence";
/// Ceph lets only a key with all rights to the metadata servers evict a client.
const MDS_RIGHTS: &str = "allow *";
const MON_RIGHTS: &str = r#"allow r, allow command "osd blocklist" with blocklistop=rm"#;
/// The places where Ceph's program looks by itself.
const CONFIG: &str = "/etc/ceph/ceph.conf";
const KEYRING: &str = "/etc/ceph/ceph.client.tenure-fence.keyring";
/// Ceph's library logs this about a keyring whose key it cannot decode.
const UNDECODABLE_KEY: &str = "type=key val=";
/// The user of the packaged service.
const SERVICE_USER: &str = "tenure";
const ADMIN: &str = "admin";
const ANSWER_WITHIN: Duration = Duration::from_secs(20);

/// The arguments of `tenure fence setup`.
#[derive(Debug, Args)]
pub struct FenceSetup {
    /// The Ceph user that may make keys
    #[arg(long, value_name = "NAME", default_value = ADMIN)]
    ceph_user: String,
    /// The keyring of that Ceph user, if Ceph does not find it by itself
    #[arg(long, value_name = "FILE")]
    ceph_keyring: Option<PathBuf>,
    /// Ceph's configuration
    #[arg(long, env = "CEPH_CONF", value_name = "FILE", default_value = CONFIG, value_parser = absolute)]
    ceph_config: String,
    /// Where to write the node's key
    #[arg(long, value_name = "FILE", default_value = KEYRING, value_parser = absolute)]
    write_to: String,
    /// The user that the node runs as. The default is the owner of its data, or else tenure
    #[arg(long, value_name = "USER")]
    owner: Option<String>,
    /// How long to wait for each answer of Ceph
    #[arg(long, value_name = "TIME", default_value = "20s")]
    timeout: Period,
    /// A table for people, or JSON for scripts
    #[arg(long, short, value_name = "FORMAT", default_value = "table", ignore_case = true)]
    output: Format,
}

/// The node runs in another folder than this command.
fn absolute(path: &str) -> io::Result<String> {
    std::path::absolute(path).map(|path| path.display().to_string())
}

#[derive(Debug, thiserror::Error)]
enum CephError {
    #[error("this machine lacks the program ceph: install the package ceph-common. Other storage than CephFS needs fence.command")]
    Missing,
    #[error("cannot run ceph: {0}")]
    NotRun(io::Error),
    #[error(
        "Ceph has not answered within {0}: check with 'ceph status' that this machine reaches its monitors and metadata servers"
    )]
    Silent(Period),
    #[error(
        "this machine's ceph cannot decode the key. Ceph 19.2.6, 20.2.4 and later make keys of the cipher aes256k, which older \
         programs do not know: compare 'ceph --version' here and on a monitor, and install ceph-common of the cluster's release. \
         If the versions agree, the keyring is damaged"
    )]
    UndecodableKey,
    #[error("ceph says: {0}")]
    Refused(String),
    #[error("cannot read the output of ceph: {0}")]
    Unreadable(#[from] serde_json::Error),
}

#[derive(Debug, thiserror::Error)]
enum SetupError {
    #[error("this machine has no user '{0}': name the node's user with --owner")]
    NoOwner(String),
    #[error("cannot find out which user the node runs as: {0}. Run this command as root, or name the user with --owner")]
    UnknownOwner(io::Error),
    #[error("cannot read {path}: {error}. Save the output of 'ceph config generate-minimal-conf' there, or pass --ceph-config")]
    NoConfig { path: String, error: io::Error },
    #[error(transparent)]
    Ceph(CephError),
    #[error(
        "the Ceph user '{user}' cannot make the key: {said}\nRun this command as root, with a key that may make keys: copy \
         ceph.client.admin.keyring to /etc/ceph for this run, or pass --ceph-user and --ceph-keyring"
    )]
    NoAdmin { user: String, said: String },
    #[error(
        "Ceph has {KEY} with other rights. Run this, and try again:\nceph auth caps {KEY} mds '{MDS_RIGHTS}' mon '{MON_RIGHTS}'"
    )]
    OtherRights,
    #[error("{0} has other content than the key {KEY}, and stays as it is: move it away, or pass another --write-to")]
    Occupied(String),
    #[error("cannot write {path}: {error}. Its folder has to exist, and this command has to run as root")]
    NotWritten { path: String, error: io::Error },
    #[error("the key is written, but fails for the user {owner}, who has to be able to read it and Ceph's configuration: {error}")]
    Unusable { owner: String, error: CephError },
}

/// The result of the command.
#[derive(Debug, Serialize)]
struct SetupReport {
    key: &'static str,
    keyring: String,
    owner: String,
    /// The file systems whose metadata servers have accepted the key.
    file_systems: Vec<String>,
    /// The steps that are left to the operator.
    next_steps: Vec<String>,
    /// The value of `fence.ceph` with which the node uses the key.
    #[serde(skip)]
    words: Vec<String>,
}

impl Report for SetupReport {
    fn for_people(&self) -> String {
        let SetupReport { key, keyring, owner, file_systems, next_steps, .. } = self;
        let scope = if file_systems.is_empty() {
            "Ceph's monitors accept the key, but there is no CephFS to try it on yet".to_owned()
        } else {
            format!("The key works for CephFS '{}'", printable(&file_systems.join("', '")))
        };
        format!("{keyring} has the key {key}, for the user {owner}.\n{scope}. What is left:\n  - {}", next_steps.join("\n  - "))
    }
}

/// An entry in the output of `ceph fs ls`.
#[derive(Debug, Deserialize)]
struct FileSystem {
    name: String,
}

/// The node's user, who need not have a name in a container.
#[derive(Debug)]
struct Owner {
    name: String,
    uid: u32,
    gid: u32,
}

impl From<User> for Owner {
    fn from(user: User) -> Owner {
        Owner { name: user.name, uid: user.uid.as_raw(), gid: user.gid.as_raw() }
    }
}

impl Owner {
    fn with_ids(uid: u32, gid: u32) -> io::Result<Owner> {
        Ok(unix::found(User::from_uid(Uid::from_raw(uid)))?.map_or_else(|| Owner { name: uid.to_string(), uid, gid }, Owner::from))
    }

    /// Root can own the data before the service's first start. A node that does run as root can
    /// read the service user's file too.
    fn of_node(node: &LocalNode) -> io::Result<Owner> {
        match node.data.as_ref().map(std::fs::metadata) {
            Some(Ok(data)) if data.uid() != 0 => Owner::with_ids(data.uid(), data.gid()),
            Some(Err(error)) if error.kind() != io::ErrorKind::NotFound => Err(error),
            Some(_) | None => {
                unix::found(User::from_name(SERVICE_USER))?.map_or_else(|| Owner::with_ids(0, 0), |user| Ok(user.into()))
            }
        }
    }
}

pub(super) async fn run(asked: &FenceSetup) -> Result<(), Failure> {
    match asked.set_up(&LocalNode::of_machine()).await {
        Ok(done) => print(&done, asked.output),
        Err(error @ SetupError::Ceph(CephError::Silent(_))) => Err(Failure::Unavailable(error.to_string())),
        Err(error @ SetupError::NoOwner(_)) => Err(Failure::Usage(error.to_string())),
        Err(error) => Err(Failure::Refused(error.to_string())),
    }
}

/// Sets the fence up for a new node, whose `state` belongs to the node's user, and returns the
/// keyring's path. It leaves a keyring alone that was made elsewhere.
///
/// A failure is only a warning, because the node is complete without the key.
pub(crate) async fn for_new_node(state: &Path) -> Option<String> {
    if !Path::new(CONFIG).exists() || Path::new(KEYRING).exists() {
        return None;
    }
    let setup = FenceSetup {
        ceph_user: ADMIN.to_owned(),
        ceph_keyring: None,
        ceph_config: CONFIG.to_owned(),
        write_to: KEYRING.to_owned(),
        owner: None,
        timeout: Period(ANSWER_WITHIN),
        output: Format::Table,
    };
    let node = LocalNode { data: Some(state.to_owned()), ..LocalNode::default() };
    match setup.set_up(&node).await {
        Ok(SetupReport { keyring, words, .. }) if words == node.fence.ceph => return Some(keyring),
        Ok(SetupReport { words, .. }) => {
            eprintln!("warning: the fence on CephFS needs this below [fence] in the node's file: ceph = {words:?}");
        }
        Err(why) => eprintln!("warning: this node has no fence on CephFS until you run tenure fence setup: {why}"),
    }
    None
}

impl FenceSetup {
    async fn set_up(&self, node: &LocalNode) -> Result<SetupReport, SetupError> {
        let owner = self.owner_for(node)?;
        let not_written = |error| SetupError::NotWritten { path: self.write_to.clone(), error };
        if has_other_content(Path::new(&self.write_to)).map_err(not_written)? {
            return Err(SetupError::Occupied(self.write_to.clone()));
        }
        write_keyring(Path::new(&self.write_to), &self.fetch_key().await?, &owner).map_err(not_written)?;
        let mut words = self.ceph_command_for_node(self.write_to != KEYRING);
        let mut tried = self.try_key(&words, &owner).await;
        // Ceph's configuration can name another place for all keyrings.
        if matches!(tried, Err(CephError::Refused(_))) && self.write_to == KEYRING {
            words = self.ceph_command_for_node(true);
            tried = self.try_key(&words, &owner).await;
        }
        let file_systems = match tried {
            Err(error @ (CephError::Silent(_) | CephError::UndecodableKey)) => return Err(SetupError::Ceph(error)),
            tried => tried.map_err(|error| SetupError::Unusable { owner: owner.name.clone(), error })?,
        };
        let mut next_steps = Vec::new();
        if node.fence.ceph != words {
            next_steps.push(format!("Put this below [fence] in the node's file, and restart the node: ceph = {words:?}"));
        }
        next_steps.push("Run this command on each other node.".to_owned());
        next_steps
            .push("Run tenure doctor, which checks each share's fence and mount. A node finds its key within 15 s.".to_owned());
        next_steps.push("Try the fence, as with: tenure fence test n2".to_owned());
        Ok(SetupReport { key: KEY, keyring: self.write_to.clone(), owner: owner.name, file_systems, next_steps, words })
    }

    fn owner_for(&self, node: &LocalNode) -> Result<Owner, SetupError> {
        let Some(name) = &self.owner else { return Owner::of_node(node).map_err(SetupError::UnknownOwner) };
        let user = unix::found(User::from_name(name)).map_err(|errno| SetupError::UnknownOwner(errno.into()))?;
        user.map(Owner::from).ok_or_else(|| SetupError::NoOwner(name.clone()))
    }

    /// Has Ceph make the key unless Ceph has one, and returns the keyring.
    async fn fetch_key(&self) -> Result<Vec<u8>, SetupError> {
        let (mut ceph, user) = (Command::new("ceph"), self.ceph_user.strip_prefix("client.").unwrap_or(&self.ceph_user));
        ceph.args(["--id", user, "--conf", &self.ceph_config]);
        if let Some(keyring) = &self.ceph_keyring {
            ceph.arg("--keyring").arg(keyring);
        }
        match self.output_of(ceph.args(["auth", "get-or-create", KEY, "mds", MDS_RIGHTS, "mon", MON_RIGHTS])).await {
            Err(CephError::Refused(said)) if said.contains("does not match") => Err(SetupError::OtherRights),
            Err(CephError::Refused(said)) => Err(match std::fs::File::open(&self.ceph_config) {
                Ok(_) => SetupError::NoAdmin { user: user.to_owned(), said },
                Err(error) => SetupError::NoConfig { path: self.ceph_config.clone(), error },
            }),
            keyring => keyring.map_err(SetupError::Ceph),
        }
    }

    /// The value of `fence.ceph` with which a node uses the key.
    fn ceph_command_for_node(&self, names_keyring: bool) -> Vec<String> {
        let config = (self.ceph_config != CONFIG).then_some(["--conf", &self.ceph_config]);
        let options = config.into_iter().chain(names_keyring.then_some(["--keyring", &self.write_to]));
        FenceCommands::default().ceph.into_iter().chain(options.flatten().map(str::to_owned)).collect()
    }

    /// Asks Ceph as the node would, and returns the names of the file systems. Listing sessions
    /// takes the same rights as evicting one.
    async fn try_key(&self, words: &[String], owner: &Owner) -> Result<Vec<String>, CephError> {
        let as_node = || {
            let mut ceph = Command::new(&words[0]);
            ceph.args(&words[1..]).uid(owner.uid).gid(owner.gid).current_dir("/");
            // The service lacks the variables of this shell.
            ceph.env_remove("CEPH_ARGS").env_remove("CEPH_CONF").env_remove("CEPH_KEYRING");
            ceph
        };
        let all: Vec<FileSystem> =
            serde_json::from_slice(&self.output_of(as_node().args(["fs", "ls", "--format", "json"])).await?)?;
        for FileSystem { name } in &all {
            self.output_of(as_node().args(["tell", &format!("mds.{name}:0"), "client", "ls", "id=1"])).await?;
        }
        Ok(all.into_iter().map(|file_system| file_system.name).collect())
    }

    /// Kills the program after the timeout, because Ceph waits five minutes for dead monitors.
    async fn output_of(&self, ceph: &mut Command) -> Result<Vec<u8>, CephError> {
        match tokio::time::timeout(self.timeout.0, ceph.stdin(Stdio::null()).kill_on_drop(true).output()).await {
            Ok(Ok(ended)) if ended.status.success() => Ok(ended.stdout),
            // Do not pass Ceph's message on, because it contains the secret key.
            Ok(Ok(ended)) if String::from_utf8_lossy(&ended.stderr).contains(UNDECODABLE_KEY) => Err(CephError::UndecodableKey),
            Ok(Ok(ended)) => {
                // The lines before the last are the log of Ceph's library.
                let said = String::from_utf8_lossy(&ended.stderr).trim().lines().last().map(printable);
                Err(CephError::Refused(said.unwrap_or_else(|| ended.status.to_string())))
            }
            Ok(Err(error)) if error.kind() == io::ErrorKind::NotFound => Err(CephError::Missing),
            Ok(Err(error)) => Err(CephError::NotRun(error)),
            Err(_) => Err(CephError::Silent(self.timeout)),
        }
    }
}

/// True if replacing a file would lose more than an old fence key, such as the admin's key.
fn has_other_content(path: &Path) -> io::Result<bool> {
    let text = match std::fs::metadata(path) {
        Err(error) if error.kind() == io::ErrorKind::NotFound => return Ok(false),
        Ok(found) if !found.is_file() => return Ok(true),
        found => found.and_then(|_| std::fs::read_to_string(path))?,
    };
    let sections = text.lines().filter_map(|line| line.trim().strip_prefix('[')?.strip_suffix(']'));
    Ok(!text.trim().is_empty() && !sections.eq([KEY]))
}

/// A running node finds the old keyring or the new one. A temporary file has mode 0600 from its
/// start, so no other user can open the key meanwhile.
fn write_keyring(path: &Path, keyring: &[u8], owner: &Owner) -> io::Result<()> {
    let folder = path.parent().ok_or(io::ErrorKind::IsADirectory)?;
    let mut file = tempfile::NamedTempFile::new_in(folder)?;
    file.write_all(keyring)?;
    fchown(file.as_file(), Some(owner.uid), Some(owner.gid))?;
    file.as_file().sync_all()?;
    file.persist(path)?;
    std::fs::File::open(folder)?.sync_all()
}
