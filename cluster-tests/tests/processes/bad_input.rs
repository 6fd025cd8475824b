//! What must never happen to a node that works, tried on the built binary: bytes that mean nothing, values out of range, a wrong
//! configuration, a folder of somebody else, a full disk, a damaged log. Each gets a clear answer, and nothing answered is lost.

mod catalog;
mod config;
mod disk;
mod fields;
mod folder;
mod port;
