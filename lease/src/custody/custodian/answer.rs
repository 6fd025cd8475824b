//! The answers that a server gives without the log. Each is a simple yes; none means that the log decides.

use std::sync::Arc;
use std::time::Duration;

use super::order::names_of;
use super::{Borrowed, Custodian, DROP_AFTER, Early, Stage, Subject};
use crate::command::{Command, ForeignAccess, Operation};
use crate::custody::{EarlyGrant, Folder};
use crate::id::{FileId, FileKey, OpenId, SessionId};
use crate::intent::{Intent, NameChange};
use crate::limits::PATH_BYTES_MAX;
use crate::mutation::Mutation;
use crate::outcome::Outcome;

impl Custodian {
    /// Answers an open. The grant comes from a copy of the table that had applied the log up to `index` or further.
    pub fn open(&mut self, grant: EarlyGrant, index: u64, now: Duration) -> Option<Outcome> {
        let mut subjects = names_of(&grant.open);
        let owners = [Subject::Session(grant.open.session), Subject::Connection(grant.connection), Subject::Server];
        // An open that deletes or renames a folder forbids renames into it, so the server needs that folder too.
        let guarded = grant.open.guards_folder().then(|| Folder::from(grant.open.file.clone()));
        if !self.uses(grant.folder, now)
            || guarded.is_some_and(|folder| !self.uses(folder, now))
            || !self.are_unused(&subjects, grant.open.only_lists(), grant.folder, index)
            || !self.requests.are_applied(&owners, index)
        {
            return None;
        }
        subjects.extend(guarded.map(Subject::Folder));
        let Borrowed::Held { ids, sealed_for, .. } = self.folders.get_mut(&grant.folder)? else { return None };
        let id = OpenId::new(ids.next()?);
        // Another client may have missed the answer to its CLOSE. After a failover it could reclaim
        // that open first, and this client would lose its own.
        if grant.sealer.is_some() && *sealed_for.entry(grant.open.file.file).or_insert(grant.client) != grant.client {
            return None;
        }
        if grant.open.created {
            self.note_made(&grant.open.file);
        }
        subjects.extend(owners.into_iter().chain([Subject::Open(id), Subject::Folder(grant.folder)]));
        self.about.extend(subjects.iter().map(|subject| (*subject, id)));
        self.unrecorded.insert((now, id));
        self.counts.opens += 1;
        if !grant.open.directory {
            self.note_private(grant.folder, grant.open.file.file, now);
        }
        let (outcome, drop_at) = (grant.outcome(id), Some(self.heard + DROP_AFTER));
        let early = Early {
            grant,
            subjects,
            stage: Stage::Unsent,
            since: now,
            drop_at,
            written: false,
            deleting: false,
            closed: false,
            deleted: false,
            awaited: false,
            changing: None,
        };
        self.opens.insert(id, early);
        Some(outcome)
    }

    /// True if things in a folder are still unused that a copy of the table at this index has shown as unused. Other servers would have had
    /// the folder recalled, so only this server's own requests can be missing from a copy that is as new as the custody.
    pub(super) fn are_unused(&self, subjects: &[Subject], listing: bool, folder: Folder, index: u64) -> bool {
        let both_list = |subject, id| listing && matches!(subject, Subject::File(_)) && self.opens[&id].grant.open.only_lists();
        matches!(self.folders.get(&folder), Some(Borrowed::Held { index: lent, .. }) if *lent <= index)
            && subjects.iter().all(|subject| self.opens_about(*subject).all(|id| both_list(*subject, id)))
            && self.requests.are_applied(subjects, index)
    }

    /// Lets a rename through an early open replace a file, which a copy of the table at `index` has shown as
    /// [unused](crate::State::is_unused), and as promised to no other server.
    pub fn allow_replacing(&mut self, open: OpenId, (folder, file): (Folder, FileId), index: u64) {
        if self.are_unused(&[Subject::File(file)], false, folder, index) {
            self.add_subject(open, Subject::File(file));
            self.add_subject(open, Subject::Folder(folder));
        }
    }

    fn add_subject(&mut self, open: OpenId, subject: Subject) {
        if let Some(early) = self.opens.get_mut(&open)
            && self.about.insert((subject, open))
        {
            early.subjects.push(subject);
        }
    }

    /// True if the table has not been sent an open yet.
    pub fn is_unsent(&self, open: OpenId) -> bool {
        self.opens.get(&open).is_some_and(|early| early.stage == Stage::Unsent)
    }

