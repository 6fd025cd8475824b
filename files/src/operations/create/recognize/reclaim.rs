//! Gives a client back a durable open that its last node has granted early and not recorded
//! (docs/stranded.md).

use std::sync::Arc;
use std::time::{Duration, Instant};

use backon::{BackoffBuilder as _, ExponentialBuilder};
use lease::{EarlyCommand, OpenId, Rejection, Seal};
use storage::Error::{AccessDenied, InvalidName, IsDirectory, NotDirectory, NotFound, PathNotFound};
use tenure_boxed::boxed;
use tenure_sdk::CallError;

use crate::base::{Error, Result};
use crate::operations::Caller;
use crate::operations::create::grant::ask;
use crate::operations::create::{Created, Reconnecting, Wanted, resolve};
use crate::share::Share;
use crate::table::Maker;

/// The first and the longest pause while the open's last node still has the folder.
const PAUSE_MIN: Duration = Duration::from_millis(5);
const PAUSE_MAX: Duration = Duration::from_millis(250);
/// After this time the client gets `FileNotAvailable`, and tries again itself.
const WAIT_MAX: Duration = Duration::from_secs(30);

impl Share {
    /// Reconnects an open whose handle has a seal. If the table does not know that open, the node
    /// makes it again from `repeated`, which has to open an existing file.
    #[boxed]
    pub async fn reconnect_sealed(
        self: &Arc<Self>,
        caller: &mut Caller<'_>,
        wanted: Reconnecting,
        seal: Seal,
        repeated: Option<Wanted>,
    ) -> Result<Created> {
        let unknown = Error::Rejected(Rejection::NoSuchDurableOpen);
        let (id, repeated) = match (self.reconnect(caller, wanted.clone(), Some(seal)).await, wanted.open.zip(repeated)) {
            (Err(error), Some(orphan)) if error == unknown => orphan,
            (reconnected, _) => return reconnected,
        };
        let service = Arc::clone(&caller.service);
        let session = caller.session;
        let reclaim = Box::pin(self.reclaim(caller, id, seal, repeated));
        match service.vouch_during(session, self.config().share, reclaim).await {
            // The old node may have recorded the open meanwhile, so a refusal is not final.
            Ok(())
            | Err(
                Error::Rejected(Rejection::NoSuchDurableOpen)
                | Error::File(NotFound | PathNotFound | NotDirectory | IsDirectory | InvalidName | AccessDenied),
            ) => self.reconnect(caller, wanted, Some(seal)).await,
            Err(error) => Err(error),
        }
    }

    /// Checks the client's rights, and has the table add the open.
    async fn reclaim(self: &Arc<Self>, caller: &mut Caller<'_>, id: OpenId, seal: Seal, mut wanted: Wanted) -> Result<()> {
        wanted.path = self.spelled(caller, wanted.path).await?;
        let wanted = Arc::new(wanted.checked(&self.config(), &caller.token)?);
        let (service, cancel) = (Arc::clone(&caller.service), caller.request.cancellation.clone());
        let target = resolve::resolve(caller, self, &wanted, &Maker::new(&service, self.volume.id(), None, None)).await?.0;
        // The table does not notice a use of the file under a name in another folder.
        let target = target.filter(|target| !target.linked).ok_or(NotFound)?;
        let command = EarlyCommand::Reclaim { id, seal, open: Box::new(ask::request(caller, self, &wanted, &target)) };
        drop(target);
        let until_decided = async {
            let mut pauses =
                ExponentialBuilder::new().with_min_delay(PAUSE_MIN).with_max_delay(PAUSE_MAX).without_max_times().build();
            let begun = Instant::now();
            loop {
                match service.table.call_early(command.clone()).await {
                    Err(CallError::Rejected(Rejection::FileNotAvailable)) if begun.elapsed() < WAIT_MAX => {
                        tokio::time::sleep(pauses.next().unwrap_or(PAUSE_MAX)).await;
                    }
                    answer => return answer,
                }
            }
        };
        let answer = caller.wait_for_storage(cancel.run_until_cancelled(until_decided)).await;
        answer.ok_or(Error::Rejected(Rejection::Cancelled))??;
        service.table.with_custodian(|custodian, _| custodian.count_reclaimed());
        Ok(())
    }
}
