//! The data of an open file or named stream: reading, writing, copying, and the room for it.
//!
//! This floor lies above the names, because a write has to find the folders whose quotas limit it.

mod copy;
pub(crate) mod quota;
mod read;
mod reserve;
mod sparse;
mod stream_move;
mod write;
