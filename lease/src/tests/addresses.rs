//! The address pool, and the report of a server's death.

use std::collections::{BTreeMap, BTreeSet};
use std::net::{IpAddr, Ipv6Addr};
use std::time::Duration;

use super::snapshot::records;
use super::world::{TTL, World, open};
use crate::levels::FAILOVER_SINCE;
use crate::limits::ADDRESSES_MAX;
use crate::{
    AddressOffer, CATALOG_SINCE, Command, Incarnation, Loan, NoticeNumber, Rejection, Request, RequestId, Sequence, ServerId,
    State, VALUE_BYTES_MAX,
};

fn ip(last: u8) -> IpAddr {
    [10, 0, 0, last].into()
}

fn offer(count: u8) -> AddressOffer {
    AddressOffer { addresses: (1..=count).map(ip).collect(), ..AddressOffer::default() }
}

/// Three servers that have offered so many addresses, and have released those that were recalled.
fn pool(count: u8) -> World {
    let mut world = World::new();
    world.apply(None, Command::RaiseRules { level: FAILOVER_SINCE });
    world.ask(3, Command::StartServer { ttl: TTL });
    for server in 1..=3 {
        world.ask(server, Command::OfferAddresses(offer(count)));
    }
    world.release(1, offer(count));
    world
}

impl World {
    fn lent(&self, server: u64, wanted: fn(Loan) -> bool) -> BTreeSet<IpAddr> {
        self.state.loans().filter(|(_, to, loan)| to.get() == server && wanted(*loan)).map(|(address, ..)| address).collect()
    }

    fn held(&self, server: u64) -> BTreeSet<IpAddr> {
        self.lent(server, |loan| loan == Loan::Held)
    }

    fn spread(&self) -> [usize; 3] {
        [1, 2, 3].map(|server| self.held(server).len())
    }

    fn release(&mut self, server: u64, offer: AddressOffer) {
        let released = self.lent(server, |loan| matches!(loan, Loan::Recalled { .. }));
        self.ask(server, Command::OfferAddresses(AddressOffer { released, ..offer }));
    }

    fn ask_as(&mut self, (server, life, sequence): (u64, u64, u64), command: Command) {
        let id = RequestId { incarnation: Incarnation::new(life), ..World::id(server, sequence) };
        self.apply(Some(Request { id, floor: Sequence::new(0), notices_seen: NoticeNumber::new(0) }), command);
    }
}

#[test]
fn older_rules_refuse_the_commands() {
    for command in [Command::OfferAddresses(offer(1)), Command::ServerDied { removed: [].into() }] {
        assert_eq!(World::new().outcome(1, command), Err(Rejection::InvalidParameter));
    }
}

#[test]
fn addresses_are_spread_and_only_those_of_a_drained_server_move() {
    let mut world = pool(6);
    assert_eq!(world.spread(), [2, 2, 2]);
    let before = world.held(1);
    world.ask(2, Command::OfferAddresses(offer(0)));
    assert_eq!(world.spread(), [3, 0, 3]);
    assert!(world.held(1).is_superset(&before));
    // The first offer arrives once more, under a sequence that the table has not seen.
    world.ask_as((2, 1, 0), Command::OfferAddresses(offer(6)));
    assert_eq!(world.spread(), [3, 0, 3]);
}

#[test]
fn an_added_or_removed_address_moves_no_other() {
    for first in 0..3 {
        let mut world = pool(1);
        world.apply(None, Command::RaiseRules { level: CATALOG_SINCE });
        for count in [2, 3, 1] {
            for server in (0..6).map(|turn| (first + turn) % 3 + 1) {
                world.release(server, offer(count));
                assert!(world.held(1).contains(&ip(1)));
            }
            assert_eq!(world.spread().iter().filter(|held| **held == 1).count(), usize::from(count));
        }
    }
}

#[test]
fn a_moved_address_waits_for_its_release_and_then_stays() {
    let mut world = pool(3);
    world.apply(None, Command::MoveAddress { address: world.held(1).pop_first().unwrap(), to: ServerId::new(2) });
    assert_eq!(world.spread(), [0, 1, 1]);
    world.release(1, offer(3));
    assert_eq!(world.spread(), [0, 2, 1]);
}

#[test]
fn a_share_that_no_server_serves_costs_no_address() {
    let (mut world, lacking) = (pool(3), AddressOffer { unserved_shares: 1, ..offer(3) });
    for server in [1, 2, 1, 2] {
        world.release(server, lacking.clone());
    }
    assert_eq!(world.spread(), [0, 0, 3]);
    for _ in 0..2 {
        world.release(3, lacking.clone());
    }
    assert_eq!(world.spread(), [1, 1, 1]);
}

