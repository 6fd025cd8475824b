//! How often the lease table is asked: the entries of its log for each operation, in the order in which clients send its requests. What could only be answered
//! with yes is not asked.

use std::ops::RangeInclusive;
use std::time::{Duration, Instant};

use lease::{Caching, CreateGuid, LeaseKey, OPLOCK_LEVEL_LEASE};
use smb::Limits;
use smb_wire::wire::FileId;
use smb_wire::wire::NtStatus;
use smb_wire::wire::create::contexts::{DurableFlags, DurableRequestV2};
use smb_wire::wire::create::{AccessMask, CreateContexts, CreateDisposition, CreateOptions, CreateRequest};
use smb_wire::wire::info::InfoType;
use smb_wire::wire::lease_context::{LeaseContext, LeaseContextV2, LeaseFlags};

use super::peer::{Peer, create};
use super::stage::{PATIENCE, Stage};

/// FileBasicInformation, FileAllInformation.
const BASIC: u8 = 4;
const ALL: u8 = 18;
/// Others write to the log now and then, as servers that renew their lives: the least of so many times is the operation's own.
const TIMES: u32 = 6;

/// A server, a client, and a number that no name had yet.
struct Counted {
    stage: Stage,
    peer: Peer,
    number: u32,
}

impl Counted {
    /// Waits until the table lets its server use files freely.
    async fn begin() -> Counted {
        let stage = Stage::set(Limits::default()).await;
        let peer = Peer::connected(&stage).await;
        let mut counted = Counted { stage, peer, number: 0 };
        let begun = Instant::now();
        loop {
            let file = counted.peer.opened("first").await;
            let before = counted.entries();
            counted.peer.write_data(file, 0, b"data").await;
            let asked = counted.entries() - before;
            counted.peer.close(file).await;
            if asked == 0 {
                return counted;
            }
            assert!(begun.elapsed() < PATIENCE, "the server asks about each write");
            tokio::time::sleep(Duration::from_millis(50)).await;
        }
    }

    /// Entries of the log so far.
    fn entries(&self) -> u64 {
        self.stage.coordinator.progress().borrow().applied.map_or(0, |applied| applied.index)
    }

    /// How many entries an operation takes that its client waits for.
    async fn of(&mut self, mut operation: impl AsyncFnMut(&mut Peer, u32)) -> u64 {
        let mut least = u64::MAX;
        for _ in 0..TIMES {
            self.number += 1;
            let before = self.entries();
            operation(&mut self.peer, self.number).await;
            least = least.min(self.entries() - before);
        }
        least
    }

    /// Repeats an operation until it takes the expected entries. Its last request shares an entry with the next operation, but not on a busy machine.
    async fn until(&mut self, expected: u64, what: &str, mut operation: impl AsyncFnMut(&mut Peer, u32)) {
        let begun = Instant::now();
        loop {
            let asked = self.of(&mut operation).await;
            if asked == expected {
                return;
            }
            assert!(begun.elapsed() < PATIENCE, "{what} takes {asked} entries");
        }
    }

    /// Repeats an operation until its number of log entries is in `expected`. Before each round, it
    /// creates the files `old NUMBER` that the operation needs.
    async fn until_with_old_files(
        &mut self,
        expected: RangeInclusive<u64>,
        what: &str,
        mut operation: impl AsyncFnMut(&mut Peer, u32),
    ) {
        let begun = Instant::now();
        loop {
            for number in self.number + 1..=self.number + TIMES {
                let file = self.peer.opened(&format!("old {number}")).await;
                self.peer.close(file).await;
            }
            let asked = self.of(&mut operation).await;
            if expected.contains(&asked) {
                return;
            }
            assert!(begun.elapsed() < PATIENCE, "{what} takes {asked} entries");
        }
    }
}

/// An open for attributes alone, as Linux and libsmbclient look at a file or set its times.
fn look(name: &str, access: AccessMask) -> CreateRequest<'static> {
    let disposition = Some(CreateDisposition::Open);
    CreateRequest { desired_access: access, disposition, ..create(name, CreateOptions::empty()) }
}

/// An open as Linux makes it: with an RWH lease.
fn leased(name: &str, key: u32) -> CreateRequest<'static> {
    let (key, state) = (LeaseKey::from_u128(key.into()), Caching::RWH.bits());
    let lease = LeaseContext { key, state, flags: LeaseFlags::empty(), v2: Some(LeaseContextV2::default()) };
    let contexts = CreateContexts { lease: Some(lease), ..CreateContexts::default() };
    let desired_access = AccessMask::FILE_GENERIC_READ | AccessMask::FILE_GENERIC_WRITE;
    CreateRequest { oplock_level: OPLOCK_LEVEL_LEASE, desired_access, contexts, ..create(name, CreateOptions::NON_DIRECTORY_FILE) }
}

async fn create_as(peer: &mut Peer, request: &CreateRequest<'_>) -> FileId {
    peer.create(request).await.expect("opened").file_id
}

