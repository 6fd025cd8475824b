//! Clusters on this machine, for `tenure demo`, `tenure chaos` and the tests of whole clusters.
//!
//! Other programs reach `history` and `local` through the crate `tenure`.

#[doc(hidden)]
pub mod chaos;
#[doc(hidden)]
pub mod demo;
pub mod history;
mod ledger;
pub mod local;
mod signals;
mod testbed;
mod timeline;
