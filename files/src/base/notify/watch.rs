//! What one open directory wants to hear, and has not been told yet.

use std::sync::atomic::{AtomicBool, Ordering};

use parking_lot::Mutex;
use storage::{Name, SmbPath};
use tenure_boxed::boxed;
use tokio::sync::{Mutex as Turn, Notify};

use super::event::{Event, begins_with};
use super::watches::Listed;
use crate::base::budget::{Charged, Kept};
use crate::base::terms::{Change, ChangeAction, CompletionFilter};

/// Changes that are kept for one client at most, and how many bytes they may be as they are sent. One that has missed more lists the directory.
const CHANGES_MAX: usize = 4096;
/// See [`CHANGES_MAX`].
const CHANGES_BYTES_MAX: usize = 64 << 10;

/// Bytes that a change counts as beside its name (MS-FSCC 2.7.1).
const CHANGE_BYTES: usize = 12;

/// What one open directory wants to hear. It stays what the first request said, whatever later ones say: Windows and its tests have it so.
#[derive(Debug)]
pub struct Watch {
    _listed: Listed,
    charged: Charged,
    /// The memory of the folder's path that `charged` covers.
    paid_path_bytes: usize,
    pub(super) tree: bool,
    filter: CompletionFilter,
    budget: usize,
    /// Whether it hears what other nodes tell.
    hears_others: AtomicBool,
    state: Mutex<State>,
    told: Notify,
    /// Requests of one open are answered one after the other, in the order in which they began to wait.
    turn: Turn<()>,
}

#[derive(Debug, Default)]
struct State {
    /// Where the directory is.
    names: Vec<Name>,
    /// The charge for a path that a rename has made longer.
    growth: Option<Charged>,
    changes: Vec<(Change, Charged)>,
    /// Bytes of the changes, as they are sent.
    bytes: usize,
    /// More has happened than was kept.
    overflowed: bool,
    /// The directory is about to be deleted.
    ended: bool,
}

/// What there is to tell.
#[derive(Debug, PartialEq, Eq)]
pub enum Notification {
    /// The changes, in order.
    Changes(Vec<Change>),
    /// More than there is room for: the client has to list the directory.
    TooMany,
    /// The directory is about to be deleted.
    Ended,
}

impl Watch {
    pub(super) fn new(
        listed: Listed,
        path: &SmbPath,
        tree: bool,
        filter: CompletionFilter,
        budget: usize,
        charged: Charged,
    ) -> Watch {
        let state = State { names: path.names().to_vec(), ..State::default() };

        Watch {
            _listed: listed,
            charged,
            paid_path_bytes: Kept::path_bytes(path),
            tree,
            filter,
            budget,
            hears_others: AtomicBool::new(false),
            state: Mutex::new(state),
            told: Notify::new(),
            turn: Turn::new(()),
        }
    }

    /// From now on it hears what other nodes tell too.
    pub(super) fn hear_others(&self) {
        self.hears_others.store(true, Ordering::Relaxed);
    }

    pub(super) fn hears_others(&self) -> bool {
        self.hears_others.load(Ordering::Relaxed)
    }

    /// The bytes of changes that the watch keeps at most.
    pub fn budget(&self) -> usize {
        self.budget
    }

    /// Waits until there is something to tell and earlier requests are answered, and takes it. Cancel safe.
    #[boxed]
    pub async fn next(&self) -> Notification {
        let _turn = self.turn.lock().await;
        loop {
            let told = self.told.notified();
            if let Some(next) = self.take() {
                return next;
            }
            told.await;
        }
    }

    /// Takes what there is to tell already, unless an earlier request waits for it.
    pub fn try_next(&self) -> Option<Notification> {
        let _turn = self.turn.try_lock().ok()?;
        self.take()
    }

    fn take(&self) -> Option<Notification> {
        let mut state = self.state.lock();
        if state.ended {
            return Some(Notification::Ended);
        }
        let changes: Vec<Change> = std::mem::take(&mut state.changes).into_iter().map(|(change, _)| change).collect();
        state.bytes = 0;
        if std::mem::take(&mut state.overflowed) {
            return Some(Notification::TooMany);
        }
        (!changes.is_empty()).then_some(Notification::Changes(changes))
    }

    pub(super) fn tell(&self, events: &[Event]) {
        let mut state = self.state.lock();
        let mut heard = false;
        for event in events {
            if let Some(name) = self.name_of(&state, event) {
                state.push(Change { action: event.action, name }, self);
                heard = true;
            }
        }
        drop(state);
        if heard {
            self.told.notify_one();
        }
    }

    pub(super) fn end(&self) {
        self.state.lock().ended = true;
        self.told.notify_one();
    }

    /// Something has happened, and nobody knows what.
    pub(super) fn lose(&self) {
        let mut state = self.state.lock();
        state.changes = Vec::new();
        state.overflowed = true;
        drop(state);
        self.told.notify_one();
    }

    /// Something that leads to the directory, or the directory itself, has another name. Returns the directory's path.
    pub(super) fn moved(&self, old: &SmbPath, new: &SmbPath) -> Vec<Name> {
        let mut state = self.state.lock();
        if begins_with(&state.names, old.names()) {
            let names = [new.names(), &state.names[old.names().len()..]].concat();
            let growth = Kept::names_bytes(&names).saturating_sub(self.paid_path_bytes);
            state.growth = None;
            state.growth = (growth > 0).then(|| self.charged.charge(Kept::Buffer(growth)).ok()).flatten();
            if growth == 0 || state.growth.is_some() {
                state.names = names;
            } else {
                // The client has no room for the longer path, so the watch ends.
                state.ended = true;
                self.told.notify_one();
            }
        }
        state.names.clone()
    }

    /// What an event is called from here; none if it is not of interest.
    fn name_of(&self, state: &State, event: &Event) -> Option<String> {
        if !self.filter.intersects(event.filter) || self.filter.intersects(event.unless) {
            return None;
        }
        let names = event.path.names();
        if !begins_with(names, &state.names) {
            return None;
        }
        let below = names.get(state.names.len()..)?;
        // What happens to the directory itself is told to those who watch the one above.
        if below.is_empty() || below.len() > 1 && !self.tree {
            return None;
        }
        let mut name = below.iter().map(Name::as_str).collect::<Vec<_>>().join("\\");
        if let Some(stream) = event.path.stream_name() {
            name.push(':');
            name.push_str(stream.as_str());
        }
        Some(name)
    }
}

impl State {
    fn push(&mut self, change: Change, watch: &Watch) {
        // One who has not looked since learns nothing from hearing the same again.
        let repeats = matches!(change.action, ChangeAction::Modified | ChangeAction::ModifiedStream)
            && self.changes.last().is_some_and(|(last, _)| *last == change);
        if self.overflowed || repeats {
            return;
        }
        self.bytes += CHANGE_BYTES + 2 * change.name.encode_utf16().count();
        let fits = self.changes.len() < CHANGES_MAX && self.bytes <= watch.budget.min(CHANGES_BYTES_MAX);
        if fits && let Some(charged) = watch.charged.charge_if_room(Kept::Change(change.name.len())) {
            self.changes.push((change, charged));
        } else {
            (self.changes, self.overflowed) = (Vec::new(), true);
        }
    }
}
