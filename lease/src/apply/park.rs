//! Requests that wait: put in line, and tried again.

use std::sync::Arc;

use super::Step;
use crate::effect::Effect;
use crate::id::{ClientGuid, FileKey, RequestId};
use crate::outcome::Rejection;
use crate::state::{Answer, Parked, Waiting};
use crate::vocabulary::Opening;

/// The stream of file 0 on which requests wait whose own file the table does not know. Snapshots have this name.
const SPARE_LINE: &str = "waiting for folders";

/// The reason for which a request is parked, besides the breaks of its own file.
#[derive(Debug, Clone, Copy, Default)]
pub(super) struct Wait {
    /// The hash of another file, or of a promise, whose breaks it waits for.
    pub(super) behind: Option<u64>,
    /// The number of an intent. The request then waits for nothing else.
    intent: Option<u64>,
}

impl Wait {
    pub(super) fn for_intent(number: u64) -> Wait {
        Wait { behind: None, intent: Some(number) }
    }

    /// The request waits for this from now on.
    pub(super) fn set(self, parked: Parked, after: u64) -> Parked {
        Parked { after, behind: self.behind, intent: self.intent, ..parked }
    }
}

impl From<Option<u64>> for Wait {
    fn from(behind: Option<u64>) -> Wait {
        Wait { behind, intent: None }
    }
}

pub(super) fn spare_line(file: &FileKey) -> FileKey {
    FileKey { volume: file.volume, stream: Some(Arc::from(SPARE_LINE)), ..FileKey::default() }
}

impl Step<'_> {
    /// The file on which a request without an open is parked. The recall of a promise is no such file.
    pub(super) fn line_for(&self, file: &FileKey, behind: Option<u64>) -> FileKey {
        self.state.line_of(file, behind).cloned().unwrap_or_else(|| spare_line(file))
    }

    /// [`make_line`](Step::make_line) for a known file or the spare line.
    pub(super) fn make_spare_line(&mut self, line: &FileKey, client: Option<ClientGuid>) -> Result<(), Rejection> {
        self.make_line((line, &Arc::from(SPARE_LINE), false), client, false)
    }

    /// Makes a file known, so that a request can be parked on it that is not `parked` yet.
    pub(super) fn make_line(
        &mut self,
        (file, name, directory): (&FileKey, &Arc<str>, bool),
        client: Option<ClientGuid>,
        parked: bool,
    ) -> Result<(), Rejection> {
        if !parked {
            self.state.room_in_line(file, client)?;
            self.state.know_file(file, name, directory);
        }
        Ok(())
    }

    /// Puts a request at the end of the line of a file, and says so.
    pub(super) fn park(&mut self, request: RequestId, file: &FileKey, client: Option<ClientGuid>, waiting: Waiting) {
        self.park_for(request, file, client, waiting, Wait::default());
    }

    /// The same for one that waits for the breaks of another file, or for an intent.
    pub(super) fn park_for(
        &mut self,
        request: RequestId,
        file: &FileKey,
        client: Option<ClientGuid>,
        waiting: Waiting,
        Wait { behind, intent }: Wait,
    ) {
        let ticket = self.state.meta().tickets + 1;
        self.state.meta_mut().tickets = ticket;
        let after = self.state.meta().breaks;
        self.state.put_parked(file, Parked { ticket, request, client, waiting, after, behind, intent });
        self.effects.push(Effect::Parked { to: request });
    }

    /// Tries what is parked on a file again. Without an answer it goes on waiting, for breaks of its own file or of another.
    pub(super) fn attempt_parked(&mut self, file: &FileKey, parked: &Parked) -> Result<Answer, Wait> {
        match &parked.waiting {
            Waiting::Open(open) => {
                let client = parked.client.expect("an open that waits is a client's");
                self.attempt_open(parked.request, Opening::new(open, self.state.rule_level()), client, true)
            }
            Waiting::Lock(asked) => self.attempt_lock(file, asked, true).ok_or(Wait::default()),
            Waiting::Operation { session: _, open, operation } => {
                self.attempt_operation(parked.request, file, *open, operation, true).map_err(Wait::from)
            }
            Waiting::Access(asked) => self.attempt_access(parked.request, asked, true).map_err(Wait::from),
            Waiting::Intent(intent) => self.attempt_intent(parked.request, intent, true),
            Waiting::NfsLock(asked) => self.attempt_nfs_lock(parked.request, asked, true).ok_or(Wait::default()),
        }
    }
}
