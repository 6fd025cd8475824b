//! Free use: what this server may do with its opens without asking the table.

use std::collections::{BTreeMap, BTreeSet};
use std::ops::Add;
use std::sync::Arc;
use std::time::{Duration, Instant};

use lease::limits::FREE_USE;
use lease::mutation::Mutation;
use lease::{ConnectionId, FileKey, FreeUse, OpenId, Operation, Promises, SessionId};
use parking_lot::Mutex;

/// What a server keeps of [`FREE_USE`] to itself: clocks differ, and what is checked takes a moment to begin.
const MARGIN: Duration = Duration::from_millis(50);
/// How long after its last contact with the cluster a server uses files freely.
const USED_FOR: Duration = FREE_USE.saturating_sub(MARGIN);
/// How old the last contact with the cluster gets while files are used freely.
const CONTACT_EVERY: Duration = Duration::from_millis(150);
/// For how long after its last free use a server stays in such contact.
const IDLE_AFTER: Duration = Duration::from_secs(2);

/// The free use and the promises of a life. The session's task and the handles share them.
#[derive(Debug, Default)]
pub(crate) struct Uses {
    pub(crate) opens: FreeUses<Instant>,
    pub(crate) promises: Promises<Instant>,
}

pub(crate) type SharedUses = Arc<Mutex<Uses>>;

/// What one life of a server may do without asking, as far as it has been told. `T` is a moment of the server's own monotonic clock.
///
/// It has to be told everything in the order in which the node delivers it, and of each answered request when that was first sent.
/// Call `close`, `end_session` or `disconnect` before you send such a request, and again at its
/// answer. A grant can arrive in between.
#[derive(Debug, Clone)]
pub struct FreeUses<T> {
    opens: BTreeMap<OpenId, Open>,
    of_file: BTreeSet<(FileKey, OpenId)>,
    of_session: BTreeSet<(SessionId, OpenId)>,
    of_connection: BTreeSet<(ConnectionId, OpenId)>,
    /// When the youngest request was sent that is answered.
    heard: Option<T>,
    /// When a file was last used freely.
    used: Option<T>,
}

#[derive(Debug, Clone)]
struct Open {
    file: FileKey,
    session: SessionId,
    connection: ConnectionId,
    free: Option<FreeUse>,
    /// Something was written through it without asking, which the table is told with CLOSE.
    written: bool,
}

impl<T> Default for FreeUses<T> {
    fn default() -> FreeUses<T> {
        FreeUses {
            opens: BTreeMap::new(),
            of_file: BTreeSet::new(),
            of_session: BTreeSet::new(),
            of_connection: BTreeSet::new(),
            heard: None,
            used: None,
        }
    }
}

impl<T: Copy + Ord + Add<Duration, Output = T>> FreeUses<T> {
    /// The table lets the server use an open without asking.
    pub fn begin(&mut self, open: OpenId, of: (ConnectionId, SessionId), file: FileKey, free: FreeUse) {
        let (connection, session) = of;
        let written = self.close(open);
        self.of_file.insert((file.clone(), open));
        self.of_session.insert((session, open));
        self.of_connection.insert((connection, open));
        self.opens.insert(open, Open { file, session, connection, free: Some(free), written });
    }

    /// Free use of a file has ended, or of all files.
    pub fn end(&mut self, file: Option<&FileKey>) {
        if Mutation::FreeUseAfterItsEnd.is_on() {
            return;
        }
        let Some(file) = file else {
            self.opens.values_mut().for_each(|open| open.free = None);
            return;
        };
        for open in self.of_file(file) {
            if let Some(open) = self.opens.get_mut(&open) {
                open.free = None;
            }
        }
    }

    pub(crate) fn of_file(&self, file: &FileKey) -> Vec<OpenId> {
        let first = (file.clone(), OpenId::new(0));
        self.of_file.range(first..).take_while(|(known, _)| known == file).map(|(_, open)| *open).collect()
    }

    /// A request was answered that was first sent at this moment.
    pub fn hear(&mut self, sent: T) {
        self.heard = self.heard.max(Some(sent));
    }

    /// Whether the server may do this through an open without asking. Returns the moment from which [`FREE_USE`] counts: what is changed on the strength
    /// of this answer has to be changed before it is over.
    pub fn uses(&mut self, open: OpenId, operation: &Operation, now: T) -> Option<T> {
        let heard = self.heard.filter(|heard| now < *heard + USED_FOR || Mutation::FreeUseWithoutContact.is_on());
        let open = self.opens.get_mut(&open)?;
        let writes = matches!(operation, Operation::Write { .. });
        let allowed = match open.free? {
            FreeUse::Read => matches!(operation, Operation::Read { .. }),
            FreeUse::Write => writes || matches!(operation, Operation::Read { .. }),
        };
        if allowed {
            // Even if it was too long ago: the next answer makes it good for a while again.
            self.used = Some(now);
        }
        let heard = heard.filter(|_| allowed)?;
        open.written |= writes;
        Some(heard)
    }

    /// Whether the server may write through an open without asking: then nobody else caches anything of the file, not even a handle.
    pub fn writes_freely(&self, open: OpenId, now: T) -> bool {
        let in_contact = self.heard.is_some_and(|heard| now < heard + USED_FOR);
        in_contact && self.opens.get(&open).is_some_and(|open| open.free == Some(FreeUse::Write))
    }

    /// Forgets an open that is closed. Returns whether something was written through it without asking.
    pub fn close(&mut self, open: OpenId) -> bool {
        let Some(closed) = self.opens.remove(&open) else { return false };
        self.of_file.remove(&(closed.file, open));
        self.of_session.remove(&(closed.session, open));
        self.of_connection.remove(&(closed.connection, open));
        closed.written
    }

    /// Forgets the opens of a session that ends.
    pub fn end_session(&mut self, session: SessionId) {
        let first = (session, OpenId::new(0));
        let opens: Vec<OpenId> = self.of_session.range(first..=(session, OpenId::new(u64::MAX))).map(|(_, open)| *open).collect();
        for open in opens {
            self.close(open);
        }
    }

    /// Forgets the opens of the sessions that began on a connection which is lost.
    pub fn disconnect(&mut self, connection: ConnectionId) {
        let all = (connection, OpenId::new(0))..=(connection, OpenId::new(u64::MAX));
        let opens: Vec<OpenId> = self.of_connection.range(all).map(|(_, open)| *open).collect();
        for open in opens {
            self.close(open);
        }
    }

    /// Whether the server should ask something, whatever it is: files are used freely, and the last answer gets old.
    pub fn needs_contact(&self, now: T) -> bool {
        self.used.is_some_and(|used| now < used + IDLE_AFTER) && self.heard.is_none_or(|heard| now >= heard + CONTACT_EVERY)
    }

    /// How many opens there are that the server may use without asking.
    pub fn len(&self) -> usize {
        self.opens.values().filter(|open| open.free.is_some()).count()
    }

    /// Whether there are none.
    pub fn is_empty(&self) -> bool {
        self.len() == 0
    }
}

#[cfg(test)]
mod tests;
