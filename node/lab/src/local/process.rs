//! A child process whose output goes to a log file.

use std::fs::{self, File};
use std::path::{Path, PathBuf};
use std::process::{Child, ChildStdin, Command, ExitStatus, Stdio};
use std::thread;
use std::time::{Duration, Instant};

use rustix::process::{Pid, Signal, kill_process};

use super::{LaunchError, cannot};

/// How often a waiting caller checks whether the process has ended or stopped.
const POLL: Duration = Duration::from_millis(2);
/// How long a process may take to act on SIGSTOP on a busy machine.
const PAUSES_WITHIN: Duration = Duration::from_secs(60);
/// The lines of a log that a message shows.
const LOG_LINES_SHOWN: usize = 30;

/// A running child process. Dropping it kills it and waits for it.
#[derive(Debug)]
pub struct Process {
    child: Child,
    name: String,
    log: PathBuf,
}

impl Process {
    /// Starts a command without input, and appends its output to a log file.
    pub fn start(name: &str, command: &mut Command, log: &Path) -> Result<Process, LaunchError> {
        Process::spawn(name, command.stdin(Stdio::null()), log)
    }

    /// The same, with the standard input that the command has.
    pub(super) fn spawn(name: &str, command: &mut Command, log: &Path) -> Result<Process, LaunchError> {
        let out = File::options().create(true).append(true).open(log).and_then(|out| Ok((out.try_clone()?, out)));
        let (stdout, stderr) = out.map_err(cannot(format!("write {}", log.display())))?;
        let child = command.stdout(stdout).stderr(stderr).spawn();
        let child = child.map_err(cannot(format!("start {name} ({})", command.get_program().display())))?;
        Ok(Process { child, name: name.to_owned(), log: log.to_owned() })
    }

    /// The process id.
    pub fn id(&self) -> u32 {
        self.child.id()
    }

    /// The process id, for system calls.
    pub fn pid(&self) -> Pid {
        Pid::from_child(&self.child)
    }

    /// Takes the pipe to its standard input, if it has one.
    pub fn take_stdin(&mut self) -> Option<ChildStdin> {
        self.child.stdin.take()
    }

    /// Sends SIGKILL, and waits until the process is gone.
    pub fn kill(&mut self) -> Result<(), LaunchError> {
        self.child.kill().and_then(|()| self.child.wait()).map(drop).map_err(cannot(format!("kill {}", self.name)))
    }

    /// Sends SIGSTOP, and blocks until the process has stopped or ended.
    ///
    /// Linux gives the signal to one thread. The other threads keep serving requests until that
    /// thread is scheduled. A system call that is under way can still finish after the pause.
    pub fn pause(&self) -> Result<(), LaunchError> {
        self.signal(Signal::STOP)?;
        let deadline = Instant::now() + PAUSES_WITHIN;
        while !self.is_stopped_or_ended()? {
            if Instant::now() >= deadline {
                return Err(LaunchError(format!("{} still runs {PAUSES_WITHIN:?} after SIGSTOP", self.name)));
            }
            thread::sleep(POLL);
        }
        Ok(())
    }

    /// Checks only the main thread, because others may hang in a call to the storage.
    fn is_stopped_or_ended(&self) -> Result<bool, LaunchError> {
        let path = format!("/proc/{}/status", self.id());
        let status = fs::read_to_string(&path).map_err(cannot(format!("read {path}")))?;
        Ok(["(stopped)", "(tracing stop)", "(zombie)"].iter().any(|state| status.contains(state)))
    }

    /// Sends SIGCONT.
    pub fn resume(&self) -> Result<(), LaunchError> {
        self.signal(Signal::CONT)
    }

    /// Sends SIGTERM.
    pub fn terminate(&self) -> Result<(), LaunchError> {
        self.signal(Signal::TERM)
    }

    fn signal(&self, signal: Signal) -> Result<(), LaunchError> {
        kill_process(self.pid(), signal).map_err(cannot(format!("signal {}", self.name)))
    }

    /// Its exit status, if it has ended.
    pub fn ended(&mut self) -> Result<Option<ExitStatus>, LaunchError> {
        self.child.try_wait().map_err(cannot(format!("wait for {}", self.name)))
    }

    /// Blocks until it has ended. Fails if it still runs after `limit`.
    pub fn wait(&mut self, limit: Duration) -> Result<ExitStatus, LaunchError> {
        let deadline = Instant::now() + limit;
        loop {
            if let Some(status) = self.ended()? {
                return Ok(status);
            }
            if Instant::now() >= deadline {
                return Err(LaunchError(format!("{} still runs after {limit:?}; its log:\n{}", self.name, self.log_tail())));
            }
            thread::sleep(POLL);
        }
    }

    /// The last lines of its log, for a message.
    pub fn log_tail(&self) -> String {
        last_lines(&read_log(&self.log), LOG_LINES_SHOWN).join("\n")
    }
}

impl Drop for Process {
    fn drop(&mut self) {
        // This fails only if the process is gone already.
        self.kill().ok();
    }
}

/// The text of a log. It is empty if the process has never run.
pub(super) fn read_log(path: &Path) -> String {
    String::from_utf8_lossy(&fs::read(path).unwrap_or_default()).into_owned()
}

pub(super) fn last_lines(text: &str, count: usize) -> Vec<String> {
    text.lines().skip(text.lines().count().saturating_sub(count)).map(str::to_owned).collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_process_has_stopped_when_pause_returns() {
        let process = Process::start("sleep", Command::new("sleep").arg("600"), Path::new("/dev/null")).expect("sleep starts");
        for _ in 0..50 {
            process.pause().expect("the process stops");
            let status = fs::read_to_string(format!("/proc/{}/status", process.id())).expect("the process exists");
            assert!(status.contains("State:\tT"), "{status}");
            process.resume().expect("the process exists");
        }
    }

    #[test]
    fn pause_does_not_wait_for_a_process_that_has_ended() {
        let process = Process::start("sleep", Command::new("sleep").arg("600"), Path::new("/dev/null")).expect("sleep starts");
        process.signal(Signal::KILL).expect("the process exists");
        process.pause().expect("an ended process counts as paused");
    }
}
