//! The node's budgets, and each client's part of them (docs/limits.md).
//!
//! A budget is one for the whole process, as its limit is. A client is one IP address.

mod descriptors;
mod kept;
mod memory;
mod parts;
mod queues;
mod readers;
mod table;

use std::collections::BTreeMap;
use std::net::IpAddr;
use std::pin::pin;
use std::sync::atomic::{AtomicU64, AtomicUsize, Ordering};
use std::sync::{Arc, OnceLock, Weak};
use std::time::Duration;

use lease::limits::{INTENTS_PER_SERVER_MAX, SESSIONS_PER_SERVER_MAX};
use parking_lot::Mutex;
use tokio::sync::{Notify, OwnedSemaphorePermit, Semaphore};

pub use self::descriptors::{Descriptors, OF_CONNECTION, descriptor_refusals};
pub(crate) use self::descriptors::{OF_CREATE, OF_SHARE, note_refusal};
pub use self::kept::{Charged, Kept, OverBudget, budget_refusals, state_in_use};
pub use self::memory::{Memory, MemoryAccount, cache_bytes, memory_in_use, memory_limit, memory_waits};
pub use self::parts::{Part, Parts, host, network};
pub(crate) use self::queues::{ListingTurn, Queues};
use self::queues::{Listings, Searches};
pub(crate) use self::readers::{Reader, Readers};
pub use self::table::table_room;
pub(crate) use self::table::{Account, Growth, TableBudget, TableReservation};

/// A waiting request checks the budget this often even if nothing is freed, because its limit may have risen.
const LOOK_EVERY: Duration = Duration::from_secs(1);
/// A client needs this much of a memory budget to log on, so it gets that even if the guests have
/// used up their part. It covers four connections, and leaves room for the tokens of a logon.
const LOGON_BYTES: u64 = 156 << 10;
/// The opens and locks of one network that may be on their way to the table. The check of a file's
/// limit cannot see them yet, so a client can exceed its part by this many.
const GROWTH_UNDERWAY_MAX: u32 = 1024;
const NFS_CONTEXTS_MAX: u64 = 131_072;

static LEDGERS: [Ledger; BUDGETS] = [const {
    Ledger { used: AtomicU64::new(0), used_by_guests: AtomicU64::new(0), waiting: AtomicUsize::new(0), freed: Notify::const_new() }
}; BUDGETS];
static CLIENTS: Mutex<BTreeMap<IpAddr, Weak<Client>>> = Mutex::new(BTreeMap::new());
static NETWORKS: Mutex<BTreeMap<IpAddr, Weak<Network>>> = Mutex::new(BTreeMap::new());

/// Requests and responses each have half of the memory. A request keeps its part while it waits for its response's, so one pool could deadlock.
#[derive(Debug, Clone, Copy)]
enum Budget {
    Descriptors,
    Requests,
    Responses,
    /// Messages within a connection's allowance have budgets of their own, so that small and large
    /// messages cannot keep each other waiting.
    SmallRequests,
    SmallResponses,
    /// The memory of what clients keep between their requests.
    State,
    /// The memory of the names in unfinished listings.
    Listings,
    /// The node's sessions in the lease table, which limits them per node.
    Sessions,
    GuestSessions,
    /// The Kerberos contexts of NFS users.
    NfsContexts,
    /// The NFS namespace changes that the lease table remembers. The table limits them per node.
    NfsChanges,
}

const BUDGETS: usize = Budget::NfsChanges as usize + 1;

struct Ledger {
    used: AtomicU64,
    /// The part of `used` that clients without a logon have beyond [`LOGON_BYTES`] each.
    used_by_guests: AtomicU64,
    waiting: AtomicUsize,
    freed: Notify,
}

