//! Level 7 changes results beside NFS. Up to level 6 they stay those of older versions, which may run beside this one.

use super::snapshot::records;
use super::world::{World, client, file, leased, open};
use crate::{ByteRange, Caching, Command, Delegation, NfsClient, NfsLock, NfsOwner, NfsOwnerId, Open, Outcome, RangeLock, State};

fn nfs_lock(of: u128) -> Command {
    let owner = NfsOwner { client: NfsClient::from_u128(of), owner: NfsOwnerId::from_u128(7) };
    let lock = RangeLock { range: ByteRange::new(0, 10), exclusive: true };
    Command::NfsLock(NfsLock { file: file(1), name: "a".into(), owner, lock, wait: false, reclaim: false, allocation: 0 })
}

/// The violations that the table has counted. It also has to load from a snapshot, and to stay in order under level 7.
fn violations(mut world: World) -> u64 {
    State::restore(records(&world.state)).expect("its own records");
    world.apply(None, Command::RaiseRules { level: 7 });
    world.state.violations()
}

#[test]
fn an_nfs_lock_beside_its_own_servers_free_use_counts_as_a_violation_up_to_level_6() {
    for (level, counted) in [(6, 1), (7, 0)] {
        let mut world = World::under(level);
        world.ask(1, Command::AcceptFreeUse);
        let session = world.session(1, 0x11, 1);
        world.ask(1, Command::Open(open(session)));
        world.ask(1, nfs_lock(0x33));
        assert_eq!(violations(world), counted, "level {level}");
    }
}

#[test]
fn a_lease_beside_its_own_clients_delegation_counts_as_a_violation_up_to_level_6() {
    for (level, counted) in [(6, 1), (7, 0)] {
        let mut world = World::under(level);
        world.ask(1, Command::AcceptFreeUse);
        let session = world.session(1, 0x11, 1);
        world.ask(1, Command::Open(Open { delegation: Some(Delegation::Read), ..open(session) }));
        world.ask(1, Command::Open(leased(session, 0xaa, Caching::RH)));
        assert_eq!(violations(world), counted, "level {level}");
    }
}

#[test]
fn an_evicted_client_keeps_its_nfs_locks_up_to_level_6() {
    for (level, left) in [(6, Some(1)), (7, None)] {
        let mut world = World::under(level);
        assert_eq!(world.outcome(1, nfs_lock(0x33)), Ok(Outcome::Locked));
        world.apply(None, Command::Evict { client: client(0x33) });
        assert_eq!(world.state.clients_from(client(0)).next().map(|info| info.locks), left, "level {level}");
    }
}
