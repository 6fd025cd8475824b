//! Lets a share's background work panic without ending the node.
//!
//! Any other panic ends the process. Background work reads what users have stored, so one bad file
//! could otherwise crash each node in turn.

use std::cell::Cell;
use std::panic::{AssertUnwindSafe, catch_unwind};
use std::pin::pin;
use std::task::Poll;
use std::thread;

thread_local! {
    static IS_CONTAINED: Cell<bool> = const { Cell::new(false) };
}

/// True if a panic on this thread would end only the work of [`contain_panics`].
pub fn is_panic_contained() -> bool {
    IS_CONTAINED.get()
}

/// Runs work, and catches its panic. The panic hook sees `is_contained` meanwhile.
pub(super) fn catch<T>(is_contained: bool, work: impl FnOnce() -> T) -> thread::Result<T> {
    let before = IS_CONTAINED.replace(is_contained);
    let outcome = catch_unwind(AssertUnwindSafe(work));
    IS_CONTAINED.set(before);
    outcome
}

/// Runs `work`. Returns `None` on a panic in `work` or in a job it awaits on a share's threads.
pub async fn contain_panics<T>(work: impl Future<Output = T>) -> Option<T> {
    let mut work = pin!(work);
    std::future::poll_fn(|task| catch(true, || work.as_mut().poll(task)).map_or(Poll::Ready(None), |polled| polled.map(Some))).await
}

#[cfg(test)]
mod tests {
    use super::{contain_panics, is_panic_contained};
    use crate::Threads;

    #[tokio::test]
    async fn only_contained_work_and_its_jobs_may_panic() {
        let threads = Threads::new(1);
        assert_eq!(contain_panics(async { threads.run(is_panic_contained).await }).await, Some(true));
        assert_eq!(contain_panics(async { threads.run(|| panic!("on purpose")).await }).await, None::<()>);
        assert!(!is_panic_contained() && !threads.run(is_panic_contained).await);
    }
}
