//! READ, WRITE and COMMIT (RFC 8881, 18.3, 18.22, 18.32).

use crate::numbers::{FILE_SYNC, Op, READ, Status, UNSTABLE};
use crate::ops::{ANONYMOUS, commit, op, open, read, symlink, write};
use crate::stage::Stage;

#[test]
fn a_read_gives_the_bytes_and_says_whether_the_file_ends() {
    let stage = Stage::new();
    stage.put("f", "0123456789");
    let mut client = stage.client("a");
    let opened = client.open(&open("f", READ));
    for (offset, count, ends, data) in [
        (0, 3, false, "012"),
        (2, 0, false, ""),
        (5, 5, true, "56789"),
        (8, 100, true, "89"),
        (10, 1, true, ""),
        (u64::MAX, 1, true, ""),
    ] {
        let mut results = client.on(&opened.file, read(opened.state, offset, count)).ok();
        assert_eq!((results.bool(), results.text().as_str()), (ends, data), "{count} bytes at {offset}");
        results.end();
    }
}

#[test]
fn writes_reach_the_host_under_the_verifier_of_commit() {
    let stage = Stage::new();
    let mut client = stage.client("a");
    let made = client.create("f");
    let mut unstable = client.on(&made.file, write(made.state, 0, UNSTABLE, "abc")).ok();
    let mut stable = client.on(&made.file, write(made.state, 5, FILE_SYNC, "z")).ok();
    let verifier = client.on(&made.file, commit()).ok().u64();
    assert_eq!((unstable.words(), unstable.u64()), ([3, UNSTABLE], verifier));
    assert_eq!((stable.words(), stable.u64()), ([1, FILE_SYNC], verifier));
    assert_eq!(stage.get("f"), b"abc\0\0z");
    // No open would report a late error, so the server syncs at once.
    assert_eq!(client.on(&made.file, write(ANONYMOUS, 3, UNSTABLE, "de")).ok().words(), [2, FILE_SYNC]);
    assert_eq!(stage.client("b").content(&made.file), b"abcdez");
}

#[test]
fn a_request_moves_up_to_a_mebibyte() {
    let stage = Stage::new();
    let mut client = stage.client("a");
    let (made, data) = (client.create("f"), (0..=250).cycle().take(1 << 20).collect::<Vec<u8>>());
    assert_eq!(client.on(&made.file, write(made.state, 0, UNSTABLE, &data)).ok().u32(), 1 << 20);
    client.on(&made.file, write(made.state, 1 << 20, UNSTABLE, "more")).ok();
    let mut results = client.on(&made.file, read(made.state, 0, u32::MAX)).ok();
    assert!(!results.bool() && results.opaque() == data);
}

#[test]
fn data_needs_a_regular_file_and_valid_arguments() {
    let stage = Stage::new();
    let mut client = stage.client("a");
    let made = client.create("f");
    client.at_top(symlink("l", "f")).ok();
    for (file, expected) in [(client.top.clone(), Status::IsDir), (client.find("l"), Status::Symlink)] {
        for operation in [read(ANONYMOUS, 0, 1), write(ANONYMOUS, 0, FILE_SYNC, "x"), commit()] {
            assert_eq!(client.on(&file, operation).status, expected);
        }
    }
    assert_eq!(client.on(&made.file, write(made.state, u64::MAX, FILE_SYNC, "x")).status, Status::FBig);
    assert_eq!(client.on(&made.file, write(made.state, 0, 3, "x")).status, Status::Inval);
    assert_eq!(client.on(&made.file, op(Op::Commit).u64(u64::MAX).u32(2)).status, Status::Inval);
    assert_eq!(stage.get("f"), b"");
}
