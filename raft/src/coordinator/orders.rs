//! The catalog, and the entry of an operator's orders in the log.

use futures::FutureExt;
use futures::future::BoxFuture;
use lease::{Catalog, Command, Order};
use tokio::sync::watch;

use super::Coordinator;
use crate::codec::entry::order_batch;
use crate::error::Unavailable;

impl Coordinator {
    /// The catalog as this node has applied it, now and later.
    pub fn catalog(&self) -> BoxFuture<'_, Result<watch::Receiver<Catalog>, Unavailable>> {
        self.inner.machine.with(|machine| machine.catalog.subscribe()).boxed()
    }

    /// Wakes whenever the [fences](lease::State::fencings) change in this node's table.
    #[doc(hidden)]
    pub fn fencing_changes(&self) -> BoxFuture<'_, Result<watch::Receiver<u64>, Unavailable>> {
        self.inner.machine.with(|machine| machine.fencing.subscribe()).boxed()
    }

    /// Enters orders in the log, with no other order between them, and waits until this node has applied them. Only the leader can.
    ///
    /// It enters nothing if the cluster lacks the [rule level](Order::rule_level) of one, because a member could not read that.
    ///
    /// # Errors
    ///
    /// [`Unavailable`]. The log may have some of the orders then.
    pub fn enter_orders(&self, orders: Vec<Order>) -> BoxFuture<'_, Result<(), Unavailable>> {
        async move {
            let _alone = self.inner.ordering.lock().await;
            // An order has no log time, so a deadline that it sets counts from this entry.
            self.operator().enter(Command::Tick).await?;
            let rule_level = self.progress().borrow().rule_level;
            if orders.iter().any(|order| rule_level < order.rule_level()) {
                return Ok(());
            }
            for order in orders {
                let written =
                    tokio::time::timeout(self.inner.config.request_timeout, self.inner.raft.client_write(order_batch(order)));
                written.await.map_err(|_| Unavailable::OutcomeUnknown)?.map_err(|_| Unavailable::OutcomeUnknown)?;
            }
            Ok(())
        }
        .boxed()
    }
}
