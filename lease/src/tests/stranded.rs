//! Stranded opens, in the cases that `tests/failover` does not simulate.

use std::time::Duration;

use super::intents::answers;
use super::snapshot::records;
use super::world::{World, client, file, leased, open};
use crate::levels::{LINUX_OUTLASTS_RESETS_SINCE, LOCKING_PROCESSES_SINCE, STRANDED_OPENS_SINCE};
use crate::limits::{LOST_OPENS_KEPT, RECONNECT_AWAITED};
use crate::state::StrandedStage;
use crate::{
    Action, ByteRange, Caching, Command, ConnectionId, DurableRequest, Effect, FailoverCommand, KeptOpen, Lock,
    OPTION_MAY_BE_ABANDONED, OldHandle, Open, OpenId, Operation, Outcome, RangeLock, Reconnect, Rejection, SessionId, Share,
    ShareId, State, Unlock,
};

const RANGE: ByteRange = ByteRange::new(0, 8);

/// A Linux client with one open of file 1, under a lease.
struct Linux {
    world: World,
    server: u64,
    connection: u64,
    session: SessionId,
    open: OpenId,
}

impl Linux {
    fn new(caching: Caching) -> Linux {
        Linux::under(STRANDED_OPENS_SINCE, caching)
    }

    fn under(level: u32, caching: Caching) -> Linux {
        let mut world = World::under(level);
        for server in [1, 2] {
            world.act(server, Action::Failover(FailoverCommand::Accept));
        }
        let mut linux = Linux { world, server: 1, connection: 0, session: SessionId::new(0), open: OpenId::new(0) };
        linux.log_on("ann");
        linux.open = linux.world.open_id(1, durable_open(linux.session, 1, caching));
        linux
    }

    fn log_on(&mut self, user: &str) {
        self.log_on_in_place_of(None, user);
    }

    fn log_on_in_place_of(&mut self, previous: Option<SessionId>, user: &str) {
        self.connection += 1;
        let start = Command::StartSession {
            client: client(1),
            connection: ConnectionId::new(self.connection),
            user: Some(user.into()),
            previous,
            id: None,
        };
        let Ok(Outcome::SessionStarted { session }) = self.world.outcome(self.server, start) else { panic!("no session") };
        self.session = session;
    }

    fn send(&mut self, command: FailoverCommand) -> Result<Outcome, Rejection> {
        answers(&self.world.act(self.server, Action::Failover(command)).1).remove(0)
    }

    fn leave(&mut self) {
        self.send(FailoverCommand::HandOver(ConnectionId::new(self.connection))).unwrap();
        self.server = 3 - self.server;
    }

    fn fail_over(&mut self) {
        self.leave();
        self.log_on("ann");
        self.send(FailoverCommand::Return { session: self.session, share: ShareId::default() }).unwrap();
    }

    fn borrow(&mut self) -> Result<Outcome, Rejection> {
        self.send(FailoverCommand::Borrow { session: self.session, open: self.open })
    }

    fn through_old_handle(&mut self, command: Command) -> Result<Outcome, Rejection> {
        self.borrow()?;
        let answer = self.world.outcome(self.server, command);
        self.send(FailoverCommand::GiveBack { session: self.session, open: self.open }).unwrap();
        answer
    }

    fn lock(&mut self) -> Result<Outcome, Rejection> {
        self.through_old_handle(lock(self.session, self.open))
    }

    fn unlock(&mut self) -> Result<Outcome, Rejection> {
        self.through_old_handle(Command::Unlock(Unlock {
            session: self.session,
            open: self.open,
            ranges: vec![RANGE],
            sequence: None,
        }))
    }

    fn reconnect(&mut self) -> Result<Outcome, Rejection> {
        let request = Reconnect {
            session: self.session,
            open: Some(self.open),
            file: None,
            create_guid: None,
            persistent: false,
            lease: None,
        };
        self.world.outcome(self.server, Command::Reconnect(request))
    }

    /// Lets time pass while both servers renew their registrations. Returns the answers to parked
    /// requests.
    fn wait(&mut self, time: Duration, step: Duration) -> Vec<Result<Outcome, Rejection>> {
        let end = self.world.now.after(time);
        let mut effects = Vec::new();
        while self.world.now < end {
            effects.extend(self.world.advance(step));
            for server in [1, 2] {
                self.world.ask(server, Command::RenewServer);
            }
        }
        answers(&effects)
    }
}

