//! The order in which a node passes logons to the leader.
//!
//! A logon needs a place in several queues. A client has only a few logons in the queue of a
//! domain, so clients take turns there. Each domain has its own queue, so the users of a domain
//! that is down keep nobody else waiting.

use std::collections::BTreeMap;
use std::net::IpAddr;
use std::sync::Arc;

use identity::domain::Account;
use parking_lot::Mutex;
use rpc::proto::v1 as pb;
use tokio::sync::{OwnedSemaphorePermit, Semaphore};

const SPELLINGS_MAX: usize = 1000;

/// The domain that a logon names, in capitals. None for the cluster's own.
type ForeignDomain = Option<String>;

/// The logons that share some places.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord)]
enum QueueKey {
    ClientAndDomain(Option<IpAddr>, ForeignDomain),
    /// A client's logons to all other domains. A client can make up any number of those.
    ClientToForeign(Option<IpAddr>),
    /// One machine can take many addresses of an IPv6 network, so networks take turns too.
    NetworkAndDomain(Option<IpAddr>, ForeignDomain),
    NetworkToForeign(Option<IpAddr>),
    Domain(ForeignDomain),
    /// All logons to other domains.
    AllForeign,
}

impl QueueKey {
    /// With 8 places and a controller 30 ms away, one client makes up to 260 logons a second.
    fn places(&self) -> usize {
        match self {
            QueueKey::ClientAndDomain(..) => 8,
            QueueKey::NetworkAndDomain(..) | QueueKey::Domain(_) => 16,
            QueueKey::ClientToForeign(_) => 24,
            QueueKey::NetworkToForeign(_) => 48,
            QueueKey::AllForeign => 72,
        }
    }
}

#[derive(Debug, Default)]
pub struct Turns {
    /// The queues that have a logon.
    queues: Mutex<BTreeMap<QueueKey, Queue>>,
    /// The short name of the domain that each spelling has last led to. The suffix of a logon name
    /// can belong to any domain.
    spellings: Mutex<BTreeMap<String, String>>,
}

#[derive(Debug)]
struct Queue {
    places: Arc<Semaphore>,
    /// The logons that have a place, or wait for one.
    logons: usize,
}

/// A logon's places. Dropping it frees them.
#[derive(Debug)]
pub struct Turn {
    turns: Arc<Turns>,
    entered: Vec<QueueKey>,
    places: Vec<OwnedSemaphorePermit>,
}

/// The domain as the client has written it, in capitals.
fn spelling(logon: &pb::NetworkLogon) -> String {
    let suffix = logon.user.rsplit_once('@').map(|(_, suffix)| suffix);
    suffix.filter(|_| logon.domain.is_empty()).unwrap_or(&logon.domain).to_uppercase()
}

impl Turns {
    /// The domain that a controller will ask about a logon, unless that is the account's own.
    pub fn foreign_domain(&self, account: &Account, logon: &pb::NetworkLogon) -> ForeignDomain {
        let is_foreign = |domain: &String| !["", &account.domain, &account.realm].map(str::to_uppercase).contains(domain);
        let spelling = Some(spelling(logon)).filter(is_foreign)?;
        Some(self.spellings.lock().get(&spelling).cloned().unwrap_or(spelling)).filter(is_foreign)
    }

    /// Learns from a successful logon which domain its spelling means.
    pub fn learn(&self, logon: &pb::NetworkLogon, verdict: &pb::LogonVerdict) {
        let mut spellings = self.spellings.lock();
        if verdict.status == 0 && spellings.len() < SPELLINGS_MAX {
            spellings.insert(spelling(logon), verdict.domain.to_uppercase());
        }
    }

    /// Waits until a logon of this client to this domain may go on.
    pub async fn take(self: &Arc<Self>, client: Option<IpAddr>, domain: ForeignDomain) -> Turn {
        self.take_in_network(client, client, domain).await
    }

