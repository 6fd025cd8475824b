//! COMPOUNDs over TCP to a server that has a real lease table and a real folder. No test needs root.
//!
//! The tests take their numbers and layouts from the RFCs, and nothing from the server's code.

mod client;
mod gss;
mod numbers;
mod ops;
mod stage;
mod xdr;

mod access;
mod attributes;
mod data;
mod delegations;
mod handles;
mod kerberos;
mod listing;
mod locks;
mod minor_2;
mod names;
mod opens;
mod records;
mod sessions;
mod two_nodes;
mod versions;
