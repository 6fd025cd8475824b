//! Ids and streams of files that the host copies, and of shares that it restores.

use std::path::PathBuf;
use std::process::Command;
use std::sync::Arc;

use rustix::fs::{StatxFlags, XattrFlags, getxattr, setxattr};

use super::*;
use crate::base::identity::{self, facts, file_id};
use crate::volume::metadata::ids::ID_XATTR;
use crate::{Cluster, ClusterLock, Extra, Mount, Setting, index_number};

/// Copies with extended attributes, as a backup does.
pub(super) fn copy(from: &Path, to: &Path) {
    assert!(Command::new("cp").arg("-aT").args([from, to]).status().expect("cp runs").success());
}

pub(super) fn restored(share: &Share) -> Share {
    let directory = tempfile::tempdir().expect("a temporary directory");
    copy(share.host(), directory.path());
    Share::of(directory)
}

fn tags(volume: &Volume, name: &str) -> Vec<u8> {
    contents(&open(volume, &format!("{name}:tags")).expect("the stream is there"))
}

fn with_tags() -> (Share, Handle) {
    let share = Share::new();
    create(&share.a, "f");
    let stream = create_with(&share.a, "f:tags", b"red");
    (share, stream)
}

/// A cluster that has one further share.
#[derive(Debug)]
struct Beside(PathBuf);

impl Cluster for Beside {
    fn lock(&self, _: lease::FileKey, _: bool) -> Result<Box<dyn ClusterLock>> {
        Ok(Box::new(true))
    }

    fn shares_of_generation(&self, _: u64) -> Result<Vec<PathBuf>> {
        Ok(vec![self.0.clone()])
    }
}

#[test]
fn a_file_takes_its_streams_and_its_long_acl_to_another_share() {
    let (first, _) = with_tags();
    let long_acl = vec![1; 5000];
    open(&first.a, "f").expect("opened").set_extra(Extra::SecurityDescriptor, &long_acl).expect("set");
    let top = tempfile::tempdir().expect("a temporary directory");
    let cluster = Arc::new(Beside(first.host().to_owned()));
    let setting = Setting { mount: Mount::new(false, false).into(), cluster: Some(cluster), follow_symlinks: false };
    let second = Volume::open_in(top.path(), VolumeId::new(2), setting).expect("a volume");
    copy(&first.host().join("f"), &top.path().join("copied"));
    std::fs::rename(first.host().join("f"), top.path().join("moved")).expect("moved");
    for name in ["moved", "copied"] {
        assert_eq!(tags(&second, name), b"red");
        assert_eq!(open(&second, name).expect("opened").extra(Extra::SecurityDescriptor).as_ref(), Ok(&long_acl));
    }
}

#[test]
fn ids_and_streams_stay_through_restores() {
    let (share, stream) = with_tags();
    let again = restored(&restored(&share));
    for volume in [&again.a, &again.b] {
        assert_eq!(open(volume, "f:tags").expect("opened").key(), stream.key());
        assert_eq!(tags(volume, "f"), b"red");
    }
    let new = create(&again.a, "new");
    assert_ne!(
        new.id().to_bytes()[..8],
        facts(&new.file).expect("facts").stx_ino.to_le_bytes(),
        "a restored file may have had that inode"
    );
}

#[test]
fn a_copy_has_its_own_id_and_streams_also_in_a_backup() {
    let (share, stream) = with_tags();
    copy(&share.host().join("f"), &share.host().join("copy"));
    for share in [&restored(&share), &share] {
        assert_eq!(open(&share.a, "f").expect("opened").id(), stream.id());
        let copy = open(&share.b, "copy").expect("opened");
        assert_ne!(index_number(copy.id()), index_number(stream.id()));
        assert_eq!(open(&share.a, "copy").expect("opened").id(), copy.id());
        assert_eq!(tags(&share.a, "copy"), b"red");
        open(&share.a, "copy:tags").expect("opened").write_at(b"blue", 0).expect("written");
        copy.unlink().expect("deleted");
        assert_eq!(tags(&share.b, "f"), b"red");
    }
}

#[test]
fn a_file_from_a_clone_of_the_share_is_a_copy() {
    let (share, stream) = with_tags();
    let clone = restored(&share);
    open(&clone.a, "f").expect("opened");
    copy(&clone.host().join("f"), &share.host().join("back"));
    assert_ne!(open(&share.a, "back").expect("opened").id(), stream.id());
}

