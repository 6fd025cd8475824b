//! `tenure domain`.

use smb::domain::Domain;

use super::doctor::{Diagnosis, Finding, Verdict};
use crate::catalog::Kind;
use crate::cli::domain as cli;
use crate::config::Config;
use crate::exit::Failure;
use crate::output::print;

/// See [`cli::Domain`].
pub(crate) async fn domain(verb: cli::Domain) -> Result<(), Failure> {
    match verb {
        cli::Domain::Check(asked) => check(*asked).await,
        cli::Domain::Set(asked) => super::catalog::set_domain(asked).await,
        cli::Domain::Show(remote) => super::records::show(Kind::Domain, "", &remote).await,
        cli::Domain::Remove(how) => super::catalog::remove(Kind::Domain, "", &how).await,
    }
}

/// It reads the node's configuration and the domain that the node has stored, and needs no running node.
async fn check(asked: cli::DomainCheck) -> Result<(), Failure> {
    let config = Config::load(Some(&asked.config), asked.overrides)?;
    let (stored, Config { node, smb, .. }) = (crate::catalog_files::domain(&config), config);
    let Some((domain, pool)) = smb.and_then(|smb| Some((stored.or(smb.domain)?, smb.addresses))) else {
        return Err(Failure::Usage(
            "the node is not configured for a domain: run tenure domain set, or set smb.domain.keytab, as docs/domain.md says"
                .to_owned(),
        ));
    };
    let findings = match Domain::load(domain) {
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
