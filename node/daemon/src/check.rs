//! `tenure serve --check`: all that can be tried without serving, in one run. The files with which it tries a share's file system are removed again.

use std::fs::File;
use std::io::{self, ErrorKind};
use std::net::{SocketAddr, TcpListener, ToSocketAddrs};
use std::os::unix::fs::MetadataExt;
use std::path::Path;

use identity::auth::Users;
use raft::store::{DataDir, Identity, OpenError};
use rustix::fs::Access;
use storage::{Abilities, History};
use tenure_common::cluster_id::cluster_id;
use tenure_common::config::{Config, NamedShare};
use tenure_common::exit::Failure;
use tenure_common::output;

use super::args::Serve;
use super::{folder, memory, security};
use crate::telemetry;

/// The result of the check.
#[derive(Debug, Default)]
struct Findings {
    /// Faults, with which the node would not start.
    faults: Vec<String>,
    /// Warnings, with which it would.
    notes: Vec<String>,
}

/// Tries everything.
///
/// # Errors
///
/// Usage, with all that is wrong.
pub(super) fn run(serve: Serve) -> Result<(), Failure> {
    let (config, faults) = Config::examine(serve.config.as_deref(), serve.overrides);
    let mut found = Findings { faults: faults.iter().map(ToString::to_string).collect(), notes: Vec::new() };
    if let Err(failure) = memory::check_limit() {
        found.faults.push(failure.to_string());
    }
    if let Some(config) = &config {
        found.certificates(config);
        found.front(config);
        found.data(config);
        found.listeners(config);
        found.names(config);
        if let Some(failure) = telemetry::obstacle(config) {
            found.faults.push(failure.to_string());
        }
    }
    for note in &found.notes {
        output::line(&format!("note: {note}"))?;
    }
    match (&found.faults[..], config) {
        ([], Some(config)) => output::line(&format!("{} of '{}' can serve", config.node, config.cluster)),
        (faults, _) => Err(Failure::Usage(format!("{}:\n  {}", output::count(faults.len() as u64, "fault"), faults.join("\n  ")))),
    }
}

impl Findings {
    fn certificates(&mut self, config: &Config) {
        let Some(folder) = &config.tls else { return };
        match security::certificates(config, folder) {
            Err(failure) => self.faults.push(failure.to_string()),
            Ok(tls) => self.faults.extend(tls.disbelieved().map(|why| format!("tls: {}: {why}", folder.join("tls.crt").display()))),
        }
    }

    /// The file of users, and the folders of shares.
    fn front(&mut self, config: &Config) {
        match config
            .smb
            .as_ref()
            .and_then(|smb| smb.users.as_deref())
            .filter(|_| !tenure_common::catalog_files::files_imported(&config.data))
            .map(Users::load)
        {
            Some(Err(error)) => self.faults.push(format!("smb.users: {error}")),
            Some(Ok(users)) if users.is_empty() => self.notes.push(
                "the file of users names no user, so nobody can log on with a password: tenure user add NAME adds one".to_owned(),
            ),
            Some(Ok(_)) | None => {}
        }
        self.faults.extend(config.smb.as_ref().and_then(|smb| identity::domain::Domain::load(smb.domain.clone()?).err()));
        for address in config.smb.iter().flat_map(|smb| &smb.addresses) {
            let problem = pool::check(address).err();
            self.notes.extend(
                problem.map(|why| format!("if started like this, the node cannot take the pool address {}: {why}", address.ip)),
            );
        }
        for NamedShare { name, served, .. } in config.shares.values() {
            let Some(served) = served else { continue };
            let needed = if served.read_only { Access::READ_OK } else { Access::READ_OK | Access::WRITE_OK };
            if let Err(why) = usable(&served.path, needed) {
                self.faults.push(format!("share.path of '{name}' ({}) {why}", served.path.display()));
            } else if let Err(error) = self.file_system(name, &served.path) {
                let why = Abilities::explain_error(&served.path, error);
                self.faults.push(format!("share.path of '{name}' ({}) cannot be used: {why}", served.path.display()));
            }
        }
    }

    /// Tries what one node can try of a share's file system.
    fn file_system(&mut self, name: &str, path: &Path) -> storage::Result<()> {
        let (history, abilities) = (History::of(path)?, Abilities::of(path)?);
        if !history.is_established() {
            // The probe has made it. It stays if a running node has files in it.
            std::fs::remove_dir(path.join(".tenure")).ok();
        }
        for defect in &abilities.defects {
            let why = abilities.explain(*defect);
            if history.tolerates(path, &abilities, *defect)? {
                self.notes.push(format!("share '{name}' will be served with a warning: {why}"));
            } else {
                self.faults.push(format!("share '{name}' will not be served: {why}"));
            }
        }
        if abilities.remote {
            self.notes.push(format!("share '{name}' is on a remote file system; two running nodes of this version test its caching, and tenure doctor shows the result"));
        }
        Ok(())
    }

