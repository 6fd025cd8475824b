//! Locks that clients wait for. NFS has no request that waits: a refused client asks again once the server has called it (RFC 8881, 9.6, 20.11).
//!
//! The node queues such a lock in the table under a stand-in owner, so that waiters of both protocols get a lock in turn. The stand-in holds
//! the lock until the client asks again, or for [`CLAIM_WITHIN`]. The program may have stopped waiting, and the client does not say so.
//!
//! Linux 6.12 takes a new owner for each try of a program, so a program that waits with a timeout
//! fills the queue with abandoned waits. If each held the lock in turn, nobody would ever get it.
//! So the node offers a lock to all owners of the client, if its waiter ignores the first callback.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;
use std::time::{Duration, Instant};

use files::budget::Kept;
use files::posix::Inode;
use files::{Origin, Protocol, Request};
use identity::Token;
use lease::{ByteRange, FileKey, NfsOwner, RangeLock};
use tokio::time::sleep;
use tokio_util::sync::CancellationToken;

use crate::callback::Callback;
use crate::client::Client;
use crate::handle::FileHandle;
use crate::life::Life;
use crate::state::OpenKey;
use crate::status::Status;

const CLAIM_WITHIN: Duration = Duration::from_secs(2);
/// How often the node calls the client in that time. A call is lost if it overtakes the refusal.
const CALLS: u32 = 4;
/// How often the node looks at a lock that it cannot queue.
const POLL_EVERY: Duration = Duration::from_millis(100);
/// Linux asks again every 30 s.
const ASKED_AGAIN_WITHIN: Duration = Duration::from_secs(75);
const WAITS_MAX: usize = 256;
/// This bit marks a stand-in. The hash of a real owner has 56 bits.
const STAND_IN: u64 = 1 << 63;

/// The file, the hash of the owner, and the lock's offset, length and kind.
pub(crate) type WaitKey = (FileKey, u64, u64, u64, bool);

pub(crate) fn wait_key(file: FileKey, owner: u64, lock: RangeLock) -> WaitKey {
    (file, owner, lock.range.offset, lock.range.length, lock.exclusive)
}

/// True for an owner that a node has made up for a waiting client.
pub(crate) fn is_stand_in(owner: NfsOwner) -> bool {
    owner.client.is_of_nfs4() && u128::from_be_bytes(owner.owner.to_bytes()) >> 63 == 1
}

#[derive(Debug)]
struct Wait {
    stand_in: NfsOwner,
    open: OpenKey,
    is_granted: bool,
    /// Any owner of the client may claim the granted lock.
    is_offered: bool,
    asked: Instant,
    cancel: CancellationToken,
    /// Takes the wait out of the table's queue. Unlike after `cancel`, the node then calls the owner back.
    dequeue: CancellationToken,
    /// Its task has ended.
    ended: CancellationToken,
}

/// The locks that the owners of one client wait for.
#[derive(Debug, Default)]
pub(crate) struct Waits {
    by_lock: BTreeMap<WaitKey, Wait>,
    /// The stand-ins whose locks a request has claimed, until their tasks have seen that.
    claimed: BTreeSet<NfsOwner>,
}

impl Waits {
    /// Notes that the client asks for a lock. Returns a stand-in that has the lock for this owner. The caller has to pass it on or unlock it then.
    pub(crate) fn claim(&mut self, key: &WaitKey) -> Option<NfsOwner> {
        let mut is_granted = false;
        if let Some(own) = self.by_lock.get_mut(key) {
            own.asked = Instant::now();
            is_granted = own.is_granted;
        }
        let claimed_key = if is_granted { key.clone() } else { self.find_offer(key)? };
        let claimed = self.by_lock.remove(&claimed_key)?;
        // An owner that takes an offer no longer needs its own place in the queue.
        self.cancel(key);
        claimed.cancel.cancel();
        self.claimed.insert(claimed.stand_in);
        Some(claimed.stand_in)
    }

