//! Python's smbprotocol, for what smbclient does not know: leases, durable handles, notifications, compounds.

use std::path::{Path, PathBuf};
use std::process::Stdio;
use std::time::Duration;

use anyhow::{Context as _, Result, ensure};
use tokio::io::{AsyncBufReadExt as _, BufReader};
use tokio::process::Command;

use super::report::Report;
use super::stage::{AVAILABLE, FILES, Stage};
use crate::conformance::USER;

/// How long all of its checks may take.
const LIMIT: Duration = Duration::from_secs(120);

/// The script with the checks.
fn script() -> PathBuf {
    Path::new(env!("CARGO_MANIFEST_DIR")).join("system/smb/protocol.py")
}

/// Runs the checks of the script. It says a line for each, as this program does.
pub(super) async fn check(stage: &Stage, python: &Path, report: &mut Report) -> Result<()> {
    let mut command = Command::new(python);
    command.arg(script()).args(["--user", USER.name, "--password", USER.password, "--share", FILES, "--available", AVAILABLE]);
    command.arg("--folder").arg(stage.served(FILES)).args(["--port", &stage.addresses[0].port().to_string()]);
    command.args(stage.addresses.iter().map(|address| address.ip().to_string()));
    let log = std::fs::File::create(stage.folder().join("python.log"))?;
    let child = command.stdin(Stdio::null()).stdout(Stdio::piped()).stderr(log).kill_on_drop(true).spawn();
    let mut child = child.with_context(|| format!("{} cannot be started", python.display()))?;
    let mut lines = BufReader::new(child.stdout.take().context("its output is read")?).lines();
    let reading = async {
        while let Some(line) = lines.next_line().await? {
            match line.strip_prefix("FAILED").map(str::trim_start) {
                Some(line) => report.fail(line),
                None => report.passed(line.strip_prefix("ok").unwrap_or(&line).trim_start()),
            }
        }
        child.wait().await
    };
    let ended =
        tokio::time::timeout(LIMIT, reading).await.with_context(|| format!("the script did not end within {LIMIT:?}"))??;
    let log = std::fs::read_to_string(stage.folder().join("python.log"))?;
    ensure!(ended.success(), "the script ended with {ended}: {log}");
    Ok(())
}
