//! The arguments and the steps that all commands share which change the catalog.

pub(crate) mod records;

use std::io::Read as _;
use std::path::Path;

use clap::Args;
use rpc::proto::v1 as pb;
use rpc::proto::v1::CatalogSetting;
use rpc::proto::v1::change_catalog_request::Change;
use tenure_catalog::{Kind, document};
use tenure_common::config::LocalNode;
use tenure_common::exit::Failure;
use tenure_common::output;
use tenure_sdk::Admin;

use super::consent;
use super::remote::{Remote, cluster};

pub(crate) use tenure_common::catalog_client::{CHANGE_WITHIN, Changed, Edit, LACKS_CONSENT, Manner, make_change, submit};

/// The options of every command that changes the catalog.
#[derive(Debug, Args)]
pub struct Changing {
    /// Check the change and show its plan, but change nothing
    #[arg(long)]
    pub(crate) dry_run: bool,
    /// Confirm a change that exposes files or deletes data; required for it without a terminal
    #[arg(long, short, env = "TENURE_ASSUME_YES", value_parser = tenure_catalog::truth)]
    pub(crate) yes: bool,
    /// Standard input has the change, so an answer has to come from the terminal itself.
    #[arg(skip)]
    pub(crate) is_from_input: bool,
    #[command(flatten)]
    pub(crate) remote: Remote,
}

impl Changing {
    pub(crate) fn manner(&self) -> Manner {
        let can_ask = if self.is_from_input { consent::has_terminal_beside_input() } else { consent::has_terminal() };
        if self.dry_run {
            Manner::DryRun
        } else if self.yes {
            Manner::AtOnce
        } else if can_ask {
            Manner::AskingFirst(consent::ask)
        } else {
            Manner::Unattended
        }
    }

    /// Copies these options, with other endpoints and certificates for the cluster.
    pub(crate) fn through(&self, remote: Remote) -> Changing {
        Changing { remote, ..*self }
    }
}

/// One record of the catalog.
#[derive(Debug, Args)]
pub struct RecordOne {
    /// The name (case-insensitive)
    #[arg(value_name = "NAME")]
    pub(crate) name: String,
    #[command(flatten)]
    pub(crate) remote: Remote,
}

/// A change of one record.
#[derive(Debug, Args)]
pub struct RecordChange {
    /// The name (case-insensitive)
    #[arg(value_name = "NAME")]
    pub(crate) name: String,
    #[command(flatten)]
    pub(crate) how: Changing,
}

/// A new record.
#[derive(Debug, Args)]
pub struct RecordAdd {
    #[command(flatten)]
    pub(crate) record: RecordChange,
    /// Keys that differ from their defaults; commas separate the items of a list
    #[arg(value_name = "KEY=VALUE", value_parser = setting)]
    pub(crate) settings: Vec<CatalogSetting>,
}

/// New values for keys of a record.
#[derive(Debug, Args)]
pub struct RecordSet {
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

/// Makes a change. With `has_secret` it refuses plain text over the network before it sends anything.
pub(crate) async fn change(change: Change, how: &Changing, has_secret: bool) -> Result<Changed, Failure> {
    let cluster = if has_secret { cluster_for_secrets(&how.remote) } else { cluster(&how.remote) };
    submit(&cluster?, Edit::Change(change), how.manner()).await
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
