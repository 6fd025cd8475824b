//! Step 1 of a CREATE: answers a request that the cluster has carried out before.
//!
//! | module | the request |
//! | --- | --- |
//! | [`replay`] | has the replay flag and a CreateGuid that the table knows |
//! | [`again`] | reconnects an open that the table has kept |
//! | [`reclaim`] | reconnects an early open that the table has never had |
//! | [`repeated`] | is a creation that its client repeats by its path |

mod again;
mod reclaim;
mod repeated;
mod replay;

use std::sync::Arc;

pub use self::again::Reconnecting;
use self::repeated::Attempt;
pub(super) use self::replay::{answer as answer_replay, refuse_second_overwrite};
use super::{Created, Wanted};
use crate::base::{CreateDisposition, Result};
use crate::operations::Caller;
use crate::share::Share;
use crate::table::Maker;

pub(super) enum Recognized {
    /// The table has the open of an earlier try.
    Answered(Created),
    Unanswered(Attempt),
}

pub(super) async fn recognize(
    caller: &mut Caller<'_>,
    share: &Arc<Share>,
    wanted: &Arc<Wanted>,
    maker: &Maker,
) -> Result<Recognized> {
    if let Some(created) = replay::find_and_answer(caller, share, wanted).await? {
        return Ok(Recognized::Answered(created));
    }
    let may_create_for_nfs = wanted.is_of_nfs() && wanted.disposition == CreateDisposition::OpenIf;
    if caller.request.key.is_some() && (wanted.disposition == CreateDisposition::Create || may_create_for_nfs) {
        return Ok(Recognized::Unanswered(Box::pin(Attempt::begin(caller, wanted, maker)).await?));
    }
    Ok(Recognized::Unanswered(Attempt::Unkeyed))
}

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