#[test]
fn streams_of_an_older_version_stay_in_place_and_survive_a_restore() {
    let share = Share::new();
    std::fs::create_dir(share.host().join("d")).expect("made");
    std::fs::write(share.host().join("plain"), "").expect("written");
    // That version's mount may have had times of birth or not.
    let old = [("born", StatxFlags::empty()), ("stamped", StatxFlags::BTIME)].map(|(name, missing)| {
        let file = std::fs::File::create(share.host().join("d").join(name)).expect("made");
        let mut facts = facts(&file).expect("facts");
        facts.stx_mask &= !missing.bits();
        facts.stx_ctime.tv_sec += 1;
        let id = file_id(&file, &facts).expect("an id");
        let streams = share.host().join(format!(".tenure/streams/{id}"));
        std::fs::create_dir(&streams).and_then(|()| std::fs::write(streams.join("tags"), name)).expect("written");
        (name, id)
    });
    share.a.migrate().expect("migrated");
    assert!(getxattr(share.host().join("plain"), ID_XATTR, &mut [0; 32][..]).is_err(), "other files are left alone");
    let restored = restored(&share);
    for (name, id) in old {
        let text = format!("d\\{name}");
        assert_eq!((open(&restored.a, &text).expect("opened").id(), tags(&restored.b, &text)), (id, name.into()));
    }
}

/// These bytes are in backups, so every later version has to read them.
#[test]
fn the_stored_form_of_an_id() {
    let directory = tempfile::tempdir().expect("a temporary directory");
    let (hidden, file) = (directory.path().join(".tenure"), directory.path().join("f"));
    std::fs::create_dir(&hidden).and_then(|()| std::fs::write(&file, "")).expect("made");
    let generations = hex_literal::hex!("0100000000000000 0700000000000000");
    setxattr(&hidden, "user.tenure.generations", &generations, XattrFlags::empty()).expect("set");
    let stored = hex_literal::hex!("000102030405060708090a0b0c0d0e0f 2a00000000000000 0700000000000000");
    setxattr(&file, "user.tenure.file", &stored, XattrFlags::empty()).expect("set");
    assert_eq!(open(&Share::of(directory).a, "f").expect("opened").id().to_string(), "000102030405060708090a0b0c0d0e0f");
}

/// The attribute of the hidden folder that lists the share's generations.
fn generations(host: &Path) -> Vec<u8> {
    let mut bytes = [0; 200];
    let length = getxattr(host.join(".tenure"), "user.tenure.generations", &mut bytes[..]).expect("read");
    bytes[..length].to_vec()
}

/// A node that sees another change time of the anchor than the nodes before it.
fn node_with_another_view(host: &Path) -> Volume {
    let anchor = std::fs::File::open(host.join(".tenure/anchor")).expect("opened");
    let changed = || identity::nanoseconds(facts(&anchor).expect("facts").stx_ctime);
    let before = changed();
    while changed() == before {
        rustix::fs::fchmod(&anchor, rustix::fs::Mode::RUSR | rustix::fs::Mode::WUSR).expect("changed");
    }
    Volume::open(host, VolumeId::new(1)).expect("a volume")
}

#[test]
fn nodes_that_begin_a_share_at_once_agree_on_its_ids() {
    let share = Share::new();
    let before = create(&share.a, "before").id();
    // The second node has read the attribute before the first has written it.
    rustix::fs::removexattr(share.host().join(".tenure"), "user.tenure.generations").expect("removed");
    let second = node_with_another_view(share.host());
    let after = create(&share.a, "after").id();
    assert_eq!(["before", "after"].map(|name| open(&second, name).expect("opened").id()), [before, after]);
}

#[test]
fn a_slow_node_that_writes_an_older_list_of_generations_changes_no_id() {
    let share = Share::new();
    let older = generations(share.host());
    let id = create(&node_with_another_view(share.host()), "f").id();
    setxattr(share.host().join(".tenure"), "user.tenure.generations", &older, XattrFlags::empty()).expect("set");
    assert_eq!(open(&share.a, "f").expect("opened").id(), id);
    assert_eq!(open(&node_with_another_view(share.host()), "f").expect("opened").id(), id);
}
