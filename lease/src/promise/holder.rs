//! A server's side of its promises.

use std::collections::{BTreeMap, BTreeSet, VecDeque};
use std::ops::Add;
use std::time::Duration;

use super::Subject;
use crate::id::{NoticeNumber, Sequence};
use crate::limits::{DEFERRED_FOR, FREE_USE, PROMISE};
use crate::mutation::Mutation;

/// A server gives its promises up so much before the table does, because clocks differ.
const MARGIN: Duration = Duration::from_millis(50);
/// A server asks for a promise in use when it has less than this left, and no more often.
const ASK_EVERY: Duration = Duration::from_secs(1);
/// The age of the last contact with the cluster at which a server that uses promises makes a new one.
const CONTACT_EVERY: Duration = Duration::from_millis(200);

/// The promises of one life of a server. `T` is a moment of the server's monotonic clock.
///
/// The server passes on grants, recalls and answers in the order in which its node delivers them.
#[derive(Debug, Clone)]
pub struct Promises<T> {
    held: BTreeMap<Subject, Promise<T>>,
    asked: BTreeMap<Subject, T>,
    /// Grants with their log index. An answer from the same entry tells from when they count.
    granted: Vec<(u64, Subject)>,
    terms: u64,
    /// When the youngest answered request was sent.
    heard: Option<T>,
    used: Option<T>,
    /// Requests that have no answer yet, although the server has answered its client.
    deferred: BTreeSet<Sequence>,
    /// Recalls that the server confirms only when the deferred requests up to this one are answered.
    unconfirmed: VecDeque<(NoticeNumber, Sequence)>,
}

#[derive(Debug, Clone, Copy)]
struct Promise<T> {
    term: u64,
    until: T,
}

impl<T> Default for Promises<T> {
    fn default() -> Promises<T> {
        let (held, asked, granted, terms, heard, used, deferred, unconfirmed) = Default::default();
        Promises { held, asked, granted, terms, heard, used, deferred, unconfirmed }
    }
}

impl<T: Copy + Ord + Add<Duration, Output = T>> Promises<T> {
    /// The term of the promise, if it holds now. The term stays the same for as long as the server has had the promise without a gap.
    pub fn term(&mut self, subject: Subject, now: T) -> Option<u64> {
        let promise = self.held.get(&subject).filter(|promise| now < promise.until || Mutation::NeverExpires.is_on())?;
        self.used = Some(now);
        // The table waits for a silent server no longer than this.
        let in_contact = self.heard.is_some_and(|heard| now + MARGIN < heard + FREE_USE);
        (in_contact || Mutation::HoldsWithoutContact.is_on()).then_some(promise.term)
    }

    /// True if the server should ask for this promise now. The caller has to ask then.
    pub fn begin_asking(&mut self, subject: Subject, now: T) -> bool {
        let lasts = self.held.get(&subject).is_some_and(|promise| now + ASK_EVERY < promise.until);
        if lasts || self.asked.get(&subject).is_some_and(|asked| now < *asked + ASK_EVERY / 2) {
            return false;
        }
        self.asked.insert(subject, now);
        true
    }

    /// The entry with this index has granted or renewed a promise.
    pub fn granted(&mut self, index: u64, subject: Subject) {
        self.granted.push((index, subject));
    }

    /// The entry with this index has answered a request that was first `sent` then. True if the server can now confirm a recall.
    pub fn answered(&mut self, index: u64, sequence: Sequence, sent: T, now: T) -> bool {
        self.heard = self.heard.max(Some(sent));
        // The leader has stamped the entry after the request was sent, so the table's time ends later than this.
        let until = sent + PROMISE.saturating_sub(MARGIN);
        for (_, subject) in std::mem::take(&mut self.granted).into_iter().filter(|(granted, _)| *granted == index) {
            let running = self.held.get(&subject).filter(|promise| now < promise.until || Mutation::BridgesGaps.is_on());
            let promise =
                running.map_or(Promise { term: self.terms, until }, |old| Promise { until: until.max(old.until), ..*old });
            self.terms += 1;
            self.held.insert(subject, promise);
        }
        self.settled(sequence)
    }

    /// The table has recalled a promise, or all of them.
    pub fn recalled(&mut self, subject: Option<Subject>, notice: NoticeNumber) {
        self.granted.retain(|(_, granted)| subject.is_some_and(|subject| subject != *granted));
        match subject {
            Some(subject) => drop(self.held.remove(&subject)),
            None if Mutation::SurvivesReattach.is_on() => {}
            None => self.held.clear(),
        }
        if let Some(last) = self.deferred.last().filter(|_| !Mutation::ConfirmsBeforeClosing.is_on()) {
            self.unconfirmed.push_back((notice, *last));
        }
    }

    /// True if the promise holds, and for long enough that a deferred request reaches the table before its end.
    pub fn covers(&mut self, subject: Subject, now: T) -> bool {
        self.term(subject, now).is_some()
            && self.held.get(&subject).is_some_and(|promise| now + DEFERRED_FOR + FREE_USE < promise.until)
    }

    /// True if a request has been answered before an earlier one that is deferred. That happens only if the earlier one was lost on its way.
    pub fn has_overtaken(&self, sequence: Sequence) -> bool {
        self.deferred.first().is_some_and(|first| *first < sequence)
    }

    /// The server answers its client before the table has this request. It may do so only while its promises [cover](Promises::covers) the request.
    pub fn defer(&mut self, sequence: Sequence) {
        self.deferred.insert(sequence);
    }

    /// The table has carried out a request or parked it. True if the server can now confirm a recall.
    pub fn settled(&mut self, sequence: Sequence) -> bool {
        self.deferred.remove(&sequence);
        let waiting = self.unconfirmed.len();
        self.unconfirmed.retain(|(_, last)| self.deferred.first().is_some_and(|first| first <= last));
        self.unconfirmed.len() < waiting
    }

    /// The highest notice that the server may confirm, if it has `seen` all up to this one.
    pub fn confirmable(&self, seen: NoticeNumber) -> NoticeNumber {
        self.unconfirmed.front().map_or(seen, |(notice, _)| seen.min(NoticeNumber::new(notice.get().saturating_sub(1))))
    }

    /// Forgets the promises that have expired. True if the server should send some request to stay in contact with the cluster.
    pub fn tick(&mut self, now: T) -> bool {
        self.held.retain(|_, promise| now < promise.until + PROMISE);
        self.asked.retain(|_, asked| now < *asked + ASK_EVERY);
        self.used.is_some_and(|used| now < used + CONTACT_EVERY) && self.heard.is_none_or(|heard| now >= heard + CONTACT_EVERY)
    }
}
