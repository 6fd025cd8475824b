//! Compounds, copies on the server, streams.

use lease::{Caching, LeaseKey, OPLOCK_LEVEL_LEASE};
use raft::Consistency;
use smb::{Limits, Refusal};
use smb_wire::wire::change_notify::ChangeAction;
use smb_wire::wire::close::{CloseFlags, CloseRequest};
use smb_wire::wire::create::{AccessMask, CreateContexts, CreateDisposition, CreateOptions, CreateRequest, FileAttributes};
use smb_wire::wire::flush::FlushRequest;
use smb_wire::wire::frame::{elements, link};
use smb_wire::wire::ioctl::{Chunk, CopyRequest, CopyResponse, codes};
use smb_wire::wire::lease_context::{LeaseContext, LeaseFlags};
use smb_wire::wire::{Command, FileId, NtStatus};

use super::client::{LINK, RENAME};
use super::peer::{FLAGS_AT, Peer, RELATED, create};
use super::stage::Stage;

#[tokio::test(flavor = "multi_thread")]
async fn what_is_related_to_a_request_is_about_its_open() {
    let stage = Stage::set(Limits::default()).await;
    let mut peer = Peer::connected(&stage).await;
    let file_id = peer.opened("file").await;
    let mut flush = peer.message(Command::Flush);
    FlushRequest { file_id }.encode(&mut flush);
    let mut close = peer.message(Command::Close);
    close[FLAGS_AT] |= RELATED;
    CloseRequest { flags: CloseFlags::empty(), file_id: FileId::RELATED }.encode(&mut close);
    let mut messages = [flush, close];
    link(&mut messages);
    let message = messages.concat();
    peer.send(&message).await;
    let answer = peer.receive().await.expect("an answer");
    let answered: Vec<_> = elements(&answer).map(|element| element.expect("an element").0).map(|header| header.status).collect();
    assert_eq!(answered, [NtStatus::SUCCESS, NtStatus::SUCCESS]);
    drop(peer);
    stage.strike().await;
}

#[tokio::test(flavor = "multi_thread")]
async fn files_are_copied_without_going_to_the_client() {
    let stage = Stage::set(Limits::default()).await;
    let mut peer = Peer::connected(&stage).await;
    let (from, to) = (peer.opened("from").await, peer.opened("to:stream").await);
    assert_eq!(peer.write_data(from, 0, b"0123456789").await, NtStatus::SUCCESS);
    let chunk = |source_offset, target_offset, length| Chunk { source_offset, target_offset, length };
    let done = |chunks, total_bytes| Some(CopyResponse { chunks, chunk_bytes: 0, total_bytes });
    let copied = peer.copy(from, to, vec![chunk(0, 0, 4), chunk(4, 4, 2), chunk(0, 8, 1)]).await;
    assert_eq!(copied, (NtStatus::SUCCESS, done(3, 7)));
    assert_eq!(peer.read_data(to).await, b"012345\0\x000");
    // What lies beyond the end of the source is not copied, what lies before it is.
    let copied = peer.copy(from, to, vec![chunk(8, 0, 2), chunk(10, 2, 1)]).await;
    assert_eq!(copied, (NtStatus::INVALID_VIEW_SIZE, done(1, 2)));
    // Within one file, over itself.
    assert_eq!(peer.copy(from, from, vec![chunk(0, 2, 8)]).await, (NtStatus::SUCCESS, done(1, 8)));
    assert_eq!(peer.read_data(from).await, b"0101234567");
    // Whoever asks for more than there is at once learns how much that is.
    let limits = CopyResponse { chunks: 256, chunk_bytes: 1 << 20, total_bytes: 16 << 20 };
    assert_eq!(peer.copy(from, to, vec![chunk(0, 0, u32::MAX)]).await, (NtStatus::INVALID_PARAMETER, Some(limits)));
    peer.close(from).await;
    let mut input = Vec::new();
    let source = smb_wire::wire::ioctl::ResumeKey { file_id: from, rest: 0 };
    CopyRequest { source, chunks: vec![chunk(0, 0, 1)] }.encode(&mut input);
    let (status, _) = peer.control(codes::SRV_COPYCHUNK, to, &input, CopyResponse::LENGTH).await;
    assert_eq!(status, NtStatus::OBJECT_NAME_NOT_FOUND, "its source is closed");
    drop(peer);
    stage.strike().await;
}