fn durable_open(session: SessionId, key: u128, caching: Caching) -> Open {
    Open { durable: Some(DurableRequest::V1), options: OPTION_MAY_BE_ABANDONED, ..leased(session, key, caching) }
}

fn lock(session: SessionId, open: OpenId) -> Command {
    let locks = vec![RangeLock { range: RANGE, exclusive: true }];
    Command::Lock(Lock { session, open, locks, wait: false, sequence: None, allocation: 8, linux_process: None })
}

#[test]
fn the_commands_need_their_rule_level() {
    let mut world = World::under(STRANDED_OPENS_SINCE - 1);
    assert_eq!(answers(&world.act(1, Action::Failover(FailoverCommand::Accept)).1), [Err(Rejection::InvalidParameter)]);
}

#[test]
fn a_lock_or_an_unlock_whose_answer_is_lost_can_be_repeated() {
    let mut linux = Linux::new(Caching::None);
    linux.fail_over();
    assert_eq!(linux.lock(), Ok(Outcome::Locked));
    assert_eq!(linux.lock(), Err(Rejection::LockNotGranted));
    linux.fail_over();
    assert_eq!(linux.lock(), Ok(Outcome::Locked));
    assert_eq!(linux.unlock(), Ok(Outcome::Unlocked));
    linux.fail_over();
    assert_eq!(linux.unlock(), Ok(Outcome::Unlocked));
    let session = linux.world.session(1, 2, 99);
    let rival = linux.world.open_id(1, open(session));
    assert_eq!(linux.world.outcome(1, lock(session, rival)), Ok(Outcome::Locked));
}

#[test]
fn only_its_own_user_borrows_an_open() {
    let mut linux = Linux::new(Caching::RWH);
    linux.leave();
    linux.log_on("bob");
    assert_eq!(linux.borrow(), Err(Rejection::NoSuchDurableOpen));
    assert_eq!(linux.reconnect(), Err(Rejection::AccessDenied));
}

#[test]
fn a_share_mode_meets_a_stranded_open_only_if_its_client_still_knows_it() {
    for is_known in [true, false] {
        let mut linux = Linux::new(Caching::None);
        linux.fail_over();
        let session = linux.world.session(1, 2, 99);
        let effects = linux.world.ask(1, Command::Open(Open { share: Share(0), ..open(session) }));
        assert!(matches!(effects[..], [Effect::Break(_), Effect::Parked { .. }]), "{effects:?}");
        if is_known {
            assert!(answers(&linux.world.acknowledge(2, 1, 1, Caching::None)).contains(&Err(Rejection::SharingViolation)));
            assert!(linux.reconnect().is_ok());
        } else {
            assert!(matches!(linux.wait(RECONNECT_AWAITED, Duration::from_millis(250))[..], [Ok(Outcome::Opened { .. })]));
            assert_eq!(linux.reconnect(), Err(Rejection::FileForcedClosed));
        }
    }
}

#[test]
fn linux_waits_for_its_own_forgotten_opens_together() {
    let mut linux = Linux::new(Caching::RWH);
    let (forgotten, known, wanted_by_rival) = (2, 3, 4);
    for number in [forgotten, known, wanted_by_rival] {
        let request = Open { file: file(number), ..durable_open(linux.session, number, Caching::RWH) };
        linux.world.open_id(1, request);
    }
    linux.fail_over();
    let (own, rival) = (linux.session, linux.world.session(2, 2, 99));
    linux.world.parks(2, Command::Open(open(own)));
    linux.world.acknowledge(2, 1, known, Caching::RWH);
    let moment = Duration::from_millis(250);
    assert!(matches!(linux.wait(RECONNECT_AWAITED, moment)[..], [Ok(Outcome::Opened { .. })]));
    linux.world.state = State::restore(records(&linux.world.state)).unwrap();

    for (session, number, expected_answers) in [(own, forgotten, 1), (own, known, 0), (rival, wanted_by_rival, 0)] {
        linux.world.parks(2, Command::Open(Open { file: file(number), ..open(session) }));
        assert_eq!(linux.wait(moment, moment).len(), expected_answers, "file {number}");
    }
}

