//! `.ci/lint` finds the new and changed scripts without the repository's history.

use std::fs;
use std::process::Command;

use tempfile::TempDir;

use super::tree::absolute;

#[test]
fn a_source_archive_has_its_new_and_changed_scripts_linted() {
    let archive = TempDir::new().expect("a temporary folder");
    let write = |path: &str, text: &str| fs::write(archive.path().join(path), text).expect("the file is written");
    let run = |script: &str| {
        let output = Command::new("bash").args(["-ec", script]).current_dir(&archive).output().expect("bash runs");
        assert!(output.status.success(), "{script}: {}", String::from_utf8_lossy(&output.stderr));
        String::from_utf8(output.stdout).expect("the output is text")
    };
    run("mkdir .ci target");
    fs::copy(absolute(".ci/lint"), archive.path().join(".ci/lint")).expect("the script is copied");
    write("unchanged.py", "import os\n");
    write("changed.py", "import os\n");
    run("sha256sum .ci/lint *.py >.ci/unlinted.sha256");
    write("changed.py", "import sys\n");
    write("new one.sh", "");
    write("postinst", "#!/bin/sh -e\n");
    write("tool", "#!/usr/bin/env python3\n");
    write("lib.rs", "#![doc = \"a python or sh script\"]\n");
    write("target/built.py", "");
    assert_eq!(run("bash .ci/lint --list"), "python changed.py\nshell new one.sh\nshell postinst\npython tool\n");
}
