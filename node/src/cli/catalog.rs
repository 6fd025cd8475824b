//! The commands that read and change the cluster's catalog.

use std::path::PathBuf;

use clap::{Args, Subcommand};
use rpc::proto::v1::CatalogSetting;

use super::Remote;

/// The subcommands of `tenure share`.
#[derive(Debug, Subcommand)]
pub(crate) enum Share {
    /// Serve a folder that all nodes have mounted
    Add(ShareAdd),
    /// Change keys of a share, as in: tenure share set projects read_only=true allow+=staff
    Set(RecordSet),
    /// Disconnect a share's clients and stop serving it; its files stay as they are
    #[command(alias = "rm")]
    Remove(RecordChange),
    /// List the shares
    #[command(alias = "ls")]
    List(Remote),
    /// Show all keys of a share
    Show(RecordOne),
    /// Have clients write back their caches, and take a snapshot of a share
    Snapshot(RecordOne),
    /// Print the Avahi service file by which Macs find the shares for Time Machine
    Avahi(ShareAvahi),
}

/// See [`Share::Avahi`].
#[derive(Debug, Args)]
pub(crate) struct ShareAvahi {
    /// The DNS name under which clients reach the cluster; by default that of the machine which has the file
    #[arg(long, value_name = "NAME")]
    pub(crate) host: Option<String>,
    #[command(flatten)]
    pub(crate) remote: Remote,
}

/// See [`Share::Add`].
#[derive(Debug, Args)]
pub(crate) struct ShareAdd {
    /// The folder, below one of the share_roots of every node
    #[arg(long, value_name = "DIR")]
    pub(crate) path: Option<PathBuf>,
    #[command(flatten)]
    pub(crate) record: RecordAdd,
}

/// The subcommands of `tenure group`.
#[derive(Debug, Subcommand)]
pub(crate) enum Group {
    /// Add a group, as in: tenure group add staff members=alice,bob
    Add(RecordAdd),
    /// Change a group, as in: tenure group set staff members+=carol
    Set(RecordSet),
    /// Remove a group from the catalog, from its members and from the lists of shares
    #[command(alias = "rm")]
    Remove(RecordChange),
    /// List the groups
    #[command(alias = "ls")]
    List(Remote),
    /// Show a group and its members
    Show(RecordOne),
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

/// A new address of the pool.
#[derive(Debug, Args)]
pub(crate) struct AddressAdd {
    /// The address with its prefix, as in 10.0.0.50/24; without "on eth0", each node uses its interface in that network
    #[arg(value_name = "ADDRESS", required = true)]
    pub(crate) words: Vec<String>,
    #[command(flatten)]
    pub(crate) how: Changing,
}

/// New values for keys of the server.
#[derive(Debug, Args)]
pub(crate) struct ServerSet {
    /// encrypt, min_dialect or unknown_users_as_guests, as in encrypt=true
    #[arg(value_name = "KEY=VALUE", value_parser = setting, required = true)]
    pub(crate) settings: Vec<CatalogSetting>,
    #[command(flatten)]
    pub(crate) how: Changing,
}

/// New values for keys of the domain.
#[derive(Debug, Args)]
pub(crate) struct DomainSet {
    /// The keytab of the computer account that all nodes share
    #[arg(long, value_name = "FILE", required_unless_present = "settings")]
    pub(crate) keytab: Option<PathBuf>,
    /// controllers, winbind or ntlm, as in controllers=dc1.example.net
    #[arg(value_name = "KEY=VALUE", value_parser = setting)]
    pub(crate) settings: Vec<CatalogSetting>,
    #[command(flatten)]
    pub(crate) how: Changing,
}

/// The options of every command that changes the catalog.
#[derive(Debug, Args)]
pub(crate) struct Changing {
    /// Check the change and show the differences, but change nothing
    #[arg(long)]
    pub(crate) dry_run: bool,
    #[command(flatten)]
    pub(crate) remote: Remote,
}

/// The arguments of `tenure export`.
#[derive(Debug, Args)]
#[command(args_conflicts_with_subcommands = true)]
pub(crate) struct Export {
    #[command(subcommand)]
    pub(crate) to: Option<ExportTo>,
    /// Include the password hashes and the keytab, with which anyone can log on
    #[arg(long)]
    pub(crate) secrets: bool,
    #[command(flatten)]
    pub(crate) remote: Remote,
}

/// The other exports.
#[derive(Debug, Subcommand)]
pub(crate) enum ExportTo {
    /// Write the files' access lists, attributes and streams so that smbd shows them; run it as root on a node
    Samba {
        /// Then remove Tenure's own attributes from the files, which smbd would show; Tenure no longer finds their streams afterwards
        #[arg(long)]
        clean: bool,
        #[command(flatten)]
        shares: SomeShares,
    },
}

/// The subcommands of `tenure convert`.
#[derive(Debug, Subcommand)]
pub(crate) enum Convert {
    /// Copy Samba's streams, extended attributes, Finder info and resource forks; run it as root on a node
    Samba(SomeShares),
}

/// The shares whose files a command converts.
#[derive(Debug, Args)]
pub(crate) struct SomeShares {
    /// The shares; all if none is named
    #[arg(value_name = "SHARE")]
    pub(crate) names: Vec<String>,
    #[command(flatten)]
    pub(crate) remote: Remote,
}

/// The arguments of `tenure apply`.
#[derive(Debug, Args)]
pub(crate) struct Apply {
    /// TOML as tenure export prints it, or - for standard input
    #[arg(value_name = "FILE")]
    pub(crate) file: PathBuf,
    /// Do not ask before users or shares are removed; without a terminal the command never asks
    #[arg(long, short)]
    pub(crate) yes: bool,
    #[command(flatten)]
    pub(crate) how: Changing,
}

/// The subcommands of `tenure import`.
#[derive(Debug, Subcommand)]
pub(crate) enum Import {
    /// Move the shares, users and addresses in the files of all nodes into the catalog; the files no longer count afterwards
    Files(Changing),
    /// Add the shares, users and groups of a Samba server to the catalog; run it as root on that server
    Samba {
        /// Samba's configuration, such as /etc/samba/smb.conf
        #[arg(value_name = "SMB_CONF")]
        file: PathBuf,
        #[command(flatten)]
        how: Changing,
    },
}

/// Reads `KEY=VALUE`.
pub(crate) fn setting(text: &str) -> Result<CatalogSetting, String> {
    let (key, value) = text.split_once('=').ok_or("write KEY=VALUE, as in read_only=true")?;
    Ok(CatalogSetting { key: key.to_owned(), values: vec![value.to_owned()] })
}
