//! The plans of changes, their undoing, and the grace of a shorter retention.

use std::time::{Duration, UNIX_EPOCH};

use rand::SeedableRng as _;
use rand::rngs::StdRng;
use rand::seq::IndexedRandom as _;

use super::Table;
use crate::plan::is_warning;
use crate::{Kind, Record, history, share_spec, snapshots_to_keep, tiers_to_keep};

const DAY: u64 = 24 * 3600;
pub(super) const OFFICE: &[&str] = &[
    "user add alice uid=1001 gid=1001 password=secret",
    "user add bob uid=1002 gid=1002",
    "user add carol",
    "group add staff members=alice,bob gid=2001",
    "share add data path=/srv/data permissions=unix",
];

impl Table {
    /// Runs a command. Returns its steps, and marks each risk with `!`.
    pub(super) fn plan(&mut self, command: &str) -> Vec<String> {
        self.run(command).unwrap();
        self.steps()
    }

    pub(super) fn steps(&self) -> Vec<String> {
        let steps = self.last_plan.steps().into_iter();
        steps.map(|step| format!("{}{}: {}", if step.is_risk { "!" } else { "" }, step.effect, step.text)).collect()
    }

    pub(super) fn last_number(&self) -> u64 {
        history::list(self.state.catalog())[0].number
    }

    pub(super) fn undo(&mut self, number: u64) -> Result<u64, String> {
        self.change(|draft| draft.undo(number))
    }

    pub(super) fn data(&self) -> Record {
        Record::find(self.state.catalog(), Kind::Share, "data").unwrap()
    }
}

#[test]
fn a_plan_names_who_gains_and_who_loses() {
    let mut table = Table::after(OFFICE);
    assert_eq!(table.plan("share set data allow=staff"), ["loss: share 'data': every other user can no longer get in"]);
    assert_eq!(table.plan("share set data read+=carol"), ["gain: share 'data': user 'carol' can read"]);
    assert_eq!(table.plan("share set data deny=bob"), ["loss: share 'data': user 'bob' can no longer get in"]);
    assert_eq!(
        table.plan("share set data deny=carol"),
        ["!gain: share 'data': user 'bob' can read and write", "loss: share 'data': user 'carol' can no longer get in"]
    );
    assert_eq!(
        table.plan("group set staff members-=alice"),
        ["loss: user 'alice' loses the rights of the group 'staff'", "loss: share 'data': user 'alice' can no longer get in"]
    );
    assert_eq!(table.plan("share set data allow="), ["!gain: share 'data': every other user can read and write"]);
    assert_eq!(table.plan("share set data comment=x"), [""; 0]);
}

