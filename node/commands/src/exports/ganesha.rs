//! Reads the exports of NFS-Ganesha, by the rules of its version 6.

mod blocks;
mod folders;
mod includes;
mod permissions;
mod syntax;
#[cfg(test)]
mod tests;
mod tree;

use std::collections::BTreeSet;
use std::path::Path;

use tenure_common::exit::Failure;
use tenure_common::output::printable;

use self::blocks::{Server, check_names, passage};
use self::folders::{Storage, check_mounts};
use self::permissions::{Permissions, Protocols, flag, number};
use self::syntax::Block;
use self::tree::Tree;
use super::plan::Plan;
use super::{Export, tidy_path};
use crate::import::mounts::Mount;

/// The parameters of `NFS_CORE_PARAM` that can keep clients out, each with what holds instead.
const LOST_PARAMETERS: [(&str, &str); 2] = [
    ("Bind_Addr", "the nodes answer wherever nfs.listen says"),
    ("HAProxy_Hosts", "the nodes do not speak the PROXY protocol, so let clients mount an address of the pool"),
];

/// True if a line begins as only those of Ganesha's files do.
pub(super) fn recognizes(text: &str) -> bool {
    let begins = |line: &str| {
        let word = line.trim_start().split([' ', '\t', '{']).next().unwrap_or_default();
        ["export", "export_defaults", "nfs_core_param", "%include", "%dir", "%url"].iter().any(|own| own.eq_ignore_ascii_case(word))
    };
    // A host may be called `export`, but a list of exports has a line that begins with a path.
    text.lines().any(begins) && !text.lines().any(|line| line.trim_start().starts_with(['/', '"']))
}

pub(super) fn read(file: &Path, mounts: &[Mount], plan: &mut Plan) -> Result<Tree, Failure> {
    let tree = includes::read(file).and_then(|top| tree_of(&top, mounts, plan));
    tree.map_err(|why| Failure::Usage(format!("{}. Nothing was changed", printable(why.trim_end_matches(". Nothing was changed")))))
}

/// The block of a kind that a configuration has at most once.
fn single<'a>(top: &'a Block, name: &'a str) -> Result<Option<&'a Block>, String> {
    let mut blocks = top.blocks_named(name);
    match (blocks.next(), blocks.next()) {
        (Some(first), Some(second)) => {
            Err(format!("{} and {} both have {}: merge the two blocks", first.place, second.place, name.to_uppercase()))
        }
        (block, _) => Ok(block),
    }
}

fn tree_of(top: &Block, mounts: &[Mount], plan: &mut Plan) -> Result<Tree, String> {
    let empty = Block::default();
    let core = single(top, "nfs_core_param")?.unwrap_or(&empty);
    let defaults = single(top, "export_defaults")?.unwrap_or(&empty);
    check_names(defaults, &["attr_expiration_time"], &["client"])?;
    check_mounts(mounts, top.blocks_named("export"))?;
    for (name, consequence) in LOST_PARAMETERS {
        if core.lists(name).flatten().any(|value| !["0.0.0.0", "::"].contains(&value.text.as_str())) {
            plan.note(&core.place, format!("{name}: {consequence}"));
        }
    }
    let protocols = Protocols::of(core, "Protocols")?.or(Protocols::of(core, "NFS_Protocols")?);
    let server = Server {
        protocols: protocols.unwrap_or(Protocols::BOTH),
        mounts_pseudo_paths: flag(core, "mount_path_pseudo")?.unwrap_or(false),
        admits_unknown_users: flag(core, "enable_rpc_cred_fallback")?.unwrap_or(false),
        defaults,
        mounts,
    };
    let mut tree = Tree::default();
    let mut taken = Taken::default();
    for block in top.blocks_named("export") {
        match taken.claim(block) {
            Ok(name) => add_export(&mut tree, &server, block, name),
            Err(why) => plan.note_left_out(format!("the EXPORT at {}", block.place), why),
        }
    }
    if !tree.passages.iter().any(|passage| passage.paths[0] == "/") {
        let root = single(top, "pseudofs")?.unwrap_or(&empty);
        if root.lists("SecType").chain(root.lists("PrivilegedPort")).next().is_some() {
            plan.note(&root.place, "SecType and PrivilegedPort of PSEUDOFS: only those of each export count");
        }
        tree.passages.push(passage("/".to_owned(), &server.rules_of(root, Permissions::OF_ROOT)?));
    }
    Ok(tree)
}

fn add_export(tree: &mut Tree, server: &Server<'_>, block: &Block, name: String) {
    let rules = server.served_rules(block);
    if block.lists("Pseudo").next().is_some() {
        // Nobody is known to pass an export that cannot be read.
        tree.passages.push(passage(name.clone(), rules.as_ref().unwrap_or(&Vec::new())));
    }
    if rules.is_ok() && matches!(Storage::of(block), Ok(Storage::Pseudo)) {
        return;
    }
    let export = rules.and_then(|rules| server.export(block, name.clone(), &rules));
    let unread = |why| Export { paths: vec![name], folder: Err(why), clients: Vec::new(), shows_mounts: false, notes: Vec::new() };
    tree.exports.push(export.unwrap_or_else(unread));
}

/// What earlier exports have. Ganesha serves no second export with the same.
#[derive(Default)]
struct Taken {
    ids: BTreeSet<u32>,
    tags: BTreeSet<String>,
    first_paths: BTreeSet<String>,
}

impl Taken {
    /// Returns the path by which clients know the export.
    fn claim(&mut self, export: &Block) -> Result<String, String> {
        let id = number(export, "Export_Id")?.filter(|id| u16::try_from(*id).is_ok());
        let id = id.ok_or("Ganesha serves no export without an Export_Id up to 65535")?;
        let (pseudo, tag) = (export.text("Pseudo")?, export.text("Tag")?);
        if pseudo.is_some_and(|pseudo| !pseudo.starts_with('/')) || id == 0 && pseudo != Some("/") {
            return Err("Ganesha does not serve it: Pseudo needs an absolute path, and / if Export_Id is 0".to_owned());
        }
        let path = tidy_path(pseudo.or(export.text("Path")?).ok_or("Ganesha serves no export without Path")?);
        if self.ids.contains(&id) {
            return Err(format!("Ganesha does not serve it, because an earlier export has the Export_Id {id}"));
        } else if self.first_paths.contains(&path) {
            return Err(format!("an earlier export has the path {path}: give this one a Pseudo path of its own"));
        } else if tag.is_some_and(|tag| !self.tags.insert(tag.to_owned())) {
            return Err("Ganesha does not serve it, because an earlier export has its Tag".to_owned());
        }
        self.ids.insert(id);
        self.first_paths.insert(path.clone());
        Ok(path)
    }
}
