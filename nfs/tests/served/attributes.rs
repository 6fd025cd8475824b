//! GETATTR, SETATTR, VERIFY and NVERIFY (RFC 8881, 5, 18.7, 18.15, 18.30, 18.31).

use std::os::unix::fs::MetadataExt;

use crate::numbers::{FILE_SYNC, Op, Status, attr, kind};
use crate::ops::{ANONYMOUS, fattr, mode, op, set, size, write};
use crate::stage::{LEASE_TIME, Stage};
use crate::xdr::{Reader, xdr};

#[test]
fn getattr_gives_the_supported_ones_of_the_wanted_attributes_in_order() {
    let stage = Stage::new();
    stage.put("f", "12345");
    let mut client = stage.client("a");
    let (file, host) = (client.find("f"), stage.path("f").metadata().unwrap());
    let supported = client.attribute(&file, attr::SUPPORTED).bitmap();
    assert!((0..=11).chain([19, 75]).all(|required| supported.contains(&required)), "{supported:?}");

    let wanted = [attr::TYPE, attr::SIZE, attr::LEASE_TIME, attr::HANDLE, attr::LINKS, attr::MODIFIED];
    let mut results = client.on(&file, op(Op::GetAttr).bitmap(&[&wanted[..], &[attr::ARCHIVE]].concat())).ok();
    assert_eq!(results.bitmap(), wanted);
    let mut values = Reader(results.opaque());
    assert_eq!((values.u32(), values.u64(), values.u32().into()), (kind::FILE, 5, LEASE_TIME.as_secs() / 2));
    assert_eq!((values.opaque(), values.u32()), (file.clone(), 1));
    assert_eq!((values.u64().cast_signed(), values.u32().into()), (host.mtime(), host.mtime_nsec()));
    values.end();
    results.end();
    assert_eq!(client.on(&file, op(Op::GetAttr).bitmap(&[attr::MODIFIED_SET])).status, Status::Inval);
}

#[test]
fn each_write_moves_the_change_attribute() {
    let stage = Stage::new();
    let mut client = stage.client("a");
    let made = client.create("f");
    for _ in 0..10 {
        let before = client.attribute(&made.file, attr::CHANGE);
        client.on(&made.file, write(made.state, 0, FILE_SYNC, "same")).ok();
        assert_ne!(client.attribute(&made.file, attr::CHANGE), before);
    }
}

#[test]
fn setattr_sets_the_size_the_mode_and_the_time() {
    let stage = Stage::new();
    let mut client = stage.client("a");
    let made = client.create("f");
    client.on(&made.file, write(made.state, 0, FILE_SYNC, "12345")).ok();
    for (state, length, content) in [(made.state, 2, &b"12"[..]), (ANONYMOUS, 4, b"12\0\0")] {
        assert_eq!(client.on(&made.file, set(state, &size(length))).ok().bitmap(), [attr::SIZE]);
        assert_eq!(stage.get("f"), content);
    }
    assert_eq!(client.on(&made.file, set(ANONYMOUS, &mode(0o640))).ok().bitmap(), [attr::MODE]);
    assert_eq!(client.attribute(&made.file, attr::MODE).u32(), 0o640);
    client.on(&made.file, set(ANONYMOUS, &fattr(attr::MODIFIED_SET, xdr().u32(1).u64(1_000_000_000).u32(500)))).ok();
    let host = stage.path("f").metadata().unwrap();
    assert_eq!((host.mtime(), host.mtime_nsec()), (1_000_000_000, 500));
}

#[test]
fn a_refused_setattr_says_that_it_has_set_nothing() {
    let stage = Stage::new();
    let mut client = stage.client("a");
    let file = client.create("f").file;
    for (attributes, expected) in [
        (fattr(attr::TYPE, xdr().u32(kind::FOLDER)), Status::Inval),
        (fattr(attr::ARCHIVE, xdr().bool(true)), Status::AttrNotSupp),
        (fattr(attr::MODE, xdr()), Status::BadXdr),
        (fattr(attr::MODE, xdr().u32(0o600).u32(0)), Status::BadXdr),
        (fattr(attr::MODIFIED_SET, xdr().u32(1).u64(0).u32(1_000_000_000)), Status::Inval),
        (mode(0o10_000), Status::Inval),
        (size(u64::MAX), Status::FBig),
    ] {
        let mut reply = client.on(&file, set(ANONYMOUS, &attributes));
        assert_eq!((reply.status, reply.results.bitmap()), (expected, Vec::new()), "{attributes:?}");
        reply.results.end();
    }
    assert_eq!(client.at_top(set(ANONYMOUS, &size(0))).status, Status::IsDir);
}

#[test]
fn verify_and_nverify_compare_attributes() {
    let stage = Stage::new();
    stage.put("f", "12345");
    let mut client = stage.client("a");
    let file = client.find("f");
    for (attributes, expected) in [
        (size(5), [Status::Ok, Status::Same]),
        (size(6), [Status::NotSame, Status::Ok]),
        (fattr(attr::ARCHIVE, xdr().bool(true)), [Status::AttrNotSupp; 2]),
    ] {
        assert_eq!([Op::Verify, Op::NVerify].map(|verb| client.on(&file, op(verb).then(&attributes)).status), expected);
    }
}