#[test]
fn each_exposure_and_each_deletion_is_a_risk() {
    for (first, command, words) in [
        ("share set data comment=x", "share set data permissions=windows", "no longer protect root"),
        ("share set data comment=x", "share set data anonymous=true", "clients without a user"),
        ("share set data comment=x", "share set data admins=bob", "user 'bob' acts as root"),
        ("share set data comment=x", "share set data force_user=bob", "another uid"),
        ("share set data comment=x", "share set data path=/srv", "the files in '/srv'"),
        ("share set data comment=x", "share set data create_mask=0666", "more rights to new files"),
        ("share set data comment=x", "share set data nfs=10.0.0.0/8", "10.0.0.0/8 can mount"),
        ("share set data comment=x", "user set bob groups+=administrators", "becomes an administrator"),
        ("share set data comment=x", "user set bob uid=1001", "gets those of 1001"),
        ("share set data comment=x", "share remove data", "is removed"),
        ("share set data allow=alice", "share set data allow+=S-1-1-0", "can read and write"),
        ("share set data read_only=true", "share set data read_only=false", "every user can read and write"),
        ("share set data write=alice", "share set data write=", "every other user can read and write"),
        ("share set data read=bob", "share set data read-=bob", "user 'bob' can read and write"),
        ("share set data deny=staff", "group set staff members-=bob", "user 'bob' can read and write"),
        ("share set data deny=staff", "group remove staff", "user 'alice' can read and write"),
        ("share set data deny=stranger allow=S-1-5-21-1-2-3-513", "share set data deny=", "'stranger', as far as it is also in"),
        ("share set data deny=bob nfs=10.0.0.0/8", "user set bob uid=7", "the former uid of user 'bob' can read"),
        ("share set data hosts=10.0.0.0/24", "share set data hosts=", "all networks"),
        ("share set data nfs=10.0.0.0/8(ro)", "share set data nfs+=10.0.0.0/8", "read and write over NFS from 10.0.0.0/8"),
        ("share set data nfs=10.0.0.0/8,10.1.0.0/16(ro)", "share set data nfs-=10.1.0.0/16", "write over NFS from 10.1.0.0/16"),
        ("share set data nfs=10.0.0.0/8", "share set data nfs=10.0.0.0/8(no_root_squash)", "root acts as root"),
        ("share set data nfs=10.0.0.0/8(secure)", "share set data nfs=10.0.0.0/8", "any program"),
        ("share set data nfs=10.0.0.0/8(all_squash)", "share set data nfs=10.0.0.0/8", "no longer squashed"),
        ("user remove bob", "user add dave uid=1002", "the id 1002 of the removed 'bob'"),
        ("share set data nfs_security=krb5i", "share set data nfs_security=krb5", "only sec=krb5"),
        ("share set data veto=*.key", "share set data veto=*.tmp", "reach the files named '*.key'"),
        ("share set data allow=alice", "share add part path=/srv/data/part permissions=unix", "shows files of share 'data'"),
        ("share add part path=/srv/data/part permissions=unix", "share set part deny=bob", "less strict in: deny"),
        ("share add homes path=/srv/homes/%U", "share add all path=/srv/homes", "a folder for each user"),
        ("share remove data", "share add again path=/srv/data", "no longer protect root"),
        ("share remove data", "share add part path=/srv/data/part permissions=unix", "the folders above it no longer count"),
        ("share set data recycle=14d", "share set data recycle=1m", "older than 1m"),
        ("share set data recycle=14d", "share set data recycle=", "no longer go to a recycle bin"),
        ("share set data snapshot_every=1h snapshot_keep=48", "share set data snapshot_keep=4", "newest 4"),
        ("share set data snapshot_every=1h snapshot_keep=48", "share set data snapshot_every=1m", "newest 48"),
        ("user set bob disabled=true", "user set bob disabled=", "can log on again"),
        ("server set  encrypt=true", "server set  encrypt=false", "without encryption"),
        ("share set data allow=alice,bob", "share set data allow-=bbo", "Did you mean 'bob'?"),
        ("share set data comment=x", "share set data deny=bob deny=carol", "set twice"),
        ("share set data comment=x", "share set data veto=*.exe\u{a0}*.bat", "'*.exe,*.bat'"),
    ] {
        let mut table = Table::after(&[OFFICE, &[first]].concat());
        let steps = table.plan(command);
        assert!(steps.iter().any(|step| step.starts_with('!') && step.contains(words)), "{command}: {steps:?}");
    }
}

#[test]
fn a_new_name_for_a_folder_keeps_the_comparison_and_the_grace() {
    let mut table = Table::after(&[OFFICE, &["share set data allow=staff hosts=10.0.0.0/8 recycle=14d"]].concat());
    table.apply("[[share]]\nname = 'work'\npath = '/srv/data'\npermissions = 'unix'\nrecycle = '1m'").unwrap();
    for words in ["every other user can read and write", "all networks", "older than 1m"] {
        assert!(table.steps().iter().any(|step| step.starts_with('!') && step.contains(words)), "{words}: {:?}", table.steps());
    }
    let share = Record::find(table.state.catalog(), Kind::Share, "work").unwrap();
    assert!(share_spec(&share, table.state.catalog()).unwrap().recycle.unwrap().retention.former.is_some());
}

#[test]
fn the_bins_of_a_folder_get_a_grace_when_its_most_patient_share_goes() {
    let mut table = Table::after(
        &[OFFICE, &["share set data recycle=1d", "share add more path=/srv/data permissions=unix recycle=30d"]].concat(),
    );
    let steps = table.plan("share remove more");
    assert!(steps.iter().any(|step| step.starts_with("!deletion: share 'data'")), "{steps:?}");
}

