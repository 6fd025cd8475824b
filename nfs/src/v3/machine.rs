//! A client of NFS 3 at one address of this node. The client knows nothing of this record: its
//! first request makes it, and its silence ends it.

use std::collections::{BTreeMap, BTreeSet};
use std::net::{IpAddr, Ipv4Addr};
use std::sync::Arc;
use std::time::{Duration, Instant};

use files::budget::{self, Charged};
use files::{Origin, Protocol, SessionTraffic};
use lease::{ConnectionId, NfsClient, SessionId};
use parking_lot::Mutex;
use rpc::proto::v1 as pb;
use tokio::sync::OnceCell;
use tokio::time::timeout;
use tokio_util::sync::CancellationToken;
use tokio_util::task::TaskTracker;

use super::locks::Locks;
use super::opens::{Opens, RecentReads};
use super::replies::RepliesByClient;
use crate::connection::Peer;
use crate::life::Life;
use crate::status::{Result, Status};

/// How long a machine that leaves waits for its opens and its waiting locks to end.
const TASKS_END_WITHIN: Duration = Duration::from_millis(200);

#[derive(Debug)]
pub(crate) struct Machine {
    pub(super) address: IpAddr,
    /// The address of this node that it uses.
    pub(crate) server: IpAddr,
    pub(super) id: NfsClient,
    pub(super) since: Instant,
    in_table: OnceCell<(SessionId, ConnectionId)>,
    /// This node has let it go.
    pub(super) has_left: CancellationToken,
    /// The tasks of its opens and of its waiting locks.
    pub(super) tasks: TaskTracker,
    pub(super) opens: Opens,
    pub(super) recent_reads: RecentReads,
    pub(super) locks: Locks,
    /// The ids of the shares that it has used.
    pub(crate) shares: Mutex<BTreeSet<u64>>,
    pub(crate) traffic: Arc<SessionTraffic>,
    last_request: Mutex<Instant>,
    pub(super) budget: Arc<budget::Client>,
    _charged: Vec<Charged>,
}

#[derive(Debug, Default)]
pub(crate) struct Machines {
    /// The key has the machine's own address and that of the node.
    by_addresses: Mutex<BTreeMap<[IpAddr; 2], Arc<Machine>>>,
    pub(super) replies: RepliesByClient,
}

impl Machine {
    fn new(address: IpAddr, server: IpAddr, id: NfsClient) -> Result<Machine> {
        let budget = budget::Client::at(address);
        Ok(Machine {
            address,
            server,
            id,
            since: Instant::now(),
            in_table: OnceCell::new(),
            has_left: CancellationToken::new(),
            tasks: TaskTracker::new(),
            opens: Opens::default(),
            recent_reads: RecentReads::default(),
            locks: Locks::default(),
            shares: Mutex::default(),
            traffic: Arc::default(),
            last_request: Instant::now().into(),
            _charged: budget.charge_session(false)?,
            budget,
        })
    }

    fn user_in_table(&self) -> String {
        format!("nfs:{}", self.address)
    }

    pub(crate) fn session(&self) -> Option<SessionId> {
        self.in_table.get().map(|(session, _)| *session)
    }

    /// Its entry of `tenure session list`.
    pub(crate) fn listed(&self, life: &Life) -> Option<pb::SessionEntry> {
        let name = |share: &u64| Some(life.shares.with_id(*share)?.config().name.clone());
        Some(pb::SessionEntry {
            id: self.session()?.get(),
            user: self.user_in_table(),
            address: self.address.to_string(),
            client: self.id.to_bytes().to_vec(),
            shares: self.shares.lock().iter().filter_map(name).collect(),
            dialect: "NFSv3".to_owned(),
            opens: self.opens.count() as u64,
            age_seconds: self.since.elapsed().as_secs(),
            ..pb::SessionEntry::default()
        })
    }
}

impl Machines {
    pub(crate) fn all(&self) -> Vec<Arc<Machine>> {
        self.by_addresses.lock().values().cloned().collect()
    }

