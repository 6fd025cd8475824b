//! Nodes signal to each other that their change journals have grown, so that an idle cluster reads none.
//!
//! A node keeps one call to each other member open, however many shares it has. That member answers when it has written to a journal.

use std::collections::BTreeMap;
use std::sync::atomic::{AtomicBool, Ordering};
use std::sync::{Arc, Weak};
use std::time::Duration;

use futures::future::join_all;
use lease::VolumeId;
use parking_lot::Mutex;
use rpc::NearTable;
use rpc::proto::v1 as pb;
use tenure_sdk::Admin;
use tokio::sync::{Notify, watch};
use tokio::time::{sleep, timeout};

/// How long a node keeps a call open while it writes nothing.
const SILENT_FOR: Duration = Duration::from_secs(2);
/// A member that has not answered by then may hang, and may have written before.
const ANSWER_WITHIN: Duration = Duration::from_secs(3);
/// How often a node looks for new members.
const MEMBERS_EVERY: Duration = Duration::from_secs(1);
/// How often a node reads the journals while it cannot reach a member.
const POLL_UNREACHABLE: Duration = Duration::from_millis(500);
/// How long at most a node still asks for signals after its readers have dropped their bells. It
/// needs new connections to begin again.
const FOLLOWED_UNWATCHED_FOR: Duration = Duration::from_secs(10);

/// The signals of one node.
#[derive(Debug)]
pub(crate) struct Signals {
    /// It tells this process from an earlier one of the node, whose count another node may name.
    run: u64,
    written: watch::Sender<Written>,
    bells: Mutex<BTreeMap<VolumeId, Vec<Weak<Bell>>>>,
    new_bell: Notify,
}

/// This node's writes to its journals.
#[derive(Debug, Default)]
struct Written {
    count: u64,
    /// The count after the last write for each volume.
    last: BTreeMap<VolumeId, u64>,
}

/// Says that another node may have written to its journal of one volume.
#[derive(Debug, Default)]
pub(super) struct Bell {
    has_rung: AtomicBool,
    rung: Notify,
}

impl Bell {
    fn ring(&self) {
        self.has_rung.store(true, Ordering::SeqCst);
        self.rung.notify_waiters();
    }

    /// True if it has rung since the last call.
    pub(super) fn take(&self) -> bool {
        self.has_rung.swap(false, Ordering::SeqCst)
    }

    /// Waits until it rings, unless it has rung since the last [`take`](Bell::take).
    pub(super) async fn wait(&self) {
        let rung = self.rung.notified();
        if !self.has_rung.load(Ordering::SeqCst) {
            rung.await;
        }
    }
}

impl Default for Signals {
    fn default() -> Signals {
        Signals { run: rand::random(), written: watch::Sender::default(), bells: Mutex::default(), new_bell: Notify::new() }
    }
}

impl Signals {
    /// A bell for one reader of a volume's journals.
    pub(super) fn bell(&self, volume: VolumeId) -> Arc<Bell> {
        let (bell, mut bells) = (Arc::default(), self.bells.lock());
        let of_volume = bells.entry(volume).or_default();
        of_volume.retain(|bell| bell.strong_count() > 0);
        of_volume.push(Arc::downgrade(&bell));
        self.new_bell.notify_one();
        bell
    }

    /// Notes that this node has written to its journal of a volume.
    pub(super) fn note_write(&self, volume: VolumeId) {
        self.written.send_modify(|written| {
            written.count += 1;
            written.last.insert(volume, written.count);
        });
    }

    /// Carries out `AwaitChanges`.
    pub(crate) async fn answer(&self, asked: pb::AwaitChangesRequest) -> pb::AwaitChangesResponse {
        let (mut written, is_known) = (self.written.subscribe(), asked.run == self.run);
        if is_known {
            timeout(SILENT_FOR, written.wait_for(|written| written.count > asked.count)).await.ok();
        }
        let written = written.borrow();
        let newer = written.last.iter().filter(|(_, count)| is_known && **count > asked.count);
        pb::AwaitChangesResponse { run: self.run, count: written.count, volumes: newer.map(|(volume, _)| volume.get()).collect() }
    }

    /// Rings the bells for the signals of all other members. It runs until it is dropped.
    ///
    /// A node without a bell asks for no signals, because each costs a call between two nodes.
    pub(crate) async fn follow(&self, near: &NearTable, others: &Admin) {
        loop {
            self.new_bell.notified().await;
            tokio::select! {
                () = self.follow_members(near, others) => {}
                () = self.until_without_bells() => {}
            }
        }
    }

    async fn until_without_bells(&self) {
        while self.bells.lock().values().flatten().any(|bell| bell.strong_count() > 0) {
            sleep(FOLLOWED_UNWATCHED_FOR).await;
        }
    }

    async fn follow_members(&self, near: &NearTable, others: &Admin) {
        loop {
            let members = near.other_members().await.unwrap_or_default();
            let changed = async {
                while near.other_members().await.is_none_or(|now| now == members) {
                    sleep(MEMBERS_EVERY).await;
                }
            };
            let member = || others.clone().within(ANSWER_WITHIN).keeping_connections();
            tokio::select! {
                () = changed => self.ring_all(),
                _ = join_all(members.iter().map(|(_, address)| self.follow_member(member(), address))), if !members.is_empty() => {}
            }
        }
    }

    async fn follow_member(&self, member: Admin, address: &str) {
        let mut seen = pb::AwaitChangesRequest::default();
        loop {
            if let Ok(answer) = member.await_changes(address, seen).await {
                self.heed(&answer, seen);
                seen = pb::AwaitChangesRequest { run: answer.run, count: answer.count };
            } else {
                self.ring_all();
                sleep(POLL_UNREACHABLE).await;
            }
        }
    }

    /// Takes up a member's answer to this request.
    pub(super) fn heed(&self, answer: &pb::AwaitChangesResponse, asked: pb::AwaitChangesRequest) {
        if answer.run != asked.run {
            return self.ring_all();
        }
        let bells = self.bells.lock();
        let named = answer.volumes.iter().filter_map(|volume| bells.get(&VolumeId::new(*volume)));
        named.flatten().filter_map(Weak::upgrade).for_each(|bell| bell.ring());
    }

    fn ring_all(&self) {
        self.bells.lock().values().flatten().filter_map(Weak::upgrade).for_each(|bell| bell.ring());
    }
}