#[tokio::test(flavor = "multi_thread")]
async fn a_stream_gets_another_name_while_it_is_open() {
    let stage = Stage::set(Limits::default()).await;
    let mut peer = Peer::connected(&stage).await;
    let one = peer.opened("file:one").await;
    assert_eq!(peer.write_data(one, 0, b"1").await, NtStatus::SUCCESS);
    let two = peer.opened("file:two").await;
    peer.close(two).await;
    assert_eq!(peer.rename(one, ":two", false).await, NtStatus::OBJECT_NAME_COLLISION);
    assert_eq!(peer.rename(one, ":two:$DATA", true).await, NtStatus::SUCCESS);
    assert_eq!(peer.rename(one, "file:three", true).await, NtStatus::SHARING_VIOLATION, "it has no place but its file");
    assert_eq!(peer.rename(one, ":a:b", true).await, NtStatus::OBJECT_TYPE_MISMATCH);
    let again = peer.opened("file:TWO").await;
    assert_eq!(peer.read_data(again).await, b"1");
    let existing = CreateRequest { disposition: Some(CreateDisposition::Open), ..create("file:one", CreateOptions::empty()) };
    assert_eq!(peer.create(&existing).await.err(), Some(NtStatus::OBJECT_NAME_NOT_FOUND));
    drop(peer);
    stage.strike().await;
}

#[tokio::test(flavor = "multi_thread")]
async fn who_overwrites_a_file_overwrites_its_streams() {
    let stage = Stage::set(Limits::default()).await;
    let mut peer = Peer::connected(&stage).await;
    let stream = peer.opened("file:s").await;
    peer.close(stream).await;
    let overwrite =
        |name| CreateRequest { disposition: Some(CreateDisposition::Overwrite), ..create(name, CreateOptions::empty()) };
    let open = |name| CreateRequest { disposition: Some(CreateDisposition::Open), ..create(name, CreateOptions::empty()) };
    let temporary = CreateRequest { attributes: FileAttributes::TEMPORARY, ..overwrite("file") };
    peer.create(&temporary).await.expect("overwritten");
    let stream = peer.opened("file:s").await;
    peer.close(stream).await;
    peer.create(&overwrite("file:s")).await.expect("overwritten");
    peer.create(&open("file:s")).await.expect("a stream is not its file");
    let kept = peer.create(&open("file")).await.expect("opened").attributes;
    assert!(kept.contains(FileAttributes::TEMPORARY), "a file is not its stream: {kept:?}");
    peer.create(&overwrite("file")).await.expect("overwritten");
    assert_eq!(peer.create(&open("file:s")).await.err(), Some(NtStatus::OBJECT_NAME_NOT_FOUND));
    drop(peer);
    stage.strike().await;
}

/// A file may be called by several names, and have it open who knows another than the one that is deleted.
#[tokio::test(flavor = "multi_thread")]
async fn of_several_names_the_one_that_was_meant_is_deleted() {
    let stage = Stage::set(Limits::default()).await;
    let (mut peer, mut reader) = (Peer::connected(&stage).await, Peer::connected(&stage).await);
    let names = || {
        let entries = std::fs::read_dir(stage.folder.path()).expect("a folder").map(|entry| entry.expect("an entry").file_name());
        let mut names: Vec<_> = entries.filter_map(|name| name.into_string().ok()).filter(|name| !name.starts_with('.')).collect();
        names.sort();
        names
    };
    let reads = reader.opened("a").await;
    let file = peer.opened("a").await;
    for name in ["b", "c"] {
        assert_eq!(peer.set_name(LINK, file, name, false).await, NtStatus::SUCCESS);
    }
    peer.close(file).await;
    let marked = peer.opened("b").await;
    assert_eq!(peer.dispose(marked).await, NtStatus::SUCCESS);
    peer.close(marked).await;
    assert_eq!(names(), ["a", "c"]);
    let on_close = peer.create(&create("c", CreateOptions::DELETE_ON_CLOSE)).await.expect("opened").file_id;
    peer.close(on_close).await;
    assert_eq!(names(), ["a"]);
    reader.close(reads).await;
    assert_eq!(names(), ["a"], "nobody wanted it gone");
    drop((peer, reader));
    stage.strike().await;
}

/// What the table calls a file is where it is looked for later.
#[tokio::test(flavor = "multi_thread")]
async fn a_rename_that_the_host_refuses_is_none_in_the_table() {
    let stage = Stage::set(Limits::default()).await;
    let mut peer = Peer::connected(&stage).await;
    let directory = peer.create(&create("d", CreateOptions::DIRECTORY_FILE)).await.expect("made").file_id;
    std::fs::create_dir(stage.folder.path().join("d").join("e")).expect("a directory");
    assert_ne!(peer.rename(directory, "d\\e\\f", false).await, NtStatus::SUCCESS, "it would lie in itself");
    let called = stage.coordinator.look(Consistency::Stale, |view| ["d", "d\\e\\f"].map(|name| view.files_named(name, 9).len()));
    assert_eq!(called.await, Ok([1, 0]));
    drop(peer);
    stage.strike().await;
}

