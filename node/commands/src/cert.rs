//! `tenure cert`: makes an authority in a folder, and certificates that it signs.

pub(super) mod cluster;

use std::path::{Path, PathBuf};
use std::time::Duration;

use clap::{Args, Subcommand};
use rpc::tls::{Role, Tls, trust_domain};
use tenure_catalog::authority::{Authority, CertificateFile};
use tenure_common::credentials;
use tenure_common::exit::Failure;
use tenure_common::output::line;

use self::cluster::CertInCluster;
use super::value::role;

/// The subcommands of `tenure cert`.
#[derive(Debug, Subcommand)]
pub enum Cert {
    /// Create a certificate authority for a cluster; anyone with its key can grant access to the cluster
    Init(CertInit),
    /// Make a certificate for nodes, SMB servers or operators
    Issue(CertIssue),
    #[command(flatten)]
    InCluster(CertInCluster),
}

/// The arguments of `tenure cert init`.
#[derive(Debug, Args)]
pub struct CertInit {
    /// Name of the cluster, as in the configuration of its nodes
    #[arg(long, value_name = "NAME")]
    pub(crate) cluster: String,
    /// Folder for ca.crt and ca.key; created if missing
    #[arg(long, value_name = "FOLDER")]
    pub(crate) out: PathBuf,
}

/// The arguments of `tenure cert issue`.
#[derive(Debug, Args)]
pub struct CertIssue {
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

/// `tenure cert`.
pub(crate) fn run(verb: &Cert) -> Result<(), Failure> {
    match verb {
        Cert::Init(asked) => init(asked),
        Cert::Issue(asked) => issue(asked),
        Cert::InCluster(verb) => super::block_on(cluster::run(verb)),
    }
}

fn init(asked: &CertInit) -> Result<(), Failure> {
    let CertInit { cluster, out } = asked;
    let authority = credentials::new_authority(cluster)?;
    let (certificate, key) = (out.join("ca.crt"), out.join("ca.key"));
    if let Some(there) = [&certificate, &key].into_iter().find(|path| path.exists()) {
        return Err(Failure::Refused(format!(
            "{} already exists: a new certificate authority would lock out every certificate that the old one issued",
            there.display()
        )));
    }
    credentials::write(out, &[("ca.key", authority.key, 0o600), ("ca.crt", authority.certificate, 0o644)])?;
    line(&format!(
        "Keep {} secret: anyone who has it can issue certificates for '{cluster}'. Next: tenure cert issue --authority {} --out \
         <folder> node/n1",
        key.display(),
        out.display()
    ))
}

fn issue(asked: &CertIssue) -> Result<(), Failure> {
    let certificate = asked.authority.join("ca.crt");
    let cluster = trust_domain(&certificate).map_err(|error| Failure::Usage(error.to_string()))?;
    let authority =
        Authority { cluster, certificate: read(&certificate)?, key: read(&asked.authority.join("ca.key"))?, restore_id: None };
    let files = authority.issue(&asked.roles, Duration::from_secs(u64::from(asked.days) * 24 * 60 * 60));
    let files = files.map_err(|error| Failure::Usage(format!("{}: {error}", asked.authority.display())))?;
    credentials::write(&asked.out, &[])?;
    check_usable(asked, &files)?;
    credentials::write(&asked.out, &files)?;
    let names: Vec<String> = asked.roles.iter().map(ToString::to_string).collect();
    line(&format!(
        "{} holds a certificate for {} of '{}', valid for {} days",
        asked.out.display(),
        names.join(" and "),
        authority.cluster,
        asked.days
    ))
}

/// Loads the files as a node would, before they replace any that work.
fn check_usable(asked: &CertIssue, files: &[CertificateFile]) -> Result<(), Failure> {
    let trial = tempfile::tempdir_in(&asked.out);
    let trial = trial.map_err(|error| Failure::Refused(format!("cannot write in {}: {error}", asked.out.display())))?;
    credentials::write(trial.path(), files)?;
    let fault = Tls::load(trial.path()).map_or_else(|error| Some(error.to_string()), |tls| tls.disbelieved());
    fault.map_or(Ok(()), |why| {
        Err(Failure::Refused(format!(
            "no node would accept the certificate, so nothing was written: {why}. Check that ca.key and ca.crt in {} belong together",
            asked.authority.display()
        )))
    })
}

fn read(path: &Path) -> Result<String, Failure> {
    std::fs::read(path)
        .and_then(rpc::text::decode)
        .map_err(|error| Failure::Usage(format!("cannot read {}: {error}", path.display())))
}
