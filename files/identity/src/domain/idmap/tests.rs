//! The system test `domain/ids` compares the numbers with those of a real winbind.

use super::*;

const DOMAIN: &str = "S-1-5-21-1-2-3";

fn sid(rid: u32) -> Sid {
    format!("{DOMAIN}-{rid}").parse().unwrap()
}

fn parsed<T: std::str::FromStr<Err = &'static str>>(text: &str) -> Vec<T> {
    text.replace('@', DOMAIN).split_terminator('|').map(|part| part.parse().unwrap()).collect()
}

fn map(schemes: &str, slots: &str, table: &str) -> Result<IdMap, String> {
    IdMap::new(parsed(schemes), parsed(slots), parsed(table))
}

#[test]
fn rid_and_autorid_map_in_both_directions_within_their_ranges() {
    for (schemes, slots, rid, expected) in [
        ("@ rid 100000-999999", "", 1104, Some(101_104)),
        ("@ rid 100000-999999", "", 899_999, Some(999_999)),
        ("@ rid 100000-999999", "", 900_000, None),
        ("@ rid 100000-999999", "", u32::MAX, None),
        ("@ rid 10000-99999 base_rid=1000", "", 1104, Some(10_104)),
        ("@ rid 10000-99999 base_rid=1000", "", 513, None),
        ("autorid 1000000-1999999", "2=@", 1104, Some(1_201_104)),
        ("autorid 1000000-1999999", "2=@|9=@#3", 301_104, Some(1_901_104)),
        ("autorid 1000000-1999999", "2=@", 101_104, None),
    ] {
        let map = map(schemes, slots, "").unwrap();
        assert_eq!(map.ids(&sid(rid)), expected.map(both).unwrap_or_default(), "{schemes} {rid}");
        assert!(map.ids(&sid(rid)).into_iter().all(|id| map.sid(id) == Some(sid(rid))));
        assert_eq!((map.sid(UnixId::User(0)), map.sid(UnixId::Group(u32::MAX - 1))), (None, None));
    }
}

#[test]
fn the_table_goes_before_a_scheme_and_the_directory_stays_in_its_range() {
    let mut map = map("@ ad 10000-19999", "", "UID 500 @-1104").unwrap();
    map.add_copies(parsed("UID 10001 @-1104|UID 10002 @-1105|UID 1 @-1106|GID 10002 @-513|UID 10003 S-1-5-21-9-9-9-1").into_iter());
    let ids = [1104, 1105, 1106, 513].map(|rid| map.ids(&sid(rid)));
    assert_eq!(ids, [vec![UnixId::User(500)], vec![UnixId::User(10_002)], vec![], vec![UnixId::Group(10_002)]]);
    assert_eq!([10_001, 10_002, 10_003].map(|uid| map.sid(UnixId::User(uid))), [None, Some(sid(1105)), None]);
    assert!(map.lacks(&sid(1106)) && !map.lacks(&sid(1105)));
}

#[test]
fn no_two_sids_get_one_id() {
    for (schemes, slots, table, why) in [
        ("@ rid 100-200|S-1-5-21-4-5-6 rid 200-300", "", "", "overlap"),
        ("@ rid 100-200|@ ad 300-400", "", "", "second scheme"),
        ("autorid 1000000-1999999", "1=@|1=@#1", "", "of another"),
        ("autorid 1000000-1999999", "1=@|2=@", "", "of another"),
        ("autorid 1000000-1999999", "10=@", "", "no range"),
        ("@ rid 100-2000", "", "UID 150 @-7", "has the id of"),
        ("", "", "GID 5 @-7|ID 5 @-8", "has the id of"),
        ("", "", "UID 5 @-7|UID 6 @-7", "second id"),
    ] {
        assert!(map(schemes, slots, table).unwrap_err().contains(why), "{schemes} {slots} {table}");
    }
}

#[test]
fn a_new_slot_avoids_the_ids_that_are_in_use() {
    let mut map = map("autorid 1000000-1499999", "", "GID 1200005 S-1-5-11").unwrap();
    let mut assign = |rid| map.assign_slot(&sid(rid), |ids| ids.contains(&1_100_000)).map(|slot| slot.map(|slot| slot.number));
    assert_eq!([assign(1104), assign(513), assign(200_000)], [Ok(Some(3)), Ok(None), Ok(Some(4))]);
    assert!(assign(300_000).unwrap_err().contains("no free slot"));
}

#[test]
fn the_parts_are_read_as_people_write_them() {
    for text in ["EXAMPLE rid 100-200", "example:RID:100-200", " Example  rid 100 - 200 base_rid = 0"] {
        assert_eq!(text.parse::<Scheme>().unwrap().to_string(), "EXAMPLE rid 100-200");
    }
    assert_eq!("AD ad 5-9".parse::<Scheme>().unwrap().domain, "AD");
    assert_eq!("* autorid 2000-9999999".parse::<Scheme>().unwrap().to_string(), "autorid 2000-9999999 size=100000");
    for text in [
        "",
        "rid",
        "rid 0-100",
        "rid 9-5",
        "tdb 1-9",
        "autorid 1000-100999",
        "A autorid 1-9999999",
        "ad 1-9 size=5",
        "size rid 1-9 x",
    ] {
        assert!(text.parse::<Scheme>().is_err(), "{text}");
    }
    assert_eq!("RANGE 2: S-1-5-21-1-2-3".parse::<Slot>().unwrap().to_string(), "2=S-1-5-21-1-2-3#0");
    for text in ["UID 3000 S-1-5-11", "s-1-5-11;uid;3000\r", "\"S-1-5-11\",uid=3000"] {
        assert_eq!(text.parse::<FixedId>().unwrap().to_string(), "UID 3000 S-1-5-11");
    }
    assert!("UID 0 S-1-5-11".parse::<FixedId>().is_err());
}