/// One machine's use of the budgets, over all its SMB and NFS connections.
#[derive(Debug)]
pub struct Client {
    host: IpAddr,
    network: Arc<Network>,
    held: [AtomicU64; BUDGETS],
    /// Only the first of the client's waiting requests checks a budget. Requests wait only for the
    /// first five budgets.
    turns: [tokio::sync::Mutex<()>; 5],
    /// This mutex lets the client's waiting requests retry one at a time, to spare the table.
    pub(crate) retry_turn: tokio::sync::Mutex<()>,
    pub(crate) searches: Searches,
    pub(crate) listings: Listings,
}

/// The use of the budgets by all clients of one [`network`].
#[derive(Debug)]
struct Network {
    address: IpAddr,
    held: [AtomicU64; BUDGETS],
    held_by_guests: [AtomicU64; BUDGETS],
    growth_underway: Arc<Semaphore>,
}

impl Network {
    fn of(host: IpAddr) -> Arc<Network> {
        let address = network(host);
        let mut networks = NETWORKS.lock();
        networks.get(&address).and_then(Weak::upgrade).unwrap_or_else(|| {
            let growth_underway = Arc::new(Semaphore::new(GROWTH_UNDERWAY_MAX as usize));
            let new = Arc::new(Network { address, held: Default::default(), held_by_guests: Default::default(), growth_underway });
            networks.insert(address, Arc::downgrade(&new));
            new
        })
    }
}

impl Drop for Network {
    fn drop(&mut self) {
        let mut networks = NETWORKS.lock();
        if networks.get(&self.address).is_some_and(|known| known.strong_count() == 0) {
            networks.remove(&self.address);
        }
    }
}

impl Client {
    /// The client that has this address.
    pub fn at(address: IpAddr) -> Arc<Client> {
        let (host, mut clients) = (host(address), CLIENTS.lock());
        clients.get(&host).and_then(Weak::upgrade).unwrap_or_else(|| {
            let client = Arc::new(Client {
                host,
                network: Network::of(host),
                held: Default::default(),
                turns: Default::default(),
                retry_turn: tokio::sync::Mutex::default(),
                searches: Searches::default(),
                listings: Listings::default(),
            });
            clients.insert(host, Arc::downgrade(&client));
            client
        })
    }

    fn held(&self, budget: Budget) -> u64 {
        self.held[budget as usize].load(Ordering::Relaxed)
    }

    fn part(&self, budget: Budget) -> Part {
        Part { own: self.held(budget), of_network: self.network.held[budget as usize].load(Ordering::Relaxed) }
    }

    fn part_among_guests(&self, budget: Budget) -> Part {
        Part { own: self.held(budget), of_network: self.network.held_by_guests[budget as usize].load(Ordering::Relaxed) }
    }

    /// True if both clients are in one [`network`].
    pub fn shares_network_with(&self, other: &Client) -> bool {
        Arc::ptr_eq(&self.network, &other.network)
    }

    /// Waits until the client may send a request for so many opens or locks to the table.
    pub(crate) async fn begin_growth(&self, amount: u64) -> OwnedSemaphorePermit {
        let amount = u32::try_from(amount).unwrap_or(u32::MAX).min(GROWTH_UNDERWAY_MAX);
        Arc::clone(&self.network.growth_underway).acquire_many_owned(amount).await.expect("nobody closes the semaphore")
    }

    /// True if this amount has to fit into the half of a budget that clients without a logon share.
    fn pays_as_guest(&self, budget: Budget, amount: u64) -> bool {
        let has_logon = self.held(Budget::Sessions) > self.held(Budget::GuestSessions);
        budget.is_memory() && !has_logon && self.held(budget) + amount > LOGON_BYTES
    }
}

impl Drop for Client {
    fn drop(&mut self) {
        let mut clients = CLIENTS.lock();
        if clients.get(&self.host).is_some_and(|known| known.strong_count() == 0) {
            clients.remove(&self.host);
        }
    }
}

/// True if a client may hold `own` of a budget, of which all clients together then use `used`.
///
/// The last eighth is kept for clients that hold little. Any other may hold three times what it leaves of the rest, so clients that want all they can
/// get come to equal parts.
fn is_fair(total: u64, used: u64, own: u64) -> bool {
    let left = (total - total / 8).saturating_sub(used);
    used <= total && (own <= (total / 128).max(16) || own <= left.saturating_mul(3))
}

