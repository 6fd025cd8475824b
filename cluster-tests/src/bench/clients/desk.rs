//! One client of a large site. It keeps a session, a watch on the share's root and durable leases on programs, as a Windows desktop does.

use std::net::{Ipv4Addr, SocketAddr};
use std::time::{Duration, Instant};

use anyhow::{Context as _, Result, ensure};
use lease::{Caching, ClientGuid, CreateGuid, LeaseKey};
use smb::client::{Client, ClientError, Handle};
use smb_wire::wire::create::{AccessMask, CreateOptions};
use smb_wire::wire::{FileId, NtStatus};
use tokio::net::TcpSocket;
use tokio::time::sleep;

use crate::served::{PATIENCE, SHARE};

/// The durable leases of each client.
pub(super) const LEASES: usize = 20;
/// The files that all clients have their leases on.
pub(super) const PROGRAMS: usize = 500;
/// The folders in which clients have a file each.
pub(super) const HOMES: usize = 100;
/// How often a client tries again.
const RETRY: Duration = Duration::from_millis(100);

const READS: (AccessMask, CreateOptions) = (AccessMask::FILE_GENERIC_READ, CreateOptions::NON_DIRECTORY_FILE);
const LISTS: (AccessMask, CreateOptions) = (AccessMask::FILE_GENERIC_READ, CreateOptions::DIRECTORY_FILE);

pub(super) fn program(number: usize) -> String {
    format!("programs/{}.dll", number % PROGRAMS)
}

pub(super) fn document(client: usize) -> String {
    format!("homes/{}/{client}.doc", client % HOMES)
}

#[derive(Debug)]
pub(super) struct Desk {
    number: usize,
    client: Client,
    root: FileId,
    /// Each with the number of its lease key and CreateGuid.
    handles: Vec<(String, u128, FileId)>,
    last_key: u128,
}

impl Desk {
    pub(super) async fn arrive(number: usize, node: SocketAddr) -> Result<Desk> {
        let client = connect(number, node, None).await?;
        let mut desk = Desk { number, client, root: FileId::default(), handles: Vec::new(), last_key: (number as u128 + 1) << 64 };
        desk.watch_root().await?;
        for lease in 0..LEASES {
            let (name, key) = (program(number * LEASES + lease).replace('/', "\\"), desk.next_key());
            let opened = desk.client.open_as(&name, READS, Some((LeaseKey::from_u128(key), Caching::RH)), kept(key)).await?;
            ensure!(opened.contexts.durable_v2.is_some(), "{name} is not durable: {:?}", opened.contexts);
            desk.handles.push((name, key, opened.file_id));
        }
        Ok(desk)
    }

    fn next_key(&mut self) -> u128 {
        self.last_key += 1;
        self.last_key
    }

    async fn watch_root(&mut self) -> Result<()> {
        let key = self.next_key();
        self.root = self.client.open_as("", LISTS, Some((LeaseKey::from_u128(key), Caching::RH)), kept(key)).await?.file_id;
        Ok(self.client.watch(self.root).await?)
    }

    /// Opens its own file and closes it. Returns the time of the open.
    pub(super) async fn work(&mut self) -> Result<Duration> {
        let (name, key, begun) = (document(self.number).replace('/', "\\"), self.next_key(), Instant::now());
        let opened = self.client.open(&name, LeaseKey::from_u128(key), kept(key)).await?;
        let took = begun.elapsed();
        self.client.close(opened.file_id).await?;
        Ok(took)
    }

    /// Takes up a break or the answer to its watch. True for the second.
    pub(super) async fn heed(&mut self) -> Result<bool, ClientError> {
        let (notice, has_heard) = self.client.next_news().await?;
        if let Some(notice) = notice.filter(|notice| notice.current & !Caching::R.bits() != 0) {
            self.client.acknowledge(&notice).await?;
        }
        if has_heard {
            self.client.watch(self.root).await?;
        }
        Ok(has_heard)
    }

    /// Goes on through another node. Returns the number of handles that it has lost.
    pub(super) async fn move_to(&mut self, node: SocketAddr) -> Result<usize> {
        let (previous, begun, mut lost) = (self.client.session_id(), Instant::now(), 0);
        self.client = connect(self.number, node, Some(previous)).await?;
        for (name, key, file_id) in &self.handles {
            let (lease, again) =
                (Some((LeaseKey::from_u128(*key), Caching::RH)), Handle::Again(CreateGuid::from_u128(*key), *file_id));
            loop {
                match self.client.open_as(name, READS, lease, again).await {
                    Ok(opened) => lost += usize::from(opened.contexts.lease.is_none_or(|lease| lease.state != Caching::RH.bits())),
                    Err(ClientError::Status { status: NtStatus::FILE_NOT_AVAILABLE, .. }) if begun.elapsed() < PATIENCE => {
                        sleep(RETRY).await;
                        continue;
                    }
                    Err(ClientError::Status { status: NtStatus::OBJECT_NAME_NOT_FOUND, .. }) => lost += 1,
                    Err(error) => return Err(error).context("a reconnect"),
                }
                break;
            }
        }
        self.watch_root().await.map(|()| lost)
    }
}

fn kept(key: u128) -> Handle {
    Handle::Kept(CreateGuid::from_u128(key))
}

/// Each client has an address of its own, because a node divides its budgets by address.
async fn connect(number: usize, node: SocketAddr, previous: Option<u64>) -> Result<Client> {
    let own = Ipv4Addr::from_bits(Ipv4Addr::new(127, 128, 0, 1).to_bits() + u32::try_from(number)?);
    let begun = Instant::now();
    loop {
        let attempt = async {
            let socket = TcpSocket::new_v4()?;
            socket.bind((own, 0).into())?;
            Client::over(socket.connect(node).await?, ClientGuid::from_u128(number as u128 + 1), SHARE, previous).await
        };
        match attempt.await {
            Ok(client) => return Ok(client),
            Err(error) if begun.elapsed() > PATIENCE => return Err(error).context("a logon"),
            Err(_) => sleep(RETRY).await,
        }
    }
}
