//! Previous versions in `.snapshot`. The snapshots are dated copies.

use std::process::Command;

use files::{ShareSpec, SnapshotFolder};

use crate::client::{CALLED_BACK, Client, TERMS};
use crate::listing::{Listing, fill};
use crate::numbers::{BOTH, FILE_SYNC, Op, READ, Status, WRITE, attr};
use crate::ops::{
    ANONYMOUS, Handle, close, link, lookup, mkdir, mode, op, open, put, read, remove, rename, set, shared, size, symlink, write,
};
use crate::stage::{LEASE_TIME, OTHER, Stage};

pub(crate) fn with_copies(share: &mut ShareSpec) {
    let copies = share.config.path.with_file_name("copies");
    std::fs::create_dir(&copies).expect("a new folder");
    share.snapshots = Some(SnapshotFolder::parse(&copies.to_string_lossy(), &share.config.path).expect("a folder of snapshots"));
}

fn stage() -> Stage {
    Stage::with(LEASE_TIME, |shares| with_copies(&mut shares[0]))
}

pub(crate) fn take(stage: &Stage, name: &str) {
    let copied = Command::new("cp").arg("-a").arg(stage.path("")).arg(stage.path("../copies").join(name)).status();
    assert!(copied.expect("cp runs").success());
}

pub(crate) fn walk(client: &mut Client, path: &str) -> Handle {
    path.split('/').fold(client.top.clone(), |folder, name| client.handle_after(&[put(&folder), lookup(name)]))
}

fn names(client: &mut Client, path: &str) -> Vec<String> {
    let folder = walk(client, path);
    Listing::default().finish(client, &folder)
}

#[test]
fn each_folder_has_an_unlisted_entry_with_the_snapshots_that_have_the_folder() {
    let stage = stage();
    take(&stage, "before");
    let mut client = stage.client_with("a", CALLED_BACK);
    client.at_top(mkdir("d")).ok();
    let folder = client.find("d");
    client.on(&folder, symlink("link", "f")).ok();
    stage.put("d/f", "old");
    let live = walk(&mut client, "d/f");
    take(&stage, "one");
    stage.put("d/f", "new");
    assert_eq!(names(&mut client, ".snapshot"), ["before", "one"]);
    assert_eq!(names(&mut client, "d/.snapshot"), ["one"]);
    assert_eq!([names(&mut client, "d"), names(&mut client, "d/.snapshot/one")], [["f", "link"]; 2]);
    assert_eq!(client.at_top(open(".snapshot", READ).pack()).status, Status::IsDir);
    for (path, above) in [(".snapshot/one/d", ".snapshot/one"), ("d/.snapshot/one", "d/.snapshot"), ("d/.snapshot", "d")] {
        let inner = walk(&mut client, path);
        assert_eq!(client.handle_after(&[put(&inner), op(Op::LookupP)]), walk(&mut client, above));
    }
    let (then, link) = (walk(&mut client, "d/.snapshot/one"), walk(&mut client, "d/.snapshot/one/link"));
    assert_eq!(client.on(&link, op(Op::ReadLink)).ok().text(), "f");
    assert_eq!(client.on(&then, lookup(".snapshot")).status, Status::NoEnt);
    let old = client.open_at(&then, &open("f", READ).denying(WRITE));
    assert_eq!((client.content(&old.file), old.delegation), (b"old".to_vec(), None));
    assert_ne!(client.attribute(&old.file, attr::FILE_ID), client.attribute(&live, attr::FILE_ID));
    assert_eq!(client.on(&live, read(old.state, 0, 1)).status, Status::BadStateId);

    let target = client.open_at(&folder, &open("f", BOTH));
    let copy = op(Op::Copy).state(old.state).state(target.state).u64(0).u64(0).u64(0).bool(true).bool(true).count(0);
    client.between(&old.file, &live, copy).ok();
    assert_eq!(stage.get("d/f"), b"old");
}

#[test]
fn a_real_entry_wins_and_a_share_without_snapshots_has_none() {
    let stage = stage();
    stage.put(".snapshot", "real");
    let mut client = stage.client("a");
    let (real, other) = (client.find(".snapshot"), client.share(OTHER));
    assert_eq!(client.content(&real), b"real");
    assert_eq!(client.on(&other, lookup(".snapshot")).status, Status::NoEnt);
}

#[test]
fn each_change_is_refused() {
    let stage = stage();
    stage.put("f", "data");
    take(&stage, "one");
    let mut client = stage.client("a");
    let [live, list, then, file] = ["f", ".snapshot", ".snapshot/one", ".snapshot/one/f"].map(|path| walk(&mut client, path));
    let top = client.top.clone();
    let mut changes = vec![
        (&top, &top, remove(".snapshot")),
        (&top, &top, rename(".snapshot", "g")),
        (&then, &then, open("f", WRITE).pack()),
        (&then, &then, open("f", READ).unchecked(&size(0)).pack()),
        (&file, &top, link("g")),
        (&file, &file, write(ANONYMOUS, 0, FILE_SYNC, "lost")),
        (&file, &file, set(ANONYMOUS, &size(0))),
        (&file, &file, op(Op::Deallocate).state(ANONYMOUS).u64(0).u64(9)),
        (&file, &file, op(Op::SetXattr).u32(0).opaque("key").opaque("value")),
    ];
    for folder in [&list, &then] {
        let inside = [mkdir("d"), remove("f"), open("g", READ).guarded().pack(), set(ANONYMOUS, &mode(0))];
        changes.extend(inside.map(|change| (folder, folder, change)));
        changes.extend([(folder, &top, rename("f", "g")), (&top, folder, rename("f", "g")), (&live, folder, link("g"))]);
    }
    for (index, (saved, current, change)) in changes.into_iter().enumerate() {
        assert_eq!(client.between(saved, current, change).status, Status::RoFs, "change {index}");
    }
    assert_eq!([stage.get("f"), stage.get("../copies/one/f")], [b"data"; 2]);
    assert_eq!(client.on(&then, lookup(".tenure")).status, Status::NoEnt);
}

