//! The requests of rule level 18: lasting delegations, locks that pass to another owner, and changes that a client may repeat.

use std::sync::Arc;
use std::time::Duration;

use super::intents::{answers, is_parked, rename};
use super::lasting::{LOCK, lock, owner, reconnect};
use super::snapshot::records;
use super::world::{World, client, file, open};
use crate::levels::DELEGATIONS_SINCE;
use crate::limits::CHANGE_KEPT;
use crate::{
    Access, Command, ConnectionId, CreateGuid, Delegation, Effect, IntentCommand, NfsClient, NfsCommand, NfsLock, NfsOwner,
    NfsRequest, NfsUnlock, Open, OpenId, Outcome, RangeLock, Rejection, SessionId, Settlement, State,
};

/// Longer than the table's own time for a recall.
const LEASE_TIME: Duration = Duration::from_secs(120);

fn recalls(effects: &[Effect]) -> bool {
    effects.iter().any(|effect| matches!(effect, Effect::Recall(_)))
}

fn opens(effects: &[Effect]) -> bool {
    answers(effects).iter().any(|answer| matches!(answer, Ok(Outcome::Opened { .. })))
}

fn writer(session: SessionId) -> Command {
    Command::Open(Open { file: file(7), access: Access(3), ..open(session) })
}

fn lasting(session: SessionId, name: u128, access: u32) -> Open {
    Open { file: file(7), access: Access(access), ..open(session) }.lasting(CreateGuid::from_u128(name), LEASE_TIME)
}

impl World {
    /// Opens the file, asks for a delegation, and closes the first open. Returns the open of the delegation.
    fn delegate(&mut self, session: SessionId, name: u128, delegation: Delegation) -> Result<OpenId, Rejection> {
        let first = self.open_id(1, lasting(session, name, if delegation == Delegation::Read { 1 } else { 3 }));
        let (beside, name) = (CreateGuid::from_u128(name), CreateGuid::from_u128(name + 1));
        let answer = answers(&self.act(1, NfsCommand::Delegate { session, beside, name, delegation }).1).remove(0);
        self.ask(1, Command::Close { session, open: first });
        answer.map(|outcome| if let Outcome::Opened { open, .. } = outcome { open } else { panic!("{outcome:?}") })
    }

    fn restart(&mut self) {
        let restored = State::restore(records(&self.state)).unwrap();
        assert_eq!(restored.hash(), self.state.hash());
        self.state = restored;
    }

    /// Time passes while the servers stay alive.
    fn wait(&mut self, time: Duration) -> Vec<Effect> {
        let mut effects = Vec::new();
        for _ in 0..time.as_secs() {
            effects.extend(self.advance(Duration::from_secs(1)));
            (1..=2).for_each(|server| drop(self.ask(server, Command::RenewServer)));
        }
        effects
    }
}

/// A client of server 1 with a delegation and no other open, and a session of another client at server 2.
fn delegated(delegation: Delegation) -> (World, SessionId, OpenId, SessionId) {
    let mut world = World::under(DELEGATIONS_SINCE);
    let (holder, rival) = (world.nfs_session(1, None), world.session(2, 2, 2));
    let open = world.delegate(holder, 10, delegation).unwrap();
    (world, holder, open, rival)
}

#[test]
fn older_rules_grant_no_delegation() {
    let mut world = World::under(DELEGATIONS_SINCE - 1);
    let session = world.nfs_session(1, None);
    assert_eq!(world.delegate(session, 10, Delegation::Read), Err(Rejection::InvalidParameter));
}

#[test]
fn a_recall_waits_for_a_client_that_has_lost_its_server_and_reaches_it_at_the_next() {
    for delegation in [Delegation::Read, Delegation::Write] {
        let (mut world, _, open, rival) = delegated(delegation);
        world.ask(1, Command::StopServer);
        assert!(is_parked(&world.ask(2, writer(rival))));
        world.restart();
        let (connection, user) = (ConnectionId::new(9), Some(Arc::from("nfs:10.0.0.9")));
        let started = world.outcome(2, Command::StartSession { client: client(1), connection, user, previous: None, id: None });
        let (Ok(Outcome::SessionStarted { session }), held) = (started, world.lasting().remove(0)) else { panic!() };
        assert_eq!((held.id, held.delegation), (open, Some(delegation)));
        assert!(recalls(&world.ask(2, reconnect(session, &held))));
        assert!(opens(&world.ask(2, Command::Close { session, open })));
    }
}

#[test]
fn a_delegation_is_revoked_after_the_lease_time_and_its_open_stays_as_the_proof() {
    let (mut world, holder, open, rival) = delegated(Delegation::Write);
    assert!(recalls(&world.ask(2, writer(rival))));
    assert!(!opens(&world.wait(LEASE_TIME.saturating_sub(Duration::from_secs(2)))));
    assert!(opens(&world.wait(Duration::from_secs(4))));
    world.restart();
    let held = world.lasting().remove(0);
    assert_eq!((held.is_delegation, held.delegation, held.access), (true, None, Access(0)));
    assert!(world.outcome(1, Command::Close { session: holder, open }).is_ok() && world.lasting().is_empty());
}

