//! Counts the memory of requests and responses, against a part of the process' limit.

use std::path::Path;
use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};
use std::time::{Duration, Instant};

use parking_lot::Mutex;
use rustix::process::{Resource, getrlimit};
use tenure_boxed::boxed;
use tokio::sync::{OwnedSemaphorePermit, Semaphore};

use super::{Budget, Charge, Charged, Client, Kept};

/// The bytes of requests, and of responses, that a connection may take from the budgets for small
/// messages. So a small request, such as the answer to a break, need not wait behind large ones.
const ALLOWANCE: usize = 68 << 10;
/// A message up to this size may overdraw its budget by half. The requests that fill the budget may
/// be waiting for a tiny message, such as a break acknowledgment.
const TINY_BYTES: usize = 2048;
/// How soon the node reads its limit again. An operator can change a cgroup's while the node runs.
const LIMIT_LASTS: Duration = Duration::from_secs(2);

static WAITS: AtomicU64 = AtomicU64::new(0);

/// The memory of one connection.
#[derive(Debug)]
pub struct MemoryAccount {
    client: Arc<Client>,
    for_requests: Arc<Semaphore>,
    for_responses: Arc<Semaphore>,
}

/// Memory that counts as used until this is dropped.
#[derive(Debug, Default)]
pub struct Memory {
    _of_allowance: Option<OwnedSemaphorePermit>,
    of_budget: Option<Charge>,
}

impl MemoryAccount {
    /// For a new connection of this client.
    pub fn new(client: Arc<Client>) -> MemoryAccount {
        let [for_requests, for_responses] = [ALLOWANCE; 2].map(|bytes| Arc::new(Semaphore::new(bytes)));
        MemoryAccount { client, for_requests, for_responses }
    }

    /// Waits until the server may read a request of so many bytes.
    #[boxed]
    pub async fn for_request(&self, bytes: usize) -> Memory {
        self.take(Budget::Requests, Budget::SmallRequests, &self.for_requests, bytes).await
    }

    /// Waits until the server may make a response of so many bytes. A request calls it once.
    #[boxed]
    pub async fn for_response(&self, bytes: usize) -> Memory {
        self.take(Budget::Responses, Budget::SmallResponses, &self.for_responses, bytes).await
    }

    async fn take(&self, budget: Budget, for_small: Budget, allowance: &Arc<Semaphore>, bytes: usize) -> Memory {
        let (client, total) = (&self.client, budget.total());
        // The largest message has to fit even under a tiny limit.
        let (small, amount) = (u32::try_from(bytes).ok().filter(|_| bytes <= ALLOWANCE), (bytes as u64).min(total / 4));
        let take_small = || {
            let total = for_small.total();
            for_small.try_take_of(if bytes <= TINY_BYTES { total + total / 2 } else { total }, amount, Some(client))
        };
        if let Some(permit) = small.and_then(|bytes| Arc::clone(allowance).try_acquire_many_owned(bytes).ok())
            && let Some(charge) = take_small()
        {
            return Memory { _of_allowance: Some(permit), of_budget: Some(charge) };
        }
        if let Some(charge) = budget.try_take_of(total, amount, Some(client)) {
            return Memory { _of_allowance: None, of_budget: Some(charge) };
        }
        WAITS.fetch_add(1, Ordering::Relaxed);
        let waiting = async {
            let within_allowance = async {
                let permit = Arc::clone(allowance).acquire_many_owned(small?).await.ok()?;
                let _turn = if bytes > TINY_BYTES { Some(client.turns[for_small as usize].lock().await) } else { None };
                Some(Memory { _of_allowance: Some(permit), of_budget: Some(for_small.retry(take_small).await) })
            };
            tokio::select! {
                charge = budget.take(amount, client) => Memory { _of_allowance: None, of_budget: Some(charge) },
                Some(memory) = within_allowance => memory,
            }
        };
        Box::pin(waiting).await
    }
}

/// The memory of a response that its request has given back for the time of a wait.
pub(crate) struct Released {
    budget: Budget,
    amount: u64,
    client: Arc<Client>,
    _waiting: Charged,
}

impl Released {
    /// Waits until the client may have the memory again.
    pub(crate) async fn take_again(self) -> Memory {
        Memory { _of_allowance: None, of_budget: Some(self.budget.take(self.amount, &self.client).await) }
    }
}

