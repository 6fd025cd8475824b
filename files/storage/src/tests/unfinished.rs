//! New files that have the sticky bit until they have their permissions.

use std::fs::{self, Permissions};
use std::os::unix::fs::PermissionsExt as _;
use std::sync::Arc;

use super::bundles::Nodes;
use super::*;
use crate::base::formats::acl::{Acl, AclTag};
use crate::{CreationState, Extra, HostView, Mount, NewFile, Setting, UnixChange, UnixRights};

fn served(share: &Share, view: HostView, marks_files: bool) -> Volume {
    let setting = Setting {
        mount: Arc::new(Mount::new(false, false)),
        cluster: if marks_files { Some(Arc::new(Nodes)) } else { None },
        follow_symlinks: false,
    };
    Volume::open_as(share.host(), VolumeId::new(1), setting, view).expect("a volume")
}

fn put_on_host(share: &Share, name: &str, text: &str, mode: u32) {
    fs::write(share.host().join(name), text).expect("written");
    fs::set_permissions(share.host().join(name), Permissions::from_mode(mode)).expect("a mode");
}

fn with_named_user(mode: u32) -> Acl {
    let mut acl = Acl::of_mode(mode);
    acl.0.extend([(AclTag::User(1234), 6), (AclTag::Mask, mode >> 3 & 7)]);
    acl.0.sort();
    acl
}

#[test]
fn a_marked_entry_ends_with_the_permissions_of_an_unmarked_one() {
    let share = Share::new();
    let volumes = [false, true].map(|marks_files| served(&share, HostView::Unix, marks_files));
    let inheriting = mkdir(&volumes[0], "inheriting");
    let acls = Some((Acl::of_mode(0o777), with_named_user(0o775)));
    inheriting.change_unix_rights(|_| Ok(UnixChange { acls, ..UnixChange::default() })).expect("a default ACL");
    mkdir(&volumes[0], "plain");
    mkdir(&volumes[0], "setgid");
    fs::set_permissions(share.host().join("setgid"), Permissions::from_mode(0o2777)).expect("a mode");
    let mut names = 0..;
    for (folder, mode) in
        ["plain", "inheriting", "setgid"].into_iter().flat_map(|folder| [0, 0o200, 0o444, 0o666, 0o755].map(|mode| (folder, mode)))
    {
        let described = UnixChange { descriptor: b"\x01an ACL".to_vec(), ..UnixChange::default() };
        let changes = [
            UnixChange::default(),
            described.clone(),
            UnixChange { mode: Some(mode), ..described.clone() },
            UnixChange { acls: Some((Acl::of_mode(mode), Acl::default())), ..described.clone() },
            UnixChange { acls: Some((with_named_user(mode), Acl::default())), mode: Some(mode), ..described },
        ];
        // Only root can open a new folder that its owner cannot read.
        let kinds = if mode & 0o600 == 0o600 { &[Kind::File, Kind::Directory][..] } else { &[Kind::File] };
        for (rights, kind) in changes.iter().flat_map(|rights| kinds.iter().map(move |kind| (rights, *kind))) {
            let [unmarked, marked] = [&volumes[0], &volumes[1]].map(|volume| {
                let name = path(&format!("{folder}\\{}", names.next().unwrap()));
                let new = NewFile { mode, rights: rights.clone(), relies_on_rights: false };
                let made = volume.create_as(&name, kind, Attributes::ARCHIVE, |_| Ok(new)).expect("made");
                UnixRights::decode(&made.extra(Extra::SecurityDescriptor).expect("read"))
            });
            assert_eq!(marked, unmarked, "{kind:?} in {folder}, mode {mode:o}, {rights:?}");
        }
    }
}

#[test]
fn only_an_empty_sticky_file_that_its_owner_cannot_execute_looks_unfinished() {
    let share = Share::new();
    let volume = served(&share, HostView::Windows, true);
    create(&volume, "finished");
    put_on_host(&share, "left", "", 0o1644);
    put_on_host(&share, "written", "text", 0o1644);
    put_on_host(&share, "open-to-all", "", 0o1777);
    let found = volume.unfinished_in(&path("")).expect("listed");
    assert_eq!(found.iter().map(Handle::path).collect::<Vec<_>>(), [path("left")]);
    assert_eq!(found[0].await_creation(), Ok(CreationState::NoMaker));
    assert!(!open(&served(&share, HostView::Windows, false), "left").expect("opened").looked_unfinished());
}

#[test]
fn a_file_that_was_written_meanwhile_is_not_removed() {
    let share = Share::new();
    let volume = served(&share, HostView::Windows, true);
    for (text, is_removed) in [("text", false), ("", true)] {
        put_on_host(&share, "file", "", 0o1644);
        let handle = open(&volume, "file").expect("opened");
        fs::write(share.host().join("file"), text).expect("written");
        assert_eq!(handle.remove_unfinished(&|| true), Ok(is_removed));
        assert_eq!(share.host().join("file").exists(), !is_removed);
    }
}

#[test]
fn an_empty_file_with_an_acl_stays_after_a_chmod_on_the_host() {
    let share = Share::new();
    let volume = served(&share, HostView::Windows, true);
    let on_host = share.host().join("file");
    let mode = || fs::metadata(&on_host).expect("the file").permissions().mode();
    create(&volume, "file").set_extra(Extra::SecurityDescriptor, b"\x01\x00\x04an ACL").expect("stored");
    let marked = mode();
    fs::set_permissions(&on_host, Permissions::from_mode(marked & !0o111)).expect("a mode");
    let found = volume.unfinished_in(&path("")).expect("listed");
    assert_eq!(found[0].is_unfinished_without_acl(), Ok(false));
    assert_eq!(found[0].remove_unfinished(&|| true), Ok(false));
    assert_eq!(mode(), marked);
}

#[test]
fn no_path_leads_through_an_unfinished_folder() {
    let share = Share::new();
    let volume = served(&share, HostView::Windows, true);
    mkdir(&volume, "finished");
    fs::create_dir(share.host().join("left")).expect("made");
    fs::set_permissions(share.host().join("left"), Permissions::from_mode(0o1655)).expect("a mode");
    let inside = volume.create_new(&path("left\\file"), Kind::File, Attributes::ARCHIVE);
    assert_eq!(inside.err(), Some(Error::PathNotFound));
    let found = volume.unfinished_in(&path("")).expect("listed");
    assert_eq!(found.iter().map(Handle::path).collect::<Vec<_>>(), [path("left")]);
    assert_eq!(found[0].remove_unfinished(&|| true), Ok(true));
    create(&volume, "finished\\file");
}
