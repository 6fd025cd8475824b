//! Clusters on this machine, for `tenure demo` and `tenure chaos`. Only the command line imports this module.
//!
//! `history` and `local` lie here too. They belong to the library, because the tests of whole clusters use them.

pub(crate) mod chaos;
pub(crate) mod demo;
mod ledger;
mod signals;
mod testbed;
mod timeline;