/// True if a client that has `held` may take `amount` more, while all clients together have `used`.
///
/// On a small node one large message can exceed a fair part. So a client that holds nothing may
/// exceed its part, if a quarter of `amount` stays free for clients with smaller messages.
fn may_take(total: u64, used: u64, held: u64, amount: u64) -> bool {
    is_fair(total, used + amount, held + amount) || held == 0 && used + amount + amount / 4 <= total
}

/// True if both the client and its network may take `amount` more.
fn has_room(total: u64, used: u64, part: Part, amount: u64) -> bool {
    may_take(total, used, part.own, amount) && part.plus(amount).spares_other_networks(total, used + amount)
}

/// True once the node uses an eighth of the descriptors that its clients may have.
fn are_descriptors_scarce() -> bool {
    Budget::Descriptors.ledger().used.load(Ordering::Relaxed) > Budget::Descriptors.total() / 8
}

/// An amount that counts as used until this is dropped.
#[derive(Debug)]
struct Charge {
    budget: Budget,
    amount: u64,
    /// The client, and true if the amount counts among the guests'.
    client: OnceLock<(Arc<Client>, bool)>,
}

impl Charge {
    fn assign(&self, client: &Arc<Client>) {
        let is_of_guest = client.pays_as_guest(self.budget, self.amount);
        if self.client.set((Arc::clone(client), is_of_guest)).is_ok() {
            client.held[self.budget as usize].fetch_add(self.amount, Ordering::Relaxed);
            client.network.held[self.budget as usize].fetch_add(self.amount, Ordering::Relaxed);
            if is_of_guest {
                client.network.held_by_guests[self.budget as usize].fetch_add(self.amount, Ordering::Relaxed);
                self.budget.ledger().used_by_guests.fetch_add(self.amount, Ordering::Relaxed);
            }
        }
    }

    fn client(&self) -> Option<&Arc<Client>> {
        self.client.get().map(|(client, _)| client)
    }
}

impl Drop for Charge {
    fn drop(&mut self) {
        let ledger = self.budget.ledger();
        if let Some((client, is_of_guest)) = self.client.get() {
            client.held[self.budget as usize].fetch_sub(self.amount, Ordering::Relaxed);
            client.network.held[self.budget as usize].fetch_sub(self.amount, Ordering::Relaxed);
            if *is_of_guest {
                client.network.held_by_guests[self.budget as usize].fetch_sub(self.amount, Ordering::Relaxed);
                ledger.used_by_guests.fetch_sub(self.amount, Ordering::Relaxed);
            }
        }
        ledger.used.fetch_sub(self.amount, Ordering::SeqCst);
        if ledger.waiting.load(Ordering::SeqCst) > 0 {
            ledger.freed.notify_waiters();
        }
    }
}

