//! CREATEs that are not answered yet. What one of them is granted is not broken before its client has heard of it, since it could not answer
//! the break. And what it was granted is not told once it is gone.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use lease::{ClientGuid, LeaseKey, OpenId, SessionId};
use parking_lot::{Mutex, MutexGuard};
use tokio::sync::Notify;

use super::Life;

/// The lease of a client.
pub(super) type Lease = (ClientGuid, LeaseKey);

/// All of them.
#[derive(Debug, Default)]
pub(super) struct Opening {
    underway: Mutex<Underway>,
    fewer: Notify,
}

#[derive(Debug, Default)]
struct Underway {
    last: u64,
    creates: BTreeMap<u64, Create>,
    /// Those that ask for a lease, and those of a session: a break looks at the few that it is about.
    of_lease: BTreeSet<(Lease, u64)>,
    of_session: BTreeSet<(SessionId, u64)>,
}

#[derive(Debug)]
struct Create {
    session: SessionId,
    lease: Option<Lease>,
    /// What the table has opened for it.
    granted: Option<Granted>,
    /// The log index of what has last changed its lease or its oplock, and was told or carried out already.
    changed: u64,
}

/// The open that the table has granted to a CREATE.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
struct Granted {
    open: OpenId,
    /// The log index of the grant.
    index: u64,
}

impl Create {
    fn has_opened(&self, open: OpenId) -> bool {
        self.granted.is_some_and(|granted| granted.open == open)
    }
}

impl Underway {
    fn note_changed(&mut self, numbers: &[u64], index: u64) {
        for number in numbers {
            if let Some(create) = self.creates.get_mut(number) {
                create.changed = create.changed.max(index);
            }
        }
    }

    fn of_lease(&self, lease: Lease) -> impl Iterator<Item = &Create> {
        self.of_lease.range((lease, 0)..=(lease, u64::MAX)).filter_map(|(_, number)| self.creates.get(number))
    }

    fn of_session(&self, session: SessionId) -> impl Iterator<Item = &Create> {
        self.of_session.range((session, 0)..=(session, u64::MAX)).filter_map(|(_, number)| self.creates.get(number))
    }
}

impl Opening {
    fn underway(&self) -> MutexGuard<'_, Underway> {
        self.underway.lock()
    }

    /// Whether an open under this key is on its way.
    pub(super) fn asks(&self, lease: Lease) -> bool {
        self.underway().of_lease(lease).next().is_some()
    }

    /// Whether one is that the table has granted.
    pub(super) fn has_granted(&self, lease: Lease) -> bool {
        self.underway().of_lease(lease).any(|create| create.granted.is_some())
    }

    /// Whether the client may not have heard of an open. One that requests do not find yet can be that of any CREATE of the session.
    pub(super) fn hides(&self, session: SessionId, open: OpenId, found: bool) -> bool {
        self.underway().of_session(session).any(|create| create.granted.map_or(!found, |granted| granted.open == open))
    }

    /// Whether the client has certainly not heard of an open: its CREATE is not answered.
    pub(super) fn has_opened(&self, session: SessionId, open: OpenId) -> bool {
        self.underway().of_session(session).any(|create| create.has_opened(open))
    }

    /// Notes that a lease was changed by this entry of the log: what was granted before it is not there any more.
    pub(super) fn note_lease(&self, lease: Lease, index: u64) {
        let mut underway = self.underway();
        let numbers: Vec<u64> = underway.of_lease.range((lease, 0)..=(lease, u64::MAX)).map(|(_, number)| *number).collect();
        underway.note_changed(&numbers, index);
    }

    /// The same for the oplock of an open.
    pub(super) fn note_oplock(&self, session: SessionId, open: OpenId, index: u64) {
        let mut underway = self.underway();
        let numbers = underway.of_session.range((session, 0)..=(session, u64::MAX)).map(|(_, number)| *number);
        let of_open = |number: &u64| underway.creates.get(number).is_some_and(|create| create.has_opened(open));
        let numbers: Vec<u64> = numbers.filter(of_open).collect();
        underway.note_changed(&numbers, index);
    }

    /// Waits until this holds, which is looked at whenever a CREATE is answered.
    pub(super) async fn until(&self, holds: impl Fn() -> bool) {
        loop {
            let fewer = self.fewer.notified();
            if holds() {
                return;
            }
            fewer.await;
        }
    }
}

/// A CREATE is on its way for as long as this lives: until its response is among what is sent.
#[derive(Debug)]
pub(crate) struct OpeningGuard {
    life: Arc<Life>,
    number: u64,
}

impl OpeningGuard {
    /// Says what the table has opened, and at which log index; none if it is asked once more.
    pub(crate) fn set_granted(&self, granted: Option<(OpenId, u64)>) {
        if let Some(create) = self.life.opening.underway().creates.get_mut(&self.number) {
            create.granted = granted.map(|(open, index)| Granted { open, index });
        }
    }

    /// Whether what was granted has changed since: then the response would say what the client does not have.
    pub(crate) fn is_outdated(&self) -> bool {
        let underway = self.life.opening.underway();
        underway
            .creates
            .get(&self.number)
            .is_some_and(|create| create.granted.is_some_and(|granted| create.changed > granted.index))
    }
}

impl Drop for OpeningGuard {
    fn drop(&mut self) {
        let mut underway = self.life.opening.underway();
        if let Some(Create { session, lease, .. }) = underway.creates.remove(&self.number) {
            underway.of_session.remove(&(session, self.number));
            if let Some(lease) = lease {
                underway.of_lease.remove(&(lease, self.number));
            }
        }
        drop(underway);
        self.life.opening.fewer.notify_waiters();
    }
}

impl Life {
    /// Notes that a CREATE is on its way: breaks of what it is granted wait for its response.
    pub(crate) fn opening(self: &Arc<Self>, session: SessionId, lease: Option<Lease>) -> OpeningGuard {
        let mut underway = self.opening.underway();
        underway.last += 1;
        let number = underway.last;
        underway.creates.insert(number, Create { session, lease, granted: None, changed: 0 });
        underway.of_session.insert((session, number));
        if let Some(lease) = lease {
            underway.of_lease.insert((lease, number));
        }
        OpeningGuard { life: Arc::clone(self), number }
    }
}