    /// The key of another owner's wait for the same lock, if that lock is on offer.
    fn find_offer(&self, (file, _, offset, length, exclusive): &WaitKey) -> Option<WaitKey> {
        let mut offers = self.by_lock.iter().filter(|(_, wait)| wait.is_offered).map(|(key, _)| key);
        offers.find(|offer| **offer == (file.clone(), offer.1, *offset, *length, *exclusive)).cloned()
    }

    /// Offers the lock of this stand-in to all owners of the client.
    ///
    /// The client's other waits for those bytes may be abandoned too. So they leave the queue, and
    /// their owners get a callback. Only the owners that still wait ask again.
    fn offer(&mut self, key: &WaitKey, stand_in: NfsOwner) {
        match self.by_lock.get_mut(key) {
            Some(wait) if wait.stand_in == stand_in && !wait.is_offered => wait.is_offered = true,
            _ => return,
        }
        let (file, _, offset, length, _) = key;
        for ((other_file, _, other_offset, other_length, _), other) in &self.by_lock {
            if other_file == file && *other_offset < offset + length && *offset < other_offset + other_length {
                other.dequeue.cancel();
            }
        }
    }

    pub(crate) fn cancel(&self, key: &WaitKey) {
        self.by_lock.get(key).inspect(|wait| wait.cancel.cancel());
    }

    pub(crate) fn cancel_under(&self, open: &OpenKey) {
        self.by_lock.values().filter(|wait| wait.open == *open).for_each(|wait| wait.cancel.cancel());
    }

    pub(crate) fn cancel_forgotten(&self) {
        self.by_lock.values().filter(|wait| wait.asked.elapsed() > ASKED_AGAIN_WITHIN).for_each(|wait| wait.cancel.cancel());
    }

    /// One token for each wait, which is cancelled once its stand-in has no lock any more.
    pub(crate) fn endings(&self) -> Vec<CancellationToken> {
        self.by_lock.values().map(|wait| wait.ended.clone()).collect()
    }
}

/// A lock that the server has refused, and that a program waits for.
#[derive(Debug)]
pub(crate) struct Refused {
    pub(crate) inode: Inode,
    pub(crate) user: Arc<Token>,
    pub(crate) lock: RangeLock,
    /// The hash and the name of the lock's owner.
    pub(crate) owner: (u64, Vec<u8>),
    pub(crate) open: OpenKey,
}

impl Life {
    /// Begins to wait for a lock, unless the node does so already. A client with too many waits polls for the further ones.
    pub(crate) fn wait_for_lock(self: &Arc<Self>, client: &Arc<Client>, refused: Refused) {
        let (key, waits) = (wait_key(refused.inode.key(), refused.owner.0, refused.lock), &mut client.waits.lock().by_lock);
        if waits.len() >= WAITS_MAX || waits.get(&key).is_some_and(|wait| !wait.cancel.is_cancelled()) {
            return;
        }
        let charged = [Kept::Waiting, refused.inode.as_kept()].map(|kept| client.machine.charge_if_room(kept));
        if charged.iter().any(Option::is_none) {
            return;
        }
        let (stand_in, cancel) = (client.owner(rand::random::<u64>() | STAND_IN), client.has_left.child_token());
        let (open, ended, asked) = (refused.open.clone(), CancellationToken::new(), Instant::now());
        let dequeue = cancel.child_token();
        let wait = Wait {
            stand_in,
            open,
            is_granted: false,
            is_offered: false,
            asked,
            cancel: cancel.clone(),
            dequeue: dequeue.clone(),
            ended: ended.clone(),
        };
        waits.insert(key.clone(), wait);
        let (life, client, ended) = (Arc::clone(self), Arc::clone(client), ended.drop_guard());
        tokio::spawn(self.ended.clone().run_until_cancelled_owned(async move {
            life.see_through(&client, (key, refused), (stand_in, cancel), dequeue).await;
            drop((ended, charged));
        }));
    }

