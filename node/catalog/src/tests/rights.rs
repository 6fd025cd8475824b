//! The plan says of each user and each network what the file service then does. The system test
//! `access/plans` compares plans with real opens.

use std::collections::BTreeMap;

use rand::SeedableRng as _;
use rand::rngs::StdRng;
use rand::seq::IndexedRandom as _;

use super::Table;
use super::changes::OFFICE;
use crate::Draft;
use crate::access::{Judge, Level, Way};

#[test]
fn a_group_counts_with_its_real_members() {
    let mut table = Table::after(&[OFFICE, &["group add interns members=bob", "share set data allow=staff"]].concat());
    assert_eq!(table.plan("share set data read=interns"), ["loss: share 'data': user 'bob' can no longer write"]);
    table.undo(table.last_number()).unwrap();
    assert_eq!(table.steps(), ["!gain: share 'data': user 'bob' can read and write"]);
}

#[test]
fn squashing_all_users_is_a_gain_unless_they_become_nobody() {
    for (ids, step) in [
        (",anonuid=0,anongid=0", "!gain: share 'data': every user acts as root over NFS from 10.0.0.0/8"),
        (
            ",anonuid=7,anongid=8",
            "!gain: share 'data': every user gets the files of the uid 7 and the gid 8 over NFS from 10.0.0.0/8",
        ),
        ("", "loss: share 'data': every user acts as nobody over NFS from 10.0.0.0/8"),
    ] {
        let mut table = Table::after(&[OFFICE, &[&format!("share set data nfs=10.0.0.0/8(rw{ids})")]].concat());
        assert_eq!(table.plan(&format!("share set data nfs=10.0.0.0/8(all_squash{ids})")), [step]);
    }
}

#[test]
fn nobody_can_write_to_a_read_only_export() {
    assert_eq!(
        Table::new().plan("share add images path=/srv/images permissions=unix smb=false nfs=10.0.0.7(ro)"),
        [
            "gain: share 'images': the machines of 10.0.0.7/32(ro) can mount it with NFS",
            "gain: share 'images': every user can read over NFS from 10.0.0.7/32"
        ]
    );
}

/// The level of each user over SMB and over NFS.
fn levels(table: &Table) -> BTreeMap<[&'static str; 2], Level> {
    let judge = Judge::before_and_after(&Draft::new(table.state.catalog().clone())).new;
    let share = judge.spec(&table.data()).unwrap();
    let mut levels = BTreeMap::new();
    for user in ["alice", "bob", "carol"] {
        for (words, way) in [("over SMB", Way::Smb), ("over NFS from 10.0.0.0/8", Way::Nfs([10, 0, 0, 1].into()))] {
            levels.insert([user, words], judge.rights(&share, &judge.user(user).unwrap(), way).unwrap().level);
        }
    }
    levels
}

#[test]
fn a_plan_has_a_step_for_each_changed_right_and_for_no_other() {
    const NAMES: [&str; 7] = ["", "alice", "bob", "carol", "staff", "interns", "S-1-1-0"];
    const OTHERS: [&str; 12] = [
        "share set data read_only=true",
        "share set data read_only=false",
        "share set data smb=false",
        "share set data smb=true",
        "share set data nfs=10.0.0.0/8(ro)",
        "share set data nfs=10.0.0.0/8",
        "share set data nfs=10.0.0.0/8(all_squash)",
        "group set staff members=alice,carol",
        "group set staff members=bob",
        "group set interns members=bob,carol",
        "group set interns gid=1003",
        "group set interns gid=",
    ];
    let start = ["user set carol uid=1003 gid=1003", "group add interns members=bob", "share set data nfs=10.0.0.0/8"];
    let mut changed_rights = 0;
    for seed in 0..20 {
        let mut random = StdRng::seed_from_u64(seed);
        let mut table = Table::after(&[OFFICE, &start].concat());
        for _ in 0..25 {
            let mut one = |words: &[&'static str]| *words.choose(&mut random).unwrap();
            let key = one(&["allow", "read", "deny", "write", "deny_write", "", ""]);
            let command = match key {
                "" => one(&OTHERS).to_owned(),
                _ => format!("share set data {key}{}{}", one(&["=", "+=", "-="]), one(&NAMES)),
            };
            let before = levels(&table);
            let steps = table.plan(&command);
            for ([user, way], new) in levels(&table) {
                let old = before[&[user, way]];
                let expected = match new {
                    _ if new == old => None,
                    Level::Write => Some("can read and write"),
                    Level::Read if old == Level::Write => Some("can no longer write"),
                    Level::Read => Some("can read"),
                    Level::Nothing => Some("can no longer get in"),
                };
                let says = |who: &str, what: &str| steps.iter().any(|step| step.ends_with(&format!(": {who} {what} {way}")));
                let context = format!("seed {seed}, {command}, {user} {way}: {steps:?}");
                for what in ["can read and write", "can read", "can no longer write", "can no longer get in"] {
                    let is_named = says(&format!("user '{user}'"), what);
                    if expected == Some(what) {
                        assert!(is_named || says("every user", what) || says("every other user", what), "{context}");
                        changed_rights += 1;
                    } else {
                        assert!(!is_named, "{context}");
                    }
                }
            }
        }
    }
    assert!(changed_rights > 200, "only {changed_rights} rights have changed");
}