#[test]
fn an_audit_log_gets_a_grace_when_a_more_patient_share_inside_goes() {
    let shares = ["share set data audit_keep=7d", "share add inner path=/srv/data/inner permissions=unix audit_keep=365d"];
    let mut table = Table::after(&[OFFICE, &shares].concat());
    let steps = table.plan("share remove inner");
    assert!(steps.iter().any(|step| step.starts_with("!deletion: share 'data'")), "{steps:?}");
}

#[test]
fn users_with_the_same_rights_share_their_steps() {
    let mut table = Table::after(&[OFFICE, &["share set data allow=staff"]].concat());
    let users: Vec<String> = (0..50).map(|number| format!("[[user]]\nname = 'u{number}'\ngroups = ['staff']\n")).collect();
    table.apply(&format!("partial = true\n{}", users.concat())).unwrap();
    let of_share: Vec<String> = table.steps().into_iter().filter(|step| step.contains("share 'data'")).collect();
    assert!(matches!(&of_share[..], [only] if only.ends_with("(like 49 more) can read and write")), "{of_share:?}");
}

#[test]
fn many_removed_users_hide_no_opened_share() {
    let mut table = Table::after(&[OFFICE, &["share set data allow=staff"]].concat());
    let users: Vec<String> = (0..1500).map(|number| format!("[[user]]\nname = 'u{number}'\n")).collect();
    table.apply(&format!("partial = true\n{}", users.concat())).unwrap();
    table.apply("[[user]]\nname = 'alice'\n[[share]]\nname = 'data'\npath = '/srv/data'\npermissions = 'unix'\n").unwrap();
    assert_eq!(table.steps().len(), 1000);
    assert!(table.steps().iter().any(|step| step == "!gain: share 'data': every other user can read and write"));
}

#[test]
fn taking_a_stranger_out_of_a_group_is_a_slip() {
    let steps = Table::after(OFFICE).plan("group set staff members-=carol");
    assert_eq!(steps, ["!caution: group 'staff': members does not have 'carol', so members-= leaves it as it is"]);
}

#[test]
fn an_undo_spares_a_later_share_of_the_same_name() {
    let mut table = Table::after(&[OFFICE, &["share set data allow=alice"]].concat());
    let number = table.last_number();
    table.run("share remove data").unwrap();
    table.run("share add data path=/srv/other allow=alice").unwrap();
    assert!(table.undo(number).unwrap_err().contains("another id"));
}

#[test]
fn everyday_changes_give_no_warning() {
    let mut table = Table::after(OFFICE);
    for command in [
        "share add more path=/srv/more allow=staff recycle=30d",
        "share set more allow+=carol recycle=60d snapshot_every=1h snapshot_keep=24",
        "share set more allow-=carol snapshot_keep=48 veto=Thumbs.db,*.tmp",
        "share add unix path=/srv/unix permissions=unix nfs=10.0.0.0/24",
        "user add dave groups=staff password=secret",
        "user set carol uid=1003 groups+=staff password=other",
        "user set dave uid=1004 disabled=true",
    ] {
        let steps = table.plan(command);
        assert!(!table.last_plan.steps().iter().any(is_warning), "{command}: {steps:?}");
    }
}

#[test]
fn a_file_without_ids_keeps_them() {
    let mut table = Table::after(OFFICE);
    table.apply("partial = true\n[[user]]\nname = 'alice'\n[[group]]\nname = 'staff'\nmembers = ['alice', 'bob']").unwrap();
    assert_eq!([table.list(Kind::User, "alice", "uid"), table.list(Kind::Group, "staff", "gid")], [["1001"], ["2001"]]);
    table.apply("partial = true\n[[user]]\nname = 'alice'\nuid = ''").unwrap();
    assert_eq!(table.list(Kind::User, "alice", "uid"), [""; 0]);
}

