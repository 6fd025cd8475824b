//! `tenure import exports`: adds a share for each export of Linux' NFS server, in one change
//! (docs/from-exports.md).

mod clients;
mod options;
mod shares;
mod syntax;
#[cfg(test)]
mod tests;

use std::collections::BTreeSet;
use std::fmt::Write as _;
use std::path::{Path, PathBuf};
use std::time::Duration;

use futures::{StreamExt as _, stream};
use rpc::proto::v1::change_catalog_request::Change;
use serde::Serialize;
use tenure_catalog::{Kind, document, quoted};
use tenure_common::exit::Failure;
use tenure_common::output::{self, Report, printable};
use toml::{Table, Value};

use self::clients::{Addresses, is_host_name};
use self::shares::Share;
use self::syntax::Export;
use crate::catalog::{Changed, Changing, change, read_text, records};
use crate::remote::cluster;

const LOOKED_UP_WITHIN: Duration = Duration::from_secs(10);
const LOOKUPS_AT_ONCE: usize = 32;

/// Something that is not carried over, or the reason for which an export is left out.
#[derive(Debug, PartialEq, Eq, Serialize)]
struct Note {
    /// The export's path, or the place of a line that has none.
    export: String,
    text: String,
}

#[derive(Debug, Default, Serialize)]
struct Plan {
    #[serde(skip)]
    shares: Vec<Share>,
    not_carried: Vec<Note>,
    left_out: Vec<Note>,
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

impl Plan {
    fn notes_for_people(&self) -> String {
        let mut lines = String::new();
        for (head, notes) in [("not carried over from", &self.not_carried), ("left out", &self.left_out)] {
            for Note { export, text } in notes {
                writeln!(lines, "{head} {}: {}", printable(export), printable(text)).expect("writing to a string");
            }
        }
        lines
    }

    fn document(&self) -> Change {
        let shares: Vec<Table> = self.shares.iter().map(|share| share.keys.clone()).collect();
        let parts = [(document::PARTIAL.to_owned(), Value::from(true)), ("share".to_owned(), shares.into())];
        Change::Document(Table::from_iter(parts).to_string())
    }

    /// Leaves out the share that a refusal names first. False if it names none.
    fn leave_out(&mut self, refusal: &str) -> bool {
        let mention = |share: &Share| refusal.find(&format!("share {}", quoted(&share.name)));
        let mentioned = self.shares.iter().enumerate().filter_map(|(index, share)| Some((mention(share)?, index)));
        let Some((_, index)) = mentioned.min() else { return false };
        let text = refusal.trim_end_matches(". Nothing was changed").to_owned();
        self.left_out.push(Note { export: self.shares.remove(index).path, text });
        true
    }
}

/// The file, and the files that exportfs reads beside it.
fn files_of(file: &Path) -> Result<Vec<PathBuf>, Failure> {
    let folder = PathBuf::from(format!("{}.d", file.display()));
    let entries = std::fs::read_dir(&folder).and_then(|entries| entries.map(|entry| Ok(entry?.path())).collect());
    let mut files: Vec<PathBuf> = match entries {
        Ok(files) => files,
        Err(error) if error.kind() == std::io::ErrorKind::NotFound => Vec::new(),
        Err(error) => return Err(Failure::Usage(format!("cannot read {}: {error}", folder.display()))),
    };
    let is_hidden = |file: &Path| file.file_name().is_some_and(|name| name.as_encoded_bytes().starts_with(b"."));
    files.retain(|file| file.extension().is_some_and(|extension| extension == "exports") && !is_hidden(file));
    files.sort();
    // A server may have all its exports in the folder.
    if files.is_empty() || file.exists() {
        files.insert(0, file.to_owned());
    }
    Ok(files)
}

/// The folders of this machine on which a file system is mounted.
fn mount_points() -> Result<Vec<String>, Failure> {
    const MOUNTS: &str = "/proc/self/mounts";
    let mounts = std::fs::read(MOUNTS).map_err(|error| Failure::Refused(format!("cannot read {MOUNTS}: {error}")))?;
    Ok(String::from_utf8_lossy(&mounts).lines().filter_map(|line| line.split(' ').nth(1)).map(syntax::unescaped).collect())
}

/// The addresses of the host names. A name that no name server knows has none.
async fn look_up(exports: &[Export]) -> Addresses {
    let clients = exports.iter().flat_map(|export| &export.clients);
    let names: BTreeSet<&String> = clients.map(|client| &client.name).filter(|name| is_host_name(name)).collect();
    let look_up = async |name: &String| {
        let found = tokio::time::timeout(LOOKED_UP_WITHIN, tokio::net::lookup_host((name.as_str(), 0))).await;
        let addresses = found.into_iter().flatten().flatten().map(|address| address.ip());
        (name.clone(), addresses.collect())
    };
    stream::iter(names).map(look_up).buffer_unordered(LOOKUPS_AT_ONCE).collect().await
}

pub(crate) async fn import(file: &Path, how: &Changing) -> Result<(), Failure> {
    let is_from_input = file == Path::new("-");
    let how = &Changing { is_from_input, ..how.through(how.remote.clone()) };
    let mut plan = Plan::default();
    let mut exports = Vec::new();
    for file in if is_from_input { vec![file.to_owned()] } else { files_of(file)? } {
        exports.extend(syntax::read(&read_text(&file)?, &file.display().to_string(), &mut plan.left_out));
    }
    let addresses = look_up(&exports).await;
    let existing = records::read(&cluster(&how.remote)?, Kind::Share, "").await?;
    let existing: Vec<_> = existing.into_iter().map(|(share, _)| share).collect();
    plan.add(exports, &addresses, &mount_points()?, &existing);
    let changed = loop {
        if plan.shares.is_empty() {
            let example = "a right line is /srv/media 10.0.0.0/24(rw). Nothing was changed";
            let notes = plan.notes_for_people();
            return Err(Failure::Refused(format!("{notes}{} has no export that can be imported; {example}", file.display())));
        }
        match change(plan.document(), how, false).await {
            Err(Failure::Refused(why) | Failure::Usage(why)) if plan.leave_out(&why) => {}
            changed => break changed?,
        }
    };
    let imported = Imported { plan, changed };
    output::print(&imported, how.remote.output)?;
    imported.changed.end()
}
