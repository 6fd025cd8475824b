//! The archive attribute, by which backup programs find changed files, and the file id, by which clients find cached ones.

use std::collections::BTreeSet;

use smb::Limits;
use smb_wire::wire::NtStatus;
use smb_wire::wire::create::CreateOptions;
use smb_wire::wire::info::InfoType;
use smb_wire::wire::ioctl::{Chunk, codes};
use storage::{Attributes, SmbPath, Volume};

use super::client::LINK;
use super::peer::{Peer, create};
use super::stage::Stage;

// Information classes (MS-FSCC 2.4).
const INTERNAL: u8 = 6;
const FULL_EA: u8 = 15;
const ALLOCATION: u8 = 19;
const END_OF_FILE: u8 = 20;
const ID: u8 = 59;
/// DACL_SECURITY_INFORMATION.
const DACL: u8 = 4;

#[tokio::test(flavor = "multi_thread")]
async fn each_change_sets_the_archive_attribute_that_another_node_has_cleared() {
    let stage = Stage::set(Limits::default()).await;
    let mut peer = Peer::connected(&stage).await;
    let (file, source) = (peer.opened("f").await, peer.opened("source").await);
    peer.write_data(source, 0, b"data").await;
    let other_node = Volume::open(stage.folder.path(), lease::VolumeId::new(1)).expect("the folder");
    let backup = other_node.open_existing(&SmbPath::parse("f").expect("a path")).expect("it is there");
    let is_saved = || {
        let attributes = backup.stat().expect("a stat").attributes;
        backup.set_attributes(Attributes::SYSTEM).expect("cleared");
        attributes == Attributes::SYSTEM | Attributes::ARCHIVE
    };
    is_saved();
    let sets = |status: NtStatus| status == NtStatus::SUCCESS && is_saved();
    assert!(sets(peer.write_data(file, 0, b"one").await));
    assert!(sets(peer.write_data(file, 0, b"two").await));
    assert!(sets(peer.set_info(InfoType::File, END_OF_FILE, file, &9_u64.to_le_bytes()).await));
    assert!(sets(peer.set_info(InfoType::File, ALLOCATION, file, &8192_u64.to_le_bytes()).await));
    assert!(sets(peer.control(codes::SET_ZERO_DATA, file, &[0_u64, 2].map(u64::to_le_bytes).concat(), 0).await.0));
    assert!(sets(peer.copy(source, file, vec![Chunk { source_offset: 0, target_offset: 0, length: 4 }]).await.0));
    assert!(sets(peer.set_info(InfoType::File, FULL_EA, file, b"\0\0\0\0\0\x01\x01\0A\0v").await));
    let list = peer.query_info(InfoType::Security, DACL, file).await;
    assert_eq!(peer.read_data(file).await.len(), 9);
    assert!(!is_saved(), "reading is no change");
    assert!(sets(peer.set_info(InfoType::Security, DACL, file, &list).await));
    assert!(sets(peer.rename(file, "g", false).await));
    let stream = peer.opened("g:s").await;
    assert!(is_saved());
    assert!(sets(peer.write_data(stream, 0, b"tag").await));
    assert!(sets(peer.rename(stream, ":t", false).await));
    peer.close(stream).await;
    assert!(sets(peer.set_name(LINK, file, "h", false).await));
    let link = peer.create(&create("h", CreateOptions::DELETE_ON_CLOSE)).await.expect("opened");
    peer.close(link.file_id).await;
    assert!(is_saved(), "one of two names was deleted");

    let folder = peer.create(&create("d", CreateOptions::DIRECTORY_FILE)).await.expect("made").file_id;
    assert_eq!(peer.rename(folder, "e", false).await, NtStatus::SUCCESS);
    let renamed = other_node.open_existing(&SmbPath::parse("e").expect("a path")).expect("it is there");
    assert_eq!(renamed.stat().expect("a stat").attributes, Attributes::DIRECTORY);
    drop(peer);
    stage.strike().await;
}

#[tokio::test(flavor = "multi_thread")]
async fn a_file_has_one_id_in_all_answers_and_no_later_file_gets_it() {
    let stage = Stage::set(Limits::default()).await;
    let mut peer = Peer::connected(&stage).await;
    let mut seen = BTreeSet::new();
    for _ in 0..20 {
        let mut request = create("f", CreateOptions::DELETE_ON_CLOSE);
        request.contexts.on_disk_id = true;
        let made = peer.create(&request).await.expect("made");
        let id = made.contexts.on_disk_id.expect("asked for").file.to_le_bytes();
        assert!(seen.insert(id));
        assert_eq!(peer.rename(made.file_id, "g", false).await, NtStatus::SUCCESS);
        assert_eq!(peer.query_info(InfoType::File, INTERNAL, made.file_id).await, id);
        assert_eq!(peer.query_info(InfoType::File, ID, made.file_id).await[8..16], id);
        peer.close(made.file_id).await;
    }
    drop(peer);
    stage.strike().await;
}
