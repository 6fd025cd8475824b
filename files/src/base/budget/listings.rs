//! Limits the listings that one session runs at a time. A listing keeps a core busy, so taking turns for the share's many threads would not help others.

use std::num::NonZeroUsize;
use std::pin::pin;
use std::sync::LazyLock;
use std::time::Duration;

use lease::{SessionId, VolumeId};
use tokio::sync::OwnedSemaphorePermit;

use super::Queues;

/// A listing that takes longer waits for the storage, and no longer holds up the session's others.
const TURN_MAX: Duration = Duration::from_secs(1);

/// A session may keep half of the cores busy.
static AT_ONCE: LazyLock<usize> = LazyLock::new(|| (std::thread::available_parallelism().map_or(1, NonZeroUsize::get) / 2).max(1));

/// The running listings of one client. Each volume counts apart, so that one that hangs delays no other.
#[derive(Debug, Default)]
pub(crate) struct Listings(Queues<(SessionId, VolumeId)>);

/// The right to run one listing. The default is for work that needs none.
#[derive(Debug, Default)]
pub(crate) struct ListingTurn(Option<OwnedSemaphorePermit>);

impl Listings {
    pub(crate) async fn turn(&self, session: SessionId, volume: VolumeId) -> ListingTurn {
        ListingTurn(Some(self.0.enter((session, volume), *AT_ONCE).await))
    }
}

impl ListingTurn {
    /// Runs the listing, and ends the turn with it or after [`TURN_MAX`].
    pub(crate) async fn run<T>(self, listing: impl Future<Output = T>) -> T {
        let mut listing = pin!(listing);
        if let Some(_permit) = self.0
            && let Ok(listed) = tokio::time::timeout(TURN_MAX, &mut listing).await
        {
            return listed;
        }
        listing.await
    }
}

#[cfg(test)]
mod tests {
    use super::{AT_ONCE, Listings, SessionId, TURN_MAX, VolumeId};

    #[tokio::test(start_paused = true)]
    async fn listings_that_hang_delay_only_their_session_and_only_for_a_turn() {
        let (listings, begun) = (Listings::default(), tokio::time::Instant::now());
        let ([own, other], volume) = ([1, 2].map(SessionId::new), VolumeId::new(1));
        for _ in 0..*AT_ONCE {
            tokio::spawn(listings.turn(own, volume).await.run(std::future::pending::<()>()));
        }
        drop((listings.turn(other, volume).await, listings.turn(own, VolumeId::new(2)).await));
        assert!(begun.elapsed().is_zero());
        drop(listings.turn(own, volume).await);
        assert_eq!(begun.elapsed(), TURN_MAX);
    }
}
