//! Who may do what: exports, read-only shares, modes, the squashing of root, and the audit log of refusals.

use std::sync::Arc;

use crate::client::{Connection, exchange_id};
use crate::numbers::{BOTH, FILE_SYNC, Op, READ, Status, WRITE, attr};
use crate::ops::{ANONYMOUS, link, lookup, mkdir, mode, op, open, put, read, read_dir, remove, rename, set, size, write};
use crate::stage::{LEASE_TIME, OTHER, Stage};

/// ACCESS4_READ, ACCESS4_MODIFY and ACCESS4_EXTEND.
const MAY_READ: u32 = 1;
const MAY_WRITE: u32 = 4 | 8;

#[test]
fn a_machine_that_no_share_admits_is_refused() {
    let stage = Stage::with(LEASE_TIME, |shares| shares.iter_mut().for_each(|share| share.nfs.clear()));
    let mut connection = Connection::to(stage.address);
    connection.send(&[exchange_id("a", 1)]);
    // REPLY, MSG_DENIED, AUTH_ERROR and AUTH_TOOWEAK.
    assert_eq!(connection.read_record().unwrap().words::<5>()[1..], [1, 1, 1, 5]);
}

#[test]
fn a_share_that_is_no_longer_exported_is_reached_neither_by_name_nor_by_handle() {
    let mut stage = Stage::new();
    let handle = stage.client("a").share(OTHER);
    stage.shares[1].nfs.clear();
    stage.address = stage.add_server(LEASE_TIME);
    let mut client = stage.client("b");
    assert_eq!(client.run(&[op(Op::PutRootFh), lookup(OTHER)]).status, Status::NoEnt);
    assert_eq!(client.run(&[put(&handle)]).status, Status::Access);
}

#[test]
fn a_read_only_share_refuses_each_change_and_logs_it() {
    // No other test has a share with an audit log, or a subscriber.
    let log = tempfile::NamedTempFile::new().unwrap();
    let lines = tracing_subscriber::fmt().with_writer(Arc::new(log.reopen().unwrap())).with_ansi(false);
    lines.with_env_filter(format!("{}=info", files::AUDIT_TARGET)).init();
    let stage = Stage::with_other(|share| (share.config.read_only, share.logs_audit) = (true, true));
    stage.put("../other/f", "data");
    let mut client = stage.client("a");
    let top = client.share(OTHER);
    let file = client.open_at(&top, &open("f", READ)).file;
    let changes = [
        (&top, &top, mkdir("d"), "create", "d"),
        (&top, &top, open("f", WRITE).pack(), "open", "f"),
        (&top, &top, open("new", READ).guarded().pack(), "open", "new"),
        (&top, &top, remove("f"), "delete", "f"),
        (&top, &top, rename("f", "g"), "rename", "f"),
        (&file, &top, link("g"), "link", "f"),
        (&file, &file, write(ANONYMOUS, 0, FILE_SYNC, "lost"), "write", "f"),
        (&file, &file, op(Op::Allocate).state(ANONYMOUS).u64(0).u64(9), "write", "f"),
        (&file, &file, op(Op::Deallocate).state(ANONYMOUS).u64(0).u64(9), "write", "f"),
        (&file, &file, set(ANONYMOUS, &size(0)), "set", "f"),
        (&file, &file, set(ANONYMOUS, &mode(0o600)), "permissions", "f"),
        (&file, &file, op(Op::SetXattr).u32(0).opaque("key").opaque("value"), "set", "f"),
        (&file, &file, op(Op::RemoveXattr).opaque("key"), "set", "f"),
    ];
    for (index, (saved, current, change, action, path)) in changes.into_iter().enumerate() {
        assert_eq!(client.between(saved, current, change).status, Status::RoFs, "change {index}");
        let text = std::fs::read_to_string(log.path()).unwrap();
        let line = text.lines().nth(index).expect("a line for each refusal");
        for (field, value) in [("action", action), ("user", "uid 1000"), ("path", path), ("result", "ROFS")] {
            assert!(line.contains(&format!("{field}={value:?}")), "change {index} lacks the {field} {value}: {line}");
        }
    }
    assert_eq!(client.on(&file, op(Op::Access).u32(MAY_READ | MAY_WRITE)).ok().words(), [MAY_READ | MAY_WRITE, MAY_READ]);
    assert_eq!(client.content(&file), b"data");
}

