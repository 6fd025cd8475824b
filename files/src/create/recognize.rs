//! Step 1 of a CREATE: answers a request that the cluster has carried out before.
//!
//! | module | the request |
//! | --- | --- |
//! | [`replay`] | has the replay flag and a CreateGuid that the table knows |
//! | [`again`] | reconnects an open that the table has kept |
//! | [`reclaim`] | reconnects an early open that the table has never had |
//! | [`repeated`] | is a creation that Linux, a Mac or an NFS client repeats by its path |

mod again;
mod reclaim;
mod repeated;
mod replay;

use std::sync::Arc;

pub use self::again::Reconnecting;
pub(super) use self::replay::{answer as answer_replay, find_and_answer as recognize, refuse_second_overwrite};
use super::{Created, Wanted};
use crate::caller::Caller;
use crate::error::Result;
use crate::share::Share;

impl Share {
    /// Answers a replay whose open the table has already. A client without room gets that answer
    /// too, because it could never close the open otherwise.
    pub(super) async fn only_replay(self: &Arc<Self>, caller: &mut Caller<'_>, mut wanted: Wanted) -> Result<Option<Created>> {
        if !wanted.replay {
            return Ok(None);
        }
        wanted.path = self.spelled(caller, wanted.path).await?;
        let wanted = Arc::new(wanted.checked(&self.config(), &caller.token)?);
        Ok(replay::find_and_answer(caller, self, &wanted).await?.inspect(|created| caller.hold(&created.open)))
    }
}
