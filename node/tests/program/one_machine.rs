//! The quick start, as whoever reads it does it: every block of commands in `docs/one-machine.md`, in order, in one shell.

use std::time::Duration;

use crate::common::disk::{is_nearly_full, without_full_disk};
use crate::common::shell::{Shell, commands, running};
use crate::common::until;

/// How long all of it may take on a busy machine.
const LIMIT: Duration = Duration::from_secs(180);

#[test]
fn the_quick_start_does_what_it_says() {
    let document = concat!(env!("CARGO_MANIFEST_DIR"), "/../docs/one-machine.md");
    let document = std::fs::read_to_string(document).expect("the quick start is there");
    // Nobody else listens on this address, so its ports are free.
    let [.., high, low] = std::process::id().to_be_bytes();
    let script = commands(&document).replace("127.0.0.1", &format!("127.77.{high}.{low}"));
    let doctor = "tenure doctor --tls operator";
    let doctor_check = if is_nearly_full() {
        // The command then fails because of the disk. It must find nothing else that is bad.
        format!("{doctor} | grep -v 'disk space' >found; grep -q certificate found && ! grep -q BAD found")
    } else {
        format!("{doctor} >found")
    };
    // `doctor` gives a node one second to answer, which can be too short while other tests run.
    let script = script.replace(doctor, &format!("until {doctor_check}; do sleep 1; done; cat found"));
    // The same holds for `status`, so its loops go on until the report is complete.
    let script = script.replace("until tenure status", "until complete_status");
    let script = format!(
        "complete_status() {{ tenure status \"$@\" >report && ! grep -qE 'no (answer here|full report)' report && cat report; }}\n{script}"
    );
    let folder = tempfile::tempdir().expect("a folder");
    let mut shell = Shell::start(folder.path(), &script);
    let well = shell.succeeds(LIMIT);

    let read = |name: &str| std::fs::read_to_string(folder.path().join(name)).unwrap_or_default();
    let out = without_full_disk(&read("out"));
    let err = read("err");
    let logs = || (1..=3).map(|node| read(&format!("tenure-quick-start/n{node}.log"))).collect::<String>();
    assert!(well, "it failed, or took longer than {LIMIT:?}\n{out}\n{err}\n{}", logs());
    let sentences: Vec<&str> = out.lines().filter(|line| line.contains("voters up")).collect();
    let (healthy, degraded) = ("3 of 3 voters up, survives 1 failure", "2 of 3 voters up, survives no failure");
    let is = |line: &&str, begin: &str, end: &str| line.starts_with(begin) && line.contains(end);
    let formed = sentences.iter().position(|line| is(line, "Healthy: n", healthy)).expect("it was healthy");
    let lost = sentences.iter().position(|line| is(line, "Degraded, n1 down: n", degraded)).expect("it went on without n1");
    let back = sentences.iter().rposition(|line| is(line, "Healthy: n", healthy)).expect("it was healthy again");
    assert!(formed < lost && lost < back, "{out}");
    // While n1 is down, `status` rightly calls that bad.
    let afterwards = &out[out.rfind("\nHealthy: n").expect("it was healthy again")..];
    assert!(afterwards.contains("certificate") && !afterwards.contains("BAD"), "the doctor found nothing: {out}");
    assert_eq!(running(shell.group), 0, "all nodes were stopped: {err}");
    assert!(!folder.path().join("tenure-quick-start").exists(), "nothing is left");
}

#[test]
fn a_shell_that_fails_or_does_not_end_is_noticed_and_leaves_nothing() {
    let folder = tempfile::tempdir().expect("a folder");
    for (script, limit) in [("sleep 1000 & false\necho on", LIMIT), ("sleep 1000", Duration::from_millis(100))] {
        let mut shell = Shell::start(folder.path(), script);
        assert!(!shell.succeeds(limit), "{script}");
        assert!(running(shell.group) > 0, "{script}");
        let group = shell.group;
        drop(shell);
        until("all to be gone", || (running(group) == 0).then_some(()));
        assert_eq!(std::fs::read_to_string(folder.path().join("out")).expect("it is there"), "");
    }
}
