//! Tests which durable opens lose writes with their machine, and how long opens wait for clients.

use std::collections::BTreeMap;
use std::time::Duration;

use super::fencing::{LOST, declaration};
use super::world::{TTL, World, file, leased};
use crate::levels::OUTAGES_SINCE;
use crate::levels::WRITES_STAY_TRACKED_SINCE;
use crate::{
    Caching, CatalogChange, CatalogShares, Command, ConnectionId, CreateGuid, DurableRequest, FenceOrder, Open, OpenId, SessionId,
    Settings, ShareId, ShareSettings, VolumeId, Writes, WrittenOpen,
};

const TIMEOUT: Duration = Duration::from_secs(60);
const SHARE: ShareId = ShareId::new(1);

/// A client with a durable open of file 1 for writing. Its server, number 1, has a remote mount.
struct Writing {
    world: World,
    session: SessionId,
    open: OpenId,
}

impl Writing {
    fn under(level: u32) -> Writing {
        let mut world = World::under(level);
        let session = world.session_of_user(1, None);
        world.fence(declaration());
        let durable = Some(DurableRequest::V2 { create_guid: CreateGuid::from_u128(1), timeout: TIMEOUT, persistent: false });
        let open = world.open_id(1, Open { durable, share_id: SHARE, ..leased(session, 1, Caching::RWH) });
        Writing { world, session, open }
    }

    fn report(&mut self, writes: Writes) {
        let written = WrittenOpen { file: file(1), open: self.open, session: Some(self.session) };
        self.world.fence(FenceOrder::NoteWrites(writes, vec![written]));
    }

    fn fence(&mut self) {
        self.world.fence(FenceOrder::Begin);
        self.world.fence(FenceOrder::Fenced);
    }

    fn release(&mut self) {
        self.world.fence(FenceOrder::Release { through: u64::MAX, except: Vec::new() });
    }

    fn writes(&self) -> Option<Writes> {
        self.world.state.writes_of(&file(1), self.open)
    }
}

#[test]
fn an_open_is_damaged_only_if_its_unstored_writes_may_be_gone() {
    type Story = fn(&mut Writing);
    let stories: [(&str, Story, Writes); 10] = [
        ("a silent server", |it| it.world.lose_server(), Writes::Doubted(LOST)),
        ("its fence", |it| (it.world.lose_server(), it.fence()).1, Writes::Lost),
        ("a fence of a server that answers", Writing::fence, Writes::Lost),
        ("its word after a silence", |it| (it.world.lose_server(), it.release()).1, Writes::Unstored),
        ("a reboot", |it| (it.world.lose_server(), it.world.fence(FenceOrder::LoseWrites), it.release()).2, Writes::Lost),
        ("a fence after a sync", |it| (it.report(Writes::Stored), it.world.lose_server(), it.fence()).2, Writes::Stored),
        ("a write after a sync", |it| (it.report(Writes::Stored), it.report(Writes::Unstored), it.fence()).2, Writes::Lost),
        ("a sync after a silence", |it| (it.world.lose_server(), it.report(Writes::Stored), it.fence()).2, Writes::Stored),
        ("a sync after the fence", |it| (it.fence(), it.report(Writes::Stored)).1, Writes::Lost),
        ("a reported death", |it| drop(it.world.ask(1, Command::ServerDied { removed: [].into() })), Writes::Unstored),
    ];
    for (name, story, expected) in stories {
        let mut writing = Writing::under(OUTAGES_SINCE);
        story(&mut writing);
        assert_eq!(writing.writes(), Some(expected), "{name}");
        assert_eq!(writing.world.state.damaged_opens().len(), usize::from(expected == Writes::Lost), "{name}");
    }
}

#[test]
fn a_client_with_a_new_session_leaves_its_writes_in_doubt_until_the_old_server_answers() {
    for next_server in [1, 2] {
        let mut writing = Writing::under(OUTAGES_SINCE);
        writing.world.session_of_user(next_server, Some(writing.session));
        assert_eq!(writing.writes(), Some(Writes::Doubted(LOST)));
        writing.release();
        assert_eq!(writing.world.state.unstored_opens(VolumeId::new(1)).len(), 1);
    }
}

#[test]
fn a_report_of_another_session_does_not_make_writes_stored() {
    let mut writing = Writing::under(OUTAGES_SINCE);
    writing.session = SessionId::new(writing.session.get() + 1);
    writing.report(Writes::Stored);
    assert_eq!(writing.writes(), Some(Writes::Unstored));
}

fn available_share() -> BTreeMap<ShareId, ShareSettings> {
    [(SHARE, ShareSettings { continuously_available: true, ..ShareSettings::default() })].into()
}

#[test]
fn a_leader_whose_file_has_lacked_the_share_leaves_no_open_at_risk() {
    let mut writing = Writing::under(WRITES_STAY_TRACKED_SINCE);
    writing.world.apply(None, Command::Configure(Settings { shares: available_share(), ..Settings::default() }));
    writing.fence();
    assert_eq!(writing.writes(), None);
}

#[test]
fn writes_from_before_a_share_became_continuously_available_stay_at_risk_until_their_sync() {
    let since = WRITES_STAY_TRACKED_SINCE;
    for (level, is_synced, expected) in
        [(since - 1, false, None), (since, false, Some(Writes::Lost)), (since, true, Some(Writes::Stored))]
    {
        let mut writing = Writing::under(level);
        let shares = Some(CatalogShares::new(available_share(), false));
        for order in (CatalogChange { id: 1, base: 0, edits: [].into(), shares }).into_orders().expect("it is small") {
            assert_eq!(writing.world.state.apply_order(&order), []);
        }
        if is_synced {
            writing.report(Writes::Stored);
        }
        writing.world.lose_server();
        writing.fence();
        assert_eq!(writing.writes(), expected, "level {level}");
    }
}

#[test]
fn older_rules_know_no_damage() {
    let mut writing = Writing::under(OUTAGES_SINCE - 1);
    writing.report(Writes::Lost);
    writing.fence();
    assert_eq!((writing.writes(), writing.world.state.damaged_opens()), (None, Vec::new()));
}

#[test]
fn the_timer_of_an_open_stands_still_while_its_file_is_in_quarantine() {
    for (level, is_kept) in [(OUTAGES_SINCE - 1, false), (OUTAGES_SINCE, true)] {
        let mut writing = Writing::under(level);
        writing.world.fence(FenceOrder::Abandon(ConnectionId::new(7)));
        writing.world.ask(1, Command::Disconnect { connection: ConnectionId::new(7) });
        assert!(TIMEOUT * 3 < TTL);
        writing.world.advance(TIMEOUT * 3 / 2);
        writing.world.advance(TIMEOUT / 2);
        writing.release();
        writing.world.advance(TIMEOUT * 9 / 10);
        assert_eq!(writing.world.state.file_of_kept(writing.open).is_some(), is_kept, "level {level}");
        writing.world.advance(TIMEOUT / 5);
        assert_eq!(writing.world.state.file_of_kept(writing.open), None);
    }
}
