//! The ids of NFS 3 clients and of their locks. The protocol gives a client no id, so each node
//! derives the same one from the request. The table stores these ids, so their layout has to stay.

use std::fmt;
use std::net::{IpAddr, Ipv4Addr};

use xxhash_rust::xxh3::{xxh3_64, xxh3_64_with_seed};

use crate::command::NfsOwner;
use crate::id::{ClientGuid, CreateGuid, FileKey, NfsClient, NfsOwnerId, OpenId};
use crate::nlm::NlmKey;

const MACHINE_PREFIX: &[u8; 3] = b"nf3";
const LOCK_HOST_PREFIX: &[u8; 3] = b"nlm";
const DENY_MODE_PREFIX: &[u8; 4] = b"deny";

fn address_bits(address: IpAddr) -> u128 {
    match address {
        IpAddr::V4(address) => address.to_bits().into(),
        IpAddr::V6(address) => address.to_bits(),
    }
}

fn hash_of(address: IpAddr) -> u64 {
    xxh3_64(&address_bits(address).to_be_bytes())
}

/// An id has a prefix, the address's family, 32 bits of a hash, and the address's last 64 bits.
fn client_id(prefix: [u8; 3], address: IpAddr, detail: &[u8]) -> NfsClient {
    let mut id = address_bits(address).to_be_bytes();
    id[..3].copy_from_slice(&prefix);
    id[3] = if address.is_ipv4() { 4 } else { 6 };
    id[4..8].copy_from_slice(&xxh3_64_with_seed(detail, hash_of(address)).to_be_bytes()[..4]);
    NfsClient::from_bytes(id)
}

/// The id of a machine's session at one address of the cluster.
pub fn machine(address: IpAddr, server: IpAddr) -> NfsClient {
    client_id(*MACHINE_PREFIX, address, &address_bits(server).to_be_bytes())
}

/// The id under which the table remembers a machine's requests, whichever address they came to.
pub fn sender(address: IpAddr) -> NfsClient {
    client_id(*MACHINE_PREFIX, address, &[])
}

/// True for a client whose opens are transient: its node makes them, and closes them when idle.
pub(crate) fn is_machine(client: ClientGuid) -> bool {
    client.to_bytes().starts_with(MACHINE_PREFIX)
}

/// The client that holds a machine's locks. It has no open, so its locks never expire.
///
/// Machines behind one address differ by their names, and clones of one image by their addresses.
pub fn lock_host(address: IpAddr, name: &[u8]) -> NfsClient {
    client_id(*LOCK_HOST_PREFIX, address, &name.to_ascii_lowercase())
}

pub(crate) fn is_lock_host(client: NfsClient) -> bool {
    client.to_bytes().starts_with(LOCK_HOST_PREFIX)
}

/// True if `client` is a [`machine`] that has [the same address](have_same_address) as this host.
pub(crate) fn is_machine_of(client: ClientGuid, host: NfsClient) -> bool {
    is_machine(client) && have_same_address(NfsClient::from_bytes(client.to_bytes()), host)
}

/// The lowest and the highest name of the opens that stand for deny modes on a file.
pub fn deny_mode_names(file: &FileKey) -> (CreateGuid, CreateGuid) {
    (deny_mode_name_with(file, 0), deny_mode_name_with(file, u64::MAX))
}

/// The name of the open that stands for a deny mode. The next node finds the open by it.
pub fn deny_mode_name(key: NlmKey) -> CreateGuid {
    deny_mode_name_with(&key.file(), xxh3_64(&key.to_bytes()))
}

fn deny_mode_name_with(file: &FileKey, number: u64) -> CreateGuid {
    let mut name = u128::from(number).to_be_bytes();
    name[..4].copy_from_slice(DENY_MODE_PREFIX);
    name[4..8].copy_from_slice(&xxh3_64(&file.file.to_bytes()).to_be_bytes()[..4]);
    CreateGuid::from_bytes(name)
}

pub(crate) fn is_deny_mode_name(name: CreateGuid) -> bool {
    name.to_bytes().starts_with(DENY_MODE_PREFIX)
}

/// True if [`address_of`] is the same for two [hosts](lock_host).
pub fn have_same_address(one: NfsClient, other: NfsClient) -> bool {
    let address = |host: NfsClient| {
        let id = host.to_bytes();
        let is_ipv4 = id[LOCK_HOST_PREFIX.len()] == 4;
        u128::from_be_bytes(id) & if is_ipv4 { u32::MAX.into() } else { u128::from(u64::MAX) }
    };
    address(one) == address(other)
}

/// The address of a [`lock_host`] for people. Of an IPv6 address only the end is known.
pub fn address_of(host: NfsClient) -> Option<String> {
    let id = host.to_bytes();
    if id.strip_prefix(LOCK_HOST_PREFIX)?.starts_with(&[4]) {
        return id.last_chunk().map(|octets: &[u8; 4]| Ipv4Addr::from(*octets).to_string());
    }
    let groups = id[8..].as_chunks().0.iter().map(|group| format!("{:x}", u16::from_be_bytes(*group)));
    Some(format!("...:{}", groups.collect::<Vec<_>>().join(":")))
}

