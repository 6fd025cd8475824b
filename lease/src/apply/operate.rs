//! What is done through an open (MS-FSA 2.1.4.12): answered when nobody is in the way any more, and noted.

use std::sync::Arc;

use super::Step;
use super::demand::{Actor, Taken, Taker};
use crate::command::Operation;
use crate::custody::Folder;
use crate::id::{FileId, FileKey, OpenId, RequestId, SessionId};
use crate::limits::{OPENS_BELOW_MAX, path_bytes_max};
use crate::outcome::{Limit, Outcome, Rejection};
use crate::promise::Subject;
use crate::range::LockOwner;
use crate::state::{Answer, Deleting, File, Keyed, Locks, Needs, Scope, State, Waiting};

impl Step<'_> {
    /// Answers, or parks the operation and says so.
    pub(super) fn operate(&mut self, id: RequestId, session: SessionId, open: OpenId, operation: &Operation) -> Option<Answer> {
        let file = match self.file_of(id, session, open) {
            Ok(file) => file,
            Err(rejection) => return Some(Err(rejection)),
        };
        if let Operation::Rename { name, .. } = operation
            && name.len() > path_bytes_max(self.state.rule_level())
        {
            return Some(Err(Rejection::LimitReached(Limit::NameBytes)));
        }
        if !self.state.may_be_truncation_of_create(&file, open, operation) {
            self.use_open(&file, open);
        }
        match self.attempt_operation(id, &file, open, operation, false) {
            Ok(answer) => Some(answer),
            Err(behind) => {
                let client = self.state.session(session).expect("the session was just looked at").client;
                let waiting = Waiting::Operation { session, open, operation: operation.clone() };
                self.park_for(id, &file, Some(client), waiting, behind.into());
                None
            }
        }
    }

    /// The file of an open of the asking server.
    pub(super) fn file_of(&self, id: RequestId, session: SessionId, open: OpenId) -> Result<FileKey, Rejection> {
        self.session_of(id, session)?;
        let hash = self.state.index().opens.get(&session).and_then(|opens| opens.get(open)).ok_or(Rejection::NoSuchOpen)?;
        let file = self.state.file_of_open(open, hash).ok_or(Rejection::NoSuchOpen)?;
        Ok(file.key().clone())
    }

    /// Tries an operation, from the beginning each time (LS-046). Without an answer it has to wait for breaks, which now run, on its own
    /// file or on another.
    pub(super) fn attempt_operation(
        &mut self,
        id: RequestId,
        file: &FileKey,
        open: OpenId,
        operation: &Operation,
        parked: bool,
    ) -> Result<Answer, Option<u64>> {
        let by = Taker::through(self.state.file(file).and_then(|record| record.open(open)), parked);
        let behind =
            self.recall_promises(id.server, |state| state.subjects_of_operation(file, state.folder_of(file, open), operation));
        let is_quarantined = self.state.is_quarantined(|| Scope::of_operation(file, operation));
        if self.recall_for(id, Needs::of_operation(file, operation).asked_by(by.client)) || behind.is_some() || is_quarantined {
            return self.state.room_in_line(file, by.client).err().filter(|_| !parked).map(Err).ok_or(behind);
        }
        if *operation == (Operation::Dispose { delete: true }) {
            self.close_own_kept_opens(file, by.client);
        }
        self.free_yielding_locks_for(file, operation);
        match self.take(file, by, |state| state.demands_of(file, &state.actor(file, open)?, operation)) {
            Err(rejection) => Ok(Err(rejection)),
            Ok(Taken::Waits(behind)) => Err(behind),
            Ok(Taken::All) => {
                let answer = self.state.actor(file, open).and_then(|actor| self.done(file, &actor, operation));
                if answer.is_ok() && matches!(operation, Operation::Read { .. } | Operation::Write { .. }) {
                    self.free(file, open);
                }
                if let (Ok(_), Operation::Rename { parent: Some(parent), .. }) = (&answer, operation) {
                    // With it the server need not wait for its question after the rename.
                    let folder = Folder::beside(file, *parent);
                    self.promise_unasked(id, (Subject::leases(folder), Some(folder)), Subject::file(file));
                }
                Ok(answer)
            }
        }
    }

    /// Looks at the locks, and notes what the operation leaves behind.
    pub(super) fn done(&mut self, file: &FileKey, actor: &Actor, operation: &Operation) -> Answer {
        let range = operation.range();
        let writes = matches!(operation, Operation::Write { .. });
        let locks = self.state.file(file).and_then(File::locks);
        let is_advisory = |owner| {
            let is_of_posix = match owner {
                LockOwner::Open(open) => self.state.file(file).is_some_and(|record| self.state.follows_posix(record, open)),
                LockOwner::Nfs(_) => true,
            };
            let may_be_own = match (owner, actor.open) {
                (LockOwner::Open(holder), Some(open)) => {
                    self.state.file(file).is_some_and(|record| record.may_stand_for(open, holder))
                }
                _ => false,
            };
            may_be_own || is_of_posix && self.state.acts_as_posix(actor)
        };
        let forbidden = |locks: &Locks, range| locks.forbid(actor.open.map(LockOwner::Open), is_advisory, range, writes);
        if range.is_some_and(|range| locks.is_some_and(|locks| forbidden(locks, range))) {
            self.ask_about_locks(file);
            return Err(Rejection::FileLockConflict);
        }
        let reach = locks.and_then(|locks| reach(operation, locks.allocation()));
        if let Some(reach) = reach {
            self.state.edit_file(file).set_allocation(reach);
        }
        self.leave_behind(file, actor, operation);
        Ok(Outcome::Clear)
    }

    fn leave_behind(&mut self, file: &FileKey, actor: &Actor, operation: &Operation) {
        let key = actor.parent_lease.map(|lease| lease.key);
        match operation {
            Operation::Rename { name, parent, replaces: _ } => {
                if self.state.posix_renamer(file, actor).is_some() {
                    self.rename_below(file, name);
                }
                self.rename(file, name);
                self.child_changed(file, actor.parent, key);
                if parent.is_some() && *parent != actor.parent {
                    self.move_opens(file, actor.parent, *parent);
                    self.child_changed(file, *parent, key);
                }
            }
            Operation::Link { parent } => self.child_changed(file, parent.or(actor.parent), key),
            Operation::Dispose { delete } => match actor.open {
                Some(_) => {
                    self.state.edit_file(file).set_deleting(delete.then_some(Deleting::Pending { parent_key: key }));
                }
                // Who has no open takes the name away himself, now.
                None => self.child_changed(file, actor.parent, key),
            },
            // The size and the times of what was written reach the directory when the handle is closed (LS-132), if there is one.
            Operation::Write { .. } => match actor.open {
                // Where it does not lie in a directory yet that is known, it may by then.
                Some(open) => self.state.edit_file(file).edit_open(open, |open| open.modified = true),
                None => self.child_changed(file, actor.parent, key),
            },
            Operation::Resize { .. } => {
                self.child_changed(file, actor.parent, key);
                if let Some(open) = actor.open {
                    self.state.edit_file(file).edit_open(open, |open| open.resized = true);
                }
            }
            Operation::SetAttributes => self.child_changed(file, actor.parent, key),
            Operation::Use { position } => {
                if let Some((open, position)) = actor.open.zip(*position) {
                    self.set_position(file, open, position);
                }
            }
            Operation::Read { .. } | Operation::SetSecurity => (),
        }
    }

    /// Gives the open files below a directory their new paths, by which a server finds them at a reconnect.
    fn rename_below(&mut self, directory: &FileKey, name: &str) {
        let Some(old) = self.state.file(directory).map(|record| format!("{}\\", record.name())) else { return };
        let below = self.state.opens_below(directory, OPENS_BELOW_MAX).unwrap_or_default();
        let moved = |file: &File| Some((file.key().clone(), format!("{name}\\{}", file.name().strip_prefix(&old)?)));
        let paths: Vec<(FileKey, String)> = below.into_iter().filter_map(|(file, _)| moved(file)).collect();
        let bytes_max = path_bytes_max(self.state.rule_level());
        for (file, path) in paths.into_iter().filter(|(_, path)| path.len() <= bytes_max) {
            self.state.edit_file(&file).rename(&Arc::from(path));
        }
    }

    /// The file has another path, and so have its streams.
    fn rename(&mut self, file: &FileKey, name: &Arc<str>) {
        if let Some(former) = self.state.name_of(file).cloned() {
            self.state.note_name_lost(file, &former);
            self.state.note_name_gained(file, name);
        }
        if self.state.file(file).is_some() {
            self.state.edit_file(file).rename(name);
        }
        if file.stream.is_some() {
            return;
        }
        let streams: Vec<FileKey> = self.state.index().streams_of(file.clone()).skip(1).collect();
        for stream in streams {
            let Some(record) = self.state.file(&stream) else { continue };
            // No file has a colon in its name.
            let path = record.name().split_once(':').map_or_else(|| name.to_string(), |(_, part)| format!("{name}:{part}"));
            if path.len() <= path_bytes_max(self.state.rule_level()) {
                self.state.edit_file(&stream).rename(&Arc::from(path));
            }
        }
    }

    /// Changes where all opens of a file lie that were opened in this directory: their path is the same.
    pub(super) fn move_opens(&mut self, file: &FileKey, from: Option<FileId>, into: Option<FileId>) {
        let opens = self.state.file(file).into_iter().flat_map(File::opens).filter(|open| open.parent == from);
        let opens: Vec<OpenId> = opens.map(|open| open.id).collect();
        for open in opens {
            self.state.edit_file(file).edit_open(open, |open| open.parent = into);
        }
    }
}

/// How far the data of a file with locks may reach after this, if it may be another end than the known one. Too much costs grants, too
/// little coherence: so what does not say where it ends may end anywhere.
fn reach(operation: &Operation, known: u64) -> Option<u64> {
    match operation {
        Operation::Write { range } => {
            let end = range.map_or(u64::MAX, |range| range.offset.saturating_add(range.length));
            Some(known.max(end))
        }
        // Locks that begin behind a new end count for nothing (LS-035).
        Operation::Resize { allocation } => Some(allocation.unwrap_or(u64::MAX)),
        Operation::Read { .. }
        | Operation::Rename { .. }
        | Operation::Link { .. }
        | Operation::Dispose { .. }
        | Operation::SetSecurity
        | Operation::SetAttributes
        | Operation::Use { .. } => None,
    }
}

impl State {
    /// Who does what is done through an open.
    pub(super) fn actor(&self, file: &FileKey, open: OpenId) -> Result<Actor, Rejection> {
        let record = self.file(file).ok_or(Rejection::NoSuchOpen)?;
        Ok(Actor::through(record, record.open(open).ok_or(Rejection::NoSuchOpen)?))
    }
}
