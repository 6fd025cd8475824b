//! Lends each address of the pool to one SMB server.
//!
//! An address goes to the next server only when the last one cannot answer for it: that server has released it, or its time to live has run out.

use std::collections::{BTreeMap, BTreeSet};
use std::net::IpAddr;

use super::Step;
use crate::address::{AddressOffer, Addresses, Loan};
use crate::id::{RequestId, ServerId};
use crate::levels::CATALOG_SINCE;
use crate::limits::ADDRESSES_MAX;
use crate::outcome::{Outcome, Rejection};
use crate::state::Answer;
use crate::time::LogTime;

/// The server that each address is meant for.
#[derive(Default)]
struct Plan(BTreeMap<IpAddr, ServerId>);

impl Plan {
    /// How many other addresses a server is to have: of this one's family, and in all. A client uses one family, so each is spread by itself.
    fn load(&self, server: ServerId, address: IpAddr) -> (usize, usize) {
        let others = || self.0.iter().filter(|(other, to)| **to == server && **other != address);
        (others().filter(|(other, _)| other.is_ipv4() == address.is_ipv4()).count(), others().count())
    }

    /// Gives an address to the candidate with the least load. In a tie it stays where it is. True if it has moved.
    fn place(&mut self, address: IpAddr, candidates: &[ServerId]) -> bool {
        let before = self.0.get(&address).copied();
        let best = candidates.iter().copied().min_by_key(|server| (self.load(*server, address), Some(*server) != before));
        self.0.extend(best.map(|best| (address, best)));
        best != before
    }
}

/// The addresses that the table may recall in order to spread them evenly.
enum Spread {
    None,
    Only(BTreeSet<IpAddr>),
    All,
}

impl Spread {
    fn covers(&self, address: &IpAddr) -> bool {
        match self {
            Spread::None => false,
            Spread::Only(addresses) => addresses.contains(address),
            Spread::All => true,
        }
    }
}

impl Step<'_> {
    pub(super) fn offer_addresses(&mut self, id: RequestId, offer: &AddressOffer) -> Answer {
        let AddressOffer { addresses, released, unserved_shares } = offer;
        if addresses.len() > ADDRESSES_MAX {
            return Err(Rejection::InvalidParameter);
        }
        let plan = self.plan();
        let pool_can_change = self.state.rule_level() >= CATALOG_SINCE;
        let spread = self.state.edit_addresses(id.server, |own| {
            if id.sequence < own.sequence {
                return Spread::None;
            }
            let stays_able = own.unserved_shares == *unserved_shares && !own.offered.is_disjoint(addresses);
            let spread = if (&own.offered, own.unserved_shares) == (addresses, *unserved_shares) {
                // A mere release must not undo an operator's move.
                Spread::None
            } else if pool_can_change && stays_able {
                // Servers offer a new address one after the other. That must not interrupt the clients of the older addresses.
                Spread::Only(addresses - &own.offered)
            } else {
                Spread::All
            };
            (own.sequence, own.offered, own.unserved_shares) = (id.sequence, addresses.clone(), *unserved_shares);
            own.loans.retain(|address, loan| {
                matches!(loan, Loan::Expiring { .. }) || addresses.contains(address) && !released.contains(address)
            });
            spread
        });
        self.lend(plan, &spread);
        Ok(Outcome::Noted)
    }

    /// Carries out an operator's move. It lasts until a server changes its offer.
    pub(super) fn move_address(&mut self, address: IpAddr, to: ServerId) {
        if self.state.candidates_for(address).contains(&to) {
            let mut plan = self.plan();
            plan.0.insert(address, to);
            self.lend(plan, &Spread::None);
        }
    }

    /// Forgets the loans of addresses that are known to be removed from a dead server's machine.
    pub(super) fn forget_loans(&mut self, server: ServerId, removed: &BTreeSet<IpAddr>) {
        self.state.edit_addresses(server, |own| {
            own.loans.retain(|address, loan| matches!(loan, Loan::Expiring { .. }) || !removed.contains(address));
        });
    }

    /// A life has ended that would have lasted `until`. Its addresses go to others from then on.
    pub(super) fn end_loans(&mut self, server: ServerId, until: LogTime) {
        if self.state.server(server).is_some_and(|server| server.addresses != Addresses::default()) {
            self.state.edit_addresses(server, |own| {
                *own = Addresses { loans: std::mem::take(&mut own.loans), ..Addresses::default() };
                for loan in own.loans.values_mut().filter(|loan| !matches!(loan, Loan::Expiring { .. })) {
                    *loan = Loan::Expiring { until };
                }
            });
            self.lend(self.plan(), &Spread::None);
        }
    }

    /// Lends the addresses that have expired. They need no deadline, since each server that could take them renews its life.
    pub(super) fn lend_expired(&mut self, renewing: ServerId) {
        if self.state.server(renewing).is_some_and(|server| !server.addresses.offered.is_empty()) && self.expired().is_some() {
            self.lend(self.plan(), &Spread::None);
        }
    }

    fn expired(&self) -> Option<(IpAddr, ServerId, Loan)> {
        self.state.loans().find(|(_, _, loan)| matches!(loan, Loan::Expiring { until } if *until <= self.state.now()))
    }

    fn plan(&self) -> Plan {
        let meant = |(address, server, loan)| match loan {
            Loan::Held => Some((address, server)),
            Loan::Recalled { to } => Some((address, to)),
            Loan::Expiring { .. } => None,
        };
        Plan(self.state.loans().filter_map(meant).collect())
    }

    /// Finds a server for each offered address that has none. It also recalls the addresses of `spread` until they are spread evenly.
    fn lend(&mut self, mut plan: Plan, spread: &Spread) {
        while let Some((address, server, _)) = self.expired() {
            self.state.edit_addresses(server, |own| own.loans.remove(&address));
        }
        let offered: BTreeSet<IpAddr> =
            self.state.server_records().flat_map(|(_, server)| &server.addresses.offered).copied().collect();
        // Servers with different pools can offer more than a server's record has room for.
        let candidates: BTreeMap<_, _> =
            offered.into_iter().take(ADDRESSES_MAX).map(|address| (address, self.state.candidates_for(address))).collect();
        plan.0.retain(|address, to| candidates.get(address).is_some_and(|candidates| candidates.contains(to)));
        for (address, candidates) in &candidates {
            if !plan.0.contains_key(address) {
                plan.place(*address, candidates);
            }
        }
        // Each move lowers the sum of the squared loads, so this ends.
        while candidates.iter().any(|(address, candidates)| spread.covers(address) && plan.place(*address, candidates)) {}
        let loans: BTreeMap<_, _> = self.state.loans().map(|(address, server, loan)| (address, (server, loan))).collect();
        for (address, to) in plan.0 {
            let has_room = self.state.server(to).is_some_and(|server| server.addresses.loans.len() < ADDRESSES_MAX);
            let (server, loan) = match loans.get(&address) {
                None if has_room => (to, Loan::Held),
                None | Some((_, Loan::Expiring { .. })) => continue,
                Some((holder, Loan::Held)) if *holder == to => continue,
                Some((holder, Loan::Held | Loan::Recalled { .. })) => (*holder, Loan::Recalled { to }),
            };
            self.state.edit_addresses(server, |own| own.loans.insert(address, loan));
        }
    }
}