#[test]
fn a_rename_over_its_own_forgotten_open_needs_one_renewal_of_the_server() {
    for is_alive in [true, false] {
        let mut linux = Linux::new(Caching::RWH);
        linux.fail_over();
        let session = linux.session;
        let draft = linux.world.open_id(2, Open { file: file(2), ..open(session) });
        let operation = Operation::Rename { name: "document".into(), parent: None, replaces: Some(file(1).file) };
        linux.world.parks(2, Command::Operate { session, open: draft, operation });
        linux.world.advance(RECONNECT_AWAITED / 2);
        if is_alive {
            linux.world.ask(2, Command::RenewServer);
        }
        assert_eq!(answers(&linux.world.advance(RECONNECT_AWAITED / 2)).len(), usize::from(is_alive));
    }
}

#[test]
fn a_reconnect_of_an_unknown_open_restarts_the_wait() {
    let mut linux = Linux::new(Caching::RWH);
    linux.fail_over();
    let session = linux.world.session(1, 2, 99);
    linux.world.parks(1, Command::Open(open(session)));
    let stranded = linux.open;
    for unknown in 100..105 {
        assert_eq!(linux.wait(RECONNECT_AWAITED / 2, Duration::from_millis(250)), []);
        linux.open = OpenId::new(unknown);
        assert_eq!(linux.reconnect(), Err(Rejection::NoSuchDurableOpen));
    }
    linux.open = stranded;
    assert!(linux.reconnect().is_ok());
}

#[test]
fn a_client_is_not_silent_while_its_server_is() {
    let mut linux = Linux::new(Caching::RWH);
    linux.fail_over();
    let session = linux.world.session(1, 2, 99);
    linux.world.parks(1, Command::Open(open(session)));
    for _ in 0..5 {
        assert_eq!(answers(&linux.world.advance(RECONNECT_AWAITED)), []);
    }
    assert!(linux.reconnect().is_ok());
}

#[test]
fn an_open_whose_file_is_gone_stays_lost_until_its_client_has_been_away_for_a_day() {
    let mut linux = Linux::new(Caching::RWH);
    linux.fail_over();
    linux.reconnect().unwrap();
    linux.send(FailoverCommand::Lose { session: linux.session, open: linux.open }).unwrap();
    assert!(linux.world.state.file(&file(1)).is_none());
    linux.wait(LOST_OPENS_KEPT * 2, Duration::from_secs(500));
    assert_eq!(linux.world.state.old_handle(linux.session, linux.open), Some(OldHandle::Lost(Some("report.doc".into()))));
    assert_eq!(linux.reconnect(), Err(Rejection::FileForcedClosed));
    linux.leave();
    linux.wait(LOST_OPENS_KEPT, Duration::from_secs(500));
    assert!(linux.world.state.client(client(1)).is_none());
}

#[test]
fn under_older_rules_a_reset_ends_a_lock_without_write_caching() {
    let mut linux = Linux::new(Caching::RH);
    linux.world.outcome(1, lock(linux.session, linux.open)).unwrap();
    linux.world.ask(1, Command::Disconnect { connection: ConnectionId::new(linux.connection) });
    assert!(linux.world.state.file(&file(1)).is_none());
}

#[test]
fn linux_keeps_its_lock_through_resets_whether_its_server_notices_them_or_not() {
    let mut linux = Linux::under(LINUX_OUTLASTS_RESETS_SINCE, Caching::RH);
    linux.world.outcome(1, lock(linux.session, linux.open)).unwrap();
    let session = linux.world.session(2, 2, 99);
    let rival = linux.world.open_id(2, open(session));
    for is_noticed in [true, false, true] {
        if is_noticed {
            linux.world.ask(1, Command::Disconnect { connection: ConnectionId::new(linux.connection) });
        }
        linux.log_on_in_place_of(Some(linux.session), "ann");
        linux.send(FailoverCommand::Return { session: linux.session, share: ShareId::default() }).unwrap();
        assert_eq!(linux.world.state.file(&file(1)).unwrap().stranded(linux.open).unwrap().stage, StrandedStage::Protected);
    }
    assert!(linux.reconnect().is_ok());
    assert_eq!(linux.world.outcome(2, lock(session, rival)), Err(Rejection::LockNotGranted));
}

