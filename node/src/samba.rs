//! The move from Samba and back: `tenure import samba`, `tenure convert samba` and `tenure export samba` (docs/from-samba.md).

mod accounts;
mod config;
mod hosts;
mod import;
mod metadata;
mod parameters;
mod share;
#[cfg(test)]
mod tests;

pub(crate) use import::import;
pub(crate) use metadata::convert;
