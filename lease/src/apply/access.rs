//! What is done to a file by who has no open of it: clients of NFSv3, programs on a server's host.

use super::Step;
use super::demand::{Actor, Demands, Taken, Taker};
use super::park::spare_line;
use super::sharing::demands_of_sharing;
use crate::command::{Access, ForeignAccess, Operation, Share};
use crate::id::{FileKey, RequestId};
use crate::limits::{NAME_BYTES_MAX, path_bytes_max};
use crate::outcome::{Limit, Rejection};
use crate::state::{Answer, Needs, Own, Scope, State, Waiting};

/// What an open of SMB would have to be allowed for this. A server whose NFS clients heed the share modes of SMB asks that of each access, for
/// these clients have no open that would have asked before.
fn needs(operation: &Operation) -> Access {
    Access(match operation {
        Operation::Read { range: Some(_) } => Access::READ_DATA,
        Operation::Write { .. } | Operation::Resize { .. } => Access::WRITE_DATA,
        Operation::Rename { .. } | Operation::Dispose { delete: true } => Access::DELETE,
        Operation::Read { range: None }
        | Operation::Link { .. }
        | Operation::Dispose { delete: false }
        | Operation::SetSecurity
        | Operation::SetAttributes
        | Operation::Use { .. } => 0,
    })
}

fn check(asked: &ForeignAccess, rule_level: u32) -> Result<(), Rejection> {
    let renamed = if let Operation::Rename { name, .. } = &asked.operation { Some(name) } else { None };
    let names = [renamed, asked.file.stream.as_ref()].into_iter().flatten();
    if names.map(|name| name.len()).sum::<usize>() > path_bytes_max(rule_level)
        || asked.file.stream.as_ref().is_some_and(|stream| stream.len() > NAME_BYTES_MAX)
    {
        return Err(Rejection::LimitReached(Limit::NameBytes));
    }
    // Whoever has no open has marked nothing to be deleted, and takes no mark off; nor does he use one.
    if matches!(asked.operation, Operation::Dispose { delete: false } | Operation::Use { .. }) {
        return Err(Rejection::InvalidParameter);
    }
    Ok(())
}

impl Step<'_> {
    /// Answers, or parks the access and says so.
    pub(super) fn access(&mut self, id: RequestId, asked: &ForeignAccess) -> Option<Answer> {
        if let Err(rejection) = check(asked, self.state.rule_level()) {
            return Some(Err(rejection));
        }
        if asked.operation == Operation::SetAttributes {
            self.state.note_reported(&asked.file, asked.parent);
        }
        match self.attempt_access(id, asked, false) {
            Ok(answer) => Some(answer),
            Err(behind) => {
                let line = self.line_for(&asked.file, behind);
                self.park_for(id, &line, None, Waiting::Access(asked.clone()), behind.into());
                None
            }
        }
    }

    /// Tries an access, from the beginning each time. Without an answer it has to wait for breaks, which now run.
    pub(super) fn attempt_access(&mut self, id: RequestId, asked: &ForeignAccess, parked: bool) -> Result<Answer, Option<u64>> {
        let ForeignAccess { file, parent, operation } = asked;
        let behind = self.recall_promises(id.server, |state| state.subjects_of_operation(file, *parent, operation));
        if self.recall_for(id, Needs::of_access(asked, self.state.rule_level()))
            || behind.is_some()
            || self.state.is_quarantined(|| Scope::of_access(asked))
        {
            // An access names neither the path nor the kind of its file, so it cannot make that file known.
            let spare = spare_line(file);
            let line = if self.state.file(file).is_some() { file } else { &spare };
            let refusal = if parked { None } else { self.make_spare_line(line, None).err() };
            return refusal.map(Err).ok_or(behind.or(Some(spare.behind())));
        }
        let allowed = || self.state.check_kept_from_all(file).and_then(|()| self.state.check_grace(file.volume, false, parked));
        if operation.takes_anything()
            && let Err(rejection) = allowed()
        {
            self.expect_persistent_reconnects(file);
            return Ok(Err(rejection));
        }
        let actor = Actor::without_open(*parent);
        self.free_yielding_locks_for(file, operation);
        match self.take(file, Taker::without_open(parked), |state| state.demands_of_access(file, &actor, operation)) {
            Err(rejection) => Ok(Err(rejection)),
            Ok(Taken::Waits(behind)) => Err(behind),
            Ok(Taken::All) => Ok(self.done(file, &actor, operation)),
        }
    }
}

impl State {
    /// What an access demands, or that it can not be done whatever the others do: first what an open for it would, then the access itself.
    pub(super) fn demands_of_access(&self, file: &FileKey, actor: &Actor, operation: &Operation) -> Result<Demands, Rejection> {
        if let Some(record) = self.file(file) {
            let share = Share(Share::READ | Share::WRITE | Share::DELETE);
            let mut conflicting = demands_of_sharing(record, Own::default(), needs(operation), share)?;
            if conflicting.waits || !conflicting.blockers.is_empty() {
                conflicting.behind = Some(file.behind());
                return Ok(conflicting);
            }
        }
        self.demands_of(file, actor, operation)
    }
}
