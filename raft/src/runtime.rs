//! The runtime of consensus: tokio, with more time for votes and for slow heartbeats.
//!
//! A node grants a vote when that is on its disk. openraft waits for it as long as the shortest election timeout, whatever the disk does. While disks are busy for
//! longer, no vote would come in time, and a cluster that has lost its leader would have none until they are idle again.

use std::cell::Cell;
use std::future::Future;
use std::pin::Pin;
use std::task::{Context, Poll};
use std::time::Duration;

use openraft_rt::{AsyncRuntime, OptionalSend};
use openraft_rt_tokio::{TokioInstant, TokioMpsc, TokioMutex, TokioOneshot, TokioRuntime, TokioWatch};

thread_local! {
    /// Set by a future that was just polled on this thread and has a time limit of its own.
    static UNHURRIED: Cell<bool> = const { Cell::new(false) };
}

/// Goes on when the time of the [`Limited`] around it is over. The future must have a limit of its own.
pub(crate) async fn unhurried<F: Future>(future: F) -> F::Output {
    let mut future = std::pin::pin!(future);
    std::future::poll_fn(|context| {
        let polled = future.as_mut().poll(context);
        UNHURRIED.set(true);
        polled
    })
    .await
}

/// A future that may take so long, unless it is [`unhurried`].
#[derive(Debug)]
pub struct Limited<F> {
    future: Pin<Box<F>>,
    end: Pin<Box<tokio::time::Sleep>>,
    over: bool,
}

/// It took too long.
#[derive(Debug, Clone, Copy, PartialEq, Eq, thiserror::Error)]
#[error("no answer in time")]
pub struct TooLong;

impl<F> Limited<F> {
    fn new(future: F, end: tokio::time::Sleep) -> Limited<F> {
        Limited { future: Box::pin(future), end: Box::pin(end), over: false }
    }
}

impl<F: Future> Future for Limited<F> {
    type Output = Result<F::Output, TooLong>;

    fn poll(mut self: Pin<&mut Self>, context: &mut Context<'_>) -> Poll<Self::Output> {
        UNHURRIED.set(false);
        if let Poll::Ready(output) = self.future.as_mut().poll(context) {
            return Poll::Ready(Ok(output));
        }
        let unhurried = UNHURRIED.get();
        self.over = self.over || self.end.as_mut().poll(context).is_ready();
        if self.over && !unhurried { Poll::Ready(Err(TooLong)) } else { Poll::Pending }
    }
}

/// See the top of this file.
#[derive(Debug)]
pub struct Runtime(TokioRuntime);

impl AsyncRuntime for Runtime {
    type JoinError = tokio::task::JoinError;
    type JoinHandle<T: OptionalSend + 'static> = tokio::task::JoinHandle<T>;
    type Sleep = tokio::time::Sleep;
    type Instant = TokioInstant;
    type TimeoutError = TooLong;
    type Timeout<R, T: Future<Output = R> + OptionalSend> = Limited<T>;
    type ThreadLocalRng = <TokioRuntime as AsyncRuntime>::ThreadLocalRng;
    type Mpsc = TokioMpsc;
    type Watch = TokioWatch;
    type Oneshot = TokioOneshot;
    type Mutex<T: OptionalSend + 'static> = TokioMutex<T>;

    fn spawn<T>(future: T) -> Self::JoinHandle<T::Output>
    where
        T: Future + OptionalSend + 'static,
        T::Output: OptionalSend + 'static,
    {
        TokioRuntime::spawn(future)
    }

    fn sleep(duration: Duration) -> Self::Sleep {
        TokioRuntime::sleep(duration)
    }

    fn sleep_until(deadline: TokioInstant) -> Self::Sleep {
        TokioRuntime::sleep_until(deadline)
    }

    fn timeout<R, F: Future<Output = R> + OptionalSend>(duration: Duration, future: F) -> Limited<F> {
        Limited::new(future, TokioRuntime::sleep(duration))
    }

    fn timeout_at<R, F: Future<Output = R> + OptionalSend>(deadline: TokioInstant, future: F) -> Limited<F> {
        Limited::new(future, TokioRuntime::sleep_until(deadline))
    }

    fn is_panic(error: &Self::JoinError) -> bool {
        error.is_panic()
    }

    fn thread_rng() -> Self::ThreadLocalRng {
        TokioRuntime::thread_rng()
    }

    fn new(threads: usize) -> Runtime {
        Runtime(<TokioRuntime as AsyncRuntime>::new(threads))
    }

    fn block_on<F, T>(&mut self, future: F) -> T
    where
        F: Future<Output = T>,
    {
        self.0.block_on(future)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[tokio::test(start_paused = true)]
    async fn only_what_is_unhurried_may_take_longer() {
        let (limit, work) = (Duration::from_millis(150), Duration::from_secs(1));
        assert_eq!(Runtime::timeout(limit, tokio::time::sleep(work)).await, Err(TooLong));
        assert_eq!(Runtime::timeout(limit, unhurried(tokio::time::sleep(work))).await, Ok(()));
        assert_eq!(Runtime::timeout(work, tokio::time::sleep(limit)).await, Ok(()));
    }
}
