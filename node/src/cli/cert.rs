//! Makes, lists and revokes certificates.

use std::path::PathBuf;

use clap::{Args, Subcommand};
use rpc::tls::Role;

use super::Remote;
use super::operator::Consent;
use super::value::role;
use crate::config::Period;

/// The subcommands of `tenure cert`.
#[derive(Debug, Subcommand)]
pub(crate) enum Cert {
    /// Create a certificate authority for a cluster; anyone with its key can grant access to the cluster
    Init(CertInit),
    /// Make a certificate for nodes, SMB servers or operators
    Issue(CertIssue),
    #[command(flatten)]
    InCluster(CertInCluster),
}

/// The commands of [`Cert`] that ask a running cluster.
#[derive(Debug, Subcommand)]
pub(crate) enum CertInCluster {
    /// List the cluster's authority, the certificates of its machines, and the revoked ones
    List(Remote),
    /// Revoke a certificate, and end its connections
    Revoke(CertRevoke),
    /// Replace the cluster's authority and all certificates that it has signed, while the nodes serve
    Rotate(CertRotate),
}

/// See [`CertInCluster::Revoke`].
#[derive(Debug, Args)]
pub(crate) struct CertRevoke {
    /// An id from tenure cert list, a certificate's file or folder, or a removed node such as n3
    #[arg(value_name = "CERTIFICATE")]
    pub(crate) certificate: String,
    #[command(flatten)]
    pub(crate) consent: Consent,
    #[command(flatten)]
    pub(crate) remote: Remote,
}

/// See [`CertInCluster::Rotate`].
#[derive(Debug, Args)]
pub(crate) struct CertRotate {
    /// Only add the new authority to each node's ca.crt, so that you can copy that to your own SMB servers and viewers first
    #[arg(long)]
    pub(crate) prepare: bool,
    /// How long to wait for all members; they go on afterwards
    #[arg(long, value_name = "TIME", default_value = "60s")]
    pub(crate) wait: Period,
    #[command(flatten)]
    pub(crate) consent: Consent,
    #[command(flatten)]
    pub(crate) remote: Remote,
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