#[test]
fn a_death_frees_opens_and_removed_addresses_at_once_and_other_addresses_when_they_expire() {
    let mut world = pool(6);
    let session = world.session(1, 1, 1);
    world.ask(1, Command::Open(open(session)));
    world.ask(1, Command::ServerDied { removed: world.held(1).into_iter().take(1).collect() });
    assert_eq!((world.state.counts().opens, world.spread()), (0, [0, 3, 2]));
    for expected in [[0, 3, 2], [0, 3, 3]] {
        world.advance(TTL / 2);
        world.ask(2, Command::RenewServer);
        world.ask(3, Command::RenewServer);
        assert_eq!(world.spread(), expected);
    }
}

#[test]
fn a_late_report_does_not_touch_the_next_life() {
    let mut world = pool(3);
    world.ask_as((1, 2, 1), Command::StartServer { ttl: TTL });
    world.ask(1, Command::ServerDied { removed: offer(3).addresses });
    assert!(world.state.is_current(ServerId::new(1), Incarnation::new(2)));
    assert_eq!(world.spread(), [0, 1, 1]);
}

#[test]
fn the_largest_pool_fits_a_record() {
    let mut world = pool(0);
    let offer =
        |count| AddressOffer { addresses: (1..).map(|bits| Ipv6Addr::from_bits(bits).into()).take(count).collect(), ..offer(0) };
    assert_eq!(world.outcome(1, Command::OfferAddresses(offer(ADDRESSES_MAX + 1))), Err(Rejection::InvalidParameter));
    world.ask(1, Command::OfferAddresses(AddressOffer { unserved_shares: 1, ..offer(ADDRESSES_MAX) }));
    world.ask(u64::MAX, Command::StartServer { ttl: TTL });
    world.ask(u64::MAX, Command::OfferAddresses(offer(ADDRESSES_MAX)));
    assert!(records(&world.state).iter().all(|record| record.value.len() <= VALUE_BYTES_MAX));
}

/// Each life is a machine of its own, whose kernel keeps an address until that life would have ended.
#[test]
fn two_machines_never_have_one_address() {
    let (mut world, mut lives, mut kernels, mut moves) = (pool(0), [1; 4], BTreeMap::new(), 0);
    for step in 100..5000_u64 {
        let dice = xxhash_rust::xxh3::xxh3_64(&step.to_le_bytes()).to_le_bytes();
        let (server, life) = (u64::from(dice[0] % 3 + 1), &mut lives[usize::from(dice[0] % 3 + 1)]);
        let mut remove =
            |goes: &dyn Fn(&IpAddr) -> bool| kernels.retain(|ip, (machine, _)| *machine != (server, *life) || !goes(ip));
        let command = match dice[1] % 12 {
            0 => Command::StopServer,
            1 => {
                let removed = offer(dice[2] % 6).addresses;
                remove(&|ip| removed.contains(ip));
                Command::ServerDied { removed }
            }
            2 | 3 => {
                *life += 1;
                Command::StartServer { ttl: Duration::from_secs(5) }
            }
            4..8 => {
                let released = world.lent(server, |loan| matches!(loan, Loan::Recalled { .. }));
                let offer = AddressOffer { released, unserved_shares: u32::from(dice[3] < 40), ..offer(dice[2] % 6) };
                remove(&|ip| offer.released.contains(ip) || !offer.addresses.contains(ip));
                Command::OfferAddresses(offer)
            }
            _ => Command::RenewServer,
        };
        world.ask_as((server, *life, step), command);
        world.apply(None, Command::MoveAddress { address: ip(dice[4] % 16), to: ServerId::new(server) });
        for info in world.state.servers() {
            let machine = (info.id.get(), info.incarnation.get());
            for ip in world.lent(info.id.get(), |loan| !matches!(loan, Loan::Expiring { .. })) {
                let other = kernels.insert(ip, (machine, info.until.unwrap())).filter(|(other, _)| *other != machine);
                assert!(other.is_none_or(|(_, until)| until <= world.state.now()), "step {step}: {ip}");
                moves += usize::from(other.is_some());
            }
        }
        if step % 50 == 0 {
            assert_eq!(State::restore(records(&world.state)).unwrap().hash(), world.state.hash());
        }
        world.advance(Duration::from_millis(u64::from(dice[5]) * 4));
    }
    assert!(moves > 100, "only {moves} addresses have expired");
}
