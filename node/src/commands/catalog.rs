//! The arguments and the steps that all commands share which change the catalog.

pub(crate) mod records;

use std::fmt::Write as _;
use std::io::Read as _;
use std::path::Path;
use std::time::Duration;

use clap::Args;
use rpc::proto::v1 as pb;
use rpc::proto::v1::CatalogSetting;
use rpc::proto::v1::change_catalog_request::Change;
use serde::Serialize;
use tenure_catalog::{Kind, document, quoted};
use tenure_sdk::Admin;

use super::remote::{Remote, cluster};
use crate::config::LocalNode;
use crate::exit::Failure;
use crate::output::{self, Report, count, printable};

/// How long a node that has taken a change may work on it: it repeats the change after the loss of the leader, and waits for all nodes.
pub(super) const CHANGE_WITHIN: Duration = Duration::from_secs(120);

/// The options of every command that changes the catalog.
#[derive(Debug, Args)]
pub(crate) struct Changing {
    /// Check the change and show the differences, but change nothing
    #[arg(long)]
    pub(crate) dry_run: bool,
    #[command(flatten)]
    pub(crate) remote: Remote,
}

/// One record of the catalog.
#[derive(Debug, Args)]
pub(crate) struct RecordOne {
    /// The name (case-insensitive)
    #[arg(value_name = "NAME")]
    pub(crate) name: String,
    #[command(flatten)]
    pub(crate) remote: Remote,
}

/// A change of one record.
#[derive(Debug, Args)]
pub(crate) struct RecordChange {
    /// The name (case-insensitive)
    #[arg(value_name = "NAME")]
    pub(crate) name: String,
    #[command(flatten)]
    pub(crate) how: Changing,
}

/// A new record.
#[derive(Debug, Args)]
pub(crate) struct RecordAdd {
    #[command(flatten)]
    pub(crate) record: RecordChange,
    /// Keys that differ from their defaults; commas separate the items of a list
    #[arg(value_name = "KEY=VALUE", value_parser = setting)]
    pub(crate) settings: Vec<CatalogSetting>,
}

/// New values for keys of a record.
#[derive(Debug, Args)]
pub(crate) struct RecordSet {
    #[command(flatten)]
    pub(crate) record: RecordChange,
    /// KEY=VALUE sets a key, KEY= sets its default, and KEY+=ITEM and KEY-=ITEM change a list
    #[arg(value_name = "KEY=VALUE", value_parser = setting, required = true)]
    pub(crate) settings: Vec<CatalogSetting>,
}

/// Reads `KEY=VALUE`.
pub(crate) fn setting(text: &str) -> Result<CatalogSetting, String> {
    let (key, value) = text.split_once('=').ok_or("write KEY=VALUE, as in read_only=true")?;
    Ok(CatalogSetting { key: key.to_owned(), values: vec![value.to_owned()] })
}

/// The result of a change, or of its dry run.
#[derive(Debug, Serialize)]
pub(crate) struct Changed {
    pub(crate) dry_run: bool,
    /// The version of the catalog afterwards.
    version: u64,
    /// The first thousand.
    pub(crate) differences: Vec<Difference>,
    differences_count: u64,
    /// The answer to an earlier try was lost, so its differences are unknown.
    repeated: bool,
    pub(crate) warnings: Vec<String>,
    /// Nodes that may still serve clients without the change.
    lagging: Vec<String>,
}

#[derive(Debug, Serialize)]
pub(crate) struct Difference {
    /// `added`, `changed` or `removed`.
    pub(crate) change: String,
    kind: String,
    pub(crate) name: String,
    keys: Vec<String>,
}

impl Report for Changed {
    fn for_people(&self) -> String {
        let mut text = String::new();
        for Difference { change, kind, name, keys } in &self.differences {
            let name = if name.is_empty() { String::new() } else { format!(" {}", quoted(name)) };
            writeln!(text, "{}{change} {kind}{name}", if self.dry_run { "to be " } else { "" }).expect("writing to a string");
            text.extend(keys.iter().map(|key| format!("    {}\n", printable(key))));
        }
        let more = self.differences_count - self.differences.len() as u64;
        text.extend((more > 0).then(|| format!("and {} more\n", count(more, "record"))));
        text.extend(self.warnings.iter().map(|warning| format!("warning: {}\n", printable(warning))));
        text + match (self.differences_count, self.repeated, self.dry_run) {
            (_, true, _) => "The change was made.",
            (0, ..) => "No record differs.",
            (_, _, true) => "This was a dry run: nothing was changed.",
            _ if self.lagging.is_empty() => "Every serving node follows the change.",
            _ => "The catalog has the change.",
        }
    }
}

impl Changed {
    /// A sentence that names the users and shares which go. None if there are none.
    pub(super) fn removals(&self) -> Option<String> {
        const NAMED_MAX: usize = 20;
        let goes =
            |one: &&Difference| one.change == "removed" && [Kind::Share, Kind::User].iter().any(|kind| kind.name() == one.kind);
        let all: Vec<String> =
            self.differences.iter().filter(goes).map(|one| format!("{} {}", one.kind, quoted(&one.name))).collect();
        let more = if all.len() > NAMED_MAX { " and more, which --dry-run shows" } else { "" };
        (!all.is_empty())
            .then(|| format!("This removes {}{more}, and disconnects their clients.", all[..all.len().min(NAMED_MAX)].join(", ")))
    }

