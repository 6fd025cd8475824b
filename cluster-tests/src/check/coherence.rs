//! Nobody goes on caching what somebody else has changed: when a write is cleared, everybody else who caches reads of the file is on the way to
//! losing them, or loses them with it (MS-FSA 2.1.5.4). Looked at in the order of the log, for what a client was told may still be on its way.

use std::collections::{BTreeMap, BTreeSet};

use lease::{Action, ActionEntry, Command, Effect, FileKey, LeaseKey, Operation, Outcome, RequestId, State};

use super::Verdict;
use super::beliefs::Owner;

/// A write, and whose caching it does not touch.
#[derive(Debug)]
struct Write {
    file: FileKey,
    own: Option<Owner>,
}

/// Who has yet to lose what he caches.
#[derive(Debug, Default)]
pub struct Coherence {
    /// Every request: one that is entered again is answered as the first time, and does nothing.
    seen: BTreeSet<RequestId>,
    asked: BTreeMap<RequestId, Write>,
    /// Where in the log what is cached under a lease became old.
    old: BTreeMap<Owner, u64>,
}

impl Coherence {
    /// An entry was carried out, and the table is as it was right after it.
    ///
    /// # Errors
    ///
    /// When somebody may go on caching reads of what was written.
    pub fn entered(&mut self, index: u64, entry: &ActionEntry, effects: &[Effect], state: &State) -> Verdict {
        self.note(entry, state);
        for (at, effect) in effects.iter().enumerate() {
            if let Effect::Reply { to, outcome: Ok(Outcome::Clear) } = effect {
                self.written(index, *to, &effects[at..], state);
            } else if let Some(owner) = loses_reads(effect, entry) {
                self.old.remove(&owner);
            }
        }
        // One that ends and begins anew within an entry is another.
        let anew: Vec<LeaseKey> = effects.iter().filter_map(granted).collect();
        self.old.retain(|(_, key), _| !anew.contains(key));
        self.check(index, state)
    }

    fn note(&mut self, entry: &ActionEntry, state: &State) {
        let Some(request) = entry.request.filter(|request| self.seen.insert(request.id)) else { return };
        if let Action::Command(Command::Operate { open, operation: Operation::Write { .. }, .. }) = &entry.action
            && let Some(open) = state.opens().find(|known| known.id == *open)
        {
            let own = open.key.map(|key| (open.client, key));
            self.asked.insert(request.id, Write { file: open.file, own });
        }
    }

    /// What others cache of the file is old from here on. Who is granted something after that in the same entry reads anew.
    fn written(&mut self, index: u64, request: RequestId, rest: &[Effect], state: &State) {
        let Some(Write { file, own }) = self.asked.remove(&request) else { return };
        let anew: Vec<_> = rest.iter().filter_map(granted).collect();
        let leases = state.file_info(&file).map_or_else(Vec::new, |info| info.leases);
        for lease in leases.iter().filter(|lease| lease.state.reads() && !anew.contains(&lease.key)) {
            let owner = (lease.client, lease.key);
            if own != Some(owner) {
                self.old.entry(owner).or_insert(index);
            }
        }
    }

    fn check(&mut self, index: u64, state: &State) -> Verdict {
        let mut kept = Ok(());
        self.old.retain(|(client, key), since| {
            let Some(lease) = state.lease(*client, *key).filter(|lease| lease.state.reads()) else { return false };
            let loses = lease.breaking.is_some_and(|breaking| !breaking.required.reads());
            if !loses {
                kept = Err(format!(
                    "coherence: client {client} caches {} of {} under {key} after entry {index}, which was written at entry {since}",
                    lease.state, lease.file
                ));
            }
            loses
        });
        kept
    }
}

/// The key of a lease that a response grants, and that does not break.
fn granted(effect: &Effect) -> Option<LeaseKey> {
    let Effect::Reply { outcome: Ok(Outcome::Opened { lease, .. }), .. } = effect else { return None };
    lease.filter(|lease| !lease.breaking).map(|lease| lease.key)
}

