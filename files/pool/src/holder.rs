//! Offers the pool's addresses to the lease table, and takes and releases them as the table says.

use std::collections::{BTreeMap, BTreeSet};
use std::io;
use std::net::IpAddr;
use std::sync::Arc;
use std::time::{Duration, Instant};

use files::Service;
use lease::{AddressOffer, Loan};
use rpc::{NearTable, Ready};
use tenure_sdk::Fence;
use tokio::task::{JoinHandle, block_in_place};
use tokio::time::{sleep, timeout};
use tokio_util::sync::DropGuard;

use super::clients::Handover;
use super::network::Network;
use super::owned::OwnedAddress;
use super::probe::PROBING;
use super::{Pool, PoolAddress, RESET_AFTER};
use crate::Listeners;

/// How often the node looks at its interfaces and shares.
const LOOK_EVERY: Duration = Duration::from_millis(500);
/// A node that has not followed the log for so long gives its addresses up, since it would miss a recall. An election takes less.
const BEHIND_MAX: Duration = Duration::from_secs(5);
/// How long the node does not offer an address that it has failed to take. Each new try interrupts the address's clients.
const RETRY_AFTER: Duration = Duration::from_secs(60);
/// How long another node has to serve a share that this one lacks before addresses move. Nodes notice a common failure at different times.
const LACKING_FOR: Duration = Duration::from_secs(5);
/// A problem is logged once it has lasted so long, since each start has some.
const QUIET_FOR: Duration = Duration::from_secs(10);

struct Holder<'a> {
    pool: &'a Arc<Pool>,
    near: &'a NearTable,
    listeners: &'a Listeners,
    service: Arc<Service>,
    /// The pool as the node has last offered it.
    listed: Arc<[PoolAddress]>,
    held: BTreeMap<IpAddr, (Handover, JoinHandle<io::Result<()>>)>,
    failed: BTreeMap<IpAddr, (Instant, String)>,
    /// When the node was last seen to follow the log.
    ready: Instant,
    /// The number of lacking shares that the table is told, and when no more were last lacking.
    lacking: (usize, Instant),
    begun: Instant,
    logged: BTreeMap<IpAddr, String>,
}

/// Holds addresses in one life of the server after the other.
pub(crate) async fn hold(pool: &Arc<Pool>, near: &NearTable, listeners: &Listeners) {
    let mut lives = listeners.service.clone();
    let report_for_all = |problem: &str| {
        pool.problems.send_replace(pool.addresses().iter().map(|address| (address.ip, problem.to_owned())).collect());
    };
    report_for_all("it waits for a leader, or for the rule level");
    near.await_serving_level().await;
    loop {
        report_for_all("its SMB server has no contact with the cluster");
        let last = pool.holdings.borrow().life;
        let next = lives.wait_for(|service| service.as_ref().is_some_and(|service| Some(service.incarnation()) != last));
        let Some(service) = next.await.ok().and_then(|service| service.clone()) else { return };
        pool.holdings.send_modify(|holdings| holdings.life = Some(service.incarnation()));
        let (mut fence, now) = (service.fence(), Instant::now());
        let (held, failed, logged) = Default::default();
        let mut holder = Holder {
            pool,
            near,
            listeners,
            service,
            listed: pool.addresses(),
            held,
            failed,
            ready: now,
            lacking: (0, now),
            begun: now,
            logged,
        };
        tokio::select! {
            biased;
            () = async { drop(fence.wait_for(|fence| *fence == Fence::Fenced).await) } => {}
            () = holder.negotiate() => {}
        }
        // Clients must stop caching now, so their connections do not wait for the next node.
        holder.held.values().for_each(|(handover, _)| handover.moved.cancel());
        holder.give_up(|_| true).await;
        pool.offering.send_replace(false);
    }
}

