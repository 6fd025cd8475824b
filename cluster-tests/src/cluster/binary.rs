//! The binary under test: the one that cargo built beside this program, made anew if it is missing or older than its sources.

use std::env;
use std::ffi::OsStr;
use std::fs;
use std::path::{Path, PathBuf};
use std::process::Command;
use std::sync::OnceLock;
use std::time::SystemTime;

use anyhow::{Context as _, Result, anyhow, ensure};

/// Names a binary to use instead: to measure or test one that was built elsewhere.
const VARIABLE: &str = "TENURE_BINARY";

/// The path of `tenure`, of the same profile as this program.
pub fn tenure() -> Result<&'static Path> {
    static FOUND: OnceLock<Result<PathBuf, String>> = OnceLock::new();
    let own = |folder: &Path| built(folder, "tenure", &["-p", "tenure", "--bin", "tenure"]);
    let found = FOUND.get_or_init(|| env::var_os(VARIABLE).map_or_else(|| find(own), |path| Ok(path.into())));
    found.as_deref().map_err(|error| anyhow!("no binary to test: {error}"))
}

/// The path of the program that runs seeds: it has a source of randomness of its own.
pub fn sim() -> Result<&'static Path> {
    static FOUND: OnceLock<Result<PathBuf, String>> = OnceLock::new();
    let found = FOUND.get_or_init(|| find(|folder| built(folder, "examples/sim", &["--workspace", "--example", "sim"])));
    found.as_deref().map_err(|error| anyhow!("no program to run seeds with: {error}"))
}

/// The Cargo profile that builds into a folder.
fn profile(folder: &Path) -> &str {
    match folder.file_name().and_then(OsStr::to_str) {
        Some("debug") | None => "dev",
        Some(name) => name,
    }
}

/// Looks for a program in the folder of this profile.
fn find(look: impl FnOnce(&Path) -> Result<PathBuf>) -> Result<PathBuf, String> {
    let own = env::current_exe().map_err(|error| error.to_string())?;
    // Programs lie in `target/<profile>`, tests and examples in a folder there.
    let folder = own
        .ancestors()
        .skip(1)
        .find(|folder| ![Some(OsStr::new("deps")), Some(OsStr::new("examples"))].contains(&folder.file_name()));
    folder.context("this program lies in a folder").and_then(look).map_err(|error| format!("{error:#}"))
}

fn built(folder: &Path, name: &str, arguments: &[&str]) -> Result<PathBuf> {
    let binary = folder.join(name);
    let built = fs::metadata(&binary).and_then(|metadata| metadata.modified()).ok();
    if built.is_none_or(|built| newest_source().is_some_and(|source| source > built)) {
        build(folder, arguments)?;
    }
    ensure!(binary.is_file(), "{} is not there", binary.display());
    Ok(binary)
}

fn build(folder: &Path, arguments: &[&str]) -> Result<()> {
    let mut command = Command::new(env::var_os("CARGO").unwrap_or_else(|| "cargo".into()));
    command.args(["build", "--quiet", "--locked"]).args(arguments);
    if cfg!(feature = "opentelemetry") {
        command.args(["--features", "opentelemetry"]);
    }
    command.arg("--target-dir").arg(folder.parent().context("a profile's folder lies in the target folder")?).current_dir(top());
    command.arg("--profile").arg(profile(folder));
    let status = command.status().context("cannot run cargo")?;
    ensure!(status.success(), "cargo build {}: {status}", arguments.join(" "));
    Ok(())
}

fn top() -> &'static Path {
    Path::new(env!("CARGO_MANIFEST_DIR")).parent().expect("the crate has a parent folder")
}

/// The folders of the crates that the binary can be made of: the workspace's members, without the tests.
fn crates() -> impl Iterator<Item = &'static str> {
    let (_, members) = include_str!("../../../Cargo.toml").split_once("\nmembers = [").expect("the workspace lists its members");
    let (members, _) = members.split_once(']').expect("the list ends");
    members.split('"').skip(1).step_by(2).filter(|folder| !folder.starts_with("cluster-tests") && *folder != "rpc/c")
}

fn newest_source() -> Option<SystemTime> {
    fn newest(path: &Path) -> Option<SystemTime> {
        if path.is_dir() {
            return fs::read_dir(path).ok()?.filter_map(|entry| newest(&entry.ok()?.path())).max();
        }
        fs::metadata(path).ok()?.modified().ok()
    }
    let inputs = crates().flat_map(|name| ["src", "proto", "build.rs", "Cargo.toml"].map(|part| top().join(name).join(part)));
    inputs.filter_map(|path| newest(&path)).max()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_missing_binary_is_built_with_the_profile_of_its_folder() {
        let profiles = ["target/debug", "target/release", "target/profiling"].map(|folder| profile(Path::new(folder)));
        assert_eq!(profiles, ["dev", "release", "profiling"]);
    }

    #[test]
    fn the_crates_of_the_binary_come_from_the_workspace() {
        assert!(crates().all(|folder| top().join(folder).join("Cargo.toml").is_file()));
        assert!(["lease", "node/domain"].iter().all(|wanted| crates().any(|folder| folder == *wanted)));
    }
}
