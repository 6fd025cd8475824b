//! Carrying out entries.

use std::io;

use futures::{Stream, StreamExt};
use lease::{Action, ActionEntry, Command, Effect, Operation};
use openraft::EntryPayload;
use openraft::storage::EntryResponder;

use super::Machine;
use crate::codec::entry::{Decoded, decode_batch};
use crate::host::Applied;
use crate::progress::Progress;
use crate::trace::Timer;
use crate::types::{Batch, LogEntry, LogId, StoredMembership, TypeConfig};

impl Machine {
    /// Carries out all entries that are ready, then lets those look for whom there is something.
    pub(super) async fn apply_ready<S>(&mut self, mut entries: S) -> Result<(), io::Error>
    where
        S: Stream<Item = Result<EntryResponder<TypeConfig>, io::Error>> + Unpin,
    {
        while let Some(next) = entries.next().await {
            let (entry, responder) = next?;
            self.apply_entry(entry)?;
            if let Some(responder) = responder {
                responder.send(());
            }
        }
        if !self.threads {
            // Nobody writes a checkpoint of it.
            drop(self.state.take_touched());
        }
        self.publish();
        // Last, since whoever is woken last runs next: an answer should not wait for those who only look at the progress.
        self.outbox.flush();
        Ok(())
    }

    /// Carries out one Raft entry.
    fn apply_entry(&mut self, entry: LogEntry) -> Result<(), io::Error> {
        let id = entry.log_id;
        let batch = match entry.payload {
            EntryPayload::Blank => None,
            EntryPayload::Normal(batch) => {
                self.apply_batch(&id, &batch)?;
                Some(batch)
            }
            EntryPayload::Membership(membership) => {
                for (node, _) in self.membership.membership().nodes().chain(membership.nodes()) {
                    let is_member = membership.get_node(node).is_some();
                    self.state.set_member(*node, is_member);
                    if let Some(observer) = &self.observer {
                        observer.member_set(id.index, *node, is_member);
                    }
                }
                self.membership = StoredMembership::new(Some(id), membership);
                None
            }
        };
        self.applied = Some(id);
        if let Some(observer) = &self.observer {
            observer.applied(Applied::new(&id, batch.as_ref()), &self.state);
        }
        Ok(())
    }

    fn apply_batch(&mut self, id: &LogId, batch: &Batch) -> Result<(), io::Error> {
        let Decoded { check, entries, order } = decode_batch(batch).map_err(|error| {
            let what = format!("this version cannot read the committed entry {id}, and must not skip it: {error}");
            io::Error::new(io::ErrorKind::InvalidData, what)
        })?;
        if let Some(check) = check {
            self.markers.compare(id.index, check).map_err(|diverged| io::Error::new(io::ErrorKind::InvalidData, diverged))?;
        }
        let before = self.state.now();
        for entry in entries {
            let (timer, request) = (Timer::start(), entry.request);
            tracing::trace!(index = id.index, action = %entry.action, "applying");
            let effects = self.apply_action(&entry);
            if let Some(request) = request {
                timer.stop("apply", &request.id, Some(id.index));
            }
            self.publish_and_post(id.index, effects);
        }
        if let Some(order) = order {
            let effects = self.state.apply_order(&order);
            self.publish_and_post(id.index, effects);
        }
        self.applied_bytes += batch.0.len() as u64;
        if self.markers.is_due(id.index, before, self.state.now()) {
            self.markers.remember(id.index, self.hash());
        }
        Ok(())
    }

    /// Publishes the values that servers check after an answer, and then posts the effects.
    ///
    /// A server can read its mailbox before [`publish`](Machine::publish) runs. With an outdated
    /// `name_changes`, `deleting` or `rule_level`, it would skip checks that the answer needs.
    fn publish_and_post(&mut self, index: u64, effects: Vec<Effect>) {
        self.publish_intent_counts();
        // This update wakes no task, because `publish` will.
        self.progress.send_if_modified(|progress| {
            (progress.deleting, progress.rule_level) = (self.state.deleting(), self.state.rule_level());
            false
        });
        self.outbox.post(index, effects);
    }

    fn publish_intent_counts(&self) {
        let counts = self.state.intent_counts();
        // The counts change with every rename, so only a doubt or a wait for an intent wakes a task.
        self.intents.send_if_modified(|known| {
            let before = std::mem::replace(known, counts);
            if counts.is_awaited && !before.is_awaited {
                // A request waits for an intent, and some node may have queued that intent's end.
                // That node sends its queue once it has this entry.
                self.pace.hurry_all();
            }
            counts.in_doubt > 0 && before != counts || counts.is_awaited != before.is_awaited
        });
    }

    fn apply_action(&mut self, entry: &ActionEntry) -> Vec<Effect> {
        let deleting = self.state.deleting();
        let effects = self.state.apply_action(entry);
        // The followers have to hear of a mark that is taken off, too.
        let disposes = matches!(entry.action, Action::Command(Command::Operate { operation: Operation::Dispose { .. }, .. }));
        self.pace.applied(&effects, self.state.deleting().saturating_sub(deleting) + usize::from(disposes));
        if let Some(observer) = &self.observer {
            observer.carried_out(entry, &effects, &self.state);
        }
        effects
    }

    /// The hash of the state.
    pub(crate) fn hash(&self) -> u128 {
        self.state.hash().0
    }

    /// Says how far the state machine is.
    pub(super) fn publish(&self) {
        // Before the progress, so that a reader who has waited for an entry finds its change.
        if self.catalog.borrow().version() != self.state.catalog().version() {
            self.catalog.send_replace(self.state.catalog().clone());
        }
        self.publish_intent_counts();
        let changes = self.state.fencing_changes();
        self.fencing.send_if_modified(|known| std::mem::replace(known, changes) != changes);
        self.progress.send_replace(Progress {
            applied: self.applied,
            now: self.state.now(),
            next_deadline: self.state.next_tick(),
            settings: self.state.settings_shared(),
            rule_level: self.state.rule_level(),
            deleting: self.state.deleting(),
            address_changes: self.state.address_changes(),
            marker: self.markers.newest(),
            checked: self.markers.checked(),
            applied_bytes: self.applied_bytes,
            kept: self.kept,
        });
    }
}

#[cfg(test)]
impl Machine {
    /// Changes the state behind the log's back, as a bad memory chip or a wrong `apply` would.
    pub(crate) fn spoil(&mut self) {
        let settings = lease::Settings { timeouts_until_barred: 77, ..lease::Settings::default() };
        drop(self.state.apply_action(&ActionEntry::new(self.state.now(), None, Command::Configure(settings).into())));
    }
}
