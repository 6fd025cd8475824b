//! File handles and lookups (RFC 8881, 4, 7, 18.8, 18.13, 18.14, 18.19 to 18.21, 18.27 to 18.29, 18.45).

use crate::numbers::{Op, Status, attr};
use crate::ops::{ANONYMOUS, lookup, mkdir, op, put, read, remove, rename, symlink};
use crate::stage::{OTHER, Stage};

#[test]
fn lookups_lead_down_from_the_root_and_up_again() {
    let stage = Stage::new();
    let mut client = stage.client("a");
    client.at_top(mkdir("d")).ok();
    let (root, top, folder) = (client.handle_after(&[op(Op::PutRootFh)]), client.top.clone(), client.find("d"));
    assert_eq!(client.handle_after(&[op(Op::PutPubFh)]), root);
    assert_eq!(client.handle_after(&[put(&folder), op(Op::LookupP)]), top);
    assert_eq!(client.handle_after(&[put(&top), op(Op::LookupP)]), root);
    assert_eq!(client.on(&root, op(Op::LookupP)).status, Status::NoEnt);
    assert_eq!(client.on(&root, lookup("missing")).status, Status::NoEnt);
    assert_eq!(client.on(&root, mkdir("new")).status, Status::RoFs);
    assert_eq!(client.handle_after(&[put(&folder), op(Op::SaveFh), put(&top), op(Op::RestoreFh)]), folder);
    let other = client.share(OTHER);
    assert_eq!(client.attribute(&folder, attr::FSID), client.attribute(&top, attr::FSID));
    assert_ne!(client.attribute(&other, attr::FSID), client.attribute(&top, attr::FSID));
}

#[test]
fn a_lookup_takes_one_exact_name_in_a_folder() {
    let stage = Stage::new();
    stage.put("file", "");
    let mut client = stage.client("a");
    client.at_top(symlink("link", ".")).ok();
    let long = "n".repeat(256);
    for (name, expected) in [
        ("file", Status::Ok),
        ("FILE", Status::NoEnt),
        ("", Status::Inval),
        (".", Status::BadName),
        ("..", Status::BadName),
        ("link/file", Status::BadName),
        (&long, Status::NameTooLong),
    ] {
        assert_eq!(client.at_top(lookup(name)).status, expected, "{name:?}");
    }
    let (file, link) = (client.find("file"), client.find("link"));
    assert_eq!(client.on(&file, lookup("file")).status, Status::NotDir);
    assert_eq!(client.on(&link, lookup("file")).status, Status::Symlink);
    assert!(stage.path(".tenure").exists());
    assert_ne!(client.at_top(lookup(".tenure")).status, Status::Ok);
}

#[test]
fn an_operation_needs_a_valid_handle() {
    let stage = Stage::new();
    let mut client = stage.client("a");
    for operation in [op(Op::GetFh), op(Op::SaveFh), op(Op::RestoreFh), lookup("f"), remove("f"), read(ANONYMOUS, 0, 1)] {
        assert_eq!(client.run(&[operation]).status, Status::NoFileHandle);
    }
    for handle in [Vec::new(), b"nonsense".to_vec(), client.top[..client.top.len() - 1].to_vec()] {
        assert_eq!(client.run(&[put(&handle)]).status, Status::BadHandle, "{handle:?}");
    }
}

#[test]
fn a_handle_follows_its_file_until_that_is_deleted() {
    let stage = Stage::new();
    stage.put("f", "data");
    let mut client = stage.client("a");
    client.at_top(mkdir("d")).ok();
    let (top, file, folder) = (client.top.clone(), client.find("f"), client.find("d"));
    client.between(&top, &folder, rename("f", "g")).ok();
    client.between(&top, &top, rename("d", "e")).ok();
    assert_eq!(stage.client("b").content(&file), b"data");
    assert_eq!(client.handle_after(&[put(&folder), lookup("g")]), file);
    client.on(&folder, remove("g")).ok();
    assert_eq!(client.compound(&[put(&file), op(Op::GetAttr).bitmap(&[attr::SIZE])]).status, Status::Stale);
}

#[test]
fn secinfo_offers_auth_sys_and_uses_up_the_handle() {
    let stage = Stage::new();
    stage.put("f", "");
    let mut client = stage.client("a");
    for asking in [op(Op::SecInfo).opaque("f"), op(Op::SecInfoNoName).u32(0)] {
        assert_eq!(client.at_top(asking.clone()).ok().words(), [1, 1]);
        assert_eq!(client.compound(&[put(&client.top), asking, op(Op::GetFh)]).status, Status::NoFileHandle);
    }
    assert_eq!(client.at_top(op(Op::SecInfo).opaque("missing")).status, Status::NoEnt);
}