#[test]
fn a_reset_ends_the_lock_of_another_client_without_write_caching() {
    let mut linux = Linux::under(LINUX_OUTLASTS_RESETS_SINCE, Caching::RH);
    let request = Open { file: file(2), options: 0, ..durable_open(linux.session, 2, Caching::RH) };
    let open = linux.world.open_id(1, request);
    linux.world.outcome(1, lock(linux.session, open)).unwrap();
    linux.world.ask(1, Command::Disconnect { connection: ConnectionId::new(linux.connection) });
    assert!(linux.world.state.file(&file(2)).is_none());
}

#[test]
fn only_its_own_user_on_another_connection_waits_for_a_connected_open() {
    let mut linux = Linux::new(Caching::RWH);
    assert_eq!(linux.world.state.kept_open(linux.session, linux.open), None);
    linux.log_on("bob");
    assert_eq!(linux.world.state.kept_open(linux.session, linux.open), None);
    linux.log_on("ann");
    assert_eq!(linux.world.state.kept_open(linux.session, linux.open), Some(KeptOpen::Connected));
    linux.world.ask(1, Command::Disconnect { connection: ConnectionId::new(1) });
    assert_eq!(linux.world.state.kept_open(linux.session, linux.open), Some(KeptOpen::Waiting));
}

#[test]
fn a_client_that_opens_its_file_again_hears_the_break_that_it_has_missed() {
    let mut linux = Linux::new(Caching::RWH);
    linux.leave();
    let session = linux.world.session(1, 2, 99);
    linux.world.parks(1, Command::Open(open(session)));
    linux.log_on("ann");
    let effects = linux.world.ask(2, Command::Open(leased(linux.session, 1, Caching::RWH)));
    assert!(matches!(&effects[0], Effect::Break(sent) if sent.into == Caching::RH), "{effects:?}");
}

#[test]
fn an_absent_client_loses_its_lock_only_to_a_request_that_meets_locks() {
    for rival_locks in [false, true] {
        let mut linux = Linux::new(Caching::None);
        linux.world.outcome(1, lock(linux.session, linux.open)).unwrap();
        linux.leave();
        linux.wait(Duration::from_secs(180), Duration::from_secs(10));
        let session = linux.world.session(1, 2, 99);
        let rival = linux.world.open_id(1, open(session));
        if rival_locks {
            assert_eq!(linux.world.outcome(1, lock(session, rival)), Ok(Outcome::Locked));
        }
        linux.log_on("ann");
        assert_eq!(linux.unlock(), if rival_locks { Err(Rejection::FileForcedClosed) } else { Ok(Outcome::Unlocked) });
    }
}

#[test]
fn a_client_that_deletes_a_file_keeps_the_open_that_it_still_knows() {
    let mut linux = Linux::new(Caching::None);
    linux.fail_over();
    linux.world.parks(2, Command::Open(Open { delete_on_close: true, ..open(linux.session) }));
    linux.world.acknowledge(2, 1, 1, Caching::None);
    assert!(linux.reconnect().is_ok());
}

#[test]
fn a_lock_follows_a_reconnect_that_linux_has_repeated_as_a_new_open() {
    let mut linux = Linux::new(Caching::None);
    linux.world.outcome(1, lock(linux.session, linux.open)).unwrap();
    linux.fail_over();
    let session = linux.session;
    let new = linux.world.open_id(2, leased(session, 1, Caching::None));
    let other_session = linux.world.session(1, 2, 99);
    let rival = linux.world.open_id(1, open(other_session));
    assert_eq!(linux.world.outcome(1, lock(other_session, rival)), Err(Rejection::LockNotGranted));
    let write = Command::Operate { session, open: new, operation: Operation::Write { range: Some(RANGE) } };
    assert_eq!(linux.world.outcome(2, write), Ok(Outcome::Clear));
    let unlock = Command::Unlock(Unlock { session, open: new, ranges: vec![RANGE], sequence: None });
    assert_eq!(linux.world.outcome(2, unlock), Ok(Outcome::Unlocked));
    assert_eq!(linux.world.outcome(1, lock(other_session, rival)), Ok(Outcome::Locked));
}

