//! A client's recent replies to requests that change something. A repeat at this node waits for
//! the first try, and gets its reply. A repeat at another node finds the change in the table.

use std::collections::{BTreeMap, VecDeque};
use std::net::IpAddr;
use std::sync::Arc;
use std::time::Instant;

use files::budget::{self, Charged, Kept};
use lease::limits::CHANGE_KEPT;
use parking_lot::Mutex;
use tokio::sync::OnceCell;

use crate::session::SLOTS_MAX;

/// A client sends its unanswered requests again before new ones, so few replies can be in doubt.
const KEPT_MAX: usize = 1024;
/// A client keeps as many replies as one connection can have in doubt, however full the table is.
const KEPT_MIN: usize = SLOTS_MAX as usize;
/// The records that end for each new one. It is above 1, so that the table shrinks.
const SHED_AT_ONCE: usize = 2;

/// The reply to one request. It stays empty after a try that has got none.
pub(super) type SharedReply = Arc<OnceCell<Vec<u8>>>;

#[derive(Debug, Default)]
pub(super) struct Replies(Mutex<Recent>);

#[derive(Debug, Default)]
struct Recent {
    by_hash: BTreeMap<u64, SharedReply>,
    /// The replies to requests that the table remembers too, from the oldest on.
    recorded: VecDeque<KeptReply>,
    /// The other replies. They are apart, so that many writes make the table forget no rename.
    unrecorded: VecDeque<KeptReply>,
}

#[derive(Debug)]
struct KeptReply {
    hash: u64,
    /// This reference keeps the reply in `by_hash` when a repeat ends.
    reply: SharedReply,
    _charged: Charged,
}

/// The replies of each client address, with the time of its last change. They outlast the client's
/// session, because a client may repeat a request only after minutes of silence.
#[derive(Debug, Default)]
pub(super) struct RepliesByClient(Mutex<BTreeMap<IpAddr, (Arc<Replies>, Instant)>>);

impl RepliesByClient {
    pub(super) fn of(&self, client: IpAddr) -> Arc<Replies> {
        let mut all = self.0.lock();
        let (replies, last_change) = all.entry(client).or_insert_with(|| (Arc::default(), Instant::now()));
        *last_change = Instant::now();
        Arc::clone(replies)
    }

    /// Forgets the oldest replies of the client that has the most in the table. Returns their hashes.
    pub(super) fn shed(&self) -> Vec<u64> {
        let all = self.0.lock();
        let Some((replies, _)) = all.values().max_by_key(|(replies, _)| replies.0.lock().recorded.len()) else { return Vec::new() };
        let mut recent = replies.0.lock();
        let count = recent.recorded.len().saturating_sub(KEPT_MIN).min(SHED_AT_ONCE);
        (0..count).filter_map(|_| recent.drop_oldest(true)).collect()
    }

    /// Forgets the replies of a silent client when the table forgets its changes.
    pub(super) fn sweep(&self) {
        self.0.lock().retain(|_, (replies, last_change)| Arc::strong_count(replies) > 1 || last_change.elapsed() < CHANGE_KEPT);
    }
}

impl Recent {
    fn kept(&mut self, is_in_table: bool) -> &mut VecDeque<KeptReply> {
        if is_in_table { &mut self.recorded } else { &mut self.unrecorded }
    }

    /// Returns the hash of its request.
    fn drop_oldest(&mut self, is_in_table: bool) -> Option<u64> {
        let oldest = self.kept(is_in_table).pop_front()?;
        self.release(oldest.hash, oldest.reply);
        Some(oldest.hash)
    }

    fn release(&mut self, hash: u64, reply: SharedReply) {
        drop(reply);
        if self.by_hash.get(&hash).is_some_and(|reply| Arc::strong_count(reply) == 1) {
            self.by_hash.remove(&hash);
        }
    }
}

impl Replies {
    /// The reply to the request with this hash. Pass it to [`end`](Self::end) or
    /// [`keep`](Self::keep) afterwards.
    pub(super) fn begin(&self, hash: u64) -> SharedReply {
        Arc::clone(self.0.lock().by_hash.entry(hash).or_default())
    }

    /// Forgets a reply, unless it is kept or another try of its request is under way.
    pub(super) fn end(&self, hash: u64, reply: SharedReply) {
        self.0.lock().release(hash, reply);
    }

    /// Keeps a reply. Returns the hash of an older request that the table can forget now.
    pub(super) fn keep(&self, hash: u64, reply: SharedReply, budget: &Arc<budget::Client>, is_in_table: bool) -> Option<u64> {
        let charged = budget.charge_if_room(Kept::NfsRecord(reply.get().map_or(0, Vec::capacity)));
        let mut recent = self.0.lock();
        let Some(charged) = charged else {
            // The table still has the change, until its record expires.
            recent.release(hash, reply);
            return None;
        };
        let kept = recent.kept(is_in_table);
        kept.push_back(KeptReply { hash, reply, _charged: charged });
        if kept.len() <= KEPT_MAX {
            return None;
        }
        recent.drop_oldest(is_in_table).filter(|_| is_in_table)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_reply_outlasts_its_repeats_and_gives_way_to_newer_ones() {
        let replies = Replies::default();
        let budget = budget::Client::at([127, 0, 0, 3].into());
        let answer = |hash, is_in_table| {
            let reply = replies.begin(hash);
            reply.set(vec![1]).unwrap();
            replies.keep(hash, reply, &budget, is_in_table)
        };
        let many = KEPT_MAX as u64;
        assert_eq!(answer(0, true), None);
        assert_eq!((many + 1..3 * many).find_map(|write| answer(write, false)), None);
        replies.end(0, replies.begin(0));
        let repeat = replies.begin(0);
        assert_eq!(repeat.get(), Some(&vec![1]));
        replies.end(0, repeat);
        let forgotten: Vec<u64> = (1..=many).filter_map(|rename| answer(rename, true)).collect();
        assert_eq!(forgotten, [0]);
        assert_eq!(replies.0.lock().by_hash.len(), 2 * KEPT_MAX);
    }
}
