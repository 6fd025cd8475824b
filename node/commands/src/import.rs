//! `tenure import`.

use std::path::PathBuf;

use clap::Subcommand;
use rpc::proto::v1::change_catalog_request::Change;
use tenure_common::exit::Failure;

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
        mounts: Vec<super::samba::Mount>,
        #[command(flatten)]
        how: Changing,
    },
    /// Add a share for each export of Linux' NFS server, under its old path and with NFS 3
    Exports {
        /// The list of exports; FILE.d/*.exports is read too. Write - for the output of exportfs -v
        #[arg(value_name = "FILE", default_value = "/etc/exports")]
        file: PathBuf,
        #[command(flatten)]
        how: Changing,
    },
}

/// `tenure import`.
pub(crate) async fn run(verb: &Import) -> Result<(), Failure> {
    match verb {
        Import::Files(how) => change_and_print(Change::ImportFiles(true), how, false).await,
        Import::Samba { file, mounts, how } => super::samba::import(file, mounts, how).await,
        Import::Exports { file, how } => super::exports::import(file, how).await,
    }
}
