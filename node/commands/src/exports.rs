//! `tenure import exports` and `tenure import ganesha`: add a share for each export of another NFS
//! server, in one change (docs/from-exports.md, docs/from-ganesha.md).
//!
//! `linux` and `ganesha` each read their server's files into [`Export`]s. The other modules turn
//! those into shares.

mod clients;
mod ganesha;
mod linux;
mod nested;
mod plan;
mod shares;
#[cfg(test)]
mod tests;

use std::collections::BTreeSet;
use std::path::{Path, PathBuf};

use serde::Serialize;
use storage::MountTable;
use tenure_common::exit::Failure;
use tenure_common::output::{self, Report};

use self::clients::{Addresses, Client, look_up};
use self::plan::Plan;
use crate::catalog::{Changed, Changing, LACKS_CONSENT, change};
use crate::import::existing::Existing;
use crate::import::mounts::Mount;

/// A folder that the old server exports.
#[derive(Debug)]
struct Export {
    /// The paths that clients mount. A second import finds the share by the first.
    paths: Vec<String>,
    /// Without symbolic links. The error says why the export is left out.
    folder: Result<PathBuf, String>,
    /// In the order in which the old server tries them.
    clients: Vec<Client>,
    /// The clients also reach the file systems below the folder that have no export of their own.
    shows_mounts: bool,
    /// What is not carried over.
    notes: Vec<String>,
}

#[derive(Serialize)]
struct Imported {
    #[serde(flatten)]
    plan: Plan,
    #[serde(flatten)]
    changed: Changed,
}

impl Report for Imported {
    fn for_people(&self) -> String {
        self.plan.notes_for_people() + &self.changed.for_people()
    }
}

/// A path that begins with a slash, and has none at its end and no two in a row.
fn tidy_path(path: &str) -> String {
    let names: Vec<&str> = path.split('/').filter(|name| !name.is_empty() && *name != ".").collect();
    format!("/{}", names.join("/"))
}

fn is_standard_input(file: &Path) -> bool {
    file == Path::new("-")
}

fn mount_points() -> Result<BTreeSet<PathBuf>, Failure> {
    let mounts = MountTable::read().map_err(|error| Failure::Refused(format!("the list of mounts cannot be read: {error}")))?;
    Ok(mounts.points().map(Path::to_owned).collect())
}

pub(crate) async fn import_linux(file: &Path, manage_gids: Option<bool>, how: &Changing) -> Result<(), Failure> {
    let mut plan = Plan::default();
    let exports = linux::read(file, manage_gids, &mut plan)?;
    let addresses = look_up(&exports).await;
    let source = Source { file, example: "a right line is /srv/media 10.0.0.0/24(rw)" };
    add_shares(plan, exports, &addresses, &source, how).await
}

pub(crate) async fn import_ganesha(file: &Path, mounts: &[Mount], how: &Changing) -> Result<(), Failure> {
    let mut plan = Plan::default();
    let tree = ganesha::read(file, mounts, &mut plan)?;
    let addresses = look_up(tree.all()).await;
    let source = Source { file, example: "a right EXPORT block has Export_Id, Path, Pseudo, Access_Type and FSAL" };
    add_shares(plan, tree.into_exports(&addresses), &addresses, &source, how).await
}

/// The file that the exports come from.
struct Source<'a> {
    file: &'a Path,
    /// What such a file should have.
    example: &'a str,
}

async fn add_shares(
    mut plan: Plan,
    exports: Vec<Export>,
    addresses: &Addresses,
    Source { file, example }: &Source<'_>,
    how: &Changing,
) -> Result<(), Failure> {
    let how = &Changing { is_from_input: is_standard_input(file), ..how.through(how.remote.clone()) };
    plan.add(exports, addresses, &mount_points()?, &Existing::read(&how.remote).await?);
    let changed = loop {
        if plan.shares.is_empty() {
            let notes = plan.notes_for_people();
            let file = file.display();
            return Err(Failure::Refused(format!(
                "{notes}{file} has no export that can be imported; {example}. Nothing was changed"
            )));
        }
        match change(plan.document(), how, false).await {
            Err(Failure::Refused(why) | Failure::Usage(why)) if !why.starts_with(LACKS_CONSENT) && plan.leave_out(&why) => {}
            changed => break changed?,
        }
    };
    plan.note_nested_shares();
    let imported = Imported { plan, changed };
    output::print(&imported, how.remote.output)?;
    imported.changed.end()
}
