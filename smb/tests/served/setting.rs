//! The classes of SET_INFO (MS-FSA 2.1.5.15).

use std::time::Duration;

use smb::Limits;
use smb_wire::wire::create::{AccessMask, CreateOptions, CreateRequest, FileAttributes};
use smb_wire::wire::info::ea::{FullEa, encode_attributes};
use smb_wire::wire::info::file::{Basic, Mode};
use smb_wire::wire::info::{FileClass, InfoType};
use smb_wire::wire::{FileId, FileTime, NtStatus};

use super::client::LINK;
use super::peer::{Peer, create};
use super::stage::Stage;

/// Longer than a tick of the clock with which the host stamps files.
const TICK: Duration = Duration::from_millis(30);
/// A moment in 2001.
const LONG_AGO: FileTime = FileTime(126_300_000_000_000_000);

impl Peer {
    pub(crate) async fn set(&mut self, class: FileClass, file: FileId, data: &[u8]) -> NtStatus {
        self.set_info(InfoType::File, class.code(), file, data).await
    }

    async fn set_basic(&mut self, file: FileId, basic: Basic) -> NtStatus {
        let mut data = Vec::new();
        basic.encode(&mut data);
        self.set(FileClass::Basic, file, &data).await
    }

    async fn basic(&mut self, file: FileId) -> Basic {
        Basic::decode(&self.query_info(InfoType::File, FileClass::Basic.code(), file).await).expect("times")
    }

