//! The direction of imports within the SMB server and its file service.

use super::tree::{Source, none, sources};

/// The modules of the crate `smb`. Each may import only those before it.
const ORDER: [&str; 20] = [
    "limits",
    "admission",
    "buffers",
    "identity",
    "config",
    "ntstatus",
    "tcp",
    "dcerpc",
    "connection",
    "open",
    "session",
    "life",
    "request",
    "handler",
    "dispatch",
    "accept",
    "clients",
    "server",
    "client",
    "fuzz",
];

/// In a folder, only these files may name a text, for a reason.
const CONFINED: [(&str, &str, &[&str], &str); 8] = [
    ("smb/src/", "smb_files", &["lib.rs"], "a handler reaches files through the file service"),
    ("smb/src/", "client::Server;", &[], "only the file service asks the lease table"),
    ("smb/src/", "CallError", &[], "only the file service asks the lease table"),
    ("files/src/", "smb_wire", &["terms.rs"], "the file service knows no protocol"),
    ("files/src/", "NtStatus", &[], "the file service has its own errors"),
    ("files/src/", "spawn_blocking", &["shares/describe.rs"], "file work goes through `Share::run`, and leaves Raft its threads"),
    ("files/src/", "block_in_place", &["shares/cluster.rs"], "file work goes through `Share::run`, and leaves Raft its threads"),
    ("smb/", "PoisonError", &[], "locks are those of parking_lot"),
];

/// The lines of a file without its comments.
fn code(source: &Source) -> impl Iterator<Item = &str> {
    source.text.lines().filter(|line| !line.trim_start().starts_with("//"))
}

/// The first names of the paths in a line that start at the top of the crate. In a file at the top, `super` leads there too.
fn named_modules(line: &str, is_at_top: bool) -> impl Iterator<Item = &str> {
    let of_super = line.strip_prefix("use super::").filter(|_| is_at_top);
    let paths = line.split("crate::").skip(1).chain(of_super);
    paths.flat_map(|path| {
        let names: Vec<&str> = path.split(|char: char| !char.is_alphanumeric() && char != '_').collect();
        let count = if path.starts_with('{') { names.len() } else { 1 };
        names.into_iter().take(count)
    })
}

#[test]
fn a_module_of_smb_imports_only_those_below_it() {
    let (mut found, mut imports) = (Vec::new(), 0);
    for source in sources().iter().filter(|source| source.is_rust() && !source.is_test()) {
        let Some(path) = source.path.strip_prefix("smb/src/").filter(|path| *path != "lib.rs") else { continue };
        let rank = |module: &str| ORDER.iter().position(|known| *known == module);
        let own =
            path.split(['/', '.']).next().and_then(rank).unwrap_or_else(|| panic!("{path} needs a place in this test's list"));
        for module in code(source).flat_map(|line| named_modules(line, !path.contains('/'))) {
            imports += 1;
            if rank(module).is_some_and(|other| other > own) {
                found.push(format!("{} imports {module}", source.path));
            }
        }
    }
    assert!(imports > 100, "the test has found only {imports} imports");
    none("imports against the order of modules", &found);
}

#[test]
fn each_layer_keeps_to_its_job() {
    let (sources, mut found) = (sources(), Vec::new());
    for (folder, text, allowed, why) in CONFINED {
        for source in sources.iter().filter(|source| source.is_rust()) {
            let is_banned = source.path.strip_prefix(folder).is_some_and(|path| !allowed.contains(&path));
            if is_banned && code(source).any(|line| line.contains(text)) {
                found.push(format!("{} names {text}, but {why}", source.path));
            }
        }
    }
    none("files that cross a layer", &found);
}