impl Memory {
    /// Gives the memory of a large response back, if the client can pay for a waiting request.
    pub(crate) fn release(&mut self) -> Option<Released> {
        let charge = self.of_budget.as_ref().filter(|charge| charge.amount > ALLOWANCE as u64)?;
        let client = Arc::clone(charge.client()?);
        let waiting = client.charge_if_room(Kept::Waiting)?;
        self.of_budget.take().map(|charge| Released { budget: charge.budget, amount: charge.amount, client, _waiting: waiting })
    }

    /// The bytes that are counted.
    pub fn bytes(&self) -> usize {
        self.of_budget.as_ref().map_or(0, |charge| usize::try_from(charge.amount).unwrap_or(usize::MAX))
    }
}

/// The memory that each kind of cache may take.
pub fn cache_bytes() -> u64 {
    memory_limit() / 32
}

/// The part of the memory limit for clients' messages. The rest is for the lease table, client
/// state, the caches, and the copies that signing, sealing and the kernel's buffers make.
pub(super) fn for_clients(limit: u64) -> u64 {
    limit / 4
}

/// The least of the machine's memory, the limits of the process and those of its cgroups, in bytes.
pub fn memory_limit() -> u64 {
    static KNOWN: Mutex<Option<(Instant, u64)>> = Mutex::new(None);
    let mut known = KNOWN.lock();
    known.take_if(|(since, _)| since.elapsed() >= LIMIT_LASTS);
    let read = || {
        let limit = read_limit();
        storage::limit_caches(limit / 16);
        (Instant::now(), limit)
    };
    known.get_or_insert_with(read).1
}

fn read_limit() -> u64 {
    // The package's unit hides /proc/meminfo.
    let machine = rustix::system::sysinfo();
    let of_machine = u128::from(machine.totalram) * u128::from(machine.mem_unit);
    let of_process = [Resource::Data, Resource::As].into_iter().filter_map(|resource| getrlimit(resource).current);
    let of_cgroups =
        limit_of_cgroups(&std::fs::read_to_string("/proc/self/cgroup").unwrap_or_default(), Path::new("/sys/fs/cgroup"));
    of_process.chain(of_cgroups).fold(u64::try_from(of_machine).unwrap_or(u64::MAX), u64::min)
}

/// The lowest limit of the process' cgroup and of those above it, in both versions of cgroups(7).
fn limit_of_cgroups(memberships: &str, mount: &Path) -> Option<u64> {
    let files = memberships.lines().filter_map(|line| {
        let (controllers, path) = line.split_once(':')?.1.split_once(':')?;
        let (top, names): (_, &[&str]) = match controllers {
            "" => (mount.to_owned(), &["memory.max", "memory.high"]),
            _ if controllers.split(',').any(|name| name == "memory") => (mount.join("memory"), &["memory.limit_in_bytes"]),
            _ => return None,
        };
        // A container has its own cgroup at the top, whatever the path says.
        let groups = Path::new(path.trim_start_matches('/')).ancestors().map(move |group| top.join(group));
        Some(groups.flat_map(move |group| names.iter().map(move |name| group.join(name))))
    });
    files.flatten().filter_map(|file| std::fs::read_to_string(file).ok()?.trim().parse().ok()).min()
}

/// The bytes that requests and responses use now, and the most that they may.
pub fn memory_in_use() -> (u64, u64) {
    let used = [Budget::Requests, Budget::Responses].map(|budget| budget.ledger().used.load(Ordering::Relaxed));
    (used.iter().sum(), for_clients(memory_limit()))
}

/// The number of requests that have had to wait for memory.
pub fn memory_waits() -> u64 {
    WAITS.load(Ordering::Relaxed)
}

#[cfg(test)]
mod tests {
    use super::limit_of_cgroups;

    #[test]
    fn the_lowest_limit_on_the_way_to_the_cgroup_counts() {
        let mount = tempfile::tempdir().expect("a folder");
        for (file, text) in [
            ("system.slice/memory.max", "3000\n"),
            ("system.slice/tenure.service/memory.max", "max\n"),
            ("pod/memory.high", "2000\n"),
            ("memory/memory.limit_in_bytes", "1000\n"),
        ] {
            let file = mount.path().join(file);
            std::fs::create_dir_all(file.parent().expect("it has a folder")).expect("made");
            std::fs::write(file, text).expect("written");
        }
        let memberships = ["0::/system.slice/tenure.service\n", "0::/pod\n", "5:cpu:/a\n4:memory:/docker/a\n", "0::/\n", ""];
        assert_eq!(memberships.map(|text| limit_of_cgroups(text, mount.path())), [Some(3000), Some(2000), Some(1000), None, None]);
    }
}
