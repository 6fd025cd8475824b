//! What a CREATE leaves behind that fails, and what others see of one that succeeds.

use std::fs::File;
use std::time::{Duration, Instant};

use lease::{Caching, CreateGuid, LeaseKey, OPLOCK_LEVEL_LEASE, VolumeId};
use rustix::fs::{FlockOperation, flock};
use smb::Limits;
use smb_wire::wire::change_notify::ChangeAction;
use smb_wire::wire::create::contexts::{DurableFlags, DurableRequestV2};
use smb_wire::wire::create::{
    AccessMask, CreateAction, CreateContexts, CreateDisposition, CreateOptions, CreateRequest, CreateResponse, ShareAccess,
};
use smb_wire::wire::lease_context::{LeaseContext, LeaseFlags};
use smb_wire::wire::tree_connect::{TreeConnectFlags, TreeConnectRequest};
use smb_wire::wire::{Command, NtStatus};
use storage::{Extra, SmbPath, Volume};
use tokio::time::timeout;

use super::peer::{FLAGS_AT, Peer, create};
use super::stage::{ALWAYS, PATIENCE, Stage};

/// SMB2_FLAGS_REPLAY_OPERATION, in the last byte of the flags.
const REPLAY: u8 = 0x20;

/// More than any file can have.
const TOO_MUCH: u64 = 1 << 62;
/// How long a client may wait for news that it is owed, on a machine that does much else.
const NEWS_WITHIN: Duration = Duration::from_secs(2);
/// How often two clients race.
const RACES: usize = 300;

fn existing(name: &str) -> CreateRequest<'static> {
    CreateRequest { disposition: Some(CreateDisposition::Open), ..create(name, CreateOptions::empty()) }
}

#[tokio::test(flavor = "multi_thread")]
async fn a_create_that_fails_leaves_nothing() {
    let stage = Stage::set(Limits::default()).await;
    let mut peer = Peer::connected(&stage).await;
    for options in [CreateOptions::empty(), CreateOptions::DELETE_ON_CLOSE] {
        for name in ["f", "f:s"] {
            let mut large = create(name, options);
            large.contexts.allocation_size = Some(TOO_MUCH);
            assert_eq!(peer.create(&large).await.err(), Some(NtStatus::DISK_FULL), "{name}");
            assert_eq!(peer.create(&existing("f")).await.err(), Some(NtStatus::OBJECT_NAME_NOT_FOUND), "{name} {options:?}");
        }
    }
    // Nobody owes its deletion, and the name is free.
    let made = peer.create(&create("f", CreateOptions::DELETE_ON_CLOSE)).await.expect("a new file");
    peer.close(made.file_id).await;
    drop(peer);
    stage.empty().await;
    stage.strike().await;
}

#[tokio::test(flavor = "multi_thread")]
async fn a_refused_create_leaves_the_file_to_who_has_it_open() {
    let stage = Stage::set(Limits::default()).await;
    let (mut one, mut other) = (Peer::connected(&stage).await, Peer::connected(&stage).await);
    for race in 0..RACES {
        let name = format!("f{race}");
        let alone = CreateRequest { share_access: ShareAccess::empty(), ..create(&name, CreateOptions::empty()) };
        let there = CreateRequest { disposition: Some(CreateDisposition::Open), ..alone.clone() };
        let finding = async {
            loop {
                match other.create(&there).await {
                    Err(NtStatus::OBJECT_NAME_NOT_FOUND) => {}
                    found => break found,
                }
            }
        };
        let (made, found) = tokio::join!(one.create(&alone), finding);
        assert!(made.is_ok() != found.is_ok(), "one of them has it alone: {:?}, {:?}", made.err(), found.err());
        assert!(stage.folder.path().join(&name).exists(), "what one has open is gone, in race {race}");
        match (made, found) {
            (Ok(made), _) => one.close(made.file_id).await,
            (_, Ok(found)) => other.close(found.file_id).await,
            (Err(_), Err(_)) => {}
        }
    }
    drop((one, other));
    stage.strike().await;
}

