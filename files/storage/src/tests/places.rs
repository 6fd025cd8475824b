//! Finds files and symbolic links by their ids, from a second process that remembers nothing.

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
    let folder = tempfile::tempdir().unwrap();
    let (top, volume) = (folder.path(), node(folder.path()));
    std::fs::create_dir_all(top.join("new/inner")).unwrap();
    let file = volume.create_new(&path("12:30"), Kind::File, Attributes::ARCHIVE).unwrap();
    file.record_place().unwrap();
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
    assert_eq!(volume.create_special(&path("LINK"), SpecialKind::Symlink, b"x", None).err(), Some(Error::Exists));
}
