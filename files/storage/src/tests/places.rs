//! Finds files and symbolic links by their ids, from a second process that remembers nothing.

use std::os::unix::fs::{MetadataExt as _, symlink};
use std::path::Path;

use lease::{FileId, VolumeId};

use crate::{Attributes, Error, Kind, Name, Object, SmbPath, SpecialKind, Volume};

fn node(top: &Path) -> Volume {
    let volume = Volume::open(top, VolumeId::new(1)).unwrap();
    volume.keep_places(true);
    volume
}

fn path(text: &str) -> SmbPath {
    text.split('/').fold(SmbPath::default(), |path, name| path.join(&Name::exact(name.as_bytes()).unwrap()))
}

fn found_at(top: &Path, id: FileId) -> Result<SmbPath, Error> {
    node(top).open_by_id(id).map(|found| match found {
        Object::File(handle) => handle.path(),
        Object::Special(link) => link.path,
    })
}

#[test]
fn an_id_leads_to_its_file_through_renames_by_a_node_and_by_the_host() {
    follow_renames(|_, file| file.record_place().unwrap());
}

#[test]
fn the_link_of_an_older_version_leads_to_its_file_through_renames() {
    follow_renames(|top, file| {
        let folder = top.join(format!(".tenure/places/{:02x}", crate::index_number(file.id()) & 0xff));
        let inode = std::fs::metadata(top.join("12:30")).unwrap().ino();
        std::fs::create_dir_all(&folder).unwrap();
        symlink(format!("{}/{inode:x}/12:30", file.parent()), folder.join(file.id().to_string())).unwrap();
    });
}

fn follow_renames(record_first: impl FnOnce(&Path, &crate::Handle)) {
    let folder = tempfile::tempdir().unwrap();
    let (top, volume) = (folder.path(), node(folder.path()));
    std::fs::create_dir_all(top.join("new/inner")).unwrap();
    let file = volume.create_new(&path("12:30"), Kind::File, Attributes::ARCHIVE).unwrap();
    record_first(top, &file);
    assert!(top.join("12:30").exists() && found_at(top, file.id()) == Ok(path("12:30")));
    file.rename(&path("new/inner/f"), None).unwrap();
    assert_eq!(found_at(top, file.id()), Ok(path("new/inner/f")));
    std::fs::rename(top.join("new"), top.join("moved")).unwrap();
    assert_eq!(found_at(top, file.id()), Ok(path("moved/inner/f")));
    file.hard_link(&path("moved/g"), None).unwrap();
    file.unlink().unwrap();
    assert_eq!(found_at(top, file.id()), Ok(path("moved/g")));
    volume.open_existing(&path("moved/g")).unwrap().unlink().unwrap();
    assert_eq!(found_at(top, file.id()), Err(Error::NotFound));
}

#[test]
fn a_link_is_an_object_that_leads_nowhere_and_names_are_exact() {
    let folder = tempfile::tempdir().unwrap();
    let (top, volume) = (folder.path(), node(folder.path()));
    let Ok(Object::Special(link)) = volume.create_special(&path("link"), SpecialKind::Symlink, b".tenure", None) else { panic!() };
    volume.record_special(&link).unwrap();
    volume.rename_special(&link, &path("Link"), None).unwrap();
    assert_eq!(found_at(top, link.id), Ok(path("Link")));
    for (name, error) in [("link", Error::NotFound), (".tenure", Error::NotFound), ("Link/places", Error::PathNotFound)] {
        assert_eq!(volume.open_exact(&path(name)).err(), Some(error), "{name}");
    }
    assert_eq!(volume.create_special(&path("Link"), SpecialKind::Symlink, b"x", None).err(), Some(Error::Exists));
    assert!(volume.create_special(&path("LINK"), SpecialKind::Symlink, b"x", None).is_ok());
}

#[test]
fn many_files_take_a_few_inodes_and_another_node_finds_them_after_merges() {
    let folder = tempfile::tempdir().unwrap();
    let (top, volume) = (folder.path(), node(folder.path()));
    let record = |number| {
        std::fs::write(top.join(format!("{number}")), "").unwrap();
        let Ok(Object::File(file)) = volume.open_exact(&path(&format!("{number}"))) else { panic!() };
        file.record_place().map(|()| file.id()).unwrap()
    };
    let ids: Vec<FileId> = (0..9000).map(record).collect();
    let files = || std::fs::read_dir(top.join(".tenure/places/files")).unwrap().map(|entry| entry.unwrap().file_name());
    let deadline = std::time::Instant::now() + std::time::Duration::from_mins(1);
    while !files().any(|name| name.to_string_lossy().starts_with("run")) {
        assert!(std::time::Instant::now() < deadline, "the node merges no journal");
        std::thread::yield_now();
    }
    assert!(std::fs::read_dir(top.join(".tenure/places")).unwrap().count() == 1 && files().count() <= 5);
    let other = node(top);
    for (number, id) in ids.iter().enumerate().step_by(89) {
        assert!(
            matches!(other.open_recorded(*id).map(|found| found.object), Ok(Object::File(file)) if file.path() == path(&format!("{number}"))),
            "{number}"
        );
    }
}

#[test]
fn smb_clients_see_a_short_name_for_each_further_spelling_of_a_name() {
    let folder = tempfile::tempdir().unwrap();
    let (top, volume) = (folder.path(), node(folder.path()));
    let spellings = ["XT_CONNMARK.H", "xt_CONNMARK.h", "xt_connmark.h"];
    let ids = spellings.map(|name| {
        let new = |_: &[Vec<u8>]| Ok(crate::NewFile::with_descriptor(Kind::File, Vec::new()));
        let file = crate::NewEntry {
            kind: Kind::File,
            attributes: Attributes::ARCHIVE,
            case: crate::Case::Exact,
            maker: None,
            groups: &[],
        };
        volume.create_announced(&path(name), file, &|_| true, new).unwrap().id()
    });
    let (root, mut listing) =
        (volume.open_existing(&SmbPath::default()).unwrap(), crate::Listing::new(crate::Pattern::parse("x*").unwrap()));
    let shown: Vec<String> = std::iter::from_fn(|| listing.next_entry(&root).unwrap()).map(|entry| entry.name).collect();
    assert!(shown[0] == spellings[0] && shown[1..].iter().all(|name| name.ends_with("~1.H")), "{shown:?}");
    for names in [shown.iter().map(String::as_str).collect(), spellings.to_vec()] {
        assert_eq!(names.iter().map(|name| volume.open_existing(&path(name)).unwrap().id()).collect::<Vec<_>>(), ids);
    }
    assert_eq!(volume.open_existing(&path(&crate::short_name(spellings[0]).unwrap())).unwrap().id(), ids[0]);
    assert!(top.join(spellings[2]).exists());
}

#[test]
fn the_kernels_mark_for_a_deleted_name_is_no_part_of_the_name() {
    let folder = tempfile::tempdir().unwrap();
    let (top, volume) = (folder.path(), node(folder.path()));
    let long = "n".repeat(250);
    let file = volume.create_new(&path(&long), Kind::File, Attributes::ARCHIVE).unwrap();
    std::fs::hard_link(top.join(&long), top.join("short")).unwrap();
    std::fs::remove_file(top.join(&long)).unwrap();
    assert!(file.is_lost());

    let file = volume.create_new(&path("draft"), Kind::File, Attributes::ARCHIVE).unwrap();
    std::fs::rename(top.join("draft"), top.join("draft (deleted)")).unwrap();
    assert!(!file.is_lost());
    assert_eq!(file.path(), path("draft (deleted)"));
}
