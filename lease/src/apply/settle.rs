//! Ends intents: by their server's word, with their server's incarnation, or after another server has looked at the storage.

use std::sync::Arc;

use super::Step;
use crate::custody::Folder;
use crate::id::{FileId, FileKey, OpenId, RequestId, Sequence, ServerId};
use crate::intent::{Intent, NameChange, NewName, Settlement};
use crate::levels::{ALL_CHANGES_KEYED_SINCE, UNFINISHED_FILES_SINCE};
use crate::limits::{CHANGE_KEPT, INTENT_AWAITED, LONG_TIMEOUT_MAX, path_bytes_max};
use crate::state::{File, Granted, Keyed, Phase};

impl Step<'_> {
    pub(super) fn settle(&mut self, request: RequestId, settlement: Settlement) {
        let Some(&number) = self.state.index().intents_asked.get(&request) else { return };
        if self.state.intent(number).is_some_and(Granted::is_only_kept) {
            return;
        }
        match settlement {
            Settlement::Unknown => self.put_in_doubt(number),
            Settlement::Done | Settlement::NotDone => self.end_intent(number, settlement == Settlement::Done),
        }
    }

    /// Several servers may look at the storage. The first answer counts.
    pub(super) fn resolve(&mut self, number: u64, done: bool) {
        if self.state.intent(number).is_some_and(Granted::is_doubted) {
            self.end_intent(number, done);
        }
    }

    /// A new intent names the path of its file, and so ends the doubt about earlier ones. A later `Resolve` could bring an outdated path back.
    pub(super) fn resolve_by(&mut self, newer: &Intent) {
        let doubts = self.state.intents_about(&newer.file).filter(|(_, granted)| !granted.stands());
        let is_done = |name: &NewName| name.path == newer.path;
        let renames = doubts.filter(|(_, granted)| matches!(granted.intent.change, NameChange::Rename(_)));
        let resolved: Vec<(u64, bool)> =
            renames.map(|(number, granted)| (number, granted.intent.new_name().is_some_and(is_done))).collect();
        for (number, done) in resolved {
            self.end_intent(number, done);
        }
    }

    /// A file that still has its name was not removed by a lost server. Otherwise that server's client could take another's removal for its own.
    pub(super) fn resolve_removals_by(&mut self, newer: &Intent) {
        let is_meant =
            |intent: &Intent| intent.may_be_repeated() && intent.change == NameChange::Remove && intent.path == newer.path;
        let doubts = self.state.intents_about(&newer.file).filter(|(_, granted)| granted.is_doubted() && is_meant(&granted.intent));
        for number in doubts.map(|(number, _)| number).collect::<Vec<_>>() {
            self.end_intent(number, false);
        }
    }

    fn end_intent(&mut self, number: u64, done: bool) {
        let Some(Granted { intent, request, is_claimed, .. }) = self.state.set_intent(number, None) else { return };
        if done && intent.may_be_repeated() {
            let phase = Phase::Done(self.state.now().after(CHANGE_KEPT));
            let kept =
                if self.state.rule_level() >= ALL_CHANGES_KEYED_SINCE { intent.without_paths() } else { Intent::clone(&intent) };
            self.state.set_intent(number, Some(Granted { intent: kept.into(), request, phase, is_claimed }));
        }
        self.wake_behind_intent(number);
        if done && !intent.only_announces() && !intent.only_holds() {
            self.state.meta_mut().name_changes += 1;
            self.state.note_names_of(&intent);
        }
        if done && matches!(intent.change, NameChange::Remove | NameChange::Rename(_)) {
            self.state.note_removed_name(request, Folder::beside(&intent.file, intent.folder), &intent.path);
        }
        if let (NameChange::Rename(name), true) = (&intent.change, done) {
            self.renamed(&intent, name);
            self.move_announcements(&intent, name);
        }
    }

    /// Gives the intents to make files below a renamed folder their new paths. If their server is
    /// lost, another one looks for its unfinished files there.
    fn move_announcements(&mut self, rename: &Intent, name: &NewName) {
        if !rename.is_folder || self.state.rule_level() < UNFINISHED_FILES_SINCE {
            return;
        }
        for (number, granted) in self.state.announcements_moved_by(rename) {
            let path = format!("{}{}", name.path, &granted.intent.path[rename.path.len()..]);
            if path.len() <= path_bytes_max(self.state.rule_level()) {
                let intent = Intent { path: path.into(), ..Intent::clone(&granted.intent) };
                self.state.set_intent(number, Some(Granted { intent: intent.into(), ..granted }));
            }
        }
    }

    pub(super) fn wake_behind_intent(&mut self, number: u64) {
        let lines: Vec<FileKey> = self.state.index().waiting_for_intent(number).cloned().collect();
        self.wake.extend(lines);
    }

    /// No server knows whether the storage has the change, so the table breaks every lease on its folders. Even the client that asked has no answer.
    fn put_in_doubt(&mut self, number: u64) {
        let Some(granted) = self.state.intent(number).filter(|granted| granted.stands()).cloned() else { return };
        for folder in granted.intent.folders() {
            self.child_changed(&granted.intent.file, Some(folder), None);
        }
        // No open waits for its client longer than this.
        let phase = Phase::InDoubt(self.state.now().after(LONG_TIMEOUT_MAX));
        self.state.set_intent(number, Some(Granted { phase, ..granted }));
        self.state.meta_mut().name_changes += 1;
        self.wake_behind_intent(number);
    }

    fn intents_of(&self, server: ServerId) -> Vec<u64> {
        let Some(incarnation) = self.state.server(server).map(|known| known.incarnation) else { return Vec::new() };
        let [first, last] = [0, u64::MAX].map(|sequence| RequestId { server, incarnation, sequence: Sequence::new(sequence) });
        self.state.index().intents_asked.range(first..=last).map(|(_, number)| *number).collect()
    }

    /// A server's incarnation ends, and leaves its intents in doubt.
    pub(super) fn doubt_intents(&mut self, server: ServerId) {
        let is_silent = self.state.has_lost_incarnation(server);
        for number in self.intents_of(server) {
            let standing = self.state.intent(number).filter(|granted| is_silent && granted.stands());
            if let Some(rename) = standing.map(|granted| Arc::clone(&granted.intent)).filter(|intent| intent.new_name().is_some()) {
                self.state.note_interrupted(&rename);
            }
            self.put_in_doubt(number);
        }
    }

    /// A server that stops in order has reported every file that it has made.
    pub(super) fn end_creating(&mut self, server: ServerId) {
        for number in self.intents_of(server) {
            if self.state.intent(number).is_some_and(|granted| granted.stands() && granted.intent.change == NameChange::Create) {
                self.end_intent(number, false);
            }
        }
    }

    /// The deadline of an intent's phase has come.
    pub(super) fn age_intent(&mut self, number: u64) {
        let standing = self.state.intent(number).filter(|granted| granted.stands()).cloned();
        self.state.set_intent(number, standing.map(|granted| Granted { phase: Phase::Standing, ..granted }));
        self.wake_behind_intent(number);
    }

    /// A server has to delete a file. Until it has, the table grants no lease on the folder, whose listing would still show the name.
    pub(super) fn hold_for_deletion(&mut self, file: &FileKey, folder: Option<FileId>, by: ServerId) {
        let uses_intents = self.state.server(by).is_some_and(|server| server.uses_intents);
        if let Some((folder, path)) = folder.zip(self.state.name_of(file)).filter(|_| uses_intents && file.stream.is_none()) {
            let intent = Intent::new(file.clone(), Arc::clone(path), folder, NameChange::Remove);
            self.state.note_removed_name(None, Folder::beside(file, folder), &intent.path);
            self.keep_intent(None, Arc::new(intent), Phase::Young(self.state.now().after(INTENT_AWAITED)));
        }
    }

    /// A server has deleted a file that went with its last open.
    pub(super) fn end_hold_for_deletion(&mut self, file: &FileKey) {
        let ordered = self.state.intents_about(file).filter(|(_, granted)| granted.request.is_none());
        for number in ordered.map(|(number, _)| number).collect::<Vec<_>>() {
            self.end_intent(number, false);
        }
    }

    /// Gives a renamed file, its streams and the open files below it their new paths.
    fn renamed(&mut self, intent: &Intent, name: &NewName) {
        let moved = |(file, _): (&File, _)| {
            Some((file.key().clone(), format!("{}{}", name.path, file.name().strip_prefix(&*intent.path)?)))
        };
        let mut paths: Vec<(FileKey, String)> = self.state.opens_moved_by(intent).into_iter().filter_map(moved).collect();
        let streams: Vec<FileKey> = self.state.index().streams_of(intent.file.clone()).collect();
        for stream in streams {
            let Some(known) = self.state.name_of(&stream) else { continue };
            // No file has a colon in its name.
            let part = stream.stream.as_ref().and(known.find(':')).map_or("", |at| &known[at..]);
            paths.push((stream.clone(), format!("{}{part}", name.path)));
            self.move_opens(&stream, Some(intent.folder), Some(name.folder));
        }
        paths.sort();
        paths.dedup();
        let bytes_max = path_bytes_max(self.state.rule_level());
        for (file, path) in paths.into_iter().filter(|(_, path)| path.len() <= bytes_max) {
            self.set_path(&file, &Arc::from(path), intent.through.map(|(_, open)| open));
        }
    }

    /// Changes the path of a known file. A client reconnects a lease by its path, so each durable open keeps the path that its client may still use:
    /// the renaming client may have missed the answer, and no other client learns of the rename.
    fn set_path(&mut self, file: &FileKey, path: &Arc<str>, renamer: Option<OpenId>) {
        // A client that repeats its rename may miss that answer too.
        let Some(record) = self.state.file(file).filter(|record| record.name() != path) else { return };
        let former = Arc::clone(record.name());
        let is_leased = |open| record.open(open).is_some_and(|open| open.key().is_some());
        let kept = record.handles().filter(|(open, handle)| {
            handle.survival.is_some() && is_leased(*open) && (handle.former_path.is_none() || Some(*open) == renamer)
        });
        let kept: Vec<OpenId> = kept.map(|(open, _)| open).collect();
        let mut edit = self.state.edit_file(file);
        edit.rename(path);
        for open in kept {
            edit.edit_handle(open, |handle| handle.former_path = Some(Arc::clone(&former)));
        }
    }
}
