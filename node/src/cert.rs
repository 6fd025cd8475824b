//! `tenure cert`: makes an authority in a folder, and certificates that it signs.

use std::path::Path;
use std::time::Duration;

use rpc::tls::{Tls, trust_domain};

use crate::authority::{Authority, CertificateFile};
use crate::cli::cert::{Cert, CertInit, CertIssue};
use crate::credentials;
use crate::exit::Failure;
use crate::output::line;

/// See [`Cert`].
pub(crate) fn run(verb: &Cert) -> Result<(), Failure> {
    match verb {
        Cert::Init(asked) => init(asked),
        Cert::Issue(asked) => issue(asked),
        Cert::InCluster(verb) => crate::ask(crate::admin::certificates::run(verb)),
    }
}

fn init(asked: &CertInit) -> Result<(), Failure> {
    let CertInit { cluster, out } = asked;
    let authority = Authority::new(cluster)?;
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
