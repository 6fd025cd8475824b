//! The data of an open file or named stream: reading, writing, copying and flushing.

pub(crate) mod copy;
pub(crate) mod flush;
pub(crate) mod folder_syncs;
pub(crate) mod host_file;
pub(crate) mod late_errors;
pub(crate) mod read;
mod reserve;
pub(crate) mod sparse;
pub(crate) mod stream_move;
pub(crate) mod streams;
pub(crate) mod write;