/// A process that holds NLM locks.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub struct Process {
    /// The client's number for the process.
    pub svid: u32,
    hash: u64,
}

impl Process {
    /// Linux numbers its processes anew for each server address, so that address is part of the id.
    pub fn new(svid: u32, owner_handle: &[u8], server: IpAddr) -> Process {
        Process { svid, hash: xxh3_64_with_seed(owner_handle, hash_of(server)) }
    }

    /// The process as an owner in the table. `boot` is the client's NSM state number.
    pub fn in_boot(self, boot: u32) -> NfsOwnerId {
        NfsOwnerId::from_u128(u128::from(boot) << 96 | u128::from(self.svid) << 64 | u128::from(self.hash))
    }

    /// The process of an owner, and the NSM state number with which it has locked.
    pub fn of(owner: NfsOwnerId) -> (Process, u32) {
        let [boot0, boot1, boot2, boot3, svid0, svid1, svid2, svid3, hash @ ..] = owner.to_bytes();
        let process = Process { svid: u32::from_be_bytes([svid0, svid1, svid2, svid3]), hash: u64::from_be_bytes(hash) };
        (process, u32::from_be_bytes([boot0, boot1, boot2, boot3]))
    }
}

/// Names the NLM locks of one process on one file for operators, as in `l00c0ffee1234`.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct LockId(u64);

impl LockId {
    const BITS: u32 = 48;
    /// The table counts opens from 1, so no open's id has this bit.
    const MARK: u64 = 1 << 63;

    /// None unless the owner is of NLM.
    pub fn of(file: &FileKey, owner: NfsOwner) -> Option<LockId> {
        let ids = [file.file.to_bytes(), owner.client.to_bytes(), owner.owner.to_bytes()];
        let hash = xxh3_64_with_seed(ids.as_flattened(), file.volume.get());
        is_lock_host(owner.client).then_some(LockId(hash >> (u64::BITS - LockId::BITS)))
    }

    /// Reads the form that [`Display`](fmt::Display) writes.
    pub fn parse(text: &str) -> Option<LockId> {
        let number = u64::from_str_radix(text.strip_prefix(['l', 'L'])?, 16).ok()?;
        (number >> LockId::BITS == 0).then_some(LockId(number))
    }

    /// The number that stands for these locks in a request to close an open.
    pub fn as_open(self) -> OpenId {
        OpenId::new(LockId::MARK | self.0)
    }

    /// The id in a request to close an open, as the operator has written it.
    pub fn name_of(open: OpenId) -> String {
        LockId::in_open(open).map_or_else(|| open.to_string(), |locks| locks.to_string())
    }

    /// None for the id of a real open.
    pub fn in_open(open: OpenId) -> Option<LockId> {
        (open.get() & LockId::MARK != 0).then_some(LockId(open.get() & !LockId::MARK))
    }
}

impl fmt::Display for LockId {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "l{:012x}", self.0)
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::id::{FileId, VolumeId};

    fn ip(text: &str) -> IpAddr {
        text.parse().unwrap()
    }

    #[test]
    fn a_lock_host_differs_by_address_and_name_and_shows_its_address() {
        let host = lock_host(ip("10.0.0.7"), b"web");
        assert_eq!(host, lock_host(ip("10.0.0.7"), b"WEB"));
        assert_ne!(host, lock_host(ip("10.0.0.7"), b"db"));
        assert_ne!(lock_host(ip("fd00:1::7"), b"web"), lock_host(ip("fd00:2::7"), b"web"));
        assert_eq!(address_of(host).as_deref(), Some("10.0.0.7"));
        assert_eq!(address_of(lock_host(ip("fd00::a:7"), b"web")).as_deref(), Some("...:0:0:a:7"));
        assert_eq!(address_of(sender(ip("10.0.0.7"))), None);
    }

    #[test]
    fn an_owner_keeps_its_process_and_boot_and_differs_by_the_server_address() {
        let process = Process::new(7, b"7@web", ip("10.0.0.50"));
        assert_eq!(Process::of(process.in_boot(3)), (process, 3));
        assert_ne!(process, Process::new(7, b"7@web", ip("10.0.0.51")));
    }

    #[test]
    fn the_id_of_a_lock_survives_its_text_and_the_request_to_close_it() {
        let file = FileKey { volume: VolumeId::new(1), file: FileId::from_u128(2), stream: None };
        let owner = NfsOwner { client: lock_host(ip("10.0.0.7"), b"web"), owner: NfsOwnerId::from_u128(3) };
        let id = LockId::of(&file, owner).unwrap();
        assert_eq!(LockId::parse(&id.to_string()), Some(id));
        assert_eq!(LockId::in_open(id.as_open()), Some(id));
        assert_eq!(LockId::in_open(OpenId::new(5)), None);
        assert_eq!(LockId::of(&file, NfsOwner { client: NfsClient::from_u128(1), ..owner }), None);
    }
}