#[tokio::test(flavor = "multi_thread")]
async fn who_opens_a_file_while_it_is_emptied_caches_nothing_of_it() {
    let stage = Stage::set(Limits::default()).await;
    let (mut one, mut other) = (Peer::connected(&stage).await, Peer::connected_alone(&stage).await);
    let path = stage.folder.path().join("f");
    let begun = Instant::now();
    for key in 1.. {
        assert!(begun.elapsed() < PATIENCE, "nobody is told");
        std::fs::write(&path, b"old").expect("a file");
        // Whoever sets attributes waits for this lock for a moment.
        let host = File::open(&path).expect("the file");
        flock(&host, FlockOperation::LockExclusive).expect("a lock");
        let overwrite = CreateRequest { disposition: Some(CreateDisposition::Overwrite), ..create("f", CreateOptions::empty()) };
        let mut reads = CreateRequest { oplock_level: OPLOCK_LEVEL_LEASE, desired_access: AccessMask::READ_DATA, ..existing("f") };
        let key = LeaseKey::from_u128(key);
        let lease = LeaseContext { key, state: Caching::R.bits(), flags: LeaseFlags::empty(), v2: None };
        reads.contexts = CreateContexts { lease: Some(lease), ..CreateContexts::default() };
        let reading = async {
            while std::fs::metadata(&path).expect("the file").len() > 0 {
                tokio::task::yield_now().await;
            }
            let read = other.create(&reads).await.expect("opened");
            flock(&host, FlockOperation::Unlock).expect("unlocked");
            read
        };
        let (emptied, read) = tokio::join!(one.create(&overwrite), reading);
        one.close(emptied.expect("opened").file_id).await;
        // Nobody waits for this news, so it may come after the answers.
        let told = async { while !other.told_before(Command::Echo).await.contains(&Command::OplockBreak) {} };
        let is_told = timeout(NEWS_WITHIN, told).await.is_ok();
        other.close(read.file_id).await;
        if is_told {
            break;
        }
    }
    drop((one, other));
    stage.strike().await;
}

#[tokio::test(flavor = "multi_thread")]
async fn who_watches_a_folder_hears_of_the_file_that_a_stream_brings_with_it() {
    let stage = Stage::set(Limits::default()).await;
    let (mut watcher, mut peer) = (Peer::connected(&stage).await, Peer::connected(&stage).await);
    watcher.open_directory().await;
    assert_eq!(watcher.ask(Command::ChangeNotify).await.0, NtStatus::PENDING);
    let stream = peer.create(&create("new:s", CreateOptions::empty())).await.expect("a new stream");
    let added = (ChangeAction::Added, "new".to_owned());
    assert_eq!(watcher.changes().await.first(), Some(&added));
    peer.close(stream.file_id).await;
    drop((watcher, peer));
    stage.strike().await;
}

/// On a share that is continuously available a CREATE is repeated at another node if the first was lost, and finds the file that the first made.
#[tokio::test(flavor = "multi_thread")]
async fn a_file_was_made_by_who_says_so_again() {
    let stage = Stage::set(Limits::default()).await;
    let mut peer = Peer::connected(&stage).await;
    let mut connect = peer.message(Command::TreeConnect);
    TreeConnectRequest { flags: TreeConnectFlags::empty(), path: format!(r"\\server\{ALWAYS}") }.encode(&mut connect);
    assert_eq!(peer.exchange(&connect).await.expect("an answer").0, NtStatus::SUCCESS);
    let volume = Volume::open(stage.folder.path(), VolumeId::new(1)).expect("the folder");
    for (guid, expected) in [(5, Ok(CreateAction::Created)), (6, Err(NtStatus::OBJECT_NAME_COLLISION))] {
        let name = format!("f{guid}");
        std::fs::write(stage.folder.path().join(&name), "").expect("a file");
        let left = volume.open_existing(&SmbPath::parse(&name).expect("a path")).expect("it is there");
        left.set_extra(Extra::Maker, &CreateGuid::from_u128(5).to_bytes()).expect("kept");
        let create_guid = CreateGuid::from_u128(guid);
        let mut request = CreateRequest { disposition: Some(CreateDisposition::Create), ..create(&name, CreateOptions::empty()) };
        request.contexts.durable_v2 = Some(DurableRequestV2 { timeout: 0, flags: DurableFlags::PERSISTENT, create_guid });
        let mut message = peer.message(Command::Create);
        request.encode(&mut message);
        message[FLAGS_AT + 3] |= REPLAY;
        let (status, answer) = peer.exchange(&message).await.expect("an answer");
        let made =
            if status == NtStatus::SUCCESS { Ok(CreateResponse::decode(&answer).expect("a response").action) } else { Err(status) };
        assert_eq!(made, expected, "{name}");
        assert_eq!(left.extra(Extra::Maker).expect("read").is_empty(), made.is_ok(), "it is granted");
    }
    drop(peer);
    stage.strike().await;
}
