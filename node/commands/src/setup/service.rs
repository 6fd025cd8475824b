//! Gives this machine's systemd service the user and the privileges of its cluster.

use std::io::ErrorKind;
use std::path::Path;
use std::process::Command;

use clap::ValueEnum;
use nix::unistd::{Uid, User};
use tenure_common::config::DEFAULT_FILE;
use tenure_common::credentials;
use tenure_common::credentials::token::NodeUser;
use tenure_common::exit::Failure;

use super::cannot;

/// The package's unit, and the folder of its drop-ins.
const UNIT: &str = "/lib/systemd/system/tenure.service";
const DROP_INS: &str = "/etc/systemd/system/tenure.service.d";
const USER: &str = "tenure";

/// A right that nodes need only for some shares.
#[derive(Debug, Clone, Copy, PartialEq, Eq, ValueEnum)]
pub(crate) enum Privilege {
    /// Run as the user tenure, which is enough for Windows permissions
    None,
    /// Run as root, for shares with Unix permissions
    Unix,
    /// Also show users their disk quotas on ext4 and XFS
    Quotas,
    /// Also let administrators make device files
    Devices,
}

/// The drop-in for one item of the key `node_privileges`.
struct DropIn {
    privilege: Privilege,
    item: &'static str,
    file: &'static str,
    text: &'static str,
}

const OF_PRIVILEGES: [DropIn; 3] = [
    DropIn {
        privilege: Privilege::Unix,
        item: NodeUser::UNIX,
        file: "unix-permissions.conf",
        text: include_str!("../../../package/unix-permissions.conf"),
    },
    DropIn {
        privilege: Privilege::Quotas,
        item: "quotas",
        file: "quotas.conf",
        text: include_str!("../../../package/quotas.conf"),
    },
    DropIn {
        privilege: Privilege::Devices,
        item: "devices",
        file: "devices.conf",
        text: include_str!("../../../package/devices.conf"),
    },
];

/// The items of the key `node_privileges`. Each privilege needs `unix`.
pub(crate) fn items_of(asked: &[Privilege]) -> Result<Vec<String>, Failure> {
    if asked.iter().all(|privilege| *privilege == Privilege::None) {
        return Ok(Vec::new());
    }
    if asked.contains(&Privilege::None) {
        return Err(Failure::Usage("write either none, or the privileges that the nodes need".to_owned()));
    }
    let wanted = OF_PRIVILEGES.iter().filter(|drop_in| drop_in.item == NodeUser::UNIX || asked.contains(&drop_in.privilege));
    Ok(wanted.map(|drop_in| drop_in.item.to_owned()).collect())
}

/// True if the package's service runs the node with this configuration.
pub(crate) fn is_packaged(config: &Path) -> bool {
    config == Path::new(DEFAULT_FILE) && Path::new(UNIT).exists()
}

/// The uid of the service's user on this machine.
pub(crate) fn own_uid() -> Result<u32, Failure> {
    match User::from_name(USER) {
        Ok(Some(user)) => Ok(user.uid.as_raw()),
        Ok(None) => Err(Failure::Refused(format!("this machine has no user {USER}: run systemd-sysusers tenure.conf"))),
        Err(error) => Err(Failure::Refused(format!("cannot look up the user {USER}: {error}"))),
    }
}

/// The privileges that this machine's service has, going by its systemd drop-in files.
pub(crate) fn installed_privileges() -> Vec<String> {
    let installed = OF_PRIVILEGES.iter().filter(|drop_in| Path::new(DROP_INS).join(drop_in.file).exists());
    installed.map(|drop_in| drop_in.item.to_owned()).collect()
}

/// The uid that the service's user has to get. Fails if another account has it.
pub(crate) fn new_uid(user: &NodeUser) -> Result<Option<u32>, Failure> {
    let Some(uid) = user.uid else { return Ok(None) };
    // A node that runs as root makes no use of that user.
    if !user.privileges.is_empty() || uid == own_uid()? {
        return Ok(None);
    }
    match User::from_uid(Uid::from_raw(uid)) {
        Ok(None) => Ok(Some(uid)),
        Ok(Some(other)) => Err(Failure::Refused(format!(
            "the cluster's nodes run as uid {uid}, which the user {} has on this machine: give that user another uid",
            other.name
        ))),
        Err(error) => Err(Failure::Refused(format!("cannot look up uid {uid}: {error}"))),
    }
}

/// The drop-ins of the privileges, each with the text that it is to have.
fn wanted_drop_ins(user: &NodeUser) -> impl Iterator<Item = (&'static str, Option<&'static str>)> {
    OF_PRIVILEGES.iter().map(|drop_in| {
        let is_wanted = user.privileges.iter().any(|item| item == drop_in.item);
        (drop_in.file, if is_wanted { Some(drop_in.text) } else { None })
    })
}

/// True if [`configure`] would change the user or the privileges.
pub(crate) fn differs_from(user: &NodeUser) -> Result<bool, Failure> {
    for (name, wanted) in wanted_drop_ins(user) {
        let path = Path::new(DROP_INS).join(name);
        let present = match std::fs::read(&path) {
            Err(error) if error.kind() == ErrorKind::NotFound => None,
            read => Some(read.map_err(|error| Failure::Refused(format!("cannot read {}: {error}", path.display())))?),
        };
        if present.as_deref() != wanted.map(str::as_bytes) {
            return Ok(true);
        }
    }
    Ok(new_uid(user)?.is_some())
}

/// Sets the uid and the drop-ins. The node must not run. At its start, systemd gives its state to
/// the new user.
pub(crate) fn configure(user: &NodeUser) -> Result<(), Failure> {
    if let Some(uid) = new_uid(user)? {
        run("usermod", &["--uid", &uid.to_string(), USER])?;
    }
    let folder = Path::new(DROP_INS);
    std::fs::create_dir_all(folder).map_err(|error| cannot(folder, &error))?;
    for (name, wanted) in wanted_drop_ins(user) {
        let path = folder.join(name);
        let done = match wanted {
            Some(text) => credentials::replace(&path, text.as_bytes(), 0o644),
            None => super::unless_missing(std::fs::remove_file(&path)),
        };
        done.map_err(|error| cannot(&path, &error))?;
    }
    Ok(())
}

/// Lets the service serve shares.
pub(super) fn allow_serving() -> std::io::Result<()> {
    std::fs::create_dir_all(DROP_INS)?;
    credentials::replace(&Path::new(DROP_INS).join("cluster.conf"), include_bytes!("../../../package/cluster.conf"), 0o644)
}

/// Runs a program of the system, and returns its output.
pub(crate) fn run(program: &str, arguments: &[&str]) -> Result<String, Failure> {
    let failed = |why: &dyn std::fmt::Display| Failure::Refused(format!("{program} {} has failed: {why}", arguments.join(" ")));
    let output = Command::new(program).args(arguments).output().map_err(|error| failed(&error))?;
    if !output.status.success() {
        return Err(failed(&String::from_utf8_lossy(&output.stderr).trim()));
    }
    Ok(String::from_utf8_lossy(&output.stdout).trim().to_owned())
}
