//! The files of the file service that import each other in a circle. A reader has to understand
//! such files together.

use std::collections::{BTreeMap, BTreeSet};

use super::tree::{none, sources};

const FILES_IN_CIRCLE_MAX: usize = 8;

/// The names from the top of a crate to a module or an item.
type ModulePath = Vec<String>;

struct Import {
    path: ModulePath,
    is_passed_on: bool,
}

/// The imports of each module of the crate in this folder.
fn imports_in(folder: &str) -> BTreeMap<ModulePath, Vec<Import>> {
    let mut modules = BTreeMap::new();
    for source in sources().iter().filter(|source| source.is_rust() && !source.is_test()) {
        let Some(file) = source.path.strip_prefix(folder).filter(|file| *file != "lib.rs") else { continue };
        let module: ModulePath = file.trim_end_matches(".rs").split('/').map(str::to_owned).collect();
        let mut imports = Vec::new();
        for statement in source.text.split(";\n").filter_map(|text| text.rsplit_once("use ")) {
            let (before, tree) = statement;
            let visibility = before.rsplit('\n').next().unwrap_or_default();
            if !visibility.is_empty() && !visibility.starts_with("pub") {
                continue;
            }
            let (prefix, names) = tree.split_once("::{").or_else(|| tree.rsplit_once("::")).unwrap_or_default();
            let mut start = module.clone();
            for step in prefix.split("::") {
                match step {
                    "crate" => start.clear(),
                    "super" => drop(start.pop()),
                    "self" => {}
                    name => start.push(name.to_owned()),
                }
            }
            for name in names.trim_end_matches('}').split(',').filter_map(|name| name.split_whitespace().next()) {
                let path = start.iter().cloned().chain(name.split("::").map(str::to_owned)).collect();
                imports.push(Import { path, is_passed_on: !visibility.is_empty() });
            }
        }
        modules.insert(module, imports);
    }
    modules
}

/// The module that defines an item, behind any re-exports. None for an item of another crate.
fn home_of<'a>(modules: &'a BTreeMap<ModulePath, Vec<Import>>, importer: &[String], path: &[String]) -> Option<&'a ModulePath> {
    let (module, imports) = (1..=path.len()).rev().find_map(|length| modules.get_key_value(&path[..length]))?;
    if module == importer {
        return None;
    }
    match imports.iter().find(|import| import.is_passed_on && import.path.last() == path.get(module.len())) {
        Some(import) => home_of(modules, module, &import.path),
        None => Some(module),
    }
}

#[test]
fn no_circle_of_imports_is_large() {
    for folder in ["files/src/", "files/storage/src/"] {
        let modules = imports_in(folder);
        let mut reached: BTreeMap<&ModulePath, BTreeSet<&ModulePath>> = BTreeMap::new();
        for start in modules.keys() {
            let seen = reached.entry(start).or_default();
            let mut pending = vec![start];
            while let Some(module) = pending.pop() {
                let used = modules[module].iter().filter(|import| !import.is_passed_on);
                pending.extend(used.filter_map(|import| home_of(&modules, module, &import.path)).filter(|home| seen.insert(home)));
            }
        }
        assert!(reached.values().any(|seen| seen.len() > FILES_IN_CIRCLE_MAX), "the test has found few imports in {folder}");
        let mut found = BTreeSet::new();
        for (module, seen) in &reached {
            let circle: Vec<_> =
                seen.iter().filter(|other| reached[*other].contains(module)).map(|other| other.join("/")).collect();
            if circle.len() > FILES_IN_CIRCLE_MAX {
                found.insert(format!("{folder}: {}", circle.join(", ")));
            }
        }
        none("large circles of imports", &Vec::from_iter(found));
    }
}