    /// The data folder: whose it is, and whether it can be written.
    fn data(&mut self, config: &Config) {
        let data = config.data.as_path();
        let Some(there) = data.ancestors().find(|folder| folder.exists()) else { return };
        if let Err(why) = usable(there, Access::READ_OK | Access::WRITE_OK) {
            let missing = if there == data { String::new() } else { format!("does not exist, and {} ", there.display()) };
            self.faults.push(format!("data ({}) {missing}{why}", data.display()));
            return;
        }
        let expected = Identity { cluster: cluster_id(&config.cluster, config.restore_id), node: config.node };
        let wrong = match DataDir::identity(data) {
            Ok(Some(found)) if found != expected => Some(OpenError::Foreign { path: data.to_owned(), found, expected }),
            Ok(_) => None,
            Err(error) => Some(error),
        };
        self.faults.extend(wrong.map(|error| folder::refused(config, &error).to_string()));
        let owner = there.metadata().map_or(0, |data| data.uid());
        if there == data && rustix::process::geteuid().is_root() && owner != 0 {
            self.notes.push(format!(
                "files and ports were checked as root, but the node runs as user {owner}, who owns its data: repeat the check \
                 with sudo -u '#{owner}'"
            ));
        }
    }

    /// Whether each address can be listened on.
    fn listeners(&mut self, config: &Config) {
        let runs = is_locked(&config.data);
        if runs {
            self.notes.push(format!("{} is running, so the ports that it uses were not checked", config.node));
        }
        let smb = config.smb.as_ref().map(|smb| smb.listen);
        for (key, address) in
            [("listen", Some(config.listen)), ("admin.listen", config.admin), ("http.listen", config.http), ("smb.listen", smb)]
        {
            let Some(error) = address.and_then(|address| TcpListener::bind(address).err()) else { continue };
            if runs && error.kind() == ErrorKind::AddrInUse {
                continue;
            }
            self.faults.push(format!("{key} ({}) cannot be listened on: {}", shown(address), unbound(&error)));
        }
    }

    /// Whether names stand for addresses: each is looked up at the same time, since that can take long.
    fn names(&mut self, config: &Config) {
        let named = |key: &str, address: &str| (key.to_owned(), address.to_owned());
        let mut places = vec![named("advertise", &config.advertise)];
        places.extend(config.members.iter().map(|(id, address)| named(&format!("members.{id}"), address)));
        places.extend(config.join.iter().map(|address| named("join", address)));
        let collector = config.traces.iter().filter_map(|traces| traces.collector.strip_prefix("http://"));
        places.extend(collector.map(|address| named("traces.collector", address.trim_end_matches('/'))));
        let looked_up = std::thread::scope(|threads| {
            let lookups: Vec<_> = places.iter().map(|(_, address)| threads.spawn(|| address.to_socket_addrs().map(drop))).collect();
            lookups.into_iter().map(std::thread::ScopedJoinHandle::join).collect::<Vec<_>>()
        });
        for ((key, address), looked_up) in places.iter().zip(looked_up) {
            if let Ok(Err(error)) = looked_up {
                self.faults.push(format!("{key} ({address}) cannot be resolved: {error}"));
            }
        }
    }
}

fn shown(address: Option<SocketAddr>) -> String {
    address.map_or_else(String::new, |address| address.to_string())
}

/// Whether a folder is there that this process may use so.
fn usable(path: &Path, needed: Access) -> Result<(), String> {
    let folder = path.metadata().map_err(|error| format!("cannot be accessed: {error}"))?;
    if !folder.is_dir() {
        return Err("is not a folder".to_owned());
    }
    let who = rustix::process::geteuid().as_raw();
    rustix::fs::access(path, needed | Access::EXEC_OK).map_err(|error| {
        let how = if needed.contains(Access::WRITE_OK) { "read and written" } else { "read" };
        format!("cannot be {how} by user {who}: {}", io::Error::from(error))
    })
}

/// Says why the node cannot listen there, and what to do.
fn unbound(error: &io::Error) -> String {
    let advice = [
        (ErrorKind::AddrInUse, "; another program is using it"),
        (ErrorKind::AddrNotAvailable, "; it is not an address of this machine"),
        (ErrorKind::PermissionDenied, "; a port below 1024 needs root or CAP_NET_BIND_SERVICE, which a systemd unit can grant"),
    ];
    let advice = advice.iter().find(|(kind, _)| *kind == error.kind()).map_or("", |(_, advice)| advice);
    format!("{error}{advice}")
}

/// Whether a node has this folder open.
fn is_locked(data: &Path) -> bool {
    // The lock is given back at once, with the file.
    File::open(data.join("lock")).is_ok_and(|lock| matches!(lock.try_lock_shared(), Err(std::fs::TryLockError::WouldBlock)))
}
