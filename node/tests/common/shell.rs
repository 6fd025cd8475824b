//! Commands as a reader of the documents types them: in a shell, and at a terminal.

use std::fs::File;
use std::io::{Read as _, Write as _};
use std::os::unix::process::CommandExt as _;
use std::path::Path;
use std::process::{Child, Command, ExitStatus, Stdio};
use std::time::{Duration, Instant};

use rustix::process::{Pid, Signal, kill_process_group};

/// How long a command at a terminal may take on a busy machine. It ends with 124 then.
const TERMINAL_SECONDS_MAX: &str = "60";

/// The path on which the binary is found first.
fn path() -> String {
    let binaries = Path::new(env!("CARGO_BIN_EXE_tenure")).parent().expect("it is in a folder");
    format!("{}:{}", binaries.display(), std::env::var("PATH").expect("there is a path"))
}

/// A shell that carries out a script in a folder, and all that it starts: a process group, which ends with this, however the test does.
pub(crate) struct Shell {
    child: Child,
    pub(crate) group: Pid,
}

impl Shell {
    /// Its output goes to the files `out` and `err` in the folder.
    pub(crate) fn start(folder: &Path, script: &str) -> Shell {
        let print_to = |name| File::create(folder.join(name)).expect("a file is made");
        let child = Command::new("bash")
            // Variables in the environment of the tests have no effect here.
            .args(["-c", &format!("set -euo pipefail\nunset \"${{!TENURE_@}}\"\n{script}")])
            .current_dir(folder)
            .env("PATH", path())
            .stdin(Stdio::null())
            .stdout(print_to("out"))
            .stderr(print_to("err"))
            .process_group(0)
            .spawn()
            .expect("bash starts");
        Shell { group: Pid::from_child(&child), child }
    }

    /// Waits for its end; whether it came in time and was a good one.
    pub(crate) fn succeeds(&mut self, limit: Duration) -> bool {
        let deadline = Instant::now() + limit;
        while Instant::now() < deadline {
            if let Some(status) = self.child.try_wait().expect("it is waited for") {
                return status.success();
            }
            std::thread::sleep(Duration::from_millis(20));
        }
        false
    }
}

/// The processes of a group that run: behind its name in brackets a process has its state, its parent and its group.
pub(crate) fn running(group: Pid) -> usize {
    let all = std::fs::read_dir("/proc").expect("a Linux").flatten();
    let states = all.filter_map(|entry| std::fs::read_to_string(entry.path().join("stat")).ok());
    let own = group.as_raw_pid().to_string();
    let runs = |state: &String| {
        let mut fields = state.rsplit(')').next().unwrap_or_default().split_whitespace();
        fields.next().is_some_and(|state| state != "Z") && fields.nth(1) == Some(own.as_str())
    };
    states.filter(runs).count()
}

impl Drop for Shell {
    fn drop(&mut self) {
        // That nothing is left to be killed is as good.
        let _gone = kill_process_group(self.group, Signal::KILL);
        let _gone = self.child.wait();
    }
}

/// The blocks of a document that are marked as `sh`.
pub(crate) fn commands(document: &str) -> String {
    let blocks = document.split("\n```sh\n").skip(1).map(|rest| rest.split("\n```").next().unwrap_or_default());
    blocks.collect::<Vec<_>>().join("\n")
}

/// The commands in the blocks of one section of a document, without what is said beside them.
pub(crate) fn commands_under(document: &str, title: &str) -> Vec<String> {
    let rest = document.split(&format!("\n## {title}\n")).nth(1).unwrap_or_else(|| panic!("there is no section '{title}'"));
    commands_in(rest.split("\n## ").next().unwrap_or_default())
}

/// The commands in the blocks of a text, without what is said beside them.
pub(crate) fn commands_in(text: &str) -> Vec<String> {
    let blocks = text.split("\n```").skip(1).step_by(2).filter_map(|block| block.split_once('\n'));
    let lines = blocks.filter(|(kind, _)| ["", "sh"].contains(kind)).flat_map(|(_, block)| block.lines());
    lines.map(|line| line.split(" #").next().unwrap_or_default().trim().to_owned()).filter(|line| !line.is_empty()).collect()
}

/// Runs a command at a terminal, and types `keys` once it has printed `prompt`. How it ended, and what was to be read.
pub(crate) fn at_a_terminal(folder: &Path, command: &str, (prompt, keys): (&str, &str)) -> (ExitStatus, String) {
    // Without a size, nothing would be drawn.
    let command = format!("stty rows 50 cols 160; {command}");
    let mut child = Command::new("timeout")
        .args([TERMINAL_SECONDS_MAX, "script", "--quiet", "--return", "--flush", "--command", &command, "/dev/null"])
        .current_dir(folder)
        .env("PATH", path())
        .env("SHELL", "/bin/bash")
        .env("TERM", "xterm")
        .stdin(Stdio::piped())
        .stdout(Stdio::piped())
        .spawn()
        .expect("script is there");
    let (mut terminal, mut keyboard) = (child.stdout.take().expect("it is piped"), child.stdin.take());
    let (mut shown, mut some) = (Vec::new(), [0; 4096]);
    while let Ok(length @ 1..) = terminal.read(&mut some) {
        shown.extend_from_slice(&some[..length]);
        if String::from_utf8_lossy(&shown).contains(prompt)
            && let Some(mut keyboard) = keyboard.take_if(|_| !keys.is_empty())
        {
            keyboard.write_all(keys.as_bytes()).expect("it listens");
        }
    }
    (child.wait().expect("it ends"), String::from_utf8_lossy(&shown).into_owned())
}
