//! CREATE, LINK, READLINK, REMOVE and RENAME (RFC 8881, 18.4, 18.9, 18.24 to 18.26).

use std::os::unix::fs::FileTypeExt;
use std::path::Path;

use crate::numbers::{Op, Status, attr, kind};
use crate::ops::{link, mkdir, no_attributes, op, remove, rename, symlink};
use crate::stage::{OTHER, Stage};

#[test]
fn create_makes_folders_links_and_pipes() {
    let stage = Stage::new();
    let mut client = stage.client("a");
    let of_kind = |kind, name| op(Op::Create).u32(kind).opaque(name).then(&no_attributes());
    for (name, making, kind) in
        [("d", mkdir("d"), kind::FOLDER), ("l", symlink("l", "../a b"), kind::SYMLINK), ("p", of_kind(kind::FIFO, "p"), kind::FIFO)]
    {
        assert!(client.at_top(making.clone()).ok().has_changed());
        let made = client.find(name);
        assert_eq!(client.attribute(&made, attr::TYPE).u32(), kind);
        assert_eq!(client.at_top(making).status, Status::Exist);
    }
    assert!(stage.path("d").is_dir() && stage.path("p").metadata().unwrap().file_type().is_fifo());
    assert_eq!(stage.path("l").read_link().unwrap(), Path::new("../a b"));
    let link = client.find("l");
    assert_eq!(client.on(&link, op(Op::ReadLink)).ok().text(), "../a b");
    assert_eq!(client.at_top(op(Op::ReadLink)).status, Status::WrongType);

    assert_eq!(client.at_top(of_kind(kind::FILE, "f")).status, Status::BadType);
    assert_eq!(client.at_top(symlink("empty", "")).status, Status::Inval);
    assert_eq!(client.at_top(mkdir("..")).status, Status::BadName);
    assert_eq!(client.on(&link, mkdir("below")).status, Status::NotDir);
}

#[test]
fn remove_takes_a_file_a_link_or_an_empty_folder() {
    let stage = Stage::new();
    let mut client = stage.client("a");
    client.at_top(mkdir("d")).ok();
    client.at_top(symlink("l", "d")).ok();
    stage.put("d/f", "");
    let folder = client.find("d");
    assert_eq!(client.at_top(remove("d")).status, Status::NotEmpty);
    assert!(client.at_top(remove("l")).ok().has_changed());
    client.on(&folder, remove("f")).ok();
    client.at_top(remove("d")).ok();
    assert_eq!(client.at_top(remove("d")).status, Status::NoEnt);
    assert!(!stage.path("d").exists() && !stage.path("l").is_symlink());
}

#[test]
fn rename_replaces_only_an_entry_of_the_same_kind() {
    let stage = Stage::new();
    let mut client = stage.client("a");
    for folder in ["empty", "full"] {
        client.at_top(mkdir(folder)).ok();
    }
    for file in ["f", "g", "full/h"] {
        stage.put(file, file);
    }
    let (top, full, other) = (client.top.clone(), client.find("full"), client.share(OTHER));
    assert_eq!(client.between(&top, &top, rename("f", "empty")).status, Status::Exist);
    assert_eq!(client.between(&top, &top, rename("empty", "f")).status, Status::Exist);
    assert!([Status::Exist, Status::NotEmpty].contains(&client.between(&top, &top, rename("empty", "full")).status));
    assert_eq!(client.between(&top, &top, rename("missing", "new")).status, Status::NoEnt);
    assert_eq!(client.between(&top, &full, rename("full", "inside")).status, Status::Inval);
    assert_eq!(client.between(&top, &other, rename("f", "f")).status, Status::XDev);
    assert_eq!(client.at_top(rename("f", "new")).status, Status::NoFileHandle);

    assert!(!client.between(&top, &top, rename("f", "f")).ok().has_changed());
    let mut results = client.between(&top, &top, rename("f", "g")).ok();
    assert!(results.has_changed() && results.has_changed());
    client.between(&top, &top, rename("full", "empty")).ok();
    assert_eq!([stage.get("g"), stage.get("empty/h")], [&b"f"[..], b"full/h"]);
    assert!(!stage.path("f").exists() && !stage.path("full").exists());
}

#[test]
fn a_link_is_a_further_name_of_one_file() {
    let stage = Stage::new();
    let mut client = stage.client("a");
    client.at_top(mkdir("d")).ok();
    let (top, file, folder, other) = (client.top.clone(), client.create("f").file, client.find("d"), client.share(OTHER));
    assert!(client.between(&file, &top, link("g")).ok().has_changed());
    assert_eq!((client.find("g"), client.attribute(&file, attr::LINKS).u32()), (file.clone(), 2));
    assert_eq!(client.between(&file, &top, link("g")).status, Status::Exist);
    assert_eq!(client.between(&folder, &top, link("e")).status, Status::IsDir);
    assert_eq!(client.between(&file, &file, link("h")).status, Status::NotDir);
    assert_eq!(client.between(&file, &other, link("h")).status, Status::XDev);
    client.at_top(remove("f")).ok();
    assert_eq!(client.attribute(&file, attr::LINKS).u32(), 1);
}
