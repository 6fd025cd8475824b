//! Names and symbolic links that only the host can make.

use std::ffi::OsStr;
use std::os::unix::ffi::OsStrExt;
use std::os::unix::fs::symlink;
use std::sync::Arc;

use super::*;
use crate::{Extra, Mount, Setting};

#[test]
fn a_name_that_no_client_could_say_gets_a_short_one() {
    let share = Share::new();
    let mut names = [&b"\xff\xfe"[..], b"\xfe\xff", b"a:b", b"A:B", b"a\\b", b"a?.txt", b"*", b"a\nb"];
    for name in names {
        std::fs::write(share.host().join(OsStr::from_bytes(name)), name).expect("written");
    }
    let root = open(&share.a, "").expect("opened");
    let mut read = Vec::new();
    for short in &list(&root, "*")[2..] {
        assert_eq!(error(share.b.create_new(&path(short), Kind::File, Attributes::default())), Some(Error::Exists));
        let file = open(&share.b, &short.to_lowercase()).expect("opened");
        read.push(contents(&file));
        if read.len() % 2 == 0 {
            file.rename(&path("plain"), None).expect("renamed");
        }
        file.unlink().expect("deleted");
    }
    read.sort();
    names.sort_unstable();
    assert_eq!(read, names);
    assert_eq!(list(&root, "*"), [".", ".."]);
}

#[test]
fn a_symbolic_link_is_followed_only_within_the_share() {
    let (share, outside) = (Share::new(), Share::new());
    let setting = Setting { mount: Arc::new(Mount::new(false, false)), cluster: None, follow_symlinks: true };
    let volume = Volume::open_in(share.host(), VolumeId::new(1), setting).expect("a volume");
    mkdir(&volume, "closed").set_extra(Extra::SecurityDescriptor, b"list").expect("set");
    mkdir(&volume, "closed\\d");
    let file = create(&volume, "closed\\d\\f");
    create(&outside.a, "f");
    for (link, target) in
        [("folder", "closed/d"), ("file", "folder/f"), ("loop", "loop"), ("hidden", ".tenure/streams"), ("up", "..")]
    {
        symlink(target, share.host().join(link)).expect("linked");
    }
    symlink(outside.host(), share.host().join("out")).expect("linked");
    assert_eq!(list(&open(&volume, "").expect("opened"), "*"), [".", "..", "closed", "file", "folder"]);
    for (name, is_link) in [("FOLDER\\f", false), ("file", true)] {
        let opened = open(&volume, name).expect("opened");
        assert_eq!((opened.id(), opened.path(), opened.is_through_symlink()), (file.id(), file.path(), is_link));
        assert_eq!(opened.above(), [&b""[..], b"list", b""], "the lists of the real place apply");
    }
    for link in ["loop", "hidden", "up", "out"] {
        assert_eq!(error(open(&volume, link)), Some(Error::AccessDenied), "{link}");
        assert_eq!(error(open(&volume, &format!("{link}\\f"))), Some(Error::PathNotFound), "{link}");
    }
}
