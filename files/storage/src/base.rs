//! The lowest floor: what knows no mount and no share.
//!
//! It has the errors, the counted system calls and the threads that wait for them, the names and
//! paths of clients, and the formats of what is stored with a file.

pub(crate) mod attributes;
pub(crate) mod error;
pub(crate) mod formats;
pub(crate) mod identity;
pub(crate) mod location;
pub mod mutation;
pub(crate) mod name;
pub(crate) mod path;
pub(crate) mod pattern;
pub(crate) mod short_name;
pub(crate) mod spelling;
pub(crate) mod stat;
pub(crate) mod sys;
pub(crate) mod threads;
