//! What a client hears first: that it has something, or that it is to give it up. And what is left of a CREATE that it cancels.

use std::fs::File;
use std::time::Duration;

use lease::{Caching, CreateGuid, LeaseKey, OPLOCK_LEVEL_LEASE, OplockLevel};
use raft::Consistency;
use rustix::fs::{FlockOperation, flock};
use smb::Limits;
use smb_wire::wire::create::contexts::{DurableFlags, DurableRequestV2};
use smb_wire::wire::create::{CreateDisposition, CreateOptions, CreateRequest, CreateResponse, ShareAccess};
use smb_wire::wire::lease_context::{LeaseContext, LeaseFlags};
use smb_wire::wire::{Command, Header, NtStatus};
use tokio::runtime::Builder;
use tokio::time::timeout;

use super::peer::{Peer, create};
use super::stage::Stage;

/// How often a CREATE is cancelled while it is being granted.
const RACES: u128 = 40;

impl Peer {
    /// Sends a CREATE and does not wait for what comes of it.
    async fn begin_create(&mut self, request: &CreateRequest<'_>) {
        let mut message = self.message(Command::Create);
        request.encode(&mut message);
        self.send(&message).await;
    }

    /// The next message: of what it is, and its status.
    async fn hears(&mut self) -> (Command, NtStatus, Vec<u8>) {
        let message = self.receive().await.expect("the connection goes on");
        let header = Header::decode(&message).expect("a header");
        (header.command, header.status, message)
    }
}

fn batch(name: &str) -> CreateRequest<'static> {
    CreateRequest { oplock_level: OplockLevel::Batch.to_byte(), ..create(name, CreateOptions::empty()) }
}

fn leased(name: &str) -> CreateRequest<'static> {
    let lease = LeaseContext { key: LeaseKey::from_u128(1), state: Caching::RWH.bits(), flags: LeaseFlags::empty(), v2: None };
    let mut request = CreateRequest { oplock_level: OPLOCK_LEVEL_LEASE, ..create(name, CreateOptions::empty()) };
    request.contexts.lease = Some(lease);
    request
}

/// Who does not know yet that it caches a file can not give that up, however long the host takes to open it.
#[tokio::test(flavor = "multi_thread")]
async fn a_client_hears_what_it_has_before_it_is_to_give_it_up() {
    let stage = Stage::set(Limits::default()).await;
    let (mut one, mut other) = (Peer::connected(&stage).await, Peer::connected(&stage).await);
    let path = stage.folder.path().join("f");
    for asks in [batch, leased] {
        std::fs::write(&path, b"old").expect("a file");
        // Whoever sets attributes, as one does who empties a file, waits for this lock for a moment.
        let host = File::open(&path).expect("the file");
        flock(&host, FlockOperation::LockExclusive).expect("a lock");
        one.begin_create(&CreateRequest { disposition: Some(CreateDisposition::Overwrite), ..asks("f") }).await;
        while std::fs::metadata(&path).expect("the file").len() > 0 {
            tokio::task::yield_now().await;
        }
        other.begin_create(&create("f", CreateOptions::empty())).await;
        assert_eq!(other.hears().await.1, NtStatus::PENDING);
        // Longer than a break waits for a CREATE that may itself be waiting for it.
        let early = timeout(Duration::from_millis(80), one.hears()).await;
        assert!(early.is_err(), "it hears of {early:?} first");
        flock(&host, FlockOperation::Unlock).expect("unlocked");
        let (command, status, answer) = one.hears().await;
        assert_eq!((command, status), (Command::Create, NtStatus::SUCCESS));
        assert_eq!(one.hears().await.0, Command::OplockBreak);
        one.close(CreateResponse::decode(&answer).expect("a response").file_id).await;
        let (_, status, answer) = other.hears().await;
        assert_eq!(status, NtStatus::SUCCESS);
        other.close(CreateResponse::decode(&answer).expect("a response").file_id).await;
    }
    drop((one, other));
    stage.strike().await;
}

