//! A client of either protocol, so that one workload runs with both.

use std::sync::Arc;

use futures::future::BoxFuture;
use smb_wire::wire::create::CreateOptions;

use super::actor::{Actor, Answer, Expected, Failed, Route, is_missing, outcome};
use super::event::What;
use super::nfs::Nfs;
use super::smb::{Opening, Smb};
use super::world::World;

/// The length of a record: a version, and its complement.
pub(super) const RECORD_BYTES: u32 = 16;
/// Clients lock the first record of a file.
pub(super) const LOCKED_BYTES: u64 = RECORD_BYTES as u64;

pub(super) fn record(version: u64) -> Vec<u8> {
    [version.to_le_bytes(), (!version).to_le_bytes()].concat()
}

/// The version in a record. Zeros, or a part of a record, have none.
pub(super) fn version_in(bytes: &[u8]) -> Option<u64> {
    Some(u64::from_le_bytes(*bytes.first_chunk()?)).filter(|version| record(*version) == bytes)
}

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Protocol {
    Smb,
    Nfs,
}

impl Protocol {
    /// SMB for even numbers, and NFS for odd ones.
    pub(super) fn alternating(number: usize) -> Protocol {
        if number.is_multiple_of(2) { Protocol::Smb } else { Protocol::Nfs }
    }
}

#[derive(Debug)]
pub(super) enum Client {
    Smb(Box<Smb>),
    Nfs(Box<Nfs>),
}

/// The methods return boxed futures, so that the futures of the workloads stay small.
impl Client {
    /// A client that prefers the node with the index `home`. Its name has its protocol, its role and a number.
    pub(super) fn new(world: &Arc<World>, protocol: Protocol, role: &str, home: usize, expected: Expected) -> Client {
        match protocol {
            Protocol::Smb => Client::Smb(Box::new(Smb::new(Actor::new(world, &format!("smb-{role}"), home, expected)))),
            Protocol::Nfs => Client::Nfs(Box::new(Nfs::new(Actor::new(world, &format!("nfs-{role}"), home, expected)))),
        }
    }

    /// A client that looks at what others change. One of SMB stays with its node, so that each node's caches are read.
    pub(super) fn watcher(world: &Arc<World>, protocol: Protocol, role: &str, home: usize, expected: Expected) -> Client {
        match protocol {
            Protocol::Smb => {
                Client::Smb(Box::new(Smb::new(Actor::new(world, &format!("smb-{role}"), home, expected).via(Route::Stays))))
            }
            Protocol::Nfs => Client::new(world, protocol, role, home, expected),
        }
    }

    pub(super) fn actor(&mut self) -> &mut Actor {
        match self {
            Client::Smb(smb) => &mut smb.actor,
            Client::Nfs(nfs) => &mut nfs.actor,
        }
    }

    pub(super) fn as_smb(&mut self) -> Option<&mut Smb> {
        match self {
            Client::Smb(smb) => Some(smb),
            Client::Nfs(_) => None,
        }
    }

    pub(super) fn is_open(&self) -> bool {
        match self {
            Client::Smb(smb) => smb.is_open(),
            Client::Nfs(nfs) => nfs.is_open(),
        }
    }

    /// Lets a client without an open file return to its own node.
    pub(super) fn drift_home(&mut self) {
        if !self.is_open() && self.actor().goes_home() {
            match self {
                Client::Smb(smb) => smb.hang_up(),
                Client::Nfs(nfs) => nfs.reboot(),
            }
        }
    }

