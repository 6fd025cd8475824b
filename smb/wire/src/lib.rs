//! The messages of SMB 2 and 3, their signing and encryption, and the validation of what a client sends. This crate does no I/O.

#![expect(missing_docs, reason = "only Tenure uses this crate, so a name that says it all needs no comment")]

pub mod crypto;
pub mod inbound;
pub mod wire;