/// Either it has the file, or nobody is kept from it.
#[tokio::test(flavor = "multi_thread")]
async fn a_create_that_is_cancelled_while_it_is_granted_leaves_nothing_that_nobody_can_close() {
    let stage = Stage::set(Limits::default()).await;
    let (mut one, mut other) = (Peer::connected(&stage).await, Peer::connected(&stage).await);
    let alone = CreateRequest { share_access: ShareAccess::empty(), ..batch("f") };
    for race in 0..RACES {
        let held = one.create(&alone).await.expect("opened");
        let mut durable = alone.clone();
        let create_guid = CreateGuid::from_u128(race + 1);
        durable.contexts.durable_v2 = Some(DurableRequestV2 { timeout: 0, flags: DurableFlags::empty(), create_guid });
        assert_eq!(other.create(&durable).await.err(), Some(NtStatus::PENDING));
        let ((), status) = tokio::join!(one.close(held.file_id), async {
            for _ in 0..race * 10 {
                tokio::task::yield_now().await;
            }
            other.cancel().await
        });
        assert!([NtStatus::SUCCESS, NtStatus::CANCELLED].contains(&status), "{status}");
        if status == NtStatus::SUCCESS {
            // It closes what it has with its session.
            other = Peer::connected(&stage).await;
        }
        let again = match one.create(&alone).await {
            // The server has not yet seen that the other client's connection has ended.
            Err(NtStatus::PENDING) if status == NtStatus::SUCCESS => match one.hears().await {
                (_, NtStatus::SUCCESS, answer) => Ok(CreateResponse::decode(&answer).expect("a response")),
                (_, refusal, _) => Err(refusal),
            },
            again => again,
        };
        one.close(again.unwrap_or_else(|why| panic!("race {race}, {status}: {why}")).file_id).await;
    }
    drop((one, other));
    stage.strike().await;
}

/// How many opens a file has in the table.
async fn opens_of(stage: &Stage, name: &'static str) -> usize {
    let found = stage.coordinator.look(Consistency::Stale, |view| view.files_named(name, 1)).await.expect("the node runs");
    let info =
        stage.coordinator.read(Consistency::Stale, move |table| table.file_info(found.first()?)).await.expect("the node runs");
    info.map_or(0, |info| info.opens.len())
}

/// A host that is busy for longer than a client may take to answer a break: the table gives the lease away before the client has heard of it.
#[test]
fn a_client_never_hears_that_it_has_what_others_were_given_meanwhile() {
    // With one thread for what the host takes long for, the test decides how long that is.
    let runtime = Builder::new_multi_thread().worker_threads(2).max_blocking_threads(1).enable_all().build().expect("a runtime");
    runtime.block_on(async {
        let stage = Stage::set(Limits::default()).await;
        for asks in [batch, leased] {
            let (mut first, mut one) = (Peer::connected_alone(&stage).await, Peer::connected(&stage).await);
            // A second connection of the same client, which is told of a lease on the first.
            let mut other = Peer::connected(&stage).await;
            first.create(&batch("f")).await.expect("opened");
            one.begin_create(&asks("f")).await;
            assert_eq!(one.hears().await.1, NtStatus::PENDING);
            other.begin_create(&create("f", CreateOptions::empty())).await;
            assert_eq!(other.hears().await.1, NtStatus::PENDING);
            let (done, busy) = std::sync::mpsc::channel::<()>();
            let host = tokio::task::spawn_blocking(move || busy.recv());
            // Both are let in, one after the other: the second when the first has not answered a break in time.
            drop(first);
            while opens_of(&stage, "f").await < 2 {
                tokio::time::sleep(Duration::from_millis(5)).await;
            }
            drop(done);
            host.await.expect("the host goes on").expect_err("nothing is said");
            // Its connection ends. Only if the host was done before the server had heard that the time was over, it is told, and corrected at once.
            if one.receive().await.is_some() {
                assert_eq!(one.hears().await.0, Command::OplockBreak, "it goes on believing that it caches the file");
            }
            let (_, status, answer) = other.hears().await;
            assert_eq!(status, NtStatus::SUCCESS);
            other.close(CreateResponse::decode(&answer).expect("a response").file_id).await;
        }
        stage.strike().await;
    });
}
