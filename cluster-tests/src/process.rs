//! A process under test, and what it uses of the machine.

use std::fs;
use std::time::Duration;

use anyhow::{Context as _, Result};
pub use tenure_lab::local::Process;

/// The resident memory of a process in bytes.
pub fn resident(process: &Process) -> Result<u64> {
    let path = format!("/proc/{}/status", process.id());
    let status = fs::read_to_string(&path).with_context(|| format!("cannot read {path}"))?;
    let line = status.lines().find_map(|line| line.strip_prefix("VmRSS:")).context("no VmRSS")?;
    let kib: u64 = line.trim().trim_end_matches("kB").trim().parse().context("VmRSS is not a number")?;
    Ok(kib * 1024)
}

/// The resident memory of a process in bytes, with each shared page divided among its users.
pub fn proportional_size(process: u32) -> Result<f64> {
    let sizes = fs::read_to_string(format!("/proc/{process}/smaps_rollup"))?;
    let line = sizes.lines().find_map(|line| line.strip_prefix("Pss:")).context("no Pss")?;
    Ok(line.trim().trim_end_matches("kB").trim().parse::<f64>()? * 1024.0)
}

/// The processor time that a process has used, user and system together.
pub fn processor_time(process: &Process) -> Result<Duration> {
    let stat = fs::read_to_string(format!("/proc/{}/stat", process.id()))?;
    // The second field is the command in parentheses and may hold spaces.
    let rest = stat.rsplit_once(')').context("malformed stat")?.1;
    let fields: Vec<&str> = rest.split_whitespace().collect();
    let ticks = [11, 12].iter().map(|&at| fields[at].parse::<u64>()).sum::<Result<u64, _>>()?;
    Ok(Duration::from_secs_f64(ticks as f64 / rustix::param::clock_ticks_per_second() as f64))
}
