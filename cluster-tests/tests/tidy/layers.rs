//! The direction of imports within the SMB server and its file service.

use super::tree::{Source, none, sources};

/// The modules of the crate `smb`. Each may import only those before it.
const SMB: [&str; 20] = [
    "limits",
    "admission",
    "buffers",
    "server_identity",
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

/// The floors of the file service, lowest first.
const FILES: [&str; 5] = ["base", "table", "share", "operations", "serving"];
/// The floors of its storage.
const STORAGE: [&str; 7] = ["base", "mount", "volume", "handle", "names", "data", "features"];

/// In a folder, only these files may name a text, for a reason.
const CONFINED: [(&str, &str, &[&str], &str); 12] = [
    ("smb/src/", "storage::", &["server.rs"], "a handler reaches files through the file service"),
    ("smb/src/", "tenure_sdk::Server;", &[], "only the file service asks the lease table"),
    ("smb/src/", "CallError", &[], "only the file service asks the lease table"),
    ("files/src/", "NtStatus", &[], "the file service has its own errors"),
    // The spool of audit events lies beside the Raft log, and must work while its share hangs.
    (
        "files/src/",
        "spawn_blocking",
        &["serving/queries.rs", "base/event_queue.rs", "base/event_spool.rs"],
        "file work goes through `Share::run`, and leaves Raft its threads",
    ),
    (
        "files/src/",
        "block_in_place",
        &["serving/volume_hooks.rs"],
        "file work goes through `Share::run`, and leaves Raft its threads",
    ),
    ("files/src/", "is_mac(", &[], "the front end recognises clients, and passes their `Needs`"),
    ("files/src/", "_linux", &[], "the front end recognises clients, and passes their `Needs`"),
    ("files/policy/", "Handle", &[], "the rules do no I/O"),
    ("smb/", "PoisonError", &[], "locks are those of parking_lot"),
    ("files/", "PoisonError", &[], "locks are those of parking_lot"),
    ("nfs/", "PoisonError", &[], "locks are those of parking_lot"),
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

/// Fails if a module in `folder` imports one that comes after it in `order`.
fn keeps_order(folder: &str, order: &[&str]) {
    let (mut found, mut imports) = (Vec::new(), 0);
    for source in sources().iter().filter(|source| source.is_rust() && !source.is_test()) {
        let Some(path) = source.path.strip_prefix(folder).filter(|path| *path != "lib.rs") else { continue };
        let rank = |module: &str| order.iter().position(|known| *known == module);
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
fn a_module_of_smb_imports_only_those_below_it() {
    keeps_order("smb/src/", &SMB);
}

#[test]
fn a_floor_imports_only_from_those_below_it() {
    for (folder, floors) in [("files/src/", &FILES[..]), ("files/storage/src/", &STORAGE[..])] {
        keeps_order(folder, floors);
        // A name that the crate exports would hide which floor it comes from.
        let mut found = Vec::new();
        for source in sources().iter().filter(|source| source.path.starts_with(folder) && !source.is_test()) {
            let paths = code(source).take_while(|line| *line != "mod tests {").flat_map(|line| line.split("crate::").skip(1));
            for path in paths.filter(|path| !floors.iter().any(|floor| path.starts_with(floor))) {
                found.push(format!("{}: crate::{path}", source.path));
            }
        }
        none("paths that do not begin with a floor", &found);
    }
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

#[test]
fn the_storage_makes_its_system_calls_in_one_module() {
    let calls = ["rustix::fs", "nix::unistd", "FileExt", ".sync_all()", ".sync_data()", ".read_to_end(", "io::copy"];
    let mut found = Vec::new();
    for source in sources().iter().filter(|source| source.is_rust() && !source.is_test()) {
        if source.path.strip_prefix("files/storage/src/").is_some_and(|path| path != "base/sys.rs") {
            let lines = code(source).take_while(|line| *line != "mod tests {");
            // A decoder reads from memory.
            let calling = lines.filter(|line| !line.contains("GzDecoder::new(&") && calls.iter().any(|call| line.contains(call)));
            found.extend(calling.map(|line| format!("{}: {}", source.path, line.trim())));
        }
    }
    none("system calls that `sys` does not count", &found);
}

/// Without `#[boxed]`, each protocol compiles the method again, with everything that it awaits.
#[test]
fn public_async_methods_of_the_file_service_are_boxed() {
    let mut methods = 0;
    let mut found = Vec::new();
    for source in sources().iter().filter(|source| source.path.starts_with("files/src/")) {
        for (at, _) in source.text.match_indices("pub async fn ") {
            let (before, method) = source.text.split_at(at);
            let signature = method.split('{').next().unwrap_or_default();
            let name = signature.split('(').next().unwrap_or_default();
            let is_generic = name.contains('<') || signature.contains("impl ");
            methods += 1;
            if !is_generic && !before.trim_end().ends_with("#[boxed]") {
                found.push(format!("{}: {name}", source.path));
            }
        }
    }
    assert!(methods > 100, "the test has found only {methods} methods");
    none("methods that need `#[boxed]` as their last attribute", &found);
}
