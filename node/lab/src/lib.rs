//! Clusters on this machine, for `tenure demo`, `tenure chaos` and the tests of whole clusters.

pub mod chaos;
pub mod demo;
pub mod history;
mod ledger;
pub mod local;
mod signals;
mod testbed;
mod timeline;
