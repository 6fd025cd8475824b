//! Runs the programs that a node's configuration names and the clients of its domain, without a shell and with a time limit.
//!
//! A new process closes its copies of the node's descriptors, and each close waits for the file's mount. A program that is to mend a hung mount would
//! never start. So one thread leaves the node's table of descriptors before any share is open, and starts all programs.

use std::io::{self, Read};
use std::os::unix::process::CommandExt as _;
use std::process::{Child, Command, ExitStatus, Stdio};
use std::sync::{OnceLock, mpsc};
use std::thread;
use std::time::{Duration, Instant};

use identity::domain::program::{OUTPUT_BYTES_MAX, launch_with};
use nix::sched::{CloneFlags, unshare};
use rustix::process::{Pid, Signal, kill_process_group};
use tenure_common::config::Period;
use tenure_common::output::printable;
use tokio::sync::oneshot;

/// The bytes of a program's output that the node reads, and of its error output that an operator gets.
const KEPT_BYTES: (usize, usize) = (1 << 20, 1000);
const LOOK_EVERY: Duration = Duration::from_millis(5);

type Job = Box<dyn FnOnce() + Send>;

static LAUNCHER: OnceLock<mpsc::Sender<Job>> = OnceLock::new();

/// Starts the thread that launches all programs. The runtime has to exist, since the thread wakes it through a descriptor.
pub(super) fn start_launcher() {
    let ((jobs, queue), (started, has_started)) = (mpsc::channel::<Job>(), mpsc::channel::<()>());
    let launcher = move || {
        // A container may forbid it. Programs then start as long as no mount hangs.
        unshare(CloneFlags::CLONE_FILES).ok();
        drop(started);
        for job in queue {
            // The caller learns of a failure when the job is dropped.
            thread::Builder::new().name("program".to_owned()).spawn(job).ok();
        }
    };
    if thread::Builder::new().name("launcher".to_owned()).spawn(launcher).is_ok() {
        has_started.recv().ok();
        LAUNCHER.get_or_init(|| jobs);
        launch_with(|command, limit| Box::pin(launch(command, (limit, "its time"), (true, OUTPUT_BYTES_MAX))));
    }
}

/// Runs a program with its arguments, and returns its output. `key` is the setting that has the limit.
pub(super) async fn run(words: Vec<String>, limit: (Duration, &'static str)) -> Result<String, String> {
    launch(command_of(&words)?, limit, (false, KEPT_BYTES.0)).await
}

/// Like [`run`], but the node kills the program when the caller drops this future.
pub(super) async fn run_while_awaited(words: Vec<String>, limit: (Duration, &'static str)) -> Result<String, String> {
    launch(command_of(&words)?, limit, (true, KEPT_BYTES.0)).await
}

fn command_of(words: &[String]) -> Result<Command, String> {
    let (program, arguments) = words.split_first().ok_or("no program is named")?;
    let mut command = Command::new(program);
    command.args(arguments);
    Ok(command)
}

async fn launch(
    command: Command,
    (limit, key): (Duration, &'static str),
    (kills_on_drop, output_max): (bool, usize),
) -> Result<String, String> {
    let (done, result) = oneshot::channel();
    let job = move || {
        let ended = run_here(command, (limit, key), output_max, &|| kills_on_drop && done.is_closed());
        drop(done.send(ended));
    };
    if let Some(launcher) = LAUNCHER.get() {
        launcher.send(Box::new(job)).ok();
    } else {
        drop(job);
    }
    result.await.map_err(|_| "the node cannot start a thread for the program".to_owned())?
}

fn run_here(
    mut command: Command,
    (limit, key): (Duration, &str),
    output_max: usize,
    is_cancelled: &dyn Fn() -> bool,
) -> Result<String, String> {
    let program = command.get_program().display().to_string();
    command.stdin(Stdio::null()).stdout(Stdio::piped()).stderr(Stdio::piped()).process_group(0);
    let mut child = command.spawn().map_err(|error| format!("cannot start {program}: {error}"))?;
    let (mut output, mut errors) = (Vec::new(), Vec::new());
    let deadline = Instant::now() + limit;
    let failure = match wait(&mut child, &|| Instant::now() >= deadline || is_cancelled(), (&mut output, &mut errors), output_max) {
        Ok(Some(status)) if status.success() => return Ok(String::from_utf8_lossy(&output).into_owned()),
        Ok(Some(status)) => {
            return Err(format!("{program} has failed ({status}): {}", printable(String::from_utf8_lossy(&errors).trim())));
        }
        Ok(None) => format!("{program} has not ended within {key} ({})", Period(limit)),
        Err(error) => format!("cannot wait for {program}: {error}"),
    };
    let killed = kill_process_group(Pid::from_child(&child), Signal::KILL);
    // A program that hangs in the kernel ends only later.
    thread::Builder::new().spawn(move || child.wait()).ok();
    Err(format!(
        "{failure}, and {}",
        killed.map_or_else(|errno| format!("cannot be killed: {errno}"), |()| "was killed".to_owned())
    ))
}

/// None if the wait `is_over` first. A program that it has left running may keep the pipes open, so only its own end counts.
fn wait(
    child: &mut Child,
    is_over: &dyn Fn() -> bool,
    (output, errors): (&mut Vec<u8>, &mut Vec<u8>),
    output_max: usize,
) -> io::Result<Option<ExitStatus>> {
    let (mut stdout, mut stderr) = child.stdout.take().zip(child.stderr.take()).ok_or(io::ErrorKind::BrokenPipe)?;
    rustix::io::ioctl_fionbio(&stdout, true).and_then(|()| rustix::io::ioctl_fionbio(&stderr, true))?;
    loop {
        let status = child.try_wait()?;
        let is_idle = drain(&mut stdout, output, output_max)? + drain(&mut stderr, errors, KEPT_BYTES.1)? == 0;
        if status.is_some() || is_over() {
            return Ok(status);
        } else if is_idle {
            thread::sleep(LOOK_EVERY);
        }
    }
}

/// Empties a pipe, and keeps its first bytes. Returns how many it has read.
fn drain(pipe: &mut impl Read, kept: &mut Vec<u8>, most: usize) -> io::Result<usize> {
    let before = kept.len();
    let read = pipe.take(KEPT_BYTES.0 as u64).read_to_end(kept);
    let count = kept.len() - before;
    kept.truncate(most);
    read.map(|_| count).or_else(|error| if error.kind() == io::ErrorKind::WouldBlock { Ok(count) } else { Err(error) })
}
