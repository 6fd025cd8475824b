//! Carries out the lock requests of one process in the order in which they came.
//!
//! A client does not wait for the reply to an interrupted LOCK, but sends CANCEL and UNLOCK at once.
//! If those overtook the LOCK, its lock would stay for ever.

use std::collections::BTreeMap;
use std::net::IpAddr;
use std::sync::Arc;

use parking_lot::Mutex;
use tokio_util::sync::CancellationToken;

/// The end of the last turn of each process, by the client's address and the process's number.
type LastTurns = Mutex<BTreeMap<(IpAddr, u64), Arc<CancellationToken>>>;

#[derive(Debug, Default)]
pub(crate) struct LockOrder(Arc<LastTurns>);

/// A place in the order. The next request begins when this is dropped.
#[derive(Debug)]
pub(in crate::v3) struct Turn {
    all: Arc<LastTurns>,
    process: (IpAddr, u64),
    previous_end: Option<Arc<CancellationToken>>,
    end: Arc<CancellationToken>,
}

impl LockOrder {
    pub(in crate::v3) fn enter(&self, client: IpAddr, process: u64) -> Turn {
        let end = Arc::new(CancellationToken::new());
        let previous_end = self.0.lock().insert((client, process), Arc::clone(&end));
        Turn { all: Arc::clone(&self.0), process: (client, process), previous_end, end }
    }
}

impl Turn {
    pub(super) async fn wait(&self) {
        if let Some(previous) = &self.previous_end {
            previous.cancelled().await;
        }
    }
}

impl Drop for Turn {
    fn drop(&mut self) {
        let mut all = self.all.lock();
        if all.get(&self.process).is_some_and(|last| Arc::ptr_eq(last, &self.end)) {
            all.remove(&self.process);
        }
        self.end.cancel();
    }
}

#[cfg(test)]
mod tests {
    use futures::FutureExt;

    use super::*;

    #[test]
    fn a_request_waits_only_for_the_earlier_ones_of_its_process() {
        let order = LockOrder::default();
        let client = IpAddr::from([10, 0, 0, 7]);
        let [first, second, other] = [1, 1, 2].map(|process| order.enter(client, process));
        let may_begin = |turn: &Turn| turn.wait().now_or_never().is_some();
        assert_eq!([&first, &second, &other].map(may_begin), [true, false, true]);
        drop(first);
        assert!(may_begin(&second));
        drop([second, other]);
        assert!(order.0.lock().is_empty());
    }
}
