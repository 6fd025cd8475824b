//! Files whose id, record, maker and ACL are in one extended attribute.

use std::sync::Arc;

use lease::FileKey;
use rustix::fs::{XattrFlags, getxattr, removexattr, setxattr};

use super::restore::{copy, restored};
use super::*;
use crate::mount::xattr;
use crate::volume::metadata::ids::ID_XATTR;
use crate::{Case, Cluster, ClusterLock, Extra, HostView, Mount, NewEntry, NewFile, Setting, UnixRights};

const ACL: &[u8] = b"\x01the first ACL";
const MAKER: [u8; 16] = [7; 16];

/// A cluster that grants every lock.
#[derive(Debug)]
pub(super) struct Nodes;

impl Cluster for Nodes {
    fn lock(&self, _: FileKey, _: bool) -> Result<Box<dyn ClusterLock>> {
        Ok(Box::new(true))
    }
}

/// Serves the share as if it were on a cluster file system.
fn remote(share: &Share, view: HostView) -> Volume {
    let (mount, cluster) = (Arc::new(Mount::new(true, false)), Arc::new(Nodes));
    let setting = Setting { mount, cluster: Some(cluster), follow_symlinks: false };
    Volume::open_as(share.host(), VolumeId::new(1), setting, view).expect("a volume")
}

fn make(volume: &Volume, name: &str, kind: Kind, acl: &[u8]) -> Handle {
    let new = NewEntry { kind, attributes: Attributes::HIDDEN, case: Case::Ignored, maker: Some(MAKER), groups: &[] };
    let permissions = |_: &[Vec<u8>]| Ok(NewFile::with_descriptor(kind, acl.to_vec()));
    volume.create_announced(&path(name), new, &|_| true, permissions).expect("made").into_handle()
}

/// A share with the bundled file `f`.
fn with_bundle() -> (Share, Handle) {
    let share = Share::new();
    let file = make(&remote(&share, HostView::Windows), "f", Kind::File, ACL);
    (share, file)
}

/// The last words of the names of the node's extended attributes.
fn attribute_names(handle: &Handle) -> Vec<String> {
    let names = xattr::Names::of(&handle.file).expect("listed");
    let mut own: Vec<_> = names.iter().filter_map(|name| Some(name.to_str()?.strip_prefix("user.tenure.")?.to_owned())).collect();
    own.sort();
    own
}

/// Whether the file is hidden, and its ACL. The first look and a later read have to agree.
fn metadata(volume: &Volume, name: &str) -> (bool, Vec<u8>) {
    let read = |handle: &Handle| {
        (
            handle.stat().expect("a stat").attributes.contains(Attributes::HIDDEN),
            handle.extra(Extra::SecurityDescriptor).expect("read"),
        )
    };
    let opened = volume.open_for_request(&path(name), Case::Ignored).expect("opened");
    let first = read(&opened);
    assert_eq!(read(&opened.into_handle()), first);
    first
}

#[test]
fn a_new_file_gets_one_attribute_on_a_cluster_file_system() {
    let share = Share::new();
    let remote = remote(&share, HostView::Windows);
    for (name, volume, expected) in [("local", &share.a, &["dos", "file", "maker", "sd"][..]), ("remote", &remote, &["file"])] {
        let file = make(volume, name, Kind::File, ACL);
        assert_eq!(attribute_names(&file), expected);
        assert_eq!(metadata(&share.b, name), (true, ACL.to_vec()));
        assert_eq!(open(&share.b, name).expect("opened").extra(Extra::Maker), Ok(MAKER.to_vec()));
    }
}