    /// Fails if a node may still serve without the change.
    pub(crate) fn end(&self) -> Result<(), Failure> {
        if self.lagging.is_empty() {
            return Ok(());
        }
        Err(Failure::Unavailable(format!(
            "{} has not confirmed the change, and may still serve clients without it: run tenure doctor",
            self.lagging.join(" and ")
        )))
    }
}

/// Makes a change through any node. It is repeated under one id, so the loss of a node or of the leader does not make it twice.
pub(crate) async fn make_change(cluster: &Admin, change: Change, dry_run: bool) -> Result<Changed, Failure> {
    let request = pb::ChangeCatalogRequest { id: rand::random_range(1..=u64::MAX), dry_run, change: Some(change) };
    let patient = cluster.clone().within(CHANGE_WITHIN);
    let answer = cluster.repeating(|endpoint| patient.change_catalog(endpoint, request.clone())).await?;
    let pb::ChangeCatalogResponse { version, differences, differences_count, warnings, lagging, repeated } = answer;
    let differences =
        differences.into_iter().map(|pb::CatalogDifference { change, kind, name, keys }| Difference { change, kind, name, keys });
    Ok(Changed { dry_run, version, differences: differences.collect(), differences_count, repeated, warnings, lagging })
}

/// Makes a change. With `has_secret` it refuses plain text over the network before it sends anything.
pub(crate) async fn change(change: Change, how: &Changing, has_secret: bool) -> Result<Changed, Failure> {
    let cluster = if has_secret { cluster_for_secrets(&how.remote) } else { cluster(&how.remote) };
    make_change(&cluster?, change, how.dry_run).await
}

/// The cluster, unless the way to it is plain text over the network.
pub(super) fn cluster_for_secrets(remote: &Remote) -> Result<Admin, Failure> {
    let remote = super::remote::with_defaults_of(&LocalNode::of_machine(), remote, false);
    if let Some(endpoint) = remote.endpoints.iter().find(|endpoint| remote.tls.is_none() && !rpc::tls::is_loopback(endpoint)) {
        return Err(Failure::Refused(format!(
            "a password hash or a key would go to {endpoint} in plain text: pass --tls with an operator's certificate. A cluster without TLS takes no \
             secrets beyond loopback. Nothing was changed"
        )));
    }
    cluster(&remote.with_private_fallbacks())
}

pub(super) async fn change_and_print(asked: Change, how: &Changing, has_secret: bool) -> Result<(), Failure> {
    let changed = change(asked, how, has_secret).await?;
    output::print(&changed, how.remote.output)?;
    changed.end()
}

pub(crate) fn record(kind: Kind, name: &str, settings: Vec<CatalogSetting>) -> pb::CatalogRecord {
    pb::CatalogRecord { kind: kind.name().to_owned(), name: name.to_owned(), settings }
}

pub(crate) async fn set(kind: Kind, name: &str, settings: Vec<CatalogSetting>, how: &Changing) -> Result<(), Failure> {
    let has_secret = settings.iter().any(|setting| kind.key(&setting.key).is_ok_and(|(_, of_type)| of_type.is_secret()));
    change_and_print(Change::Set(record(kind, name, settings)), how, has_secret).await
}

pub(crate) async fn remove(kind: Kind, name: &str, how: &Changing) -> Result<(), Failure> {
    change_and_print(Change::Remove(record(kind, name, Vec::new())), how, false).await
}

/// The text of a file, in any encoding that [`rpc::text::decode`] reads.
pub(super) fn read_text(path: &Path) -> Result<String, Failure> {
    rpc::text::decode(read(path)?).map_err(|error| Failure::Usage(format!("cannot read {}: {error}", path.display())))
}

/// The bytes of a file, or of standard input for `-`.
pub(super) fn read(path: &Path) -> Result<Vec<u8>, Failure> {
    let (mut bytes, most) = (Vec::new(), document::BYTES_MAX as u64);
    let read = if path == Path::new("-") {
        std::io::stdin().take(most + 1).read_to_end(&mut bytes)
    } else {
        std::fs::File::open(path).and_then(|file| file.take(most + 1).read_to_end(&mut bytes))
    };
    match read.map_err(|error| Failure::Usage(format!("cannot read {}: {error}", path.display())))? {
        length if length > document::BYTES_MAX => {
            Err(Failure::Usage(format!("{} has more than {} MiB. Nothing was changed", path.display(), most >> 20)))
        }
        _ => Ok(bytes),
    }
}

/// The setting that replaces a table with the lines of a file. A file without any is what a failed
/// export leaves, so it is refused.
pub(super) fn table_setting(key: &str, lines: &[String], file: &Path) -> Result<CatalogSetting, Failure> {
    if lines.is_empty() {
        return Err(Failure::Usage(format!(
            "{} has no entry. To remove all entries, write {key}=. Nothing was changed",
            file.display()
        )));
    }
    Ok(CatalogSetting { key: key.to_owned(), values: vec![lines.join("\n")] })
}
