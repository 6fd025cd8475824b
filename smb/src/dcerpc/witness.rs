//! The witness (MS-SWN). A client registers with another node than its own, and is told at once when its own is gone or drained.

mod nodes;

use std::collections::BTreeMap;
use std::net::IpAddr;
use std::time::Duration;

use identity::ndr::{Handle, Reader, Writer, new_handle};
use parking_lot::{Mutex, MutexGuard};
use tokio::sync::watch;
use tokio_util::sync::{CancellationToken, DropGuard};

use self::nodes::{Addresses, Health};
use super::{Answer, Fault, win32};
use crate::wire::text;

const GET_INTERFACE_LIST: u16 = 0;
const REGISTER: u16 = 1;
const UNREGISTER: u16 = 2;
const ASYNC_NOTIFY: u16 = 3;
const REGISTER_EX: u16 = 4;
const VERSION_1: u32 = 0x1_0001;
const VERSION_2: u32 = 0x2_0000;
/// States of an interface or a resource.
const AVAILABLE: u32 = 0x01;
const UNAVAILABLE: u32 = 0xff;
/// Flags of an interface and of an address.
const INTERFACE_WITNESS: u32 = 0x4;
const IPADDR_ONLINE: u32 = 0x8;
/// Types of notifications.
const RESOURCE_CHANGE: u32 = 1;
const CLIENT_MOVE: u32 = 2;
/// Bytes of InterfaceGroupName.
const GROUP_NAME_BYTES: usize = 520;
/// A client that was sent away loses its registration after so long. Windows registers for its new address only then.
const SENT_AWAY_FOR: Duration = Duration::from_secs(5);
/// Registrations of one association group.
const REGISTRATIONS_MAX: usize = 64;

#[derive(Debug)]
pub(crate) struct Witness {
    /// This node's own address.
    own: IpAddr,
    /// The name of the server, for which clients can get a ticket.
    pub(super) name: String,
    addresses: watch::Sender<Addresses>,
    /// A client may use a handle on another connection than it has registered on.
    registrations: Mutex<BTreeMap<Handle, (Registration, DropGuard)>>,
    groups: Mutex<BTreeMap<GroupId, Group>>,
}

/// An association group: the connections of one client that share their handles.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub(super) struct GroupId {
    pub(super) client: IpAddr,
    pub(super) number: u32,
}

#[derive(Debug, Default)]
struct Group {
    connections: usize,
    handles: Vec<Handle>,
}

#[derive(Debug, Clone)]
struct Registration {
    /// The address that the client uses for SMB.
    address: IpAddr,
    /// Its health as the client knows it.
    told: Health,
    /// How long a call waits for news.
    timeout: Duration,
    ended: CancellationToken,
}

/// A connection's membership in its association group. The group's registrations end with its last
/// connection (MS-RPCE 3.3.3.7.1).
pub(super) struct Registered<'a> {
    witness: &'a Witness,
    group: GroupId,
}

fn lock<T>(mutex: &Mutex<T>) -> MutexGuard<'_, T> {
    mutex.lock()
}

impl<'a> Registered<'a> {
    pub(super) fn new(witness: &'a Witness, group: GroupId) -> Registered<'a> {
        lock(&witness.groups).entry(group).or_default().connections += 1;
        Registered { witness, group }
    }

    pub(super) async fn answer(&self, operation: u16, arguments: &mut Reader<'_>) -> Answer {
        match operation {
            GET_INTERFACE_LIST => Ok(self.witness.interfaces()),
            REGISTER | REGISTER_EX => {
                let handle = self.register(operation == REGISTER_EX, arguments).ok_or(Fault::BadArguments)?;
                Ok(Writer(handle.unwrap_or_default().to_vec()).u32(handle.err().unwrap_or(win32::SUCCESS)))
            }
            UNREGISTER => {
                let removed = lock(&self.witness.registrations).remove(&arguments.handle().ok_or(Fault::BadArguments)?);
                Ok(Writer::default().u32(removed.map_or(win32::INVALID_PARAMETER, |_| win32::SUCCESS)))
            }
            ASYNC_NOTIFY => Ok(match self.witness.news(arguments.handle().ok_or(Fault::BadArguments)?).await {
                Ok((kind, Writer(news))) => Writer::default()
                    .pointer()
                    .u32(kind)
                    .count(news.len())
                    .u32(1)
                    .pointer()
                    .count(news.len())
                    .bytes(&news)
                    .u32(win32::SUCCESS),
                Err(error) => Writer::default().u32(0).u32(error),
            }),
            _ => Err(Fault::UnknownOperation),
        }
    }

    /// Any name of the server is taken, since only DNS knows them all.
    fn register(&self, extended: bool, arguments: &mut Reader<'_>) -> Option<Result<Handle, u32>> {
        let (version, server) = (arguments.u32()?, arguments.optional_text()?);
        if extended {
            let _share = arguments.optional_text()?;
        }
        let (address, client) = (arguments.optional_text()?, arguments.optional_text()?);
        let (_flags, seconds) = if extended { (arguments.u32()?, arguments.u32()?) } else { (0, 0) };
        let known = address.parse().ok().filter(|address| self.witness.addresses.borrow().contains_key(address));
        let (mut all, mut groups) = (lock(&self.witness.registrations), lock(&self.witness.groups));
        let own = &mut groups.get_mut(&self.group)?.handles;
        own.retain(|handle| all.contains_key(handle));
        Some(match known {
            _ if version != if extended { VERSION_2 } else { VERSION_1 } => Err(win32::REVISION_MISMATCH),
            _ if server.is_empty() || address.is_empty() || client.is_empty() => Err(win32::INVALID_PARAMETER),
            _ if own.len() >= REGISTRATIONS_MAX => Err(win32::NO_SYSTEM_RESOURCES),
            None => Err(win32::INVALID_STATE),
            Some(address) => {
                let (handle, ended) = (new_handle(), CancellationToken::new());
                let timeout = if seconds == 0 { Duration::MAX } else { Duration::from_secs(seconds.into()) };
                all.insert(
                    handle,
                    (Registration { address, told: Health::Available, timeout, ended: ended.clone() }, ended.drop_guard()),
                );
                own.push(handle);
                Ok(handle)
            }
        })
    }
}

impl Drop for Registered<'_> {
    fn drop(&mut self) {
        let (mut all, mut groups) = (lock(&self.witness.registrations), lock(&self.witness.groups));
        let Some(group) = groups.get_mut(&self.group) else { return };
        group.connections -= 1;
        if group.connections == 0 {
            for handle in &group.handles {
                all.remove(handle);
            }
            groups.remove(&self.group);
        }
    }
}

