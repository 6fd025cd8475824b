//! Changes of the catalog on a real table, without a cluster.

mod changes;
mod identities;
mod rights;

use std::collections::BTreeMap;

use identity::auth::{Directory as _, Users};
use lease::{ActionEntry, CATALOG_SINCE, Command, LogTime, State};
use rand::SeedableRng as _;
use rand::rngs::StdRng;
use rand::seq::IndexedRandom as _;
use rpc::proto::v1 as pb;

use super::history::Author;
use super::plan::Plan;
use super::{
    Accounts, Draft, Kind, Record, Refusal, Type, changed_values, differences, document, folder_of, key, overlap, share_spec,
};

/// The SID of the only user of the domain, whose name is `stranger`.
const STRANGER: &str = "S-1-5-21-1-2-3-1104";

/// The only name to which the host gives a uid.
const ON_HOST: &str = "daemon";

/// Reads `KEY=VALUE`.
fn setting(word: &str) -> pb::CatalogSetting {
    let (key, value) = word.split_once('=').unwrap();
    pb::CatalogSetting { key: key.to_owned(), values: vec![value.to_owned()] }
}

struct Table {
    state: State,
    /// The time of the next change, in seconds since 1970.
    now: u64,
    last_plan: Plan,
    last_consent: u64,
    rule_level: u32,
    busy_volumes: std::collections::BTreeSet<u64>,
}

impl Table {
    fn new() -> Table {
        let mut state = State::new();
        drop(state.apply_action(&ActionEntry::new(LogTime::ZERO, None, Command::RaiseRules { level: CATALOG_SINCE }.into())));
        Table {
            state,
            now: 1000,
            last_plan: Plan::default(),
            last_consent: 0,
            busy_volumes: [].into(),
            rule_level: lease::RULE_LEVEL,
        }
    }

    /// Returns the number of differences.
    fn change(&mut self, edit: impl FnOnce(&mut Draft) -> Result<(), Refusal>) -> Result<u64, String> {
        let mut draft = Draft::new(self.state.catalog().clone());
        draft.set_busy_volumes(self.busy_volumes.clone());
        draft.stop_vouching_for_idle_shares();
        edit(&mut draft)
            .map(|()| draft.note_vacated_folders(self.now, self.rule_level))
            .map(|()| draft.delay_deletions(self.now))
            .and_then(|()| draft.check(&[]))
            .and_then(|()| draft.resolve(&BTreeMap::from([("stranger".to_owned(), STRANGER.parse().unwrap())])))
            .and_then(|()| draft.check_shared_ids())
            .and_then(|()| draft.check_restrictions(|name| Ok(name == ON_HOST)))
            .map_err(|refusal| refusal.to_string())?;
        note_rivals(&mut draft);
        let count = differences(&draft).1;
        self.last_plan = Plan::of(&draft);
        self.last_consent = self.last_plan.consent(&draft, &changed_values(&draft));
        if count > 0 {
            let author = Author { who: "admin".to_owned(), address: "here".to_owned(), what: "a test".to_owned(), time: self.now };
            draft.add_to_history(&author, &changed_values(&draft)).unwrap();
        }
        for order in draft.into_change(rand::random()).into_iter().flat_map(|change| change.into_orders().unwrap()) {
            drop(self.state.apply_order(&order));
        }
        Ok(count)
    }

    /// Runs a command such as `share set a allow=x`.
    fn run(&mut self, command: &str) -> Result<u64, String> {
        let words: Vec<&str> = command.split(' ').collect();
        let settings = words[3..].iter().map(|word| setting(word)).collect();
        let record = pb::CatalogRecord { kind: words[0].to_owned(), name: words[2].to_owned(), settings };
        self.change(|draft| match words[1] {
            "add" => draft.add(&record),
            "set" => draft.set(&record),
            _ => draft.remove(&record),
        })
    }

    fn after(commands: &[&str]) -> Table {
        let mut table = Table::new();
        for command in commands {
            table.run(command).unwrap();
        }
        table
    }

