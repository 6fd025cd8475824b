//! The rules of a share that need no I/O: its settings, who may enter it, and who may do what with
//! a file. The file service reads the stored permissions, and asks here what they mean.
//!
//! | question | start at |
//! | --- | --- |
//! | What has the operator set? May this user enter? | [`ShareSpec`] |
//! | Which rights do a file's ACL and those of its folders give? | [`file`](mod@file) |
//! | How is an ACL sent and stored? | [`Descriptor`], [`list`] |
//! | What does a mode mean for an ACL, and an ACL for a mode? | [`model`] |

mod access;
pub mod descriptor;
mod export;
pub mod file;
pub mod list;
pub mod model;
mod recycling;
mod retention;
mod spec;
#[cfg(test)]
mod tests;
mod unix;
pub mod unix_marks;
mod unix_numbers;
pub mod widening;

pub use self::descriptor::Descriptor;
pub use self::export::{ExportOptions, NfsSecurity, UnknownOption, UnknownSecurity};
pub use self::recycling::{BINS, Recycling, has_bins_in, is_of_bins, may_be_parent_of_bins};
pub use self::retention::Retention;
pub use self::spec::{Homes, PIPES, Protocol, ServerRules, ShareConfig, ShareSpec, Standing, is_variable, names};
pub use self::unix::{Mapped, OwnerChange, Permissions, UnixRules, own_ids};
pub use self::unix_numbers::UnixNumber;