#[test]
fn an_unlock_whose_answer_is_lost_can_be_repeated_through_a_new_open() {
    let mut linux = Linux::new(Caching::None);
    linux.world.outcome(1, lock(linux.session, linux.open)).unwrap();
    let unlock = |session, open| Command::Unlock(Unlock { session, open, ranges: vec![RANGE], sequence: None });
    assert_eq!(linux.world.outcome(1, unlock(linux.session, linux.open)), Ok(Outcome::Unlocked));
    linux.fail_over();
    let new = linux.world.open_id(2, leased(linux.session, 1, Caching::None));
    assert_eq!(linux.world.outcome(2, unlock(linux.session, new)), Ok(Outcome::Unlocked));
}

#[test]
fn a_repeated_shared_lock_needs_one_unlock() {
    let mut linux = Linux::new(Caching::None);
    for _ in 0..2 {
        linux.fail_over();
        let locks = vec![RangeLock { range: RANGE, exclusive: false }];
        let shared = Lock {
            session: linux.session,
            open: linux.open,
            locks,
            wait: false,
            sequence: None,
            allocation: 8,
            linux_process: None,
        };
        assert_eq!(linux.through_old_handle(Command::Lock(shared)), Ok(Outcome::Locked));
    }
    assert_eq!(linux.unlock(), Ok(Outcome::Unlocked));
    assert!(!linux.world.state.file(&file(1)).unwrap().has_locks_of(linux.open));
}

fn lock_by(process: u32, session: SessionId, open: OpenId, exclusive: bool) -> Command {
    let locks = vec![RangeLock { range: RANGE, exclusive }];
    Command::Lock(Lock { session, open, locks, wait: false, sequence: None, allocation: 8, linux_process: Some(process) })
}

#[test]
fn a_shared_lock_of_another_process_is_no_repeat() {
    for (second_process, stays_locked) in [(7, false), (8, true)] {
        let mut linux = Linux::under(LOCKING_PROCESSES_SINCE, Caching::None);
        for process in [7, second_process] {
            linux.fail_over();
            assert_eq!(linux.through_old_handle(lock_by(process, linux.session, linux.open, false)), Ok(Outcome::Locked));
        }
        assert_eq!(linux.unlock(), Ok(Outcome::Unlocked));
        assert_eq!(linux.world.state.file(&file(1)).unwrap().has_locks_of(linux.open), stays_locked);
    }
}

#[test]
fn a_lock_without_a_lease_outlasts_a_failover_and_a_new_open() {
    let of_file = |session| Open { file: file(2), ..open(session) };
    // Linux sends the lock again from whichever process makes it open the file anew.
    for (exclusive, reopening_process) in [(true, 7), (false, 7), (true, 8)] {
        let mut linux = Linux::under(LOCKING_PROCESSES_SINCE, Caching::None);
        let old = linux.world.open_id(1, of_file(linux.session));
        linux.world.outcome(1, lock_by(7, linux.session, old, exclusive)).unwrap();
        linux.fail_over();
        let session = linux.world.session(1, 2, 99);
        let rival = linux.world.open_id(1, of_file(session));
        linux.wait(Duration::from_secs(200), Duration::from_millis(500));
        assert_eq!(linux.world.outcome(1, lock(session, rival)), Err(Rejection::LockNotGranted));

        let new = linux.world.open_id(2, of_file(linux.session));
        let relocked = linux.world.outcome(2, lock_by(reopening_process, linux.session, new, exclusive));
        assert_eq!(relocked.is_ok(), reopening_process == 7);
        assert_eq!(linux.world.outcome(1, lock(session, rival)), Err(Rejection::LockNotGranted));

        let unlock = Unlock { session: linux.session, open: new, ranges: vec![RANGE], sequence: None };
        assert_eq!(linux.world.outcome(2, Command::Unlock(unlock)), Ok(Outcome::Unlocked));
        assert_eq!(linux.world.outcome(1, lock(session, rival)), Ok(Outcome::Locked));

        linux.wait(Duration::from_secs(200), Duration::from_millis(500));
        assert!(linux.world.state.file(&file(2)).unwrap().open(old).is_none());
    }
}

