//! The catalog: a change is made whole or not at all, and is part of every snapshot.

use std::collections::BTreeMap;

use crate::{
    ActionEntry, CATALOG_CHANGE_BYTES_MAX, CATALOG_SINCE, CatalogChange, CatalogKey, CatalogShares, Command, LogTime, Order,
    Settings, ShareId, ShareSettings, State, VALUE_BYTES_MAX,
};

fn enter(state: &mut State, command: Command) {
    drop(state.apply_action(&ActionEntry::new(LogTime::ZERO, None, command.into())));
}

fn table(level: u32) -> State {
    let mut state = State::new();
    enter(&mut state, Command::RaiseRules { level });
    state
}

fn change(id: u64, base: u64, edits: impl IntoIterator<Item = (&'static str, Option<Vec<u8>>)>) -> CatalogChange {
    CatalogChange {
        id,
        base,
        edits: edits.into_iter().map(|(name, value)| (CatalogKey::new(1, name), value)).collect(),
        shares: None,
    }
}

/// Applies orders as the log carries them, and restores the table from its records after each.
fn apply(state: &mut State, orders: impl IntoIterator<Item = Order>) {
    for order in orders {
        assert_eq!(state.apply_order(&Order::from_bytes(&order.into_bytes()).unwrap()), []);
        let view = state.view();
        let records: Vec<_> = view.groups().flat_map(|group| view.records(&group)).collect();
        assert!(records.iter().all(|record| record.value.len() <= VALUE_BYTES_MAX));
        let restored = State::restore(records).unwrap();
        assert_eq!((restored.hash(), restored.catalog()), (state.hash(), state.catalog()));
        *state = restored;
    }
}

#[test]
fn a_change_is_made_only_on_the_version_that_it_names_and_from_its_rule_level_on() {
    let (mut older, mut state) = (table(CATALOG_SINCE - 1), table(CATALOG_SINCE));
    let hash = older.hash();
    apply(&mut older, change(7, 0, [("a", Some(vec![1]))]).into_orders().unwrap());
    assert_eq!(older.hash(), hash);
    for (id, base, value) in [(7, 0, Some(vec![1])), (8, 0, Some(vec![2])), (7, 0, Some(vec![3]))] {
        apply(&mut state, change(id, base, [("a", value)]).into_orders().unwrap());
    }
    let catalog = state.catalog().clone();
    assert_eq!((catalog.version(), catalog.has_made(7), catalog.has_made(8)), (1, true, false));
    apply(&mut state, change(9, 1, [("a", None)]).into_orders().unwrap());
    assert_eq!((catalog.get(CatalogKey::new(1, "a")), state.catalog().count(1)), (Some(&[1][..]), 0));
}

#[test]
fn a_change_in_pieces_shows_nothing_before_its_last_one_and_mixes_with_no_other() {
    let mut state = table(CATALOG_SINCE);
    let large =
        |id: u8| change(id.into(), 0, [("a", Some(vec![id; 300_000])), ("b", Some(vec![id; 300_000]))]).into_orders().unwrap();
    let (first, second) = (large(1), large(2));
    assert_eq!(first.len(), 3);
    apply(&mut state, [&first[..2], &second[..1], &first[2..], &second[2..]].concat());
    assert_eq!((state.catalog().version(), state.catalog().count(1)), (0, 0));
    apply(&mut state, second);
    assert_eq!(
        state.catalog().from(CatalogKey::first_of(1)).map(|(_, value)| value.to_vec()).collect::<Vec<_>>(),
        [vec![2; 300_000], vec![2; 300_000]]
    );
    assert_eq!(state.catalog().count(0), 1, "no piece is left");
    assert!(change(3, 1, [("a", Some(vec![0; CATALOG_CHANGE_BYTES_MAX]))]).into_orders().is_none());
}

#[test]
fn the_shares_of_the_catalog_outlast_the_settings_of_each_leader() {
    let mut state = table(CATALOG_SINCE);
    let shares = |ids: &[u64]| {
        ids.iter()
            .map(|id| (ShareId::new(*id), ShareSettings { scale_out: true, ..ShareSettings::default() }))
            .collect::<BTreeMap<_, _>>()
    };
    for (version, (of_catalog, exclusive, expected)) in
        (0..).zip([(&[5, 6][..], false, &[1, 5, 6][..]), (&[6], false, &[1, 6]), (&[6], true, &[6])])
    {
        enter(&mut state, Command::Configure(Settings { shares: shares(&[1]), ..Settings::default() }));
        let shares_only =
            CatalogChange { shares: Some(CatalogShares::new(shares(of_catalog), exclusive)), ..change(version, version, []) };
        apply(&mut state, shares_only.into_orders().unwrap());
        assert_eq!(state.settings().shares, shares(expected));
        enter(&mut state, Command::Configure(Settings { shares: shares(&[1]), ..Settings::default() }));
        assert_eq!(state.settings().shares, shares(expected));
    }
}

#[test]
fn the_stored_form_stays() {
    let mut state = table(CATALOG_SINCE);
    let orders = change(7, 0, [("a", Some(b"record".to_vec()))]).into_orders().unwrap();
    let written = data_encoding::HEXLOWER.encode(&orders[0].clone().into_bytes());
    apply(&mut state, orders);
    assert_eq!(
        (written.as_str(), state.hash().to_string().as_str()),
        (
            "0a3209070000000000000020012a1c0a1a0a1001a96faf705af16834e6c632b61e964e12067265636f72643182b314f909295e25",
            "5cb6cd3e18ece32999445d32d22e0877"
        )
    );
}