    fn apply(&mut self, text: &str) -> Result<u64, String> {
        self.change(|draft| draft.apply(&document::read(text)?))
    }

    fn export(&self, secrets: bool) -> String {
        document::write(self.state.catalog(), secrets)
    }

    fn list(&self, kind: Kind, name: &str, key: &str) -> Vec<String> {
        Record::find(self.state.catalog(), kind, name).unwrap().list(key).to_vec()
    }
}

/// Does what the nodes do before they serve a volume. A folder with the name `link` overlaps with
/// every other.
fn note_rivals(draft: &mut Draft) {
    for share in draft.all(Kind::Share).iter().filter(|share| share.text("inside").is_none()) {
        let (Some(volume), Some(folder)) = (share.parsed(key::ID), folder_of(share)) else { continue };
        for former in draft.at_risk_from(volume) {
            if folder.ends_with("link") || overlap(vec![(&*former.folder, ()), (&*folder, ())]).is_some() {
                draft.stop_vouching_for(former);
            }
        }
    }
}

const ALL: &[&str] = &[
    "user add Älice password=secret",
    "user add bob groups=administrators",
    "group add staff members=älice,BOB",
    r#"share add Büro path=/srv//b/ allow=staff deny=s-1-5-32-546 comment="x"\' hosts=10.0.0.0/255.255.255.0;fd00::1 break-timeout=1min"#,
    "address add [FD00::50]/64 interface=eth0",
    "server set  min_dialect=SMB3_11 encrypt=yes",
];

#[test]
fn an_export_changes_nothing_and_makes_an_equal_catalog() {
    let (mut table, mut copy) = (Table::after(ALL), Table::new());
    assert!(!table.export(false).contains("878d8014606cda29677a44efa1353fc7"));
    assert_eq!(table.apply(&table.export(false)), Ok(0));
    assert_eq!(copy.apply(&table.export(true)), Ok(6));
    assert_eq!(copy.export(true), table.export(true));
    let text = table.export(true);
    for part in
        ["path = \"/srv/b\"", "[\"10.0.0.0/24\", \"fd00::1/128\"]", "id = 1001", "\"3.1.1\"", "878d8014606cda29677a44efa1353fc7"]
    {
        assert!(text.contains(part), "{part} is not in {text}");
    }
}

