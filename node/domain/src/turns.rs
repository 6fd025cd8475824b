//! The order in which a node passes logons to the leader.
//!
//! A logon needs a place in several queues. A client has only a few logons in the queue of a
//! domain, so clients take turns there. Each domain has its own queue, so the users of a domain that
//! is down keep nobody else waiting.

use std::collections::BTreeMap;
use std::net::IpAddr;
use std::sync::Arc;

use identity::domain::Account;
use parking_lot::Mutex;
use rpc::proto::v1 as pb;
use tokio::sync::{OwnedSemaphorePermit, Semaphore};

/// The domain that a logon names, in capitals. None for the cluster's own.
type Foreign = Option<String>;

/// The logons that share some places.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord)]
enum Queue {
    ClientAndDomain(Option<IpAddr>, Foreign),
    /// A client's logons to all other domains. A client can make up any number of those.
    ClientAbroad(Option<IpAddr>),
    Domain(Foreign),
    /// All logons to other domains.
    Abroad,
}

impl Queue {
    /// With 8 places and a controller 30 ms away, one client makes up to 260 logons a second.
    fn places(&self) -> usize {
        match self {
            Queue::ClientAndDomain(..) => 8,
            Queue::Domain(_) => 16,
            Queue::ClientAbroad(_) => 24,
            Queue::Abroad => 72,
        }
    }
}

/// The queues that have a logon.
#[derive(Debug, Default)]
pub struct Turns(Mutex<BTreeMap<Queue, Line>>);

#[derive(Debug)]
struct Line {
    places: Arc<Semaphore>,
    /// The logons that have a place, or wait for one.
    logons: usize,
}

/// A logon's places. Dropping it frees them.
#[derive(Debug)]
pub struct Turn {
    turns: Arc<Turns>,
    entered: Vec<Queue>,
    places: Vec<OwnedSemaphorePermit>,
}

/// The domain that a controller will ask about a logon, unless that is the account's own.
pub fn foreign_domain(account: &Account, logon: &pb::NetworkLogon) -> Option<String> {
    let own = ["", &account.domain, &account.realm].map(str::to_uppercase);
    let suffix = logon.user.rsplit_once('@').map_or("", |(_, suffix)| suffix);
    [&logon.domain, suffix].map(str::to_uppercase).into_iter().find(|domain| !own.contains(domain))
}

impl Turns {
    /// Waits until a logon of this client to this domain may go on.
    pub async fn take(self: &Arc<Self>, client: Option<IpAddr>, domain: Foreign) -> Turn {
        let mut turn = Turn { turns: Arc::clone(self), entered: Vec::new(), places: Vec::new() };
        turn.enter(Queue::ClientAndDomain(client, domain.clone())).await;
        if domain.is_some() {
            turn.enter(Queue::ClientAbroad(client)).await;
            turn.enter(Queue::Domain(domain)).await;
            turn.enter(Queue::Abroad).await;
        } else {
            turn.enter(Queue::Domain(None)).await;
        }
        turn
    }
}

impl Turn {
    async fn enter(&mut self, queue: Queue) {
        let places = {
            let mut lines = self.turns.0.lock();
            let line =
                lines.entry(queue.clone()).or_insert_with(|| Line { places: Arc::new(Semaphore::new(queue.places())), logons: 0 });
            line.logons += 1;
            Arc::clone(&line.places)
        };
        self.entered.push(queue);
        self.places.push(places.acquire_owned().await.expect("nobody closes a queue"));
    }
}

impl Drop for Turn {
    fn drop(&mut self) {
        let mut lines = self.turns.0.lock();
        for queue in &self.entered {
            match lines.get_mut(queue) {
                Some(line) if line.logons > 1 => line.logons -= 1,
                Some(_) | None => drop(lines.remove(queue)),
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
        assert!(turns.0.lock().is_empty());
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
