//! SMB clients of real processes: one folder through three nodes, and nodes that die under them.

#[path = "smb/failover.rs"]
mod failover;
#[path = "smb/identity.rs"]
mod identity;
#[path = "smb/paused.rs"]
mod paused;
#[path = "smb/stale.rs"]
mod stale;
