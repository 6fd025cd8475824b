//! The stranded opens that a session has borrowed for its running requests (docs/stranded.md).

use std::collections::BTreeMap;
use std::sync::{Arc, Weak};

use lease::OpenId;
use parking_lot::Mutex;

use crate::open::Open;

/// A request locks this while it borrows, gives back or reconnects the open.
pub(crate) type SharedLoan = Arc<tokio::sync::Mutex<Loan>>;

#[derive(Debug, Default)]
pub(crate) struct Loan {
    /// None unless the session has borrowed the open.
    pub(crate) open: Option<Arc<Open>>,
    /// The requests that use the borrowed open. The last one gives it back.
    pub(crate) users: usize,
}

#[derive(Debug, Default)]
pub(crate) struct BorrowedOpens(Mutex<BTreeMap<OpenId, Weak<tokio::sync::Mutex<Loan>>>>);

impl BorrowedOpens {
    /// The loan of an open. It lasts as long as any request refers to it.
    pub(crate) fn loan_of(&self, open: OpenId) -> SharedLoan {
        let mut loans = self.0.lock();
        if let Some(loan) = loans.get(&open).and_then(Weak::upgrade) {
            return loan;
        }
        loans.retain(|_, loan| loan.strong_count() > 0);
        let loan = SharedLoan::default();
        loans.insert(open, Arc::downgrade(&loan));
        loan
    }
}
