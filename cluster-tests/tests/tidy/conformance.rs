//! Every numbered rule has a test or a reason, and `lease/tests/rule-index.md` says which.
//!
//! That page is generated from the summaries in `lease/tests/rules.txt` and from the `# Rules:` lines of the golden scripts.
//! `UPDATE_GOLDENFILES=1` rewrites it.

use std::collections::{BTreeMap, BTreeSet};
use std::fs;

use super::tree::{absolute, none, sources};

/// The highest rule number.
const RULES: u16 = 200;

/// Those that the table does not decide: framing and delivery on one server, and how a share is set up.
const ELSEWHERE: [u16; 24] =
    [17, 18, 21, 24, 27, 82, 83, 84, 85, 86, 93, 94, 96, 110, 144, 158, 183, 186, 189, 196, 197, 198, 199, 200];

/// How many rules have no test yet. This number must not grow.
const NOT_YET: usize = 0;

const SUMMARIES: &str = "lease/tests/rules.txt";
const SCRIPTS: &str = "lease/testscripts/";
const INDEX: &str = "lease/tests/rule-index.md";

const INTRODUCTION: &str = "\
# Rule index

Code and tests cite the rules of the lease table by number. This page lists the scripts in `lease/testscripts` that test each rule.
[Rules](../../docs/rules.md) explains the behaviour, and [Conformance](../../docs/conformance.md#deliberate-differences) the disputed choices.
Missing numbers concern share setup or the SMB server alone (framing, credits, dialects). \"differs\" marks a deliberate departure from a rule.

This page is generated. Edit `lease/tests/rules.txt` or a script's `# Rules:` line, then run
`UPDATE_GOLDENFILES=1 cargo test -p cluster-tests --test tidy conformance`.
";

/// A line of the summaries, with the heading above it.
struct Rule<'a> {
    section: &'a str,
    number: u16,
    summary: &'a str,
    note: &'a str,
}

impl Rule<'_> {
    fn is_gap(&self) -> bool {
        self.note.starts_with("not yet: ")
    }

    /// True if the note explains why the rule needs no script.
    fn is_explained(&self) -> bool {
        paths(self.note).next().is_some() || self.is_gap() || self.note.starts_with("differs: ")
    }
}

/// The names of the scripts that test each rule.
type Scripts = BTreeMap<u16, BTreeSet<String>>;

fn read(path: &str) -> String {
    fs::read_to_string(absolute(path)).unwrap_or_else(|error| panic!("{path}: {error}"))
}

fn number(name: &str) -> Option<u16> {
    name.strip_prefix("LS-")?.parse().ok()
}

fn rules(summaries: &str) -> Vec<Rule<'_>> {
    let mut section = "";
    let mut rules = Vec::new();
    for line in summaries.lines().filter(|line| !line.is_empty() && !line.starts_with("# ")) {
        if let Some(heading) = line.strip_prefix("## ") {
            section = heading;
            continue;
        }
        let (rule, note) = line.split_once(" | ").unwrap_or((line, ""));
        assert!(!rule.contains('|') && !note.contains('|'), "{SUMMARIES}: '{line}' has a stray '|'");
        let (name, summary) = rule.split_once(' ').unwrap_or_else(|| panic!("{SUMMARIES}: '{line}' has no summary"));
        let number = number(name).unwrap_or_else(|| panic!("{SUMMARIES}: '{name}' is not a rule number"));
        rules.push(Rule { section, number, summary, note });
    }
    rules
}

/// The rules that a script names, or `None` if a name is malformed.
fn named_by(script: &str) -> Option<Vec<u16>> {
    let lists = script.lines().filter_map(|line| line.strip_prefix("# Rules:"));
    lists.flat_map(|list| list.split(',')).map(str::trim).map(number).collect()
}

fn scripts() -> Scripts {
    let mut scripts = Scripts::new();
    for source in sources() {
        let Some(name) = source.path.strip_prefix(SCRIPTS) else { continue };
        for rule in named_by(&source.text).unwrap_or_else(|| panic!("{name}: expected a line like '# Rules: LS-001, LS-002'")) {
            scripts.entry(rule).or_default().insert(name.to_owned());
        }
    }
    scripts
}

/// The files that a text names: anything in backticks that has a slash.
fn paths(text: &str) -> impl Iterator<Item = &str> {
    text.split('`').skip(1).step_by(2).filter(|name| name.contains('/'))
}

/// Whether a script has this name, or a file of the repository.
fn is_there(name: &str) -> bool {
    [format!("{SCRIPTS}{name}"), name.to_owned()].iter().any(|path| absolute(path).is_file())
}

