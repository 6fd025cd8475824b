//! `tenure domain`.

use std::path::PathBuf;

use base64::prelude::{BASE64_STANDARD, Engine as _};
use clap::{Args, Subcommand};
use rpc::proto::v1::CatalogSetting;
use tenure_catalog::Kind;

use super::catalog::{Changing, read, set, setting};
use super::doctor::{Diagnosis, Finding, Verdict};
use super::remote::Remote;
use crate::config::{Config, Overrides};
use crate::exit::Failure;
use crate::output::{Format, print};

/// The subcommands of `tenure domain`.
#[derive(Debug, Subcommand)]
pub(crate) enum Domain {
    /// Check that this node's keytab and clock, the server's DNS names and the domain controllers agree
    Check(Box<DomainCheck>),
    /// Store the domain's keytab and settings in the catalog, for all nodes
    Set(DomainSet),
    /// Show the domain of the catalog
    Show(Remote),
    /// Remove the domain from the catalog
    Remove(Changing),
}

/// The arguments of `tenure domain check`.
#[derive(Debug, Args)]
pub(crate) struct DomainCheck {
    /// Configuration file of the node
    #[arg(long, short, env = "TENURE_CONFIG", value_name = "FILE", default_value = "/etc/tenure/tenure.toml")]
    pub(crate) config: PathBuf,
    /// A table for people, or JSON for scripts
    #[arg(long, short, value_name = "FORMAT", default_value = "table")]
    pub(crate) output: Format,
    #[command(flatten)]
    pub(crate) overrides: Overrides,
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

/// `tenure domain`.
pub(crate) async fn run(verb: Domain) -> Result<(), Failure> {
    match verb {
        Domain::Check(asked) => check(*asked).await,
        Domain::Set(asked) => set_domain(asked).await,
        Domain::Show(remote) => super::catalog::records::show(Kind::Domain, "", &remote).await,
        Domain::Remove(how) => super::catalog::remove(Kind::Domain, "", &how).await,
    }
}

/// It reads the node's configuration and the domain that the node has stored, and needs no running node.
async fn check(asked: DomainCheck) -> Result<(), Failure> {
    let config = Config::load(Some(&asked.config), asked.overrides)?;
    let (stored, Config { node, smb, .. }) = (crate::catalog_files::domain(&config), config);
    let Some((domain, pool)) = smb.and_then(|smb| Some((stored.or(smb.domain)?, smb.addresses))) else {
        return Err(Failure::Usage(
            "the node is not configured for a domain: run tenure domain set, or set smb.domain.keytab, as docs/domain.md says"
                .to_owned(),
        ));
    };
    let findings = match smb::domain::Domain::load(domain) {
        Ok(domain) => domain.check(&pool.iter().map(|address| address.ip).collect::<Vec<_>>()).await,
        Err(why) => vec![("files", Err(why))],
    };
    let finding = |(check, found): smb::domain::Finding| {
        let verdict = if found.is_ok() { Verdict::Ok } else { Verdict::Bad };
        Finding { verdict, subject: node.to_string(), check, found: found.unwrap_or_else(|why| why) }
    };
    let diagnosis = Diagnosis::of(findings.into_iter().map(finding).collect());
    print(&diagnosis, asked.output)?;
    diagnosis.end()
}

/// `tenure domain set`.
async fn set_domain(DomainSet { keytab, mut settings, how }: DomainSet) -> Result<(), Failure> {
    if let Some(path) = keytab {
        settings.push(CatalogSetting { key: "keytab".to_owned(), values: vec![BASE64_STANDARD.encode(read(&path)?)] });
    }
    set(Kind::Domain, "", settings, &how).await
}