#[test]
fn the_id_of_a_removed_account_stays_restricted_on_an_export() {
    let mut table = Table::after(&[OFFICE, &["share set data nfs=10.0.0.0/8 deny=bob read=alice deny_write=staff"]].concat());
    for command in ["user remove bob", "user remove alice", "group remove staff"] {
        table.run(command).unwrap();
    }
    let lists = ["deny", "read", "deny_write"].map(|key| table.list(Kind::Share, "data", key));
    assert_eq!(lists, [&["S-1-22-1-1002"][..], &[], &["S-1-22-1-1002", "S-1-22-1-1001", "S-1-22-2-2001"]]);
}

#[test]
fn the_id_of_a_removed_member_stays_restricted_on_an_export() {
    let mut table = Table::after(&[OFFICE, &["share set data nfs=10.0.0.0/8 deny=staff"]].concat());
    table.run("user remove bob").unwrap();
    assert_eq!(table.list(Kind::Share, "data", "deny"), ["staff", "S-1-22-1-1002"]);
}

#[test]
fn a_capital_m_is_no_unit() {
    let mut table = Table::after(OFFICE);
    for setting in ["recycle=1M", "snapshot_every=3M snapshot_keep=4"] {
        assert!(table.run(&format!("share set data {setting}")).unwrap_err().contains("a month as 31d"));
    }
    table.run("share set data recycle=1month").unwrap();
    assert_eq!(table.list(Kind::Share, "data", "recycle"), ["31d"]);
}

#[test]
fn a_shorter_retention_counts_only_after_a_day() {
    let former_age = |table: &Table| share_spec(&table.data(), table.state.catalog()).unwrap().recycle.unwrap().retention.former;
    let after = |seconds| UNIX_EPOCH + Duration::from_secs(seconds);
    let two_weeks = Some(Duration::from_secs(14 * DAY));
    let mut table = Table::after(&[OFFICE, &["share set data recycle=14d snapshot_every=1h snapshot_keep=48"]].concat());
    assert_eq!(former_age(&table), None);
    table.run("share set data recycle=2d snapshot_keep=4").unwrap();
    // A second slip must not make the first one final.
    table.now += 10;
    table.run("share set data recycle=1m").unwrap();
    table.apply(&table.export(false)).unwrap();
    assert_eq!(former_age(&table), Some((two_weeks, after(table.now + DAY))));
    assert_eq!([DAY - 11, DAY].map(|later| snapshots_to_keep(&table.data(), table.now + later)), [Some(48), Some(4)]);

    table.run("share set data recycle=14d snapshot_keep=48 snapshot_every=30m").unwrap();
    assert_eq!((former_age(&table), snapshots_to_keep(&table.data(), table.now)), (None, Some(96)));

    table.run("share set data recycle=false").unwrap();
    table.now += 30 * DAY;
    table.run("share set data recycle=1d retention_grace=1h").unwrap();
    assert_eq!(former_age(&table), Some((two_weeks, after(table.now + 3600))));
}

#[test]
fn a_lower_tier_counts_only_after_a_day() {
    let table = Table::after(&[
        "share add data path=/srv/x snapshot_every=1h snapshot_keep=48 snapshot_keep_daily=30 snapshot_keep_monthly=12",
        "share set data snapshot_keep_daily=3 snapshot_keep_weekly=4 snapshot_keep_monthly=",
    ]);
    assert_eq!([DAY - 1, DAY].map(|later| tiers_to_keep(&table.data(), table.now + later)), [[0, 30, 4, 12], [0, 3, 4, 0]]);
}

#[test]
fn a_share_that_comes_back_keeps_its_former_snapshots_for_a_day() {
    let table = Table::after(&[
        "share add data path=/srv/x snapshot_every=1h snapshot_keep=48",
        "share remove data",
        "share add other path=/srv/x",
        "share remove other",
        "share add data path=/srv/x snapshot_every=1h snapshot_keep=4",
    ]);
    assert_eq!([DAY - 1, DAY].map(|later| snapshots_to_keep(&table.data(), table.now + later)), [Some(48), Some(4)]);
}