/// Looks at a file.
async fn stat(peer: &mut Peer, name: &str) {
    let file = create_as(peer, &look(name, AccessMask::READ_ATTRIBUTES)).await;
    peer.query_info(InfoType::File, ALL, file).await;
    peer.close(file).await;
}

#[tokio::test(flavor = "multi_thread")]
async fn what_can_only_be_answered_with_yes_is_not_asked() {
    let mut counted = Counted::begin().await;
    let open = counted.peer.opened("open").await;
    let asked = counted.of(async |peer, _| assert_eq!(peer.write_data(open, 0, b"0123").await, NtStatus::SUCCESS)).await;
    assert_eq!(asked, 0, "write");
    let asked = counted.of(async |peer, _| assert_eq!(peer.read_data(open).await, b"0123")).await;
    assert_eq!(asked, 0, "read");
    assert_eq!(counted.of(async |peer, _| stat(peer, "open").await).await, 0, "look at attributes");
    let asked = counted.until(0, "set times", async |peer, _| {
        let file = create_as(peer, &look("open", AccessMask::WRITE_ATTRIBUTES)).await;
        assert_eq!(peer.set_info(InfoType::File, BASIC, file, &times()).await, NtStatus::SUCCESS);
        peer.close(file).await;
    });
    asked.await;
    let asked = counted.until(1, "open, read, close", async |peer, _| {
        let file = peer.opened("open").await;
        peer.read_data(file).await;
        peer.close(file).await;
    });
    asked.await;
    counted.stage.strike().await;
}

#[tokio::test(flavor = "multi_thread")]
async fn what_changes_a_folder_is_asked_as_rarely_as_can_be() {
    let mut counted = Counted::begin().await;
    let asked = counted.until(1, "create, write, close", async |peer, number| {
        // Linux: with a lease, and the times behind the data.
        let file = create_as(peer, &leased(&format!("new {number}"), number)).await;
        peer.query_info(InfoType::File, ALL, file).await;
        assert_eq!(peer.write_data(file, 0, b"0123").await, NtStatus::SUCCESS);
        assert_eq!(peer.set_info(InfoType::File, BASIC, file, &times()).await, NtStatus::SUCCESS);
        peer.close(file).await;
    });
    asked.await;
    let asked = counted.until(1, "mkdir", async |peer, number| {
        let folder = CreateRequest {
            desired_access: AccessMask::WRITE_ATTRIBUTES,
            disposition: Some(CreateDisposition::Create),
            ..create(&format!("folder {number}"), CreateOptions::DIRECTORY_FILE)
        };
        let folder = create_as(peer, &folder).await;
        peer.close(folder).await;
    });
    asked.await;
    let changing = |name: &str| look(name, AccessMask::DELETE | AccessMask::READ_ATTRIBUTES);
    let last = counted.peer.opened("renamed 0").await;
    counted.peer.close(last).await;
    let mut name = "renamed 0".to_owned();
    let asked = counted.until(2, "rename", async |peer, number| {
        let new = format!("renamed {number}");
        stat(peer, &name).await;
        let file = create_as(peer, &changing(&name)).await;
        assert_eq!(peer.rename(file, &new, false).await, NtStatus::SUCCESS);
        peer.close(file).await;
        name = new;
    });
    asked.await;
    let asked = counted.until_with_old_files(3..=4, "unlink, of which one entry may follow the answer", async |peer, number| {
        let name = format!("old {number}");
        stat(peer, &name).await;
        let file = create_as(peer, &changing(&name)).await;
        assert_eq!(peer.dispose(file).await, NtStatus::SUCCESS);
        peer.close(file).await;
    });
    asked.await;
    let what = "delete when it is closed, of which one entry may follow the answer";
    let asked = counted.until_with_old_files(2..=3, what, async |peer, number| {
        // libsmbclient
        let options = CreateOptions::DELETE_ON_CLOSE;
        let request = CreateRequest { options, ..changing(&format!("old {number}")) };
        let file = create_as(peer, &request).await;
        peer.close(file).await;
    });
    asked.await;
    counted.stage.strike().await;
}

/// All times as they are, and the file "normal".
fn times() -> [u8; 40] {
    let mut basic = [0; 40];
    basic[32] = 0x80;
    basic
}

/// Windows: an open that outlives its connection is looked at before it is read, and its CREATE may be repeated until then.
#[tokio::test(flavor = "multi_thread")]
async fn a_durable_open_is_used_without_a_word() {
    let mut counted = Counted::begin().await;
    let durable = |number: u32| {
        let durable =
            DurableRequestV2 { timeout: 0, flags: DurableFlags::empty(), create_guid: CreateGuid::from_u128(number.into()) };
        let request = leased("durable", number);
        CreateRequest { contexts: CreateContexts { durable_v2: Some(durable), ..request.contexts.clone() }, ..request }
    };
    let asked = counted.until(1, "open, look, read, close", async |peer, number| {
        let file = create_as(peer, &durable(number)).await;
        peer.query_info(InfoType::File, ALL, file).await;
        peer.read_data(file).await;
        peer.close(file).await;
    });
    asked.await;
    counted.stage.strike().await;
}