    /// Like [`take`](Turns::take), for a client that shares its `network` with others.
    pub async fn take_in_network(self: &Arc<Self>, client: Option<IpAddr>, network: Option<IpAddr>, domain: ForeignDomain) -> Turn {
        let mut turn = Turn { turns: Arc::clone(self), entered: Vec::new(), places: Vec::new() };
        turn.enter(QueueKey::ClientAndDomain(client, domain.clone())).await;
        if domain.is_some() {
            turn.enter(QueueKey::ClientToForeign(client)).await;
            turn.enter(QueueKey::NetworkAndDomain(network, domain.clone())).await;
            turn.enter(QueueKey::NetworkToForeign(network)).await;
            turn.enter(QueueKey::Domain(domain)).await;
            turn.enter(QueueKey::AllForeign).await;
        } else {
            turn.enter(QueueKey::NetworkAndDomain(network, None)).await;
            turn.enter(QueueKey::Domain(None)).await;
        }
        turn
    }
}

impl Turn {
    async fn enter(&mut self, key: QueueKey) {
        let places = {
            let mut queues = self.turns.queues.lock();
            let queue =
                queues.entry(key.clone()).or_insert_with(|| Queue { places: Arc::new(Semaphore::new(key.places())), logons: 0 });
            queue.logons += 1;
            Arc::clone(&queue.places)
        };
        self.entered.push(key);
        self.places.push(places.acquire_owned().await.expect("nobody closes a queue"));
    }
}

impl Drop for Turn {
    fn drop(&mut self) {
        let mut queues = self.turns.queues.lock();
        for key in &self.entered {
            match queues.get_mut(key) {
                Some(queue) if queue.logons > 1 => queue.logons -= 1,
                Some(_) | None => drop(queues.remove(key)),
            }
        }
    }
}

#[cfg(test)]
mod tests {
    use futures::FutureExt as _;

    use super::*;

    fn client(number: u8) -> IpAddr {
        [192, 0, 2, number].into()
    }

    fn at_once(turns: &Arc<Turns>, number: u8, domain: Option<&str>) -> Option<Turn> {
        turns.take(Some(client(number)), domain.map(str::to_owned)).now_or_never()
    }

    #[test]
    fn a_flood_leaves_places_for_other_clients_and_no_memory_behind() {
        let turns = Arc::default();
        let own: Vec<Turn> = (0..1000).filter_map(|_| at_once(&turns, 1, None)).collect();
        let made_up: Vec<Turn> = (0..1000).filter_map(|name| at_once(&turns, 1, Some(&name.to_string()))).collect();
        assert_eq!((own.len(), made_up.len()), (8, 24));
        assert!(at_once(&turns, 2, None).is_some() && at_once(&turns, 2, Some("OTHER")).is_some());
        drop((own, made_up));
        assert!(turns.queues.lock().is_empty());
    }

    #[test]
    fn a_domain_that_is_down_keeps_only_its_own_users_waiting() {
        let turns = Arc::default();
        let stuck: Vec<Turn> = (0..200).filter_map(|number| at_once(&turns, number / 20, Some("DOWN"))).collect();
        assert_eq!(stuck.len(), 16);
        assert!(at_once(&turns, 0, None).is_some() && at_once(&turns, 0, Some("OTHER")).is_some());
    }

    #[test]
    fn a_new_client_goes_before_the_backlog_of_others() {
        let turns = Arc::default();
        let mut running: Vec<Turn> = (0..16).filter_map(|number| at_once(&turns, number % 2, None)).collect();
        let [mut backlog, mut newcomer] = [1, 2].map(|number| Box::pin(turns.take(Some(client(number)), None)));
        assert!(backlog.as_mut().now_or_never().is_none() && newcomer.as_mut().now_or_never().is_none());
        running.pop();
        assert!(backlog.as_mut().now_or_never().is_none() && newcomer.now_or_never().is_some());
    }
}