/// Counts a client as waiting until this is dropped.
struct Waiting(&'static Ledger);

impl Drop for Waiting {
    fn drop(&mut self) {
        self.0.waiting.fetch_sub(1, Ordering::SeqCst);
    }
}

impl Budget {
    fn ledger(self) -> &'static Ledger {
        &LEDGERS[self as usize]
    }

    fn is_memory(self) -> bool {
        !matches!(self, Budget::Descriptors | Budget::Sessions | Budget::GuestSessions | Budget::NfsContexts | Budget::NfsChanges)
    }

    fn total(self) -> u64 {
        match self {
            Budget::Descriptors => descriptors::for_clients(descriptors::limit()),
            Budget::Requests | Budget::Responses => memory::for_clients(memory_limit()) / 2,
            Budget::State => memory_limit() / 4,
            Budget::SmallRequests | Budget::SmallResponses | Budget::Listings => cache_bytes(),
            // The rest is for the node's own sessions.
            Budget::Sessions => (SESSIONS_PER_SERVER_MAX - 1024) as u64,
            Budget::GuestSessions => (SESSIONS_PER_SERVER_MAX / 4) as u64,
            Budget::NfsContexts => NFS_CONTEXTS_MAX,
            Budget::NfsChanges => (INTENTS_PER_SERVER_MAX / 2) as u64,
        }
    }

    /// Counts an amount that is in use already.
    fn force(self, amount: u64) -> Charge {
        self.ledger().used.fetch_add(amount, Ordering::SeqCst);
        Charge { budget: self, amount, client: OnceLock::new() }
    }

    fn try_take(self, amount: u64, client: Option<&Arc<Client>>) -> Option<Charge> {
        self.try_take_of(self.total(), amount, client)
    }

    /// Tries to take `amount` as if the budget's size were `total`.
    fn try_take_of(self, total: u64, amount: u64, client: Option<&Arc<Client>>) -> Option<Charge> {
        let part = client.map(|client| client.part(self)).unwrap_or_default();
        if let Some(client) = client
            && client.pays_as_guest(self, amount)
            && !has_room(total / 2, self.ledger().used_by_guests.load(Ordering::Relaxed), client.part_among_guests(self), amount)
        {
            return None;
        }
        let fits = |used| has_room(total, used, part, amount).then_some(used + amount);
        self.ledger().used.fetch_update(Ordering::SeqCst, Ordering::SeqCst, fits).ok()?;
        let charge = Charge { budget: self, amount, client: OnceLock::new() };
        client.inspect(|client| charge.assign(client));
        Some(charge)
    }

    /// Waits until the client may have so much more. Its requests are served in order.
    async fn take(self, amount: u64, client: &Arc<Client>) -> Charge {
        let _turn = client.turns[self as usize].lock().await;
        self.retry(|| self.try_take(amount, Some(client))).await
    }

    /// Repeats `attempt` whenever this budget may have more room, until an attempt succeeds.
    async fn retry(self, attempt: impl Fn() -> Option<Charge>) -> Charge {
        let ledger = self.ledger();
        ledger.waiting.fetch_add(1, Ordering::SeqCst);
        let _waiting = Waiting(ledger);
        loop {
            let freed = pin!(ledger.freed.notified());
            if let Some(charge) = attempt() {
                return charge;
            }
            tokio::time::timeout(LOOK_EVERY, freed).await.ok();
        }
    }
}

#[cfg(test)]
mod tests {
    use super::{is_fair, may_take};

    const TOTAL: u64 = 10_000;

    /// Lets each client in turn take all that it may. Returns the sum of all.
    fn grab(clients: &mut [u64]) -> u64 {
        for number in 0..clients.len() {
            while is_fair(TOTAL, clients.iter().sum::<u64>() + 1, clients[number] + 1) {
                clients[number] += 1;
            }
        }
        clients.iter().sum()
    }

    #[test]
    fn greedy_clients_leave_room_for_a_modest_one() {
        assert_eq!(grab(&mut [0]), 6562);
        assert!(is_fair(TOTAL, grab(&mut [0; 16]) + 50, 50));
        assert_eq!(grab(&mut [0; 200]), TOTAL);
    }

    #[test]
    fn a_first_large_message_fits_beside_a_greedy_client_and_leaves_room_for_smaller_ones() {
        let (greedy, large) = (grab(&mut [0]), TOTAL / 4);
        assert!(may_take(TOTAL, greedy, 0, large) && !may_take(TOTAL, greedy + 1, 1, large));
        assert!(!may_take(TOTAL, 3 * large, 0, large) && may_take(TOTAL, greedy + large, 0, large / 8));
    }

    #[test]
    fn clients_that_give_back_and_take_again_come_to_equal_parts() {
        let mut clients = [0; 3];
        grab(&mut clients);
        for _ in 0..10_000 {
            clients = clients.map(|own| own - 1);
            for number in [0, 1, 2, 0, 1, 2] {
                clients[number] += u64::from(is_fair(TOTAL, clients.iter().sum::<u64>() + 1, clients[number] + 1));
            }
        }
        assert!(clients.iter().all(|own| (2500..2750).contains(own)), "{clients:?}");
    }
}
