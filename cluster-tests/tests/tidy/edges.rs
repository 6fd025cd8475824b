//! Which crate may stand on which.

use std::collections::{BTreeMap, BTreeSet};
use std::path::Path;
use std::process::Command;

use serde_json::Value;

use super::tree::root;

/// The members of the workspace that each member may use outside its tests.
const ALLOWED: [(&str, &[&str]); 24] = [
    ("fuzz-input", &[]),
    ("lease", &[]),
    ("raft", &["lease"]),
    ("tenure-sdk", &["lease"]),
    ("rpc", &["lease", "raft", "tenure-sdk"]),
    ("tenure-client", &["lease", "tenure-sdk"]),
    ("tenure-boxed", &[]),
    ("terms", &[]),
    ("smb-wire", &["lease", "terms"]),
    ("storage", &["lease"]),
    ("identity", &["lease", "rpc", "terms"]),
    ("policy", &["lease", "terms", "storage", "identity"]),
    ("files", &["lease", "rpc", "tenure-sdk", "tenure-boxed", "terms", "storage", "identity", "policy"]),
    ("pool", &["lease", "rpc", "tenure-sdk", "files"]),
    ("nfs", &["lease", "rpc", "identity", "files", "pool"]),
    ("smb", &["lease", "rpc", "tenure-sdk", "smb-wire", "storage", "identity", "files", "pool"]),
    ("tenure-catalog", &["lease", "raft", "rpc", "files", "identity", "pool", "storage", "smb"]),
    ("tenure-domain", &["rpc", "identity", "terms"]),
    ("tenure-common", &["lease", "raft", "rpc", "tenure-sdk", "files", "identity", "pool", "storage", "smb", "tenure-catalog"]),
    // These three do not import each other, so a change in one compiles neither of the others.
    (
        "tenure-daemon",
        &[
            "lease",
            "raft",
            "rpc",
            "tenure-sdk",
            "files",
            "identity",
            "pool",
            "storage",
            "smb",
            "nfs",
            "tenure-catalog",
            "tenure-domain",
            "tenure-common",
        ],
    ),
    (
        "tenure-commands",
        &[
            "lease",
            "raft",
            "rpc",
            "tenure-sdk",
            "files",
            "identity",
            "pool",
            "storage",
            "smb",
            "tenure-catalog",
            "tenure-domain",
            "tenure-common",
        ],
    ),
    (
        "tenure-lab",
        &[
            "lease",
            "raft",
            "rpc",
            "tenure-sdk",
            "files",
            "identity",
            "pool",
            "storage",
            "smb",
            "smb-wire",
            "nfs",
            "tenure-catalog",
            "tenure-common",
        ],
    ),
    ("tenure", &["tenure-common", "tenure-daemon", "tenure-commands", "tenure-lab"]),
    ("cluster-tests", &["lease", "raft", "rpc", "tenure-sdk", "files", "storage", "smb", "smb-wire", "tenure-lab"]),
];

/// Packages that only one member may name, tests included.
const OWNED: [(&str, &str); 6] = [
    ("openraft", "raft"),
    ("openraft-macros", "raft"),
    ("openraft-rt", "raft"),
    ("openraft-rt-tokio", "raft"),
    ("sled", "raft"),
    ("tonic-reflection", "rpc"),
];

/// What the state machine must do without: runtimes, clocks, randomness, consensus, transport.
const NOT_IN_LEASE: [&str; 6] = ["tokio", "tokio-util", "rand", "tonic", "futures", "tracing"];

struct Member {
    used: BTreeSet<String>,
    used_in_tests: BTreeSet<String>,
}

fn name_of(package: &Value) -> &str {
    package["name"].as_str().expect("a package has a name")
}

fn packages() -> Vec<Value> {
    let output = Command::new(env!("CARGO"))
        .args(["metadata", "--no-deps", "--format-version", "1", "--offline"])
        .current_dir(root())
        .output()
        .expect("cargo runs");
    assert!(output.status.success(), "cargo metadata: {}", String::from_utf8_lossy(&output.stderr));
    let metadata: Value = serde_json::from_slice(&output.stdout).expect("cargo prints JSON");
    metadata["packages"].as_array().expect("a list of packages").clone()
}

fn members() -> BTreeMap<String, Member> {
    packages()
        .iter()
        .map(|package| {
            let of_kind = |dev: bool| {
                let dependencies = package["dependencies"].as_array().expect("a list of dependencies").iter();
                dependencies.filter(|it| (it["kind"] == "dev") == dev).map(|it| name_of(it).to_owned()).collect()
            };
            (name_of(package).to_owned(), Member { used: of_kind(false), used_in_tests: of_kind(true) })
        })
        .collect()
}

#[test]
fn every_crate_stands_only_on_what_it_may() {
    let members = members();
    let known: BTreeSet<&str> = ALLOWED.iter().map(|(name, _)| *name).collect();
    assert_eq!(members.keys().map(String::as_str).collect::<BTreeSet<_>>(), known, "a new crate needs a line in this test");
    for (name, allowed) in ALLOWED {
        let used: Vec<&String> = members[name].used.iter().filter(|it| known.contains(it.as_str())).collect();
        assert!(used.iter().all(|it| allowed.contains(&it.as_str())), "{name} may use {allowed:?} but uses {used:?}");
    }
}

#[test]
fn a_package_with_an_owner_is_named_by_nobody_else() {
    for (name, member) in members() {
        for (package, owner) in OWNED {
            let named = member.used.contains(package) || member.used_in_tests.contains(package);
            assert!(!named || name == owner, "{name} names {package}, which only {owner} may");
        }
    }
}

#[test]
fn the_state_machine_has_no_runtime_no_clock_and_no_dice() {
    let lease = members().remove("lease").expect("the crate exists");
    let banned: Vec<&&str> = NOT_IN_LEASE.iter().filter(|it| lease.used.contains(**it)).collect();
    assert!(banned.is_empty(), "lease depends on {banned:?}");
}

#[test]
fn a_crate_has_the_name_of_its_folder() {
    // Users know the program and the C library by these names.
    let named_for_users = ["tenure", "tenure-client"];
    for package in packages() {
        let name = name_of(&package);
        let manifest = Path::new(package["manifest_path"].as_str().expect("a path"));
        let folder = manifest.parent().and_then(Path::file_name).and_then(|folder| folder.to_str()).expect("a folder");
        assert!(name.ends_with(folder) || named_for_users.contains(&name), "the crate {name} is in the folder {folder}");
        for dependency in package["dependencies"].as_array().expect("a list of dependencies") {
            assert!(dependency["rename"].is_null(), "{name} imports {} under another name", name_of(dependency));
        }
    }
}
