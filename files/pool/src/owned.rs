//! One address for as long as this node has it: its listener, its lifetime in the kernel, and its announcements.

use std::io;
use std::sync::Arc;
use std::time::{Duration, Instant};

use files::Service;
use nix::sys::socket::LinkAddr;
use tenure_sdk::Fence;
use tokio::task::block_in_place;
use tokio::time::{sleep, timeout};

use super::clients::Handover;
use super::{Pool, PoolAddress, announce, netlink};
use crate::Listeners;

/// The kernel looks at lifetimes once a second at most, so it can remove an address a second late. The fence ends half a second before the life does.
/// An address that expires this long before the fence is therefore gone before the table lends it again.
const BEFORE_FENCE: Duration = Duration::from_millis(750);
/// The pauses before the announcements of an address, in milliseconds. Linux answers one tickle in half a second.
const ANNOUNCE_AFTER_MS: [u64; 6] = [0, 100, 500, 600, 1000, 3000];
/// How long the connections of an address may take to end before it is removed.
const LEAVE_WITHIN: Duration = Duration::from_secs(2);

pub(super) struct OwnedAddress {
    pub(super) pool: Arc<Pool>,
    pub(super) service: Arc<Service>,
    pub(super) address: PoolAddress,
    pub(super) link: Option<LinkAddr>,
    pub(super) handover: Handover,
}

impl OwnedAddress {
    /// Answers for the address until the handover begins or an error occurs. When it returns, the address is not on the machine.
    pub(super) async fn run(self, listeners: Listeners) -> io::Result<()> {
        let (ip, Handover { leaving, serving, .. }) = (self.address.ip, &self.handover);
        let listener = super::listen_at_pool_address(ip, listeners.address)?;
        self.pool.holdings.send_modify(|holdings| drop(holdings.held.insert(ip, (self.address.clone(), self.handover.clone()))));
        let accept = async {
            match listener {
                Some(listener) => (listeners.accept)(listener).await,
                None => std::future::pending().await,
            }
        };
        // The listener stays open until the address is gone, so that no client is refused.
        let mut accept = std::pin::pin!(accept);
        let ended = tokio::select! {
                    biased;
                    () = leaving.cancelled() => Ok(()),
                    failed = self.renew() => failed,
                    () = self.announce() => Ok(()),
        () = &mut accept => Ok(()),
                };
        leaving.cancel();
        serving.close();
        tokio::select! {
            _ = timeout(LEAVE_WITHIN, serving.wait()) => {}
            () = &mut accept => {}
        }
        self.remove().await;
        self.pool.holdings.send_modify(|holdings| {
            holdings.held.remove(&ip);
            holdings.given_up.insert(ip);
        });
        ended
    }

    /// Adds the address, and renews it with each renewal of the life.
    async fn renew(&self) -> io::Result<()> {
        let mut fence = self.service.fence();
        let (interface, mut expires) = (nix::net::if_::if_nametoindex(self.address.interface.as_str())?, Instant::now());
        loop {
            let Fence::Until(until) = *fence.borrow_and_update() else { return Ok(()) };
            let seconds_left = || until.saturating_duration_since(Instant::now() + BEFORE_FENCE).as_secs();
            let seconds = seconds_left();
            // A busy server renews its life many times a second.
            if seconds > 0 && Instant::now() + Duration::from_secs(seconds) > expires + BEFORE_FENCE / 2 {
                block_in_place(|| netlink::add(&self.address, interface, u32::try_from(seconds).unwrap_or(1)))?;
                expires = Instant::now() + Duration::from_secs(seconds);
                if seconds_left() < seconds {
                    // The process was held up before the kernel had the address, so it would expire too late.
                    block_in_place(|| netlink::remove(&self.address))?;
                    expires = Instant::now();
                    continue;
                }
            }
            fence.changed().await.ok();
        }
    }

    /// Announces the address several times, since frames get lost. It never returns.
    async fn announce(&self) {
        let ip = self.address.ip;
        tracing::info!(address = %self.address, "the node has taken an address of the pool");
        let mut connections = Vec::new();
        for pause in ANNOUNCE_AFTER_MS {
            sleep(Duration::from_millis(pause)).await;
            for reported in self.pool.reported().values_mut() {
                connections.extend(reported.connections.extract_if(.., |(local, _)| local.ip() == ip));
            }
            connections.sort_unstable();
            connections.dedup();
            let send = || {
                self.link.map_or(Ok(()), |link| announce::to_neighbours(ip, &link))?;
                announce::tickle(ip, &connections)
            };
            if self.service.allows()
                && let Err(error) = block_in_place(send)
            {
                tracing::warn!(%ip, %error, "the node could not announce an address, so clients may find it late");
            }
        }
        std::future::pending::<()>().await;
    }

    async fn remove(&self) {
        if let Err(error) = block_in_place(|| netlink::remove(&self.address)) {
            tracing::warn!(address = %self.address, %error, "the node could not remove an address, and waits until it has expired");
            let fence = *self.service.fence().borrow();
            if let Fence::Until(until) = fence {
                tokio::time::sleep_until((until + BEFORE_FENCE).into()).await;
            }
        }
        tracing::info!(address = %self.address, "the node has given up an address of the pool");
    }
}