/// Whose lease has no caching of reads from this effect of an entry on.
fn loses_reads(effect: &Effect, entry: &ActionEntry) -> Option<Owner> {
    if let Effect::Break(lost) = effect {
        (lost.ack_by.is_none() && !lost.into.reads()).then_some((lost.client, lost.key))
    } else if let Effect::Revoked { client, key, .. } = effect {
        Some((*client, *key))
    } else if let Effect::Reply { outcome: Ok(Outcome::Acknowledged { state }), .. } = effect
        && let Action::Command(Command::Acknowledge { client, key, .. }) = &entry.action
    {
        (!state.reads()).then_some((*client, *key))
    } else {
        None
    }
}

#[cfg(test)]
mod tests {
    use std::sync::Arc;
    use std::time::Duration;

    use lease::{
        Access, Caching, ClientGuid, ConnectionId, Incarnation, LeaseKey, LeaseRequest, LogTime, NoticeNumber, Open, OpenId,
        Request, Sequence, ServerId, SessionId, Share,
    };

    use super::*;

    /// A table, and the sequence of its one server.
    #[derive(Default)]
    struct World {
        state: State,
        coherence: Coherence,
        sequence: u64,
    }

    impl World {
        fn ask(&mut self, command: Command) -> Verdict {
            self.sequence += 1;
            self.ask_again(command)
        }

        /// Under the id of the last request.
        fn ask_again(&mut self, command: Command) -> Verdict {
            let id =
                RequestId { server: ServerId::new(1), incarnation: Incarnation::new(1), sequence: Sequence::new(self.sequence) };
            let request = Some(Request { id, floor: Sequence::new(1), notices_seen: NoticeNumber::new(0) });
            let entry = ActionEntry::new(LogTime::ZERO, request, command.into());
            let effects = self.state.apply_action(&entry);
            self.coherence.entered(self.sequence, &entry, &effects, &self.state)
        }

        /// A client of its own with the file open.
        fn open(&mut self, of: u128, state: Caching) -> Verdict {
            let client = ClientGuid::from_u128(of);
            let connection = ConnectionId::new(u64::try_from(of).expect("a small number"));
            self.ask(Command::StartSession { client, connection, user: None, previous: None, id: None })?;
            let lease = (state != Caching::None).then(|| LeaseRequest { key: LeaseKey::from_u128(of), state, v2: None });
            self.ask(Command::Open(Open {
                session: SessionId::new(u64::try_from(of).expect("a small number")),
                name: Arc::from("a"),
                access: Access(Access::READ_DATA | Access::WRITE_DATA),
                share: Share(7),
                lease,
                ..Open::default()
            }))
        }
    }

    fn write(session: u64) -> Command {
        let (session, open) = (SessionId::new(session), OpenId::new(session));
        Command::Operate { session, open, operation: Operation::Write { range: None } }
    }

    #[test]
    fn who_goes_on_caching_what_was_written_is_found() {
        let mut world = World::default();
        world.ask(Command::StartServer { ttl: Duration::from_secs(60) }).expect("nothing was written");
        world.open(1, Caching::R).expect("nothing was written");
        world.open(2, Caching::None).expect("nothing was written");
        world.ask(write(2)).expect("the lease went with the write");
        assert!(world.coherence.old.is_empty(), "nobody caches anything");
        let written = world.sequence;
        world.open(3, Caching::R).expect("it is granted after the write");
        let last = std::mem::replace(&mut world.sequence, written);
        world.ask_again(write(2)).expect("nothing is written by a repeat");
        world.sequence = last;
        // As if the table had forgotten whose caching the write took.
        let owner = (ClientGuid::from_u128(3), LeaseKey::from_u128(3));
        world.coherence.old.insert(owner, 1);
        assert!(world.ask(Command::RenewServer).is_err());
    }
}