impl Holder<'_> {
    /// Runs until it is dropped.
    async fn negotiate(&mut self) {
        self.pool.until_in_use().await;
        let (service, mut drained) = (Arc::clone(&self.service), self.pool.drained.subscribe());
        let mut addresses = self.pool.addresses.subscribe();
        let mut verdicts = self.pool.verdicts.subscribe();
        // The last offer with the index of its entry. None while its outcome is unknown.
        let mut entered = Some((AddressOffer::default(), 0));
        let mut network = Err(String::new());
        loop {
            let index = entered.as_ref().map_or(0, |(_, index)| *index);
            let read = timeout(LOOK_EVERY, self.near.loans(service.id(), service.incarnation(), index)).await;
            let (seen, loans) = read.ok().flatten().unzip();
            let loans = loans.unwrap_or_default();
            // A process does not lose its capabilities, so a later error is a shortage that passes.
            network = block_in_place(Network::read).or_else(|why| network.map_err(|_| why));
            self.pool.start_probes(network.as_ref().ok(), &self.lent_addresses().await);
            verdicts.mark_unchanged();
            let is_drained = *drained.borrow_and_update();
            let before = std::mem::replace(&mut self.listed, Arc::clone(&addresses.borrow_and_update()));
            // An address with another prefix or interface is removed, and taken again in the next round.
            let changed: BTreeSet<IpAddr> = before.iter().filter(|old| !self.listed.contains(old)).map(|old| old.ip).collect();
            let offer = self.offer(&network, is_drained);
            let recalled = loans.iter().filter(|(_, loan)| matches!(loan, Loan::Recalled { .. }));
            let released: BTreeSet<IpAddr> = recalled.map(|(ip, _)| *ip).collect();
            let resets = self.give_up(|ip| released.contains(&ip) || changed.contains(&ip) || !offer.addresses.contains(&ip)).await;
            if !released.is_empty() || entered.as_ref().is_none_or(|(last, _)| *last != offer) {
                self.pool.offering.send_replace(true);
                let answer = service.offer_addresses(AddressOffer { released, ..offer.clone() }).await;
                entered = answer.ok().map(|index| (offer, index));
                tokio::spawn(async move {
                    sleep(RESET_AFTER).await;
                    drop(resets);
                });
                if let Some((offer, _)) = &entered {
                    self.pool.offering.send_replace(!offer.addresses.is_empty());
                    continue;
                }
            } else if let Ok(network) = &network {
                for address in Arc::clone(&self.listed).iter().filter(|address| loans.get(&address.ip) == Some(&Loan::Held)) {
                    self.take(address, network);
                }
            }
            tokio::select! {
                () = self.near.loans_change(seen.unwrap_or_default()), if seen.is_some() => {}
                _ = drained.changed() => {}
                _ = addresses.changed() => {}
                _ = verdicts.changed() => {}
                () = sleep(LOOK_EVERY) => {}
            }
        }
    }

    /// The addresses that the table has lent to any server. Empty if no probe depends on that.
    async fn lent_addresses(&self) -> BTreeSet<IpAddr> {
        if self.pool.addresses().iter().all(|address| self.pool.objection_to(address.ip).is_none()) {
            return BTreeSet::new();
        }
        let read = self.near.read(|state| state.loans().map(|(address, ..)| address).collect());
        timeout(LOOK_EVERY, read).await.ok().flatten().map(|(_, lent)| lent).unwrap_or_default()
    }

    /// The addresses that the node can take now. Operators are told why it cannot take the others.
    fn offer(&mut self, network: &Result<Network, String>, drained: bool) -> AddressOffer {
        if matches!(*self.pool.ready.borrow(), Ready::Yes | Ready::Drained) {
            self.ready = Instant::now();
        }
        self.failed.retain(|_, (at, _)| !drained && at.elapsed() < RETRY_AFTER);
        let lacking = self.listeners.shares.lacking();
        if lacking <= self.lacking.0 || self.held.is_empty() || self.lacking.1.elapsed() > LACKING_FOR {
            self.lacking = (lacking, Instant::now());
        }
        let of_node = [
            (drained, crate::DRAINED),
            (self.ready.elapsed() > BEHIND_MAX, "the node does not follow the log"),
            (self.listeners.shares.iter().all(|slot| slot.served_now().is_none()), "the node serves no share"),
        ];
        let of_node = of_node.into_iter().find_map(|(found, problem)| found.then_some(problem));
        let problem = |address: &PoolAddress| {
            let of_machine = network.as_ref().map_err(Clone::clone).and_then(|network| network.check(address)).err();
            let failure = self.failed.get(&address.ip).map(|(_, why)| why.clone());
            Some((address.ip, of_machine.or(failure).or(of_node.or(self.pool.objection_to(address.ip)).map(str::to_owned))?))
        };
        let problems: BTreeMap<IpAddr, String> = self.listed.iter().filter_map(problem).collect();
        self.logged.retain(|ip, logged| problems.get(ip) == Some(logged));
        for (ip, problem) in &problems {
            let expected = problem == PROBING || of_node == Some(problem) && (drained || self.begun.elapsed() < QUIET_FOR);
            if !expected && self.logged.insert(*ip, problem.clone()).is_none() {
                tracing::warn!(%ip, "the node serves without this address of the pool: {problem}");
            }
        }
        let addresses: BTreeSet<IpAddr> =
            self.listed.iter().map(|address| address.ip).filter(|ip| !problems.contains_key(ip)).collect();
        self.pool.problems.send_replace(problems);
        let unserved_shares = if addresses.is_empty() { 0 } else { u32::try_from(self.lacking.0).unwrap_or(u32::MAX) };
        AddressOffer { addresses, released: BTreeSet::new(), unserved_shares }
    }

    fn take(&mut self, address: &PoolAddress, network: &Network) {
        if !self.held.contains_key(&address.ip) && !self.failed.contains_key(&address.ip) {
            let (pool, service, handover) = (Arc::clone(self.pool), Arc::clone(&self.service), Handover::default());
            let link = network.link(address);
            let held = OwnedAddress { pool, service, address: address.clone(), link, handover: handover.clone() };
            self.held.insert(address.ip, (handover, tokio::spawn(held.run(self.listeners.clone()))));
        }
    }

    /// Removes these addresses from the machine, and those that have failed. Their connections are reset when the guards are dropped.
    async fn give_up(&mut self, goes: impl Fn(IpAddr) -> bool) -> Vec<DropGuard> {
        let mut going = Vec::new();
        for (ip, (handover, _)) in self.held.iter().filter(|(ip, (_, task))| goes(**ip) || task.is_finished()) {
            handover.leaving.cancel();
            going.push((*ip, handover.moved.clone().drop_guard()));
        }
        for (ip, _) in &going {
            // The task stays in the map until it has ended, since the end of the life may interrupt this.
            if let Some((_, task)) = self.held.get_mut(ip)
                && let Ok(Err(error)) = task.await
                && !goes(*ip)
            {
                self.failed.insert(
                    *ip,
                    (Instant::now(), format!("the node has failed to take it: {error}; drain and resume the node to try again")),
                );
            }
            self.held.remove(ip);
        }
        going.into_iter().map(|(_, reset)| reset).collect()
    }
}
