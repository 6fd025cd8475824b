//! The attributes of files and volumes that clients are told, and the ways in which they may write names.

use smb_wire::wire::NtStatus;
use smb_wire::wire::create::{AccessMask, CreateDisposition, CreateOptions, CreateRequest, FileAttributes};
use smb_wire::wire::info::ea::{FullEa, decode_attributes, encode_attributes};
use smb_wire::wire::info::file::Access;
use smb_wire::wire::info::filesystem::{Attribute, FileSystemAttributes, FullSize, Size};
use smb_wire::wire::info::{FileClass, FileSystemClass, InfoType};

use super::client::{LINK, RENAME};
use super::peer::{Peer, create};
use super::stage::Stage;

/// A CREATE of what is there.
fn existing(name: &str) -> CreateRequest<'static> {
    CreateRequest { disposition: Some(CreateDisposition::Open), ..create(name, CreateOptions::empty()) }
}

/// Samba takes them so, and clients that were tried with it write them so: `hardlink` of smbclient begins the new name with a separator.
#[tokio::test(flavor = "multi_thread")]
async fn separators_that_say_nothing_are_passed_over() {
    let stage = Stage::set(smb::Limits::default()).await;
    let mut peer = Peer::connected(&stage).await;
    let directory = peer.create(&create("d", CreateOptions::DIRECTORY_FILE)).await.expect("made").file_id;
    peer.close(directory).await;
    let file = peer.opened("d\\\\f").await;
    for (class, written, is) in [(LINK, "\\a", "a"), (LINK, "d\\\\b", "d/b"), (RENAME, "\\d\\c", "d/c"), (RENAME, "d/../e", "e")] {
        assert_eq!(peer.set_name(class, file, written, false).await, NtStatus::SUCCESS, "{written}");
        assert!(stage.folder.path().join(is).is_file(), "{written}");
    }
    assert_eq!(peer.rename(file, "..\\f", false).await, NtStatus::OBJECT_PATH_SYNTAX_BAD);
    // Where a file is opened, Samba and Windows want a name first (MS-SMB2 3.3.5.9).
    assert_eq!(peer.create(&existing("\\e")).await.err(), Some(NtStatus::INVALID_PARAMETER));
    drop(peer);
    stage.strike().await;
}

#[tokio::test(flavor = "multi_thread")]
async fn a_folder_that_is_not_empty_is_not_replaced_and_called_so() {
    let stage = Stage::set(smb::Limits::default()).await;
    let mut peer = Peer::connected(&stage).await;
    std::fs::create_dir_all(stage.folder.path().join("full/d")).expect("folders");
    let folder = peer.create(&create("new", CreateOptions::DIRECTORY_FILE)).await.expect("made").file_id;
    assert_eq!(peer.rename(folder, "full", true).await, NtStatus::DIRECTORY_NOT_EMPTY);
    assert_eq!(peer.rename(folder, "full", false).await, NtStatus::OBJECT_NAME_COLLISION);
    drop(peer);
    stage.strike().await;
}

#[tokio::test(flavor = "multi_thread")]
async fn all_that_one_can_get_of_a_read_only_file_changes_no_data() {
    let stage = Stage::set(smb::Limits::default()).await;
    let mut peer = Peer::connected(&stage).await;
    let made = CreateRequest { attributes: FileAttributes::READONLY, ..create("f", CreateOptions::empty()) };
    let made = peer.create(&made).await.expect("made").file_id;
    peer.close(made).await;
    let file = peer.create(&existing("f")).await.expect("opened").file_id;
    let access = peer.query_info(InfoType::File, FileClass::Access.code(), file).await;
    assert_eq!(Access::decode(&access).expect("rights").access, AccessMask::from_bits_retain(0x001F_01B9));
    drop(peer);
    stage.strike().await;
}

#[tokio::test(flavor = "multi_thread")]
async fn the_volume_keeps_lists_and_has_room_for_users() {
    let stage = Stage::set(smb::Limits::default()).await;
    let mut peer = Peer::connected(&stage).await;
    peer.open_directory().await;
    let top = peer.file_id;
    let attributes = peer.query_info(InfoType::FileSystem, FileSystemClass::Attribute.code(), top).await;
    let attributes = Attribute::decode(&attributes).expect("attributes").attributes;
    assert!(attributes.contains(FileSystemAttributes::PERSISTENT_ACLS), "{attributes:?}");
    let full = peer.query_info(InfoType::FileSystem, FileSystemClass::FullSize.code(), top).await;
    let full = FullSize::decode(&full).expect("sizes");
    assert_eq!(full.actual_available_units, full.caller_available_units);
    let size = peer.query_info(InfoType::FileSystem, FileSystemClass::Size.code(), top).await;
    assert_eq!(Size::decode(&size).expect("sizes").total_units, full.total_units);
    drop(peer);
    stage.strike().await;
}

#[tokio::test(flavor = "multi_thread")]
async fn extended_attributes_are_called_as_the_client_has_called_them() {
    let stage = Stage::set(smb::Limits::default()).await;
    let mut peer = Peer::connected(&stage).await;
    let file = peer.opened("f").await;
    let attribute = |name: &str, value: &str| FullEa { flags: 0, name: name.into(), value: value.into() };
    for (set, is) in [(("user.colour", "red"), ("user.colour", "red")), (("USER.Colour", "blue"), ("user.colour", "blue"))] {
        let (data, _) = encode_attributes(&[attribute(set.0, set.1)], usize::MAX);
        assert_eq!(peer.set_info(InfoType::File, FileClass::FullEa.code(), file, &data).await, NtStatus::SUCCESS);
        let told = peer.query_info(InfoType::File, FileClass::FullEa.code(), file).await;
        assert_eq!(decode_attributes(&told), Ok(vec![attribute(is.0, is.1)]));
    }
    drop(peer);
    stage.strike().await;
}