#[test]
fn a_user_needs_the_rights_of_then_and_of_today() {
    let stage = stage();
    let (mut owner, mut other) = (stage.client("a"), stage.client("b"));
    other.connection.uid = 1001;
    owner.at_top(mkdir("d")).ok();
    let folder = owner.find("d");
    let [public, private, _] = [("public", 0o644), ("private", 0o600), ("deleted", 0o644)].map(|(name, bits)| {
        let made = owner.open_at(&folder, &open(name, BOTH).unchecked(&mode(bits)));
        owner.on(&made.file, close(made.state)).ok();
        made.file
    });
    take(&stage, "one");
    owner.on(&folder, remove("deleted")).ok();
    let steps = [
        (&private, 0o644, [true, false, true]),
        (&folder, 0o711, [true, false, false]),
        (&folder, 0o700, [false; 3]),
        (&folder, 0o755, [true, false, true]),
        (&public, 0o600, [false, false, true]),
    ];
    for (changed, bits, may_read) in steps {
        owner.on(changed, set(ANONYMOUS, &mode(bits))).ok();
        for way in [".snapshot/one/d", "d/.snapshot/one"] {
            let versions = ["public", "private", "deleted"].map(|name| walk(&mut owner, &format!("{way}/{name}")));
            let statuses = versions.map(|version| other.on(&version, read(ANONYMOUS, 0, 1)).status);
            assert_eq!(statuses, may_read.map(|may| if may { Status::Ok } else { Status::Access }), "{way}, {bits:o}");
        }
    }
    // A handle for a name that never was must not tell that apart from a name in a closed folder.
    owner.on(&folder, set(ANONYMOUS, &mode(0o700))).ok();
    let mut made_up = walk(&mut owner, ".snapshot/one/d/public");
    *made_up.last_mut().unwrap() ^= 1;
    assert_eq!([owner, other].map(|mut client| client.on(&made_up, read(ANONYMOUS, 0, 1)).status), [Status::Stale, Status::Access]);
}

#[test]
fn handles_opens_and_listings_go_on_at_the_next_node() {
    let mut stage = stage();
    // With the file's name, the path is as deep as a handle allows.
    let (mut all, deep) = (fill(&stage), ["z"; 63].join("/"));
    std::fs::create_dir_all(stage.path(&deep)).unwrap();
    stage.put(&format!("{deep}/f"), "deep");
    take(&stage, "one");
    std::fs::remove_dir_all(stage.path("z")).unwrap();
    let (mut client, mut listing) = (stage.client("a"), Listing::default());
    let (then, deepest) = (walk(&mut client, ".snapshot/one"), walk(&mut client, &format!(".snapshot/one/{deep}/f")));
    let opened = client.open_at(&then, &open(&all[0], READ));
    let locks = client.on(&opened.file, shared(0, 1).lock(opened.state, "locker")).ok().state();
    assert!(!listing.turn(&mut client, &then));
    // Older releases refuse each handle that begins with another byte than a live file's.
    assert!(deepest.len() <= 128 && deepest[0] != client.top[0]);

    let mut client = Client::register(stage.add_server(LEASE_TIME), "a", 1, TERMS).mount();
    assert_eq!(client.content(&deepest), b"deep");
    for operation in [read(opened.state, 0, 1), shared(0, 1).unlock(locks), close(opened.state)] {
        client.on(&opened.file, operation).ok();
    }
    all.push("z".to_owned());
    assert_eq!(listing.finish(&mut client, &then), all);
}

#[test]
fn a_handle_is_stale_once_its_snapshot_is_gone_or_replaced() {
    let stage = stage();
    stage.put("f", "old");
    take(&stage, "daily.0");
    let (mut client, copy) = (stage.client("a"), stage.path("../copies/daily.0"));
    std::fs::File::open(&copy).unwrap().set_modified(std::time::UNIX_EPOCH).unwrap();
    let file = walk(&mut client, ".snapshot/daily.0/f");
    for index in 0..file.len() {
        let mut damaged = file.clone();
        damaged[index] ^= 0x80;
        let status = client.compound(&[put(&damaged), read(ANONYMOUS, 0, 1)]).status;
        assert!([Status::Stale, Status::BadHandle].contains(&status), "byte {index}: {status:?}");
    }
    std::fs::remove_dir_all(&copy).unwrap();
    assert_eq!(client.on(&file, read(ANONYMOUS, 0, 1)).status, Status::Stale);
    take(&stage, "daily.0");
    assert_eq!(client.on(&file, read(ANONYMOUS, 0, 1)).status, Status::Stale);
    assert_ne!(walk(&mut client, ".snapshot/daily.0/f"), file);
}