#[test]
fn a_change_of_one_part_keeps_the_others() {
    let (share, file) = with_bundle();
    let other = open(&share.b, "f").expect("opened");
    other.set_attributes(Attributes::SYSTEM).expect("set");
    assert_eq!((metadata(file.volume(), "f"), attribute_names(&file).len()), ((false, ACL.to_vec()), 1));
    for acl in [&b"\x01another"[..], &[1; 5000], &[]] {
        other.set_extra(Extra::SecurityDescriptor, acl).expect("set");
        file.set_attributes(Attributes::HIDDEN).expect("set");
        assert_eq!(file.extra(Extra::SecurityDescriptor).as_deref(), Ok(acl));
        assert_eq!(metadata(&share.a, "f"), (true, acl.to_vec()));
    }
    assert_eq!(file.extra(Extra::Maker), Ok(MAKER.to_vec()));
    for maker in [&[8; 16][..], &[]] {
        other.set_extra(Extra::Maker, maker).expect("set");
        assert_eq!(file.extra(Extra::Maker).as_deref(), Ok(maker));
    }
    assert_eq!(open(&share.a, "f").expect("opened").id(), file.id());
}

#[test]
fn the_acl_of_a_folder_and_a_long_acl_have_their_own_attribute() {
    let share = Share::new();
    let volume = remote(&share, HostView::Windows);
    for (name, kind, acl) in [("folder", Kind::Directory, ACL), ("long", Kind::File, &[1; 2000])] {
        assert_eq!(attribute_names(&make(&volume, name, kind, acl)), ["file", "sd"]);
        assert_eq!(metadata(&share.b, name), (true, acl.to_vec()));
        // The manual tells an administrator to remove this attribute if an ACL admits nobody.
        removexattr(share.host().join(name), "user.tenure.sd").expect("removed");
        assert_eq!(metadata(&share.b, name), (true, Vec::new()));
    }
}

#[test]
fn a_copy_and_a_restore_keep_the_bundle() {
    let (share, file) = with_bundle();
    copy(&share.host().join("f"), &share.host().join("copy"));
    for share in [&restored(&share), &share] {
        for (name, keeps_id) in [("f", true), ("copy", false)] {
            assert_eq!(open(&share.a, name).expect("opened").id() == file.id(), keeps_id);
            assert_eq!(metadata(&share.b, name), (true, ACL.to_vec()));
        }
    }
}

#[test]
fn a_bundled_acl_still_counts_with_unix_permissions() {
    let (share, _) = with_bundle();
    let (_, rights) = metadata(&remote(&share, HostView::Unix), "f");
    assert_eq!(UnixRights::decode(&rights).descriptor, ACL);
}

#[test]
fn the_answer_to_an_open_shows_a_change_since_the_first_look() {
    let (share, file) = with_bundle();
    let (handle, look) = share.b.open_for_request(&path("f"), Case::Exact).expect("opened").into_parts();
    file.set_attributes(Attributes::SYSTEM).and_then(|()| file.write_at(b"text", 0)).expect("changed");
    let stat = handle.stat_after_grant(Some(&look.expect("a first look")), true).expect("a stat");
    assert_eq!((stat.attributes, stat.size), (Attributes::SYSTEM, 4));
}

/// These bytes are in shares and backups, so every later version has to read them.
#[test]
fn the_stored_form_of_a_bundle() {
    let share = Share::new();
    let (file, on_host, mut id) = (create(&share.a, "f"), share.host().join("f"), [0; 32]);
    getxattr(&on_host, ID_XATTR, &mut id[..]).expect("read");
    let bundle = hex_literal::hex!("01 0d 01 02000000 0000000000000000 10 07070707070707070707070707070707 01 01aabb");
    let store = |bundle: &[u8]| setxattr(&on_host, ID_XATTR, &[&id, bundle].concat(), XattrFlags::empty()).expect("set");
    store(&bundle);
    assert_eq!(metadata(&share.a, "f"), (true, vec![1, 0xaa, 0xbb]));
    assert_eq!(file.extra(Extra::Maker), Ok(MAKER.to_vec()));
    store(&bundle[..20]);
    assert_eq!(metadata(&share.a, "f").1, [0], "a damaged bundle must not read as a file without an ACL");
}