    /// True if the custodian may still answer for this open.
    #[doc(hidden)]
    pub fn has_open(&self, open: OpenId) -> bool {
        self.opens.contains_key(&open)
    }

    /// True if a file is marked for deletion by an early answer.
    pub fn deletes(&self, file: &FileKey) -> bool {
        let mut opens = self.opens_about(Subject::File(file.file)).map(|id| &self.opens[&id]);
        opens.any(|early| early.grant.open.file == *file && !early.deleted && (early.deleting || early.closed && early.deletes()))
    }

    /// Answers an operation, a close, the report of a deletion, or a change of attributes without an open.
    #[expect(clippy::wildcard_enum_match_arm, reason = "the log decides all other commands")]
    pub fn answer(&mut self, command: &Command, now: Duration) -> Option<Outcome> {
        match command {
            Command::Operate { operation: Operation::Rename { parent, .. } | Operation::Link { parent }, .. }
                if parent.is_none_or(|parent| self.is_guarded(parent)) =>
            {
                None
            }
            Command::Operate { session, open, operation } => {
                self.usable(*session, *open, now)?;
                self.operate(*open, operation, now).then_some(Outcome::Clear)
            }
            Command::Close { session, open } => self.close(*session, *open, now),
            Command::Deleted { file } => self.note_deleted(file),
            // The table would only recall promises, and break leases on the folder.
            Command::ForeignAccess(ForeignAccess { file, parent: Some(parent), operation: Operation::SetAttributes }) => {
                let folder = Folder::beside(file, *parent);
                let is_early = self.allows_any_change(folder) && self.uses(folder, now) && self.caches_alone(file, now);
                // A server reports a new file in this way too, if the table knows no open of it.
                is_early.then(|| self.note_made(file)).map(|()| Outcome::Clear)
            }
            _ => None,
        }
    }

    fn note_deleted(&mut self, file: &FileKey) -> Option<Outcome> {
        let id = self.opens_about(Subject::File(file.file)).find(|id| self.opens[id].closed).filter(|_| self.deletes(file))?;
        let early = self.opens.get_mut(&id)?;
        if early.stage == Stage::Unsent {
            let name = Arc::clone(&early.grant.open.name);
            self.note_name_change(file, &name, None);
            self.forget(id);
        } else if early.stage == Stage::Recorded && early.grant.is_firm {
            early.deleted = true;
        } else {
            return None;
        }
        Some(Outcome::Deleted)
    }

    /// Answers a rename or a link, as an intent does. Until [`end_change`](Custodian::end_change) the server does not record the open,
    /// so it keeps the folders, and no other request gets at the files. False if the log has to decide.
    #[doc(hidden)]
    pub fn begin_change(&mut self, intent: &Intent, now: Duration) -> bool {
        let Some((_, id)) = intent.through.filter(|(_, id)| self.is_unsent(*id) && intent.new_name().is_some()) else {
            return false;
        };
        let Early { grant, changing, .. } = &self.opens[&id];
        let before = (Arc::clone(&grant.open.name), grant.open.parent);
        let links_over_file = matches!(&intent.change, NameChange::Link(name) if name.replaces.is_some());
        let is_granted = changing.is_none() && !links_over_file && self.answer(&intent.without_hold(), now).is_some();
        if is_granted {
            self.opens.entry(id).and_modify(|early| early.changing = Some(before));
        }
        is_granted
    }

    /// Ends a change that was answered early. Unless it is `done`, the open has its former path again.
    #[doc(hidden)]
    pub fn end_change(&mut self, id: OpenId, done: bool) {
        let Some(early) = self.opens.get_mut(&id) else { return };
        let (open, is_awaited) = (&mut early.grant.open, early.awaited);
        match early.changing.take() {
            Some(before) if !done => (open.name, open.parent) = before,
            Some((old, _)) => {
                let (file, new) = (open.file.clone(), Arc::clone(&open.name));
                self.note_name_change(&file, &old, Some(&new));
            }
            None => {}
        }
        if is_awaited {
            self.advance(id);
        }
    }

    /// True if an early open of a folder forbids new names in it.
    fn is_guarded(&self, folder: FileId) -> bool {
        self.opens_about(Subject::File(folder)).any(|id| self.opens[&id].grant.open.guards_folder())
    }

