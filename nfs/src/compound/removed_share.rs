//! Releases state on a share that has been removed.
//!
//! On a removed share, the PUTFH before a CLOSE, LOCKU or DELEGRETURN fails, so that operation does
//! not run. The client forgets its state all the same, and never asks again. So the node releases
//! the state during the PUTFH, or else a lock would block other clients once the share is back.

use files::Caller;

use super::Compound;
use super::locks::lock_of;
use crate::decode::{OnFile, Operation, Range};
use crate::state::StateId;
use crate::status::Result;

/// The state that a client gives up.
#[derive(Debug, Clone, Copy)]
pub(super) enum Forgotten {
    OpenOrDelegation(StateId),
    Lock(StateId, Range),
}

impl Forgotten {
    pub(super) fn by(operation: &Operation) -> Option<Forgotten> {
        if let Operation::File(OnFile::Unlock { state, range }) = operation {
            return Some(Forgotten::Lock(*state, *range));
        }
        let Operation::File(OnFile::Close(state) | OnFile::ReturnDelegation(state)) = operation else { return None };
        Some(Forgotten::OpenOrDelegation(*state))
    }
}

impl Compound {
    pub(super) async fn release_on_removed_share(&self, caller: &mut Caller<'_>, forgotten: Forgotten) -> Result<()> {
        let client = self.client()?;
        match forgotten {
            Forgotten::OpenOrDelegation(id) => {
                // At the news of a loss, Linux would try to recover all its opens. On the removed
                // share that fails, and ends its other locks there.
                self.life.close_state(&client, |part| part.other == id.other, false).await;
            }
            Forgotten::Lock(id, range) => {
                let Ok(file) = client.states.lock().file_of(id) else { return Ok(()) };
                caller.unlock_range(file, client.owner(id.lock_owner()), lock_of(range)?.range).await?;
            }
        }
        Ok(())
    }
}
