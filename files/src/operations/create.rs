//! Opens or creates a file (MS-FSA 2.1.5.1). The storage has the file, and the lease table says who
//! may have it open and cache it.
//!
//! A request passes [`recognize`], [`resolve`], [`authorize`], [`grant`] and [`finish`], in that
//! order. The other modules have the opens that take another way (docs/architecture.md).

mod authorize;
mod created;
mod empty_stream;
mod finish;
mod follow;
mod grant;
mod obstacles;
mod recognize;
mod resolve;
mod special;
mod sync;
mod version;
mod wanted;

use std::sync::Arc;

use tenure_boxed::boxed;

pub(crate) use self::authorize::NOT_OF_READONLY;
pub use self::created::Created;
use self::obstacles::Obstacles;
use self::recognize::Recognized;
pub use self::recognize::Reconnecting;
pub use self::special::AtSpecial;
pub(crate) use self::wanted::POSIX_EXTENSIONS;
pub use self::wanted::{PosixOpen, Wanted};
use super::Caller;
use super::audit::Audited;
use crate::base::{CreateAction, CreateOptions, Error, Result};
use crate::share::Share;
use crate::table::Maker;

/// How often an open is tried whose file comes or goes meanwhile.
const TRIES_MAX: usize = 64;

impl Share {
    /// Opens or creates a file, a folder or a named stream.
    #[boxed]
    pub async fn open(self: &Arc<Self>, caller: &mut Caller<'_>, wanted: Wanted) -> Result<Created> {
        self.open_with(caller, wanted, None).await
    }

    /// Like [`open`](Self::open). It fails if the path leads outside the folder that a `maker`
    /// expects.
    pub(crate) async fn open_with(
        self: &Arc<Self>,
        caller: &mut Caller<'_>,
        mut wanted: Wanted,
        maker: Option<Arc<Maker>>,
    ) -> Result<Created> {
        let audited =
            self.config().audits().then(|| (wanted.path.clone(), wanted.options.contains(CreateOptions::DELETE_ON_CLOSE)));
        caller.enter(self)?;
        let _room = match caller.reserve_for_open(&wanted.path).await {
            Ok(room) => room,
            Err(refusal) => return Box::pin(self.only_replay(caller, wanted)).await?.ok_or(refusal),
        };
        self.follow_size(caller).await;
        wanted.path = self.spelled(caller, wanted.path).await?;
        self.follow_exports(&caller.service);
        let of_link = follow::may_mean_link(self, &wanted).then(|| wanted.clone());
        let opened = if empty_stream::may_count_as_absent(self, caller, &wanted) {
            Box::pin(empty_stream::open_stream(caller, self, wanted)).await
        } else {
            self.open_file(caller, wanted, maker).await
        };
        let opened = match (opened, of_link) {
            (Err(Error::File(storage::Error::AccessDenied)), Some(wanted)) => {
                Box::pin(follow::open_link(caller, self, wanted)).await
            }
            (opened, _) => opened,
        };
        if let Ok(Created { open, .. }) = &opened {
            caller.hold(open);
        }
        if let Some((path, deletes)) = audited {
            let made = opened.as_ref().is_ok_and(|created| created.action == CreateAction::Created);
            for (action, applies) in [(Audited::OPEN, opened.is_err()), ("create", made), ("delete", deletes && opened.is_ok())] {
                if applies {
                    caller.audit(
                        self,
                        action,
                        || opened.as_ref().map_or_else(|_| path.clone(), |created| created.open.path()),
                        None,
                    );
                }
            }
        }
        opened
    }

    async fn open_file(self: &Arc<Self>, caller: &mut Caller<'_>, wanted: Wanted, maker: Option<Arc<Maker>>) -> Result<Created> {
        let wanted = &Arc::new(wanted.checked(&self.config(), &caller.token)?);
        let maker =
            &maker.unwrap_or_else(|| Maker::new(&caller.service, self.volume.id(), caller.request.departure.as_ref(), None));

        // Step 1.
        let attempt = match recognize::recognize(caller, self, wanted, maker).await? {
            Recognized::Answered(created) => return Ok(created),
            Recognized::Unanswered(attempt) => attempt,
        };
        let mut obstacles = Obstacles::new(wanted);
        let opened = async {
            // A round starts again if the file loses its name, or if an obstacle has passed.
            for _ in 0..TRIES_MAX {
                let mark = maker.begin_round();

                // Steps 2 and 3. `resolve` calls `authorize`, because a new file needs its ACL at
                // once.
                let (Some(target), _descriptors) = resolve::resolve(caller, self, wanted, maker).await? else { continue };
                let is_synced = self.sync_before_grant(caller, wanted, &target).await?;
                obstacles.note_target(caller, &target).await?;

                // Step 4.
                let decision = grant::grant(caller, self, wanted, &target, mark).await;

                // Step 5.
                match finish::finish(caller, self, wanted, target, decision).await {
                    Ok(Some(created)) => return self.sync_before_answer(caller, wanted, created, is_synced).await,
                    Ok(None) => {}
                    Err(refusal) => obstacles.wait_out(caller, refusal).await?,
                }
            }
            Err(Error::Unavailable)
        };
        attempt.end(maker, opened.await)
    }
}
