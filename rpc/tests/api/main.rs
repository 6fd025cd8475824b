//! The API over real sockets: nodes in this process, clients of the SDK, and messages written by hand.

mod admin;
mod asking;
mod astray;
mod cluster;
mod deletion;
mod documented;
mod edge;
mod failover;
mod free_use;
mod handles;
mod locks;
mod nfs;
mod operator;
mod peers;
mod renewals;
mod rule_level;
mod slow;
mod support;
mod unary;
