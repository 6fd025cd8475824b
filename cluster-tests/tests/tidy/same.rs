//! `cargo test` comes to the same result for everybody: it runs the program that users build, and draws the same random inputs each time.

use std::collections::{BTreeMap, BTreeSet};
use std::process::Command;

use serde_json::Value;

use super::tree::{none, root};

/// The sets of features with which a cargo command compiles each package. A package that build
/// scripts or macros use too can have two sets.
fn features(command: &[&str]) -> BTreeMap<String, BTreeSet<String>> {
    // Only the unstable unit graph has the real sets: `cargo tree` mixes up those of build scripts
    // with those of the program. With this flag, cargo compiles nothing.
    let output = Command::new(env!("CARGO"))
        .args(command)
        .args(["--locked", "--offline", "--unit-graph", "-Zunstable-options"])
        .env("RUSTC_BOOTSTRAP", "1")
        .current_dir(root())
        .output()
        .expect("cargo runs");
    assert!(output.status.success(), "cargo {command:?}: {}", String::from_utf8_lossy(&output.stderr));
    let graph: Value = serde_json::from_slice(&output.stdout).expect("cargo prints JSON");
    let mut found = BTreeMap::<String, BTreeSet<String>>::new();
    for unit in graph["units"].as_array().expect("a list of units") {
        found.entry(unit["pkg_id"].to_string()).or_default().insert(unit["features"].to_string());
    }
    found
}

/// Other features would also make `cargo test --workspace` compile a library again after `cargo run`.
#[test]
fn tests_run_the_program_that_users_build() {
    let built = features(&["build"]);
    let tested = features(&["test", "--workspace"]);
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
