//! Certificates for those who have no authority of their own.

use std::path::PathBuf;

use clap::{Args, Subcommand};
use rpc::tls::Role;

use super::value::role;

/// See [`Verb::Cert`](super::Verb::Cert).
#[derive(Debug, Subcommand)]
pub(crate) enum Cert {
    /// Create a certificate authority for a cluster; anyone with its key can grant access to the cluster
    Init(CertInit),
    /// Make a certificate for nodes, SMB servers or operators
    Issue(CertIssue),
}

/// See [`Cert::Init`].
#[derive(Debug, Args)]
pub(crate) struct CertInit {
    /// Name of the cluster, as in the configuration of its nodes
    #[arg(long, value_name = "NAME")]
    pub(crate) cluster: String,
    /// Folder for ca.crt and ca.key; created if missing
    #[arg(long, value_name = "FOLDER")]
    pub(crate) out: PathBuf,
}

/// See [`Cert::Issue`].
#[derive(Debug, Args)]
pub(crate) struct CertIssue {
    /// Folder that `tenure cert init` has made
    #[arg(long, value_name = "FOLDER")]
    pub(crate) authority: PathBuf,
    /// Folder for ca.crt, tls.crt and tls.key; created if missing, and existing files of these names are replaced
    #[arg(long, value_name = "FOLDER")]
    pub(crate) out: PathBuf,
    /// How many days the certificate is valid
    #[arg(long, value_name = "N", default_value = "365", value_parser = clap::value_parser!(u16).range(1..=3650))]
    pub(crate) days: u16,
    /// One or more roles for the certificate: node/n1, server/srv1, admin or viewer
    #[arg(value_name = "ROLE", required = true, value_parser = role)]
    pub(crate) roles: Vec<Role>,
}
