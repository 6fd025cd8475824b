//! Waits for what stands in the way of an open only for a moment: a deletion that another node is
//! carrying out, or an open that a node holds for a client of NFS 3.

use std::time::Duration;

use backon::{BackoffBuilder as _, ExponentialBackoff, ExponentialBuilder};
use lease::{FileKey, Rejection};

use super::Wanted;
use super::resolve::Target;
use crate::base::{AccessMask, Error, Result};
use crate::operations::Caller;

/// The pauses while another node deletes the file that has the name. They take two seconds in all.
const DELETION_PAUSES: ExponentialBuilder = ExponentialBuilder::new().with_min_delay(Duration::from_millis(4)).with_max_times(9);

/// The waits that one request has left.
pub(super) struct Obstacles {
    deletion_pauses: ExponentialBackoff,
    awaits_transient_opens: bool,
    may_delete: bool,
    is_replay: bool,
    /// The file of this round, and true if the round has made it.
    file: Option<(FileKey, bool)>,
}

impl Obstacles {
    pub(super) fn new(wanted: &Wanted) -> Obstacles {
        Obstacles {
            deletion_pauses: DELETION_PAUSES.build(),
            // An NFS client denies nothing to others, and may delete an open file.
            awaits_transient_opens: wanted.posix.is_none_or(|posix| posix.lasting.is_none()),
            may_delete: wanted.desired.contains(AccessMask::DELETE),
            is_replay: wanted.replay,
            file: None,
        }
    }

    /// Remembers this round's file, and waits for the opens of NFS 3 if the request may delete it.
    /// Fails if the client has moved to another node.
    pub(super) async fn note_target(&mut self, caller: &mut Caller<'_>, target: &Target) -> Result<()> {
        let file = target.handle.key();
        if target.made {
            caller.note_made();
        } else {
            // A client that has moved never learns of this open, so it would never close it.
            caller.check_client_stays()?;
            if self.awaits_transient_opens && self.may_delete {
                // A transient open would delay a deletion, and forbid the rename of a folder.
                caller.await_transient_opens(&file).await;
            }
        }
        self.file = Some((file, target.made));
        Ok(())
    }

    /// Returns once another round may succeed. Fails with the `refusal` if that is final.
    pub(super) async fn wait_out(&mut self, caller: &mut Caller<'_>, refusal: Error) -> Result<()> {
        let (Error::Rejected(rejection), Some((file, made))) = (refusal, self.file.take()) else { return Err(refusal) };
        // The node of a replay's first try may be removing the file that it has made.
        let may_be_taken_back =
            self.is_replay && made && matches!(rejection, Rejection::DeletePending | Rejection::SharingViolation);
        if (rejection == Rejection::BeingDeleted || may_be_taken_back)
            && let Some(pause) = self.deletion_pauses.next()
            && caller.request.cancellation.run_until_cancelled(tokio::time::sleep(pause)).await.is_some()
        {
            return Ok(());
        }
        if rejection == Rejection::SharingViolation && self.awaits_transient_opens && caller.await_transient_opens(&file).await {
            self.awaits_transient_opens = false;
            return Ok(());
        }
        Err(refusal)
    }
}
