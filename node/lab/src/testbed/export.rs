//! Adds a share to the catalog of a stage.

use std::path::Path;
use std::time::Duration;

use tenure_common::exit::Failure;

use super::{Testbed, cannot};

/// How long the catalog may take. It refuses changes until the new cluster has raised its rule level.
const ADD_WITHIN: Duration = Duration::from_secs(60);
const RETRY_AFTER: Duration = Duration::from_millis(200);
/// The exit code of a command that got no answer in time.
const UNAVAILABLE: i32 = 3;

impl Testbed {
    /// Adds a share as an operator does. It is open to every SMB and NFS client of this machine.
    pub(crate) async fn export(&self, name: &str, path: &Path, keys: &[&str]) -> Result<(), Failure> {
        let program = std::env::current_exe().map_err(|error| cannot("find this program", &error))?;
        let mut add = tokio::process::Command::from(crate::local::command(program));
        add.args(["share", "add", name, "anonymous=true", "nfs=127.0.0.0/8"]).args(keys).arg("--path").arg(path);
        add.arg("--endpoint").arg(self.addresses().into_values().collect::<Vec<_>>().join(","));
        // Ctrl-C is for the command that has set the stage.
        add.process_group(0).kill_on_drop(true);
        let mut said = "the catalog does not answer".to_owned();
        let added = async {
            loop {
                let ended = add.output().await.map_err(|error| cannot("run tenure share add", &error))?;
                String::from_utf8_lossy(&ended.stderr).trim().trim_start_matches("tenure: ").clone_into(&mut said);
                // The catalog is new, so only an earlier attempt that got no answer can have added the share.
                let is_added = ended.status.success() || said.contains("already");
                if is_added || !(said.contains("rule level") || ended.status.code() == Some(UNAVAILABLE)) {
                    return Ok::<_, Failure>(is_added);
                }
                tokio::time::sleep(RETRY_AFTER).await;
            }
        };
        let is_added = tokio::time::timeout(ADD_WITHIN, added).await.unwrap_or(Ok(false))?;
        if is_added { Ok(()) } else { Err(Failure::Refused(format!("cannot add the share: {said}"))) }
    }
}
