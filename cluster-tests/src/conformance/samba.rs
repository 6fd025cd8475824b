//! Samba's own server under the same tests and loads, to stand beside ours: Debian's smbd on a loopback port, with folders of its own.

use std::fmt::Write as _;
use std::net::SocketAddr;
use std::os::unix::fs::PermissionsExt;
use std::path::{Path, PathBuf};
use std::time::Duration;

use anyhow::{Context as _, Result, ensure};

use super::torture::Torture;
use super::{SECOND_USER, USER};
use crate::ports;
use crate::process::{Process, proportional_size};

/// How long it may take to end.
const ENDS_WITHIN: Duration = Duration::from_secs(10);
/// The folders that it keeps what it knows in.
const FOLDERS: [(&str, &str); 6] = [
    ("private dir", "private"),
    ("state directory", "state"),
    ("lock directory", "lock"),
    ("cache directory", "cache"),
    ("pid directory", "pid"),
    ("ncalrpc dir", "ncalrpc"),
];
/// What it needs to run beside another, and nothing that bears on files.
const ALONE: &str = "server role = standalone server
bind interfaces only = yes
disable netbios = yes
load printers = no
printcap name = /dev/null
";
/// What the tests need besides: files that may be opened for everything, all caching that there is, and the controls for tests.
const FOR_TESTS: &str = "workgroup = TORTURE
kernel oplocks = no
kernel share modes = no
posix locking = no
durable handles = yes
persistent handles = yes
server multi channel support = yes
smb3 directory leases = yes
smbd:FSCTL_SMBTORTURE = yes
vfs objects = acl_xattr streams_xattr
acl_xattr:ignore system acls = yes
acl_xattr:default acl style = windows
";

/// A running smbd. Dropping it ends it, and the processes that it has started for its connections.
#[derive(Debug)]
pub(crate) struct Samba {
    /// Where it listens.
    pub(crate) address: SocketAddr,
    process: Process,
}

impl Samba {
    /// Starts the smbd of the system that smbtorture is of, with everything of its own below `folder`.
    pub(super) fn start(system: &Torture, folder: &Path, shares: &[(String, PathBuf)], available: bool) -> Result<Samba> {
        std::fs::write(folder.join("smbpasswd"), passwords(system)?)?;
        for (_, path) in shares {
            std::fs::set_permissions(path, PermissionsExt::from_mode(0o777))?;
            std::os::unix::fs::chown(path, Some(account(system, USER.name)?), None)?;
        }
        let passwords = system.inside(&folder.join("smbpasswd"));
        let mut text = format!("passdb backend = smbpasswd:{}\n{FOR_TESTS}", passwords.display());
        for (name, path) in shares {
            let path = system.inside(path);
            writeln!(text, "[{name}]\npath = {}\nread only = no", path.display()).expect("writing to a string");
            if available {
                text.push_str("continuous availability = yes\n");
            }
        }
        Samba::launch(system, folder, own_address()?, &text)
    }

    /// Whether this system has it.
    pub(crate) fn is_installed() -> bool {
        std::process::Command::new("smbd").arg("--version").output().is_ok_and(|said| said.status.success())
    }

    /// Starts this system's smbd as it is without a word of configuration, with one folder that anybody may write to.
    pub(crate) fn plain(folder: &Path, share: (&str, &Path)) -> Result<Samba> {
        Samba::with(folder, share, "")
    }

    /// Starts smbd with further global settings.
    pub(crate) fn with(folder: &Path, share: (&str, &Path), more: &str) -> Result<Samba> {
        Samba::open(&Torture::new(None), folder, own_address()?, share, more)
    }

    /// The bytes of memory that it has with the processes of its connections.
    pub(crate) fn memory(&self) -> Result<f64> {
        let parent = self.process.id();
        let children = std::fs::read_to_string(format!("/proc/{parent}/task/{parent}/children"))?;
        // A helper may have ended since.
        let of_children = children.split_whitespace().filter_map(|child| proportional_size(child.parse().ok()?).ok());
        Ok(proportional_size(parent)? + of_children.sum::<f64>())
    }

    /// The same of any system and address, with more settings.
    pub(super) fn open(
        system: &Torture,
        folder: &Path,
        address: SocketAddr,
        (name, path): (&str, &Path),
        more: &str,
    ) -> Result<Samba> {
        let path = system.inside(path);
        let text = format!("{more}[{name}]\npath = {}\nread only = no\nguest ok = yes\nforce user = root\n", path.display());
        Samba::launch(system, folder, address, &text)
    }

    /// Starts it with these settings behind those of its folders.
    fn launch(system: &Torture, folder: &Path, address: SocketAddr, settings: &str) -> Result<Samba> {
        let (host, port) = (address.ip(), address.port());
        let mut text = format!("[global]\nsmb ports = {port}\ninterfaces = {host}/8\n{ALONE}");
        for (key, name) in FOLDERS {
            let path = folder.join(name);
            std::fs::create_dir(&path)?;
            writeln!(text, "{key} = {}", system.inside(&path).display()).expect("writing to a string");
        }
        // The folder is made for its owner alone, and the users of the tests have to come through.
        std::fs::set_permissions(folder, PermissionsExt::from_mode(0o755))?;
        std::fs::set_permissions(folder.join("ncalrpc"), PermissionsExt::from_mode(0o755))?;
        let config = folder.join("smb.conf");
        std::fs::write(&config, text + settings)?;
        let mut command = system.program("smbd");
        command.args(["--foreground", "--debug-stdout", "--configfile"]).arg(system.inside(&config));
        let process = Process::start("smbd", &mut command, &folder.join("smbd.log"))?;
        Ok(Samba { address, process })
    }
}

impl Drop for Samba {
    fn drop(&mut self) {
        end(&mut self.process);
    }
}

/// Ends a program of Samba. Asked to end it takes its children along; killed it would leave them.
pub(super) fn end(process: &mut Process) {
    let ended = process.terminate().and_then(|()| process.wait(ENDS_WITHIN));
    if let Err(error) = ended {
        eprintln!("a program of Samba does not end: {error:#}");
    }
}

/// An address that Samba may have on its own.
fn own_address() -> Result<SocketAddr> {
    let port = ports::same_port(1)?[0].port();
    Ok(SocketAddr::from(([127, 0, 0, 1], port)))
}

/// The number of an account of the system. Samba takes nobody that has none.
fn account(system: &Torture, name: &str) -> Result<u32> {
    let said = system.program("id").args(["-u", name]).output().context("cannot run id")?;
    ensure!(said.status.success(), "Samba needs an account '{name}' on its system: useradd -M {name}");
    String::from_utf8_lossy(&said.stdout).trim().parse().context("id gives no number")
}

/// The file of passwords (smbpasswd(5)): name, number, no LM hash, the NT hash, flags, and when it was changed.
fn passwords(system: &Torture) -> Result<String> {
    let line = |user: &super::User| {
        let number = account(system, user.name)?;
        let (none, hash) = ("X".repeat(32), user.nt_hash.to_uppercase());
        Ok(format!("{}:{number}:{none}:{hash}:[U          ]:LCT-65000000:\n", user.name))
    };
    [USER, SECOND_USER].iter().map(line).collect()
}