/// Lists scripts with each folder named once, as `folder/{one,two}`.
fn by_folder(scripts: &BTreeSet<String>) -> String {
    let mut folders: BTreeMap<&str, Vec<&str>> = BTreeMap::new();
    for script in scripts {
        let (folder, name) = script.rsplit_once('/').unwrap_or((".", script));
        folders.entry(folder).or_default().push(name);
    }
    let groups = folders.iter().map(|(folder, names)| match names[..] {
        [name] => format!("`{folder}/{name}`"),
        _ => format!("`{folder}/{{{}}}`", names.join(",")),
    });
    groups.collect::<Vec<_>>().join(", ")
}

fn tables(rules: &[Rule<'_>], scripts: &Scripts) -> String {
    let mut parts = Vec::new();
    for section in rules.chunk_by(|one, next| one.section == next.section) {
        parts.push(format!("\n## {}\n\n| rule | summary | tests and notes |\n| --- | --- | --- |\n", section[0].section));
        for Rule { number, summary, note, .. } in section {
            let tests = scripts.get(number).map(by_folder).unwrap_or_default();
            let separator = if tests.is_empty() || note.is_empty() { "" } else { "; " };
            parts.push(format!("| LS-{number:03} | {summary} | {tests}{separator}{note} |\n"));
        }
    }
    parts.concat()
}

#[test]
fn the_index_is_up_to_date() {
    let generated = format!("{INTRODUCTION}{}", tables(&rules(&read(SUMMARIES)), &scripts()));
    if std::env::var_os("UPDATE_GOLDENFILES").is_some_and(|value| value == "1") {
        fs::write(absolute(INDEX), &generated).expect("the index can be written");
    }
    assert!(read(INDEX) == generated, "{INDEX} does not match {SUMMARIES} and the scripts: UPDATE_GOLDENFILES=1 rewrites it");
}

#[test]
fn every_rule_is_listed_once_and_in_order() {
    let listed: Vec<u16> = rules(&read(SUMMARIES)).iter().map(|rule| rule.number).collect();
    let expected: Vec<u16> = (1..=RULES).filter(|rule| !ELSEWHERE.contains(rule)).collect();
    assert_eq!(listed, expected);
    let unknown = scripts().into_iter().filter(|(rule, _)| !listed.contains(rule));
    let unknown: Vec<String> = unknown.map(|(rule, names)| format!("LS-{rule:03}: {}", by_folder(&names))).collect();
    none("rules that a script names and that have no summary", &unknown);
}

#[test]
fn every_rule_is_shown_or_says_why_not() {
    let (summaries, scripts) = (read(SUMMARIES), scripts());
    let rules = rules(&summaries);
    let silent = rules.iter().filter(|rule| !scripts.contains_key(&rule.number) && !rule.is_explained());
    none("neither shown nor explained", &silent.map(|rule| format!("LS-{:03}", rule.number)).collect::<Vec<_>>());
    assert_eq!(rules.iter().filter(|rule| rule.is_gap()).count(), NOT_YET, "rules that nothing shows yet");
}

#[test]
fn what_shows_a_rule_is_there() {
    for (path, row) in [(SUMMARIES, "LS-"), ("docs/conformance.md", "| ")] {
        let text = read(path);
        let named = text.lines().filter(|line| line.starts_with(row)).flat_map(paths);
        let missing: Vec<String> = named.filter(|name| !is_there(name)).map(str::to_owned).collect();
        none(&format!("named in {path} and not there"), &missing);
    }
}

#[test]
fn the_readers_see_what_is_wrong() {
    let rules = rules("# A comment.\n\n## Topic\nLS-007 One | `a/b`\nLS-008 Two | not yet: why\nLS-009 Three | `word`\n");
    let seen: Vec<_> = rules.iter().map(|rule| (rule.number, rule.is_explained(), rule.is_gap())).collect();
    assert_eq!(seen, [(7, true, false), (8, true, true), (9, false, false)]);
    let scripts = Scripts::from([(7, ["c/d", "c/e", "f/g"].map(str::to_owned).into())]);
    assert!(tables(&rules, &scripts).contains("| LS-007 | One | `c/{d,e}`, `f/g`; `a/b` |\n| LS-008 | Two | not yet: why |\n"));
    assert_eq!(named_by("# Unlike LS-001.\n# Rules: LS-007, LS-008\n"), Some(vec![7, 8]));
    assert_eq!(named_by("# Rules: LS-007 LS-008\n"), None);
    assert!(is_there("smb2.lease/request") && is_there("lease/Cargo.toml") && !is_there("smb2.lease/no-such-script"));
}
