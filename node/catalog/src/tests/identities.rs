//! No identity is given twice, and no restriction stops at a protocol.

use std::collections::BTreeSet;

use super::changes::OFFICE;
use super::{ON_HOST, Table};
use crate::access::{Judge, Level, Person, Way};
use crate::{Draft, Kind, Record};

const EXPORT: &str = "share set data nfs=10.0.0.0/8";

impl Table {
    /// The level of an NFS request with this uid on the share `data`.
    fn level_of_uid(&self, uid: u32) -> Level {
        let judge = Judge::before_and_after(&Draft::new(self.state.catalog().clone())).new;
        let share = judge.spec(&self.data()).unwrap();
        judge.rights(&share, &Person::with_ids(uid, &[uid]), Way::Nfs([10, 0, 0, 1].into())).unwrap().level
    }
}

#[test]
fn each_account_of_one_name_gets_another_sid() {
    for kind in [Kind::User, Kind::Group] {
        let mut table = Table::new();
        let mut sids = BTreeSet::new();
        for name in ["kim", "Kim", "KIM"] {
            table.run(&format!("{} add {name}", kind.name())).unwrap();
            assert!(sids.insert(table.list(kind, name, "sid")), "{kind:?} {name}");
            table.apply(&format!("complete = ['{}']", kind.name())).unwrap();
        }
    }
}

#[test]
fn an_undo_and_an_older_export_bring_the_same_account_back() {
    let mut table = Table::after(&["user add kim", "user remove kim", "user add kim"]);
    let exported = table.export(true);
    table.run("user remove kim").unwrap();
    table.undo(table.last_number()).unwrap();
    assert_eq!(table.export(true), exported);
    table.run("user remove kim").unwrap();
    table.apply(&exported).unwrap();
    assert_eq!(table.export(true), exported);
}

#[test]
fn the_folder_of_a_removed_namesake_is_a_risk() {
    let mut table = Table::after(&["share add homes path=/srv/homes/%U", "user add kim", "user remove kim"]);
    let steps = table.plan("user add kim");
    assert!(steps[0].starts_with("!gain: share 'homes': user 'kim' gets the folder of its removed namesake"), "{steps:?}");
}

#[test]
fn a_file_enables_only_a_user_of_whom_it_says_so() {
    let mut table = Table::after(OFFICE);
    let older = table.export(true);
    table.run("user set bob disabled=true").unwrap();
    assert_eq!(table.apply(&older), Ok(0));
    table.apply("partial = true\n[[user]]\nname = 'bob'\ndisabled = false").unwrap();
    assert_eq!(table.list(Kind::User, "bob", "disabled"), [""; 0]);
}

#[test]
fn nfs_refuses_the_uid_of_a_user_whose_addition_is_undone() {
    let mut table = Table::after(&[OFFICE, &[EXPORT, "user add kim uid=1500"]].concat());
    let addition = table.last_number();
    table.run("user set kim disabled=true").unwrap();
    table.undo(addition).unwrap();
    assert_eq!(table.level_of_uid(1500), Level::Nothing);
}

#[test]
fn nfs_refuses_the_uid_of_a_disabled_or_removed_user() {
    let mut table = Table::after(&[OFFICE, &[EXPORT]].concat());
    for (command, level) in [
        ("user set bob disabled=true", Level::Nothing),
        ("share set data nfs=10.0.0.0/8(all_squash)", Level::Nothing),
        ("user set bob disabled=false", Level::Write),
        ("user remove bob", Level::Nothing),
        ("user add dave uid=1002", Level::Write),
        ("user add second uid=1002 disabled=true", Level::Nothing),
        ("user set second disabled=false", Level::Write),
        ("user remove second", Level::Write),
        ("user set dave uid=", Level::Write),
        ("user remove dave", Level::Write),
    ] {
        table.run(command).unwrap();
        assert_eq!([1002, 1001].map(|uid| table.level_of_uid(uid)), [level, Level::Write], "{command}");
    }
}

#[test]
fn a_restriction_that_nfs_would_miss_is_refused_in_either_order() {
    for (one, other) in [
        (EXPORT, "share set data deny=carol"),
        (EXPORT, "share set data read=carol"),
        (EXPORT, "user set carol disabled=true"),
        ("share set data nfs=10.0.0.0/8 deny_write=temps", "group set temps members=carol"),
        ("share set data nfs=10.0.0.0/8 deny=bob", "user set bob uid="),
    ] {
        for [first, second] in [[one, other], [other, one]] {
            let mut table = Table::after(&[OFFICE, &["group add temps", first]].concat());
            let refusal = table.run(second).unwrap_err();
            assert!(refusal.contains("has no uid") && refusal.contains("uid=N"), "{second}: {refusal}");
        }
    }
}

#[test]
fn a_restriction_that_holds_needs_no_uid() {
    for commands in [
        ["share set data nfs_security=krb5", "share set data deny=carol"],
        ["share set data allow=alice", "user set carol disabled=true"],
        ["share set data nfs=10.0.0.0/8(ro)", "share set data deny_write=carol"],
        [&format!("user add {ON_HOST}"), &format!("share set data deny={ON_HOST}")],
    ] {
        let mut table = Table::after(&[OFFICE, &[EXPORT, commands[0]]].concat());
        assert_eq!(table.run(commands[1]), Ok(1), "{commands:?}");
    }
}

#[test]
fn a_name_without_a_sid_restricts_everybody() {
    let mut table = Table::after(&[OFFICE, &[EXPORT]].concat());
    for (key, level) in [("read", Level::Read), ("deny", Level::Nothing)] {
        // No command stores such a name, so the test passes the checks by.
        let mut draft = Draft::new(table.state.catalog().clone());
        draft.put(Record::with(table.data(), key, "unknown"));
        for order in draft.into_change(rand::random()).unwrap().into_orders().unwrap() {
            drop(table.state.apply_order(&order));
        }
        assert_eq!(table.level_of_uid(1001), level);
    }
}

#[test]
fn the_return_of_a_user_who_was_disabled_and_removed_is_a_risk() {
    let mut table = Table::after(&["user add kim sid=S-1-5-21-1-2-3-4", "user set kim disabled=true", "user remove kim"]);
    let steps = table.plan("user add kim sid=S-1-5-21-1-2-3-4");
    assert!(steps[0].starts_with("!gain: user 'kim' was disabled before its removal"), "{steps:?}");
}

#[test]
fn a_primary_gid_makes_a_user_a_member_of_its_group() {
    let mut table = Table::after(&[OFFICE, &["group add temps gid=7000", "user add kim uid=7001 gid=7000"]].concat());
    let steps = table.plan("share set data deny=temps");
    assert!(steps.iter().any(|step| step.contains("user 'kim' can no longer get in")), "{steps:?}");
}