#[test]
fn a_refused_repeat_of_two_locks_ends_neither() {
    let mut linux = Linux::under(LOCKING_PROCESSES_SINCE, Caching::None);
    let of_file = |session| Open { file: file(2), ..open(session) };
    let both = [RANGE, ByteRange::new(1000, 1)].map(|range| RangeLock { range, exclusive: true });
    let request = |session, open, locks: &[RangeLock], process| {
        let (locks, linux_process) = (locks.to_vec(), Some(process));
        Command::Lock(Lock { session, open, locks, wait: false, sequence: None, allocation: 8, linux_process })
    };
    let old = linux.world.open_id(1, of_file(linux.session));
    linux.world.outcome(1, request(linux.session, old, &both[..1], 7)).unwrap();
    linux.world.outcome(1, request(linux.session, old, &both[1..], 8)).unwrap();
    linux.fail_over();
    let new = linux.world.open_id(2, of_file(linux.session));
    assert_eq!(linux.world.outcome(2, request(linux.session, new, &both, 7)), Err(Rejection::LockNotGranted));
    assert_eq!(linux.world.state.locks_on(&file(2)).len(), 2);
}

#[test]
fn the_process_of_a_lock_needs_its_rule_level() {
    let mut linux = Linux::under(LOCKING_PROCESSES_SINCE - 1, Caching::None);
    let old = linux.world.open_id(1, Open { file: file(2), ..open(linux.session) });
    linux.world.outcome(1, lock_by(7, linux.session, old, true)).unwrap();
    linux.fail_over();
    assert!(linux.world.state.file(&file(2)).is_none());
}

#[test]
fn a_lock_ends_after_the_break_timeout_if_linux_has_closed_its_file() {
    for is_open in [true, false] {
        let mut linux = Linux::new(Caching::None);
        linux.world.outcome(1, lock(linux.session, linux.open)).unwrap();
        linux.fail_over();
        let session = linux.world.session(1, 2, 99);
        let rival = linux.world.open_id(1, open(session));
        assert!(linux.world.ask(1, lock(session, rival)).iter().any(|effect| matches!(effect, Effect::Break(_))));
        linux.wait(Duration::from_secs(30), Duration::from_millis(250));
        assert_eq!(linux.world.outcome(1, lock(session, rival)), Err(Rejection::LockNotGranted));
        if is_open {
            linux.world.acknowledge(2, 1, 1, Caching::None);
        }
        linux.wait(Duration::from_secs(10), Duration::from_millis(250));
        let expected = if is_open { Err(Rejection::LockNotGranted) } else { Ok(Outcome::Locked) };
        assert_eq!(linux.world.outcome(1, lock(session, rival)), expected);
    }
}

#[test]
fn a_break_comes_again_with_a_new_epoch_if_linux_has_ignored_it() {
    let mut linux = Linux::new(Caching::RWH);
    let session = linux.world.session(1, 2, 99);
    let Effect::Break(first) =
        linux.world.ask(1, Command::Open(open(session))).into_iter().find(|effect| matches!(effect, Effect::Break(_))).unwrap()
    else {
        unreachable!()
    };
    linux.world.advance(RECONNECT_AWAITED);
    let effects = linux.world.acknowledge(1, 1, 1, Caching::RWH);
    assert!(
        matches!(&effects[0], Effect::Break(second) if second.epoch != first.epoch && second.ack_by == first.ack_by),
        "{effects:?}"
    );
}

#[test]
fn a_break_that_fails_just_before_the_handover_takes_no_lock() {
    let mut linux = Linux::new(Caching::RH);
    assert_eq!(linux.world.outcome(1, lock(linux.session, linux.open)), Ok(Outcome::Locked));
    let session = linux.world.session(2, 2, 99);
    let effects = linux.world.ask(2, Command::Open(Open { share: Share(0), ..open(session) }));
    let Some(Effect::Break(notice)) = effects.into_iter().find(|effect| matches!(effect, Effect::Break(_))) else {
        panic!("no break")
    };
    let failed = Command::Undeliverable {
        connection: notice.to.connection,
        client: notice.client,
        key: notice.key,
        generation: notice.generation,
    };
    assert_eq!(answers(&linux.world.ask(1, failed)), [Ok(Outcome::Noted)]);
    linux.fail_over();
    assert!(linux.borrow().is_ok());
    assert!(linux.world.state.file(&file(1)).unwrap().has_locks_of(linux.open));
}