    fn usable(&mut self, session: SessionId, id: OpenId, now: Duration) -> Option<&mut Early> {
        let early = self.opens.get(&id).filter(|early| early.grant.open.session == session && !early.closed && !early.awaited)?;
        if self.uses(early.grant.folder, now) { self.opens.get_mut(&id) } else { None }
    }

    fn operate(&mut self, id: OpenId, operation: &Operation, now: Duration) -> bool {
        let Some(early) = self.opens.get_mut(&id) else { return false };
        let (unsent, file) = (early.stage == Stage::Unsent, early.grant.open.file.clone());
        // A client reclaims an open by its first name, and needs its rights again for that.
        let is_sealed = early.grant.sealer.is_some() && !Mutation::RenamesThroughOrphan.is_on();
        match operation {
            _ if early.grant.is_firm && !early.grant.open.may_change() && !matches!(operation, Operation::Read { .. }) => false,
            Operation::Rename { .. } | Operation::Link { .. } | Operation::SetSecurity if is_sealed => false,
            // The folder may have other opens.
            _ if early.grant.open.only_lists() => *operation == Operation::SetAttributes && self.caches_alone(&file, now),
            // Once the open is recorded, the table promises free use instead.
            Operation::Read { .. } => early.stage != Stage::Recorded,
            Operation::Write { .. } | Operation::Resize { .. } => {
                early.written |= unsent;
                early.written && early.stage != Stage::Recorded
            }
            Operation::SetAttributes | Operation::SetSecurity => self.caches_alone(&file, now),
            Operation::Dispose { delete } if unsent => {
                early.deleting = *delete;
                true
            }
            // Once the open is sent, only a repeated mark is answered early. The table has to see
            // the first one, even with delete-on-close, because it then refuses new opens.
            Operation::Dispose { delete: true } if early.grant.is_firm => early.deleting,
            Operation::Rename { name, parent, replaces } if unsent => self.rename(id, name, (*parent, *replaces), now),
            Operation::Link { parent } => {
                self.private.remove(file.file);
                unsent && [Some(early.grant.folder.id), early.grant.open.parent].contains(parent)
            }
            Operation::Dispose { .. } | Operation::Rename { .. } | Operation::Use { .. } => false,
        }
    }

    fn rename(&mut self, id: OpenId, name: &Arc<str>, (parent, replaces): (Option<FileId>, Option<FileId>), now: Duration) -> bool {
        let EarlyGrant { folder, open, .. } = &self.opens[&id].grant;
        let Some(target) = parent.map(|id| Folder::beside(&open.file, id)) else { return false };
        // A record names two folders, so the table could not check the custody of a third.
        let two_folders = open.parent == Some(folder.id) || open.parent == Some(target.id);
        let moved = (target != *folder).then_some(open.file.file);
        let replaceable = replaces.is_none_or(|file| self.about.contains(&(Subject::File(file), id)));
        let may_enter = two_folders && (moved.is_none() || self.allows_any_change(target));
        if open.directory || name.len() > PATH_BYTES_MAX || !may_enter || !replaceable || !self.uses(target, now) {
            return false;
        }
        if let Some(file) = replaces {
            self.note_name_change(&FileKey { file, ..target.key() }, name, None);
        }
        for file in replaces.into_iter().chain(moved) {
            self.private.remove(file);
        }
        self.add_subject(id, Subject::Folder(target));
        self.opens
            .entry(id)
            .and_modify(|early| (early.grant.open.name, early.grant.open.parent) = (Arc::clone(name), Some(target.id)));
        true
    }

    fn close(&mut self, session: SessionId, id: OpenId, now: Duration) -> Option<Outcome> {
        // Under firm custody any further open of the file waits until the table has this close.
        let may_delete = |early: &Early| early.stage == Stage::Unsent || early.stage == Stage::Recorded && early.grant.is_firm;
        let early =
            self.usable(session, id, now).filter(|early| early.changing.is_none() && (!early.deletes() || may_delete(early)))?;
        let delete = early.deletes();
        early.closed = true;
        match early.stage {
            // An open that deletes stays until the file is gone, so that nobody opens the file in between.
            Stage::Unsent if !delete => self.forget(id),
            Stage::Recorded => {
                early.since = now;
                self.unrecorded.insert((now, id));
            }
            Stage::Unsent | Stage::Recording | Stage::Closing => {}
        }
        Some(Outcome::Closed { delete })
    }
}