    /// The session of a request's machine, if it has one at this node.
    pub(super) fn session_at(&self, peer: &Peer) -> Option<SessionId> {
        self.by_addresses.lock().get(&[peer.client.ip(), peer.server])?.session()
    }

    pub(crate) fn with_connection(&self, connection: ConnectionId) -> Option<Arc<Machine>> {
        self.all().into_iter().find(|machine| machine.in_table.get().is_some_and(|(_, own)| *own == connection))
    }
}

impl Life {
    /// The address of this node in the ids of a client. Behind address translation, the client
    /// knows all nodes under one address, so its ids must not differ between them.
    pub(super) fn address_known_as(&self, own: IpAddr) -> IpAddr {
        if self.of_node.is_translated { Ipv4Addr::UNSPECIFIED.into() } else { own }
    }

    /// The machine of a request. The budget for sessions limits their number.
    pub(super) fn machine_at(&self, address: IpAddr, server: IpAddr) -> Result<Arc<Machine>> {
        let mut machines = self.machines.by_addresses.lock();
        if let Some(machine) = machines.get(&[address, server]) {
            *machine.last_request.lock() = Instant::now();
            return Ok(Arc::clone(machine));
        }
        let id = lease::nfs3::machine(address, self.address_known_as(server));
        let machine = Arc::new(Machine::new(address, server, id)?);
        machines.insert([address, server], Arc::clone(&machine));
        Ok(machine)
    }

    pub(super) fn offers_nfs3_to(&self, client: IpAddr) -> bool {
        self.shares.iter().map(|slot| slot.config()).any(|share| share.nfs3 && share.exports_to(client))
    }

    /// A machine's session in the table. Its start ends the machine's sessions on former nodes, so
    /// the table refuses the changes of names that those nodes still have in hand.
    pub(super) async fn session_of(&self, machine: &Machine) -> Result<SessionId> {
        let start = async || {
            let client = machine.id.guid();
            let user = machine.user_in_table();
            self.service.end_former_sessions(client, &user, None).await?;
            let connection = self.service.next_connection();
            let session = self.service.start_session((client, connection), &user, None, None).await;
            if session.is_err() || machine.has_left.is_cancelled() {
                self.service.disconnect(connection).await;
                return Err(Status::DELAY);
            }
            self.service.note_owner(client, &Origin::new(Protocol::Nfs, machine.address), false);
            Ok((session?, connection))
        };
        machine.in_table.get_or_try_init(start).await.map(|(session, _)| *session)
    }

    /// Lets a machine go. Its locks stay in the table, and so do the records of its last changes.
    pub(crate) async fn detach_machine(&self, machine: &Arc<Machine>) {
        machine.has_left.cancel();
        {
            let mut machines = self.machines.by_addresses.lock();
            let key = [machine.address, machine.server];
            if machines.get(&key).is_some_and(|known| Arc::ptr_eq(known, machine)) {
                machines.remove(&key);
            }
        }
        machine.tasks.close();
        // The table ends the opens that are left a moment after their session.
        timeout(TASKS_END_WITHIN, machine.tasks.wait()).await.ok();
        if let Some((_, connection)) = machine.in_table.get() {
            self.service.disconnect(*connection).await;
        }
    }

    /// Detaches the silent machines, and those whose server address has left this node. A UDP
    /// client has no connection whose end would do that.
    pub(crate) fn sweep_machines(self: &Arc<Self>) {
        self.machines.replies.sweep();
        let is_silent = |machine: &Arc<Machine>| {
            // Each request and each task has a reference.
            Arc::strong_count(machine) == 1 && machine.last_request.lock().elapsed() > self.config.lease_time
        };
        let mut silent = Vec::new();
        self.machines.by_addresses.lock().retain(|_, machine| {
            let goes = is_silent(machine) || self.pool.departure_of(machine.server).is_none();
            silent.extend(goes.then(|| Arc::clone(machine)));
            !goes
        });
        for machine in silent {
            let life = Arc::clone(self);
            tokio::spawn(async move { life.detach_machine(&machine).await });
        }
    }
}
