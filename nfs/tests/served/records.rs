//! Calls of ONC RPC (RFC 5531), and the frame of a COMPOUND (RFC 8881, 16.2).

use std::io::{ErrorKind, Write};

use crate::client::{Connection, LAST_FRAGMENT, NFS_PROGRAM, exchange_id};
use crate::numbers::{BOTH, FILE_SYNC, Op, Status};
use crate::ops::{ANONYMOUS, exclusive, lookup, mkdir, op, open, put, rename, set, size, write};
use crate::stage::{SHARE, Stage};
use crate::xdr::{Xdr, xdr};

#[test]
fn a_call_that_is_no_compound_gets_the_answer_of_rpc() {
    let stage = Stage::new();
    let mut connection = Connection::to(stage.address);
    // Each call has the version of RPC, the program, its version, the procedure and the flavor.
    for (what, call, reply) in [
        ("NULL", [2, NFS_PROGRAM, 4, 0, 0], &[0, 0, 0, 0][..]),
        ("PROG_UNAVAIL", [2, 100_999, 3, 0, 0], &[0, 0, 0, 1]),
        ("PROG_MISMATCH", [2, NFS_PROGRAM, 3, 0, 0], &[0, 0, 0, 2, 4, 4]),
        ("PROC_UNAVAIL", [2, NFS_PROGRAM, 4, 2, 0], &[0, 0, 0, 3]),
        ("GARBAGE_ARGS", [2, NFS_PROGRAM, 4, 1, 0], &[0, 0, 0, 4]),
        ("RPC_MISMATCH", [3, NFS_PROGRAM, 4, 0, 0], &[1, 0, 2, 2]),
        ("AUTH_BADCRED", [2, NFS_PROGRAM, 4, 1, 6], &[1, 1, 1]),
    ] {
        connection.send_record(&xdr().words(&[7, 0]).words(&call).words(&[0, 0, 0])).unwrap();
        assert_eq!(connection.read_record().unwrap().0, xdr().words(&[7, 1]).words(reply).0, "{what}");
    }
}

#[test]
fn a_record_may_come_in_fragments_and_has_a_limit() {
    let stage = Stage::new();
    let mut connection = Connection::to(stage.address);
    let call = connection.pack(&[exchange_id("a", 1)]);
    connection.stream.write_all(&xdr().opaque(&call.0[..20]).0).unwrap();
    connection.send_record(&Xdr(call.0[20..].to_vec())).unwrap();
    assert_eq!(connection.receive().status, Status::Ok);

    connection.stream.write_all(&xdr().u32(LAST_FRAGMENT | 2 << 20).0).unwrap();
    assert_eq!(connection.read_record().unwrap_err().kind(), ErrorKind::UnexpectedEof);
}

#[test]
fn only_the_minor_versions_1_and_2_are_spoken() {
    let stage = Stage::new();
    let mut connection = Connection::to(stage.address);
    let (refused, served) = ((Status::MinorVersMismatch, 0), (Status::Ok, 1));
    for (minor_version, expected) in [(0, refused), (1, served), (2, served), (3, refused)] {
        connection.minor_version = minor_version;
        let reply = connection.compound(&[exchange_id("a", 1)]);
        assert_eq!((reply.status, reply.count), expected, "4.{minor_version}");
    }
}

#[test]
fn an_operation_that_the_minor_version_lacks_is_illegal() {
    let stage = Stage::new();
    let mut client = stage.client("a");
    for (minor_version, code) in [(2, 0), (2, 2), (2, 76), (2, 10_044), (2, u32::MAX), (1, 59), (1, 69), (1, 75)] {
        client.connection.minor_version = minor_version;
        let mut reply = client.compound(&[xdr().u32(code), op(Op::PutRootFh)]);
        assert_eq!((reply.status, reply.count), (Status::OpIllegal, 2), "{code} in 4.{minor_version}");
        let _sequence = (reply.results.result(Op::Sequence), reply.results.fixed::<36>());
        assert_eq!(reply.results.result(Op::Illegal), Status::OpIllegal);
        reply.results.end();
    }
}

#[test]
fn the_operations_of_4_0_and_some_optional_ones_are_not_supported() {
    let stage = Stage::new();
    let mut client = stage.client("a");
    let of_4_0 = [Op::OpenConfirm, Op::Renew, Op::SetClientId, Op::SetClientIdConfirm, Op::ReleaseLockOwner];
    for unsupported in of_4_0.into_iter().chain([Op::OpenAttr, Op::LayoutGet, Op::ReadPlus, Op::Clone]) {
        assert_eq!(client.at_top(op(unsupported).fixed(&[0; 64])).status, Status::NotSupp, "{unsupported:?}");
    }
}

#[test]
fn truncated_arguments_are_bad_xdr_and_change_nothing() {
    let stage = Stage::new();
    let mut client = stage.client("a");
    let made = client.create("f");
    for (current, whole) in [
        (client.top.clone(), mkdir("new")),
        (client.top.clone(), open("new", BOTH).exclusive(1).pack()),
        (client.top.clone(), rename("f", "new")),
        (made.file.clone(), write(made.state, 0, FILE_SYNC, "data")),
        (made.file.clone(), set(ANONYMOUS, &size(9))),
        (made.file.clone(), exclusive(0, 1).lock(made.state, "locker")),
    ] {
        for length in (4..whole.0.len()).step_by(4) {
            let reply = client.between(&current, &current, Xdr(whole.0[..length].to_vec()));
            assert_eq!(reply.status, Status::BadXdr, "{length} bytes of {whole:?}");
        }
    }
    assert!(!stage.path("new").exists() && stage.get("f").is_empty());
}

#[test]
fn a_compound_ends_at_its_first_failure() {
    let stage = Stage::new();
    let mut client = stage.client("a");
    let top = put(&client.top);
    let reply = client.compound(&[top.clone(), mkdir("before"), lookup("missing"), top, mkdir("after")]);
    assert_eq!((reply.status, reply.count), (Status::NoEnt, 4));
    assert!(stage.path("before").is_dir() && !stage.path("after").exists());
}

#[test]
fn the_client_of_the_demo_writes_a_file() {
    let stage = Stage::new();
    stage.put("f", "");
    let written = async { nfs::DemoClient::connect(stage.address).await?.write(SHARE, "f", b"demo").await };
    tokio::runtime::Runtime::new().unwrap().block_on(written).unwrap();
    assert_eq!(stage.get("f"), b"demo");
}
