//! Renames of streams, also from and to the unnamed one (MS-FSA 2.1.5.15.12.1).

use lease::{Caching, LeaseKey, OPLOCK_LEVEL_LEASE};
use smb::Limits;
use smb_wire::wire::create::{AccessMask, CreateDisposition, CreateOptions, CreateRequest, ShareAccess};
use smb_wire::wire::info::stream::decode_streams;
use smb_wire::wire::info::{FileClass, InfoType};
use smb_wire::wire::lease_context::{LeaseContext, LeaseFlags};
use smb_wire::wire::{Command, FileId, Header, NtStatus};

use super::client::RENAME;
use super::opening::asking;
use super::peer::{Peer, create};
use super::stage::Stage;

impl Peer {
    async fn streams(&mut self, file: FileId) -> Vec<(String, u64)> {
        let listed = decode_streams(&self.query_info(InfoType::File, FileClass::Stream.code(), file).await).expect("streams");
        listed.into_iter().map(|stream| (stream.name, stream.size)).collect()
    }

    async fn put(&mut self, name: &str, data: &[u8]) {
        let file = self.opened(name).await;
        assert_eq!(self.write_data(file, 0, data).await, NtStatus::SUCCESS);
        self.close(file).await;
    }

    async fn get(&mut self, name: &str) -> Vec<u8> {
        let file = self.opened(name).await;
        let data = self.read_data(file).await;
        self.close(file).await;
        data
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn an_open_follows_its_data_from_the_unnamed_stream_and_back() {
    let stage = Stage::set(Limits::default()).await;
    let (mut peer, mut other) = (Peer::connected(&stage).await, Peer::connected_alone(&stage).await);
    peer.put("f", b"data").await;
    let alone = CreateRequest { share_access: ShareAccess::empty(), ..create("f", CreateOptions::empty()) };
    let file = peer.create(&alone).await.expect("opened").file_id;
    assert_eq!(peer.rename(file, "::$DATA", false).await, NtStatus::SUCCESS);
    assert_eq!(peer.rename(file, ":old:$data", false).await, NtStatus::SUCCESS);
    assert_eq!(peer.write_data(file, 4, b"!").await, NtStatus::SUCCESS);
    assert_eq!(peer.streams(file).await, [("::$DATA".to_owned(), 0), (":old:$DATA".to_owned(), 5)]);
    assert_eq!(other.get("f").await, b"");
    let refused = other.create(&create("f:old", CreateOptions::empty())).await;
    assert_eq!(refused.err(), Some(NtStatus::SHARING_VIOLATION), "the share mode has moved too");

    assert_eq!(peer.rename(file, "::$DATA", false).await, NtStatus::OBJECT_NAME_COLLISION);
    assert_eq!(peer.rename(file, "::$DATA", true).await, NtStatus::SUCCESS);
    assert_eq!(peer.read_data(file).await, b"data!");
    assert_eq!(peer.streams(file).await, [("::$DATA".to_owned(), 5)]);
    peer.close(file).await;
    assert_eq!(other.get("f").await, b"data!");
    assert_eq!(stage.figures().opens, 0);
    drop((peer, other));
    stage.strike().await;
}

#[tokio::test(flavor = "multi_thread")]
async fn a_stream_replaces_only_an_empty_one_that_nobody_has_open() {
    let stage = Stage::set(Limits::default()).await;
    let mut peer = Peer::connected(&stage).await;
    for (source, target) in [("a", "a:t"), ("b:s", "b:t"), ("c:s", "c::$DATA")] {
        peer.put(source, b"data").await;
        peer.put(target, b"kept").await;
        let only_deletes = CreateRequest { desired_access: AccessMask::DELETE, ..create(source, CreateOptions::empty()) };
        let (file, new) = (peer.create(&only_deletes).await.expect("opened").file_id, &target[1..]);
        assert_eq!(peer.rename(file, new, false).await, NtStatus::OBJECT_NAME_COLLISION, "{source}");
        assert_eq!(peer.rename(file, new, true).await, NtStatus::INVALID_PARAMETER, "{source}");
        assert_eq!(peer.get(target).await, b"kept");
        let held = peer.opened(target).await;
        assert_eq!(peer.set(FileClass::EndOfFile, held, &[0; 8]).await, NtStatus::SUCCESS);
        assert_eq!(peer.rename(file, new, true).await, NtStatus::INVALID_PARAMETER, "{source}");
        peer.close(held).await;
        assert_eq!(peer.rename(file, new, true).await, NtStatus::SUCCESS, "{source}");
        assert_eq!(peer.get(target).await, b"data");
        assert_eq!(peer.get(source).await, b"");
    }
    drop(peer);
    stage.strike().await;
}

#[tokio::test(flavor = "multi_thread")]
async fn a_new_name_of_a_stream_is_checked() {
    let stage = Stage::set(Limits::default()).await;
    let mut peer = Peer::connected(&stage).await;
    let (file, stream, folder, of_folder) =
        (peer.opened("f").await, peer.opened("f:s").await, peer.opened("").await, peer.opened(":s").await);
    let long = format!(":{}", "a".repeat(256));
    for open in [file, stream] {
        for name in [":", "::", "::::", ":a:", ":a:$DATA:", r":a\b", ":a/b:$DATA", ":a*", ":a:b:c", &long] {
            assert_eq!(peer.rename(open, name, true).await, NtStatus::INVALID_PARAMETER, "{name}");
        }
        for name in [":a:$NotDATA", "::$INDEX_ALLOCATION"] {
            assert_eq!(peer.rename(open, name, true).await, NtStatus::OBJECT_TYPE_MISMATCH, "{name}");
        }
    }
    assert_eq!(peer.rename(folder, ":a:$DATA", true).await, NtStatus::OBJECT_TYPE_MISMATCH);
    assert_eq!(peer.rename(folder, ":a:$INDEX_ALLOCATION", true).await, NtStatus::INVALID_PARAMETER);
    assert_eq!(peer.rename(of_folder, "::$DATA", true).await, NtStatus::INVALID_PARAMETER);
    assert_eq!(peer.rename(of_folder, ":t", true).await, NtStatus::SUCCESS);
    let temporary = peer.create(&create("g", CreateOptions::DELETE_ON_CLOSE)).await.expect("opened").file_id;
    assert_eq!(peer.rename(temporary, ":a", true).await, NtStatus::NOT_SUPPORTED);
    drop(peer);
    stage.strike().await;
}

#[tokio::test(flavor = "multi_thread")]
async fn the_lease_on_the_unnamed_stream_breaks_when_its_data_moves() {
    let stage = Stage::set(Limits::default()).await;
    let mut peer = Peer::connected(&stage).await;
    peer.put("f", b"data").await;
    let mut request = CreateRequest { oplock_level: OPLOCK_LEVEL_LEASE, ..create("f", CreateOptions::empty()) };
    request.contexts.lease =
        Some(LeaseContext { key: LeaseKey::from_u128(1), state: Caching::R.bits(), flags: LeaseFlags::empty(), v2: None });
    let file = peer.create(&request).await.expect("opened").file_id;
    let rename = peer.name_message(RENAME, file, ":old", false);
    peer.send(&rename).await;
    let mut told = Vec::new();
    while told.len() < 2 {
        let header = Header::decode(&peer.receive().await.expect("a message")).expect("a header");
        told.extend((header.status != NtStatus::PENDING).then_some((header.command, header.status)));
    }
    // No request waits for the break of read caching, so the two messages come in either order.
    told.sort_by_key(|(command, _)| *command == Command::SetInfo);
    assert_eq!(told, [(Command::OplockBreak, NtStatus::SUCCESS), (Command::SetInfo, NtStatus::SUCCESS)]);
    drop(peer);
    stage.strike().await;
}

#[tokio::test(flavor = "multi_thread")]
async fn no_answered_write_is_lost_beside_a_rename() {
    let stage = Stage::set(Limits::default()).await;
    let (mut peer, mut other) = (Peer::connected(&stage).await, Peer::connected_alone(&stage).await);
    let (file, held) = (peer.opened("held").await, other.opened("held").await);
    assert_eq!(peer.rename(file, ":old", false).await, NtStatus::SHARING_VIOLATION);
    assert_eq!(other.write_data(held, 0, b"1").await, NtStatus::SUCCESS, "the refusal leaves no lock");
    assert_eq!(peer.write_data(file, 0, b"2").await, NtStatus::SUCCESS);
    for race in 0..40 {
        let name = format!("f{race}");
        peer.put(&name, b"old").await;
        let file = peer.opened(&name).await;
        let write = async {
            tokio::time::sleep(std::time::Duration::from_millis(race)).await;
            let open = other.create(&asking(&name, CreateDisposition::Open, CreateOptions::empty())).await.expect("opened").file_id;
            let status = other.write_data(open, 0, b"new").await;
            other.close(open).await;
            status == NtStatus::SUCCESS
        };
        let (renamed, has_written) = tokio::join!(peer.rename(file, ":s", false), write);
        peer.close(file).await;
        let seen = (peer.get(&name).await, peer.get(&format!("{name}:s")).await);
        let allowed: &[(&[u8], &[u8])] = match (renamed == NtStatus::SUCCESS, has_written) {
            (true, true) => &[(b"", b"new"), (b"new", b"old")],
            (true, false) => &[(b"", b"old")],
            (false, true) => &[(b"new", b"")],
            (false, false) => &[(b"old", b"")],
        };
        assert!(allowed.contains(&(&seen.0, &seen.1)), "race {race}: {renamed:?}, {has_written}, {seen:?}");
    }
    drop((peer, other));
    stage.strike().await;
}