#[test]
fn undoing_each_change_in_turn_gives_each_earlier_catalog() {
    const COMMANDS: &[&str] = &[
        "user remove alice",
        "user remove bob",
        "user add alice password=other",
        "user add dave groups=staff uid=7",
        "user set bob disabled=true uid=",
        "group remove staff",
        "group add staff members=carol",
        "group set staff members=bob,carol",
        "share remove data",
        "share add data path=/srv/other",
        "share set data allow=staff,stranger deny=bob nfs=10.0.0.0/8",
        "share set data allow= read=alice recycle=1d",
        "address add 10.0.0.5/24",
        "address set 10.0.0.5/16 interface=eth1",
        "address remove 10.0.0.5",
        "server set  encrypt=true",
        "server set  encrypt= min_dialect=3.0",
    ];
    for seed in 0..40 {
        let mut random = StdRng::seed_from_u64(seed);
        let mut table = Table::after(OFFICE);
        let mut earlier = Vec::new();
        for _ in 0..12 {
            let before = table.export(true);
            if table.run(COMMANDS.choose(&mut random).unwrap()).is_ok_and(|differences| differences > 0) {
                earlier.push((table.last_number(), before));
            }
        }
        for (number, before) in earlier.into_iter().rev() {
            table.undo(number).unwrap();
            assert_eq!(table.export(true), before, "seed {seed}, change {number}");
        }
    }
}

#[test]
fn an_undo_spares_later_changes() {
    let mut table = Table::after(&[OFFICE, &["share set data allow=alice comment=first"]].concat());
    let number = table.last_number();
    table.run("share set data read_only=true comment=second").unwrap();
    assert!(table.undo(number).unwrap_err().contains("comment of share 'data' has another value"));
    table.run("share set data comment=first").unwrap();
    table.undo(number).unwrap();
    assert_eq!(table.steps(), ["!gain: share 'data': every other user can read"]);
    assert_eq!(table.list(Kind::Share, "data", "read_only"), ["true"]);
    assert!(table.undo(999).unwrap_err().contains("tenure change list"));
}

#[test]
fn the_history_is_bounded_and_shows_no_secret() {
    let mut table = Table::after(OFFICE);
    for round in 0..210 {
        table.run(&format!("user set alice password=p{round}")).unwrap();
    }
    let catalog = table.state.catalog();
    let changes = history::list(catalog);
    assert_eq!((changes.len(), changes[0].number), (200, 215));
    assert_eq!(changes[0].differences, ["changed user 'alice': password_hash: set"]);
    assert_eq!([Kind::Reversal, Kind::SecretReversal].map(|kind| catalog.count(kind as u8)), [0, 200]);
}

#[test]
fn a_consent_is_for_one_change_on_one_version() {
    let consent = |earlier: &[&str], command: &str| {
        let mut table = Table::after(&[OFFICE, earlier].concat());
        table.run(command).unwrap();
        table.last_consent
    };
    let shown = consent(&[], "share remove data");
    assert_eq!(consent(&[], "share remove data"), shown);
    assert_ne!(consent(&["share remove data", "share add data path=/srv/data permissions=unix"], "share remove data"), shown);
    assert_ne!(consent(&["user add dave"], "share remove data"), shown);
    assert_ne!(consent(&[], "share set data comment=one"), consent(&[], "share set data comment=two"));
}

#[test]
fn each_key_that_ends_a_mount_has_a_step() {
    for (setting, words) in [
        ("show_dot_files=true", "have to connect again"),
        ("scale_out=true", "have to connect again"),
        ("early_answers=true", "have to connect again"),
        ("force_user=bob", "have to connect again"),
        ("nfs_path=", "no longer mount it as '/old'"),
        ("nfs3=false", "mounts with NFS 3 no longer work"),
        ("nfs=10.0.0.0/8(secure)", "a port below 1024"),
        ("nfs=10.1.0.0/16", "machines of 10.0.0.0/8 can no longer mount"),
        ("hosts=192.168.0.0/16", "machines of 10.0.0.0/8 can no longer mount"),
        ("nfs3= nfs_security=krb5", "need sec=krb5"),
    ] {
        let mut table = Table::after(&[OFFICE, &["share set data nfs=10.0.0.0/8 nfs3=true nfs_path=/old"]].concat());
        let steps = table.plan(&format!("share set data {setting}"));
        assert!(steps.iter().any(|step| step.starts_with("loss") && step.contains(words)), "{setting}: {steps:?}");
    }
}