    async fn see_through(
        &self,
        client: &Arc<Client>,
        (key, refused): (WaitKey, Refused),
        (stand_in, cancel): (NfsOwner, CancellationToken),
        dequeue: CancellationToken,
    ) {
        let queued = self.queue(client, &refused, (stand_in, &dequeue)).await;
        if let Some(wait) = client.waits.lock().by_lock.get_mut(&key).filter(|wait| wait.stand_in == stand_in) {
            wait.is_granted = queued == Ok(true);
        }
        let file = FileHandle::File { share: refused.inode.share.config().share.get(), id: key.0.file };
        let tell = || self.call_back(client, Callback::NotifyLock(file, client.id, &refused.owner.1));
        if queued == Ok(true) {
            // A callback that is dropped would leave the slot of the back channel in doubt, so the lock's time runs beside the calls.
            let call = async {
                for _ in (0..CALLS).take_while(|_| !cancel.is_cancelled()) {
                    tell().await;
                    cancel.run_until_cancelled(sleep(CLAIM_WITHIN / CALLS)).await;
                    client.waits.lock().offer(&key, stand_in);
                }
            };
            let expire = async {
                cancel.run_until_cancelled(sleep(CLAIM_WITHIN)).await;
                cancel.cancel();
                self.end_wait(client, &key, stand_in).await;
            };
            tokio::join!(call, expire);
            return;
        }
        if queued.is_err() {
            // The client learns the cause when it asks again.
            dequeue.run_until_cancelled(sleep(POLL_EVERY * 10)).await;
        }
        self.end_wait(client, &key, stand_in).await;
        if !cancel.is_cancelled() {
            tell().await;
        }
    }

    /// Forgets a wait, and frees the lock that the client has not claimed.
    async fn end_wait(&self, client: &Client, key: &WaitKey, stand_in: NfsOwner) {
        let is_claimed = {
            let mut waits = client.waits.lock();
            // A newer wait may have taken the place of a cancelled one.
            if waits.by_lock.get(key).is_some_and(|wait| wait.stand_in == stand_in) {
                waits.by_lock.remove(key);
            }
            waits.claimed.remove(&stand_in)
        };
        if !is_claimed {
            self.release_stand_in(key.0.clone(), stand_in).await;
        }
    }

    /// Unlocks all that a stand-in has. If the client has left this node, the next one does that.
    pub(crate) async fn release_stand_in(&self, file: FileKey, stand_in: NfsOwner) {
        let released = self.service.unlock_range(file.clone(), stand_in, ByteRange::new(0, u64::MAX)).await;
        if let Some(error) = released.err().filter(|error| Status::from(*error) != Status::BADSESSION) {
            tracing::warn!(%file, %error, "cannot free a lock that an NFS client has stopped waiting for");
        }
    }

    /// Waits until the lock is free. True if the stand-in has it then.
    async fn queue(
        &self,
        client: &Client,
        refused: &Refused,
        (stand_in, cancel): (NfsOwner, &CancellationToken),
    ) -> files::Result<bool> {
        let (file, owner) = (refused.inode.key(), client.owner(refused.owner.0));
        // The owner's own lock would keep its stand-in waiting for ever.
        if self.service.has_locks_in(file.clone(), owner, refused.lock.range).await? {
            while cancel.run_until_cancelled(sleep(POLL_EVERY)).await.is_some()
                && self.service.lock_in_the_way(file.clone(), owner, refused.lock).await?.is_some()
            {}
            return Ok(false);
        }
        let request = Request::new(Origin::new(Protocol::Nfs, client.address()), cancel.clone());
        let mut caller = self.caller_for(client, request).ok_or(files::Error::Unavailable)?;
        caller.token = Arc::clone(&refused.user);
        refused.inode.ask_for_lock(&mut caller, (stand_in, refused.lock), true).await.map(|()| true)
    }
}