#[test]
fn a_file_is_not_delegated_again_right_after_a_recall() {
    let (mut world, holder, open, rival) = delegated(Delegation::Read);
    world.ask(2, writer(rival));
    let opened = answers(&world.ask(1, Command::Close { session: holder, open }))
        .into_iter()
        .find(|answer| matches!(answer, Ok(Outcome::Opened { .. })));
    let Some(Ok(Outcome::Opened { open, .. })) = opened else { panic!("{opened:?}") };
    world.ask(2, Command::Close { session: rival, open });
    assert_eq!(world.delegate(holder, 20, Delegation::Read), Err(Rejection::NoSuchDelegation));
    world.wait(Duration::from_secs(40));
    assert!(world.delegate(holder, 30, Delegation::Read).is_ok());
}

#[test]
fn two_holders_hand_in_their_opens_and_shared_locks_without_waiting_for_each_other() {
    let (mut world, first, _, rival) = delegated(Delegation::Read);
    let second = world.session(1, 3, 3);
    world.delegate(second, 20, Delegation::Read).unwrap();
    world.ask(2, writer(rival));
    for (number, session) in [(1, first), (3, second)] {
        assert!(opens(&world.ask(1, Command::Open(lasting(session, 30 + number, 1)))));
        let (owner, shared) =
            (NfsOwner { client: NfsClient::from_u128(number), ..owner(1) }, RangeLock { exclusive: false, ..LOCK });
        assert_eq!(answers(&world.ask(1, Command::NfsLock(NfsLock { owner, lock: shared, ..lock() }))), [Ok(Outcome::Locked)]);
    }
}

#[test]
fn a_lock_passes_to_its_new_owner_before_the_next_waiter() {
    let mut world = World::under(DELEGATIONS_SINCE);
    let session = world.nfs_session(1, None);
    world.open_id(1, lasting(session, 10, 3));
    world.ask(1, Command::NfsLock(lock()));
    world.parks(1, Command::NfsLock(NfsLock { owner: owner(3), wait: true, ..lock() }));
    let pass = NfsCommand::PassLocks { file: file(7), from: owner(1), to: owner(2).owner };
    assert_eq!(NfsCommand::from_bytes(&pass.to_bytes()).as_ref(), Some(&pass));
    assert_eq!(answers(&world.act(1, pass.clone()).1), [Ok(Outcome::Locked)]);
    assert_eq!([1, 2, 3].map(|number| world.state.has_nfs_locks(&file(7), owner(number))), [false, true, false]);
    assert_eq!(answers(&world.act(1, pass).1), [Err(Rejection::LockNotGranted)]);
    world.ask(1, Command::NfsUnlock(NfsUnlock { file: file(7), owner: owner(2), range: LOCK.range }));
    assert!(world.state.has_nfs_locks(&file(7), owner(3)));
}

#[test]
fn a_server_that_the_client_has_left_gets_no_lock_that_it_has_waited_for() {
    let mut world = World::under(DELEGATIONS_SINCE);
    let first = world.nfs_session(1, None);
    world.open_id(1, lasting(first, 10, 3));
    world.ask(1, Command::NfsLock(lock()));
    world.parks(1, Command::NfsLock(NfsLock { owner: owner(3), wait: true, ..lock() }));
    let session = world.nfs_session(2, Some(first));
    world.ask(2, reconnect(session, &world.lasting()[0]));
    world.ask(2, Command::NfsUnlock(NfsUnlock { file: file(7), owner: owner(1), range: LOCK.range }));
    assert!(!world.state.has_nfs_locks(&file(7), owner(3)));
}

#[test]
fn the_table_remembers_a_change_until_the_client_has_the_reply() {
    let request = NfsRequest::new(NfsClient::from_u128(1), 99);
    for (settlement, is_forgotten) in [(Settlement::Done, true), (Settlement::Done, false), (Settlement::NotDone, false)] {
        let mut world = World::under(DELEGATIONS_SINCE);
        let intent = world.standing(1, rename(7, None).asked_by(Some(request)));
        assert_eq!(world.state.intents_of_request(request).count(), 1);
        world.act(1, IntentCommand::Settle { intent, settlement });
        world.restart();
        assert_eq!(world.state.intents_of_request(request).count(), usize::from(settlement == Settlement::Done));
        assert_eq!(world.state.intents_of_request(NfsRequest::new(NfsClient::from_u128(2), 99)).count(), 0);
        // A change that the table only remembers is in no other client's way.
        let other = world.standing(2, rename(7, None));
        world.act(2, IntentCommand::Settle { intent: other, settlement: Settlement::NotDone });
        if is_forgotten {
            world.act(2, NfsCommand::Forget(request));
        } else {
            world.wait(CHANGE_KEPT + Duration::from_secs(1));
        }
        assert_eq!(world.state.intents_of_request(request).count(), 0);
    }
}
