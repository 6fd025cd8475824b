//! SMB clients of real processes: one folder through three nodes, and nodes that die under them.

mod failover;
mod identity;
mod paused;
mod stale;
