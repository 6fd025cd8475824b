//! Runs the client program `system/benchmarks/files.c`, many at once, and smbclient.

use std::path::{Path, PathBuf};
use std::process::Stdio;
use std::time::{Duration, Instant};

use anyhow::{Context as _, Result, ensure};
use tokio::io::{AsyncBufReadExt as _, AsyncWriteExt as _, BufReader, Lines};
use tokio::process::{Child, ChildStdin, ChildStdout, Command};
use tokio::time::timeout;

use crate::bench::load::median;

/// How long a client may take for anything that it is told.
const LIMIT: Duration = Duration::from_secs(120);

/// The program, built.
pub(super) struct Clients {
    program: PathBuf,
}

/// What clients took, in microseconds.
#[derive(Debug, Clone, Copy)]
pub(super) struct Times {
    /// One operation.
    pub(super) median: f64,
    /// All operations of all clients.
    pub(super) all: f64,
}

/// Clients that are ready, or have done what they were told.
pub(super) struct Running(Vec<(Child, ChildStdin, Lines<BufReader<ChildStdout>>)>);

impl Clients {
    /// Compiles the program into this folder.
    pub(super) async fn build(folder: &Path) -> Result<Clients> {
        let source = Path::new(env!("CARGO_MANIFEST_DIR")).join("system/benchmarks/files.c");
        let program = folder.join("files");
        let mut compiler = Command::new("cc");
        compiler.args(["-O2", "-I/usr/include/samba-4.0"]).arg(source).args(["-lsmbclient", "-o"]).arg(&program);
        let said = compiler.output().await.context("no C compiler: apt-get install gcc libsmbclient-dev")?;
        ensure!(said.status.success(), "apt-get install libsmbclient-dev: {}", String::from_utf8_lossy(&said.stderr));
        Ok(Clients { program })
    }

    /// Starts so many, at these addresses by turns, and waits until all are ready. A `#` in the folder stands for the client's number.
    pub(super) async fn start(
        &self,
        addresses: &[String],
        folder: &str,
        operation: &str,
        clients: usize,
        count: usize,
    ) -> Result<Running> {
        let mut running = Vec::new();
        for (number, address) in (0..clients).zip(addresses.iter().cycle()) {
            let mut command = Command::new(&self.program);
            let folder = folder.replace('#', &number.to_string());
            command.arg(format!("smb://{address}/{folder}")).args([operation, &count.to_string(), &number.to_string()]);
            command.arg(format!("smb://{}/{folder}", addresses[(number + 1) % addresses.len()]));
            let mut child = command.stdin(Stdio::piped()).stdout(Stdio::piped()).kill_on_drop(true).spawn()?;
            let input = child.stdin.take().context("its input is ours")?;
            let output = BufReader::new(child.stdout.take().context("its output is ours")?).lines();
            running.push((child, input, output));
        }
        let mut running = Running(running);
        for said in running.hear().await? {
            ensure!(said == "ready", "a client says '{said}'");
        }
        Ok(running)
    }
}

impl Running {
    /// A line of each.
    async fn hear(&mut self) -> Result<Vec<String>> {
        let mut all = Vec::new();
        for (_, _, output) in &mut self.0 {
            let line = timeout(LIMIT, output.next_line()).await.context("a client hangs")??;
            all.push(line.context("a client has ended; it says why on the standard error")?);
        }
        Ok(all)
    }

    async fn tell(&mut self) -> Result<()> {
        for (_, input, _) in &mut self.0 {
            input.write_all(b"\n").await?;
        }
        Ok(())
    }

    /// Has all do what they are for.
    pub(super) async fn go(mut self) -> Result<(Times, Running)> {
        let begun = Instant::now();
        self.tell().await?;
        let said = self.hear().await?;
        let all = begun.elapsed().as_secs_f64() * 1e6;
        let medians: Result<Vec<f64>> =
            said.iter().map(|line| Ok(line.split(' ').next().context("a client says no time")?.parse()?)).collect();
        Ok((Times { median: median(medians?), all }, self))
    }

    /// Has them delete what they have made.
    pub(super) async fn end(mut self) -> Result<()> {
        self.tell().await?;
        for (child, _, _) in &mut self.0 {
            let ended = timeout(LIMIT, child.wait()).await.context("a client does not end")??;
            ensure!(ended.success(), "a client ended with {ended}");
        }
        Ok(())
    }
}

/// Debian's smbclient, once.
pub(super) async fn smbclient(address: &str, share: &str, command: &str, folder: &Path) -> Result<()> {
    let (host, port) = address.rsplit_once(':').context("an address")?;
    let mut program = Command::new("smbclient");
    program.args(["--configfile", "/dev/null", &format!("//{host}/{share}"), "-p", port, "-U", "%", "-c", command]);
    let output = timeout(LIMIT, program.current_dir(folder).kill_on_drop(true).output()).await.context("smbclient hangs")??;
    let said = String::from_utf8_lossy(&output.stdout);
    ensure!(output.status.success() && !said.contains("NT_STATUS_"), "'{command}' was answered: {}", said.trim());
    Ok(())
}
