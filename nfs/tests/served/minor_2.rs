//! The operations of NFS 4.2 (RFC 7862, 15; RFC 8276, 8.4).

use crate::numbers::{FILE_SYNC, Op, READ, Status, WRITE};
use crate::ops::{StateId, op, open, write};
use crate::stage::{OTHER, Stage};
use crate::xdr::Xdr;

/// The values of data_content4.
const DATA: u32 = 0;
const HOLE: u32 = 1;
/// The values of setxattr_option4.
const EITHER: u32 = 0;
const CREATE: u32 = 1;
const REPLACE: u32 = 2;
/// File systems keep holes in blocks, and none has larger ones.
const BLOCK: u64 = 2 << 20;

fn seek(state: StateId, offset: u64, content: u32) -> Xdr {
    op(Op::Seek).state(state).u64(offset).u32(content)
}

fn set_xattr(option: u32, name: &str, value: impl AsRef<[u8]>) -> Xdr {
    op(Op::SetXattr).u32(option).opaque(name).opaque(value)
}

#[test]
fn seek_finds_data_and_holes() {
    let stage = Stage::new();
    let mut client = stage.client("a");
    let made = client.create("f");
    client.on(&made.file, write(made.state, BLOCK, FILE_SYNC, "data")).ok();
    for (offset, content, expected) in
        [(0, HOLE, (false, 0)), (0, DATA, (false, BLOCK)), (BLOCK + 1, DATA, (false, BLOCK + 1)), (BLOCK, HOLE, (true, BLOCK + 4))]
    {
        let mut results = client.on(&made.file, seek(made.state, offset, content)).ok();
        assert_eq!((results.bool(), results.u64()), expected, "content {content} from {offset}");
    }
    assert_eq!(client.on(&made.file, seek(made.state, BLOCK + 5, DATA)).status, Status::NxIo);
    assert_eq!(client.on(&made.file, seek(made.state, 0, 2)).status, Status::UnionNotSupp);
}

#[test]
fn allocate_may_extend_a_file_and_deallocate_only_zeroes() {
    let stage = Stage::new();
    stage.put("f", "12345");
    let (mut client, mut reader) = (stage.client("a"), stage.client("b"));
    let (opened, reading) = (client.open(&open("f", WRITE)), reader.open(&open("f", READ)).state);
    for (verb, offset, length, content) in [
        (Op::Allocate, 0, 2, &b"12345"[..]),
        (Op::Allocate, 4, 3, b"12345\0\0"),
        (Op::Deallocate, 1, 2, b"1\x00\x0045\0\0"),
        (Op::Deallocate, 4, 100, b"1\x00\x004\0\0\0"),
    ] {
        assert_eq!(reader.on(&opened.file, op(verb).state(reading).u64(offset).u64(length)).status, Status::OpenMode);
        client.on(&opened.file, op(verb).state(opened.state).u64(offset).u64(length)).ok().end();
        assert_eq!(stage.get("f"), content, "{verb:?} of {length} bytes at {offset}");
    }
    assert_eq!(client.on(&opened.file, op(Op::Allocate).state(opened.state).u64(0).u64(0)).status, Status::Inval);
    assert_eq!(client.on(&opened.file, op(Op::Allocate).state(opened.state).u64(1).u64(u64::MAX)).status, Status::FBig);
}

#[test]
fn copy_goes_from_the_saved_file_to_the_current_one() {
    let stage = Stage::new();
    stage.put("source", "0123456789");
    let mut client = stage.client("a");
    let (source, target) = (client.open(&open("source", READ)), client.create("target"));
    let copy = |from, to, [start, at, length]: [u64; 3]| {
        op(Op::Copy).state(from).state(to).u64(start).u64(at).u64(length).bool(true).bool(true).count(0)
    };
    // A length of 0 reaches to the end of the source.
    for (range, copied, content) in [([2, 1, 3], 3, &b"\x00234"[..]), ([6, 4, 0], 4, b"\x002346789")] {
        let mut results = client.between(&source.file, &target.file, copy(source.state, target.state, range)).ok();
        assert_eq!((results.u32(), results.u64(), results.u32()), (0, copied, FILE_SYNC));
        assert_eq!(stage.get("target"), content);
    }
    let other = client.share(OTHER);
    let far = client.open_at(&other, &open("far", WRITE).guarded());
    for (from, to, expected) in
        [(&target, &source, Status::OpenMode), (&target, &target, Status::Inval), (&source, &far, Status::XDev)]
    {
        assert_eq!(client.between(&from.file, &to.file, copy(from.state, to.state, [0, 0, 1])).status, expected);
    }
}

#[test]
fn extended_attributes_are_set_read_and_removed() {
    let stage = Stage::new();
    let mut client = stage.client("a");
    let (file, get, remove) = (client.create("f").file, op(Op::GetXattr).opaque("key"), op(Op::RemoveXattr).opaque("key"));
    for (change, expected, value) in [
        (set_xattr(REPLACE, "key", "0"), Status::NoXattr, None),
        (set_xattr(CREATE, "key", "1"), Status::Ok, Some("1")),
        (set_xattr(CREATE, "key", "2"), Status::Exist, Some("1")),
        (set_xattr(REPLACE, "key", "3"), Status::Ok, Some("3")),
        (set_xattr(EITHER, "key", vec![0; 1 << 16]), Status::Xattr2Big, Some("3")),
        (set_xattr(EITHER, "key", ""), Status::Ok, Some("")),
        (remove.clone(), Status::Ok, None),
        (remove, Status::NoXattr, None),
    ] {
        assert_eq!(client.on(&file, change).status, expected);
        let reply = client.on(&file, get.clone());
        match value {
            Some(value) => assert_eq!(reply.ok().text(), value),
            None => assert_eq!(reply.status, Status::NoXattr),
        }
    }
}

#[test]
fn extended_attributes_are_listed_in_pages() {
    let stage = Stage::new();
    let mut client = stage.client("a");
    let file = client.create("f").file;
    for name in ["a", "b", "c"] {
        assert!(client.on(&file, set_xattr(EITHER, name, "value")).ok().has_changed());
    }
    let (mut cookie, mut names) = (0, Vec::new());
    for (count, is_last) in [(2, false), (1, true)] {
        let mut page = client.on(&file, op(Op::ListXattrs).u64(cookie).u32(32)).ok();
        cookie = page.u64();
        assert_eq!(page.u32(), count);
        names.extend((0..count).map(|_| page.text()));
        assert_eq!(page.bool(), is_last);
    }
    names.sort();
    assert_eq!(names, ["a", "b", "c"]);
    assert_eq!(client.on(&file, op(Op::ListXattrs).u64(0).u32(16)).status, Status::TooSmall);
}