#[test]
fn after_random_commands_an_export_makes_an_equal_catalog() {
    const NAMES: [&str; 9] = ["a", "A", "b", "ß", "a,b", "@a", "S-1-1-0", "administrators", "10.0.0.1/8"];
    const VALUES: [&str; 14] =
        ["", "a", "b,A", "ß", "yes", "0", "7", "/srv/a", "/srv/b/..", "S-1-5-21-1-2-3-4", "::/0", "3.0", "2s", "\"\n'\\"];
    let mut accepted = 0;
    for seed in 0..40 {
        let (mut random, mut table) = (StdRng::seed_from_u64(seed), Table::new());
        for _ in 0..100 {
            let kind = Kind::OF_OPERATORS.choose(&mut random).unwrap();
            let key = kind.keys().choose(&mut random).unwrap().0;
            let mut one = |words: &[&'static str]| *words.choose(&mut random).unwrap();
            let (verb, name) = (one(&["add", "add", "set", "set", "remove"]), if kind.is_single() { "" } else { one(&NAMES) });
            let command = format!("{} {verb} {name} {key}{}{}", kind.name(), one(&["=", "=", "=", "+=", "-="]), one(&VALUES));
            if table.run(&command).is_ok_and(|differences| differences > 0) {
                let (text, mut copy) = (table.export(true), Table::new());
                assert_eq!(table.apply(&text), Ok(0), "seed {seed}, after {command}: {text}");
                assert_eq!(copy.apply(&text).map(|_| copy.export(true)), Ok(text), "seed {seed}, after {command}");
                accepted += 1;
            }
        }
    }
    assert!(accepted > 100, "only {accepted} commands have changed the catalog");
}

#[test]
fn a_file_is_read_as_people_write_it() {
    let mut table = Table::after(&["group add staff", "share add a path=/srv/a read_only=true allow=staff,S-1-1-0"]);
    for text in [
        "\u{feff}\r\n[[share]]\r\nname = 'a'\r\n\r\npath = '/srv/a/'\r\nread_only = true\r\nallow = ['staff', 'S-1-1-0']\r\n",
        "[[Shares]]\rName = ' a '\rPATH = '/srv/a'\rRead-Only = 'Yes'\rallow = '@staff; s-1-1-0,'",
        "[share]\nname = 'a'\nid = '1001'\npath = '/srv/a'\n'read only' = 1\nallow = 'staff, S-1-1-0'\naudit = false",
    ] {
        assert_eq!(table.apply(text), Ok(0), "{text}");
    }
}

#[test]
fn a_file_decides_only_on_the_kinds_that_it_describes() {
    let mut table = Table::after(ALL);
    assert_eq!(table.apply("[[share]]\nname = 'new'\npath = '/srv/b'"), Ok(2));
    assert_eq!(
        (table.list(Kind::Share, "new", "id"), table.list(Kind::User, "älice", "groups")),
        (vec!["1002".to_owned()], vec!["staff".to_owned()])
    );
    assert_eq!(table.apply("complete = ['share', 'group']"), Ok(4));
    assert_eq!(table.list(Kind::User, "bob", "groups"), ["administrators"]);
    assert!(table.state.settings().shares.is_empty());
}

#[test]
fn early_answers_are_the_default_unless_a_share_is_strict_or_continuously_available() {
    let mut table = Table::after(&[
        "share add default path=/srv/a",
        "share add strict path=/srv/a/b early_answers=off",
        "share add available path=/srv/a/c continuously_available=true",
        "share add early path=/srv/d early_answers=true",
    ]);
    assert_eq!(table.apply(&table.export(false)), Ok(0));
    for name in ["default", "strict", "available", "early"] {
        let record = Record::find(table.state.catalog(), Kind::Share, name).unwrap();
        let spec = share_spec(&record, table.state.catalog()).unwrap();
        assert_eq!((spec.early_by_default, spec.early_answers), (name == "default", name == "early"), "{name}");
        assert_eq!(record.flag(key::EARLY_ANSWERS), matches!(name, "default" | "early"), "{name}");
    }
    assert!(table.run("share add inner path=/srv/d/e").unwrap_err().contains("the same early_answers"));
}

#[test]
fn a_share_inside_another_has_its_volume_for_as_long_as_it_stays() {
    let mut table =
        Table::after(&["share add outer path=/srv/a", "share add inner path=/srv/a/b/%U", "share add twin path=/srv/a"]);
    for (name, top) in [("outer", &[][..]), ("inner", &["b", "%U"]), ("twin", &[])] {
        let spec = share_spec(&Record::find(table.state.catalog(), Kind::Share, name).unwrap(), table.state.catalog()).unwrap();
        assert_eq!((spec.volume.get(), spec.path.to_str(), spec.inside.is_some()), (1001, Some("/srv/a"), name != "outer"));
        assert_eq!(spec.top, top);
    }
    assert_eq!(table.apply(&table.export(false)), Ok(0));
    assert!(table.run("share remove outer").unwrap_err().contains("remove it first"));
    assert_eq!(table.apply("partial = true\n[[share]]\nname = 'other'\npath = '/srv/c'"), Ok(1));
}

#[test]
fn a_share_that_comes_back_with_its_name_and_path_has_its_id() {
    let ids = |table: &Table| ["a", "b"].map(|name| table.list(Kind::Share, name, "id").concat());
    let mut table = Table::after(&["share add a path=/srv/x", "share add b path=/srv/x"]);
    for _ in 0..2 {
        for command in ["share remove b", "share remove a", "share add A path=/srv/x", "share add b path=/srv/x"] {
            table.run(command).unwrap();
        }
        assert_eq!(ids(&table), ["1001", "1002"]);
    }
    let other_path =
        Table::after(&["share add a path=/srv/x", "share remove a", "share add a path=/srv/X", "share add b path=/srv/x"]);
    assert_eq!(ids(&other_path), ["1002", "1003"]);
    let taken =
        Table::after(&["share add a path=/srv/x", "share remove a", "share add b path=/srv/y id=1001", "share add a path=/srv/x"]);
    assert_eq!(ids(&taken), ["1002", "1001"]);
}

#[test]
fn a_share_with_locks_gets_a_new_id_if_older_nodes_could_have_served_its_files_unnoticed() {
    let id_after_return = |rule_level: u32| {
        let mut table = Table { rule_level, ..Table::after(&["share add a path=/srv/a"]) };
        table.busy_volumes.insert(1001);
        table.run("share remove a").unwrap();
        table.run("share add a path=/srv/a").unwrap();
        Record::find(table.state.catalog(), Kind::Share, "a").and_then(|share| share.parsed::<u64>("id"))
    };
    assert_eq!([27, 28].map(id_after_return), [Some(1002), Some(1001)]);
}

#[test]
fn a_share_with_locks_gets_a_new_id_after_another_volume_may_have_served_its_files() {
    // True if share a has the same id at the end as at first. With `has_locks`, clients hold locks
    // in the volume of the first share that the commands add.
    let keeps_id = |commands: &[&str], has_locks: bool| {
        let mut table = Table::new();
        let mut ids = Vec::new();
        for command in commands {
            table.run(command).unwrap();
            table.busy_volumes.extend(has_locks.then_some(1001));
            ids.extend(Record::find(table.state.catalog(), Kind::Share, "a").map(|share| share.list("id").concat()));
        }
        ids.first() == ids.last()
    };
    let [add, remove, add_with_old_id] = ["share add a path=/srv/x/a", "share remove a", "share add a path=/srv/x/a id=1001"];
    let [add_link, add_outer, remove_b] = ["share add b path=/srv/link", "share add b path=/srv/x", "share remove b"];
    let no_rival_possible: [&[&str]; 8] = [
        &[add, remove, add_with_old_id],
        &[add, remove, "share add c path=/srv/y", "share set c path=/srv/z", add],
        &[add, "share set a path=/srv/y", "share add c path=/srv/z", "share set a path=/srv/x/a"],
        &[add_outer, add, remove, remove_b, "share add c path=/srv/y", add_outer, add],
        &[add_outer, add, remove, "share add c path=/srv/link", "share remove c", remove_b, add_outer, add],
        &[add_outer, add, remove, "share add c path=/srv/y", add],
        &[add_outer, add, remove, remove_b, add_outer, add],
        &[add, "share set a path=/srv/y"],
    ];
    let rival_possible: [&[&str]; 9] = [
        &[add, remove, add_link, remove_b, add],
        &[add, add_link, remove, remove_b, add],
        &[add, remove, add_outer, add],
        &[add, remove, add_link, remove_b, add, remove, add_with_old_id],
        &[add, remove, "share add a path=/srv/x/a id=900", remove, add_with_old_id],
        &[add_outer, add, remove, remove_b, add],
        &[add, "share set a path=/srv/y", add_link, remove_b, "share set a path=/srv/x/a"],
        &[add, "share set a path=/srv/y", add_link, remove_b, "share set a path=/srv/link"],
        &[add_outer, add, remove, remove_b, add, remove, "share add a path=/srv/x/a id=1002"],
    ];
    for commands in no_rival_possible {
        assert!(keeps_id(commands, true), "{commands:?}");
    }
    for commands in rival_possible {
        assert!(!keeps_id(commands, true) && keeps_id(commands, false), "{commands:?}");
    }
    let mut table = Table::after(&[add]);
    let export = table.export(true);
    table.busy_volumes.insert(1001);
    for command in [remove, add_link, remove_b] {
        table.run(command).unwrap();
    }
    assert_eq!([table.apply(&export), table.apply(&export)], [Ok(1), Ok(0)]);
    assert_eq!(table.list(Kind::Share, "a", "id"), ["1003"]);
    let after_explicit_id = ["share add a path=/srv/a id=1001", remove, "share add b path=/srv/a"];
    assert_eq!(Table::after(&after_explicit_id).list(Kind::Share, "b", "id"), ["1002"]);
}

#[test]
fn a_volume_is_renumbered_once_with_the_shares_inside_it_and_its_old_export_still_applies() {
    let mut table = Table::after(&["share add a path=/srv/a", "share add b path=/srv/a/b", "share add c path=/srv/c"]);
    let export = table.export(true);
    for _ in 0..2 {
        table.change(|draft| draft.renumber(1001, [1004].into_iter())).unwrap();
    }
    assert_eq!(["a", "b", "c"].map(|name| table.list(Kind::Share, name, "id").concat()), ["1005", "1006", "1003"]);
    assert_eq!(table.list(Kind::Share, "b", "inside"), ["1005", "/srv/a"]);
    assert_eq!(table.apply(&export), Ok(0));
}

#[test]
fn a_wrong_change_is_refused_with_its_cause() {
    let mut table = Table::after(ALL);
    let before = table.export(true);
    for (command, cause) in [
        ("share add büro path=/srv/c", "exists already"),
        ("share add IPC$ path=/srv/c", "named pipes"),
        ("share add c path=srv/c", "absolute path"),
        ("share add c path=/srv", "overlap"),
        ("share add c path=/srv/b/c permissions=unix", "the same permissions"),
        ("share set büro create_mask=0660", "only with permissions=unix"),
        ("share set büro permissions=unix create_mask=0680", "octal"),
        ("share set büro permissions=unix force_user=bob", "with a uid"),
        ("share set büro homes=own", "needs %U"),
        ("share add c path=/srv/c id=1001", "same id"),
        ("share set büro id=7", "cannot change"),
        ("share set büro encrypt=maybe", "true or false"),
        ("share set büro encrypt+=true", "no list"),
        ("share set büro hosts=10.0.0.17/2", "10.0.0.17 for that one machine, or 0.0.0.0/2 for all"),
        ("share set büro nfs=fd00::7/6(ro)", "fd00::7 for that one machine, or fc00::/6 for all"),
        ("share set büro hosts=pc7", "host names do not work"),
        ("share set büro early_answers=on continuously_available=on", "always waits for the log"),
        ("share remove c", "has no share 'c'"),
        ("user add staff", "name of group"),
        ("user add a/b", "no SMB client allows"),
        ("user set bob groups+=staf", "no group 'staf'"),
        ("group add g members=carol", "no user 'carol'"),
        ("address add 10.0.0.50", "length of its prefix"),
        ("server set  min_dialect=4", "3.1.1"),
        ("domain set  winbind=true", "needs a keytab"),
    ] {
        assert!(table.run(command).unwrap_err().contains(cause), "{command}: {:?}", table.run(command));
    }
    let many = (0..1025).map(|number| format!("[[share]]\nname = 's{number}'\n")).collect::<Vec<_>>().concat();
    for (text, cause) in [
        ("", "has no record"),
        ("\n[[share]]\nname = 'a'\nallow = [\"EXAMPLE\\staff\"]", "line 4"),
        ("[[share]]\nname =\u{a0}'a'", "U+00A0"),
        ("[[share]]\npath = '/srv/a'", "has no name"),
        ("[[share]]\nname = 'a'\ncreate_mask = 0o644", "in quotes"),
        ("[[user]]\nname = 'a'\n[[user]]\nname = 'A'", "twice"),
        ("[[user]]\nname = 'a'\nsid = 'S-1-5-21-1'\n[[user]]\nname = 'b'\nsid = 'S-1-5-21-1'", "same SID"),
        ("[[share]]\nname = 'a'\nallow = 'bob'\n[[user]]\nname = 'carol'", "user or group 'bob'"),
        (&many, "at most 1024"),
    ] {
        assert!(table.apply(text).unwrap_err().contains(cause), "{cause}: {:?}", table.apply(text));
    }
    assert_eq!(table.export(true), before);
}

#[test]
fn removing_the_last_name_from_a_list_opens_the_share_to_nobody() {
    let mut table = Table::after(&[
        "user add bob",
        "share add a path=/srv/a allow=BOB hosts=10.0.0.7",
        "user remove bob",
        "share set a hosts-=10.0.0.7",
    ]);
    table.run("user add bob password=x").unwrap();
    let users = Users::default();
    users.set_directory(std::sync::Arc::new(Accounts::new(table.state.catalog().clone(), None)));
    let spec =
        |table: &Table| share_spec(&Record::find(table.state.catalog(), Kind::Share, "a").unwrap(), table.state.catalog()).unwrap();
    assert!(!spec(&table).admits(&users.known("bob").unwrap()) && !spec(&table).admits_host(Some([10, 0, 0, 8].into())));
    table.run("share set a allow+=bob").unwrap();
    assert!(spec(&table).admits(&users.known("bob").unwrap()));
    assert_eq!(table.list(Kind::Share, "a", "allow"), ["bob"]);
}

#[test]
fn a_user_gets_the_sid_that_a_file_would_give() {
    let table = Table::after(&["user add Jörg password=x"]);
    let of_file = Users::parse("jörg:878d8014606cda29677a44efa1353fc7").unwrap().with_hashes().remove(0).sid;
    let accounts = Accounts::new(table.state.catalog().clone(), None);
    assert_eq!(accounts.account(&identity::domain::Query::Sid(of_file.clone())), Some(("Jörg".to_owned(), of_file, false)));
}

#[test]
fn the_manual_has_every_key() {
    let manual = include_str!("../../../docs/catalog.md");
    for (key, _) in Kind::OF_OPERATORS.iter().filter(|kind| **kind != Kind::Share).flat_map(|kind| kind.keys()) {
        assert!(manual.contains(&format!("`{key}`")), "docs/catalog.md lacks {key}");
    }
}

#[test]
fn the_manual_has_one_row_for_each_key_of_a_share_with_the_default_of_each_flag() {
    let rows = include_str!("../../../docs/share-keys.md").lines().filter_map(|line| line.strip_prefix("| `")?.split_once("` |"));
    let mut documented = Vec::new();
    for (key, cells) in rows {
        if let (_, Type::Flag(default)) = Kind::Share.key(key).unwrap() {
            assert!(cells.starts_with(&format!(" `{default}` |")), "the default of {key} is {default}");
        }
        documented.push(key);
    }
    let mut known: Vec<&str> = Kind::Share.keys().iter().map(|(key, _)| *key).collect();
    documented.sort_unstable();
    known.sort_unstable();
    assert_eq!(documented, known);
}

#[test]
fn a_name_of_the_domain_keeps_its_meaning_beside_a_namesake() {
    let mut table = Table::after(&["share add a path=/srv/a deny=stranger"]);
    for command in ["user add Stranger", "group add stranger"] {
        assert!(table.run(command).unwrap_err().contains("ambiguous"));
    }
    // An older version has accepted the namesake.
    let mut draft = Draft::new(table.state.catalog().clone());
    draft.put(Record::new(Kind::User, "stranger").with("sid", "S-1-5-21-7-8-9-1000"));
    draft.into_change(1).unwrap().into_orders().unwrap().iter().for_each(|order| drop(table.state.apply_order(order)));
    for command in ["share set a comment=x", "user set stranger uid=5", "user remove stranger"] {
        table.run(command).unwrap();
        let share = Record::find(table.state.catalog(), Kind::Share, "a").unwrap();
        assert_eq!(share_spec(&share, table.state.catalog()).unwrap().deny, [STRANGER.parse().unwrap()], "{command}");
    }
}

#[test]
fn no_account_gets_an_id_of_the_domain_in_either_order() {
    let mut table = Table::after(&["user add scanner uid=4000", "group add staff"]);
    let map = |uid| format!("[idmap]\nschemes = ['S-1-5-21-1-2-3 rid 100000-999999']\ntable = ['UID {uid} S-1-5-21-4-5-6-1000']");
    assert!(table.apply(&map(4000)).unwrap_err().contains("both have the id 4000"));
    table.apply(&map(3000)).unwrap();
    for command in
        ["user set scanner uid=101104", "user add b uid=3000", "group set staff gid=100513", "user add c groups=S-1-22-1-3000"]
    {
        assert!(table.run(command).unwrap_err().contains("both have the id"), "{command}");
    }
    table.run(&format!("user add moved uid=101104 gid=100513 sid={STRANGER}")).unwrap();
}

#[test]
fn an_exported_network_takes_the_options_of_etc_exports() {
    let mut table =
        Table::after(&["share add a path=/srv/a nfs=10.0.0.0/8(RO,sync,no_subtree_check),10.0.0.5(rw,no_root_squash);fd00::/8"]);
    assert_eq!(table.list(Kind::Share, "a", "nfs"), ["10.0.0.0/8(ro)", "10.0.0.5/32(no_root_squash)", "fd00::/8"]);
    table.run("share set a nfs-=10.0.0.5 nfs+=10.0.0.0/8(anonuid=7,all_squash)").unwrap();
    assert_eq!(table.list(Kind::Share, "a", "nfs"), ["fd00::/8", "10.0.0.0/8(all_squash,anonuid=7)"]);
    assert_eq!(table.apply(&table.export(false)), Ok(0));
    for wrong in ["10.0.0.0/8(ro", "(ro)", "10.0.0.0/8,10.0.0.0/8(ro)"] {
        assert!(table.run(&format!("share set a nfs={wrong}")).unwrap_err().contains("(ro,no_root_squash)"), "{wrong}");
    }
    for (option, advice) in [("sec=krb5", "nfs_security=krb5"), ("anonuid=bob", "anonuid=65534"), ("maproot=0", "no_root_squash")] {
        let refusal = table.run(&format!("share set a nfs=10.0.0.0/8({option})")).unwrap_err();
        assert!(refusal.contains(&format!("the option {option}")) && refusal.contains(advice), "{refusal}");
    }
    table.run("share set a nfs=*(rw,insecure,fsid=7,nohide,anonuid=-2)").unwrap();
    assert_eq!(
        table.list(Kind::Share, "a", "nfs"),
        ["0.0.0.0/0(anonuid=4294967294,insecure)", "::/0(anonuid=4294967294,insecure)"]
    );
}

#[test]
fn homes_and_encrypted_shares_are_exported_only_with_kerberos() {
    let mut table = Table::after(&["share add a path=/srv/a/%U nfs=10.0.0.0/8 nfs_security=krb5i"]);
    for wrong in ["nfs_security=", "nfs_security=sys", "encrypt=true"] {
        assert!(table.run(&format!("share set a {wrong}")).unwrap_err().contains("needs nfs_security="), "{wrong}");
    }
    table.run("share set a encrypt=true nfs_security=krb5p").unwrap();
}

#[test]
fn a_second_user_with_one_uid_gets_a_warning() {
    let table = Table::after(&["user add bob uid=1002"]);
    for (uid, warnings) in [("1002", 1), ("1003", 0)] {
        let mut draft = Draft::new(table.state.catalog().clone());
        draft.put(Record::new(Kind::User, "carol").with("uid", uid));
        draft.check(&[]).unwrap();
        assert_eq!(draft.shared_id_warnings().len(), warnings);
    }
}