#[tokio::test(flavor = "multi_thread")]
async fn an_open_is_what_was_asked_for() {
    let stage = Stage::set(Limits::default()).await;
    let mut peer = Peer::connected(&stage).await;
    // How much room a directory takes is not the client's to say.
    let mut directory = create("directory", CreateOptions::DIRECTORY_FILE);
    directory.contexts.allocation_size = Some(1 << 30);
    assert_eq!(peer.create(&directory).await.expect("made").allocation_size, 0);
    let stream = create("directory::$DATA", CreateOptions::DIRECTORY_FILE);
    assert_eq!(peer.create(&stream).await.err(), Some(NtStatus::NOT_A_DIRECTORY));
    // One number for a file, by whichever of its streams it is opened and over whichever way it is told.
    let mut file = create("directory/file", CreateOptions::empty());
    file.contexts.on_disk_id = true;
    let whole = peer.create(&file).await.expect("opened").contexts.on_disk_id.expect("a number");
    file.name.push_str(":stream");
    let part = peer.create(&file).await.expect("opened").contexts.on_disk_id.expect("a number");
    assert_eq!(whole, part);
    // Who may only append writes where it says.
    let appends = CreateRequest { desired_access: AccessMask::APPEND_DATA, ..create("directory\\file", CreateOptions::empty()) };
    let appends = peer.create(&appends).await.expect("opened").file_id;
    for (offset, data) in [(0, &b"ab"[..]), (0, b"c"), (u64::MAX, b"d")] {
        assert_eq!(peer.write_data(appends, offset, data).await, NtStatus::SUCCESS);
    }
    let reads = peer.opened("directory\\file").await;
    assert_eq!(peer.read_data(reads).await, b"cbd");
    drop(peer);
    stage.strike().await;
}

#[tokio::test(flavor = "multi_thread")]
async fn what_two_append_at_once_is_there_twice() {
    const TIMES: usize = 200;
    let stage = Stage::set(Limits::default()).await;
    let (mut one, mut other) = (Peer::connected(&stage).await, Peer::connected(&stage).await);
    let appends = CreateRequest { desired_access: AccessMask::APPEND_DATA, ..create("log", CreateOptions::empty()) };
    let (at_one, at_other) = (one.create(&appends).await.expect("opened"), other.create(&appends).await.expect("opened"));
    for _ in 0..TIMES {
        let written = tokio::join!(
            one.write_data(at_one.file_id, u64::MAX, b"one\n"),
            other.write_data(at_other.file_id, u64::MAX, b"other\n")
        );
        assert_eq!(written, (NtStatus::SUCCESS, NtStatus::SUCCESS));
    }
    let log = std::fs::read_to_string(stage.folder.path().join("log")).expect("text");
    let count = |text| log.lines().filter(|line| *line == text).count();
    assert_eq!((count("one"), count("other")), (TIMES, TIMES));
    drop((one, other));
    stage.strike().await;
}

#[tokio::test(flavor = "multi_thread")]
async fn who_watches_a_folder_hears_that_a_part_of_a_file_is_zeroed() {
    const LENGTH: u64 = 40 << 20;
    let stage = Stage::set(Limits::default()).await;
    let (mut watcher, mut peer) = (Peer::connected(&stage).await, Peer::connected(&stage).await);
    std::fs::write(stage.folder.path().join("f"), vec![7; usize::try_from(LENGTH).expect("small")]).expect("a file");
    let file = peer.opened("f").await;
    watcher.open_directory().await;
    assert_eq!(watcher.ask(Command::ChangeNotify).await.0, NtStatus::PENDING);
    let range = [1_u64.to_le_bytes(), (LENGTH - 1).to_le_bytes()].concat();
    assert_eq!(peer.control(codes::SET_ZERO_DATA, file, &range, 0).await.0, NtStatus::SUCCESS);
    assert_eq!(watcher.changes().await, [(ChangeAction::Modified, "f".to_owned())]);
    let data = std::fs::read(stage.folder.path().join("f")).expect("the file");
    assert_eq!(data.len() as u64, LENGTH);
    assert_eq!((data.first(), data.last(), data.iter().filter(|byte| **byte != 0).count()), (Some(&7), Some(&7), 2));
    drop((watcher, peer));
    stage.strike().await;
}

#[tokio::test(flavor = "multi_thread")]
async fn requests_that_wait_without_a_word_are_counted_too() {
    let stage = Stage::set(Limits { waiting_max: 1, ..Limits::default() }).await;
    let (mut holder, mut peer) = (Peer::connected(&stage).await, Peer::connected(&stage).await);
    let mut files = Vec::new();
    for (key, name) in [(1, "a"), (2, "b")] {
        let key = LeaseKey::from_u128(key);
        let lease = Some(LeaseContext { key, state: Caching::RH.bits(), flags: LeaseFlags::empty(), v2: None });
        let contexts = CreateContexts { lease, ..CreateContexts::default() };
        let held = CreateRequest { oplock_level: OPLOCK_LEVEL_LEASE, contexts, ..create(name, CreateOptions::empty()) };
        holder.create(&held).await.expect("opened");
        files.push(peer.opened(name).await);
    }
    // Each waits for the holder, who answers nothing.
    let first = peer.name_message(RENAME, files[0], "c", false);
    peer.send(&first).await;
    assert_eq!(peer.rename(files[1], "d", false).await, NtStatus::INSUFFICIENT_RESOURCES);
    assert_eq!(stage.figures().refused[&Refusal::Waiting], 1);
    drop((holder, peer));
    stage.strike().await;
}
