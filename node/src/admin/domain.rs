//! `tenure domain check`.

use smb::domain::Domain;

use super::doctor::{Diagnosis, Finding, Verdict};
use crate::cli;
use crate::config::Config;
use crate::exit::Failure;
use crate::output::print;

/// It reads the node's configuration, and needs no running node.
pub(crate) async fn domain(cli::Domain::Check(asked): cli::Domain) -> Result<(), Failure> {
    let Config { node, smb, .. } = Config::load(Some(&asked.config), asked.overrides)?;
    let Some((domain, pool)) = smb.and_then(|smb| Some((smb.domain?, smb.addresses))) else {
        return Err(Failure::Usage(
            "the node is not configured for a domain: set smb.domain.keytab, as docs/domain.md says".to_owned(),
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