    /// Writes and reads a tick later, and returns the times after that.
    async fn use_later(&mut self, file: FileId) -> Basic {
        tokio::time::sleep(TICK).await;
        assert_eq!(self.write_data(file, 0, b"data").await, NtStatus::SUCCESS);
        self.read_data(file).await;
        self.basic(file).await
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn minus_one_or_a_time_freezes_a_time_until_minus_two() {
    let stage = Stage::set(Limits::default()).await;
    let mut peer = Peer::connected(&stage).await;
    let folder = peer.create(&create("d", CreateOptions::DIRECTORY_FILE)).await.expect("a folder").file_id;
    peer.close(folder).await;
    let fields: [fn(&mut Basic) -> &mut FileTime; 3] =
        [|basic| &mut basic.last_access_time, |basic| &mut basic.last_write_time, |basic| &mut basic.change_time];
    for (number, field) in fields.into_iter().enumerate() {
        let only = |time| {
            let mut basic = Basic::default();
            *field(&mut basic) = time;
            basic
        };
        for (name, asked) in [("f", FileTime::FREEZE), ("f", LONG_AGO), ("d:s", FileTime::FREEZE), ("g:s", LONG_AGO)] {
            let file = peer.opened(name).await;
            let expected = if asked == LONG_AGO { asked } else { *field(&mut peer.basic(file).await) };
            assert_eq!(peer.set_basic(file, only(asked)).await, NtStatus::SUCCESS);
            for _ in 0..2 {
                assert_eq!(*field(&mut peer.use_later(file).await), expected, "time {number} of {name} after {asked:?}");
            }
            assert_eq!(peer.set_basic(file, only(FileTime::THAW)).await, NtStatus::SUCCESS);
            assert!(*field(&mut peer.use_later(file).await) > expected, "time {number} of {name} after -2");
            assert_eq!(peer.set_basic(file, only(FileTime(FileTime::THAW.0 - 1))).await, NtStatus::INVALID_PARAMETER);
            peer.close(file).await;
        }
    }
    drop(peer);
    stage.strike().await;
}

#[tokio::test(flavor = "multi_thread")]
async fn a_frozen_change_time_holds_for_all_requests_of_its_open_and_for_no_other() {
    let stage = Stage::set(Limits::default()).await;
    let mut peer = Peer::connected(&stage).await;
    let (file, other) = (peer.opened("f").await, peer.opened("f").await);
    let frozen = peer.basic(file).await.change_time;
    tokio::time::sleep(TICK).await;
    let hide = Basic { change_time: FileTime::FREEZE, attributes: FileAttributes::HIDDEN, ..Basic::default() };
    assert_eq!(peer.set_basic(file, hide).await, NtStatus::SUCCESS);
    // The stored time covers the changes of one second.
    tokio::time::sleep(Duration::from_millis(1100)).await;
    assert_eq!(peer.rename(file, "g", false).await, NtStatus::SUCCESS);
    assert_eq!(peer.set(FileClass::EndOfFile, file, &9_u64.to_le_bytes()).await, NtStatus::SUCCESS);
    assert_eq!(peer.set(FileClass::Allocation, file, &9999_u64.to_le_bytes()).await, NtStatus::SUCCESS);
    assert_eq!(peer.basic(other).await.change_time, frozen);
    let show = Basic { attributes: FileAttributes::NORMAL, ..Basic::default() };
    assert_eq!(peer.set_basic(other, show).await, NtStatus::SUCCESS);
    assert!(peer.basic(other).await.change_time > frozen);
    let moved = peer.use_later(other).await.change_time;
    assert!(moved > frozen);
    assert_eq!(peer.use_later(file).await.change_time, moved);
    drop(peer);
    stage.strike().await;
}

#[tokio::test(flavor = "multi_thread")]
async fn some_attributes_are_not_for_folders() {
    let stage = Stage::set(Limits::default()).await;
    let mut peer = Peer::connected(&stage).await;
    let (root, stream) = (peer.opened("").await, peer.opened(":s").await);
    let only = |attributes| Basic { attributes, ..Basic::default() };
    assert_eq!(peer.set_basic(stream, only(FileAttributes::TEMPORARY)).await, NtStatus::INVALID_PARAMETER);
    assert_eq!(peer.set_basic(root, only(FileAttributes::HIDDEN | FileAttributes::OFFLINE)).await, NtStatus::SUCCESS);
    assert_eq!(peer.basic(root).await.attributes, FileAttributes::DIRECTORY | FileAttributes::OFFLINE);
    drop(peer);
    stage.strike().await;
}

#[tokio::test(flavor = "multi_thread")]
async fn each_class_checks_its_buffer() {
    let stage = Stage::set(Limits::default()).await;
    let mut peer = Peer::connected(&stage).await;
    let options = CreateOptions::NO_INTERMEDIATE_BUFFERING | CreateOptions::SYNCHRONOUS_IO_NONALERT;
    let file = peer.create(&create("f", options)).await.expect("a file").file_id;
    let (flagged, _) = encode_attributes(&[FullEa { flags: 1, name: b"A".into(), value: b"1".into() }], usize::MAX);
    for (class, data, expected) in [
        (FileClass::Basic, &[0; 39][..], NtStatus::INFO_LENGTH_MISMATCH),
        (FileClass::Disposition, &[], NtStatus::INFO_LENGTH_MISMATCH),
        (FileClass::DispositionEx, &[0x21, 0, 0, 0], NtStatus::NOT_SUPPORTED),
        (FileClass::Rename, &[0; 19], NtStatus::INFO_LENGTH_MISMATCH),
        (FileClass::Rename, &[0; 24], NtStatus::INVALID_PARAMETER),
        (FileClass::Position, &999_u64.to_le_bytes(), NtStatus::INVALID_PARAMETER),
        (FileClass::Position, &1024_u64.to_le_bytes(), NtStatus::SUCCESS),
        (FileClass::Mode, &[0x10, 0, 0, 0], NtStatus::INVALID_PARAMETER),
        (FileClass::Mode, &[0x20, 0, 0, 0], NtStatus::INVALID_PARAMETER),
        (FileClass::Mode, &[0x06, 0, 0, 0], NtStatus::SUCCESS),
        (FileClass::FullEa, &flagged, NtStatus::INVALID_EA_NAME),
        (FileClass::Standard, &[0; 24], NtStatus::INVALID_INFO_CLASS),
    ] {
        assert_eq!(peer.set(class, file, data).await, expected, "{class:?} {data:?}");
    }
    let mode = Mode::decode(&peer.query_info(InfoType::File, FileClass::Mode.code(), file).await).expect("a mode").mode;
    assert_eq!(mode, CreateOptions::NO_INTERMEDIATE_BUFFERING | CreateOptions::SEQUENTIAL_ONLY);
    for object_id_or_reservation in [29, 44] {
        assert_eq!(peer.set_info(InfoType::File, object_id_or_reservation, file, &[0; 72]).await, NtStatus::NOT_SUPPORTED);
    }
    for (allocation, size) in [(9000_u64, 10_000), (4097, 8192), (0, 0)] {
        assert_eq!(peer.set(FileClass::EndOfFile, file, &10_000_u64.to_le_bytes()).await, NtStatus::SUCCESS);
        assert_eq!(peer.set(FileClass::Allocation, file, &allocation.to_le_bytes()).await, NtStatus::SUCCESS);
        assert_eq!(std::fs::metadata(stage.folder.path().join("f")).expect("the file").len(), size);
    }
    drop(peer);
    stage.strike().await;
}

#[tokio::test(flavor = "multi_thread")]
async fn new_names_and_deletions_are_checked() {
    let stage = Stage::set(Limits::default()).await;
    let mut peer = Peer::connected(&stage).await;
    let (file, stream) = (peer.opened("f").await, peer.opened("g:s").await);
    assert_eq!(peer.set_name(LINK, stream, "link", false).await, NtStatus::INVALID_PARAMETER);
    assert_eq!(peer.rename(file, r"new\", false).await, NtStatus::OBJECT_NAME_INVALID);
    assert_eq!(peer.dispose(file).await, NtStatus::SUCCESS);
    assert_eq!(peer.rename(file, "new", false).await, NtStatus::ACCESS_DENIED);
    assert_eq!(peer.set_name(LINK, file, "new", false).await, NtStatus::ACCESS_DENIED);

    let delete_even_read_only = [0x11, 0, 0, 0];
    for (more, expected) in [(AccessMask::empty(), NtStatus::CANNOT_DELETE), (AccessMask::WRITE_ATTRIBUTES, NtStatus::SUCCESS)] {
        let (desired_access, attributes) = (AccessMask::DELETE | more, FileAttributes::READONLY);
        let fixed = peer.create(&CreateRequest { desired_access, attributes, ..create("fixed", CreateOptions::empty()) }).await;
        let fixed = fixed.expect("opened").file_id;
        assert_eq!(peer.set(FileClass::DispositionEx, fixed, &delete_even_read_only).await, expected);
        assert_eq!(peer.set(FileClass::ValidDataLength, fixed, &[0; 8]).await, NtStatus::ACCESS_DENIED);
    }
    drop(peer);
    stage.strike().await;
}
