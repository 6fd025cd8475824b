//! Finds the commit that `tenure --version` names. A build from a source archive can set it in `TENURE_COMMIT`.

use std::path::Path;
use std::process::Command;

fn git(arguments: &[&str]) -> Option<String> {
    let output = Command::new("git").args(arguments).output().ok().filter(|output| output.status.success())?;
    Some(String::from_utf8(output.stdout).ok()?.trim().to_owned())
}

/// An unoptimised build names no commit. Otherwise each commit would recompile the program and its tests.
fn commit_of_optimised_build() -> Option<String> {
    std::env::var("PROFILE").ok().filter(|profile| profile == "release")?;
    // An archive may have been unpacked inside another project's checkout.
    git(&["ls-files", "--error-unmatch", "build.rs"])?;
    // The reflog of HEAD grows with each commit, on whatever branch.
    for file in ["HEAD", "logs/HEAD"] {
        if let Some(path) = git(&["rev-parse", "--git-path", file]).filter(|path| Path::new(path).exists()) {
            println!("cargo:rerun-if-changed={path}");
        }
    }
    git(&["rev-parse", "--short=12", "HEAD"])
}

fn main() {
    println!("cargo:rerun-if-env-changed=TENURE_COMMIT");
    let commit = std::env::var("TENURE_COMMIT").ok().filter(|commit| !commit.is_empty()).or_else(commit_of_optimised_build);
    println!("cargo:rustc-env=TENURE_BUILT_FROM={}", commit.as_deref().unwrap_or("unknown"));
}
