//! Grants promises, and recalls them before another server's request is decided.

use super::Step;
use crate::command::Open;
use crate::custody::Folder;
use crate::id::{RequestId, ServerId};
use crate::levels::PROMISES_BESIDE_CUSTODY_SINCE;
use crate::limits::{PROMISE, PROMISES_PER_SERVER_MAX};
use crate::mutation::Mutation;
use crate::outcome::{Outcome, Rejection};
use crate::promise::Subject;
use crate::state::{Answer, Promise, State, Subjects};

impl Step<'_> {
    /// Grants or renews a promise. The subject of a folder's names or leases comes with that `folder`.
    pub(super) fn promise(&mut self, id: RequestId, subject: Subject, folder: Option<Folder>) -> Answer {
        let RequestId { server, incarnation, .. } = id;
        let names = folder.filter(|folder| Subject::names(*folder) == subject);
        if let Some(folder) = names.filter(|_| self.state.rule_level() >= PROMISES_BESIDE_CUSTODY_SINCE)
            && self.state.custody(folder).is_some_and(|custody| !custody.is_of(id))
        {
            // Two servers use the folder, so they share it. The asking server tries again later.
            self.recall_folder(folder);
            return Err(Rejection::FileNotAvailable);
        }
        if !self.state.would_promise(subject, folder, server) {
            return Err(Rejection::FileNotAvailable);
        }
        self.state.set_promise(server, subject, Some(Promise { until: self.state.now().after(PROMISE), recalled: false }));
        self.effects.push(subject.granted(server, incarnation));
        Ok(Outcome::Clear)
    }

    /// Adds a promise to the answer of a request, if the server has the promise `beside`. Half of the server's room stays for those that it asks for.
    pub(super) fn promise_unasked(&mut self, id: RequestId, (subject, folder): (Subject, Option<Folder>), beside: Subject) {
        let has_room = self.state.server(id.server).is_some_and(|server| server.promises.len() < PROMISES_PER_SERVER_MAX / 2);
        if has_room && self.state.has_promise(id.server, beside) {
            // The server learns of a grant from the effect, and needs no word of a refusal.
            self.promise(id, subject, folder).ok();
        }
    }

    /// A server that has the names of a folder gets a promise for each file that it opens there.
    pub(super) fn promise_opened(&mut self, id: RequestId, open: &Open) {
        if let Some(parent) = open.parent.filter(|_| self.state.has_promises() && open.file.stream.is_none()) {
            self.promise_unasked(id, (Subject::file(&open.file), None), Subject::names(Folder::beside(&open.file, parent)));
        }
    }

    /// Recalls other servers' promises on the subjects of a request. Returns what the request has to wait behind, if anything.
    pub(super) fn recall_promises(&mut self, asking: ServerId, subjects: impl FnOnce(&State) -> Subjects) -> Option<u64> {
        if !self.state.has_promises() {
            return None;
        }
        let subjects = subjects(self.state);
        for subject in &subjects {
            let others: Vec<ServerId> = self.state.holders(*subject).filter(|server| *server != asking).collect();
            for server in others {
                self.recall_promise(server, *subject);
                // The pause keeps servers that take turns from paying for a recall each time.
                self.state.set_promise(server, *subject, Some(Promise { until: self.state.now().after(PROMISE), recalled: true }));
            }
        }
        if Mutation::WaitsForNoHolder.is_on() || self.state.index().recalls.is_empty() {
            return None;
        }
        subjects.into_iter().map(Subject::key).find(|key| self.state.awaits_other_life(key, asking)).map(|key| key.behind())
    }

    fn recall_promise(&mut self, server: ServerId, subject: Subject) {
        let incarnation = self.state.server(server).expect("only known servers have promises").incarnation;
        self.tell_end_of_free_use(&subject.key(), (server, incarnation));
    }

    /// A server's life ends. Unless it is known to be `over`, its process may still answer from its caches.
    pub(super) fn end_promises(&mut self, server: ServerId, over: bool) {
        for (subject, promise) in self.state.server(server).map(|known| known.promises.clone()).unwrap_or_default() {
            if !over && !promise.recalled {
                self.recall_promise(server, subject);
            }
            self.state.set_promise(server, subject, None);
        }
    }
}
