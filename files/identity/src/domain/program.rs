//! Runs the system's clients of Kerberos, LDAP and winbind. No logon needs them.

use std::process::{Command, Stdio};
use std::sync::OnceLock;
use std::time::Duration;

use futures::future::BoxFuture;
use tokio::io::{AsyncRead, AsyncReadExt as _, AsyncWriteExt as _};

/// How long one of them may take for a small request.
pub(super) const ANSWER_WITHIN: Duration = Duration::from_secs(6);
/// A program's output has to be shorter than this. The ids of 400,000 accounts fit.
pub const OUTPUT_BYTES_MAX: usize = 64 << 20;
const ERROR_BYTES_MAX: usize = 2000;

/// Runs a program without input for at most this time. Returns its output, or a sentence that says why it has failed.
pub type Launcher = fn(Command, Duration) -> BoxFuture<'static, Result<String, String>>;

static LAUNCHER: OnceLock<Launcher> = OnceLock::new();

/// A process that has files of shares open needs a launcher: its own children would flush each of those files, and wait for a hung mount.
pub fn launch_with(launcher: Launcher) {
    LAUNCHER.get_or_init(|| launcher);
}

/// The program's output, or a sentence that says why it has failed. `package` is the one of Debian that has it.
pub(super) async fn run(command: Command, package: &str) -> Result<String, String> {
    run_with(command, package, ("", ANSWER_WITHIN)).await
}

/// Like [`run`], with a text for the program's input and a time limit.
pub(super) async fn run_with(mut command: Command, package: &str, (input, within): (&str, Duration)) -> Result<String, String> {
    let name = command.get_program().display().to_string();
    command.env("LC_ALL", "C.UTF-8");
    let ended = match LAUNCHER.get().filter(|_| input.is_empty()) {
        Some(launcher) => launcher(command, within).await,
        None => tokio::time::timeout(within, run_here(command.into(), &name, input))
            .await
            .unwrap_or_else(|_| Err(format!("{name} got no answer within {within:?}"))),
    };
    match ended {
        Ok(output) if output.len() >= OUTPUT_BYTES_MAX => Err(format!("{name} has printed over {} MiB", OUTPUT_BYTES_MAX >> 20)),
        Err(why) if why.starts_with("cannot start") => Err(format!("{why}; install {package}")),
        ended => ended,
    }
}

async fn run_here(mut command: tokio::process::Command, name: &str, input: &str) -> Result<String, String> {
    command.stdin(Stdio::piped()).stdout(Stdio::piped()).stderr(Stdio::piped()).kill_on_drop(true);
    let mut child = command.spawn().map_err(|error| format!("cannot start {name}: {error}"))?;
    let stdin = child.stdin.take();
    // A program that ends without reading says why on its error output.
    let write = async move { stdin?.write_all(input.as_bytes()).await.ok() };
    let (_, output, errors) =
        tokio::join!(write, read(child.stdout.take(), OUTPUT_BYTES_MAX), read(child.stderr.take(), ERROR_BYTES_MAX));
    let failed = |error: std::io::Error| format!("cannot wait for {name}: {error}");
    if child.wait().await.map_err(failed)?.success() {
        return output.map_err(failed);
    }
    Err(errors.map_err(failed)?.replace(char::is_control, " ").split_whitespace().collect::<Vec<_>>().join(" "))
}

async fn read(pipe: Option<impl AsyncRead + Unpin>, most: usize) -> std::io::Result<String> {
    let mut bytes = Vec::new();
    pipe.ok_or(std::io::ErrorKind::BrokenPipe)?.take(most as u64).read_to_end(&mut bytes).await?;
    Ok(String::from_utf8_lossy(&bytes).into_owned())
}