    /// Waits until the client has a connection.
    pub(super) fn connect(&mut self) -> BoxFuture<'_, ()> {
        match self {
            Client::Smb(smb) => Box::pin(smb.connect()),
            Client::Nfs(nfs) => Box::pin(nfs.connect()),
        }
    }

    /// Opens a file, after closing the one before. NFS keeps each open through a failover.
    pub(super) fn open<'a>(&'a mut self, path: &'a str, opening: Opening) -> BoxFuture<'a, Answer> {
        match self {
            Client::Smb(smb) => Box::pin(smb.open(path, opening)),
            Client::Nfs(nfs) => Box::pin(nfs.open(path, opening)),
        }
    }

    /// Closes the file, if one is open. The history has any error.
    pub(super) async fn close(&mut self) {
        let _recorded = self.try_close().await;
    }

    pub(super) fn try_close(&mut self) -> BoxFuture<'_, Answer> {
        match self {
            Client::Smb(smb) => Box::pin(smb.close()),
            Client::Nfs(nfs) => Box::pin(nfs.close()),
        }
    }

    pub(super) fn read(&mut self, offset: u64, length: u32) -> BoxFuture<'_, Answer<Vec<u8>>> {
        match self {
            Client::Smb(smb) => Box::pin(smb.read(offset, length)),
            Client::Nfs(nfs) => Box::pin(nfs.read(offset, length)),
        }
    }

    pub(super) fn write(&mut self, offset: u64, version: u64) -> BoxFuture<'_, Answer> {
        Box::pin(async move {
            match self {
                Client::Smb(smb) => smb.write(offset, &record(version)).await,
                Client::Nfs(nfs) => nfs.write(offset, &record(version)).await,
            }
        })
    }

    pub(super) fn size(&mut self) -> BoxFuture<'_, Answer<u64>> {
        match self {
            Client::Smb(smb) => Box::pin(smb.size()),
            Client::Nfs(nfs) => Box::pin(nfs.size()),
        }
    }

    pub(super) fn set_lock(&mut self, locked: bool) -> BoxFuture<'_, Answer> {
        match self {
            Client::Smb(smb) => Box::pin(smb.set_lock(locked)),
            Client::Nfs(nfs) => Box::pin(nfs.set_lock(locked)),
        }
    }

    /// Renames a file that the client does not have open. NFS always replaces the target.
    pub(super) fn rename<'a>(&'a mut self, from: &'a str, to: &'a str, replaces: bool) -> BoxFuture<'a, Answer> {
        match self {
            Client::Smb(smb) => Box::pin(async move {
                smb.open(from, Opening::DELETE).await?;
                let renamed = smb.rename(to, replaces).await;
                smb.close().await.ok();
                renamed
            }),
            Client::Nfs(nfs) => Box::pin(nfs.rename(from, to)),
        }
    }

    /// Deletes a file. After SMB it goes with its last open, which may be another client's.
    pub(super) fn remove<'a>(&'a mut self, path: &'a str) -> BoxFuture<'a, Answer> {
        match self {
            Client::Smb(smb) => Box::pin(async move {
                let on_close = smb.actor.one_in(2);
                let options = if on_close { CreateOptions::DELETE_ON_CLOSE } else { Opening::DELETE.options };
                smb.open(path, Opening { options, ..Opening::DELETE }).await?;
                let marked = if on_close { Ok(()) } else { smb.mark_for_deletion().await };
                let closed = smb.close().await;
                marked.and(closed.map_err(|_| Failed::Unclear))
            }),
            Client::Nfs(nfs) => Box::pin(nfs.remove(path)),
        }
    }

    /// Renames or deletes a file whose name no other client changes. SMB sends every second such change as Linux does.
    pub(super) async fn change_own_name(&mut self, from: &str, to: Option<&str>, replaces: bool) -> Answer {
        if self.actor().one_in(2)
            && let Client::Smb(smb) = self
        {
            return Box::pin(smb.change_name_at_once(from, to)).await;
        }
        match to {
            Some(to) => self.rename(from, to, replaces).await,
            None => self.remove(from).await,
        }
    }

    /// Looks a name up. SMB opens the file for that, which delays its deletion.
    pub(super) fn exists<'a>(&'a mut self, path: &'a str) -> BoxFuture<'a, Answer<bool>> {
        Box::pin(async move {
            let found = match self {
                Client::Smb(smb) => smb.open(path, Opening::LOOK).await,
                Client::Nfs(nfs) => nfs.look_up(path).await,
            };
            self.close().await;
            if is_missing(&found) { Ok(false) } else { found.map(|()| true) }
        })
    }

    /// The paths of the files in a folder.
    pub(super) fn list<'a>(&'a mut self, folder: &'a str) -> BoxFuture<'a, Answer<Vec<String>>> {
        Box::pin(async move {
            let names = match self {
                Client::Smb(smb) => {
                    smb.open(folder, Opening::FOLDER).await?;
                    let entries = smb.entries().await;
                    smb.close().await.ok();
                    entries?.into_iter().map(|(name, _)| name).collect()
                }
                Client::Nfs(nfs) => nfs.list(folder).await?,
            };
            Ok(names.iter().map(|name| format!("{folder}/{name}")).collect())
        })
    }

    /// Makes an empty file, and closes it.
    pub(super) async fn create(&mut self, path: &str) -> Answer {
        self.open(path, Opening::CREATE).await?;
        self.close().await;
        Ok(())
    }

    /// Writes a new version to the start of the open file, and records that under `path`.
    pub(super) async fn write_version(&mut self, path: &str) -> Answer {
        let (version, begun) = (self.actor().unique(), self.actor().now());
        let written = self.write(0, version).await;
        self.actor().note(begun, path, What::Wrote { version, outcome: outcome(&written) });
        written
    }

    /// Opens a file, reads and records the version at its start, and closes it.
    pub(super) async fn fetch_version(&mut self, path: &str, last: bool) -> Answer {
        self.open(path, Opening::READ).await?;
        let read = self.read_version(path, last).await;
        self.close().await;
        read
    }

    /// Reads the version at the start of the open file, and records that under `path`.
    pub(super) async fn read_version(&mut self, path: &str, last: bool) -> Answer {
        let begun = self.actor().now();
        let version = version_in(&self.read(0, RECORD_BYTES).await?);
        self.actor().note(begun, path, What::Read { version, last });
        Ok(())
    }
}
