//! Real processes on real disks: killed, paused and started again, while clients hold leases and wait for them.

mod breaks;
mod orderly;
mod pause;
mod repeats;
mod syncs;
mod together;
