//! `cargo test` comes to the same result for everybody: it runs the program that users build, and draws the same random inputs each time.

use std::collections::{BTreeMap, BTreeSet};
use std::process::Command;

use super::tree::{none, root};

/// The sets of features with which cargo compiles each package of a selection. A package that
/// build scripts or macros use too can have two sets.
fn features(selection: &[&str]) -> BTreeMap<String, BTreeSet<String>> {
    let output = Command::new(env!("CARGO"))
        .args(["tree", "--locked", "--offline", "--prefix", "none", "--format", "{p}|{f}"])
        .args(selection)
        .current_dir(root())
        .output()
        .expect("cargo runs");
    assert!(output.status.success(), "cargo tree: {}", String::from_utf8_lossy(&output.stderr));
    let mut found = BTreeMap::<String, BTreeSet<String>>::new();
    for line in String::from_utf8_lossy(&output.stdout).lines() {
        if let Some((package, features)) = line.trim_end_matches(" (*)").split_once('|') {
            found.entry(package.to_owned()).or_default().insert(features.to_owned());
        }
    }
    found
}

/// Other features would also make `cargo test --workspace` compile a library again after `cargo run`.
#[test]
fn tests_run_the_program_that_users_build() {
    let built = features(&["--package", "tenure", "--edges", "normal,build"]);
    let tested = features(&["--workspace", "--edges", "normal,build,dev"]);
    assert!(built.len() > 200, "cargo lists the packages: {}", built.len());
    let mut found = Vec::new();
    for (package, sets) in &built {
        if *sets != tested[package] {
            found.push(format!("{package} has {sets:?} in the program, and {:?} in tests", tested[package]));
        }
    }
    none("packages with other features in tests; turn those on in node/Cargo.toml", &found);
}

#[test]
fn random_inputs_are_the_same_at_each_run() {
    let seed = std::env::var("PROPTEST_RNG_SEED").expect("cargo sets the seed, by .cargo/config.toml");
    assert!(seed.parse::<u64>().is_ok(), "{seed} is no seed");
}
