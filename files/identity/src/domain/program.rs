//! Runs the system's clients of Kerberos, LDAP and winbind. Only lookups of names and `tenure domain check` need them.

use std::process::Stdio;
use std::time::Duration;

use tokio::process::Command;

/// How long one of them may take.
const ANSWER_WITHIN: Duration = Duration::from_secs(4);

/// The program's output, or a sentence that says why it has failed. `package` is the one of Debian that has it.
pub(super) async fn run(command: &mut Command, package: &str) -> Result<String, String> {
    let name = command.as_std().get_program().display().to_string();
    let ended =
        tokio::time::timeout(ANSWER_WITHIN, command.env("LC_ALL", "C.UTF-8").stdin(Stdio::null()).kill_on_drop(true).output())
            .await;
    let ended = ended.map_err(|_| format!("{name} got no answer within {ANSWER_WITHIN:?}"))?;
    let ended = ended.map_err(|error| format!("{name} cannot be run ({error}); install {package}"))?;
    if ended.status.success() {
        return Ok(String::from_utf8_lossy(&ended.stdout).into_owned());
    }
    Err(String::from_utf8_lossy(&ended.stderr).split_whitespace().collect::<Vec<_>>().join(" "))
}
