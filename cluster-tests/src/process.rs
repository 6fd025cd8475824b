//! A process under test, and what it uses of the machine.

use std::time::Duration;

use anyhow::{Context as _, Result};
use procfs_core::FromRead as _;
use procfs_core::process::{SmapsRollup, Stat, Status};
pub use tenure_lab::local::Process;

/// The resident memory of a process in bytes.
pub fn resident(process: &Process) -> Result<u64> {
    let status = Status::from_file(format!("/proc/{}/status", process.id()))?;
    Ok(status.vmrss.context("no VmRSS")? * 1024)
}

/// The resident memory of a process in bytes, with each shared page divided among its users.
pub fn proportional_size(process: u32) -> Result<f64> {
    let rollup = SmapsRollup::from_file(format!("/proc/{process}/smaps_rollup"))?.memory_map_rollup;
    let bytes = rollup.iter().find_map(|mapping| mapping.extension.map.get("Pss")).context("no Pss")?;
    Ok(*bytes as f64)
}

/// The processor time that a process has used, user and system together.
pub fn processor_time(process: &Process) -> Result<Duration> {
    let stat = Stat::from_file(format!("/proc/{}/stat", process.id()))?;
    let ticks = stat.utime + stat.stime;
    Ok(Duration::from_secs_f64(ticks as f64 / rustix::param::clock_ticks_per_second() as f64))
}
