//! The nodes beside Samba with CTDB on ext4, GlusterFS and CephFS. The system test `benchmarks/storage` measures, because the system tests have those mounts.

use std::path::{Path, PathBuf};
use std::process::Stdio;

use anyhow::{Context as _, Result, ensure};
use serde::Deserialize;
use tempfile::NamedTempFile;
use tokio::process::Command;

use super::figures::Plan;
use super::report::{Bar, Figure};
use crate::cluster;

const UNITS: [&str; 6] = ["µs", "ms", "/s", "times", "calls", "switches"];

/// A figure as `system/benchmarks/storage.py` writes it.
#[derive(Deserialize)]
struct Written {
    name: String,
    tenure: f64,
    peer: Option<f64>,
    unit: String,
    bar: Option<Bar>,
}

/// Needs root, and what `.ci/long speed` installs. `PYTHON` can name another Python than that of `target/python`.
pub async fn measure(plan: &Plan) -> Result<Vec<Figure>> {
    Ok([run(plan, "0").await?, run(plan, "0.5").await?].concat())
}

/// Measures with this round trip between the machines, in milliseconds.
async fn run(plan: &Plan, delay: &str) -> Result<Vec<Figure>> {
    let (tests, written) = (Path::new(env!("CARGO_MANIFEST_DIR")), NamedTempFile::new()?);
    let python = std::env::var_os("PYTHON").map_or_else(|| tests.join("../target/python/bin/python"), PathBuf::from);
    let mut command = Command::new(&python);
    command.arg(tests.join("system")).args(["benchmarks/storage", "--storage", "local,gluster,ceph", "--delay", delay]);
    command.args(["--rounds", &plan.rounds.to_string(), "--figures"]).arg(written.path());
    command.env("TENURE_BINARY", cluster::tenure()?).stdout(Stdio::from(std::io::stderr())).kill_on_drop(true);
    let ended = command.status().await.with_context(|| format!("cannot run {}; `.ci/long speed` installs it", python.display()))?;
    ensure!(
        ended.success(),
        "a part of the benchmark has failed, as shown above; it needs root, and what `.ci/long speed` installs"
    );
    let figure = |Written { name, tenure, peer, unit, bar }| {
        let unit = UNITS.into_iter().find(|known| *known == unit).with_context(|| format!("{name} has the unit {unit}"))?;
        Ok(Figure { name, tenure, peer, unit, bar, detail: String::new() })
    };
    serde_json::from_slice::<Vec<Written>>(&std::fs::read(written.path())?)?.into_iter().map(figure).collect()
}
