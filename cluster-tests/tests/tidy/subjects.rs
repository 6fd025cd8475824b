//! `.ci/run` stays short, because it has only one system test of each subject.

use std::collections::BTreeSet;
use std::fs;

use super::tree::{absolute, none, sources};

/// The folders of `cluster-tests/system` that have tests.
fn subjects() -> BTreeSet<String> {
    let mut subjects = BTreeSet::new();
    for source in sources() {
        let folder = source.path.strip_prefix("cluster-tests/system/").and_then(|path| path.strip_suffix("/__init__.py"));
        subjects.extend(folder.map(str::to_owned));
    }
    subjects.remove("harness");
    subjects.remove("benchmarks");
    subjects
}

#[test]
fn the_quick_run_has_one_system_test_of_each_subject() {
    let script = fs::read_to_string(absolute(".ci/run")).expect("the script exists");
    let (_, rest) = script.split_once("\nsystem_tests=(").expect("the script lists its system tests");
    let (tests, _) = rest.split_once(')').expect("the list ends");
    let mut covered = Vec::new();
    for test in tests.split_whitespace() {
        assert!(absolute(&format!("cluster-tests/system/{test}.py")).is_file(), "{test} is not a single test, such as nfs/linux");
        covered.extend(test.split('/').next());
    }
    covered.sort_unstable();
    assert_eq!(covered, Vec::from_iter(subjects()), "further tests run in `.ci/long SUBJECT`, which finds them by itself");
}

#[test]
fn the_manual_says_when_to_run_each_subject() {
    let page = fs::read_to_string(absolute("docs/testing.md")).expect("the page exists");
    let missing: Vec<String> = subjects().into_iter().filter(|subject| !page.contains(&format!("\n| `{subject}` |"))).collect();
    none("subjects without a row in docs/testing.md", &missing);
}
