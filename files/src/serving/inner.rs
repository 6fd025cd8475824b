//! Serves a share inside another share's folder for as long as that one is served. Both have one volume, so a file has one set of leases and locks.

use std::sync::Arc;

use lease::ShareId;

use super::slot::State;
use super::{Shares, Slot};
use crate::share::View;

/// Follows the outer share until it is dropped.
pub(super) async fn follow(shares: &Shares, slot: &Slot, outer: ShareId) {
    let mut list = shares.list.subscribe();
    loop {
        list.mark_unchanged();
        let found = shares.with_id(outer.get());
        let mut base = None;
        let mirror = async {
            let Some(found) = found else {
                slot.state.send_replace(State { problems: vec!["the share around it is gone".to_owned()], ..State::default() });
                return std::future::pending().await;
            };
            let mut states = found.state.subscribe();
            loop {
                let mut state = states.borrow_and_update().clone();
                let stays = base.as_ref().zip(state.served.as_ref()).is_some_and(|(base, now)| Arc::ptr_eq(base, now));
                base = state.served.take();
                let beside = || Some(Arc::new(base.as_ref()?.beside(Arc::clone(&slot.registration), View::default())));
                state.served = if stays { slot.served_now() } else { beside() };
                let name = &found.config().name;
                state.problems = state.problems.iter().map(|problem| format!("it lies in share '{name}': {problem}")).collect();
                slot.state.send_replace(state);
                if states.changed().await.is_err() {
                    return;
                }
            }
        };
        tokio::select! {
            () = mirror => {}
            _ = list.changed() => {}
        }
    }
}