#[test]
fn a_mode_keeps_another_user_out() {
    let stage = Stage::new();
    let (mut owner, mut other) = (stage.client("a"), stage.client("b"));
    other.connection.uid = 1001;
    let file = owner.create("f").file;
    for (bits, may) in [(0o666, MAY_READ | MAY_WRITE), (0o644, MAY_READ), (0o600, 0)] {
        owner.on(&file, set(ANONYMOUS, &mode(bits))).ok();
        assert_eq!(other.on(&file, op(Op::Access).u32(MAY_READ | MAY_WRITE)).ok().words::<2>()[1], may, "mode {bits:o}");
        let status = |right| if may & right == 0 { Status::Access } else { Status::Ok };
        assert_eq!(other.on(&file, read(ANONYMOUS, 0, 1)).status, status(MAY_READ), "mode {bits:o}");
        assert_eq!(other.on(&file, write(ANONYMOUS, 0, FILE_SYNC, "x")).status, status(MAY_WRITE), "mode {bits:o}");
        assert_eq!(other.at_top(open("f", BOTH).pack()).status, status(MAY_WRITE), "mode {bits:o}");
    }
    assert_eq!(other.on(&file, set(ANONYMOUS, &mode(0o666))).status, Status::Perm);

    owner.at_top(mkdir("d")).ok();
    let folder = owner.find("d");
    owner.on(&folder, set(ANONYMOUS, &mode(0o700))).ok();
    for operation in [read_dir(0, 0, 512, &[]), mkdir("inside")] {
        assert_eq!(other.on(&folder, operation.clone()).status, Status::Access);
        owner.on(&folder, operation).ok();
    }
}

#[test]
fn the_mode_of_a_new_file_binds() {
    let stage = Stage::new();
    let mut owner = stage.client("a");
    let mut other = stage.client("b");
    other.connection.uid = 1001;
    let file = owner.open(&open("f", BOTH).unchecked(&mode(0o644))).file;
    assert_eq!(owner.attribute(&file, attr::MODE).u32(), 0o644);
    other.on(&file, read(ANONYMOUS, 0, 1)).ok();
    assert_eq!(other.on(&file, write(ANONYMOUS, 0, FILE_SYNC, "x")).status, Status::Access);
}

#[test]
fn the_mode_of_a_folder_decides_on_deletions() {
    let stage = Stage::new();
    let mut owner = stage.client("a");
    let mut other = stage.client("b");
    other.connection.uid = 1001;
    owner.at_top(mkdir("d")).ok();
    let folder = owner.find("d");
    owner.open_at(&folder, &open("f", BOTH).unchecked(&mode(0o666)));
    for (bits, status) in [(0o755, Status::Access), (0o1777, Status::Access), (0o777, Status::Ok)] {
        owner.on(&folder, set(ANONYMOUS, &mode(bits))).ok();
        assert_eq!(owner.attribute(&folder, attr::MODE).u32(), bits);
        assert_eq!(other.on(&folder, remove("f")).status, status, "mode {bits:o}");
    }
}

#[test]
fn a_user_cannot_close_the_top_folder() {
    let stage = Stage::new();
    assert_eq!(stage.client("a").at_top(set(ANONYMOUS, &mode(0o700))).status, Status::Perm);
}

#[test]
fn root_acts_as_nobody_unless_the_share_trusts_it() {
    let stage = Stage::with_other(|share| share.nfs_root_squash = false);
    let mut client = stage.client("a");
    let (squashing, trusting) = (client.top.clone(), client.share(OTHER));
    for (top, uid, owner) in [(&squashing, 1000, "1000"), (&squashing, 0, "65534"), (&trusting, 0, "0")] {
        client.connection.uid = uid;
        let file = client.open_at(top, &open(owner, BOTH).unchecked(&mode(0o600))).file;
        assert_eq!(client.attribute(&file, attr::OWNER).text(), owner);
    }
    assert_eq!(client.at_top(open("1000", READ).pack()).status, Status::Access);
}
