//! Connects to a node over TCP, by its address or its host's name.
//!
//! A name server may take seconds, while a node may give a connection no more than an election timeout. So a lookup goes on when its caller gives up,
//! and the next connection uses the result.

use std::collections::BTreeMap;
use std::io;
use std::net::{SocketAddr, ToSocketAddrs as _};
use std::sync::Arc;
use std::time::{Duration, Instant};

use futures::StreamExt as _;
use futures::stream::FuturesUnordered;
use parking_lot::Mutex;
use tokio::net::TcpStream;
use tokio::sync::watch;

/// Addresses that are younger are used without a new lookup.
const FRESH_FOR: Duration = Duration::from_secs(1);
/// How long a connection waits for a new lookup before it uses the last addresses.
const LOOKUP_AWAITED: Duration = Duration::from_millis(20);
/// The kernel repeats a lost SYN only after a second. A further attempt beside the first finds a node sooner whose network has returned.
const ATTEMPT_EVERY: Duration = Duration::from_millis(150);
const ATTEMPTS_MAX: usize = 14;
/// Names that the process remembers. A cluster has at most some dozens.
const NAMES_MAX: usize = 1024;

static NAMES: Mutex<BTreeMap<String, watch::Sender<Lookups>>> = Mutex::new(BTreeMap::new());

/// The lookups of one name.
#[derive(Debug, Clone, Default)]
struct Lookups {
    is_running: bool,
    /// The result of the last one that has succeeded, and when it ended.
    found: Option<(Arc<[SocketAddr]>, Instant)>,
    /// Why the last one has failed.
    error: String,
}

/// Connects to `host:port`.
pub(crate) async fn connect(address: &str) -> io::Result<TcpStream> {
    let addresses = match address.parse::<SocketAddr>() {
        Ok(address) => Arc::from([address]),
        Err(_) => resolve(address, |name| Ok(name.to_socket_addrs()?.collect())).await?,
    };
    let mut attempts = FuturesUnordered::new();
    let stream = loop {
        attempts.push(TcpStream::connect(&*addresses));
        if let Ok(Some(connected)) = tokio::time::timeout(ATTEMPT_EVERY, attempts.next()).await {
            break connected?;
        } else if attempts.len() >= ATTEMPTS_MAX {
            break attempts.select_next_some().await?;
        }
    };
    stream.set_nodelay(true)?;
    Ok(stream)
}

async fn resolve(name: &str, look_up: fn(&str) -> io::Result<Arc<[SocketAddr]>>) -> io::Result<Arc<[SocketAddr]>> {
    let lookups = {
        let mut names = NAMES.lock();
        if names.len() >= NAMES_MAX && !names.contains_key(name) {
            names.pop_first();
        }
        names.entry(name.to_owned()).or_default().clone()
    };
    let is_fresh = |known: &Lookups| known.found.as_ref().is_some_and(|(_, at)| at.elapsed() < FRESH_FOR);
    if lookups.send_if_modified(|known| !is_fresh(known) && !std::mem::replace(&mut known.is_running, true)) {
        let (name, of_thread) = (name.to_owned(), lookups.clone());
        // A thread of its own, since the runtime would wait for one of its blocking threads when it ends.
        if let Err(error) = std::thread::Builder::new().name("lookup".to_owned()).spawn(move || end(&of_thread, look_up(&name))) {
            end(&lookups, Err(error));
        }
    }
    let (has_addresses, mut changes) = (lookups.borrow().found.is_some(), lookups.subscribe());
    let ended = async { drop(changes.wait_for(|known| !known.is_running).await) };
    if has_addresses {
        tokio::time::timeout(LOOKUP_AWAITED, ended).await.ok();
    } else {
        ended.await;
    }
    let Lookups { found, error, .. } = lookups.borrow().clone();
    found.map(|(addresses, _)| addresses).ok_or_else(|| io::Error::other(error))
}

/// The last addresses stay after a failure, so that a cluster outlasts its name server.
fn end(lookups: &watch::Sender<Lookups>, result: io::Result<Arc<[SocketAddr]>>) {
    lookups.send_modify(|known| {
        known.is_running = false;
        match result {
            Ok(addresses) => known.found = Some((addresses, Instant::now())),
            Err(error) => known.error = error.to_string(),
        }
    });
}

#[cfg(test)]
mod tests {
    use std::sync::atomic::{AtomicU16, Ordering};

    use super::{Arc, Duration, FRESH_FOR, SocketAddr, io, resolve};

    #[tokio::test]
    async fn impatient_callers_get_the_addresses_of_a_slow_name_server_and_keep_them_when_it_fails() {
        static LOOKUPS: AtomicU16 = AtomicU16::new(0);
        let slow = |_: &str| {
            std::thread::sleep(Duration::from_millis(300));
            match LOOKUPS.fetch_add(1, Ordering::SeqCst) {
                1 => Err(io::Error::other("no answer")),
                number => Ok(Arc::from([SocketAddr::from(([10, 0, 0, 1], number))])),
            }
        };
        let mut ports = Vec::new();
        let try_until_moved = async {
            while ports.last() != Some(&2) {
                if let Ok(found) = tokio::time::timeout(Duration::from_millis(100), resolve("slow.test:1", slow)).await {
                    ports.push(found.expect("the last addresses outlast a failed lookup")[0].port());
                }
                tokio::time::sleep(FRESH_FOR / 20).await;
            }
        };
        tokio::time::timeout(Duration::from_secs(60), try_until_moved).await.expect("the name is resolved");
        ports.dedup();
        assert_eq!(ports, [0, 2]);
    }
}
