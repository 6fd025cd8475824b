//! `tenure import`.

pub(crate) mod existing;
pub(crate) mod mounts;
pub(crate) mod names;
pub(crate) mod networks;

use std::path::PathBuf;

use clap::Subcommand;
use rpc::proto::v1::change_catalog_request::Change;
use tenure_common::exit::Failure;

use self::mounts::Mount;
use super::catalog::{Changing, change_and_print};

/// The subcommands of `tenure import`.
#[derive(Debug, Subcommand)]
pub enum Import {
    /// Move the shares, users and addresses in the files of all nodes into the catalog; the files no longer count afterwards
    Files(Changing),
    /// Add the shares, users, groups and domain of a Samba server to the catalog; run it as root on that server
    Samba {
        /// Samba's configuration, such as /etc/samba/smb.conf
        #[arg(value_name = "SMB_CONF")]
        file: PathBuf,
        /// The mount point of the CephFS or Gluster volume that smbd reaches through a module; repeat it with names for several
        #[arg(long = "mount", value_name = "[NAME=]DIR")]
        mounts: Vec<Mount>,
        #[command(flatten)]
        how: Changing,
    },
    /// Add a share for each export of Linux' NFS server, under its old path and with NFS 3
    Exports {
        /// The list of exports; FILE.d/*.exports is read too. Write - for the output of exportfs -v
        #[arg(value_name = "FILE", default_value = "/etc/exports")]
        file: PathBuf,
        /// Whether the old server takes users' groups from its host; by default as in nfs.conf
        #[arg(long, value_name = "BOOL", num_args = 0..=1, require_equals = true, default_missing_value = "true", value_parser = tenure_catalog::truth)]
        manage_gids: Option<bool>,
        #[command(flatten)]
        how: Changing,
    },
    /// Add a share for each EXPORT block of NFS-Ganesha, under its old paths
    Ganesha {
        /// Ganesha's configuration; what it includes is read too. Write - for standard input
        #[arg(value_name = "FILE", default_value = "/etc/ganesha/ganesha.conf")]
        file: PathBuf,
        /// The mount point of the CephFS or Gluster volume of an FSAL; repeat it with names for
        /// several
        #[arg(long = "mount", value_name = "[NAME=]DIR")]
        mounts: Vec<Mount>,
        #[command(flatten)]
        how: Changing,
    },
}

/// `tenure import`.
pub(crate) async fn run(verb: &Import) -> Result<(), Failure> {
    match verb {
        Import::Files(how) => change_and_print(Change::ImportFiles(true), how, false).await,
        Import::Samba { file, mounts, how } => super::samba::import(file, mounts, how).await,
        Import::Exports { file, manage_gids, how } => super::exports::import_linux(file, *manage_gids, how).await,
        Import::Ganesha { file, mounts, how } => super::exports::import_ganesha(file, mounts, how).await,
    }
}
