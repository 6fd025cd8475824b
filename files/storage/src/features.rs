//! The top floor: whole features that are built from the floors below, and that none of those
//! needs.

pub(crate) mod events;
pub(crate) mod journal;
pub mod mirror;
pub(crate) mod recycle;
pub mod samba;
pub(crate) mod snapshots;
pub(crate) mod tree;
pub(crate) mod upkeep;