impl Witness {
    pub(crate) fn new(own: IpAddr, name: String) -> Witness {
        Witness { own, name, addresses: watch::Sender::default(), registrations: Mutex::default(), groups: Mutex::default() }
    }

    /// WITNESS_INTERFACE_LIST (MS-SWN 2.2.2.6). A client asks its own node, so each other one can be its witness.
    fn interfaces(&self) -> Writer {
        let addresses = self.addresses.borrow();
        let nodes: Vec<_> = addresses.iter().filter_map(|(ip, (health, of_node))| of_node.then_some((*ip, *health))).collect();
        let mut out = Writer::default().pointer().count(nodes.len()).pointer().count(nodes.len());
        for (ip, health) in nodes {
            let ((family, bytes), mut name) = (encoded(ip), text::encode(&self.name));
            name.resize(GROUP_NAME_BYTES, 0);
            let state = if health == Health::Available { AVAILABLE } else { UNAVAILABLE };
            out = out
                .bytes(&name)
                .u32(VERSION_2)
                .u32(state)
                .bytes(&bytes)
                .u32(family | if ip == self.own { 0 } else { INTERFACE_WITNESS });
        }
        out.u32(win32::SUCCESS)
    }

    /// Waits until the health of a client's address is not what the client knows. Returns the type of the notification, and its message.
    async fn news(&self, handle: Handle) -> Result<(u32, Writer), u32> {
        let Registration { address, told, timeout, ended } =
            lock(&self.registrations).get(&handle).ok_or(win32::NOT_FOUND)?.0.clone();
        let health = |addresses: &Addresses| addresses.get(&address).map_or(Health::Unavailable, |(health, _)| *health);
        let changed = async { self.addresses.subscribe().wait_for(|now| health(now) != told).await.ok().map(|now| now.clone()) };
        let sent_away = told != Health::Available;
        let Ok(now) =
            tokio::time::timeout(if sent_away { SENT_AWAY_FOR } else { timeout }, ended.run_until_cancelled(changed)).await
        else {
            let removed = sent_away.then(|| lock(&self.registrations).remove(&handle));
            return Err(removed.map_or(win32::TIMEOUT, |_| win32::NOT_FOUND));
        };
        let now = now.flatten().ok_or(win32::NOT_FOUND)?;
        lock(&self.registrations).get_mut(&handle).ok_or(win32::NOT_FOUND)?.0.told = health(&now);
        let others = now.iter().filter(|(_, (health, of_node))| *health == Health::Available && *of_node);
        // Clients are spread over the witnesses, so each goes to its own.
        let target = others.map(|(ip, _)| *ip).min_by_key(|ip| *ip != self.own).filter(|_| health(&now) == Health::Drained);
        if let Some((family, bytes)) = target.map(encoded) {
            // IPADDR_INFO_LIST with one address (MS-SWN 2.2.2.2).
            return Ok((
                CLIENT_MOVE,
                Writer::default().count(16 + bytes.len()).u32(0).u32(1).u32(family | IPADDR_ONLINE).bytes(&bytes),
            ));
        }
        let (name, state) =
            (text::encode(&format!("{address}\0")), if health(&now) == Health::Unavailable { UNAVAILABLE } else { AVAILABLE });
        Ok((RESOURCE_CHANGE, Writer::default().count(8 + name.len()).u32(state).bytes(&name)))
    }
}

/// The flag of an address's family, and the fields for both families.
fn encoded(ip: IpAddr) -> (u32, Vec<u8>) {
    match ip {
        IpAddr::V4(ip) => (1, [&ip.octets()[..], &[0; 16]].concat()),
        IpAddr::V6(ip) => (2, [&[0; 4][..], &ip.octets()].concat()),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_registration_ends_with_the_last_connection_of_its_group() {
        let client = IpAddr::from([127, 0, 0, 1]);
        let witness = Witness::new(client, "nas".to_owned());
        witness.addresses.send_replace([(client, (Health::Available, true))].into());
        let [first, second, _of_other_group] = [1, 1, 2].map(|number| Registered::new(&witness, GroupId { client, number }));
        let arguments =
            ["nas", "127.0.0.1", "host"].iter().fold(Writer::default().u32(VERSION_1), |out, name| out.pointer().text(name));
        let handle = first.register(false, &mut Reader::new(&arguments.0)).expect("whole arguments").expect("a registration");
        drop(first);
        assert!(lock(&witness.registrations).contains_key(&handle));
        drop(second);
        assert!(lock(&witness.registrations).is_empty());
    }
}
